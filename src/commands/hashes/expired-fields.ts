/**
 * Expired fields [Machine]: removes the fields of hashes whose time has come.
 *
 * WHY NOT AS KEYS DO. A key ends on every node by that node's clock, and makes no new version. Fields cannot do so, because a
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
import { firstFieldExpiry } from '../../store/hashes/field-expiry.ts'
import { Cut } from '../../store/sorted-sets/cut.ts'
import { type Call, NOTIFY_GENERIC, NOTIFY_HASH } from '../call.ts'
import type { CommandRow } from '../command-row.ts'
import { isServed } from '../keys/served-slots.ts'

/** Fields in one effect, and in one step of the expiry cycle. */
export const FIELDS_AT_ONCE = 1024
/** Redis announces them as an event of hashes, and Valkey as an expiry. */
const EVENT_CLASSES = NOTIFY_HASH | EVENT_EXPIRED

const cut = new Cut()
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

/** Returns when the next field of the entry ends, or has ended; 0: never. Refs of other entries stay valid. */
export function removeExpiredFields(call: Call, ref: number, countMax: number): number {
  const { effects, node, space } = call
  const firstMs = firstFieldExpiry(space, ref)
  if (!space.isPast(firstMs) || !isServed(node.servedSlots, space.slotOfRef(ref))) return firstMs
  const { entries } = space
  const large = largeTableOf(space, ref)
  const database = entries.databaseOf(ref)
  const start = entries.keyStart(ref)
  const key = Buffer.from(entries.keyBuffer(ref).subarray(start, start + entries.keyLength(ref)))
  cut.atScore(space.nowMs, true)
  const expiredCount = large.byExpiry!.countBelow(cut)
  const isEmptied = expiredCount === large.table.count
  const count = isEmptied ? expiredCount : Math.min(expiredCount, countMax)
  space.stats.expiredFields += count
  if (isEmptied) {
    space.remove(ref)
    effects.remove(database, key, 0, key.length)
  } else
    for (let left = count; left > 0; left -= FIELDS_AT_ONCE)
      removeFirst(call, ref, key, Math.min(left, FIELDS_AT_ONCE))
  const classes = node.notifyFlags & EVENT_CLASSES
  if (classes !== 0) node.notifyKeyspace(classes, 'hexpired', database, key, 0, key.length)
  if (!isEmptied) return large.firstExpiryMs
  if ((node.notifyFlags & NOTIFY_GENERIC) !== 0)
    node.notifyKeyspace(NOTIFY_GENERIC, 'del', database, key, 0, key.length)
  return 0
}

function removeFirst({ effects, space }: Call, ref: number, key: Buffer, count: number): void {
  const large = largeTableOf(space, ref)
  const { table } = large
  const words = ['HDEL', key]
  for (let removed = 0; removed < count; removed++) {
    const element = large.byExpiry!.refAt(0)
    if (effects.isOn)
      words.push(
        Buffer.from(table.nameBuffer(element).subarray(table.nameStart(element), table.valueStart(element))),
      )
    large.remove(element)
  }
  space.changed(ref)
  if (effects.isOn) effects.self(space.entries.databaseOf(ref), Args.fromList(words))
}
