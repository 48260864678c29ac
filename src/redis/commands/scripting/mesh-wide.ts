/**
 * The parts of SCRIPT and FUNCTION that involve all nodes: propagating loaded scripts and finding the node that
 * is executing a long-running script.
 */
import type { CatalogEntry } from '../../scripting/catalog.ts'
import type { ScriptKind } from '../../scripting/script.ts'
import type { PendingReply } from '../../session/scripting.ts'
import type { Call } from '../call.ts'

const UNKILLABLE =
  'UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the script ' +
  'termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.'

/** Inside a transaction a reply cannot wait for other nodes. */
function pendingReply({ mayBlock, session }: Call, start: number): PendingReply | null {
  return mayBlock && !session.isForwarded ? { session, start } : null
}

/** Replies with `name`, or OK, once the other nodes have received the changes. */
export function replyWhenPropagated(call: Call, entries: readonly CatalogEntry[], name?: string): void {
  const pending = pendingReply(call, call.reply.mark())
  if (name === undefined) call.reply.ok()
  else call.reply.bulkText(name)
  call.node.scripting.peers?.share(entries, pending)
}

/**
 * Checks whether a peer is running a script. Called when none runs locally, after the local reply was written at
 * `start`.
 */
export function queryOtherNodes(call: Call, command: string, start: number): void {
  const pending = pendingReply(call, start)
  if (pending !== null) call.node.scripting.peers?.queryRunning(command, pending)
}

export function kill(call: Call, kind: ScriptKind): void {
  const { reply } = call
  const { long } = call.node.scripting
  if (long === null) {
    const start = reply.mark()
    reply.error('NOTBUSY No scripts in execution right now.')
    queryOtherNodes(call, `${kind} KILL`, start)
  } else if (long.script.kind !== kind) reply.error(long.busyError)
  else if (long.tryKill()) reply.ok()
  else reply.error(UNKILLABLE)
}
