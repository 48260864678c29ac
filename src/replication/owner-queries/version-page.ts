/**
 * Version page [Rule]: one page of a slot's list of versions (entry-transfer.ts), entries first, then removals, and the
 * cursor of the next page. The cursor is a hash in the lister's own order, above 2^32 among the removals. 0 begins the
 * list, and 0 marks its end. A page always fits into a frame, if need be with a single key.
 */
import type { ByteWriter } from '../../store/byte-writer.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { listEntries, listRemovals } from '../writes/entry-transfer.ts'

/** A page takes about a millisecond to write. */
const PAGE_KEYS = 1024
export const PAGE_BYTES = 1024 * 1024
/** A key longer than this is listed nowhere: no frame could carry it. */
const LISTED_BYTES_MAX = 48 * 1024 * 1024
const REMOVALS = 0x100000000
export const CURSOR_MAX = 2 * REMOVALS - 1

export function writePage(
  space: Keyspace,
  slot: number,
  cursor: number,
  nowMs: number,
  out: ByteWriter,
): number {
  let next = cursor
  let count = PAGE_KEYS
  do {
    const start = out.length
    const following = writePart(space, slot, next, count, nowMs, out)
    const bytes = out.length - start
    if (bytes > PAGE_BYTES && count > 1) {
      out.length = start
      count >>= 2
      continue
    }
    if (bytes > LISTED_BYTES_MAX) out.length = start
    next = following
    if (out.length > 0) return next
  } while (next !== 0)
  return next
}

function writePart(
  space: Keyspace,
  slot: number,
  cursor: number,
  count: number,
  nowMs: number,
  out: ByteWriter,
): number {
  if (cursor < REMOVALS) return listEntries(space, slot, cursor, count, nowMs, out) || REMOVALS
  const next = listRemovals(space, slot, cursor - REMOVALS, count, out)
  return next === 0 ? 0 : next + REMOVALS
}
