/**
 * Bucket scan [Rule]: what a comparison collects while it scans slots: the sums of their buckets, and the versions in the
 * chosen buckets. Both are as of one moment; bucket-digest.ts says what counts.
 */
import { ByteWriter } from '../../store/byte-writer.ts'
import type { Entries } from '../../store/entries.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { listOne } from '../writes/entry-transfer.ts'
import { tombstoneAgeMs } from '../writes/zombie-rule.ts'
import { countsEntry, countsRemoval, isOldEnough } from './bucket-digest.ts'
import type { KeyBuckets } from './key-buckets.ts'
import type { SlotScan } from './slot-scan.ts'

/** Bytes in one list of versions. The rest is found again once these versions have been exchanged. */
const LIST_BYTES_MAX = 4 * 1024 * 1024

/** One of the two owners may have forgotten older removals already. */
function oldestRemovalMs(space: Keyspace, asOfMs: number): number {
  return asOfMs - tombstoneAgeMs(space)
}

export function bucketDigestOf(
  space: Keyspace,
  buckets: KeyBuckets,
  asOfMs: number,
  expiredUpToMs: number,
  done: () => void,
): SlotScan {
  const fromMs = oldestRemovalMs(space, asOfMs)
  buckets.beginSums()
  return {
    slots: buckets.slots,
    visit: (at: number, entries: Entries, ref: number, isEntry: boolean) => {
      const counts = isEntry
        ? countsEntry(entries, ref, asOfMs, expiredUpToMs)
        : countsRemoval(space.tombstones!, ref, asOfMs, fromMs)
      if (counts) buckets.addUp(at, entries, ref, isEntry)
    },
    done,
  }
}

/** The versions in the chosen buckets, including entries that are about to expire. */
export class BucketList {
  readonly out = new ByteWriter()
  /** The list is full, and there are more versions. */
  isCut = false
  readonly #space: Keyspace
  readonly #buckets: KeyBuckets
  readonly #asOfMs: number
  readonly #nowMs: number

  constructor(space: Keyspace, buckets: KeyBuckets, asOfMs: number, nowMs: number) {
    this.#space = space
    this.#buckets = buckets
    this.#asOfMs = asOfMs
    this.#nowMs = nowMs
  }

  walk(done: () => void): SlotScan {
    return {
      slots: this.#buckets.slots,
      visit: (at, entries, ref, isEntry) => {
        if (!this.#buckets.isChosen(at, entries, ref) || !this.#isListed(at, entries, ref, isEntry)) return
        if (this.out.length >= LIST_BYTES_MAX) this.isCut = true
        else listOne(entries, ref, isEntry, this.out)
      },
      done,
    }
  }

  #isListed(at: number, entries: Entries, ref: number, isEntry: boolean): boolean {
    const asOfMs = this.#asOfMs
    if (!isEntry) {
      const fromMs = oldestRemovalMs(this.#space, asOfMs)
      return countsRemoval(this.#space.tombstones!, ref, asOfMs, fromMs)
    }
    this.#space.nowMs = this.#nowMs
    if (this.#space.hasExpired(this.#buckets.slots[at]!, entries.expiryOf(ref))) return false
    return isOldEnough(entries.versionOf(ref), asOfMs)
  }
}
