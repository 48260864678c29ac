/**
 * Estimates how long each owner would take to commit a write if it were the primary, and exchanges these estimates
 * between the owners. symptoms.ts compares them.
 *
 *   commit time = own scheduling delay + max(own sync time, time of the fastest quorum of peers)
 *   time of a peer = round trip + its scheduling delay + its sync time
 *
 * The estimate must describe the machine and not the role. A primary carries more load than a replica, and whatever that
 * load causes would follow the role to the next node. Smoothed round-trip times do not separate the two, so:
 *
 * - The round trip is a minimum of recent probes, as in BBR. A slow probe is repeated as soon as its reply arrives: a
 *   link that had stalled on a lost packet is flowing at that moment, whereas distance delays both probes.
 * - The scheduling delay is the lateness of a timer. A throttled process cannot see it in its own probes, because it
 *   sends them and gets their replies within one time slice.
 * - A primary whose delays are explained by its own work reports only the lowest round trips that it has ever measured.
 *
 * An idle mesh measures nothing.
 */

import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import type { PeerPort } from '../../mesh/replication/peer-port.ts'
import type { SlotRoles } from '../../mesh/replication/roles/slot-roles.ts'
import type { LogWriter } from '../../mesh/replication/writes/log-writer.ts'
import { peersForMajority } from '../../raft/majority.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import type { PauseDetector } from '../../runtime/scheduling/pause-detector.ts'
import { EMPTY_BODY } from '../../transport/link-ports.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import { type VerbFields, verbs } from '../../transport/verbs.ts'

export interface CommitTimesDeps {
  readonly clock: MeshClock
  readonly handlers: Verbs
  readonly logWriter: LogWriter
  readonly node: NodeState
  readonly pauses: PauseDetector
  readonly peers: PeerPort
  readonly replication: MeshReplication
  readonly roles: SlotRoles
  readonly selfId: string
  /** Whether the peer is considered alive, and has not withdrawn from replication because of its disk. */
  isPeerAlive(peerId: string): boolean
  wake(): void
  /** How long a commit currently waits for this node's disk. */
  syncMs(): number
}

export interface CommitReport {
  readonly commitMs: number
  /** The part that does not depend on the network: scheduling delay and sync time. */
  readonly localMs: number
  /** The node is the primary, but does not serve or its writes do not commit. */
  readonly isStalled: boolean
}

interface PeerTimes {
  /** The best round trip of each recent round. */
  readonly roundTripsMs: number[]
  lowestRoundTripMs: number
  isProbing: boolean
  report: CommitReport | undefined
  reportedMs: number
}

interface ProcessSample {
  readonly atMs: number
  readonly delayMs: number
  readonly cpuMs: number
  /** The keys that syncs have transferred so far. */
  readonly keyCount: number
}

const ROUND_INTERVAL_MS = 1000
/** Each round's timer has a different length, so that it does not keep hitting the same phase of a CPU quota's period. */
const TIMER_STEP_MS = 137
const TIMER_MS_MAX = 500
const SAMPLES_MAX = 5
const ROUND_TRIPS_MAX = 3
const SLOW_PROBE_MS = 5
const PROBE_TIMEOUT_MS = 4000
const REPORT_TTL_MS = 4000
/** The commit time of a node that reaches no quorum. */
const UNREACHABLE_MS = 60_000
/** Commands of this length cause busy notices. */
const LONG_COMMAND_MS = 500

/** From this share of a core, a primary's own work explains any delay. */
const SATURATED_CPU_SHARE = 0.5
/** On a contended machine a saturated primary gets less. From this share, its work explains moderate delays. */
const CONTENDED_CPU_SHARE = 0.1
const CONTENDED_DELAY_MS_MIN = 5
const CONTENDED_DELAY_MS_MAX = 250
/** With this much replication in flight, probes queue behind it. */
const BACKLOG_BYTES = 2 ** 20

