/**
 * The replication state that a member persists in its log alongside its keys (disk/operations.ts).
 *
 * Per-slot election votes and hints are not persisted, nor is whether a slot's copy has all its data. With or without a
 * disk, a restarted node assumes that it has missed writes, and learns the rest through slot recovery.
 */

import type { LegacyServices } from '../membership/services.ts'
import { hasAllSlotsTail } from '../placement/epoch.ts'
import type { AtomicWrites } from '../replication/atomic/atomic-writes.ts'
import type { Tail } from '../replication/atomic/tail.ts'
import type { Claims } from '../replication/ownership/claims.ts'
import { writeRemovalOf } from '../replication/writes/entry-transfer.ts'
import type { DatabaseOrder } from '../routing/scatter/flush-and-swap.ts'
import { ByteWriter } from '../store/byte-writer.ts'
import type { Entries } from '../store/entries.ts'
import { SLOT_COUNT } from '../store/index/hash-slot.ts'
import type { Keyspace } from '../store/keyspace.ts'
import type { Section } from './operations.ts'

export interface TermsDeps extends Pick<LegacyServices, 'atomic' | 'placementSwitch' | 'pool'> {
  readonly claims: Claims
  readonly databaseOrder: DatabaseOrder
}

/**
 * Persists the highest term that this node has voted for in a primary election (`claims`), the epoch that counts the
 * steps between single-primary and sharded mode, and the version of the SWAPDB mapping (`databaseOrder`). Terms must
 * not be reused after a full restart, or an old uncommitted write could win over the new primary's writes.
 */
export function termsSection(deps: TermsDeps): Section {
  const { atomic, claims, databaseOrder, placementSwitch, pool } = deps
  const current = () => ({
    highestTerm: claims.highestTerm,
    epoch: placementSwitch.epoch,
    version: databaseOrder.version,
  })
  let written = current()
  let stored: typeof written | undefined
  return {
    name: 'terms',
    get hasChanged() {
      const { epoch, highestTerm, version } = written
      const { number, term } = placementSwitch.epoch
      const isSameEpoch = number === epoch.number && term === epoch.term
      return !isSameEpoch || highestTerm !== claims.highestTerm || version !== databaseOrder.version
    },
    write(out) {
      written = current()
      const { epoch, highestTerm, version } = written
      for (const number of [highestTerm, epoch.number, epoch.term, version]) out.f64(number)
    },
    read(input) {
      stored = {
        highestTerm: input.f64(),
        epoch: { number: input.f64(), term: input.f64() },
        version: input.f64(),
      }
    },
    onLoaded() {
      if (stored !== undefined) {
        claims.restore(stored.highestTerm)
        placementSwitch.follow(stored.epoch)
        pool.announceEpoch(stored.epoch)
        atomic.tails.isSinglePrimary = hasAllSlotsTail(stored.epoch)
        databaseOrder.restore(stored.version)
      }
      written = current()
    },
  }
}

type StoredTail = Pick<Tail, 'term' | 'committed' | 'last'>

/**
 * Persists the tails. Without them a node would mistake part of an uncommitted transaction for committed keys
 * (docs/internals/atomic-writes.md). A tail's keys are not listed: they are those with its term and a version in
 * (`committed`, `last`]. Its scope is one slot, or all slots in single-primary mode. The served term is the highest
 * term in which a primary is known to have served that scope.
 *
 *   { u16 scope | u32 served term | f64 last; 0: no tail | f64 committed }*
 */
export function tailsSection({ marker, tails }: AtomicWrites, space: Keyspace): Section {
  const changed = (tails.changedScopes = new Set<number>())
  const stored = new Map<number, StoredTail>()
  return {
    name: 'tails',
    get hasChanged() {
      return changed.size > 0 || marker.hasUnread
    },
    write(out, isFull) {
      marker.update()
      for (const scope of isFull ? tails.servedTerms.keys() : changed) {
        if (isFull && tails.servedTerms[scope] === 0) continue
        const tail = tails.byScope.get(scope)
        out.u16(scope)
        out.u32(tails.servedTerms[scope]!)
        out.f64(tail?.last ?? 0)
        if (tail?.last) out.f64(tail.committed)
      }
      changed.clear()
    },
    read(input) {
      while (!input.isAtEnd) {
        const [scope, term, last] = [input.u16() % SLOT_COUNT, input.u32(), input.f64()]
        tails.servedTerms[scope] = term
        if (last === 0) stored.delete(scope)
        else stored.set(scope, { term, last, committed: input.f64() })
      }
    },
    onLoaded() {
      for (const [scope, tail] of stored) {
        const writes = writesOf(space, tails.isSinglePrimary ? tails.servedTerms.keys() : [scope], tail)
        tails.add(tails.open(scope, tail.term, tail.committed), { ...writes, last: tail.last })
      }
      stored.clear()
      changed.clear()
    },
  }
}

/** Builds a placeholder effect for each key in the tail, which needs only their names and versions. */
function writesOf(space: Keyspace, slots: Iterable<number>, { committed, last, term }: StoredTail) {
  const { index, tombstones } = space
  const out = new ByteWriter()
  const starts: number[] = []
  const add = (entries: Entries, ref: number): void => {
    const version = entries.versionOf(ref)
    if (version <= committed || version > last || entries.termOf(ref) !== term) return
    starts.push(out.length)
    writeRemovalOf(entries, ref, 0, out)
  }
  for (const slot of slots) {
    index.each(slot, (_hash, ref) => add(space.entries, ref))
    tombstones?.each(slot, (ref) => add(tombstones.entries, ref))
  }
  return { bytes: out.copy(), starts }
}
