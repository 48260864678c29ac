/**
 * The replica's side of read leases. See granted-leases.ts for the rules. A lease is requested while clients read on
 * this node, and renewed after a third of its duration. A slot is read locally if:
 *
 * - the lease from its primary is valid, and this node has not voted for another primary since
 * - the copy is complete, and has every entry that the primary has reported
 * - the last entry that changed it is visible: every lease holder has acknowledged it
 *
 * Only the primary evicts, based on its own LRU/LFU metadata, so keys read here are reported to it.
 */

import type { NodeState } from '../../../redis/session/node-state.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { CLOCK_RATE_MIN } from '../../../runtime/scheduling/clock.ts'
import { LEASE_MS } from '../../../runtime/scheduling/timings.ts'
import { ByteWriter } from '../../../store/byte-writer.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import { EMPTY_BODY, type FrameOf, type OutcomeOf } from '../../../transport/link-ports.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { verbs } from '../../../transport/verbs.ts'
import type { PeerPort } from '../peer-port.ts'
import { KeyNames } from '../peer-port.ts'
import type { ReplicaView } from '../reads/replica-view.ts'
import type { SlotRoles } from '../roles/slot-roles.ts'
import { SERVING } from '../roles/slot-roles.ts'
import { databaseOrderOf, type LeaseRequest, usesLeases } from './lease-protocol.ts'

export interface HeldLeasesDeps {
  readonly clock: MeshClock
  readonly handlers: Verbs
  readonly node: NodeState
  readonly peers: PeerPort
  readonly roles: SlotRoles
  readonly space: Keyspace
  readonly pool: Pick<Pool, 'send'>
  readonly replicaView: ReplicaView
}

const VALID_MS = LEASE_MS * CLOCK_RATE_MIN
const RENEW_MS = LEASE_MS / 3
/** Minimum number of recent reads that justifies requesting a lease. */
const READS_MIN = 4
/** Backoff after a refused renewal. */
const REFUSAL_BACKOFF_MS = 1000
const DEADLINE_MS = 1500
/** Round-trip time assumed before the first request. */
const UNKNOWN_ROUND_TRIP_MS = 1000
const TOUCHED_BYTES_MAX = 16_384

export class HeldLease {
  readonly primaryId: string
  /**
   * Validity is checked against both the monotonic clock and the wall clock, which keeps running while the machine is
   * suspended.
   */
  untilMs = 0
  sentWallMs = Number.NEGATIVE_INFINITY
  /** Within this margin of a key's expiry time, this node and the primary may disagree on whether the key exists. */
  expiryMarginMs = 0
  generation = 0
  visibleIndex = 0
  /** For entries up to this one, it is unknown which slots they changed. */
  unknownUpTo = 0
  /** The last entry that was found missing. */
  missingIndex = 0
  /** Reads that the lease saved from forwarding since the last request, or would have saved. */
  reads = 0
  readsSinceMs = 0
  isRequested = false
  renewAtMs = 0
  roundTripMs = UNKNOWN_ROUND_TRIP_MS
  /** Encoded names (peer-port.ts) of keys read locally and not yet reported to the primary. */
  readonly touched = new ByteWriter()

  constructor(primaryId: string) {
    this.primaryId = primaryId
  }
}

export class HeldLeases {
  /** Reflects the `replica-leases` directive. */
  isOn = false
  /** Cleared before each turn. The copy and its primary do not change within one, so only its first read checks them. */
  isCopyChecked = false
  #isCopyCurrent = false
  readonly #deps: HeldLeasesDeps
  /** Leases exist only in single-primary mode, so there is at most one. */
  #lease: HeldLease | undefined