export class CommitTimes {
  readonly #deps: CommitTimesDeps
  /** The other owners. */
  readonly #peers = new Map<string, PeerTimes>()
  readonly #samples: ProcessSample[] = []
  #roundCount = 0
  #nextRoundMs = Number.NEGATIVE_INFINITY
  #wasProbed = false

  constructor(deps: CommitTimesDeps) {
    this.#deps = deps
    deps.handlers.bind('commit-time', (from, { correlation, fields }) => {
      this.#wasProbed = true
      this.#onReport(from.peer.id, fields)
      from.reply(correlation, this.#fields())
    })
  }

  /** This node's estimate. */
  get own(): CommitReport {
    const { roles, selfId, syncMs } = this.#deps
    const isPrimary = roles.primaryId(0) === selfId
    const isStalled = isPrimary && this.#isStalled()
    if (isPrimary && this.#isLoaded())
      return { commitMs: this.#quorumMs((peer) => peer.lowestRoundTripMs), localMs: 0, isStalled }
    const quorumMs = this.#quorumMs((peer) => this.#peerMs(peer))
    const delayMs = this.#delayMs()
    return { commitMs: delayMs + Math.max(syncMs(), quorumMs), localMs: delayMs + syncMs(), isStalled }
  }

  /** This node's worst recent scheduling delay, which shows how noisy its machine is. */
  get noiseMs(): number {
    return Math.max(0, ...this.#samples.map(({ delayMs }) => delayMs))
  }

  /** The owner's latest estimate, which may be old in an idle mesh. */
  of(id: string): CommitReport | undefined {
    return id === this.#deps.selfId ? this.own : this.#peers.get(id)?.report
  }

  hasRecentReport(id: string, nowMs: number): boolean {
    const peer = this.#peers.get(id)
    return peer !== undefined && nowMs - peer.reportedMs < REPORT_TTL_MS
  }

  /** `isNeeded` makes an idle node measure too. */
  onTick(nowMs: number, isNeeded: boolean): void {
    const { clock, node, roles, selfId } = this.#deps
    if (nowMs < this.#nextRoundMs) return
    // An idle primary measures for an active replica. The reverse as well would keep both measuring forever.
    const isWatched = this.#wasProbed && roles.primaryId(0) === selfId
    if (node.idleMode.isOn && !isNeeded && !isWatched) return
    this.#wasProbed = false
    this.#nextRoundMs = nowMs + ROUND_INTERVAL_MS
    this.#updatePeers()
    if (this.#peers.size === 0) return
    const timerMs = (++this.#roundCount * TIMER_STEP_MS) % TIMER_MS_MAX
    const dueMs = clock.monotonicMs() + timerMs
    clock.after(timerMs, () => this.#sampleProcess(dueMs))
    for (const [id, peer] of this.#peers)
      if (!peer.isProbing && this.#deps.isPeerAlive(id)) this.#probe(id, peer)
  }

  #updatePeers(): void {
    const { roles } = this.#deps
    const ids = roles.isSinglePrimary ? roles.peersOf(0) : []
    for (const id of this.#peers.keys()) if (!ids.includes(id)) this.#peers.delete(id)
    for (const id of ids) {
      if (this.#peers.has(id)) continue
      this.#peers.set(id, {
        roundTripsMs: [],
        lowestRoundTripMs: UNREACHABLE_MS,
        isProbing: false,
        report: undefined,
        reportedMs: Number.NEGATIVE_INFINITY,
      })
    }
  }

  #sampleProcess(dueMs: number): void {
    const { clock, replication, node, pauses } = this.#deps
    const atMs = clock.monotonicMs()
    const lateMs = Math.max(0, atMs - dueMs)
    const wasLongCommand = lateMs >= LONG_COMMAND_MS && pauses.wasBusy(lateMs)
    const { cpuSystemSeconds, cpuUserSeconds } = node.ports.readCpuTime()

    this.#samples.push({
      atMs,
      delayMs: wasLongCommand ? 0 : lateMs,
      cpuMs: 1000 * (cpuSystemSeconds + cpuUserSeconds),
      keyCount: replication.transferProgress,
    })
    if (this.#samples.length > SAMPLES_MAX) this.#samples.shift()
  }

  /** `firstMs` is the round trip of the slow probe that this one repeats. */
  #probe(id: string, peer: PeerTimes, firstMs?: number): void {
    const { clock, peers, wake } = this.#deps
    const sentMs = clock.monotonicMs()
    peer.isProbing = true
    peers.request(id, verbs.commitTime, this.#fields(), EMPTY_BODY, PROBE_TIMEOUT_MS, (outcome) => {
      peer.isProbing = false
      if (outcome.kind === 'reply') this.#onReport(id, outcome.fields)
      else if (outcome.reason !== 'deadline') return
      const tookMs = clock.monotonicMs() - sentMs
      if (firstMs === undefined && tookMs > SLOW_PROBE_MS) return this.#probe(id, peer, tookMs)
      const roundTripMs = Math.min(tookMs, firstMs ?? tookMs)
      peer.lowestRoundTripMs = Math.min(peer.lowestRoundTripMs, roundTripMs)
      peer.roundTripsMs.push(roundTripMs)
      if (peer.roundTripsMs.length > ROUND_TRIPS_MAX) peer.roundTripsMs.shift()
    })
    wake()
  }

  #onReport(id: string, [commitMs, localMs, isStalled]: VerbFields<'commit-time'>): void {
    const peer = this.#peers.get(id)
    if (peer === undefined) return
    peer.report = { commitMs, localMs, isStalled }
    peer.reportedMs = this.#deps.clock.monotonicMs()
  }

  #fields(): VerbFields<'commit-time'> {
    const { commitMs, isStalled, localMs } = this.own
    return [Math.round(commitMs), Math.round(localMs), isStalled]
  }

  #peerMs({ lowestRoundTripMs, report, roundTripsMs }: PeerTimes): number {
    const localMs = report?.localMs ?? 0
    // On a primary's links, a probe queues behind frames that wait for the running sync and the next, at either end.
    const queuedMs = 2 * (this.#deps.syncMs() + localMs)
    return Math.max(lowestRoundTripMs, Math.min(...roundTripsMs) - queuedMs) + localMs
  }

  /** The time of the slowest peer in the fastest quorum. */
  #quorumMs(timeOf: (peer: PeerTimes) => number): number {
    const times = [...this.#peers].map(([id, peer]) =>
      this.#deps.isPeerAlive(id) ? Math.min(UNREACHABLE_MS, timeOf(peer)) : UNREACHABLE_MS,
    )
    return times.sort((a, b) => a - b)[peersForMajority(times.length) - 1] ?? 0
  }

  /** The second highest sample, so that a single pause does not count. */
  #delayMs(): number {
    return this.#samples.map(({ delayMs }) => delayMs).sort((a, b) => b - a)[1] ?? 0
  }

  #isLoaded(): boolean {
    const { logWriter, node } = this.#deps
    if (node.pause.isOn || logWriter.unconfirmedBytes >= BACKLOG_BYTES) return true
    const first = this.#samples[0]
    const last = this.#samples.at(-1)
    if (first === undefined || last === undefined || first.atMs === last.atMs) return false
    const cpuShare = (last.cpuMs - first.cpuMs) / (last.atMs - first.atMs)
    const isContended = this.#delayMs() > CONTENDED_DELAY_MS_MIN && this.#delayMs() < CONTENDED_DELAY_MS_MAX
    return cpuShare >= (isContended ? CONTENDED_CPU_SHARE : SATURATED_CPU_SHARE)
  }

  #isStalled(): boolean {
    const { logWriter, node, roles } = this.#deps
    if (node.pause.isOn) return false
    if (roles.hasQuorumLoss || logWriter.isStalled) return true
    // A long sync is not a fault as long as it transfers keys.
    return roles.pendingSlot !== -1 && this.#samples.at(-2)?.keyCount === this.#samples.at(-1)?.keyCount
  }
}
