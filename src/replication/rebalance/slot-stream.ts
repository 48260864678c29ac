/**
 * Bulk-fetches a sequence of slots from one owner when the local copies are empty or nearly so. Frames carry full
 * entries and removals, with one request in flight at a time. Each slot is reported as soon as it is complete, to
 * unblock its client requests. After a failure, the remaining slots are reported as failed. An entry refused as 'ahead'
 * is not a failure: the local copy is already newer.
 */

import { assertionFailed } from '../../assertion.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { expiryTimeOf } from '../../store/tombstones.ts'
import { payloadBytesMax } from '../../transport/frame.ts'
import type { FrameOf, OutcomeOf, PeerChannel } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import type { ExchangeDeps, OwnerDeps } from '../owner-queries/key-pull.ts'
import { REMOVALS } from '../owner-queries/owner-replies.ts'
import { dropIfOversized, writeLiveEntry, writeRemovalOf } from '../writes/entry-transfer.ts'

export interface SlotStreamEvents {
  /** Called before each request. Returning false pauses the stream until `requestNext` is called. */
  admitRequest(): boolean
  /** Returns false, failing the stream, if this node has no memory for another frame. */
  hasCapacity(): boolean
  /** `isServing`: the node that sent the frame has clients to serve. */
  onFrame(bytes: number, isServing: boolean): void
  onSlot(slot: number, isDone: boolean): void
  /** All slots have been reported. */
  onEnd(): void
}

export class SlotStream {
  readonly peerId: string
  readonly #deps: ExchangeDeps
  readonly #slots: readonly number[]
  readonly #afterVersion: number
  readonly #events: SlotStreamEvents
  #next = 0
  #cursor = 0
  #isPending = false

  constructor(
    deps: ExchangeDeps,
    peerId: string,
    slots: readonly number[],
    afterVersion: number,
    events: SlotStreamEvents,
  ) {
    this.#afterVersion = afterVersion
    this.#deps = deps
    this.peerId = peerId
    this.#slots = slots
    this.#events = events
  }

