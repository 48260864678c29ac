/**
 * Mesh busy [Machine]: distinguishes a node whose event loop is blocked by a long command from a dead one. As in Redis,
 * clients then wait and get no error.
 *
 *   event loop -> beats -> thread -> busy notices -> peers: they neither suspect the node nor close its link,
 *                                                    and requests that wait for it use a clock that stands still
 *
 * After `busy-timeout` the notices end, and peers treat the node like any other silent node.
 */
import { isGone, type Membership } from '../../gossip/index.ts'
import type { PeerStatuses } from '../routing/peer-status.ts'
import type { Clock } from '../scheduling/clock.ts'
import { type BusyOrders, busyNoticeKey, decodeBusyNotice, isBusyNotice } from '../transport/busy-notice.ts'
import { BusyPeers } from '../transport/busy-peers.ts'
import { ClientClock } from '../transport/client-clock.ts'
import type { MeshSettings } from './settings.ts'

/** The thread that sends busy notices while the event loop of this node is blocked. */
export interface BusyPort {
  /** The event loop runs, and will run again after `nextMs` at the latest. */
  beat(nextMs: number): void
  /** How long the thread has been awake since the last beat. Time in which the whole process was stopped does not count. */
  awakeMs(): number
  tell(orders: BusyOrders): void
}

export interface MeshBusyPorts {
  readonly clock: Clock
  busyTimeoutMs(): number
  readonly peerStatuses: PeerStatuses
  readonly membership: Membership
  /** The link to this peer must not count as silent. */
  onSignOfLife(id: string): void
  /** Passes a valid notice on to edge nodes. */
  relay(notice: Uint8Array): void
}

export class MeshBusy {
  readonly peers = new BusyPeers()
  readonly clock: ClientClock
  readonly #key: Uint8Array
  readonly #ports: MeshBusyPorts
  readonly #speaker: BusyPort
  readonly #isEdge: boolean
  #told = ''
  /** How long the thread was awake between the last two ticks. */
  #awakeMs = 0

  constructor({ cluster, isEdge, secret }: MeshSettings, speaker: BusyPort, ports: MeshBusyPorts) {
    this.#key = busyNoticeKey(cluster, secret)
    this.#isEdge = isEdge
    this.#speaker = speaker
    this.#ports = ports
    this.clock = new ClientClock(ports.clock.monotonicMs)
  }

  /** False: the datagram is no busy notice. */
  onDatagram(bytes: Uint8Array): boolean {
    if (!isBusyNotice(bytes)) return false
    const notice = decodeBusyNotice(bytes, this.#key)
    const { membership } = this.#ports
    // A busy notice does not revive a member that is dead or gone: the member has to refute that itself.
    if (notice === undefined || this.#liveBirthOf(notice.id) !== notice.birth) return true
    if (!this.peers.onNotice(notice, this.#ports.clock.monotonicMs())) return true
    membership.onSignOfLife(notice.id)
    this.#ports.onSignOfLife(notice.id)
    this.#ports.relay(bytes)
    return true
  }

  #liveBirthOf(id: string): number | undefined {
    const { membership, peerStatuses } = this.#ports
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
    return this.peers.isBusy(id, this.#ports.clock.monotonicMs())
  }

  onTick(nowMs: number): void {
    this.#awakeMs = this.#speaker.awakeMs()
    this.clock.onTick(nowMs, this.peers.isAnyBusy(nowMs))
  }

  expectTick(dueMs: number): void {
    this.clock.tickDueMs = dueMs
    this.#speaker.beat(dueMs - this.#ports.clock.monotonicMs())
  }

  /** Called when the live peers or `busy-timeout` have changed. */
  onMembers(): void {
    // No node waits for an edge node.
    if (this.#isEdge) return
    const { peerStatuses, membership } = this.#ports
    const peers = [...peerStatuses.all()].filter(({ isAlive }) => isAlive).map(({ record }) => record.address)
    const limitMs = this.#ports.busyTimeoutMs()
    const { birth } = membership.self
    const told = [birth, limitMs, ...peers].join(' ')
    if (told === this.#told) return
    this.#told = told
    this.#speaker.tell({ peers, birth, limitMs })
  }
}
