/**
 * The checks of `hypercache doctor`. Each reports either problems with advice, or a summary of what it verified.
 * Cumulative counters produce only warnings, because their cause may have been resolved.
 */

import { CLOCK_ADVICE, SKEW_MS_MAX } from '../../runtime/log/clock-messages.ts'
import { factorMismatch, possibleLoss } from '../../runtime/log/member-texts.ts'
import { formatDuration, formatList, pluralize } from '../../runtime/log/operator-log.ts'
import { placementMismatch, placementText } from '../../runtime/log/placement-messages.ts'
import type { OutputOf } from './agent-requests.ts'
import { cacheProblems, cacheSummary } from './cache-diagnosis.ts'
import { evictionProblems, evictionSummary, isScanningKeys } from './eviction-diagnosis.ts'
import { regroupingAdvice } from './group-diagnosis.ts'
import { namesOf } from './health.ts'
import { type Management, outputOf, type Reply } from './management.ts'
import { memoryProblems, memorySummary } from './memory-diagnosis.ts'
import { membersOf } from './overview.ts'
import { type Finding, isDataNode, type Member, type Overview } from './reports.ts'

type Problem = readonly [level: 'warning' | 'problem', text: string, advice: string]

interface Check {
  readonly check: Finding['check']
  /** Finds problems beyond those that the mesh health check lists in `overview.problems`. */
  readonly problems: (diagnostics: Diagnostics, overview: Overview) => Iterable<Problem>
  /** The message if there are no problems. Empty if there was nothing to check. */
  readonly okText: (nodes: readonly ExaminedNode[], overview: Overview) => string
}

const UPGRADE = 'Finish the upgrade: run the same version on all nodes.'
const CHANGE_PROTOCOL =
  'A rolling upgrade cannot change the protocol, and the nodes of the other version may have the only copy of the data. Before you stop them, follow docs/operations/upgrade.md.'
const KEEP_VALUE = 'Put the value into the configuration of each node, or send CONFIG REWRITE to each.'
const KEEP_PASSWORD =
  'Without a mesh-secret, also set mesh-password to the former password, as CONFIG REWRITE does.'
const NO_PEERS_TEXT = 'Not checked: no other node has responded.'

const CHECKS: readonly Check[] = [
  { check: 'keys', problems: absentNodes, okText: (_nodes, { summary }) => summary },
  {
    check: 'placement',
    problems: placements,
    okText: (_nodes, { placement }) => placementText(placement).text,
  },
  {
    check: 'topology',
    problems: criticalDomains,
    okText: (_nodes, { faultTolerance }) => faultTolerance.map(({ text }) => text).join(' '),
  },
  {
    check: 'memory',
    problems: ({ examined }) => [...memoryProblems(examined), ...evictionProblems(examined)],
    okText: (nodes) => memorySummary(nodes) + evictionSummary(nodes),
  },
  { check: 'disk', problems: damagedDisks, okText: disks },
  {
    check: 'ports',
    problems: ports,
    okText: (nodes) =>
      nodes.length < 2
        ? 'There is one node, so no bus port is needed.'
        : 'All nodes are connected over their bus ports.',
  },
  {
    check: 'udp',
    problems: udp,
    okText: (nodes) =>
      nodes.filter(isDataNode).length < 2
        ? NO_PEERS_TEXT
        : `UDP works in both directions between ${nodes.filter(isDataNode).length} nodes.`,
  },
  {
    check: 'clocks',
    problems: clocks,
    okText: (nodes) =>
      nodes.length < 2 ? NO_PEERS_TEXT : `The clocks differ by about ${maxSkewMsOf(nodes)} ms.`,
  },
  {
    check: 'versions',
    problems: versions,
    okText: (nodes) => `Version ${nodes[0]!.facts.version} on ${pluralize(nodes.length, 'node')}.`,
  },
  { check: 'settings', problems: settings, okText: () => 'The mesh-wide directives are the same.' },
  {
    check: 'secrets',
    problems: secrets,
    okText: (nodes) =>
      `No secret is short or used twice, and no node is open to unauthenticated access.${nodes[0]!.facts.keyIds.map((id) => ` All use the key ${id}.`).join('')}`,
  },
  { check: 'certificates', problems: certificates, okText: firstExpiry },
  {
    check: 'edge',
    problems: (_diagnostics, overview) => cacheProblems(overview),
    okText: (_nodes, overview) => cacheSummary(overview),
  },
]

