/**
 * Distinguishes a node whose event loop is blocked by a long command from a dead one, so that clients wait instead of
 * getting an error, as in Redis.
 *
 *   event loop -> heartbeats -> watchdog thread -> busy notices -> peers
 *
 * Peers that receive busy notices neither suspect the node nor close its link, and they stop `pausableClock`, the clock
 * that request deadlines use. Each notice carries the sender's process generation number.
 *
 * A long script suspends the periodic ticks (`node.pause`) but not the event loop, so the loop itself notifies the
 * peers that the thread skips: those in the same process and those behind a custom transport. Starting a thread at that
 * point could be too late.
 *
 * After `busy-timeout` the notices stop, and peers treat the node like any other unresponsive node.
 */

import type { Membership } from '../../../gossip/index.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import type { Clock, MeshClock } from '../../runtime/scheduling/clock.ts'
import type { PauseDetector } from '../../runtime/scheduling/pause-detector.ts'
import {
  type BusyNotice,
  BusyPeers,
  type BusyPlan,
  decodeBusyNotice,
  encodeBusyNotice,
  NOTICE_INTERVAL_MS,
} from '../../transport/busy-notice.ts'
import type { MeshDatagrams } from '../../transport/datagrams.ts'
import type { PausableClock } from '../../transport/pausable-clock.ts'
import type { Pool } from '../../transport/pool.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import type { MemberSource } from '../membership/member-source.ts'
import type { PeerStatuses } from '../membership/peer-status.ts'
import type { MeshSettings } from '../membership/settings.ts'

/** The thread that sends busy notices while the event loop of this node is blocked. */
export interface BusyPort {
  /** Signals that the event loop is running and will run again within `nextMs`. */
  beat(nextMs: number): void
  /** How long the thread has been awake since the last beat. Time in which the whole process was stopped does not count. */
  awakeMs(): number
  configure(plan: BusyPlan): void
  /** Whether the thread sends notices to this peer. */
  notifies(address: string): boolean
  /** Whether the thread is running and would send notices now. */
  isWatching(): boolean
}

export interface MeshBusyDeps {
  readonly clock: MeshClock
  readonly handlers: Verbs
  readonly memberSource: MemberSource
  readonly membership: Membership
  readonly node: NodeState
  readonly pauses: PauseDetector
  readonly peerStatuses: PeerStatuses
  readonly pool: Pool
  readonly settings: MeshSettings
  readonly datagrams: MeshDatagrams
  readonly pausableClock: PausableClock
  readonly edgeLinks: { readonly count: number; forwardBusyNotice(notice: BusyNotice): void }
}

export class MeshBusy {
  readonly peers = new BusyPeers()
  readonly #deps: MeshBusyDeps
  readonly #notifier: BusyPort
  /** Unlike the timers of `deps.clock`, these run during a long script. */
  readonly #after: Clock['after']
  #plan: BusyPlan = { peers: [], generation: 0, limitMs: 0 }
  /** How long busy notices were being sent between the last two ticks. */
  #awakeMs = 0
  /** How long the event loop itself has been sending them since the last tick. */
  #notifiedMs = 0
  #isNoticeDue = false

  constructor(deps: MeshBusyDeps, notifier: BusyPort, after: Clock['after']) {
    this.#notifier = notifier
    this.#deps = deps
    deps.pauses.busyMs = () => Math.max(this.#awakeMs, this.#notifiedMs, this.#notifier.awakeMs())
    this.#after = after
    deps.node.pause.onStart = () => this.#notifySoon()
    deps.node.config.onChange('busy-timeout', () => this.onMembers())
    deps.handlers.bind('busy-notice', (_from, { fields }) => {
      const [id, generation, sentMs] = fields
      this.#onNotice({ id, generation, sentMs })
    })
  }

  /** Returns false if the datagram is not a busy notice. */
  onDatagram(bytes: Uint8Array): boolean {
    const notice = decodeBusyNotice(bytes)
    if (notice !== undefined) this.#onNotice(notice)
    return notice !== undefined
  }

  #onNotice(notice: BusyNotice): void {
    const { clock, edgeLinks, memberSource, membership, pool } = this.#deps
    // A busy notice does not revive a member that is dead or has left: the member has to refute that itself.
    if (memberSource.liveGenerationOf(notice.id) !== notice.generation) return
    if (!this.peers.onNotice(notice, clock.monotonicMs())) return
    if (notice.isAliveOnly) return pool.upLink(notice.id)?.detector?.onAlive(clock.monotonicMs())
    membership.onPeerActivity(notice.id)
    pool.onPeerActivity(notice.id)
    pool.relays.forwardBusyNotice(notice)
    edgeLinks.forwardBusyNotice(notice)
  }

