/**
 * A heartbeat-only failure detector that moves a silent peer through the stages suspect, dead and evicted.
 *
 * Every node sends heartbeats on its own channel and records each peer's last heartbeat using the local clock, never
 * the sender's. After each send, a scan demotes silent peers one stage at a time, so the events arrive in order even
 * after a long pause. A heartbeat makes a peer alive again. No probes or agreement are needed.
 */
import { type HasRoles, heartbeatIntervalFor, isSameDc } from '../datacenter.ts'
import { EventBus, type MembershipEvent, type MembershipEventType, type Subscription } from '../events.ts'
import { ADDRESS_BYTES_MAX } from '../member.ts'
import { isCount, isId, isU32, type MessageSpec } from '../messages.ts'
import type { RandomSource, Timing } from '../ports.ts'
import { nextRoundMs } from '../rounds.ts'
import {
  beatsInRound,
  type MonitorConfig,
  nextStage,
  type Stage,
  stageOf,
  validateMonitorConfig,
} from './heartbeat-stages.ts'

const NO_ROLES: HasRoles = { roles: [] }

/**
 * The heartbeat message. The sender's id is in the packet header. The message carries its generation and incarnation,
 * so that the receiver can detect a stale member record.
 */
export const BEAT = 41

export type Beat = readonly [kind: typeof BEAT, generation: number, incarnation: number]

export const HEARTBEAT_MESSAGE_SPECS: readonly MessageSpec[] = [
  { kind: BEAT, name: 'beat', fields: [isCount, isU32] },
]

export interface MonitorSelf {
  readonly clusterName: string
  readonly nodeId: string
}

export interface MonitorPeer {
  readonly id: string
  /** The peer's address; empty while only its heartbeats are known. */
  readonly endpoint: string
  /** When the peer was last seen, on the local monotonic clock. */
  readonly lastSeenMs: number
  readonly stage: Stage
}

export interface MonitorPorts extends Timing, Pick<RandomSource, 'random'> {
  /** Publishes one heartbeat of this node. `to` is valid during the call only. */
  beat(channel: string, to: readonly MonitorPeer[]): void
  /** Looks up this node or a peer, whose roles give its data center. By default all nodes are in one data center. */
  memberOf?(id: string): HasRoles
  /** Called when a peer's heartbeat is overdue, the earliest sign of a failure. */
  onMissed?(id: string): void
}

/** The data layer's view of the peers. */
export interface ReplicaPort {
  markAlive(id: string, isAlive: boolean): void
  remove(id: string): void
}

export type HeartbeatOutcome = 'joined' | 'refreshed' | 'revived' | 'ignored' | 'refused'

const NO_REPLICA: ReplicaPort = { markAlive() {}, remove() {} }

/** The channel on which a node publishes its heartbeats; Redis clients may subscribe to it. */
export function heartbeatChannel(clusterName: string, nodeId: string): string {
  return `__system.membership.${clusterName}.${nodeId}`
}

export class HeartbeatMonitor {
  readonly counters = {
    heartbeatsSent: 0,
    /** Heartbeats sent, counted once per recipient. */
    peerHeartbeatsSent: 0,
    /** Heartbeats that were due from a peer and did not arrive. */
    heartbeatsMissed: 0,
    /** Heartbeats accepted from other nodes of this cluster. */
    heartbeatsReceived: 0,
    /** Heartbeats from this node itself or from another cluster. */
    heartbeatsIgnored: 0,
    /** Malformed, or from an unknown peer beyond the limit. */
    heartbeatsRefused: 0,
    peersJoined: 0,
    peersSuspected: 0,
    peersDead: 0,
    peersEvicted: 0,
    peersRevived: 0,
    peersRemoved: 0,
  }
  readonly channel: string
  readonly events: EventBus<MembershipEvent>
  private readonly self: MonitorSelf
  private readonly ports: MonitorPorts
  private readonly replica: ReplicaPort
  private current: MonitorConfig
  private readonly entries = new Map<string, Entry>()
  private readonly rounds: BeatRounds<Entry>
  private readonly callbacks = new Map<number, Subscription>()
  private callbackIdLast = 0
  /** Identifies the active timer loop, so that stale timers are ignored. 0 while stopped. */
  private run = 0
  private runLast = 0

