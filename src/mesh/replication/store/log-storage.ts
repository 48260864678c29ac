/**
 * The memory of the logs: slabs that are used again once their entries are trimmed.
 *
 * A busy log turns over several times a second. With new memory for each slab, page faults and the garbage collections that
 * V8 starts for external memory would be a third of a node's CPU time.
 *
 * Each log fills its own slabs, because one entry of a quiet shard would otherwise keep a slab of a busy one alive. A batch
 * that is long for the size of its log gets a slab of its own.
 */
import { copyBytes, withView } from '../../../../resp/index.ts'
import type { Payload, PayloadStorage } from '../../../raft/store.ts'
import { COPIED_BYTES_MAX, PayloadSpan, spanOf } from './payload-span.ts'

const SLAB_BYTES_MIN = 4096
/** At most a quarter of a slab is wasted because the next batch does not fit. */
const BATCHES_PER_SLAB_MIN = 4
/** Batches up to this length share slabs even in a small log. */
export const SHORT_BATCH_BYTES_MAX = 256 * 1024
const SLAB_BYTES_MAX = BATCHES_PER_SLAB_MIN * SHORT_BATCH_BYTES_MAX
/** For a log that has had longer batches. */
const LARGE_SLAB_BYTES_MAX = 4 * 1024 * 1024
/** The own slabs of batches come in few sizes, so that they can be used again. Less than a fifth of one is wasted. */
const SIZES_PER_DOUBLING = 4
/** Slabs grow with their log, so that a small log has small slabs. */
const SLABS_PER_LOG = 16
/** A log that grows beyond its slabs of the largest size reserves this many times as much. */
const RESERVE_FACTOR = 3
/** Longer than a quiet log waits between two trims. */
const UNUSED_MS_MAX = 15_000

/** The free slabs of all logs of a node. */
export class LogSlabPool {
  bytes = 0
  /** By size. The size that was taken longest ago comes first, and is the first to be given up. */
  readonly #free = new Map<number, Buffer[]>()
  #bytesMax = 0
  #wasUsed = false
  #usedMs = 0

  take(size: number): Buffer {
    const free = this.#free.get(size) ?? []
    const slab = free.pop()
    this.#free.delete(size)
    this.#free.set(size, free)
    this.#wasUsed = true
    if (slab === undefined) return withView(Buffer.allocUnsafeSlow(size))
    this.bytes -= size
    return slab
  }

  /**
   * Adds new slabs of this size, unless one is free. V8 starts a full collection whenever external memory has grown by 8 MB, but
   * only one for a larger step. The pages of a slab cost nothing until they are written.
   */
  reserve(size: number, bytes: number): void {
    if ((this.#free.get(size)?.length ?? 0) > 0) return
    const endBytes = Math.min(this.bytes + bytes, this.#bytesMax)
    while (this.bytes + size <= endBytes) this.add(withView(Buffer.allocUnsafeSlow(size)))
  }

  add(slab: Buffer): void {
    const free = this.#free.get(slab.length) ?? []
    free.push(slab)
    this.#free.set(slab.length, free)
    this.bytes += slab.length
  }

  /** Leaves the slabs beyond the limit to the garbage collector, and all of them once the writes have stopped. */
  onTick(nowMs: number, bytesMax: number): void {
    this.#bytesMax = bytesMax
    if (this.#wasUsed) this.#usedMs = nowMs
    this.#wasUsed = false
    const keptBytes = nowMs - this.#usedMs < UNUSED_MS_MAX ? bytesMax : 0
    for (const free of this.#free.values())
      while (this.bytes > keptBytes && free.length > 0) this.bytes -= free.pop()!.length
  }
}

interface Slab {
  readonly bytes: Buffer
  usedBytes: number
  /** The batches in it that have not been released. */
  batchCount: number
  /** Somebody may read it for longer than its batches are in the log, so it is left to the garbage collector. */
  isShared: boolean
}

export class LogStorage implements PayloadStorage {
  readonly #pool: LogSlabPool
  readonly #slabs = new Map<Buffer, Slab>()
  #current: Slab | undefined
  #slabBytes = 0

  constructor(pool: LogSlabPool) {
    this.#pool = pool
  }

  keep(payload: Payload): PayloadSpan {
    const { bytes, end, length, start } = spanOf(payload)
    if (length > COPIED_BYTES_MAX) return new PayloadSpan(bytes, start, length)
    const slab = this.#slabWithRoom(length)
    const copy = new PayloadSpan(slab.bytes, slab.usedBytes, length)
    copyBytes(bytes, start, end, slab.bytes, slab.usedBytes)
    slab.usedBytes += length
    slab.batchCount++
    return copy
  }

  release(kept: Payload): void {
    const span = spanOf(kept)
    span.isReleased = true
    const slab = this.#slabs.get(span.bytes)
    if (slab === undefined || --slab.batchCount > 0) return
    this.#slabs.delete(slab.bytes)
    this.#slabBytes -= slab.bytes.length
    if (slab === this.#current) this.#current = undefined
    if (!slab.isShared) this.#pool.add(slab.bytes)
  }

  share(kept: Payload): PayloadSpan {
    const { bytes, length, start } = spanOf(kept)
    const slab = this.#slabs.get(bytes)
    if (slab !== undefined) slab.isShared = true
    return new PayloadSpan(bytes, start, length)
  }

  #slabWithRoom(length: number): Slab {
    const current = this.#current
    if (current !== undefined && current.usedBytes + length <= current.bytes.length) return current
    const size = this.#nextSlabBytes(length)
    if (BATCHES_PER_SLAB_MIN * length > size) return this.#addSlab(ownSlabBytesFor(length))
    if (size >= SLAB_BYTES_MAX) this.#pool.reserve(size, RESERVE_FACTOR * this.#slabBytes)
    this.#current = this.#addSlab(size)
    return this.#current
  }

  /** A full log settles on one size, so that a trimmed slab fits whatever comes next. */
  #nextSlabBytes(length: number): number {
    const isShort = length <= SHORT_BATCH_BYTES_MAX
    const hadOnlyShort = isShort && (this.#current?.bytes.length ?? 0) <= SLAB_BYTES_MAX
    const wantedBytes = Math.max(
      SLAB_BYTES_MIN,
      isShort ? BATCHES_PER_SLAB_MIN * length : 0,
      this.#slabBytes / SLABS_PER_LOG,
    )
    return Math.min(
      hadOnlyShort ? SLAB_BYTES_MAX : LARGE_SLAB_BYTES_MAX,
      2 ** Math.ceil(Math.log2(wantedBytes)),
    )
  }

  #addSlab(size: number): Slab {
    const bytes = this.#pool.take(size)
    const slab = { bytes, usedBytes: 0, batchCount: 0, isShared: false }
    this.#slabs.set(bytes, slab)
    this.#slabBytes += bytes.length
    return slab
  }
}

function ownSlabBytesFor(length: number): number {
  const stepBytes = 2 ** Math.floor(Math.log2(length)) / SIZES_PER_DOUBLING
  return Math.ceil(length / stepBytes) * stepBytes
}
