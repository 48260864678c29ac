/**
 * MESH CHAOS: injects network faults between this node and its peers at runtime, for tests and demos. Requires
 * enable-debug-command. The faults are implemented in src/transport/fault-injection.ts.
 */
import { joinAddress } from '../../../../gossip/index.ts'
import { anyAddress, type Fault, type Faults } from '../../../transport/fault-injection.ts'
import type { Address } from '../../../transport/wires.ts'
import type { Call } from '../call.ts'
import { subcommandSyntaxError } from '../help-lines.ts'
import { debugDisabledError, isDebugAllowed } from '../server/debug-gate.ts'

const STANDALONE_ERROR = 'ERR this node is standalone: it has no links to inject faults into'
export const INVALID_PERCENT = 'ERR percent must be a number from 0 to 100'
const NOT_A_DELAY = 'ERR delays must be milliseconds from 0 to 600000, minimum first'
const DELAY_MS_MAX = 600_000

/** `fixedArgCount` is the number of arguments before the peer names, including MESH CHAOS and the subcommand. */
interface Subcommand {
  readonly fixedArgCount: number
  /** Whether peer names may follow, must follow or must not follow. */
  readonly peers: 'all or some' | 'some' | 'none'
  readonly run: (call: Call, faults: Faults, addresses: readonly Address[]) => void
}

const SUBCOMMANDS: ReadonlyMap<string, Subcommand> = new Map<string, Subcommand>([
  ['DROP', { fixedArgCount: 4, peers: 'all or some', run: drop }],
  ['DELAY', { fixedArgCount: 5, peers: 'all or some', run: delay }],
  ['PARTITION', { fixedArgCount: 3, peers: 'some', run: blockTraffic({ isCutIn: true, isCutOut: true }) }],
  ['DEAFEN', { fixedArgCount: 3, peers: 'some', run: blockTraffic({ isCutIn: true }) }],
  ['MUTE', { fixedArgCount: 3, peers: 'some', run: blockTraffic({ isCutOut: true }) }],
  ['PAUSE', { fixedArgCount: 3, peers: 'none', run: pause }],
  ['CLEAR', { fixedArgCount: 3, peers: 'none', run: clear }],
  ['STATUS', { fixedArgCount: 3, peers: 'none', run: status }],
])

export const CHAOS_SYNTAX =
  'DROP percent [node [node ...]]|DELAY min-ms max-ms [node [node ...]]|PARTITION node [node ...]|' +
  'DEAFEN node [node ...]|MUTE node [node ...]|PAUSE|CLEAR|STATUS'

export const CHAOS_HELP: readonly string[] = [
  'CHAOS CLEAR',
  '    Remove all faults.',
  'CHAOS DEAFEN|MUTE|PARTITION <node> [<node> ...]',
  '    Receive nothing from these nodes, send nothing to them, or both.',
  '    Other nodes relay the traffic if they can. To isolate this node, name all others.',
  'CHAOS DELAY <min-ms> <max-ms> [<node> ...]',
  '    Delay everything sent to these nodes, or to all.',
  'CHAOS DROP <percent> [<node> ...]',
  '    Drop that percentage of the packets to these nodes, or to all. Datagrams are lost, and links stall.',
  'CHAOS PAUSE',
  '    Stop all traffic with other nodes, until CLEAR.',
  'CHAOS STATUS',
  '    Return the faults that are set and their counters.',
]

export function chaos(call: Call): void {
  const { args, node, reply } = call
  if (!isDebugAllowed(call)) return reply.error(debugDisabledError('MESH CHAOS'))
  const { faults } = node.mesh
  if (faults === null) return reply.error(STANDALONE_ERROR)
  const subcommand = SUBCOMMANDS.get(args.text(2).toUpperCase())
  if (subcommand === undefined || !acceptsArgCount(subcommand, args.count))
    return reply.error(subcommandSyntaxError('MESH', 'CHAOS'))
  const addresses: Address[] = []
  for (let i = subcommand.fixedArgCount; i < args.count; i++) {
    const address = addressOf(call, args.text(i))
    if (address === undefined) return reply.error(`ERR Unknown node ${args.text(i).slice(0, 128)}`)
    addresses.push(address)
  }
  subcommand.run(call, faults, addresses)
}

