/**
 * Computes the mesh health shown by `status`, `doctor`, the web page and CLUSTER INFO.
 *
 *   down       (red)      requests for some slot fail on the queried node, or there are two meshes
 *   degraded   (yellow)   all keys are served, but one more failure would cause an outage, or a node needs attention
 *   ok         (green)    all keys are served, and any one node may fail
 *
 * `down` can be determined from local state alone. The nodes' reports add the causes and most `degraded` conditions.
 * They carry stats and hashes of the slot placement and of the configuration.
 */

import { differingDirectives } from '../../config/index.ts'
import type { Discovery, LocalMeshView, OtherMesh } from '../../redis/session/mesh-interface.ts'
import { CLOCK_ADVICE, SKEW_MS_MAX, skewText } from '../../runtime/log/clock-messages.ts'
import { conflictingHistories } from '../../runtime/log/failover-messages.ts'
import { formatList, pluralize } from '../../runtime/log/operator-log.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { FIXED_BYTES } from '../../store/keyspace.ts'
import { diskProblem } from './disk-problems.ts'
import {
  type HealthProblem,
  isDataNode,
  type NodeCondition,
  type NodeOverview,
  type Overview,
} from './reports.ts'

export interface NodeHealthInput
  extends Pick<NodeOverview, 'name' | 'state' | 'virtualNodes' | 'totalSlots' | 'stats'> {
  readonly condition: NodeCondition | undefined
}

interface Mesh extends LocalMeshView {
  /** Data nodes only. Edge nodes may be frozen or unreachable at any time. */
  readonly nodes: readonly NodeHealthInput[]
}

type Text = Pick<HealthProblem, 'text' | 'advice'>

interface Rule extends Pick<HealthProblem, 'state' | 'check' | 'level'> {
  readonly find: (mesh: Mesh) => Text | null | undefined
}

const RULES: readonly Rule[] = [
  {
    state: 'down',
    check: 'keys',
    level: 'problem',
    find: ({ meshId, otherMesh }) => otherMesh && twoMeshes(meshId, otherMesh),
  },
  { state: 'down', check: 'keys', level: 'problem', find: unserved },
  { state: 'degraded', check: 'keys', level: 'problem', find: twoHistories },
  { state: 'degraded', check: 'keys', level: 'problem', find: nodesNotServing },
  { state: 'degraded', check: 'disk', level: 'problem', find: withdrawnDisks },
  { state: 'degraded', check: 'keys', level: 'warning', find: underReplicated },
  { state: 'degraded', check: 'keys', level: 'warning', find: rebalancing },
  { state: 'degraded', check: 'keys', level: 'problem', find: laggingReplicas },
  { state: 'degraded', check: 'keys', level: 'problem', find: differingCopies },
  { state: 'degraded', check: 'memory', level: 'problem', find: tooSmall },
  { state: 'degraded', check: 'memory', level: 'problem', find: full },
  { state: 'degraded', check: 'memory', level: 'problem', find: unequalLimits },
  { state: 'degraded', check: 'disk', level: 'problem', find: fullDisks },
  { state: 'degraded', check: 'disk', level: 'warning', find: slowDisks },
  { state: 'degraded', check: 'ports', level: 'problem', find: brokenLinks },
  { state: 'degraded', check: 'clocks', level: 'problem', find: skewedClocks },
  { state: 'degraded', check: 'settings', level: 'problem', find: unequalSettings },
  { state: 'degraded', check: 'settings', level: 'warning', find: withoutSeeds },
  { state: 'degraded', check: 'settings', level: 'warning', find: importing },
]

export const MOVING = 'Slots are being rebalanced.'

const BROKEN_LINKS_SHOWN = 3
/** Tolerance for limits derived from container memory, which differ slightly. */
const LIMITS_RATIO_MAX = 1.25
/** A node with just enough memory for its keys would be full as soon as it is ready. */
const HEADROOM_RATIO = 1.25

