/**
 * Refusal texts [Table]: why one node does not accept another into its mesh, as log lines for the
 * operators of both. The cause is nearly always a configuration mistake, so each sentence names
 * the mistake and how to fix it. None contains a secret.
 */
import type { Refusal } from './link-ports.ts'
import { PROTOCOL } from './verbs.ts'

/** What two nodes must have in common to prove the same secret. */
const SAME_SECRET =
  'Give all nodes the same --mesh-secret (on one machine, and without one, the same --requirepass).'

const OTHER_LAYOUT = 'it puts keys in other places. Give all nodes the same --placement and --key-groups.'

const OF_OTHERS: Readonly<Record<Exclude<Refusal, 'version'>, string>> = {
  cluster: 'it belongs to a mesh with another name. Give all nodes the same --mesh-name.',
  identity: 'it has the same name as this node, or is not the expected node. Give each node its own --id.',
  secret: `its mesh-secret differs from that of this node, or one of them has none. ${SAME_SECRET}`,
  layout: OTHER_LAYOUT,
  capacity: 'this node has no room for more nodes.',
  malformed: 'it does not speak the protocol between nodes. Does a client or a port check use the bus port?',
}

const OF_THIS_NODE: Readonly<Record<string, string>> = {
  version: 'it speaks another version of the protocol between nodes. Run the same release on all nodes.',
  cluster: 'it belongs to a mesh with another name. Give all nodes the same --mesh-name.',
  secret: `its mesh-secret differs from that of this node, or one of them has none. ${SAME_SECRET}`,
  layout: OTHER_LAYOUT,
  capacity: 'it has no room for more nodes.',
}

export const NO_SECRET = 'this node has no mesh-secret. Give all nodes the same --mesh-secret.'

/** A node or client has dialled this node; `why` is one of the sentences of this file. */
export function turnedAwayText(host: string, why: string): string {
  return `${host.replace(/^::ffff:/, '')} tried to join and was refused: ${why}`
}

export function refusalText(refusal: Refusal, theirProtocol: number): string {
  if (refusal !== 'version') return OF_OTHERS[refusal]
  const isOlder = theirProtocol < PROTOCOL
  const versions = `it speaks version ${theirProtocol} of the protocol between nodes, this node version ${PROTOCOL}`
  return `${versions}. Upgrade ${isOlder ? 'that' : 'this'} node.`
}

/** `reason` comes from the peer and may belong to a later version. */
export function refusedHereText(reason: string): string {
  return OF_THIS_NODE[reason] ?? `it says '${reason}'.`
}
