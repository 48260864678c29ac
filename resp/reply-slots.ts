/**
 * Reply slots [Machine]: keep the place of replies that are not known yet, so that replies leave in the order of the
 * requests.
 *
 * A command that waits (for a quorum or another node) opens a slot, and the commands behind it continue and write to the
 * connection's writer as usual. A slot is a position in this byte stream. Output before the first open slot may be sent,
 * with the replies of filled slots inserted; everything behind it waits.
 */

import { Buffer } from 'node:buffer'
import { replyEnd } from './reply-span.ts'
import { ReplyWriter } from './reply-writer.ts'
import type { SlabPool } from './slab-pool.ts'

/** Most clients send one request at a time. */
const ringMin = 4
const compactBytesMin = 65536
/** Replies of at least this length are sent without copying them. */
export const longReplyBytesMin = 65536

/** Marks a reply that consists of several pieces. */
const inPieces = Buffer.alloc(0)

/** Sends a reply without copying it, after all output that is ready. */
export interface LongReplies {
  sendLong(reply: Buffer): void
}

/** Is notified when pending replies have been sent. */
export interface AnswerListener {
  onReply(): void
}

export class ReplySlots {
  /** Open and filled slots that were not sent yet. */
  count: number
  /** The number of open slots among them. */
  openCount: number
  /** Bytes of filled slots that wait behind an open one. */
  waitingBytes: number
  /** Output that may be sent, in order. */
  readonly output: ReplyWriter
  readonly #writer: ReplyWriter
  readonly #longReplies: LongReplies | null
  /** Slot s uses index s & (capacity - 1): its position in the stream, and its reply from start to end once it is known. */
  #places: number[]
  #replies: (Buffer | null)[]
  #starts: number[]
  #ends: number[]
  readonly #pieces: Map<number, readonly Buffer[]>
  #first: number
  /** Is notified when everything before slot `#awaited` was sent. */
  #listener: AnswerListener | null
  #awaited: number
  /** Stream position of the writer's first byte, and of the first byte that was not sent yet. */
  #base: number
  #left: number

  constructor(writer: ReplyWriter, slabs: SlabPool, longReplies: LongReplies | null = null) {
    this.count = 0
    this.openCount = 0
    this.waitingBytes = 0
    this.output = new ReplyWriter(slabs)
    this.#writer = writer
    this.#longReplies = longReplies
    this.#places = []
    this.#replies = []
    this.#starts = []
    this.#ends = []
    this.#pieces = new Map()
    this.#first = 0
    this.#listener = null
    this.#awaited = -1
    this.#base = 0
    this.#left = 0
  }

  /** False while the writer's output may be sent directly. */
  get isInUse(): boolean {
    return this.count > 0 || this.output.length > 0
  }

  /** Is there output to send, although slots are open? */
  get hasReleasable(): boolean {
    if (this.output.length > 0 || this.count === 0) return true
    const index = this.#first & (this.#places.length - 1)
    return this.#places[index] !== this.#left || this.#replies[index] !== null
  }

  /** Output up to here is before a slot and can no longer be removed. */
  get fixedLength(): number {
    if (this.count === 0) return 0
    return this.#places[(this.#first + this.count - 1) & (this.#places.length - 1)]! - this.#base
  }