export function meshHealthOf(
  localView: LocalMeshView,
  present: readonly NodeHealthInput[],
): Pick<Overview, 'state' | 'summary' | 'problems' | 'missingNodes' | 'otherMesh' | 'historyConflict'> {
  const nodes = present.filter(isDataNode)
  const reported = nodes.flatMap(({ condition }) => condition?.awaited ?? [])
  const awaited = [...new Map([...reported, ...localView.awaited].map((node) => [node.id, node])).values()]
  const otherMesh =
    localView.otherMesh ?? nodes.find(({ condition }) => condition?.otherMesh)?.condition?.otherMesh ?? null
  const historyConflict =
    localView.historyConflict ?? nodes.flatMap(({ condition }) => condition?.historyConflict ?? [])[0] ?? null
  const mesh = { ...localView, awaited, historyConflict, otherMesh, nodes }
  const found = RULES.flatMap(({ find, ...rule }) => {
    const text = find(mesh)
    return text ? [{ ...rule, ...text }] : []
  })
  const isDown = found.some(({ state }) => state === 'down')
  const problems = isDown ? found.filter(({ check, state }) => state === 'down' || check !== 'keys') : found
  const texts = problems.map(({ text }) => text)
  const states = statesOf(present)
  if (isDown) {
    // The reason for the outage may quote another problem, such as a bad disk.
    const distinct = texts.filter((text, at) => at === 0 || !texts[0]!.includes(text))
    const summary = [...distinct, ...(states === '' ? [] : [`${states}.`])].join(' ')
    return { state: 'down', summary, problems, missingNodes: awaited, otherMesh, historyConflict }
  }
  const isSlow = present.some(({ state }) => state === 'slow')
  const prefix =
    states === ''
      ? `${pluralize(nodes.length, 'node')}, all keys are served.`
      : `${isSlow ? 'Requests may be delayed:' : 'All keys are served, but'} ${states}.`
  const isOk = problems.length === 0 && nodes.every(({ state }) => state === 'serving')
  return {
    state: isOk ? 'ok' : 'degraded',
    summary: [prefix, ...texts].join(' '),
    problems,
    missingNodes: [],
    otherMesh,
    historyConflict,
  }
}

/** `a is slow; b and c are unreachable`, or nothing if all nodes serve. */
function statesOf(nodes: readonly NodeHealthInput[]): string {
  const states = new Set(nodes.map(({ state }) => state).filter((state) => state !== 'serving'))
  const parts = [...states].map((state) => {
    const affected = nodes.filter((node) => node.state === state)
    const verbs = state === 'left' || state === 'no quorum' ? ['has', 'have'] : ['is', 'are']
    return `${namesOf(affected)} ${verbs[Number(affected.length > 1)]} ${state}`
  })
  return parts.join('; ')
}

export function twoMeshes(ownId: string, { addresses, meshId }: OtherMesh): Text {
  const [younger, which] = ownId > meshId ? [ownId, 'this one'] : [meshId, 'the other one']
  return {
    text: `Two meshes were bootstrapped, and both have data: this one (${ownId}), and ${meshId} at ${formatList(addresses)}.`,
    advice: `The newer one is ${which}, if both were bootstrapped with correct clocks. To drop its keys and let its nodes join the older one, run: hypercache dissolve ${younger}`,
  }
}

function twoHistories({ historyConflict, nodes }: Mesh): Text | undefined {
  if (historyConflict === null) return undefined
  const namesWith = (id: string): string[] =>
    nodes.filter(({ condition }) => condition?.historyConflict?.historyId === id).map(({ name }) => name)
  return conflictingHistories(historyConflict, namesWith)
}

function unserved(mesh: Mesh): Text | undefined {
  const { awaited, nodes, discovery, historyConflict, problem, unservedSlots } = mesh
  if (unservedSlots === 0) return undefined
  if (historyConflict !== null) return twoHistories(mesh)
  if (problem?.cause === 'link') return { text: problem.text, advice: problem.advice }
  const prefix = `${unservedSlots === SLOT_COUNT ? 'No keys are' : 'Not all keys are'} served`
  const loading = nodes.filter(({ stats }) => (stats?.disk?.loadedPercent ?? 100) < 100)
  if (loading.length > 0)
    return { text: `${prefix}: ${namesOf(loading)} is loading its disk.`, advice: 'Wait.' }
  if (awaited.length > 0) return waitingFor(awaited, prefix)
  if (discovery !== undefined) return discoveryText(discovery, prefix)
  if (problem !== undefined) return { text: `${prefix}: ${problem.text}`, advice: problem.advice }
  return {
    text: `${prefix}.`,
    advice: 'If this persists, run hypercache doctor: the nodes may be unable to reach each other.',
  }
}

