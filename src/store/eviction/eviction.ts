/**
 * Keeps memory usage under maxmemory by evicting entries according to the policy. As in Redis, each round samples a few
 * random entries and keeps the best candidates in a small pool across rounds.
 *
 * An eviction is replicated as a delete. In a mesh, only a slot's primary evicts
 * its keys; otherwise the owners would diverge. A node therefore samples all keys it holds and, if another node is the
 * slot's primary, asks that node to evict (`remote`). A primary also stays within the memory of its replicas (`limitTo`).
 */
import { ByteWriter } from '../byte-writer.ts'
import type { EffectLog } from '../effects/effect-log.ts'
import { hashOf } from '../index/hash-slot.ts'
import type { Keyspace } from '../keyspace.ts'
import { idleSeconds, lfuCounter, lfuTouched, lruClock } from './access.ts'
import { SlotSampler } from './slot-sampler.ts'

const EVICTIONS_PER_CALL_MAX = 64
const SAMPLING_ROUNDS_MAX = 8
/** The upper bound of `maxmemory-samples`. */
const SAMPLES_MAX = 64
const VOLATILE_TRIES = 16
/** Hard limit, as a multiple of maxmemory, up to which a node accepts replicated keys from other primaries. */
const CEILING_RATIO = 1.25
/** A full cache stays within this multiple of its limit. Above it, a write evicts local keys instead of waiting for other primaries. */
export const TOLERATED_RATIO = 1.1
const URGENT_EVICTIONS = 2
/** Usage may exceed a small maxmemory by this much before eviction blocks clients. */
const OVERSHOOT_BYTES_MIN = 8 * 2 ** 20
/** After sampling this many slots whose primaries cannot evict, fall back to local eviction. */
const DRAWS_MAX = 16
/** Caps the work per remote eviction request, which blocks clients. The requester retries if it needs more. */
const EVICTIONS_PER_REQUEST_MAX = 128
/** Backoff after finding nothing to evict. */
const EMPTY_BACKOFF_MS = 100
/** Batch size when scanning for an entry with an expiry. */
const VOLATILE_WALK_COUNT = 256

export interface EvictionSettings {
  maxmemoryBytes: number
  policy: string
  samples: number
  lfuLogFactor: number
  lfuDecayMinutes: number
}

/** Eviction of keys that this node holds but whose primary is another node. */
export interface RemoteEvictor {
  /** Bytes that other primaries were asked to free and that are still in use here. */
  readonly pendingBytes: number
  /** False if the slot's primary cannot be reached or has nothing to evict. */
  request(slot: number, bytes: number): boolean
}