  /** Whether any of these slots has yet to arrive on this stream. */
  hasAnyPending(slots: Iterable<number>): boolean {
    for (const slot of slots) if (this.#slots.includes(slot, this.#next)) return true
    return false
  }

  requestNext(): void {
    if (this.#isPending || this.#next >= this.#slots.length || !this.#events.admitRequest()) return
    this.#isPending = true
    const { counters, deadlineMs, peers, replica } = this.#deps
    counters.pages++
    const body = new ByteWriter()
    for (let at = this.#next; at < this.#slots.length; at++) body.u16(this.#slots[at]!)
    const done = (outcome: OutcomeOf<'stream'>) => this.#onReply(outcome)
    peers.request(
      this.peerId,
      verbs.stream,
      [this.#cursor, this.#afterVersion, replica.tails.isClaimingAllSlots()],
      body.bytes,
      deadlineMs(),
      done,
      0,
      body.length,
    )
  }

  #onReply(outcome: OutcomeOf<'stream'>): void {
    if (!this.#isPending) assertionFailed('A slot stream gets one result for each request.')
    this.#isPending = false
    if (outcome.kind === 'failed') return this.#fail()
    const [sentCount, cursor, isServing] = outcome.fields
    const left = this.#slots.length - this.#next
    const hasProgressed = sentCount > 0 || cursor > this.#cursor
    if (sentCount > left || (sentCount === left && cursor !== 0) || !hasProgressed) return this.#fail()
    const { counters, replica, wallMs } = this.#deps
    const bytes = outcome.end - outcome.start
    const { applied, refusals } = replica.onTransfer(outcome.body, wallMs())
    counters.keysPulled += applied
    counters.bytesPulled += bytes
    this.#events.onFrame(bytes, isServing)
    if (refusals.some(({ reason }) => reason !== 'ahead')) return this.#fail()
    const from = this.#next
    this.#next += sentCount
    this.#cursor = cursor
    for (let at = from; at < from + sentCount; at++) this.#events.onSlot(this.#slots[at]!, true)
    if (this.#next >= this.#slots.length) this.#events.onEnd()
    else if (this.#events.hasCapacity()) this.requestNext()
    else this.#fail()
  }

  #fail(): void {
    const from = this.#next
    this.#next = this.#slots.length
    for (let at = from; at < this.#slots.length; at++) this.#events.onSlot(this.#slots[at]!, false)
    this.#events.onEnd()
  }
}

interface StreamSourceLimits {
  /** Bytes in one reply: about a millisecond of work on either side. A single entry may be longer. */
  frameBytes: number
  /** Slots in one reply, empty ones included. */
  frameSlots: number
  /** Larger entries do not fit in a frame and are not sent. */
  entryBytesMax: number
}

/** Keys taken from the index at a time. */
const STEP_KEYS = 32
/** Maximum keys skipped per reply, about a millisecond of work. */
const SKIPPED_KEYS_MAX = 8192

/**
 * Streams the full contents of slots to a node that has gained them: first entries, then removals, with their versions
 * and terms. Nothing is compared, because the receiver's copy is nearly empty. A receiver with a nearly complete copy
 * compares versions instead (slot-exchange.ts).
 *
 *   request  { u16 slot }*, a cursor into the first slot, and a version up to which keys are skipped
 *   reply    the number of slots completed, the next cursor, and whether this node is serving clients
 *
 * The cursor is one of this node's key hashes, offset by 2^32 for removals. Changes behind the cursor reach the
 * receiver as effects, because it is an owner of the slot.
 */
export class SlotStreamSource {
  limits: StreamSourceLimits = { frameBytes: 128 * 1024, frameSlots: 1024, entryBytesMax: payloadBytesMax }
  readonly counters = { entries: 0, bytes: 0, oversized: 0 }
  readonly #deps: OwnerDeps
  readonly #out = new ByteWriter()
  readonly #refs: number[] = []
  /** State of the current request: its version threshold and the number of keys skipped so far. */
  #afterVersion = 0
  #skippedCount = 0

  constructor(deps: OwnerDeps) {
    this.#deps = deps
    deps.handlers.bind('stream', (from, frame) => this.#onStream(from, frame))
  }

  #onStream(from: PeerChannel, { correlation, fields, bytes, start, end }: FrameOf<'stream'>): void {
    const [startCursor, afterVersion, isClaimant] = fields
    const { frameSlots } = this.limits
    this.#afterVersion = afterVersion
    this.#skippedCount = 0
    const out = this.#out
    out.clear()
    this.#deps.space.nowMs = this.#deps.clock.wallMs()
    const input = new ByteReader(bytes, start, end)
    let cursor = startCursor
    if (cursor >= 2 * REMOVALS) return from.fail(correlation, 'no such cursor')
    let sentCount = 0
    while (!input.isAtEnd && sentCount < frameSlots && this.#hasBudget) {
      const slot = input.u16()
      if (input.isBroken || slot >= SLOT_COUNT) return from.fail(correlation, 'not a list of slots')
      cursor = this.#write(slot, cursor)
      if (cursor === 0) sentCount++
    }
    this.#deps.replica.tails.attach(out, isClaimant)
    this.counters.bytes += out.length
    from.reply(correlation, [sentCount, cursor, this.#deps.isServing()], out.bytes, 0, out.length)
  }

  get #hasBudget(): boolean {
    return this.#out.length < this.limits.frameBytes && this.#skippedCount < SKIPPED_KEYS_MAX
  }

  #skipIfOld(version: number): boolean {
    if (version <= this.#afterVersion) this.#skippedCount++
    return version <= this.#afterVersion
  }

  /** Writes until the frame is full or the slot ends. Returns the next cursor, or 0 at the end of the slot. */
  #write(slot: number, from: number): number {
    let cursor = from
    while (this.#hasBudget) {
      cursor = cursor < REMOVALS ? this.#writeEntries(slot, cursor) : this.#writeRemovals(slot, cursor)
      if (cursor === 0) return 0
    }
    return cursor
  }

  #writeEntries(slot: number, cursor: number): number {
    const { entries, index } = this.#deps.space
    const refs = this.#refs
    refs.length = 0
    let next = index.walk(slot, cursor, STEP_KEYS, refs)
    // Read all versions first so that the cache misses on the scattered cells overlap.
    for (let at = 0; at < refs.length; at++) if (this.#skipIfOld(entries.versionOf(refs[at]!))) refs[at] = 0
    for (let at = 0; at < refs.length; at++) {
      if (refs[at] !== 0) this.#writeEntry(slot, refs[at]!)
      if (this.#out.length < this.limits.frameBytes) continue
      // The frame is full. Only keys with the same hash may follow, because a cursor cannot point between them.
      const sent: number[] = []
      next = index.walk(slot, cursor, at + 1, sent)
      refs.length = sent.length
    }
    return next === 0 ? REMOVALS : next
  }

  #writeEntry(slot: number, ref: number): void {
    const out = this.#out
    const { space } = this.#deps
    const { entries } = space
    if (space.hasExpired(slot, entries.expiryOf(ref)))
      return writeRemovalOf(entries, ref, expiryTimeOf(space, entries.versionOf(ref)), out)
    const start = out.length
    writeLiveEntry(space, ref, out)
    if (!dropIfOversized(out, start, this.limits, this.counters)) this.counters.entries++
  }

  #writeRemovals(slot: number, cursor: number): number {
    const { tombstones } = this.#deps.space
    if (tombstones === null) return 0
    const { entries } = tombstones
    const refs = this.#refs
    refs.length = 0
    const next = tombstones.walk(slot, cursor - REMOVALS, STEP_KEYS, refs)
    for (const ref of refs) {
      if (this.#skipIfOld(entries.versionOf(ref))) continue
      writeRemovalOf(entries, ref, tombstones.expiredMsOf(ref), this.#out)
    }
    return next === 0 ? 0 : next + REMOVALS
  }
}