/** Reports nodes that cannot serve although the queried node can. Bad disks have their own rules. */
function nodesNotServing({ nodes }: Mesh): Text | undefined {
  const problems = nodes
    .flatMap(({ condition }) => condition?.problem ?? [])
    .filter(({ cause }) => cause !== 'starting' && cause !== 'draining' && cause !== 'disk')
  if (problems.length === 0) return undefined
  return {
    text: problems.map(({ text }) => text).join(' '),
    advice: [...new Set(problems.map(({ advice }) => advice))].join(' '),
  }
}

export function waitingFor(nodes: LocalMeshView['awaited'], prefix: string): Text {
  const awaited = nodes.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const commands = awaited.slice(0, 3).map(({ name }) => `hypercache forget ${name}`)
  if (awaited.every(({ isEmpty }) => isEmpty))
    return {
      text: `${prefix}: ${namesOf(awaited)} came back with an empty or corrupt disk, and may have been the only holders of some writes.`,
      advice: `Start them with their original disks. To continue without them, run: ${commands.join('; ')}`,
    }
  return {
    text: `${prefix}: the mesh is waiting for ${namesOf(awaited)}.`,
    advice: `Start the missing nodes, or fix the network. If a node is powered off and will not return, run: ${commands.join('; ')}`,
  }
}

const SEED_ADVICE: Record<Discovery['requiredSeeds'], string> = {
  one: '--seeds takes the bus port (by default the client port plus 10000), not the client port.',
  majority: 'A new mesh needs a majority of the seeds.',
  all: 'With appendonly yes, a new mesh needs all seeds, because a missing one may hold the data. To start an empty mesh without them, remove them from seeds, or set bootstrap-expect.',
}

export function discoveryText({ count, requiredSeeds, seeds }: Discovery, prefix: string): Text {
  if (count > 0)
    return {
      text: `${prefix}: this node has found no mesh, and is waiting for ${count} more ${count === 1 ? 'node' : 'nodes'} to bootstrap one.`,
      advice: 'Start the other nodes. For a mesh of fewer nodes, set bootstrap-expect.',
    }
  if (seeds.length === 0)
    return {
      text: `${prefix}: this node is waiting to be admitted to the mesh.`,
      advice:
        'Run hypercache status on a seed: the mesh may be waiting for lost nodes. A new mesh is bootstrapped only by nodes that are among their own seeds.',
    }
  return {
    text: `${prefix}: this node has found no mesh, and is waiting for the seeds ${formatList(seeds)}.`,
    advice: `Start the nodes at these addresses, or open their bus ports. ${SEED_ADVICE[requiredSeeds]}`,
  }
}

function underReplicated(mesh: Mesh): Text | undefined {
  const { copies, historyConflict, isOn, nodes, replicationFactor, spareOwners } = mesh
  if (!isOn || spareOwners > 0) return undefined
  const withdrawn = nodes.filter(({ stats }) => stats?.disk?.isWithdrawn)
  let advice = 'Start the missing node, or another one.'
  if (replicationFactor < 3) advice = 'Run hypercache replication-factor 3.'
  else if (historyConflict !== null) advice = 'Resolve the conflict between the two histories.'
  else if (withdrawn.length > 0) advice = `Fix the disk of ${namesOf(withdrawn)}.`
  else if (
    nodes.length >= replicationFactor &&
    nodes.every(({ stats }) => stats) &&
    nodes.some(({ stats }) => stats!.slotsImporting > 0)
  )
    advice = 'Wait until the new copies are complete.'
  else if (nodes.length === 1) advice = 'To tolerate a failure, run three nodes.'
  return {
    text: `Some or all keys have only ${pluralize(copies, 'copy', 'copies')}: one more failure makes them unavailable.`,
    advice,
  }
}