export class Eviction {
  readonly settings: EvictionSettings = {
    maxmemoryBytes: 0,
    policy: 'noeviction',
    samples: 5,
    lfuLogFactor: 10,
    lfuDecayMinutes: 1,
  }
  /** Null if this node may evict every key it holds. */
  remote: RemoteEvictor | null = null
  readonly #space: Keyspace
  readonly #effects: EffectLog
  readonly #random32: () => number
  readonly #pool = new EvictionPool()
  readonly #samples = {
    slots: new Int32Array(SAMPLES_MAX),
    refs: new Uint32Array(SAMPLES_MAX),
    scores: new Float64Array(SAMPLES_MAX),
  }
  readonly #allSlots: SlotSampler
  readonly #volatileSlots: SlotSampler
  /** Samples all keys on this node, regardless of their primary. */
  readonly #heldSlots: SlotSampler
  readonly #walked: number[] = []
  /** The key of the entry being evicted, whose bytes are freed before the effect is recorded. */
  readonly #evictedKey = new ByteWriter()
  /** Returns a mask of the slots this node is primary for, or null for all slots. */
  readonly #servedSlots: () => Uint8Array | null
  /** Restricts eviction to the slots of the requesting owner. Null if unrestricted. */
  #slotMask: Uint8Array | null = null
  /** The limit at the last `refresh`, and the usage after the last `#stopOvershoot`. */
  #maxmemoryBytes = 0
  #toleratedBytes = Number.POSITIVE_INFINITY
  /** See `limitTo`. */
  #replicaLimitBytes = Number.POSITIVE_INFINITY
  /** Wall time at which to search again after finding nothing to evict. */
  #backoffUntilMs = 0
  /** The parsed policy: its ranking criterion, and whether it evicts only entries with an expiry. */
  #policy = ''
  #criterion = ''
  #isVolatileOnly = false

  constructor(
    space: Keyspace,
    effects: EffectLog,
    random32: () => number,
    servedSlots: () => Uint8Array | null = () => null,
  ) {
    this.#space = space
    this.#effects = effects
    this.#random32 = random32
    this.#servedSlots = servedSlots
    this.#allSlots = new SlotSampler((slot) => (this.#isEvictableSlot(slot) ? space.index.countOf(slot) : 0))
    this.#volatileSlots = new SlotSampler((slot) =>
      this.#isEvictableSlot(slot) ? space.expiries.perSlot[slot]! : 0,
    )
    this.#heldSlots = new SlotSampler((slot) =>
      this.#isVolatileOnly ? space.expiries.perSlot[slot]! : space.index.countOf(slot),
    )
  }

  /** Call after settings changed and once a second: sets the access word that lookups stamp into entries. */
  refresh(nowMs: number): void {
    const space = this.#space
    space.accessClock = lruClock(nowMs)
    const { policy, lfuDecayMinutes, lfuLogFactor } = this.settings
    if (policy !== this.#policy) this.#applyPolicy(policy)
    if (this.settings.maxmemoryBytes !== this.#maxmemoryBytes || !this.mayEvict)
      this.#toleratedBytes = Number.POSITIVE_INFINITY
    this.#maxmemoryBytes = this.settings.maxmemoryBytes
    if (!policy.endsWith('lfu')) space.nextLfuState = null
    else if (space.nextLfuState === null) {
      space.nextLfuState = (access) =>
        lfuTouched(
          access,
          space.nowMs,
          this.settings.lfuDecayMinutes,
          this.settings.lfuLogFactor,
          this.#random32(),
        )
    }
    if (lfuDecayMinutes < 0 || lfuLogFactor < 0) throw new Error('eviction: negative LFU settings')
  }

  isOverLimit(): boolean {
    return this.#isOver(1)
  }

  /** True when usage is so far above maxmemory that the node refuses more replicated keys, which it cannot evict itself. */
  isOverCeiling(): boolean {
    return this.#isOver(CEILING_RATIO)
  }

  /**
   * Evicts about `bytes` on behalf of a replica that is low on memory. `slots` is a mask of its slots, or null for all.
   * Returns the bytes freed, or 0 if there is nothing to evict.
   */
  evictFor(slots: Uint8Array | null, bytes: number): number {
    if (!this.mayEvict) return 0
    this.#restrictToSlots(slots)
    const usedBefore = this.#space.usedBytes()
    let freed = 0
    for (let done = 0; freed < bytes && done < EVICTIONS_PER_REQUEST_MAX; done++) {
      if (!this.#space.entries.large.lazyFree.step() && !this.#evictOne()) break
      freed = usedBefore - this.#space.usedBytes()
    }
    this.#restrictToSlots(null)
    return Math.max(0, freed)
  }

  /** Makes this node evict above `bytes` although it has more memory, because a replica has less. Infinity ends that. */
  limitTo(bytes: number): void {
    if (bytes !== this.#replicaLimitBytes) this.#toleratedBytes = Number.POSITIVE_INFINITY
    this.#replicaLimitBytes = bytes
  }

  /** Whether a write must call `makeRoom` first. */
  get isNeeded(): boolean {
    return this.#space.usedBytes() > this.#targetBytes()
  }

  /** The usage above which keys are evicted. */
  #targetBytes(): number {
    return Math.min(this.settings.maxmemoryBytes || Number.POSITIVE_INFINITY, this.#replicaLimitBytes)
  }

  /** Returns false if this node is still full. A replica that is still full reports that itself. */
  makeRoom(): boolean {
    return !this.isNeeded || this.reclaimMemory() || !this.isOverLimit() || this.#canEvictLater()
  }

  /** Eviction is disabled during an import, which must fail rather than lose keys when the mesh is full. */
  get mayEvict(): boolean {
    if (this.settings.policy !== this.#policy) this.#applyPolicy(this.settings.policy)
    return this.#policy !== 'noeviction' && !this.#space.isExpirySuspended
  }

  get isVolatileOnly(): boolean {
    return this.#isVolatileOnly
  }

  /** Whether this node is the primary of a key that it may evict. */
  get canEvict(): boolean {
    return this.mayEvict && this.#hasCandidates() && this.#drawSlot() !== -1
  }

  /**
   * A full cache is slightly over its limit most of the time, and nobody can evict during a failover or while the link to the
   * primary is down. That must not make writes fail, as long as the excess is small.
   */
  #canEvictLater(): boolean {
    const isExcessSmall = this.#space.usedBytes() <= withOvershoot(this.settings.maxmemoryBytes)
    return this.remote !== null && isExcessSmall && this.mayEvict && this.#hasCandidates()
  }

  /**
   * Evicts entries, and asks other primaries to evict theirs, until usage is within the limit or `evictionsMax` is
   * reached. Returns false if memory is full and nothing can be evicted.
   */
  reclaimMemory(evictionsMax = EVICTIONS_PER_CALL_MAX): boolean {
    if (!this.mayEvict) return this.#freeDeleted()
    this.#stopOvershoot()
    if (this.remote !== null && this.#space.usedBytes() > this.#targetBytes() * TOLERATED_RATIO)
      for (let done = 0; done < URGENT_EVICTIONS && this.#evictOne(); done++);
    for (let done = 0; done < evictionsMax; done++) {
      const excessBytes = this.#excessBytes()
      if (excessBytes <= 0) break
      // Reclaim already deleted collections first.
      if (this.#space.entries.large.lazyFree.step()) continue
      if (!this.#evictAnywhere(excessBytes)) return false
    }
    return true
  }

  /**
   * One large value displaces thousands of small keys, so a fixed number of evictions per write cannot keep up. Well above
   * the limit, all growth since the last call is therefore evicted at once. An excess that results from a change of the
   * settings is still worked off in the background.
   */
  #stopOvershoot(): void {
    const space = this.#space
    const bytesMax = Math.max(withOvershoot(this.#targetBytes()), this.#toleratedBytes)
    while (space.usedBytes() > bytesMax && (space.entries.large.lazyFree.step() || this.#evictOne()));
    this.#toleratedBytes = space.usedBytes()
  }

  /**
   * Frees deleted collections until usage is within the limit, so they never cause a write to be refused. Returns false
   * if memory is still full.
   */
  #freeDeleted(): boolean {
    const { lazyFree } = this.#space.entries.large
    while (lazyFree.step()) if (!this.isOverLimit()) return true
    return false
  }

  #isOver(ratio: number): boolean {
    const limit = this.settings.maxmemoryBytes
    return limit !== 0 && this.#space.usedBytes() > limit * ratio
  }

  /** Bytes above the limit that remain once other primaries have freed what they were asked to. */
  #excessBytes(): number {
    return this.#space.usedBytes() - (this.remote?.pendingBytes ?? 0) - this.#targetBytes()
  }

  /** Evicts one entry, locally or at its primary. Slots are chosen in proportion to the number of keys held here. */
  #evictAnywhere(excessBytes: number): boolean {
    const { remote } = this
    if (remote === null) return this.#evictOne()
    for (let draws = 0; draws < DRAWS_MAX; draws++) {
      const slot = this.#heldSlots.draw(this.#random32)
      if (slot === -1) return false
      if (this.#isEvictableSlot(slot)) return this.#evictOne()
      const bytes = this.#space.entries.bytesOf(this.#sample(slot))
      if (remote.request(slot, Math.min(bytes, excessBytes))) return true
    }
    return this.#evictOne()
  }

  #restrictToSlots(slots: Uint8Array | null): void {
    if (slots === this.#slotMask) return
    this.#slotMask = slots
    this.#allSlots.invalidate()
    this.#volatileSlots.invalidate()
  }

  /** Scores of different policies are not comparable, so the pool is cleared. */
  #applyPolicy(policy: string): void {
    this.#policy = policy
    this.#criterion = policy.slice(policy.indexOf('-') + 1)
    this.#isVolatileOnly = policy.startsWith('volatile')
    this.#pool.clear()
  }

  /** True if there may be entries to evict. Checked first: full memory with nothing to evict must fail writes cheaply. */
  #hasCandidates(): boolean {
    const counts = this.#isVolatileOnly ? this.#space.expiries.perDatabase : this.#space.keyCount
    for (let database = 0; database < counts.length; database++) if (counts[database] !== 0) return true
    return false
  }

  #isEvictableSlot(slot: number): boolean {
    const served = this.#servedSlots()
    return (served === null || served[slot] === 1) && (this.#slotMask === null || this.#slotMask[slot] === 1)
  }

  #evictOne(): boolean {
    const { nowMs } = this.#space
    if (
      !this.#hasCandidates() ||
      (nowMs < this.#backoffUntilMs && nowMs >= this.#backoffUntilMs - EMPTY_BACKOFF_MS)
    )
      return false
    if (this.#criterion === 'random') {
      const slot = this.#drawSlot()
      if (slot === -1) return false
      this.#evict(this.#sample(slot))
      return true
    }
    for (let round = 0; round < SAMPLING_ROUNDS_MAX; round++) {
      if (!this.#fillPool()) return false
      const ref = this.#takeBest()
      if (ref === 0) continue
      this.#evict(ref)
      return true
    }
    return false
  }

  /** The best candidate that is still valid, or 0. */
  #takeBest(): number {
    const { index, entries } = this.#space
    const pool = this.#pool
    while (pool.count > 0) {
      const at = --pool.count
      const ref = pool.refs[at]!
      const slot = pool.slots[at]!
      if (!this.#isEvictableSlot(slot) || !index.has(slot, pool.hashes[at]!, ref)) continue
      if (!this.#isVolatileOnly || entries.expiryOf(ref) !== 0) return ref
    }
    return 0
  }

  #evict(ref: number): void {
    const entries = this.#space.entries
    if (!this.#effects.isOn) {
      this.#space.evict(ref)
      return
    }
    const database = entries.databaseOf(ref)
    const start = entries.keyStart(ref)
    const key = this.#evictedKey
    key.raw(entries.keyBuffer(ref), start, start + entries.keyLength(ref))
    this.#space.evict(ref)
    this.#effects.remove(database, key.bytes, 0, key.length)
    key.clear()
  }

  /**
   * Returns false if there is nothing to evict. A sample misses the CPU cache twice, in the index and at the entry. Each step
   * therefore runs for all samples before the next, which lets the processor wait for several misses at once.
   */
  #fillPool(): boolean {
    const { entries, secret } = this.#space
    const { samples } = this.settings
    const { slots, refs, scores } = this.#samples
    for (let i = 0; i < samples; i++) {
      slots[i] = this.#drawSlot()
      if (slots[i] === -1) return false
    }
    for (let i = 0; i < samples; i++) refs[i] = this.#sample(slots[i]!)
    for (let i = 0; i < samples; i++) scores[i] = this.#scoreOf(refs[i]!)
    for (let i = 0; i < samples; i++) {
      const ref = refs[i]!
      const score = scores[i]!
      if (!this.#pool.accepts(score)) continue
      const start = entries.keyStart(ref)
      const hash = hashOf(secret, entries.keyBuffer(ref), start, start + entries.keyLength(ref))
      this.#pool.add(slots[i]!, hash, ref, score)
    }
    return true
  }

  /** Higher = evicted sooner. */
  #scoreOf(ref: number): number {
    const space = this.#space
    if (this.#criterion === 'ttl') return -space.entries.expiryOf(ref)
    const access = space.entries.accessOf(ref)
    if (this.#criterion === 'lru') return idleSeconds(access, space.accessClock)
    return 255 - lfuCounter(access, space.nowMs, this.settings.lfuDecayMinutes)
  }

  /** A slot with entries that may be evicted, each entry with the same chance; -1 if there is none. */
  #drawSlot(): number {
    const slot = (this.#isVolatileOnly ? this.#volatileSlots : this.#allSlots).draw(this.#random32)
    if (slot === -1) this.#backoffUntilMs = this.#space.nowMs + EMPTY_BACKOFF_MS
    return slot
  }

  /** A random evictable entry of a slot that has one. */
  #sample(slot: number): number {
    const { index, entries } = this.#space
    if (!this.#isVolatileOnly) return index.sample(slot, this.#random32())
    for (let tries = 0; tries < VOLATILE_TRIES; tries++) {
      const ref = index.sample(slot, this.#random32())
      if (entries.expiryOf(ref) !== 0) return ref
    }
    // Few entries in this slot have an expiry. Take the first one after a random hash, wrapping around at the end.
    for (let from = this.#random32() >>> 0; ;) {
      this.#walked.length = 0
      from = index.walk(slot, from, VOLATILE_WALK_COUNT, this.#walked)
      for (const ref of this.#walked) if (entries.expiryOf(ref) !== 0) return ref
    }
  }
}

const POOL_SIZE = 16

/**
 * The best eviction candidates so far, kept across sampling rounds as in Redis. A candidate is identified by slot, hash
 * and ref, so no key is copied, and is valid while the index holds exactly that pair. An entry that moved drops out: it
 * was either written to, or defragmented and will be sampled again. Does not allocate after construction.
 */
class EvictionPool {
  /** The first `count` elements are in use, lowest score first; the highest score is evicted first. */
  count = 0
  readonly slots = new Uint16Array(POOL_SIZE)
  readonly hashes = new Int32Array(POOL_SIZE)
  readonly refs = new Uint32Array(POOL_SIZE)
  readonly #scores = new Float64Array(POOL_SIZE)

  /** True if a candidate with this score would be kept. */
  accepts(score: number): boolean {
    return this.count < POOL_SIZE || score > this.#scores[0]!
  }

  /** Inserts a candidate in score order; a full pool drops the one with the lowest score. */
  add(slot: number, hash: number, ref: number, score: number): void {
    for (let i = 0; i < this.count; i++) {
      if (this.refs[i] === ref && this.hashes[i] === hash && this.slots[i] === slot) return
    }
    let at = 0
    while (at < this.count && this.#scores[at]! <= score) at++
    if (this.count === POOL_SIZE) {
      at--
      for (let i = 0; i < at; i++) this.#copy(i + 1, i)
    } else {
      for (let i = this.count; i > at; i--) this.#copy(i - 1, i)
      this.count++
    }
    this.slots[at] = slot
    this.hashes[at] = hash
    this.refs[at] = ref
    this.#scores[at] = score
  }

  clear(): void {
    this.count = 0
  }

  #copy(from: number, to: number): void {
    this.slots[to] = this.slots[from]!
    this.hashes[to] = this.hashes[from]!
    this.refs[to] = this.refs[from]!
    this.#scores[to] = this.#scores[from]!
  }
}

function withOvershoot(limitBytes: number): number {
  return Math.max(limitBytes * TOLERATED_RATIO, limitBytes + OVERSHOOT_BYTES_MIN)
}
