/**
 * The slot scans used by an anti-entropy comparison: one computes bucket checksums, and the other lists the versions in
 * selected buckets. Both run as of a fixed time, and bucket-digest.ts defines what they include.
 */
import { ByteWriter } from '../../store/byte-writer.ts'
import type { Entries } from '../../store/entries.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { listOne } from '../writes/entry-transfer.ts'
import { tombstoneAgeMs } from '../writes/zombie-rule.ts'
import { includesEntry, includesTombstone, isOldEnough } from './bucket-digest.ts'
import type { KeyBuckets } from './key-buckets.ts'
import type { SlotScan } from './slot-scan.ts'

/** Size limit of a version list. The remaining differences are found again after these have been exchanged. */
const LIST_BYTES_MAX = 4 * 1024 * 1024

/** Older tombstones may already have been purged by one of the two owners. */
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
      const isIncluded = isEntry
        ? includesEntry(entries, ref, asOfMs, expiredUpToMs)
        : includesTombstone(space.tombstones!, ref, asOfMs, fromMs)
      if (isIncluded) buckets.accumulate(at, entries, ref, isEntry)
    },
    done,
  }
}

/** The versions in the chosen buckets, including entries that are about to expire. */
export class BucketList {
  readonly out = new ByteWriter()
  /** True if versions were omitted because the list is full. */
  isTruncated = false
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
        if (this.out.length >= LIST_BYTES_MAX) this.isTruncated = true
        else listOne(entries, ref, isEntry, this.out)
      },
      done,
    }
  }

  #isListed(at: number, entries: Entries, ref: number, isEntry: boolean): boolean {
    const asOfMs = this.#asOfMs
    if (!isEntry) {
      const fromMs = oldestRemovalMs(this.#space, asOfMs)
      return includesTombstone(this.#space.tombstones!, ref, asOfMs, fromMs)
    }
    this.#space.nowMs = this.#nowMs
    if (this.#space.hasExpired(this.#buckets.slots[at]!, entries.expiryOf(ref))) return false
    return isOldEnough(entries.versionOf(ref), asOfMs)
  }
}
