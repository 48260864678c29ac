/**
 * Removes expired hash fields.
 *
 * Keys expire independently on every node, without a message or a new version. Fields cannot, because replicas replay
 * requests. Suppose field `n` is 5 and expires at 12:00:00.000. The primary runs HINCRBY a millisecond earlier and gets
 * 6 with the same expiry. A replica replays it a millisecond after the expiry, finds no field, and stores 1 with no
 * expiry, under the same version.
 *
 * Therefore only the primary removes fields, as an ordinary HDEL with a new version. Equal versions then have equal
 * fields, and repair cannot resurrect a field. The primary removes expired fields before a command accesses the key,
 * and in the expiry cycle. A replica briefly retains the field, so it defers reads of that hash to the primary.
 */
import { Args } from '../../../../resp/index.ts'
import { EVENT_EXPIRED } from '../../../config/keyspace-events.ts'
import { largeTableOf } from '../../../store/collections/large-table.ts'
import type { ExpiryTarget } from '../../../store/eviction/expiry.ts'
import { firstFieldExpiry } from '../../../store/hashes/field-expiry.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import { type Call, NOTIFY_GENERIC, NOTIFY_HASH } from '../call.ts'
import type { CommandSpec } from '../command-spec.ts'
import { isServed } from '../keys/served-slots.ts'

/** Approximate number of fields per effect, that is, per HDEL sent to the replicas. */
const FIELDS_PER_EFFECT = 1024
/** Fields are indexed for expiry in ranges. One step of the expiry cycle examines this many. */
const RANGES_PER_STEP = 16
/** Redis publishes field expiry in the hash event class, Valkey in the expired class. */
const EVENT_CLASSES = NOTIFY_HASH | EVENT_EXPIRED

const positions: number[] = []

/** True if any hash among the request's keys has an expired field. Used on non-primary nodes. */
export function hasExpiredFields(call: Call, database: number, spec: CommandSpec, args: Args): boolean {
  const { space } = call
  if (space.fieldExpiries === null || space.fieldExpiries.earliestMs > call.nowMs) return false
  spec.keysOf(call, args, positions)
  return positions.some((i) => {
    const ref = space.peek(database, args.bytes, args.starts[i]!, args.ends[i]!)
    return ref !== 0 && space.isPast(firstFieldExpiry(space, ref))
  })
}

/** Removes expired fields from the request's keys. Called before the command runs. */
export function removeExpiredFieldsOf(call: Call, spec: CommandSpec, args: Args): void {
  const { database, space } = call
  spec.keysOf(call, args, positions)
  for (let at = 0; at < positions.length; at++) {
    const i = positions[at]!
    const ref = space.peek(database, args.bytes, args.starts[i]!, args.ends[i]!)
    const isDue = ref !== 0 && space.isPast(space.fieldExpiryBoundOf(ref))
    if (isDue && isPrimaryOf(call, ref)) removeExpiredFields(call, ref, Number.POSITIVE_INFINITY)
  }
}

/** The expiry cycle's view of hashes. A replica only refreshes its bounds, and stops at a field that has expired. */
export function expiringFields(call: Call): ExpiryTarget {
  const { space } = call
  return {
    source: { expiryOf: (ref) => space.fieldExpiryBoundOf(ref) },
    bounds: () => space.fieldExpiries,
    expire(ref) {
      // The cycle follows the primary's clock, which may be ahead of this node's.
      if (!space.isPast(space.fieldExpiryBoundOf(ref))) return false
      if (!isPrimaryOf(call, ref)) return !space.isPast(largeTableOf(space, ref).expiries!.scanEarliest())
      if (isBeingEncoded(space, ref)) return false
      removeExpiredFields(call, ref, RANGES_PER_STEP)
      return true
    },
  }
}

/** A hash whose fields keep expiring would otherwise interrupt every attempt of a sync to send it. */
function isBeingEncoded({ encoders, entries }: Keyspace, ref: number): boolean {
  const start = entries.keyStart(ref)
  return encoders.mustWait(entries.keyBuffer(ref), start, start + entries.keyLength(ref), true)
}

function isPrimaryOf({ node, space }: Call, ref: number): boolean {
  return isServed(node.servedSlots, space.slotOfRef(ref))
}

/** Removes expired fields from up to `rangesMax` ranges of a hash that is due. Refs to other entries stay valid. */
function removeExpiredFields(call: Call, ref: number, rangesMax: number): void {
  const { effects, node, space } = call
  const large = largeTableOf(space, ref)
  space.snapshots?.beforeChange(ref)
  const { entries, stats } = space
  const database = entries.databaseOf(ref)
  const start = entries.keyStart(ref)
  const key = Buffer.from(entries.keyBuffer(ref).subarray(start, start + entries.keyLength(ref)))
  const countBefore = large.table.count
  const isEmptied =
    (large.expiries!.count === countBefore && space.isPast(large.expiries!.latestMs)) ||
    removeExpiredRanges(call, ref, key, rangesMax)
  const count = countBefore - (isEmptied ? 0 : large.table.count)
  stats.expiredFields += count
  if (isEmptied) {
    space.remove(ref)
    effects.remove(database, key, 0, key.length)
  }
  const classes = node.notifyFlags & EVENT_CLASSES
  if (classes !== 0 && count > 0) node.notifyKeyspace(classes, 'hexpired', database, key, 0, key.length)
  if (isEmptied && (node.notifyFlags & NOTIFY_GENERIC) !== 0)
    node.notifyKeyspace(NOTIFY_GENERIC, 'del', database, key, 0, key.length)
}

/** Returns true if all remaining fields have expired, in which case the caller removes the key. */
function removeExpiredRanges(
  { effects, node, space }: Call,
  ref: number,
  key: Buffer,
  rangesMax: number,
): boolean {
  const large = largeTableOf(space, ref)
  const { table } = large
  const hdelArgs = ['HDEL', key]
  const flushEffect = (): void => {
    const args = Args.fromList(hdelArgs)
    node.tracking.changeFields(ref, args, 2, 1)
    if (effects.isOn) effects.self(space.entries.databaseOf(ref), args)
    hdelArgs.length = 2
  }
  for (let remaining = rangesMax; remaining > 0 && space.isPast(large.firstExpiryMs); remaining--) {
    const expired: number[] = []
    large.expiries!.scanEarliest(space.nowMs, expired)
    if (expired.length === table.count) return true
    for (const element of expired) {
      hdelArgs.push(
        Buffer.from(table.nameBuffer(element).subarray(table.nameStart(element), table.valueStart(element))),
      )
      large.remove(element)
    }
    if (hdelArgs.length >= FIELDS_PER_EFFECT) flushEffect()
  }
  if (hdelArgs.length > 2) flushEffect()
  return false
}
