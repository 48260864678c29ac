/**
 * A link's queue of unsent frames.
 *
 * Frames queued between flushes are packed into a slab and sent in one write; a large frame gets its own buffer. A
 * chunk (the bytes of one write) always contains whole frames. After a write returns false, nothing more is written
 * until the socket drains.
 */

import type { Buffer } from 'node:buffer'
import { copyBytes, type SlabPool, slabBytes, takeLarge, viewOf } from '../../resp/index.ts'
import { dropFirst } from '../runtime/scheduling/reused-lists.ts'
import { prefixBytes, writeLengths } from './frame.ts'
import type { LinkContext } from './link-context.ts'
import { EMPTY_BODY } from './link-ports.ts'
import type { Wire } from './wires.ts'

interface OutputChunk {
  bytes: Buffer
  view: DataView
  length: number
  framesCount: number
  /** The chunk is not sent until the WAL is synced up to this LSN. */
  lsn: number
  /** The serial number of the last frame, where it begins, and the length of its header. */
  lastSerial: number
  lastAt: number
  lastHeaderBytes: number
}

const EMPTY_VIEW = viewOf(EMPTY_BODY)

function createChunk(): OutputChunk {
  return {
    bytes: EMPTY_BODY,
    view: EMPTY_VIEW,
    length: 0,
    framesCount: 0,
    lsn: 0,
    lastSerial: 0,
    lastAt: 0,
    lastHeaderBytes: 0,
  }
}

export class Output {
  /** Unsent bytes, including those of a write that has not drained. */
  queuedBytes: number
  readonly #context: LinkContext
  readonly #slabs: SlabPool
  /** Oldest first; the last one may still grow. */
  #chunks: OutputChunk[]
  /** True while the socket holds the first chunk and has not drained. */
  #isBlocked: boolean
  /** The last chunk that was written, without its buffer. A link that keeps up needs no other. */
  #spare: OutputChunk | undefined