  /** Throws if `config` is invalid. */
  constructor(
    self: MonitorSelf,
    config: MonitorConfig,
    ports: MonitorPorts,
    replica: ReplicaPort = NO_REPLICA,
  ) {
    const problem = validateMonitorConfig(config)
    if (problem !== undefined) throw new Error(problem)
    this.self = self
    this.current = config
    this.ports = ports
    this.replica = replica
    this.channel = heartbeatChannel(self.clusterName, self.nodeId)
    this.events = new EventBus()
    this.rounds = new BeatRounds(() => ports.random())
  }

  get config(): MonitorConfig {
    return this.current
  }

  get isRunning(): boolean {
    return this.run !== 0
  }

  get peersCount(): number {
    return this.entries.size
  }

  peer(id: string): MonitorPeer | undefined {
    return this.entries.get(id)
  }

  /** The longest time between two heartbeats of a healthy peer. With sampling it sends one at a random time within each round. */
  periodOf(id: string): number | undefined {
    const entry = this.entries.get(id)
    if (entry === undefined) return undefined
    const rounds = beatsInRound(this.entries.size, this.current.sampleCount)
    return this.intervalFor(entry) * (rounds === 1 ? 1 : 2 * rounds)
  }

  peers(): IterableIterator<MonitorPeer> {
    return this.entries.values()
  }

  /** Sends a heartbeat immediately and then every heartbeatMs. No-op if already running. */
  start(): void {
    if (this.isRunning) return
    this.run = ++this.runLast
    this.onBeatDue(this.run)
  }

  /** Peers keep their state. No effect while stopped. */
  stop(): void {
    this.run = 0
  }

  /** Applies the changes immediately. If they are invalid, returns an error message and changes nothing. */
  configure(changes: Partial<MonitorConfig>): string | undefined {
    const next = { ...this.current, ...changes }
    const problem = validateMonitorConfig(next)
    if (problem !== undefined) return problem
    const hasIntervalChanged = next.heartbeatMs !== this.current.heartbeatMs
    this.current = next
    if (hasIntervalChanged && this.isRunning) {
      this.run = ++this.runLast
      this.scheduleNextBeat()
    }
    return undefined
  }

  /** Returns the callback's id. Ids start at 1 and are never reused. */
  addCallback(callback: (event: MembershipEvent) => void): number {
    const subscription = this.events.subscribe(callback)
    this.callbackIdLast++
    this.callbacks.set(this.callbackIdLast, subscription)
    return this.callbackIdLast
  }

  /** False if there is no such callback. */
  removeCallback(callbackId: number): boolean {
    this.callbacks.get(callbackId)?.dispose()
    return this.callbacks.delete(callbackId)
  }

  /** Adds a peer before its first heartbeat. Returns false if it is already known, invalid or over the peer limit. */
  registerPeer(id: string, endpoint: string): boolean {
    return !this.entries.has(id) && this.join(id, endpoint)
  }

  /** Removes a peer on request: reported as peer_left, not as an eviction. */
  removePeer(id: string): boolean {
    const entry = this.entries.get(id)
    if (entry === undefined) return false
    this.forget(entry)
    this.counters.peersRemoved++
    this.emit('peer_left', id)
    return true
  }

