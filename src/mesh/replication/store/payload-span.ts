/**
 * The bytes of a log entry or an image. Many share one slab, because a Buffer for each would cost more than the write itself.
 */
import { copyBytes, withView } from '../../../../resp/index.ts'
import type { Payload } from '../../../raft/store.ts'
import { assertionFailed } from '../../../runtime/assertion.ts'
import type { ByteWriter } from '../../../store/byte-writer.ts'

export const NO_BYTES = withView(Buffer.alloc(0))

export class PayloadSpan implements Payload {
  bytes: Buffer
  start: number
  end: number
  length: number
  /** Its entry has been trimmed, so the bytes may belong to another by now (log-storage.ts). */
  isReleased = false

  constructor(bytes: Buffer, start: number, length: number) {
    this.bytes = bytes
    this.start = start
    this.end = start + length
    this.length = length
  }

  /** Only for a span that its owner reuses, and lends for the duration of a call. */
  set(bytes: Buffer, start: number, length: number): void {
    this.bytes = bytes
    this.start = start
    this.end = start + length
    this.length = length
  }

  clear(): void {
    this.bytes = NO_BYTES
    this.start = this.end = this.length = 0
  }
}

/** Raft treats payloads as opaque, and returns only those that it was given. */
export function spanOf(payload: Payload): PayloadSpan {
  const span = payload as PayloadSpan
  if (span.isReleased) assertionFailed('The batch of a trimmed entry must not be read.')
  return span
}

/** A log copies the batches up to this length, and keeps longer ones as they are. */
export const COPIED_BYTES_MAX = 4 * 1024 * 1024

/** Returns a batch that may be appended to a log, although the caller will soon overwrite these bytes. */
export function borrowBatch(bytes: Buffer, start: number, end: number): PayloadSpan {
  const length = end - start
  if (length <= COPIED_BYTES_MAX) return new PayloadSpan(bytes, start, length)
  const copy = withView(Buffer.allocUnsafeSlow(length))
  copyBytes(bytes, start, end, copy, 0)
  return new PayloadSpan(copy, 0, length)
}

/** A log counts only the length of a batch, so it must not keep a buffer that is much longer. */
const UTILIZATION_MIN = 3 / 4

/** Like `borrowBatch`, but takes over the buffer of a long batch instead of copying it. The caller must then clear the writer. */
export function takeBatch(out: ByteWriter): PayloadSpan {
  const { bytes, length } = out
  const isWorthTaking = length > COPIED_BYTES_MAX && length >= bytes.length * UTILIZATION_MIN
  return isWorthTaking ? new PayloadSpan(out.detach(), 0, length) : borrowBatch(bytes, 0, length)
}

const SLAB_BYTES_MIN = 4096
const SLAB_BYTES_MAX = 256 * 1024

/** For the data of syncs. A slab is freed by the garbage collector once none of its spans is in use. Spans die in order, so few slabs are half dead. */
export class Slabs {
  #slab: Buffer = Buffer.alloc(0)
  #usedBytes = 0

  copy(bytes: Uint8Array, start: number, end: number): PayloadSpan {
    const span = this.#allocate(end - start)
    copyBytes(bytes, start, end, span.bytes, span.start)
    return span
  }

  #allocate(length: number): PayloadSpan {
    if (length > SLAB_BYTES_MAX / 4)
      return new PayloadSpan(withView(Buffer.allocUnsafeSlow(length)), 0, length)
    if (this.#usedBytes + length > this.#slab.length) {
      const slabBytes = Math.min(Math.max(2 * this.#slab.length, SLAB_BYTES_MIN, length), SLAB_BYTES_MAX)
      this.#slab = withView(Buffer.allocUnsafeSlow(slabBytes))
      this.#usedBytes = 0
    }
    this.#usedBytes += length
    return new PayloadSpan(this.#slab, this.#usedBytes - length, length)
  }
}