  constructor(context: LinkContext) {
    this.queuedBytes = 0
    this.#context = context
    this.#slabs = context.slabs
    this.#chunks = []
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
    for (const chunk of this.#chunks) total += chunk.bytes.length
    return total
  }

  get framesCount(): number {
    let total = 0
    for (const chunk of this.#chunks) total += chunk.framesCount
    return total
  }

  /** Copies the frame to the end of the returned chunk. The caller fills in the header. */
  append(headerBytes: number, body: Uint8Array, start: number, end: number, lsn: number): OutputChunk {
    const bytes = prefixBytes + headerBytes + end - start
    const chunk =
      lsn === 0 ? (this.#lastWithRoom(bytes) ?? this.#newChunk(bytes)) : this.#gatedChunkFor(bytes, lsn)
    const bodyAt = writeLengths(chunk.view, chunk.length, headerBytes, end - start) + headerBytes
    copyBytes(body, start, end, chunk.bytes, bodyAt)
    chunk.lastSerial = ++this.#context.frameSerial
    chunk.lastAt = chunk.length
    chunk.lastHeaderBytes = headerBytes
    chunk.length += bytes
    chunk.framesCount++
    this.queuedBytes += bytes
    return chunk
  }

  /** See `Exchange.tryAmend`. */
  tryAmend(
    serial: number,
    body: Uint8Array,
    headBytes: number,
    tailStart: number,
    end: number,
    lsn: number,
  ): boolean {
    const tailBytes = end - tailStart
    const chunk = this.#lastWithRoom(tailBytes)
    if (chunk?.lastSerial !== serial || lsn > chunk.lsn) return false
    const { lastAt, lastHeaderBytes } = chunk
    const bodyAt = lastAt + prefixBytes + lastHeaderBytes
    copyBytes(body, 0, headBytes, chunk.bytes, bodyAt)
    if (tailBytes === 0) return true
    copyBytes(body, tailStart, end, chunk.bytes, chunk.length)
    chunk.length += tailBytes
    this.queuedBytes += tailBytes
    writeLengths(chunk.view, lastAt, lastHeaderBytes, chunk.length - bodyAt)
    return true
  }

  /**
   * Writes a handshake frame ahead of the queue, which is held until the handshake completes. Takes ownership of
   * `frame`.
   */
  writeFirst(wire: Wire, frame: Buffer): void {
    this.queuedBytes += frame.length
    this.#chunks.unshift({ ...createChunk(), bytes: frame, view: viewOf(frame), length: frame.length })
    if (wire.write(frame)) this.#finish(this.#chunks.shift()!)
    else this.#isBlocked = true
  }

  /** Returns false if frames are waiting for a WAL sync. */
  flush(wire: Wire): boolean {
    let written = 0
    while (written < this.#chunks.length && !this.#isBlocked) {
      const chunk = this.#chunks[written]!
      if (chunk.lsn !== 0 && chunk.lsn > this.#context.gate!.synced) break
      const { bytes, length } = chunk
      if (wire.writePrefix?.(bytes, length) ?? wire.write(bytes.subarray(0, length))) {
        this.#finish(chunk)
        written++
      } else {
        this.#isBlocked = true
      }
    }
    dropFirst(this.#chunks, written)
    return this.#isBlocked || this.#chunks.length === 0
  }

  /** Call when the socket has released the first chunk. Returns its length in bytes. */
  onDrain(): number {
    if (!this.#isBlocked) return 0
    this.#isBlocked = false
    const chunk = this.#chunks.shift()!
    const { length } = chunk
    this.#finish(chunk)
    return length
  }

  /** Moves the chunks that `other` has not started writing to the end of this queue. */
  takeFrom(other: Output): void {
    const unsent = other.#chunks.splice(other.#isBlocked ? 1 : 0)
    for (const chunk of unsent) {
      this.#chunks.push(chunk)
      this.queuedBytes += chunk.length
      other.queuedBytes -= chunk.length
    }
  }

  /**
   * Clears the queue and returns the number of unsent frames. The socket may still reference their buffers, so they are
   * not reused.
   */
  drop(): number {
    const count = this.framesCount
    this.#chunks = []
    this.queuedBytes = 0
    this.#isBlocked = false
    return count
  }

  /** Starts a new chunk if this frame would make earlier ones wait for an additional sync. */
  #gatedChunkFor(bytes: number, lsn: number): OutputChunk {
    const { synced, syncing } = this.#context.gate!
    const lastLsn = this.#chunks.at(-1)?.lsn ?? 0
    const needsOwnChunk = lsn > synced && lsn > lastLsn && lastLsn <= syncing
    const chunk = (needsOwnChunk ? undefined : this.#lastWithRoom(bytes)) ?? this.#newChunk(bytes)
    chunk.lsn = Math.max(chunk.lsn, lsn)
    return chunk
  }

  /** The last chunk, if it may still grow by this much. */
  #lastWithRoom(bytes: number): OutputChunk | undefined {
    const count = this.#chunks.length
    if (count === 0 || (this.#isBlocked && count === 1)) return undefined
    const last = this.#chunks[count - 1]!
    return last.bytes.length - last.length >= bytes ? last : undefined
  }

  #newChunk(bytes: number): OutputChunk {
    const chunk = this.#spare ?? createChunk()
    this.#spare = undefined
    chunk.bytes = bytes <= slabBytes ? this.#slabs.take() : takeLarge(bytes)
    chunk.view = viewOf(chunk.bytes)
    this.#chunks.push(chunk)
    return chunk
  }

  #finish(chunk: OutputChunk): void {
    this.queuedBytes -= chunk.length
    this.#slabs.release(chunk.bytes)
    chunk.bytes = EMPTY_BODY
    chunk.view = EMPTY_VIEW
    chunk.length = chunk.framesCount = chunk.lsn = 0
    this.#spare = chunk
  }
}
