/**
 * Expired fields [Machine]: removes the fields of hashes whose time has come.
 *
 * WHY NOT AS KEYS DO. A key ends on every node without a message, and makes no new version. Fields cannot do so, because a
 * replica repeats requests. Say `n` is 5 and ends at 12:00:00.000. The primary runs HINCRBY a millisecond before, and gets 6 with
 * the same expiry. The replica repeats it a millisecond after, finds no field, and gets 1 for ever, under the same version.
 *
 * THE RULE. Only the primary removes a field, and that is a write like any other: HDEL, with a new version. Equal versions thus
 * have equal fields, and repair cannot bring a field back. The primary does it before a command touches the key, and in the expiry
 * cycle. A replica still has the field for a moment, so it leaves the reads of such a hash to the primary.
 */
import { Args } from '../../../resp/index.ts'
import { EVENT_EXPIRED } from '../../config/keyspace-events.ts'
import { largeTableOf } from '../../store/collections/large-table.ts'
import { firstFieldExpiry, hasFieldExpiry } from '../../store/hashes/field-expiry.ts'
import { type Call, NOTIFY_GENERIC, NOTIFY_HASH } from '../call.ts'
import type { CommandRow } from '../command-row.ts'
import { isServed } from '../keys/served-slots.ts'

/** About so many fields go in one effect. */
const FIELDS_AT_ONCE = 1024
/** In one step of the expiry cycle. */
export const RANGES_AT_ONCE = 128
/** Redis announces them as an event of hashes, and Valkey as an expiry. */
const EVENT_CLASSES = NOTIFY_HASH | EVENT_EXPIRED

const positions: number[] = []

/** True if a hash among the keys of the request has a field whose time has come. For a node that is not their primary. */
export function hasExpiredFields(call: Call, database: number, row: CommandRow, args: Args): boolean {
  const { space } = call
  if (space.fieldExpiries === null || space.fieldExpiries.earliestMs > call.nowMs) return false
  row.keysOf(call, args, positions)
  return positions.some((i) => {
    const ref = space.peek(database, args.bytes, args.starts[i]!, args.ends[i]!)
    return ref !== 0 && space.isPast(firstFieldExpiry(space, ref))
  })
}

/** Before a command runs. */
export function removeExpiredFieldsOf(call: Call, row: CommandRow, args: Args): void {
  const { database, space } = call
  row.keysOf(call, args, positions)
  for (let at = 0; at < positions.length; at++) {
    const i = positions[at]!
    const ref = space.peek(database, args.bytes, args.starts[i]!, args.ends[i]!)
    if (ref !== 0) removeExpiredFields(call, ref, Number.POSITIVE_INFINITY)
  }
}

/**
 * Looks at up to `rangesMax` ranges of fields. Returns a time before which no other field of the entry ends; 0: none ever does.
 * Refs of other entries stay valid.
 */
export function removeExpiredFields(call: Call, ref: number, rangesMax: number): number {
  const { effects, node, space } = call
  if (!hasFieldExpiry(space, ref)) return 0
  const large = largeTableOf(space, ref)
  if (!space.isPast(large.firstExpiryMs)) return large.firstExpiryMs
  if (!isServed(node.servedSlots, space.slotOfRef(ref))) return firstFieldExpiry(space, ref)
  space.snapshots?.beforeChange(ref)
  const { entries, stats } = space
  const database = entries.databaseOf(ref)
  const start = entries.keyStart(ref)
  const key = Buffer.from(entries.keyBuffer(ref).subarray(start, start + entries.keyLength(ref)))
  const countBefore = large.table.count
  const isEmptied =
    (large.expiries!.count === countBefore && space.isPast(large.expiries!.latestMs)) ||
    removeEnded(call, ref, key, rangesMax)
  const count = countBefore - (isEmptied ? 0 : large.table.count)
  stats.expiredFields += count
  if (isEmptied) {
    space.remove(ref)
    effects.remove(database, key, 0, key.length)
  }
  const classes = node.notifyFlags & EVENT_CLASSES
  if (classes !== 0 && count > 0) node.notifyKeyspace(classes, 'hexpired', database, key, 0, key.length)
  if (!isEmptied) return large.firstExpiryMs
  if ((node.notifyFlags & NOTIFY_GENERIC) !== 0)
    node.notifyKeyspace(NOTIFY_GENERIC, 'del', database, key, 0, key.length)
  return 0
}

/** True: all fields that are left have ended too, so the caller removes the key. */
function removeEnded({ effects, space }: Call, ref: number, key: Buffer, rangesMax: number): boolean {
  const large = largeTableOf(space, ref)
  const { table } = large
  const words = ['HDEL', key]
  const stamp = (): void => {
    space.changed(ref)
    if (effects.isOn) effects.self(space.entries.databaseOf(ref), Args.fromList(words))
    words.length = 2
  }
  for (let left = rangesMax; left > 0 && space.isPast(large.firstExpiryMs); left--) {
    const ended: number[] = []
    large.expiries!.readEarliest(space.nowMs, ended)
    if (ended.length === table.count) return true
    for (const element of ended) {
      words.push(
        Buffer.from(table.nameBuffer(element).subarray(table.nameStart(element), table.valueStart(element))),
      )
      large.remove(element)
    }
    if (words.length >= FIELDS_AT_ONCE) stamp()
  }
  if (words.length > 2) stamp()
  return false
}