/** Detects rebalancing, during which a new owner adds no redundancy until it has copied its slots. */
function rebalancing({ nodes }: Mesh): Text | undefined {
  if (nodes.some(({ state }) => state !== 'serving')) return undefined
  const placements = new Set(nodes.map(({ condition }) => condition?.fingerprint))
  const isMoving = placements.size > 1 || nodes.some(({ condition }) => condition?.isRecovering)
  return isMoving ? { text: MOVING, advice: 'Do not stop any node until that is done.' } : undefined
}

function laggingReplicas({ nodes }: Mesh): Text | undefined {
  const names = [...new Set(nodes.flatMap(({ condition }) => condition?.laggingReplicas ?? []))]
  if (names.length === 0) return undefined
  return {
    text: `${formatList(names)} cannot keep up with the writes, and may not catch up at this load.`,
    advice: 'Check the CPU and the network of each, or reduce the rate of writes.',
  }
}

function differingCopies({ nodes }: Mesh): Text | undefined {
  const affected = nodes.filter(({ condition }) => condition?.differingKeys)
  if (affected.length === 0) return undefined
  const keyCount = affected.reduce((sum, { condition }) => sum + condition!.differingKeys, 0)
  return {
    text: `The copies of ${pluralize(keyCount, 'key')} have different values, so a failover can change what clients read.`,
    advice: `Check the keys listed in the log of ${namesOf(affected)}, then run hypercache repair --deep.`,
  }
}

/** The node has seen only the part of its keys that fitted, so their size is estimated from the node with the largest slots. */
function tooSmall({ nodes }: Mesh): Text | undefined {
  const small = nodes.find(({ condition }) => condition?.isTooSmall)
  if (small === undefined) return undefined
  const slotsOf = ({ stats, totalSlots }: NodeHealthInput): number =>
    Math.min(totalSlots + stats!.slotsImporting, SLOT_COUNT)
  const slotSizes = nodes
    .filter((node) => node !== small && node.stats !== null && node.totalSlots > 0)
    .map((node) => (node.stats!.usedBytes - FIXED_BYTES) / slotsOf(node))
  const bytes = FIXED_BYTES + Math.max(0, ...slotSizes) * slotsOf(small)
  const megabytes = Math.ceil((bytes * HEADROOM_RATIO) / 2 ** 20)
  // Otherwise the reports do not explain the shortage, for example because the nodes with its keys have sent none.
  const target = bytes > small.stats!.maxBytes ? ` to ${megabytes} MB or more` : ''
  return {
    text: `${small.name} cannot hold its share of the keys, and will not become ready.`,
    advice: `Raise its maxmemory${target}, or add nodes.`,
  }
}

function full({ nodes }: Mesh): Text | undefined {
  const affected = nodes.filter(({ condition }) => condition?.isFull)
  if (affected.length === 0) return undefined
  const hasProtectedKeys = affected.some(({ stats }) => stats?.protectedBytes)
  return {
    text: `${namesOf(affected)} ${affected.length === 1 ? 'is' : 'are'} full, so writes get -OOM.`,
    advice: hasProtectedKeys
      ? 'Raise maxmemory, delete protected keys, or narrow maxmemory-protected-keys. Other keys need a maxmemory-policy that evicts them.'
      : 'Raise maxmemory, add nodes, or set a maxmemory-policy that evicts.',
  }
}

function withdrawnDisks({ nodes }: Mesh): Text | undefined {
  const problems = nodes.flatMap((node) => {
    const { condition = 'ok', isFull, isWithdrawn } = node.stats?.disk ?? {}
    if (!isWithdrawn) return []
    return diskProblem(namesOf([node]), { condition: isFull ? 'full' : condition, isWithdrawn }) ?? []
  })
  if (problems.length === 0) return undefined
  return { text: problems.map(({ text }) => text).join(' '), advice: problems[0]!.advice }
}

function fullDisks({ nodes }: Mesh): Text | undefined {
  const affected = nodes.filter(({ stats }) => stats?.disk?.isFull && !stats.disk.isWithdrawn)
  if (affected.length === 0) return undefined
  return {
    text: `The disk of ${namesOf(affected)} is nearly full, so writes that need space get -OOM.`,
    advice: 'Free up space or remove keys: the node detects this automatically.',
  }
}

