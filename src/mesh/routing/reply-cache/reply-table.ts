/**
 * Stores cached replies within a memory limit. A lookup allocates nothing.
 *
 * An entry is identified by its variant (command, database and protocol) and its arguments, starting with the key. It
 * begins as a placeholder, which an invalidation removes like any other entry, and is filled when the reply arrives.
 *
 * The indexes use seeded 32-bit hashes. A collision only removes an entry early, which is always safe. Eviction is
 * second-chance FIFO, so that a hit only sets a flag.
 */
import { type Args, copyBytes } from '../../../../resp/index.ts'
import { NOTHING } from '../../../redis/session/reply-placeholder.ts'
import type { Instant } from '../../../runtime/scheduling/instant.ts'
import { QueueMap } from '../../../runtime/scheduling/queue-map.ts'
import { type HashSecret, hashOf } from '../../../store/index/hash-slot.ts'
import {
  Arena,
  CELL_BYTES_MAX,
  CLASS_COUNT,
  PAGE_BYTES,
  SEGMENT_MASK,
  SEGMENT_SHIFT,
  UNIT_BYTES,
} from '../../../store/memory/arena.ts'
import type { HitSample } from '../../../transport/verbs/routing.ts'
import { RemovalLog } from './removal-log.ts'
import { allFieldsHashOf, fieldHashOf, GOLDEN_RATIO } from './scopes.ts'
import type { Subscription } from './subscription.ts'
import { commandNumberOf, databaseOf } from './variant.ts'

/** Heap memory of an entry and its share of the indexes. */
const ENTRY_BYTES = 256
const EXPIRY_BYTES = 112
/** Limits the time of one eviction when all entries are in use. */
const SECOND_CHANCES_MAX = 16
/** Heap memory for each field that an entry depends on. */
const FIELD_BYTES = 64
/** The share of the cache that one reply may take, so that it cannot displace most of a small cache. */
const REPLY_SHARE_MAX = 1 / 4
const REMOVED = -1
const NO_FIELDS: readonly number[] = []

export interface Expiry {
  readonly since: Instant
  readonly lifetimeMs: number
}

export class Entry {
  readonly subscription: Subscription
  variant = 0
  /** The arguments are bytes[start, replyStart), and the reply is bytes[replyStart, end). */
  bytes: Buffer = NOTHING
  start = 0
  replyStart = 0
  end = 0
  keyLength = 0
  expiry: Expiry | null = null
  isKeyMissing = false
  /** A placeholder stays empty although a reply has arrived, if that could not be stored. */
  hasReply = false
  /** For a TTL or PTTL, the milliseconds in the unit of its reply. Otherwise 0. */
  ttlUnitMs = 0
  wasHit = false
  /** The last period in which a hit was reported to the primary. */
  touchPeriod = 0
  /** The arena cell, or 0 if the entry has its own buffer. */
  ref = 0
  hash = 0
  /** The hash of its scope: WHOLE_KEY or ALL_FIELDS (scopes.ts). */
  keyHash = 0
  fieldHashes = NO_FIELDS
  generation = REMOVED
  /** Links the entries that have the same `keyHash`. */
  previous: Entry | null = null
  next: Entry | null = null

  constructor(subscription: Subscription) {
    this.subscription = subscription
  }

  get isFilled(): boolean {
    return this.end > this.replyStart
  }

  copyReply(): Buffer {
    return Buffer.from(this.bytes.subarray(this.replyStart, this.end))
  }

  toSample(): HitSample {
    const key = this.bytes.toString('latin1', this.start, this.start + this.keyLength)
    return [databaseOf(this.variant), key, commandNumberOf(this.variant)]
  }
}

export class ReplyTable {
  /** The configured size, and what the node's memory budget currently allows. */
  readonly limits = { bytesMax: 0, budgetBytes: Number.POSITIVE_INFINITY }
  readonly counters = { evictions: 0, invalidations: 0 }
  readonly removals = new RemovalLog()
  bytes = 0
  filledCount = 0
  readonly #secret: HashSecret
  readonly #byRequest = new QueueMap<number, Entry>()
  readonly #byKey = new Map<number, Entry>()
  readonly #byField = new Map<number, Entry | Set<Entry>>()
  /** Created on first use, because most nodes cache nothing. */
  #arena: Arena | null = null
  /** Lets `clear` invalidate the entries that fills and hedges refer to, without visiting them. */
  #generation = 0

