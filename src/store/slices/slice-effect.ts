/**
 * The SLICE effect, by which a sync builds a large value in many short steps (src/raft/sync/large-transfer.ts).
 *
 *   key | u8 type | f64 expiry | slice (slice-codec.ts)
 *
 * The first slice has no base, and replaces the key. Each later one is based on the version that its predecessor left. Only the
 * last one sets the real version and the expiry. Until then the value is *partial*: its term is PARTIAL_TERM, and its version
 * counts the slices. So a partial value equals no other copy of the key, and no other effect is based on it.
 *
 * A partial value is an ordinary entry. That way memory accounting, defragmentation, flushes, the write-ahead log and snapshots
 * need not know of it, and the term still reveals it after a restart.
 */
import { ByteReader } from '../byte-writer.ts'
import type { Keyspace } from '../keyspace.ts'
import { SLICE_CODECS } from './slice-codec.ts'

/** No primary reaches this term. It is the highest number that V8 stores without boxing it. */
export const PARTIAL_TERM = 2 ** 31 - 1

/** The key of a SLICE effect, and its second argument. */
export interface Slice {
  readonly database: number
  readonly bytes: Buffer
  readonly keyStart: number
  readonly keyEnd: number
  readonly start: number
  readonly end: number
  readonly isLast: boolean
}

/**
 * Adds a slice to the partial value `ref`, or begins one if that is 0, and stamps the change. Returns false if the slice is
 * malformed or does not fit the value. Some of it may have been added by then, so the key is dropped.
 */
export function applySlice(space: Keyspace, ref: number, slice: Slice): boolean {
  const { bytes, database, isLast, keyEnd, keyStart } = slice
  const input = new ByteReader(bytes, slice.start, slice.end)
  const codec = SLICE_CODECS[input.u8()]
  const expiryMs = input.f64()
  const isExpiryValid = expiryMs >= 0 && Number.isFinite(expiryMs)
  if (codec === undefined || input.isBroken || !isExpiryValid) return drop(space, ref)
  if (ref === 0)
    ref = codec.prepare(space, space.create(database, codec.partialType, bytes, keyStart, keyEnd, 0))
  else if (space.entries.typeOf(ref) !== codec.partialType) return drop(space, ref)
  ref = codec.append(space, ref, input, isLast)
  if (input.isBroken) return drop(space, ref)
  if (isLast && expiryMs !== 0) space.setExpiryUnstamped(ref, expiryMs)
  space.changed(ref)
  return true
}

function drop(space: Keyspace, ref: number): false {
  if (ref !== 0) space.forgetEntry(ref)
  return false
}

/** Looks at every key of these slots. */
export function removePartialValues(space: Keyspace, slots: Iterable<number>): void {
  const refs: number[] = []
  for (const slot of slots)
    space.index.each(slot, (_hash, ref) => {
      if (space.entries.termOf(ref) === PARTIAL_TERM) refs.push(ref)
    })
  for (const ref of refs) space.forgetEntry(ref)
}