  /** Reserves the place of the next reply, or of a reply just written from `length` on. */
  open(length = this.#writer.length): number {
    if (this.count === this.#places.length) this.#grow()
    if (this.count === 0 && this.output.length === 0) {
      this.#base = 0
      this.#left = 0
    }
    const slot = this.#first + this.count
    const index = slot & (this.#places.length - 1)
    this.#places[index] = this.#base + length
    this.#replies[index] = null
    this.count++
    this.openCount++
    return slot
  }

  /** Notifies once, as soon as all replies pending now were sent. One listener at a time. */
  notifyOnReply(listener: AnswerListener): void {
    this.#listener = listener
    this.#awaited = this.#first + this.count
  }

  /** Sets the reply of a slot. The bytes are not copied until they are sent: they must not change. */
  fill(slot: number, reply: Buffer, start = 0, end = reply.length): void {
    const index = slot & (this.#places.length - 1)
    const isOpen = slot >= this.#first && slot < this.#first + this.count && this.#replies[index] === null
    if (!isOpen) throw new Error(`reply slot ${slot} is not open`)
    this.openCount--
    this.#replies[index] = reply
    this.#starts[index] = start
    this.#ends[index] = end
    this.waitingBytes += end - start
  }

  /** The same for a long reply in several pieces, which are not copied. */
  fillPieces(slot: number, pieces: readonly Buffer[]): void {
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0)
    this.fill(slot, inPieces, 0, bytes)
    this.#pieces.set(slot, pieces)
  }

  /** Distance from an open slot to the reply that begins at `length` in the writer; it never changes. */
  distanceFrom(slot: number, length = this.#writer.length): number {
    return this.#base + length - this.#placeOf(slot)
  }

  /**
   * Replaces the replies that begin at these distances behind an open slot, in ascending order. Slots behind a reply whose
   * length changes are moved.
   */
  replace(openSlot: number, distances: readonly number[], replies: readonly Buffer[]): void {
    if (distances.length === 0) return
    const writer = this.#writer
    const from = this.#placeOf(openSlot)
    const places = distances.map((distance) => from + distance)
    const start = places[0]! - this.#base
    const tail = Buffer.from(writer.bytes.subarray(start, writer.length))
    const tailPlace = places[0]!
    const mask = this.#places.length - 1
    let slot = this.#first
    let read = 0
    writer.truncate(start)
    const copyUpTo = (place: number): void => {
      for (; slot < this.#first + this.count; slot++) {
        const slotPlace = this.#places[slot & mask]!
        if (slotPlace > place) break
        if (slotPlace <= tailPlace) continue
        writer.raw(tail, read, slotPlace - tailPlace)
        read = slotPlace - tailPlace
        this.#places[slot & mask] = this.#base + writer.length
      }
      writer.raw(tail, read, place - tailPlace)
      read = place - tailPlace
    }
    for (const [at, place] of places.entries()) {
      copyUpTo(place)
      read = replyEnd(tail, read)
      writer.raw(replies[at]!, 0, replies[at]!.length)
    }
    copyUpTo(tailPlace + tail.length)
  }

  #placeOf(slot: number): number {
    return this.#places[slot & (this.#places.length - 1)]!
  }

  /** Moves everything that may be sent to `output`. */
  release(): void {
    const writer = this.#writer
    const mask = this.#places.length - 1
    while (this.count > 0) {
      const index = this.#first & mask
      this.#releaseUpTo(this.#places[index]!)
      const reply = this.#replies[index]
      if (!reply) break
      const start = this.#starts[index]!
      const end = this.#ends[index]!
      const slot = this.#first
      this.waitingBytes -= end - start
      this.#replies[index] = null
      this.#first++
      this.count--
      if (reply === inPieces) this.#leaveInPieces(slot)
      else this.#leave(reply, start, end)
      if (this.#first === this.#awaited) this.#listener!.onReply()
    }
    if (this.count === 0) {
      this.#releaseUpTo(this.#base + writer.length)
      writer.reset(true)
      this.#base = this.#left
      return
    }
    const gone = this.#left - this.#base
    if (gone < compactBytesMin || gone * 2 < writer.length) return
    writer.dropFront(gone)
    this.#base = this.#left
  }

  #leave(reply: Buffer, start: number, end: number): void {
    const isCopied = this.#longReplies === null || end - start < longReplyBytesMin
    if (isCopied) this.output.raw(reply, start, end)
    else this.#longReplies.sendLong(reply.subarray(start, end))
  }

  #leaveInPieces(slot: number): void {
    const pieces = this.#pieces.get(slot)!
    this.#pieces.delete(slot)
    for (const piece of pieces) this.#leave(piece, 0, piece.length)
  }

  #releaseUpTo(place: number): void {
    if (place === this.#left) return
    this.output.raw(this.#writer.bytes, this.#left - this.#base, place - this.#base)
    this.#left = place
  }

  #grow(): void {
    const old = this.#places.length
    const size = old === 0 ? ringMin : old * 2
    const places = new Array<number>(size).fill(0)
    const replies = new Array<Buffer | null>(size).fill(null)
    const starts = new Array<number>(size).fill(0)
    const ends = new Array<number>(size).fill(0)
    for (let slot = this.#first; slot < this.#first + this.count; slot++) {
      places[slot & (size - 1)] = this.#places[slot & (old - 1)]!
      replies[slot & (size - 1)] = this.#replies[slot & (old - 1)]!
      starts[slot & (size - 1)] = this.#starts[slot & (old - 1)]!
      ends[slot & (size - 1)] = this.#ends[slot & (old - 1)]!
    }
    this.#places = places
    this.#replies = replies
    this.#starts = starts
    this.#ends = ends
  }
}