  constructor(secret: HashSecret) {
    this.#secret = secret
  }

  entries(): Iterable<Entry> {
    return this.#byRequest.values()
  }

  /** The bytes of an entry may be read only while this is true. */
  has(entry: Entry): boolean {
    return entry.generation === this.#generation
  }

  hashOf(variant: number, { bytes, ends, starts }: Args, keyAt: number, lastAt: number): number {
    return hashOf(this.#secret, bytes, starts[keyAt]!, ends[lastAt]!) ^ Math.imul(variant, GOLDEN_RATIO)
  }

  /** Finds the entry for the arguments from `keyAt` to `lastAt`, inclusive. */
  find(variant: number, args: Args, keyAt: number, lastAt: number): Entry | undefined {
    const { bytes } = args
    const start = args.starts[keyAt]!
    const end = args.ends[lastAt]!
    const entry = this.#byRequest.get(this.hashOf(variant, args, keyAt, lastAt))
    if (entry === undefined || entry.variant !== variant) return undefined
    // The later arguments are delimited by their RESP headers, but the key's header precedes the compared range.
    if (entry.keyLength !== args.ends[keyAt]! - start) return undefined
    if (entry.replyStart - entry.start !== end - start) return undefined
    const stored = entry.bytes
    const shift = entry.start - start
    for (let at = start; at < end; at++) if (stored[at + shift] !== bytes[at]) return undefined
    return entry
  }

  /** Adds a placeholder, which replaces any entry for the same request. With `readsFields`, the arguments after the key are fields. */
  reserve(
    subscription: Subscription,
    variant: number,
    args: Args,
    keyAt: number,
    lastAt: number,
    readsFields = false,
  ): Entry {
    const { bytes } = args
    const start = args.starts[keyAt]!
    const end = args.ends[lastAt]!
    const entry = new Entry(subscription)
    entry.variant = variant
    entry.keyLength = args.length(keyAt)
    entry.hash = this.hashOf(variant, args, keyAt, lastAt)
    entry.keyHash = hashOf(this.#secret, bytes, start, start + entry.keyLength)
    const replaced = this.#byRequest.get(entry.hash)
    if (replaced !== undefined) this.#delete(replaced)
    if (readsFields) this.#indexFields(entry, args)
    this.#allocate(entry, bytes, start, end, 0)
    entry.generation = this.#generation
    entry.next = this.#byKey.get(entry.keyHash) ?? null
    if (entry.next !== null) entry.next.previous = entry
    this.#byKey.set(entry.keyHash, entry)
    this.#byRequest.set(entry.hash, entry)
    this.evictExcess()
    return entry
  }

  /** Does nothing if the placeholder has been removed or filled in the meantime. */
  fill(entry: Entry, reply: Buffer, start: number, end: number, expiry: Expiry | null): void {
    if (!this.has(entry) || entry.isFilled || end - start > this.limits.bytesMax * REPLY_SHARE_MAX) return
    const placeholderRef = entry.ref
    this.bytes -= this.#sizeOf(entry)
    entry.expiry = expiry
    this.#allocate(entry, entry.bytes, entry.start, entry.replyStart, end - start)
    copyBytes(reply, start, end, entry.bytes, entry.replyStart)
    if (placeholderRef !== 0) this.#arena!.free(placeholderRef)
    this.filledCount++
    this.evictExcess()
  }

  /** Removes the entries that depend on the whole key. Like the next two methods, it covers every database. */
  invalidateKey(key: Buffer, start: number, end: number): void {
    this.#invalidateChain(hashOf(this.#secret, key, start, end))
  }

  invalidateAllFields(key: Buffer, start: number, end: number): void {
    this.#invalidateChain(allFieldsHashOf(hashOf(this.#secret, key, start, end)))
  }

  invalidateField(bytes: Buffer, keyStart: number, keyEnd: number, start: number, end: number): void {
    this.counters.invalidations++
    const keyHash = hashOf(this.#secret, bytes, keyStart, keyEnd)
    const known = this.#byField.get(fieldHashOf(this.#secret, keyHash, bytes, start, end))
    if (known !== undefined)
      for (const entry of known instanceof Set ? [...known] : [known]) this.remove(entry)
  }

  #invalidateChain(keyHash: number): void {
    this.counters.invalidations++
    let entry = this.#byKey.get(keyHash) ?? null
    while (entry !== null) {
      const { next } = entry
      this.remove(entry)
      entry = next
    }
  }

  remove(entry: Entry): void {
    if (!this.has(entry)) return
    this.removals.add(entry.hash, 'invalidated')
    this.#delete(entry)
  }

  clear(): void {
    this.#generation++
    this.#byRequest.clear()
    this.#byKey.clear()
    this.#byField.clear()
    this.#arena?.reset()
    this.bytes = this.filledCount = 0
  }

  /** Like `clear`, but also gives up the memory that is kept for reuse. */
  release(): void {
    this.clear()
    this.#arena = null
  }

  evictExcess(): void {
    let chances = SECOND_CHANCES_MAX
    while (this.bytes > Math.min(this.limits.bytesMax, this.limits.budgetBytes) || this.#isFragmented()) {
      const entry = this.#byRequest.get(this.#byRequest.nextToEvict())!
      if (entry.wasHit && chances-- > 0) {
        entry.wasHit = false
        this.#byRequest.delete(entry.hash)
        this.#byRequest.set(entry.hash, entry)
      } else {
        this.counters.evictions++
        this.removals.add(entry.hash, 'evicted')
        this.#delete(entry)
      }
    }
  }

  /** When reply sizes shift, a few hot entries can pin many pages. Each size class is allowed one partial page. */
  #isFragmented(): boolean {
    return this.#arena !== null && (this.#arena.pagesInUse - CLASS_COUNT) * PAGE_BYTES > this.limits.bytesMax
  }

  #indexFields(entry: Entry, { bytes, count, ends, starts }: Args): void {
    const hashes = new Set<number>()
    for (let at = 2; at < count; at++)
      hashes.add(fieldHashOf(this.#secret, entry.keyHash, bytes, starts[at]!, ends[at]!))
    entry.fieldHashes = [...hashes]
    entry.keyHash = allFieldsHashOf(entry.keyHash)
    for (const hash of hashes) {
      const known = this.#byField.get(hash)
      if (known instanceof Set) known.add(entry)
      else this.#byField.set(hash, known === undefined ? entry : new Set([known, entry]))
    }
  }

  /** Gives the entry new memory, and copies its arguments there. */
  #allocate(entry: Entry, args: Buffer, start: number, end: number, replyBytes: number): void {
    const length = end - start + replyBytes
    if (length > CELL_BYTES_MAX) {
      entry.ref = entry.start = 0
      entry.bytes = Buffer.allocUnsafeSlow(length)
    } else {
      this.#arena ??= new Arena()
      entry.ref = this.#arena.allocate(Math.max(1, length))
      entry.bytes = this.#arena.bytes[entry.ref >>> SEGMENT_SHIFT]!
      entry.start = (entry.ref & SEGMENT_MASK) * UNIT_BYTES
    }
    entry.replyStart = entry.start + end - start
    entry.end = entry.start + length
    copyBytes(args, start, end, entry.bytes, entry.start)
    this.bytes += this.#sizeOf(entry)
  }

  #sizeOf({ bytes, expiry, fieldHashes, ref }: Entry): number {
    const storedBytes = ref === 0 ? bytes.length : this.#arena!.capacityOf(ref)
    return ENTRY_BYTES + storedBytes + fieldHashes.length * FIELD_BYTES + (expiry === null ? 0 : EXPIRY_BYTES)
  }

  #delete(entry: Entry): void {
    const { keyHash, next, previous } = entry
    if (next !== null) next.previous = previous
    if (previous !== null) previous.next = next
    else if (next !== null) this.#byKey.set(keyHash, next)
    else this.#byKey.delete(keyHash)
    for (const hash of entry.fieldHashes) {
      const known = this.#byField.get(hash)
      if (known instanceof Set && known.size > 1) known.delete(entry)
      else this.#byField.delete(hash)
    }
    this.#byRequest.delete(entry.hash)
    this.bytes -= this.#sizeOf(entry)
    if (entry.isFilled) this.filledCount--
    if (entry.ref !== 0) this.#arena!.free(entry.ref)
    entry.generation = REMOVED
    entry.previous = entry.next = null
    entry.bytes = NOTHING
  }
}