function acceptsArgCount({ peers, fixedArgCount }: Subcommand, count: number): boolean {
  if (peers === 'none') return count === fixedArgCount
  return peers === 'some' ? count > fixedArgCount : count >= fixedArgCount
}

/** Resolves a peer's name or id to its bus address. */
function addressOf({ node }: Call, name: string): Address | undefined {
  const peer = node.mesh
    .nodes()
    .find((member) => !member.isSelf && (member.name === name || member.id === name))
  return peer === undefined ? undefined : joinAddress(peer.busHost, peer.busPort)
}

function injectFault(faults: Faults, addresses: readonly Address[], changes: Partial<Fault>): void {
  if (addresses.length === 0) faults.setAll(changes)
  for (const address of addresses) faults.set(address, changes)
}

function drop({ args, reply }: Call, faults: Faults, addresses: readonly Address[]): void {
  const percent = numberOf(args.text(3))
  if (!(percent <= 100)) return reply.error(INVALID_PERCENT)
  injectFault(faults, addresses, { dropShare: percent / 100 })
  reply.ok()
}

function delay({ args, reply }: Call, faults: Faults, addresses: readonly Address[]): void {
  const delayMsMin = numberOf(args.text(3))
  const delayMsMax = numberOf(args.text(4))
  if (!(delayMsMin <= delayMsMax && delayMsMax <= DELAY_MS_MAX)) return reply.error(NOT_A_DELAY)
  injectFault(faults, addresses, { delayMsMin, delayMsMax })
  reply.ok()
}

function blockTraffic(changes: Partial<Fault>): Subcommand['run'] {
  return ({ reply }, faults, addresses) => {
    injectFault(faults, addresses, changes)
    reply.ok()
  }
}

function pause({ reply }: Call, faults: Faults): void {
  faults.pause(true)
  reply.ok()
}

function clear({ reply }: Call, faults: Faults): void {
  faults.heal()
  reply.ok()
}

function status(call: Call, faults: Faults): void {
  const { node, reply } = call
  const nodes = node.mesh.nodes()
  const nameOf = (address: Address): string =>
    nodes.find(({ busPort, host }) => joinAddress(host, busPort) === address)?.name ?? address
  const { stalls, connectionsBroken, writesHeld } = faults.counters
  const entries = faults.list()
  reply.map(5)
  reply.bulkText('on')
  reply.bulkText(faults.isOn ? 'yes' : 'no')
  for (const [name, count] of Object.entries({ stalls, connectionsBroken, writesHeld })) {
    reply.bulkText(name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`))
    reply.integer(count)
  }
  reply.bulkText('faults')
  reply.array(entries.length)
  for (const [address, { delayMsMax, delayMsMin, dropShare, isCutIn, isCutOut }] of entries) {
    const fields = [
      ['node', address === anyAddress ? anyAddress : nameOf(address)],
      ['drop-percent', String(dropShare * 100)],
      ['delay-ms', `${delayMsMin}-${delayMsMax}`],
      ['receives', isCutIn ? 'no' : 'yes'],
      ['sends', isCutOut ? 'no' : 'yes'],
    ] as const
    reply.map(fields.length)
    for (const [name, value] of fields) {
      reply.bulkText(name)
      reply.bulkUtf8(value)
    }
  }
}

/** Returns NaN unless the text is an unsigned decimal number. */
function numberOf(text: string): number {
  return /^[0-9]{1,9}(\.[0-9]{1,6})?$/.test(text) ? Number(text) : Number.NaN
}
