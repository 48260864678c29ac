/**
 * The layout of a batch, which is the content of an ordinary log entry.
 *
 *   effects (store/effects/effect-log.ts) | receipts (routing/forwarding/receipts.ts) | u32 length of the receipts
 */
import type { ByteWriter } from '../../store/byte-writer.ts'
import { Span } from './span.ts'

const TRAILER_BYTES = 4

export const EMPTY_BATCH = new Span(Buffer.alloc(TRAILER_BYTES), 0, TRAILER_BYTES)

/** Turns the effects in `out` into a batch. */
export function finishBatch(out: ByteWriter, receipts?: ByteWriter): void {
  if (receipts !== undefined) out.raw(receipts.bytes, 0, receipts.length)
  out.u32(receipts?.length ?? 0)
}

export function isBatch(span: Span): boolean {
  return span.length >= TRAILER_BYTES && effectsEndOf(span) >= span.start
}

export function effectsEndOf({ bytes, end }: Span): number {
  return end - TRAILER_BYTES - bytes.readUInt32LE(end - TRAILER_BYTES)
}

export function receiptsOf(batch: Span): Span {
  const start = effectsEndOf(batch)
  return new Span(batch.bytes, start, batch.end - TRAILER_BYTES - start)
}