  #notifySoon(): void {
    const { generation, limitMs, peers } = this.#plan
    const skippedPeers = peers.filter(({ address }) => !this.#notifier.notifies(address))
    if (this.#isNoticeDue || skippedPeers.length === 0) return
    this.#isNoticeDue = true
    this.#after(NOTICE_INTERVAL_MS, () => {
      const { clock, datagrams, node, settings } = this.#deps
      this.#isNoticeDue = false
      if (
        !node.pause.isOn ||
        clock.monotonicMs() - (this.#deps.pauses.tickDueMs ?? Number.POSITIVE_INFINITY) > limitMs
      )
        return
      this.#notifiedMs += NOTICE_INTERVAL_MS
      const notice = encodeBusyNotice({
        id: settings.id,
        generation,
        sentMs: Math.floor(clock.monotonicMs()),
      })
      for (const { address } of skippedPeers) datagrams.send(address, notice)
      this.#notifySoon()
    })
  }

  /** Whether the peer would receive notices if the event loop blocked now. */
  hasWatchdogFor(peerId: string): boolean {
    const address = this.#deps.peerStatuses.get(peerId)?.record.address
    if (address === undefined || !this.#notifier.isWatching() || !this.#notifier.notifies(address))
      return false
    return this.#plan.peers.some((peer) => peer.address === address)
  }

  /**
   * Whether every peer would wait for this node if its event loop stayed blocked for `durationMs` in all. Time for which it is
   * blocked already counts, because many commands can run between two ticks.
   */
  mayBlockFor(durationMs: number): boolean {
    const { edgeLinks, peerStatuses, pool } = this.#deps
    const peers = [...peerStatuses.all()].filter(({ id, isAlive }) => isAlive || pool.isUp(id))
    // Edge nodes get the notices from other data nodes.
    if (peers.length === 0) return edgeLinks.count === 0
    if (this.#plan.limitMs <= durationMs || this.#notifier.awakeMs() >= durationMs) return false
    return peers.every(({ id }) => this.#receivesNotices(id))
  }

  /** An idle node sends no probes on its links, so only gossip may have noticed that UDP is blocked. */
  #receivesNotices(peerId: string): boolean {
    const { membership, pool } = this.#deps
    return (
      this.hasWatchdogFor(peerId) &&
      pool.upLink(peerId)?.detector?.repliesToProbes === true &&
      !membership.generation.swim.isUdpBlocked(peerId)
    )
  }

  isBusy(id: string): boolean {
    return this.peers.isBusy(id, this.#deps.clock.monotonicMs())
  }

  onTick(nowMs: number): void {
    this.#awakeMs = Math.max(this.#notifiedMs, this.#notifier.awakeMs())
    this.#notifiedMs = 0
    this.#deps.pausableClock.onTick(nowMs, this.#deps.pauses.lateMs, this.peers.isAnyBusy(nowMs))
  }

  expectTick(dueMs: number): void {
    this.#notifier.beat(dueMs - this.#deps.clock.monotonicMs())
  }

  /** Called when the live peers, their encryption keys or `busy-timeout` have changed. */
  onMembers(): void {
    const { datagrams, memberSource, membership } = this.#deps
    const peers = memberSource.watchingPeers
      .map(({ id, record }) => ({ address: record.address, key: datagrams.keyFor(id) }))
      .filter(({ key }) => key !== undefined || !datagrams.areSealed)
    const limitMs = this.#deps.node.config.number('busy-timeout') * 1000
    const { generation } = membership.self
    const plan = { peers, generation, limitMs }
    if (JSON.stringify(plan) === JSON.stringify(this.#plan)) return
    this.#plan = plan
    this.#notifier.configure(plan)
  }
}
