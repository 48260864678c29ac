/**
 * Late tails [Machine]: tails (tails.ts) that an importing owner receives after it has granted a later claim. It cannot refuse
 * them: they may hold confirmed writes, and the next claimant may need its copy. Nor may it apply them: a claimant that does
 * not know the tail may count on the values that it would replace, and a rollback would lose these. So they are kept aside.
 * The next claimant collects them like any tail, and they end when a later primary has served.
 */
import type { Keyspace } from '../../store/keyspace.ts'
import { EffectReader } from '../writes/effect-reader.ts'

interface LateEntry {
  readonly slot: number
  readonly version: number
  readonly bytes: Buffer
}

export class LateTails {
  /** By scope and name of the key. All are of the served term of their scope. */
  readonly byScope = new Map<number, Map<string, LateEntry>>()
  readonly #space: Keyspace

  constructor(space: Keyspace) {
    this.#space = space
  }

  /** A later snapshot lacks the keys that were committed meanwhile, so snapshots add up. */
  add(scope: number, snapshot: Buffer): void {
    const { groups, tombstones } = this.#space
    const byName = this.byScope.get(scope) ?? new Map<string, LateEntry>()
    const entries = new EffectReader(snapshot, snapshot.length)
    while (entries.read()) {
      const { end, keyEnd, keyStart, name, start, version } = entries
      if (version < (byName.get(name)?.version ?? 0)) continue
      const slot = groups.slotOf(snapshot, keyStart, keyEnd)
      byName.set(name, { slot, version, bytes: Buffer.from(snapshot.subarray(start, end)) })
      // The store may lack the key, though it was not removed.
      tombstones?.purgeMarks.suspend(slot, Number.POSITIVE_INFINITY)
    }
    if (byName.size > 0) this.byScope.set(scope, byName)
  }

  /** As whole entries (entry-transfer.ts). */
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
