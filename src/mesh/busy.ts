/**
 * Mesh busy [Machine]: distinguishes a node whose event loop is blocked by a long command from a dead one. As in Redis,
 * clients then wait and get no error.
 *
 *   event loop -> beats -> thread -> busy notices -> peers: they neither suspect the node nor close its link,
 *                                                    and requests that wait for it use a clock that stands still
 *
 * After `busy-timeout` the notices end, and peers treat the node like any other silent node.
 */
import { isGone } from '../../gossip/index.ts'
import { type BusyNotice, BusyPeers, type BusyPlan, decodeBusyNotice } from '../transport/busy-notice.ts'
import { PausableClock } from '../transport/pausable-clock.ts'
import type { MeshDatagrams } from './datagrams.ts'
import type { EdgeLinks } from './edge/edge-links.ts'
import type { MeshParts } from './parts.ts'

/** The thread that sends busy notices while the event loop of this node is blocked. */
export interface BusyPort {
  /** The event loop runs, and will run again after `nextMs` at the latest. */
  beat(nextMs: number): void
  /** How long the thread has been awake since the last beat. Time in which the whole process was stopped does not count. */
  awakeMs(): number
  configure(plan: BusyPlan): void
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
  #lastKey = ''
  /** How long the thread was awake between the last two ticks. */
  #awakeMs = 0

  constructor(parts: MeshBusyParts, speaker: BusyPort) {
    const { isEdge } = parts.settings
    this.#isEdge = isEdge
    this.#speaker = speaker
    this.#parts = parts
    this.clock = new PausableClock(parts.clock.monotonicMs)
    parts.node.state.config.onChange('busy-timeout', () => this.onMembers())
    if (!isEdge) return
    parts.handlers.bind('busy-notice', (_from, { fields }) => {
      const [id, birth, wallMs] = fields as [string, number, number]
      this.#onNotice({ id, birth, wallMs })
    })
  }

  /** False: the datagram is no busy notice. */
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

  /** True if the thread told the peers during this pause that this node lives. */
  wasSpokenFor(pauseMs: number): boolean {
    return Math.max(this.#awakeMs, this.#speaker.awakeMs()) >= pauseMs / 2
  }

  isBusy(id: string): boolean {
    return this.peers.isBusy(id, this.#parts.clock.monotonicMs())
  }

  onTick(nowMs: number): void {
    this.#awakeMs = this.#speaker.awakeMs()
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
    const key = JSON.stringify([birth, limitMs, peers])
    if (key === this.#lastKey) return
    this.#lastKey = key
    this.#speaker.configure({ peers, birth, limitMs })
  }
}
