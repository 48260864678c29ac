/** Groups keys for statistics, by the convention of separating the parts of their names with colons. */
import type { Buffer } from 'node:buffer'

const PREFIX_BYTES_MAX = 64
const COLON = 58
const ZERO = 48
const NINE = 57

/**
 * The key up to its first colon, or up to the second if the segment between them has no digits and so is probably not
 * an id.
 */
export function prefixOf(bytes: Buffer, start: number, end: number): string {
  let prefixEnd = start
  for (let at = start; at < Math.min(end, start + PREFIX_BYTES_MAX); at++) {
    const byte = bytes[at]!
    if (prefixEnd > start && byte >= ZERO && byte <= NINE) break
    if (byte !== COLON) continue
    const isSecond = prefixEnd > start
    prefixEnd = at + 1
    if (isSecond) break
  }
  return bytes.toString('latin1', start, prefixEnd)
}

/** Restricts a prefix so that it cannot forge lines or sentences in an operator's terminal. */
export function printable(prefix: string): string {
  return prefix.slice(0, PREFIX_BYTES_MAX).replace(/[^!-~]/g, '?')
}