function slowDisks({ nodes }: Mesh): Text | undefined {
  const affected = nodes.filter(({ stats }) => stats?.disk?.isSlow && !stats.disk.isWithdrawn)
  if (affected.length === 0) return undefined
  return {
    text: `The disk of ${namesOf(affected)} takes more than a second for a sync, so writes may wait.`,
    advice: 'Check the disk, and what else uses it.',
  }
}

/** Every key is replicated on several nodes, so the node with the least memory per virtual node limits the whole mesh. */
function unequalLimits({ nodes }: Mesh): Text | undefined {
  const capacityOf = ({ stats, virtualNodes }: NodeHealthInput): number =>
    stats!.maxBytes / virtualNodes || Number.MAX_SAFE_INTEGER
  const sorted = nodes.filter(({ stats }) => stats !== null).sort((a, b) => capacityOf(a) - capacityOf(b))
  const [smallest, largest] = [sorted[0], sorted.at(-1)]
  if (smallest === undefined || capacityOf(largest!) <= capacityOf(smallest) * LIMITS_RATIO_MAX)
    return undefined
  return {
    text: `${smallest.name} has a lower maxmemory for its share than ${largest!.name}, and limits the whole mesh.`,
    advice: 'Give all nodes the same maxmemory, or set virtual-nodes in proportion to it.',
  }
}

function unequalSettings({ nodes }: Mesh): Text | undefined {
  const [first, ...others] = nodes.filter(({ condition }) => condition !== undefined)
  for (const { condition, name } of others) {
    const directives = differingDirectives(first!.condition!.configHashes, condition!.configHashes)
    if (directives.length > 0)
      return {
        text: `${first!.name} and ${name} differ in ${directives.join(', ')}.`,
        advice:
          'Give all nodes the same value in their configuration. CONFIG SET changes all nodes, if the directive allows it.',
      }
  }
  return undefined
}

function brokenLinks({ nodes }: Mesh): Text | undefined {
  // Both ends report a link.
  const viaByPair = new Map<string, readonly string[]>()
  for (const { condition, name } of nodes)
    for (const { to, via } of condition?.relayedLinks ?? [])
      if (!viaByPair.has(`${to} and ${name}`)) viaByPair.set(`${name} and ${to}`, via)
  if (viaByPair.size === 0) return undefined
  const texts = [...viaByPair]
    .slice(0, BROKEN_LINKS_SHOWN)
    .map(([pair, via]) => `The link between ${pair} is broken, and is relayed through ${formatList(via)}.`)
  if (viaByPair.size > texts.length) texts.push(`In total, ${viaByPair.size} links are relayed.`)
  const relays = [...new Set([...viaByPair.values()].flat())]
  return {
    text: texts.join(' '),
    advice: `Open the bus ports between these nodes in both directions. Until then, do not stop ${formatList(relays)}.`,
  }
}

function skewedClocks({ nodes }: Mesh): Text | undefined {
  const texts = nodes.flatMap(({ condition, name }) => {
    const skewMs = condition?.clockSkewMs ?? 0
    return Math.abs(skewMs) > SKEW_MS_MAX ? [`The clock of ${name} ${skewText(skewMs)}.`] : []
  })
  return texts.length === 0 ? undefined : { text: texts.join(' '), advice: CLOCK_ADVICE }
}

function withoutSeeds({ nodes }: Mesh): Text | undefined {
  const affected = nodes.filter(({ condition }) => condition?.hasSeeds === false)
  if (affected.length === 0 || nodes.length === 1) return undefined
  return {
    text: `${namesOf(affected)} ${affected.length === 1 ? 'has' : 'have'} no seeds, and would bootstrap a second mesh if restarted while the others are unreachable.`,
    advice: 'Give all nodes the same list of seeds.',
  }
}

function importing({ nodes }: Mesh): Text | undefined {
  if (!nodes.some(({ condition }) => condition?.isImporting)) return undefined
  return {
    text: 'An import is running: no key expires, and none is evicted.',
    advice: 'Send clients here after the cutover. If the import has died, this ends within 15 s.',
  }
}

export function namesOf(nodes: readonly { readonly name: string }[]): string {
  return formatList(nodes.map(({ name }) => name))
}
