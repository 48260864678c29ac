/**
 * Distinguishes a node whose event loop is blocked by a long command from a dead one, so that clients wait instead of
 * getting an error, as in Redis.
 *
 *   event loop -> heartbeats -> watchdog thread -> busy notices -> peers
 *
 * Peers that receive busy notices neither suspect the node nor close its link, and they pause the deadlines of requests
 * waiting for it.
 *
 * A long script stops the ticks but not the event loop, so the loop itself notifies the peers that the thread skips:
 * those in the same process and those behind a custom transport. Starting a thread at that point could be too late.
 *
 * After `busy-timeout` the notices stop, and peers treat the node like any other unresponsive node.
 */
import { isGone } from '../../gossip/index.ts'
import type { Clock } from '../scheduling/clock.ts'
import {
  type BusyNotice,
  BusyPeers,
  type BusyPlan,
  decodeBusyNotice,
  encodeBusyNotice,
  NOTICE_INTERVAL_MS,
} from '../transport/busy-notice.ts'
import { PausableClock } from '../transport/pausable-clock.ts'
import type { MeshDatagrams } from './datagrams.ts'
import type { EdgeLinks } from './edge/edge-links.ts'
import type { MeshParts } from './parts.ts'

/** The thread that sends busy notices while the event loop of this node is blocked. */
export interface BusyPort {
  /** Signals that the event loop is running and will run again within `nextMs`. */
  beat(nextMs: number): void
  /** How long the thread has been awake since the last beat. Time in which the whole process was stopped does not count. */
  awakeMs(): number
  configure(plan: BusyPlan): void
  /** Whether the thread sends notices to this peer. */
  notifies(address: string): boolean
}

export interface MeshBusyParts extends MeshParts {
  readonly datagrams: MeshDatagrams
  readonly edgeLinks: EdgeLinks
}

export class MeshBusy {
  readonly peers = new BusyPeers()
  readonly clock: PausableClock
  readonly #parts: MeshBusyParts
  readonly #speaker: BusyPort
  readonly #isEdge: boolean
  /** Unlike the timers of `deps.clock`, these run during a long script. */
  readonly #after: Clock['after']
  #plan: BusyPlan = { peers: [], birth: 0, limitMs: 0 }
  /** How long busy notices were being sent between the last two ticks. */
  #awakeMs = 0
  /** How long the event loop itself has been sending them since the last tick. */
  #notifiedMs = 0
  #isNoticeDue = false

  constructor(parts: MeshBusyParts, speaker: BusyPort, after: Clock['after']) {
    const { isEdge } = parts.settings
    this.#isEdge = isEdge
    this.#speaker = speaker
    this.#parts = parts
    this.#after = after
    parts.node.state.pause.onStart = () => this.#notifySoon()
    this.clock = new PausableClock(parts.clock.monotonicMs)
    parts.node.state.config.onChange('busy-timeout', () => this.onMembers())
    if (!isEdge) return
    parts.handlers.bind('busy-notice', (_from, { fields }) => {
      const [id, birth, sentMs] = fields as [string, number, number]
      this.#onNotice({ id, birth, sentMs })
    })
  }

  /** Returns false if the datagram is not a busy notice. */
  onDatagram(bytes: Uint8Array): boolean {
    const notice = decodeBusyNotice(bytes)
    if (notice !== undefined) this.#onNotice(notice)
    return notice !== undefined
  }

  #onNotice(notice: BusyNotice): void {
    const { clock, edgeLinks, membership, pool } = this.#parts
    // A busy notice does not revive a member that is dead or gone: the member has to refute that itself.
    if (this.#liveBirthOf(notice.id) !== notice.birth) return
    if (!this.peers.onNotice(notice, clock.monotonicMs())) return
    membership.onSignOfLife(notice.id)
    pool.onSignOfLife(notice.id)
    edgeLinks.relayBusyNotice(notice)
  }

  #liveBirthOf(id: string): number | undefined {
    const { membership, peerStatuses } = this.#parts
    // The data node that relays a notice has checked the liveness.
    if (this.#isEdge) return peerStatuses.get(id)?.record.birth
    const member = membership.life.swim.get(id)
    return member === undefined || isGone(member.liveness) ? undefined : member.record.birth
  }

  #notifySoon(): void {
    const { birth, limitMs, peers } = this.#plan
    const leftOut = peers.filter(({ address }) => !this.#speaker.notifies(address))
    if (this.#isNoticeDue || leftOut.length === 0) return
    this.#isNoticeDue = true
    this.#after(NOTICE_INTERVAL_MS, () => {
      const { clock, datagrams, node, settings } = this.#parts
      this.#isNoticeDue = false
      if (!node.state.pause.isOn || clock.monotonicMs() - this.clock.tickDueMs > limitMs) return
      this.#notifiedMs += NOTICE_INTERVAL_MS
      const notice = encodeBusyNotice({ id: settings.id, birth, sentMs: Math.floor(clock.monotonicMs()) })
      for (const { address } of leftOut) datagrams.send(address, notice)
      this.#notifySoon()
    })
  }

  /** Whether busy notices were sent for at least half of this pause. */
  wasSpokenFor(pauseMs: number): boolean {
    return Math.max(this.#awakeMs, this.#notifiedMs, this.#speaker.awakeMs()) >= pauseMs / 2
  }

  isBusy(id: string): boolean {
    return this.peers.isBusy(id, this.#parts.clock.monotonicMs())
  }

  onTick(nowMs: number): void {
    this.#awakeMs = Math.max(this.#notifiedMs, this.#speaker.awakeMs())
    this.#notifiedMs = 0
    this.clock.onTick(nowMs, this.peers.isAnyBusy(nowMs))
  }

  expectTick(dueMs: number): void {
    this.clock.tickDueMs = dueMs
    this.#speaker.beat(dueMs - this.#parts.clock.monotonicMs())
  }

  /** Called when the live peers, their keys or `busy-timeout` have changed. */
  onMembers(): void {
    // No node waits for an edge node.
    if (this.#isEdge) return
    const { datagrams, peerStatuses, membership } = this.#parts
    const peers = [...peerStatuses.all()]
      .filter(({ isAlive }) => isAlive)
      .map(({ id, record }) => ({ address: record.address, key: datagrams.keyFor(id) }))
      .filter(({ key }) => key !== undefined || !datagrams.areSealed)
    const limitMs = this.#parts.node.state.config.number('busy-timeout') * 1000
    const { birth } = membership.self
    const plan = { peers, birth, limitMs }
    if (JSON.stringify(plan) === JSON.stringify(this.#plan)) return
    this.#plan = plan
    this.#speaker.configure(plan)
  }
}