  onHeartbeat(clusterName: string, nodeId: string, endpoint: string): HeartbeatOutcome {
    if (clusterName !== this.self.clusterName || nodeId === this.self.nodeId) {
      this.counters.heartbeatsIgnored++
      return 'ignored'
    }
    const entry = this.entries.get(nodeId)
    const isAccepted = entry === undefined ? this.join(nodeId, endpoint) : isEndpoint(endpoint)
    if (!isAccepted) {
      this.counters.heartbeatsRefused++
      return 'refused'
    }
    this.counters.heartbeatsReceived++
    if (entry === undefined) return 'joined'
    entry.lastSeenMs = this.ports.monotonicMs()
    entry.missedCount = 0
    if (endpoint !== '') entry.endpoint = endpoint
    const wasSilent = entry.stage !== 'alive'
    entry.stage = 'alive'
    this.replica.markAlive(nodeId, true)
    if (!wasSilent) return 'refreshed'
    this.counters.peersRevived++
    this.emit('peer_alive', nodeId)
    return 'revived'
  }

  /** Demotes each peer according to the time since its last heartbeat, emitting one event per stage. */
  scan(nowMs: number): void {
    const rounds = beatsInRound(this.entries.size, this.current.sampleCount)
    for (const entry of this.entries.values()) {
      const tolerance = rounds * this.timeoutFactorFor(entry)
      this.recordMissed(entry, nowMs)
      // A callback may revive or remove the peer, so check again at each step; there are only three stages below alive.
      for (let step = 0; step < 3; step++) {
        const ageMs = Math.max(0, nowMs - entry.lastSeenMs) / tolerance
        const next = nextStage(entry.stage, stageOf(ageMs, this.current))
        if (next === undefined || this.entries.get(entry.id) !== entry) break
        this.demote(entry, next)
      }
    }
  }

  private onBeatDue(run: number): void {
    if (run !== this.run) return
    const nowMs = this.ports.monotonicMs()
    const count = this.current.sampleCount
    const round = count === 0 ? this.rounds.all : this.rounds.next(count)
    const due = round.filter((entry) => this.isDue(entry, nowMs))
    for (const entry of due) entry.lastSentMs = nowMs
    this.counters.heartbeatsSent++
    this.counters.peerHeartbeatsSent += due.length
    this.ports.beat(this.channel, due)
    this.scan(nowMs)
    if (run === this.run) this.scheduleNextBeat()
  }

  private isDue(entry: Entry, nowMs: number): boolean {
    const { heartbeatMs } = this.current
    return nowMs - entry.lastSentMs > this.intervalFor(entry) - heartbeatMs / 2
  }

  private memberOf(id: string): HasRoles {
    return this.ports.memberOf?.(id) ?? NO_ROLES
  }

  /** The heartbeat interval between this node and the peer, in both directions. */
  private intervalFor(entry: Entry): number {
    const { crossDcHeartbeatMs, heartbeatMs } = this.current
    const cross = { heartbeatMs: Math.max(crossDcHeartbeatMs, heartbeatMs) }
    return heartbeatIntervalFor(this.memberOf(this.self.nodeId), this.memberOf(entry.id), heartbeatMs, cross)
  }

  /** Multiplier for the peer's timeouts. Above 1 for other data centers. */
  private timeoutFactorFor(entry: Entry): number {
    const { crossDcPauseMs, suspectMs } = this.current
    const isLocal = isSameDc(this.memberOf(this.self.nodeId), this.memberOf(entry.id))
    return isLocal ? 1 : Math.max(1, crossDcPauseMs / suspectMs)
  }

  private recordMissed(entry: Entry, nowMs: number): void {
    const dueMs = this.periodOf(entry.id)!
    const missedCount = Math.floor((nowMs - entry.lastSeenMs) / dueMs - 0.5)
    if (missedCount <= entry.missedCount) return
    this.counters.heartbeatsMissed += missedCount - entry.missedCount
    entry.missedCount = missedCount
    this.ports.onMissed?.(entry.id)
  }

  private scheduleNextBeat(): void {
    const run = this.run
    const nowMs = this.ports.monotonicMs()
    this.ports.after(nextRoundMs(nowMs, this.current.heartbeatMs) - nowMs, () => this.onBeatDue(run))
  }