/** The checks that need no reports from other nodes. */
const LOCAL_CHECKS = CHECKS.filter(({ check }) => ['keys', 'certificates', 'edge'].includes(check))

export function diagnose(diagnostics: Diagnostics, overview: Overview): Finding[] {
  const checks = diagnostics.hasEdgeKey ? LOCAL_CHECKS : CHECKS
  return checks.flatMap(({ check, okText, problems }): Finding[] => {
    const healthProblems = overview.problems.filter((item) => item.check === check)
    const all = [
      ...healthProblems.map(({ advice, level, text }) => [level, text, advice] as const),
      ...problems(diagnostics, overview),
    ]
    if (all.length > 0) return all.map(([level, text, advice]) => ({ check, level, text, advice }))
    const text = okText(diagnostics.examined, overview)
    return text === '' ? [] : [{ check, level: 'ok', text, advice: '' }]
  })
}

function* absentNodes(_: Diagnostics, { nodes, possibleLossMs, state: health }: Overview): Iterable<Problem> {
  if (possibleLossMs > 0) {
    const { advice, text } = possibleLoss(possibleLossMs)
    yield ['warning', text, advice]
  }
  for (const node of nodes) {
    const { name, state } = node
    if (state === 'lost')
      yield [
        'warning',
        `${name} is lost: the mesh has removed it.`,
        `Start it again, or run: hypercache forget ${name}`,
      ]
    else if (state !== 'serving' && isDataNode(node) && health !== 'down')
      yield [
        'warning',
        `${name} is not serving: ${state}.`,
        'Do not stop another node until it is serving or has left.',
      ]
  }
}

function* damagedDisks(_diagnostics: Diagnostics, { nodes }: Overview): Iterable<Problem> {
  for (const { stats, name } of nodes)
    if (stats?.disk?.hasCorruptFiles)
      yield [
        'warning',
        `${name} has found corrupt files and quarantined them.`,
        'Check or replace its disk. Then remove the files damaged.* from its directory.',
      ]
}

function disks(_nodes: readonly ExaminedNode[], { nodes }: Overview): string {
  const count = nodes.filter(({ stats }) => stats?.disk).length
  return count === 0
    ? ''
    : `The disks of ${pluralize(count, 'node')} have free space, and no corruption was found.`
}

function* placements({ examined }: Diagnostics, overview: Overview): Iterable<Problem> {
  const { nodes, placement } = overview
  const regrouping = regroupingAdvice(overview)
  if (regrouping !== undefined) yield ['warning', regrouping.text, regrouping.advice]
  const paused = nodes.filter(({ stats }) => stats?.isRebalancePaused)
  if (paused.length > 0)
    yield [
      'warning',
      `Rebalancing is paused on ${namesOf(paused)}, so joins and drains may not finish.`,
      'Send CONFIG SET rebalance yes to each, and remove "rebalance no" from its configuration.',
    ]
  const refusals = examined.reduce((sum, { facts }) => sum + facts.crossSlotRefusals, 0)
  if (placement.phase === 'sharded' && refusals > 0)
    yield [
      'warning',
      `The mesh has refused ${pluralize(refusals, 'request')} with keys in several slots (CROSSSLOT), because it is sharded.`,
      'Give the keys of each a common {tag} or a key-groups rule, or run hypercache placement single-primary. See docs/troubleshooting/crossslot.md.',
    ]
  for (const { facts, name } of examined.filter(isDataNode)) {
    if (facts.placement === placement.mode) continue
    yield [
      'warning',
      `${placementMismatch(name, facts.placement, placement.mode)}.`,
      'Change its configuration, which applies if the mesh is bootstrapped again. To change the mesh, run hypercache placement.',
    ]
  }
}

