/**
 * Link output [Machine]: the frames of a link that its wire has not taken yet.
 *
 * Frames of one turn are written one after another into a shared slab and leave in one write; a
 * long frame gets its own buffer. A parcel, the bytes of one write, always holds complete frames.
 * After a wire has returned false, nothing is written until it has drained.
 */
import { Buffer } from 'node:buffer'
import { type SlabPool, slabBytes, takeLarge } from '../../resp/index.ts'
import { prefixBytes, writeFrameHead } from './frame.ts'
import type { Wire } from './wires.ts'

interface Parcel {
  bytes: Buffer
  length: number
  framesCount: number
}

export class Output {
  /** Bytes not yet taken by the wire, including those it holds. */
  queuedBytes: number
  readonly #slabs: SlabPool
  /** Oldest first; the last one may still grow. */
  #parcels: Parcel[]
  /** The wire holds the first parcel and has not drained. */
  #isBlocked: boolean

  constructor(slabs: SlabPool) {
    this.queuedBytes = 0
    this.#slabs = slabs
    this.#parcels = []
    this.#isBlocked = false
  }

  get isEmpty(): boolean {
    return this.queuedBytes === 0
  }

  get isBlocked(): boolean {
    return this.#isBlocked
  }

  /** Memory allocated for the queue. */
  get allocatedBytes(): number {
    let total = 0
    for (const parcel of this.#parcels) total += parcel.bytes.length
    return total
  }

  get framesCount(): number {
    let total = 0
    for (const parcel of this.#parcels) total += parcel.framesCount
    return total
  }

  /** Copies the frame into the queue; nothing is written yet. */
  append(header: Uint8Array, body: Uint8Array, start: number, end: number): void {
    const bytes = prefixBytes + header.length + end - start
    const parcel = this.#parcelFor(bytes)
    const bodyAt = writeFrameHead(parcel.bytes, parcel.length, header, end - start)
    if (end > start) copyBytes(body, start, end, parcel.bytes, bodyAt)
    parcel.length += bytes
    parcel.framesCount++
    this.queuedBytes += bytes
  }

  /** Writes ahead of everything queued: for the handshake, when nothing else may leave. The wire owns `frame` afterwards. */
  writeFirst(wire: Wire, frame: Buffer): void {
    this.queuedBytes += frame.length
    this.#parcels.unshift({ bytes: frame, length: frame.length, framesCount: 0 })
    if (wire.write(frame)) this.#finish(this.#parcels.shift()!)
    else this.#isBlocked = true
  }

  flush(wire: Wire): void {
    if (this.#isBlocked) return
    let taken = 0
    while (taken < this.#parcels.length && !this.#isBlocked) {
      const parcel = this.#parcels[taken]!
      const { bytes, length } = parcel
      if (wire.write(length === bytes.length ? bytes : bytes.subarray(0, length))) {
        this.#finish(parcel)
        taken++
      } else {
        this.#isBlocked = true
      }
    }
    this.#parcels.splice(0, taken)
  }

  /** The wire has released the first parcel. Returns its length in bytes. */
  onDrain(): number {
    if (!this.#isBlocked) return 0
    this.#isBlocked = false
    const parcel = this.#parcels.shift()!
    this.#finish(parcel)
    return parcel.length
  }

  /** Takes over what another output has queued but not begun to write, behind its own frames. */
  takeFrom(other: Output): void {
    const untouched = other.#parcels.splice(other.#isBlocked ? 1 : 0)
    for (const parcel of untouched) {
      this.#parcels.push(parcel)
      this.queuedBytes += parcel.length
      other.queuedBytes -= parcel.length
    }
  }

  /** Clears the queue. Returns how many frames never left. The wire may still hold their buffers, so they are not reused. */
  drop(): number {
    const count = this.framesCount
    this.#parcels = []
    this.queuedBytes = 0
    this.#isBlocked = false
    return count
  }

  #parcelFor(bytes: number): Parcel {
    const last = this.#parcels[this.#parcels.length - 1]
    const isWithWire = this.#isBlocked && this.#parcels.length === 1
    if (last !== undefined && !isWithWire && last.bytes.length - last.length >= bytes) return last
    const fresh = bytes <= slabBytes ? this.#slabs.take() : takeLarge(bytes)
    const parcel: Parcel = { bytes: fresh, length: 0, framesCount: 0 }
    this.#parcels.push(parcel)
    return parcel
  }

  #finish(parcel: Parcel): void {
    this.queuedBytes -= parcel.length
    this.#slabs.give(parcel.bytes)
  }
}

function copyBytes(from: Uint8Array, start: number, end: number, into: Buffer, at: number): void {
  if (Buffer.isBuffer(from)) from.copy(into, at, start, end)
  else into.set(from.subarray(start, end), at)
}
