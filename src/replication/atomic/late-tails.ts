/**
 * Buffers tails that an owner receives while importing a slot, after it has voted in a later primary election.
 *
 * The owner cannot refuse such a tail: it may hold acknowledged writes, and the next candidate may need this copy. It
 * cannot apply the tail either: a candidate unaware of it may rely on the values it would overwrite, which a rollback
 * would then lose. Late tails are therefore kept outside the store. The next candidate collects them like any other
 * tail, and they are dropped once a later primary has served.
 */
import type { Keyspace } from '../../store/keyspace.ts'
import { EffectReader } from '../writes/effect-reader.ts'

interface LateEntry {
  readonly slot: number
  readonly version: number
  readonly bytes: Buffer
}

export class LateTails {
  /**
   * Entries by scope (a slot, or all slots in single-primary mode) and key name. All are from the latest term in which
   * a primary served that scope.
   */
  readonly byScope = new Map<number, Map<string, LateEntry>>()
  readonly #space: Keyspace

  constructor(space: Keyspace) {
    this.#space = space
  }

  /** Merges the snapshot with earlier ones, because it omits keys that were committed in between. */
  add(scope: number, snapshot: Buffer): void {
    const { groups, tombstones } = this.#space
    const byName = this.byScope.get(scope) ?? new Map<string, LateEntry>()
    const entries = new EffectReader(snapshot, snapshot.length)
    while (entries.read()) {
      const { end, keyEnd, keyStart, name, start, version } = entries
      if (version < (byName.get(name)?.version ?? 0)) continue
      const slot = groups.slotOf(snapshot, keyStart, keyEnd)
      byName.set(name, { slot, version, bytes: Buffer.from(snapshot.subarray(start, end)) })
      // Stop treating absent keys in this slot as deleted: this one may be missing from the store only because it is
      // buffered here.
      tombstones?.purgeMarks.suspend(slot, Number.POSITIVE_INFINITY)
    }
    if (byName.size > 0) this.byScope.set(scope, byName)
  }

  /** Returns the late tail of the scope, encoded as full entries (entry-transfer.ts). */
  entriesOf(scope: number): Buffer {
    return Buffer.concat([...(this.byScope.get(scope)?.values() ?? [])].map(({ bytes }) => bytes))
  }

  forget(scope: number): void {
    const byName = this.byScope.get(scope)
    if (byName === undefined) return
    const { hlc, nowMs, tombstones } = this.#space
    for (const { slot } of byName.values()) tombstones?.purgeMarks.suspend(slot, hlc.timeMs(nowMs))
    this.byScope.delete(scope)
  }
}