function* criticalDomains(_diagnostics: Diagnostics, { faultTolerance }: Overview): Iterable<Problem> {
  for (const { advice, text } of faultTolerance) if (advice !== '') yield ['warning', text, advice]
}

function* ports({ examined, silent }: Diagnostics): Iterable<Problem> {
  for (const node of silent)
    yield [
      levelFor(node),
      `${node.name} does not respond on its bus port.`,
      `Check that it is running, and open TCP port ${node.busPort} of ${node.host} to all nodes.`,
    ]
  for (const [node, peers] of missingPeers(examined, 'linkedTo'))
    yield [
      'problem',
      `${node.name} has no connection with ${namesOf(peers)}.`,
      `Open TCP port ${node.busPort} of ${node.host} to all nodes, and check --advertise.`,
    ]
  for (const { facts, name } of examined.filter(({ facts }) => facts.silentSeeds.length > 0)) {
    const seeds = formatList(facts.silentSeeds)
    if (facts.turnedAway + facts.otherSecrets + facts.otherMeshes + facts.otherVersions > 0)
      yield [
        'problem',
        `${name} has not joined: the handshake with ${seeds} fails.`,
        "Give all nodes the same --mesh-secret, --mesh-name and version. The node's log shows the reason.",
      ]
    else
      yield [
        'problem',
        `${name} has not joined: no response from ${seeds}.`,
        'A seed is the bus port of a running node: its client port + 10000. Open it for TCP and UDP.',
      ]
  }
}

function* udp({ examined }: Diagnostics): Iterable<Problem> {
  for (const [node, peers] of missingPeers(examined.filter(isDataNode), 'probedBy'))
    yield [
      'problem',
      `${node.name} receives no UDP from ${namesOf(peers)}.`,
      `Open UDP port ${node.busPort} of ${node.host} to all nodes. Failure detection uses it.`,
    ]
}

/** Excludes edge nodes, which use neither UDP nor the bootstrap directives. */
/**
 * Compares clocks with the median, so a wrong one is identified even if it belongs to the queried node. Unlike the mesh
 * health check, this covers edge nodes. Nodes already reported there are skipped.
 */
function* clocks({ examined }: Diagnostics, { problems }: Overview): Iterable<Problem> {
  const reported = problems.find(({ check }) => check === 'clocks')?.text ?? ''
  const median = examined.toSorted((a, b) => a.clock.offsetMs - b.clock.offsetMs)[examined.length >> 1]!
  for (const { clock, name } of examined) {
    if (reported.includes(`The clock of ${name} is `)) continue
    const skewMs = clock.offsetMs - median.clock.offsetMs
    if (Math.abs(skewMs) - clock.errorMs - median.clock.errorMs <= SKEW_MS_MAX) continue
    yield [
      'problem',
      `The clock of ${name} is ${formatDuration(Math.abs(skewMs))} ${skewMs > 0 ? 'ahead of' : 'behind'} that of ${median.name}.`,
      CLOCK_ADVICE,
    ]
  }
}

function* versions({ examined, unsupported }: Diagnostics): Iterable<Problem> {
  const parts = [...new Set(examined.map(({ facts }) => facts.version))].map((version) => {
    return `${version} on ${namesOf(examined.filter(({ facts }) => facts.version === version))}`
  })
  if (unsupported.length > 0) parts.push(`one that cannot be examined on ${namesOf(unsupported)}`)
  if (parts.length > 1) yield ['warning', `The versions differ: ${parts.join('; ')}.`, UPGRADE]
  yield* refusals(examined, 'otherVersions', 'with a different protocol version', CHANGE_PROTOCOL)
}

