/**
 * Purge marks [Machine]: one version and term for each slot, which takes the place of all its purged tombstones, as a snapshot
 * takes the place of the start of a Raft log. The mark says: this copy includes every confirmed write up to here. So a value
 * up to the mark whose key is unknown here was removed, or never confirmed, however long its holder was away.
 *
 * That is true only of a copy that has missed nothing. So the mark is the lower of two: the newest purged tombstone, and the
 * newest tombstone that the copy had when it was last known to have caught up. Marks move to other owners with slot recovery.
 */
import { supersedes } from './conflict-rule.ts'
import { wallMsOf } from './hybrid-logical-clock.ts'
import { SLOT_COUNT } from './index/hash-slot.ts'

/**
 * The versions of a deposed primary may be this far ahead of those of its successor. A lower term with a version beyond
 * that is no old write: terms begin anew when an operator gives up the data of a quorum.
 */
const DEPOSED_AHEAD_MS = 120_000

/** A version and its term for each slot; both only rise, until they are cleared. */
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
  /** Of tombstones: the newest of all, the newest purged one, and the newest before which no write is missing here. */
  readonly #newest = new SlotVersions()
  readonly #purged = new SlotVersions()
  readonly #caughtUp = new SlotVersions()
  /** By slot: when it last lost a key without a tombstone. Only catching up after that counts. */
  readonly #suspendedMs = new Float64Array(SLOT_COUNT)
  /** Some mark may be lower than a purged tombstone. */
  #isLagging = false
  #isOff = false
  /** With a disk: the slots whose marks have changed since they were last stored. */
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

  /** `caughtUpMs`: the copy is known to have caught up since this time, which is not before the removal; or 0. */
  onPurged(slot: number, version: number, term: number, caughtUpMs: number): void {
    this.#purged.raise(slot, version, term)
    if (caughtUpMs > this.#suspendedMs[slot]!) this.#caughtUp.raise(slot, version, term)
    this.#update(slot)
  }

  /** The copy includes every write that is confirmed by now. */
  onCaughtUp(slot: number): void {
    if (!this.#caughtUp.lagsBehind(slot, this.#newest)) return
    this.#caughtUp.raiseTo(slot, this.#newest)
    this.#update(slot)
  }

  /** Takes over the mark of another node, at the end of a slot recovery. */
  adopt(slot: number, version: number, term: number): void {
    this.onTombstone(slot, version, term)
    this.onPurged(slot, version, term, Number.POSITIVE_INFINITY)
  }

  /** The mark is this one, as the disk has it; version 0: there is none. */
  restore(slot: number, version: number, term: number): void {
    this.#marks.clear(slot)
    this.#caughtUp.clear(slot)
    if (version !== 0) this.adopt(slot, version, term)
  }

  /** This node has forgotten a key of the slot without a tombstone: there is no mark until the copy has caught up again. */
  suspend(slot: number, nowMs: number): void {
    if (this.versions[slot] !== 0) this.changedSlots?.add(slot)
    this.#marks.clear(slot)
    this.#caughtUp.clear(slot)
    this.#suspendedMs[slot] = nowMs
    this.#update(slot)
  }

  /** This node drops its copy of the slot. */
  clear(slot: number): void {
    if (this.#newest.versions[slot] === 0) return
    if (this.versions[slot] !== 0) this.changedSlots?.add(slot)
    for (const each of [this.#marks, this.#newest, this.#purged, this.#caughtUp]) each.clear(slot)
  }

  /** This node loses keys on purpose (DEBUG LOSE). Other owners must never take them for removed. */
  switchOff(): void {
    this.#isOff = true
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.clear(slot)
  }

  /** Asks which slots have caught up: those whose marks lag, and if room is short, all that may soon lose a tombstone. */
  advance(isCrowded: boolean, hasCaughtUp: (slot: number, sinceMs: number) => boolean): void {
    if (!isCrowded && !this.#isLagging) return
    this.#isLagging = false
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!this.#caughtUp.lagsBehind(slot, isCrowded ? this.#newest : this.#purged)) continue
      const sinceMs = Math.max(wallMsOf(this.#newest.versions[slot]!), this.#suspendedMs[slot]!)
      if (hasCaughtUp(slot, sinceMs)) this.onCaughtUp(slot)
      else this.#update(slot)
    }
  }

  #update(slot: number): void {
    const isLagging = this.#caughtUp.lagsBehind(slot, this.#purged)
    this.#isLagging ||= isLagging
    const mark = isLagging ? this.#caughtUp : this.#purged
    if (this.#isOff || !this.#marks.lagsBehind(slot, mark)) return
    this.#marks.raiseTo(slot, mark)
    this.changedSlots?.add(slot)
  }
}
