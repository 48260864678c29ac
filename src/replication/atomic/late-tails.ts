/**
 * Buffers tails (tails.ts) that an importing owner receives after granting a later claim.
 *
 * The owner cannot refuse such a tail: it may hold acknowledged writes, and the next claimant may need this copy. It
 * cannot apply the tail either: a claimant unaware of it may rely on the values it would overwrite, which a rollback
 * would then lose. Late tails are therefore kept outside the store. The next claimant collects them like any other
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
  /** Entries by scope and key name. All belong to the served term of their scope. */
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
      // The key may be missing from the store even though it was never deleted.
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