function* settings({ examined }: Diagnostics, { replicationFactor }: Overview): Iterable<Problem> {
  for (const { facts, name } of examined.filter(isDataNode)) {
    if (facts.replicationFactor === replicationFactor) continue
    yield [
      'warning',
      `${factorMismatch(name, facts.replicationFactor, replicationFactor)}.`,
      'Change its configuration, which applies if the mesh is bootstrapped again. To change the mesh, run hypercache replication-factor.',
    ]
  }
  for (const directive of new Set(examined.flatMap(({ facts }) => facts.unsaved))) {
    const nodes = examined.filter(({ facts }) => facts.unsaved.includes(directive))
    yield [
      'warning',
      `A restart of all nodes would undo the change of ${directive}: the configuration of ${namesOf(nodes)} has a different value.`,
      directive === 'requirepass' ? `${KEEP_VALUE} ${KEEP_PASSWORD}` : KEEP_VALUE,
    ]
  }
  for (const directive of new Set(examined.flatMap(({ facts }) => facts.overridden))) {
    const nodes = examined.filter(({ facts }) => facts.overridden.includes(directive))
    yield [
      'warning',
      `CONFIG SET overrides the ${directive} in the configuration of ${namesOf(nodes)}, even after a restart.`,
      `${KEEP_VALUE} To return to the configured value, set that with CONFIG SET.`,
    ]
  }
  yield* refusals(
    examined,
    'otherMeshes',
    'from another mesh',
    'Give all nodes the same --mesh-name and --key-groups.',
  )
}

function* keyIds(examined: readonly ExaminedNode[]): Iterable<Problem> {
  const idsOf = ({ facts }: ExaminedNode): string => facts.keyIds.join(', ') || 'none'
  const lists = [...new Set(examined.map(idsOf))]
  if (lists.length === 1 && examined[0]!.facts.keyIds.length <= 1) return
  const keys = lists
    .map((ids) => `${namesOf(examined.filter((node) => idsOf(node) === ids))}: ${ids}`)
    .join('; ')
  const isAccepted = (id: string | undefined): boolean =>
    examined.filter(isDataNode).every(({ facts }) => facts.keyIds.includes(id ?? ''))
  if (examined.every(({ facts }) => isAccepted(facts.keyIds[0])))
    yield [
      'warning',
      `The rotation of the mesh-secret is not finished. Each node uses its first key: ${keys}.`,
      'Move the new secret to the first line on all nodes, give edge nodes their new keys, and then remove the old line.',
    ]
  else
    yield [
      'problem',
      `A node uses a key that another one does not accept. Each node uses its first key: ${keys}.`,
      'Put both secrets into the mesh-secret-file of every node now.',
    ]
}

function* secrets({ examined }: Diagnostics): Iterable<Problem> {
  yield* keyIds(examined)
  const all = examined.flatMap(({ facts, name }) =>
    facts.weaknesses.map((weakness) => ({ ...weakness, name })),
  )
  for (const [text, advice] of new Map(all.map((item) => [item.text, item.advice])))
    yield ['warning', `${namesOf(all.filter((item) => item.text === text))}: ${text}`, advice]
  yield* refusals(
    examined,
    'otherSecrets',
    'with a different mesh-secret, or without one',
    'If a node does not join, give it the same --mesh-secret and --mesh-name, or a valid certificate. The log shows its address.',
  )
}

function* certificates({ examined }: Diagnostics): Iterable<Problem> {
  for (const { facts, name } of examined) {
    for (const { advice, level, text } of facts.certificate?.problems ?? [])
      yield [level, `${name}: ${text}`, advice]
  }
  const dataNodes = examined.filter(isDataNode)
  const plain = dataNodes.filter(({ tlsPort }) => tlsPort === 0)
  if (plain.length > 0 && plain.length < dataNodes.length)
    yield ['warning', `Clients with TLS cannot reach ${namesOf(plain)}.`, 'Give all nodes a --tls-port.']
}

function firstExpiry(nodes: readonly ExaminedNode[]): string {
  const expiries = nodes.flatMap(({ facts }) => facts.certificate?.expiresMs ?? [])
  if (expiries.length === 0) return ''
  return `The certificates of ${pluralize(expiries.length, 'node')} are valid; the first expires on ${new Date(Math.min(...expiries)).toISOString().slice(0, 10)}.`
}

function* refusals(
  nodes: readonly ExaminedNode[],
  counter: 'otherVersions' | 'otherMeshes' | 'otherSecrets',
  what: string,
  advice: string,
): Iterable<Problem> {
  const refusing = nodes.filter(({ facts }) => facts[counter] > 0)
  if (refusing.length > 0)
    yield ['warning', `Since startup, ${namesOf(refusing)} refused messages ${what}.`, advice]
}

