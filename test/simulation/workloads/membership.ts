/*
 * Measures the membership protocol: failure detection, dissemination, traffic and simulation speed by mesh size, and
 * false positives under packet loss and pauses.
 *
 * Each result comes from one seeded run in virtual time and is reproducible; only `speed` depends on the machine.
 * Conditions are polled every 100 ms, so times may be overstated by that much.
 */
import { type Membership, MembersPool } from '../../../gossip/index.ts'
import { addressOf, idOf, SimulatedMesh } from '../../support/simulated-mesh.ts'

const STEP_MS = 100
const STEADY_FROM_MS = 30_000
/** Long enough to include a digest exchange, which happens every three minutes with 1,000 members. */
const STEADY_FOR_MS = 180_000
const LIMIT_MS = 300_000

export interface SizeStats {
  readonly size: number
  readonly seed: number
  /** Time from a crash until all members consider the node dead, and until all have removed it. */
  readonly crashKnownMs: number
  readonly crashRemovedMs: number
  /** Time from process start until all members list the node as alive, and until all list it as up. */
  readonly joinKnownMs: number
  readonly joinUpMs: number
  /** Traffic that each idle member sends per second. */
  readonly datagramBytesPerSecond: number
  readonly streamBytesPerSecond: number
  readonly datagramsPerSecond: number
  /** Virtual seconds per real second of an idle mesh. */
  readonly speed: number
  readonly heapMegabytes: number
}

export function measureSize(size: number, seed: number): SizeStats {
  const mesh = new SimulatedMesh({ seed, size, isPreformed: true, pool: new MembersPool() })
  mesh.isRecording = false
  mesh.world.runFor(STEADY_FROM_MS)
  const before = sentBy(mesh, size)
  const startedMs = performance.now()
  mesh.world.runFor(STEADY_FOR_MS)
  const realMs = performance.now() - startedMs
  const after = sentBy(mesh, size)
  const perSecond = (name: keyof Sent): number => (after[name] - before[name]) / size / (STEADY_FOR_MS / 1000)
  const id = idOf(size - 1)
  const seesAlive = (member: Membership): boolean => member.generation.swim.get(id)?.liveness === 'alive'
  const seesAliveOrSuspect = (member: Membership): boolean =>
    seesAlive(member) || member.generation.swim.get(id)?.liveness === 'suspect'
  mesh.crash(size - 1)
  const others = mesh.running
  const crashKnownMs = timeUntil(mesh, 0, () => !others.some(seesAliveOrSuspect))
  const crashRemovedMs = timeUntil(mesh, crashKnownMs, () => mesh.isConvergedAmong(others))
  mesh.start(size - 1)
  const everyone = mesh.running
  const joinKnownMs = timeUntil(mesh, 0, () => everyone.every(seesAlive))
  const joinUpMs = timeUntil(mesh, joinKnownMs, () => mesh.isConvergedAmong(everyone))
  return {
    size,
    seed,
    crashKnownMs,
    crashRemovedMs,
    joinKnownMs,
    joinUpMs,
    datagramBytesPerSecond: perSecond('datagramBytes'),
    streamBytesPerSecond: perSecond('streamBytes'),
    datagramsPerSecond: perSecond('datagrams'),
    speed: STEADY_FOR_MS / realMs,
    heapMegabytes: process.memoryUsage().heapUsed / 1e6,
  }
}

/** Returns `countedMs` plus the time until the condition holds, or Infinity if that takes over five minutes. */
function timeUntil(mesh: SimulatedMesh, countedMs: number, condition: () => boolean): number {
  const startMs = mesh.world.nowMs
  const isMet = mesh.world.runUntil(condition, LIMIT_MS, STEP_MS)
  return isMet ? countedMs + mesh.world.nowMs - startMs : Number.POSITIVE_INFINITY
}

interface Sent {
  datagrams: number
  datagramBytes: number
  streamBytes: number
}

function sentBy(mesh: SimulatedMesh, size: number): Sent {
  const sent: Sent = { datagrams: 0, datagramBytes: 0, streamBytes: 0 }
  for (let index = 0; index < size; index++) {
    const counters = mesh.world.counters(addressOf(index))
    sent.datagrams += counters.datagramsSent
    sent.datagramBytes += counters.datagramBytesSent
    sent.streamBytes += counters.streamBytesSent
  }
  return sent
}

export interface FaultStats {
  readonly seed: number
  /** Probes without a reply, and the suspicions they caused. */
  readonly probesFailed: number
  readonly suspicions: number
  readonly refutations: number
  /** Number of times a live member was declared dead. */
  readonly falseDeaths: number
  /** Live members that were downed, removed or evicted. */
  readonly falseEvictions: number
  /** The longest suspicion before it was refuted. */
  readonly suspicionMsMax: number
}

/** Runs a mesh with datagram loss on every link. */
export function measureLoss(size: number, lossRate: number, minutes: number, seed: number): FaultStats {
  const mesh = new SimulatedMesh({
    seed,
    size,
    isPreformed: true,
    links: { lossRate },
    pool: new MembersPool(),
  })
  mesh.world.runFor(minutes * 60_000)
  return faultStatsOf(mesh, seed)
}

/** Runs a mesh in which one process is paused for `pauseMs`. */
export function measurePause(size: number, pauseMs: number, seed: number): FaultStats {
  const mesh = new SimulatedMesh({ seed, size, isPreformed: true, pool: new MembersPool() })
  const index = 1 + mesh.world.rng.below(size - 1)
  mesh.world.runFor(20_000 + mesh.world.rng.below(1000))
  mesh.pause(index)
  mesh.world.runFor(pauseMs)
  mesh.resume(index)
  mesh.world.runFor(90_000)
  return faultStatsOf(mesh, seed)
}

function faultStatsOf(mesh: SimulatedMesh, seed: number): FaultStats {
  const stats = { seed, probesFailed: 0, suspicions: 0, refutations: 0, falseDeaths: 0, falseEvictions: 0 }
  for (const member of mesh.members.values()) {
    const { counters } = member.generation.swim
    stats.probesFailed += counters.probesFailed
    stats.suspicions += counters.suspicions
    stats.refutations += counters.refutations
  }
  const suspectedAtMs = new Map<string, number>()
  let suspicionMsMax = 0
  for (const { atMs, by, event } of mesh.events) {
    if (event.type === 'peer_dead') stats.falseDeaths++
    if (event.type === 'member_downed' || event.type === 'peer_evicted') stats.falseEvictions++
    if (event.type === 'peer_suspect') suspectedAtMs.set(`${by} ${event.id}`, atMs)
    if (event.type !== 'peer_alive' && event.type !== 'peer_dead') continue
    suspicionMsMax = Math.max(suspicionMsMax, atMs - (suspectedAtMs.get(`${by} ${event.id}`) ?? atMs))
  }
  return { ...stats, suspicionMsMax }
}