  private demote(entry: Entry, stage: Stage): void {
    entry.stage = stage
    if (stage === 'suspect') {
      this.counters.peersSuspected++
      this.emit('peer_suspect', entry.id)
    } else if (stage === 'dead') {
      this.counters.peersDead++
      this.emit('peer_dead', entry.id)
    } else {
      this.forget(entry)
      this.counters.peersEvicted++
      this.emit('peer_evicted', entry.id)
    }
  }

  private join(id: string, endpoint: string): boolean {
    if (id === this.self.nodeId || !isId(id) || !isEndpoint(endpoint)) return false
    if (this.entries.size >= this.current.peersCountMax) return false
    const entry = new Entry(id, endpoint, this.ports.monotonicMs())
    this.entries.set(id, entry)
    this.rounds.add(entry)
    this.counters.peersJoined++
    this.replica.markAlive(id, true)
    this.emit('peer_joined', id)
    return true
  }

  private forget(entry: Entry): void {
    this.entries.delete(entry.id)
    this.rounds.remove(entry)
    this.replica.markAlive(entry.id, false)
    this.replica.remove(entry.id)
  }

  private emit(type: MembershipEventType, id: string): void {
    this.events.emit({ type, id, wallMs: this.ports.wallMs() })
  }
}

class Entry implements MonitorPeer, Indexed {
  readonly id: string
  endpoint: string
  lastSeenMs: number
  stage: Stage = 'alive'
  at = 0
  /** When this node last sent a heartbeat to the peer. */
  lastSentMs = Number.NEGATIVE_INFINITY
  /** Heartbeats missed since the last one that arrived. */
  missedCount = 0

  constructor(id: string, endpoint: string, lastSeenMs: number) {
    this.id = id
    this.endpoint = endpoint
    this.lastSeenMs = lastSeenMs
  }
}

function isEndpoint(endpoint: string): boolean {
  return endpoint.length <= ADDRESS_BYTES_MAX
}

interface Indexed {
  /** The peer's array index, maintained by BeatRounds. */
  at: number
}

/**
 * Chooses the recipients of the next heartbeat when sampling is enabled.
 *
 * Uses the shuffled round-robin of SWIM 4.3: each heartbeat goes to random peers not yet picked in this round. This
 * spreads the load while keeping consecutive heartbeats to any peer less than two rounds apart. The array is shuffled
 * incrementally in place, so the cost is proportional to the number of recipients.
 */
export class BeatRounds<Peer extends Indexed> {
  private readonly peers: Peer[] = []
  /** Peers before this index have been sent a heartbeat in this round. */
  private servedCount = 0
  private readonly random: () => number

  constructor(random: () => number) {
    this.random = random
  }

  get all(): readonly Peer[] {
    return this.peers
  }

  /** A new peer still gets its heartbeat in this round. */
  add(peer: Peer): void {
    peer.at = this.peers.length
    this.peers.push(peer)
  }

  remove(peer: Peer): void {
    let hole = peer.at
    if (this.peers[hole] !== peer) throw new Error('cannot remove an unknown peer')
    if (hole < this.servedCount) {
      this.servedCount--
      hole = this.move(this.servedCount, hole)
    }
    this.move(this.peers.length - 1, hole)
    this.peers.pop()
  }

  /** At most `count` peers, fewer at the end of a round. */
  next(count: number): Peer[] {
    if (this.servedCount >= this.peers.length) this.servedCount = 0
    const end = Math.min(this.servedCount + count, this.peers.length)
    const start = this.servedCount
    for (let at = start; at < end; at++) {
      const chosen = at + Math.floor(this.random() * (this.peers.length - at))
      const peer = this.peers[chosen]!
      this.move(at, chosen)
      this.place(peer, at)
    }
    this.servedCount = end
    return this.peers.slice(start, end)
  }

  /** Returns the vacated index. */
  private move(from: number, to: number): number {
    this.place(this.peers[from]!, to)
    return from
  }

  private place(peer: Peer, at: number): void {
    this.peers[at] = peer
    peer.at = at
  }
}