/** Yields each node with the peers missing from its list. Two edge nodes need no connection to each other. */
function* missingPeers(
  nodes: readonly ExaminedNode[],
  list: 'linkedTo' | 'probedBy',
): Iterable<[ExaminedNode, ExaminedNode[]]> {
  for (const node of nodes) {
    const ids = new Set([node.id, ...node.facts[list]])
    const peers = nodes.filter(({ id, virtualNodes }) => !ids.has(id) && virtualNodes + node.virtualNodes > 0)
    if (peers.length > 0) yield [node, peers]
  }
}

function levelFor(node: Member): Problem[0] {
  return isDataNode(node) ? 'problem' : 'warning'
}

function maxSkewMsOf(nodes: readonly ExaminedNode[]): number {
  const offsets = nodes.map(({ clock }) => clock.offsetMs)
  return Math.round(Math.max(...offsets) - Math.min(...offsets))
}

interface ClockReading {
  /** How far the clock is ahead of this node's. */
  readonly offsetMs: number
  /** Error bound of the offset: half the round-trip time. */
  readonly errorMs: number
}

interface ExaminedNode extends Member {
  readonly facts: OutputOf<'facts'>
  readonly clock: ClockReading
}

interface Diagnostics {
  /** The data nodes refuse the management requests of such a node. */
  readonly hasEdgeKey: boolean
  readonly examined: readonly ExaminedNode[]
  readonly silent: readonly Member[]
  readonly unsupported: readonly Member[]
}

const PROBE_ROUNDS = 3
const PAUSE_MS = 100
/** Until then, the facts are collected again while a node is scanning its keys. */
const SCAN_WAIT_MS = 3000

/**
 * Collects the data for `hypercache doctor`. For several rounds, all nodes probe each other and read their clocks; then
 * each reports its facts. The first round only finds the nodes that support probes, since others would log them as
 * invalid packets.
 */
export function collectDiagnostics(management: Management, done: (diagnostics: Diagnostics) => void): void {
  const { clock, node } = management
  const members = membersOf(node.mesh)
  const startedMs = clock.monotonicMs()
  const clocks = new Map<string, ClockReading>()
  const collect = (): void =>
    management.requestAll(members, 'facts', { withinMs: clock.monotonicMs() - startedMs }, (replies) => {
      const diagnostics = {
        hasEdgeKey: node.users.edgeUser !== undefined,
        examined: [] as ExaminedNode[],
        silent: [] as Member[],
        unsupported: [] as Member[],
      }
      for (const member of members) {
        const [facts, reading] = [replies.get(member.id)!, clocks.get(member.id)]
        if (typeof facts === 'string') diagnostics[facts].push(member)
        else if (reading === undefined) diagnostics.silent.push(member)
        else diagnostics.examined.push({ ...member, facts, clock: reading })
      }
      const mayWait = clock.monotonicMs() - startedMs < SCAN_WAIT_MS
      if (mayWait && isScanningKeys(diagnostics.examined)) clock.after(PAUSE_MS, collect)
      else done(diagnostics)
    })
  const probe = (round: number): void => {
    if (round > PROBE_ROUNDS) return collect()
    const sentMs = clock.monotonicMs()
    const onReply = (id: string, reply: Reply<'probe'>): void => {
      const wallMs = outputOf(reply)?.wallMs
      const errorMs = (clock.monotonicMs() - sentMs) / 2
      // A node that misses a round may have sent no probes, which must not be mistaken for blocked UDP.
      if (wallMs === undefined) clocks.delete(id)
      else if (round === 0 || errorMs < clocks.get(id)!.errorMs)
        clocks.set(id, { offsetMs: wallMs - (clock.wallMs() - errorMs), errorMs })
    }
    const targets = members.filter(({ id }) => round === 0 || clocks.has(id))
    const next = (): void => clock.after(PAUSE_MS, () => probe(round + 1))
    management.requestAll(targets, 'probe', { ids: [...clocks.keys()] }, next, onReply)
  }
  probe(0)
}
