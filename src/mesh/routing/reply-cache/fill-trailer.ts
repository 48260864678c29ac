/**
 * The trailer that a primary appends to the reply of a fill, once it tracks the fill's keys. As part of the reply, it
 * passes through quorum waits, backlogs and fetches unchanged. A reply without one must not be cached.
 *
 *   reply | { u48 remaining lifetime of the reply, in milliseconds }* | u16 key count | u8 MARKER
 */
import type { ReplyWriter } from '../../../../resp/index.ts'

/** Special lifetimes. */
export const UNCACHEABLE = 0
export const NO_EXPIRY = 2 ** 48 - 1
export const NO_KEY = NO_EXPIRY - 1
/** Almost 9,000 years. */
export const LIFETIME_MS_MAX = NO_KEY - 1

/** Every RESP reply ends with a line feed instead. */
const MARKER = 0
const LIFETIME_BYTES = 6
const FOOTER_BYTES = 3

export function writeLifetime(lifetimeMs: number, writer: ReplyWriter): void {
  writer.length = writer.reserve(LIFETIME_BYTES).writeUIntLE(lifetimeMs, writer.length, LIFETIME_BYTES)
}

export function endTrailer(keyCount: number, writer: ReplyWriter): void {
  const bytes = writer.reserve(FOOTER_BYTES)
  const markerAt = bytes.writeUInt16LE(keyCount, writer.length)
  writer.length = bytes.writeUInt8(MARKER, markerAt)
}

/** Returns where the reply ends and its trailer starts, which is `end` if there is no valid trailer. */
export function trailerStartOf(bytes: Buffer, start: number, end: number): number {
  if (end - start < FOOTER_BYTES || bytes[end - 1] !== MARKER) return end
  const trailerStart = end - FOOTER_BYTES - LIFETIME_BYTES * bytes.readUInt16LE(end - FOOTER_BYTES)
  return trailerStart > start ? trailerStart : end
}

/** Returns UNCACHEABLE if the trailer has no such key. */
export function lifetimeAt(bytes: Buffer, trailerStart: number, end: number, index: number): number {
  const at = trailerStart + index * LIFETIME_BYTES
  return at + LIFETIME_BYTES + FOOTER_BYTES <= end ? bytes.readUIntLE(at, LIFETIME_BYTES) : UNCACHEABLE
}
