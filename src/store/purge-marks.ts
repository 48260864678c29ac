/**
 * A purge mark is a tombstone GC watermark: a per-slot (version, term) that stands in for all purged tombstones, much
 * as a snapshot replaces the prefix of a Raft log. It asserts that this node's copy of the slot includes every
 * committed write up to the mark. A value at or below the mark whose key is unknown here was therefore deleted or never
 * committed, however long the node holding it was offline.
 *
 * This holds only for a copy that has missed no writes. The mark is therefore the lower of the newest purged tombstone
 * and the newest tombstone present when the copy was last known to be caught up. Slot recovery, which a new primary
 * runs before serving, propagates marks to other owners.
 */
import { supersedes } from './conflict-rule.ts'
import { wallMsOf } from './hybrid-logical-clock.ts'
import { SLOT_COUNT } from './index/hash-slot.ts'

/**
 * How far a deposed primary's versions may be ahead of its successor's. A write with a lower term but a version beyond
 * that is not stale: terms restart when an operator abandons a quorum's data.
 */
const DEPOSED_AHEAD_MS = 120_000

/** A (version, term) per slot that increases monotonically until cleared. */
class SlotVersions {
  readonly versions = new Float64Array(SLOT_COUNT)
  readonly terms = new Uint32Array(SLOT_COUNT)

  isBelow(slot: number, version: number, term: number): boolean {
    return supersedes(version, term, this.versions[slot]!, this.terms[slot]!)
  }

  raise(slot: number, version: number, term: number): void {
    if (!this.isBelow(slot, version, term)) return
    this.versions[slot] = version
    this.terms[slot] = term
  }

  raiseTo(slot: number, other: SlotVersions): void {
    this.raise(slot, other.versions[slot]!, other.terms[slot]!)
  }

  lagsBehind(slot: number, other: SlotVersions): boolean {
    return this.isBelow(slot, other.versions[slot]!, other.terms[slot]!)
  }

  clear(slot: number): void {
    this.versions[slot] = 0
    this.terms[slot] = 0
  }
}

export class PurgeMarks {
  readonly #marks = new SlotVersions()
  readonly versions = this.#marks.versions
  readonly terms = this.#marks.terms
  /**
   * The newest tombstone, the newest purged tombstone, and the newest tombstone up to which no write is missing
   * locally.
   */
  readonly #newest = new SlotVersions()
  readonly #purged = new SlotVersions()
  readonly #caughtUp = new SlotVersions()
  /** When each slot last lost a key without a tombstone. Only a later catch-up restores its mark. */
  readonly #suspendedMs = new Float64Array(SLOT_COUNT)
  /** Some mark may be lower than a purged tombstone. */
  #isLagging = false
  #isDisabled = false
  /** Slots whose marks have changed since they were last persisted. Null if persistence is disabled. */
  changedSlots: Set<number> | null = null

  isBelow(slot: number, version: number, term: number): boolean {
    return this.#marks.isBelow(slot, version, term)
  }

  covers(slot: number, version: number, term: number): boolean {
    if (this.isBelow(slot, version, term)) return false
    return wallMsOf(version) <= wallMsOf(this.versions[slot]!) + DEPOSED_AHEAD_MS
  }

  onTombstone(slot: number, version: number, term: number): void {
    this.#newest.raise(slot, version, term)
  }

  /**
   * `caughtUpMs` is a time, no earlier than the removal, as of which the copy is known to be caught up, or 0 if
   * unknown.
   */
  onPurged(slot: number, version: number, term: number, caughtUpMs: number): void {
    this.#purged.raise(slot, version, term)
    if (caughtUpMs > this.#suspendedMs[slot]!) this.#caughtUp.raise(slot, version, term)
    this.#update(slot)
  }

  /** Call when the copy includes every write committed so far. */
  onCaughtUp(slot: number): void {
    if (!this.#caughtUp.lagsBehind(slot, this.#newest)) return
    this.#caughtUp.raiseTo(slot, this.#newest)
    this.#update(slot)
  }

  /** Adopts another node's mark at the end of slot recovery. */
  adopt(slot: number, version: number, term: number): void {
    this.onTombstone(slot, version, term)
    this.onPurged(slot, version, term, Number.POSITIVE_INFINITY)
  }

  /** Restores a mark loaded from disk. Version 0 means no mark. */
  restore(slot: number, version: number, term: number): void {
    this.#marks.clear(slot)
    this.#caughtUp.clear(slot)
    if (version !== 0) this.adopt(slot, version, term)
  }

  /** Clears the mark until the copy catches up again. Call after dropping a key without a tombstone. */
  suspend(slot: number, nowMs: number): void {
    if (this.versions[slot] !== 0) this.changedSlots?.add(slot)
    this.#marks.clear(slot)
    this.#caughtUp.clear(slot)
    this.#suspendedMs[slot] = nowMs
    this.#update(slot)
  }

  /** Call when this node drops its copy of the slot. */
  clear(slot: number): void {
    if (this.#newest.versions[slot] === 0) return
    if (this.versions[slot] !== 0) this.changedSlots?.add(slot)
    for (const slotVersions of [this.#marks, this.#newest, this.#purged, this.#caughtUp])
      slotVersions.clear(slot)
  }

  /** Disables marks when keys are lost on purpose (DEBUG LOSE), so other owners never treat those keys as deleted. */
  disable(): void {
    this.#isDisabled = true
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.clear(slot)
  }

  /**
   * Checks whether slots with lagging marks have caught up. Under memory pressure, also checks all slots that may soon
   * lose a tombstone.
   */
  advance(isNearCapacity: boolean, hasCaughtUp: (slot: number, sinceMs: number) => boolean): void {
    if (!isNearCapacity && !this.#isLagging) return
    this.#isLagging = false
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!this.#caughtUp.lagsBehind(slot, isNearCapacity ? this.#newest : this.#purged)) continue
      const sinceMs = Math.max(wallMsOf(this.#newest.versions[slot]!), this.#suspendedMs[slot]!)
      if (hasCaughtUp(slot, sinceMs)) this.onCaughtUp(slot)
      else this.#update(slot)
    }
  }

  #update(slot: number): void {
    const isLagging = this.#caughtUp.lagsBehind(slot, this.#purged)
    this.#isLagging ||= isLagging
    const mark = isLagging ? this.#caughtUp : this.#purged
    if (this.#isDisabled || !this.#marks.lagsBehind(slot, mark)) return
    this.#marks.raiseTo(slot, mark)
    this.changedSlots?.add(slot)
  }
}
