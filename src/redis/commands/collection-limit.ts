/**
 * Enforces `collection-size-limit`. A collection is serialized whole into a snapshot record or replication frame, so a
 * write that would exceed the limit is rejected before it changes anything (request-budget.ts, rule 1).
 *
 * Size is measured as memory usage, which is always available and almost always exceeds the serialized size.
 */
import type { Args, ReplyWriter } from '../../../resp/index.ts'
import type { LargeValue } from '../../store/collections/large-value.ts'
import { TYPE_LIST } from '../../store/entry.ts'
import { valueTypeOf } from '../../store/entry-codec.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { firstByteOf, lastByteOf } from '../session/kept-args.ts'
import { COLLECTION_BYTES_MAX } from '../session/request-limits.ts'
import type { RequestBudget } from './request-budget.ts'

/** The subset of `Call` that these checks need. */
interface GrowthContext {
  readonly args: Args
  readonly reply: ReplyWriter
  readonly space: Keyspace
  readonly budget: RequestBudget
}

/** Extra fraction of the limit allowed for pending entries, so that consumers can drain a full stream. */
const PENDING_ENTRIES_HEADROOM = 1 / 32
/** A collection's size depends on the requests that built it, so re-importing a full one needs headroom. */
const IMPORT_FACTOR = 1.25
const PENDING_ENTRY_BYTES = 40
/** Maximum per-element growth on serialization, for lists and for packed collections (e.g. a packed integer). */
export const LIST_ELEMENT_BYTES = 4
const PACKED_ELEMENT_BYTES = 24
const ARGUMENT_BYTES = 8

export const TOO_LARGE =
  'ERR the collection would be larger than collection-size-limit, too large to be copied to other nodes: nothing was changed. Remove elements, or split it over several keys.'

/**
 * Writes an error reply and returns true if adding the request's arguments plus `extraBytes` would exceed the limit.
 * `ref` is 0 for a new key.
 */
export function rejectIfTooLarge(call: GrowthContext, ref: number, extraBytes = 0): boolean {
  const { args, space } = call
  const availableBytes = bytesMaxOf(call) - extraBytes - bytesOfRequest(args)
  if (ref === 0 ? availableBytes >= 0 : fits(space, ref, availableBytes)) return false
  call.reply.error(TOO_LARGE)
  return true
}

/** Like `rejectIfTooLarge`, for a stream that may gain a consumer and `count` pending entries. */
export function rejectIfTooManyPending(call: GrowthContext, ref: number, count: number): boolean {
  const extraBytes =
    count * PENDING_ENTRY_BYTES - call.budget.limits.collectionBytesMax * PENDING_ENTRIES_HEADROOM
  return rejectIfTooLarge(call, ref, extraBytes)
}

/** Like `rejectIfTooLarge`, for a result that will replace a key. Releases the result if it is refused. */
export function rejectIfResultTooLarge(call: GrowthContext, result: LargeValue): boolean {
  call.budget.checkResult(result)
  const isRefused = rejectIfTooLarge(call, 0, result.bytes + result.arenaBytes)
  if (isRefused) result.release()
  return isRefused
}

function bytesMaxOf({ budget, space }: GrowthContext): number {
  const { collectionBytesMax } = budget.limits
  const isImporting = space.isExpirySuspended
  if (!isImporting || collectionBytesMax >= COLLECTION_BYTES_MAX) return collectionBytesMax
  return Math.min(Math.floor(collectionBytesMax * IMPORT_FACTOR), COLLECTION_BYTES_MAX)
}

function bytesOfRequest(args: Args): number {
  return lastByteOf(args) - firstByteOf(args) + ARGUMENT_BYTES * args.count
}

function fits(space: Keyspace, ref: number, availableBytes: number): boolean {
  const { entries } = space
  const bytes = entries.bytesOf(ref)
  // Fast path: every element takes at least one byte, so most collections can skip counting their elements.
  if (bytes * (1 + PACKED_ELEMENT_BYTES) <= availableBytes) return true
  const count = valueTypeOf(space, ref).length(space, ref)
  if (entries.typeOf(ref) === TYPE_LIST) return bytes + count * LIST_ELEMENT_BYTES <= availableBytes
  return bytes + (entries.isLarge(ref) ? 0 : count * PACKED_ELEMENT_BYTES) <= availableBytes
}
