/**
 * A set of slots, each divided into its own number of buckets (bucket-digest.ts), and its wire format. Buckets are
 * numbered consecutively across the slots. Each has a checksum and can be selected for version listing.
 *
 *   checksum request   { u16 slot | u8 bits }*
 *   checksum reply     { i32 | i32 }* per bucket
 *   selected buckets   u16 count | { u16 slot | u8 bits | u32 count | { u16 bucket }* }*
 */
import { assertionFailed } from '../../assertion.ts'
import type { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import type { Entries } from '../../store/entries.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { addToDigest, BITS_MAX, bucketOf, keyHash } from './bucket-digest.ts'

/** Limit per request, which amounts to 512 KiB of checksums. */
const BUCKETS_MAX = 1 << BITS_MAX

export class KeyBuckets {
  readonly slots: number[] = []
  /** Total number of buckets across all slots. */
  count = 0
  readonly #bits: number[] = []
  readonly #firstBuckets: number[] = []
  /** Two per bucket. */
  #sums = new Int32Array(0)
  #isChosen = new Uint8Array(0)

  /** Returns false if the slot's buckets would exceed the limit. */
  add(slot: number, bits: number): boolean {
    if (this.count + (1 << bits) > BUCKETS_MAX) return false
    this.slots.push(slot)
    this.#bits.push(bits)
    this.#firstBuckets.push(this.count)
    this.count += 1 << bits
    return true
  }

  beginSums(): void {
    this.#sums = new Int32Array(2 * this.count)
  }

  accumulate(at: number, entries: Entries, ref: number, isEntry: boolean): void {
    addToDigest(this.#sums, this.#firstBuckets[at]!, this.#bits[at]!, entries, ref, isEntry)
  }

  isChosen(at: number, entries: Entries, ref: number): boolean {
    return this.#isChosen[this.#firstBuckets[at]! + bucketOf(keyHash(entries, ref), this.#bits[at]!)] === 1
  }

  writeQuery(out: ByteWriter): void {
    for (const [at, slot] of this.slots.entries()) {
      out.u16(slot)
      out.u8(this.#bits[at]!)
    }
  }

  writeSums(out: ByteWriter): void {
    for (const sum of this.#sums) out.u32(sum)
  }

  /** Selects the buckets whose checksums differ from the peer's. Returns their count, or -1 if the input is malformed. */
  choose(input: ByteReader): number {
    if (this.#sums.length !== 2 * this.count) assertionFailed('Buckets are scanned before they are compared.')
    this.#isChosen = new Uint8Array(this.count)
    let chosen = 0
    for (let bucket = 0; bucket < this.count; bucket++) {
      const isFirstEqual = (input.u32() | 0) === this.#sums[bucket << 1]
      const isSecondEqual = (input.u32() | 0) === this.#sums[(bucket << 1) + 1]
      if (isFirstEqual && isSecondEqual) continue
      this.#isChosen[bucket] = 1
      chosen++
    }
    return input.isBroken ? -1 : chosen
  }

  writeChosen(out: ByteWriter): void {
    const slots = this.slots.flatMap((_, at) => {
      const buckets = this.#chosenOf(at)
      return buckets.length === 0 ? [] : [{ at, buckets }]
    })
    out.u16(slots.length)
    for (const { at, buckets } of slots) {
      out.u16(this.slots[at]!)
      out.u8(this.#bits[at]!)
      out.u32(buckets.length)
      for (const bucket of buckets) out.u16(bucket)
    }
  }

  #chosenOf(at: number): number[] {
    const buckets: number[] = []
    for (let bucket = 0; bucket < 1 << this.#bits[at]!; bucket++)
      if (this.#isChosen[this.#firstBuckets[at]! + bucket] === 1) buckets.push(bucket)
    return buckets
  }

  /** Reads slots until the end of the input. Returns undefined if the request is malformed. */
  static readQuery(input: ByteReader): KeyBuckets | undefined {
    const buckets = new KeyBuckets()
    while (!input.isAtEnd) if (!buckets.#readSlot(input)) return undefined
    return buckets
  }

  static readChosen(input: ByteReader): KeyBuckets | undefined {
    const buckets = new KeyBuckets()
    const numbers: number[] = []
    const slotCount = input.u16()
    for (let at = 0; at < slotCount; at++) {
      if (!buckets.#readSlot(input)) return undefined
      const first = buckets.#firstBuckets[at]!
      const width = 1 << buckets.#bits[at]!
      const count = input.u32()
      if (count > width) return undefined
      for (let i = 0; i < count; i++) {
        const bucket = input.u16()
        if (bucket >= width) return undefined
        numbers.push(first + bucket)
      }
    }
    buckets.#isChosen = new Uint8Array(buckets.count)
    for (const number of numbers) buckets.#isChosen[number] = 1
    return input.isBroken ? undefined : buckets
  }

  #readSlot(input: ByteReader): boolean {
    const slot = input.u16()
    const bits = input.u8()
    return !input.isBroken && slot < SLOT_COUNT && bits <= BITS_MAX && this.add(slot, bits)
  }
}
