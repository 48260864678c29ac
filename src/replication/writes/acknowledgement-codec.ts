/**
 * Wire format of a replica's cumulative ack. The body lists the exceptions: batches or single writes that it has not
 * applied. In the usual case there are none and the body is empty.
 *
 *   waiting   u32 count | { f64 batch }*      (batches with writes waiting for a full entry)
 *   refused   u32 count | { f64 batch | u32 index | u32 slot + 1 | u8 database | u8 reason | u32 length | key }*
 *   lost      u32 count | { f64 after | f64 up to }*
 *
 * Refusal reasons: `gap` (base version missing), `ahead` (the replica has a newer version), `outranked` (stale
 * primary), `skewed` (impossible version or term), `broken` (malformed), `full` (out of memory), `late` (the key may
 * have been deleted since), `flushed` (older than the last FLUSHDB).
 */
import { ByteReader, type ByteWriter } from '../../store/byte-writer.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { type Acknowledgement, cleanAckUpTo, type Refusal, type RefusalReason } from './received-batches.ts'

const REASONS: readonly RefusalReason[] = [
  ...(['gap', 'ahead', 'outranked', 'skewed', 'broken', 'full', 'late', 'flushed'] as const),
]
const COUNT_MAX = 65_536

export function encodeExceptions({ waiting, refusals, lost }: Acknowledgement, out: ByteWriter): void {
  out.clear()
  if (waiting.length + refusals.length + lost.length === 0) return
  out.u32(waiting.length)
  for (const batch of waiting) out.f64(batch)
  out.u32(refusals.length)
  for (const { batch, index, slot, database, reason, key } of refusals) {
    out.f64(batch)
    out.u32(index)
    out.u32(slot + 1)
    out.u8(database)
    out.u8(REASONS.indexOf(reason))
    out.sized(key, 0, key.length)
  }
  out.u32(lost.length)
  for (const { after, upTo } of lost) {
    out.f64(after)
    out.f64(upTo)
  }
}

/** Returns undefined if the input is malformed. Keys are copied out of the buffer. */
export function decodeAcknowledgement(
  upTo: number,
  bytes: Buffer,
  start: number,
  end: number,
): Acknowledgement | undefined {
  if (start === end) return cleanAckUpTo(upTo)
  const input = new ByteReader(bytes, start, end)
  const waiting: number[] = []
  const refusals: Refusal[] = []
  const lost: { after: number; upTo: number }[] = []
  for (let left = countOf(input); left > 0 && !input.isBroken; left--) waiting.push(input.f64())
  for (let left = countOf(input); left > 0 && !input.isBroken; left--) refusals.push(readRefusal(input))
  for (let left = countOf(input); left > 0 && !input.isBroken; left--) {
    lost.push({ after: input.f64(), upTo: input.f64() })
  }
  if (refusals.some(({ database, slot }) => slot >= SLOT_COUNT || database >= DATABASE_COUNT))
    return undefined
  return input.isBroken || !input.isAtEnd ? undefined : { upTo, waiting, refusals, lost }
}

function countOf(input: ByteReader): number {
  return Math.min(input.u32(), COUNT_MAX)
}

function readRefusal(input: ByteReader): Refusal {
  const batch = input.f64()
  const index = input.u32()
  const slot = input.u32() - 1
  const database = input.u8()
  const reason = REASONS[input.u8()] ?? 'broken'
  input.sized()
  const key = Buffer.from(input.bytes.subarray(input.start, input.stop))
  return { batch, index, slot, database, key, reason }
}