  constructor(deps: HeldLeasesDeps) {
    this.#deps = deps
    deps.handlers.bind('revoke', (from, { correlation }) => {
      this.end(from.peer.id)
      from.reply(correlation, [])
    })
    deps.handlers.bind('touched', (_from, arrival) => this.#onTouched(arrival))
  }

  get count(): number {
    return this.#lease !== undefined && this.#deps.clock.monotonicMs() < this.#lease.untilMs ? 1 : 0
  }

  /**
   * Returns the lease if the slot, whose primary is another node, may be read locally. The monotonic and wall times are
   * passed inside objects because V8 would box them as plain arguments.
   */
  admit(
    slot: number,
    { lastCheckMs: nowMs }: { readonly lastCheckMs: number },
    { nowMs: wallMs }: { readonly nowMs: number },
    isFirstKey: boolean,
  ): HeldLease | undefined {
    const { replicaView } = this.#deps
    const lease = this.isCopyChecked ? this.#lease! : this.#checkCopy(slot)
    // A wall clock step in either direction invalidates the expiry margin.
    const isValid = nowMs < lease.untilMs && Math.abs(wallMs - lease.sentWallMs) < VALID_MS
    const isVisible =
      replicaView.lastChangeIndexes[slot]! <= lease.visibleIndex && lease.unknownUpTo <= lease.visibleIndex
    if (isFirstKey && (isVisible || !isValid)) lease.reads++
    if (nowMs >= lease.renewAtMs && !lease.isRequested) this.#request(lease, nowMs)
    return isValid && isVisible && this.#isCopyCurrent ? lease : undefined
  }

  /** Returns the lease from the slot's primary, valid or not. With a single shard, the result holds for every slot. */
  #checkCopy(slot: number): HeldLease {
    const { replicaView, roles } = this.#deps
    const primaryId = roles.primaryId(slot)!
    if (this.#lease?.primaryId !== primaryId) this.end()
    const lease = (this.#lease ??= new HeldLease(primaryId))
    const lacksEntry = lease.missingIndex !== 0 && lease.missingIndex > replicaView.receivedUpTo(primaryId)
    this.#isCopyCurrent =
      replicaView.followsInAllSlots(primaryId) && replicaView.isReadable(slot) && !lacksEntry
    this.isCopyChecked = true
    return lease
  }

  /** Records a local read of the key, to be reported to the primary. */
  touch(lease: HeldLease, database: number, key: Buffer, start: number, end: number): void {
    const { touched } = lease
    touched.u8(database)
    touched.sized(key, start, end)
    if (touched.length >= TOUCHED_BYTES_MAX) this.#sendTouched(lease)
  }

  /**
   * Handles the primary's report that entries up to `visibleIndex` are visible, and that this node must have all
   * entries up to `lastIndex`.
   */
  onProgress(primaryId: string, visibleIndex: number, lastIndex = 0): void {
    const lease = this.#lease
    if (lease?.primaryId !== primaryId) return
    if (visibleIndex > lease.visibleIndex) lease.visibleIndex = visibleIndex
    if (lastIndex <= lease.missingIndex || lastIndex <= this.#deps.replicaView.receivedUpTo(primaryId)) return
    lease.missingIndex = lastIndex
  }

  /** Drops the lease, unless it is from another primary than the given one. In-flight grants are then ignored. */
  end(primaryId?: string): void {
    const lease = this.#lease
    if (lease === undefined || (primaryId !== undefined && lease.primaryId !== primaryId)) return
    this.#lease = undefined
    this.isCopyChecked = false
    this.#sendTouched(lease)
  }

  onTick(): void {
    const { node, roles } = this.#deps
    this.isOn = usesLeases(node.config, roles)
    if (this.#lease !== undefined) this.#sendTouched(this.#lease)
  }

  #request(lease: HeldLease, nowMs: number): void {
    const { clock, peers, space } = this.#deps
    if (nowMs - lease.readsSinceMs > 2 * LEASE_MS) {
      lease.reads = 1
      lease.readsSinceMs = nowMs
    }
    if (lease.reads < READS_MIN) return
    const [sentMs, sentWallMs] = [clock.monotonicMs(), clock.wallMs()]
    const request: LeaseRequest = [lease.reads, Math.floor(lease.roundTripMs), databaseOrderOf(space)]
    lease.isRequested = true
    lease.reads = 0
    lease.readsSinceMs = sentMs
    lease.renewAtMs = sentMs + RENEW_MS
    peers.request(lease.primaryId, verbs.lease, request, EMPTY_BODY, DEADLINE_MS, (outcome) => {
      lease.isRequested = false
      if (lease === this.#lease) this.#onReply(lease, outcome, sentMs, sentWallMs)
    })
  }

  #onReply(lease: HeldLease, outcome: OutcomeOf<'lease'>, sentMs: number, sentWallMs: number): void {
    if (outcome.kind === 'failed') return
    const { clock } = this.#deps
    const [generation, lastIndex, visibleIndex, primaryWallMs] = outcome.fields
    lease.roundTripMs = Math.min(lease.roundTripMs, clock.monotonicMs() - sentMs)
    // Back off only after a refused renewal. Without a lease, the read count overstates the benefit because it includes
    // constantly written slots.
    if (generation === 0 && sentMs < lease.untilMs) lease.renewAtMs = sentMs + REFUSAL_BACKOFF_MS
    if (generation === 0) return
    if (generation !== lease.generation) this.#beginGeneration(lease, generation, lastIndex)
    this.onProgress(lease.primaryId, visibleIndex, lastIndex)
    lease.untilMs = sentMs + VALID_MS
    lease.sentWallMs = sentWallMs
    // The primary read its clock between these two instants.
    const skewMs = Math.max(Math.abs(primaryWallMs - sentWallMs), Math.abs(primaryWallMs - clock.wallMs()))
    lease.expiryMarginMs = Math.ceil(2 * LEASE_MS + skewMs)
  }

  /** Resets per-slot state, because the indexes in `lastChangeIndexes` may come from another primary. */
  #beginGeneration(lease: HeldLease, generation: number, lastIndex: number): void {
    const { replicaView } = this.#deps
    lease.generation = generation
    lease.visibleIndex = 0
    lease.unknownUpTo = Math.max(lastIndex, replicaView.receivedUpTo(lease.primaryId))
    replicaView.lastChangeIndexes.fill(0)
  }

  #sendTouched({ primaryId, touched }: HeldLease): void {
    if (touched.length === 0) return
    this.#deps.pool.send(primaryId, verbs.touched, [], touched.bytes, 0, touched.length)
    touched.clear()
  }

  #onTouched({ bytes, end, start }: FrameOf<'touched'>): void {
    const { clock, roles, space } = this.#deps
    const names = new KeyNames(bytes, start, end)
    space.nowMs = clock.wallMs()
    space.touchesAccess = true
    while (names.next()) {
      if (roles.roles[space.groups.slotOf(bytes, names.start, names.end)] === SERVING)
        space.lookupWrite(names.database, bytes, names.start, names.end)
    }
  }
}
