/**
 * Collects the effects of the requests that the primary executes, and appends them to the log as one entry.
 *
 * The store is ahead of the log while a batch is open, so the batch is proposed before every other call into the consensus
 * core. It is never proposed in the middle of a request, which is what makes transactions and scripts atomic on every copy.
 */
import type { MeshContext } from '../replication/ownership/context.ts'
import type { PendingWrites } from '../replication/ports.ts'
import type { LeaseHolders } from '../replication/writes/batches.ts'
import { writeRemovalOf } from '../replication/writes/entry-transfer.ts'
import type { Barrier } from '../replication/writes/reply-barrier.ts'
import { ReceiptWriter } from '../routing/forwarding/receipts.ts'
import type { Member } from '../shard/member.ts'
import type { Shard } from '../shard/shard.ts'
import { ByteWriter } from '../store/byte-writer.ts'
import type { EffectRoute } from '../store/effects/effect-log.ts'
import { PendingMessages } from './pending-messages.ts'
import type { PendingReplies } from './pending-replies.ts'
import { finishBatch } from './store/batch-layout.ts'
import { Slabs } from './store/span.ts'

export interface LogWriterDeps extends Pick<MeshContext, 'effects' | 'roles' | 'space' | 'wake'> {
  readonly replies: PendingReplies
  shard(): Shard | undefined
  isUnlogged(): boolean
  linkedMember(nodeId: string): Member | undefined
  /** Sends the entries that have been proposed. With `isUrgent`, none of them is delayed. */
  send(isUrgent: boolean): void
}

export class LogWriter implements EffectRoute, PendingWrites {
  readonly counters = { batches: 0, bytes: 0, strayWrites: 0 }
  /** The effects of the open batch. */
  readonly out = new ByteWriter()
  readonly receipts = new ReceiptWriter()
  readonly messages: PendingMessages
  hasTouched = false
  lastSlot = 0
  #holders: LeaseHolders | null = null
  readonly #deps: LogWriterDeps
  readonly #slabs = new Slabs()

  constructor(deps: LogWriterDeps) {
    this.#deps = deps
    const onWrite = (): void => {
      this.hasTouched = true
    }
    this.messages = new PendingMessages({ ...deps, onWrite })
  }

  get holders(): LeaseHolders | null {
    return this.#holders
  }

  /** A leadership transfer may be waiting for the last lease to end. */
  set holders(holders: LeaseHolders | null) {
    this.#holders = holders
    this.#deps.wake()
  }

  get hasOpen(): boolean {
    return this.openBytes > 0
  }

  get openBytes(): number {
    return this.out.length + this.messages.out.length
  }

  get lastSent(): number {
    return this.#deps.shard()?.state.log.lastIndex ?? 0
  }

  get lastNumber(): number {
    return this.lastSent + (this.hasOpen ? 1 : 0)
  }

  /** Every member gets every entry. */
  lastTo(): number {
    return this.lastSent
  }

  get waitingCount(): number {
    return this.#deps.replies.count
  }

  get isStalled(): boolean {
    return this.#deps.replies.isStalled
  }

  /** A single node with `appendonly yes` replies after its disk has the write, as Redis does. */
  get awaitsAllCommits(): boolean {
    const state = this.#deps.shard()?.state
    return state?.configuration.voters.length === 1 && state.host.disk !== null
  }

  get unconfirmedBytes(): number {
    const log = this.#deps.shard()?.state.log
    return log?.bytesAfter(log.commitIndex) ?? 0
  }

  writerFor(slot: number): ByteWriter {
    this.hasTouched = true
    this.lastSlot = slot
    return this.#open(slot)
  }

  haveSameOwners(): boolean {
    return true
  }

  /** Logs the removal of an expired key, without making a write of the request that has found it. */
  recordExpiry(ref: number): void {
    const { effects, space } = this.#deps
    // A replica removes the key because it is replaying this very effect.
    if (!effects.isOn || space.forcedVersion !== 0) return
    writeRemovalOf(space.entries, ref, 0, this.#open(this.holders === null ? 0 : space.slotOfRef(ref)))
  }

  /** Makes the next `joinTouched` wait for the entries that are not committed yet. */
  touchUncommitted(): void {
    this.hasTouched ||= this.lastNumber > this.#deps.shard()!.state.log.commitIndex
  }

  forgetTouched(): void {
    this.hasTouched = false
    this.messages.endRequest()
  }

  joinTouched(barrier: Barrier): void {
    if (this.hasTouched) this.joinWaiting(barrier)
    this.forgetTouched()
  }

  joinWaiting(barrier: Barrier): void {
    const { replies, wake } = this.#deps
    const shard = this.#deps.shard()
    if (shard?.primary?.mayPropose) replies.addWrite(barrier, shard, this.lastNumber)
    else {
      barrier.expectOneMore()
      barrier.onBatchFailed()
    }
    wake()
  }

  lastSharedWith(peerId: string): number {
    // The reply of a publisher follows its messages, which wait for the commit.
    if (this.messages.isPublishing) return 0
    const coordinator = this.#deps.linkedMember(peerId)
    const primary = this.#deps.shard()?.primary
    const isShared =
      coordinator !== undefined && primary?.mayPropose && primary.allowsEarlyReplyAt(coordinator)
    return isShared ? this.lastNumber : 0
  }

  /** A read round makes every voter acknowledge at once. */
  remindNow(peerId: string): void {
    this.holders?.awaits(peerId, this.lastSent)
    this.#deps.shard()?.primary?.readIndex()
    this.#deps.wake()
  }

  flush(): void {
    this.#deps.send(false)
    this.#deps.wake()
  }

  expedite(): void {
    this.#deps.send(true)
    this.#deps.wake()
  }

  /** Closes the open batch, if there is one. */
  propose(): void {
    if (this.hasOpen) this.#propose(this.out)
  }

  /** Proposes only the first bytes of the open batch. The caller must clear `out`, once it has undone the other effects. */
  proposePrefix(length: number): void {
    const prefix = new ByteWriter()
    prefix.raw(this.out.bytes, 0, length)
    if (length + this.messages.out.length > 0) this.#propose(prefix)
  }

  #propose(out: ByteWriter): void {
    const { messages, receipts } = this
    const shard = this.#deps.shard()
    const effectBytes = out.length
    finishBatch(out, messages.out, receipts.out)
    if (shard?.primary?.mayPropose) {
      const batch = this.#slabs.copy(out.bytes, 0, out.length)
      shard.primary.propose(batch)
      messages.onProposed(this.lastSent, batch)
      this.counters.batches++
      this.counters.bytes += effectBytes
    } else {
      // The router prevents this, but DEBUG commands bypass it. No other copy will ever have these changes.
      this.counters.strayWrites++
      shard?.state.markDamaged(null)
    }
    out.clear()
    messages.out.clear()
    receipts.clear()
  }

  #open(slot: number): ByteWriter {
    if (this.out.length === 0) this.#deps.wake()
    if (this.holders !== null) this.holders.batchOf[slot] = this.lastSent + 1
    return this.out
  }
}
