/**
 * Collection limit [Rule]: a collection is copied as a whole into a snapshot record, or into a frame for another owner. So a write that
 * would make it larger than `collection-size-limit` is refused before its first change (request-budget.ts, rule 1).
 *
 * The size of a collection is its memory, which is known at any time, and which nearly always exceeds its encoding.
 */
import type { Args, ReplyWriter } from '../../resp/index.ts'
import { firstByteOf, lastByteOf } from '../session/kept-args.ts'
import { COLLECTION_BYTES_MAX } from '../session/request-limits.ts'
import type { LargeValue } from '../store/collections/large-value.ts'
import { TYPE_LIST } from '../store/entry.ts'
import { valueTypeOf } from '../store/entry-codec.ts'
import type { Keyspace } from '../store/keyspace.ts'
import type { RequestBudget } from './request-budget.ts'

/** The part of a call that this rule reads. */
interface Growth {
  readonly args: Args
  readonly reply: ReplyWriter
  readonly space: Keyspace
  readonly budget: RequestBudget
}

/** Consumers must be able to empty a full stream, so their pending entries may use this much more. */
const DELIVERIES_SHARE = 1 / 32
/** The size of a collection depends on the requests that built it, so a full one needs more room to be imported again. */
const IMPORT_FACTOR = 1.25
const PENDING_ENTRY_BYTES = 40
/** How much longer an element can be in its encoding: that of a list, and that of a packed collection, such as an integer. */
export const LIST_ELEMENT_BYTES = 4
const PACKED_ELEMENT_BYTES = 24
const ARGUMENT_BYTES = 8

export const TOO_LARGE =
  'ERR the collection would be larger than collection-size-limit, too large to be copied to other nodes: nothing was changed. Remove elements, or split it over several keys.'

/** True if the entry (0: none) cannot take these bytes and the arguments of the request; then the error is replied. */
export function refusesGrowth(call: Growth, ref: number, moreBytes = 0): boolean {
  const { args, space } = call
  const roomBytes = bytesMaxOf(call) - moreBytes - bytesOfRequest(args)
  if (ref === 0 ? roomBytes >= 0 : fits(space, ref, roomBytes)) return false
  call.reply.error(TOO_LARGE)
  return true
}

/** The same for a stream that may get a consumer, and so many pending entries. */
export function refusesDeliveries(call: Growth, ref: number, count: number): boolean {
  const moreBytes = count * PENDING_ENTRY_BYTES - call.budget.limits.collectionBytesMax * DELIVERIES_SHARE
  return refusesGrowth(call, ref, moreBytes)
}

/** The same for a result that is to replace a key. It is released if it is refused. */
export function refusesResult(call: Growth, result: LargeValue): boolean {
  call.budget.checkResult(result)
  const isRefused = refusesGrowth(call, 0, result.bytes + result.arenaBytes)
  if (isRefused) result.release()
  return isRefused
}

function bytesMaxOf({ budget, space }: Growth): number {
  const { collectionBytesMax } = budget.limits
  const isImporting = space.isExpirySuspended
  if (!isImporting || collectionBytesMax >= COLLECTION_BYTES_MAX) return collectionBytesMax
  return Math.min(Math.floor(collectionBytesMax * IMPORT_FACTOR), COLLECTION_BYTES_MAX)
}

function bytesOfRequest(args: Args): number {
  return lastByteOf(args) - firstByteOf(args) + ARGUMENT_BYTES * args.count
}

function fits(space: Keyspace, ref: number, roomBytes: number): boolean {
  const { entries } = space
  const bytes = entries.bytesOf(ref)
  // An element takes at least a byte, so ordinary collections need no count.
  if (bytes * (1 + PACKED_ELEMENT_BYTES) <= roomBytes) return true
  const count = valueTypeOf(space, ref).length(space, ref)
  if (entries.typeOf(ref) === TYPE_LIST) return bytes + count * LIST_ELEMENT_BYTES <= roomBytes
  return bytes + (entries.isLarge(ref) ? 0 : count * PACKED_ELEMENT_BYTES) <= roomBytes
}
