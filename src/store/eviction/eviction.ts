/**
 * Keeps memory usage under maxmemory by evicting entries according to the policy. candidates.ts chooses them.
 *
 * An eviction is replicated as a delete. In a mesh, only a slot's primary evicts
 * its keys; otherwise the owners would diverge. A node therefore samples all keys it holds and, if another node is the
 * slot's primary, asks that node to evict (`remote`). A primary also stays within the memory of its replicas (`limitTo`).
 */
import { ByteWriter } from '../byte-writer.ts'
import type { EffectLog } from '../effects/effect-log.ts'
import type { Keyspace } from '../keyspace.ts'
import { lfuTouched, lruClock } from './access.ts'
import { Candidates } from './candidates.ts'
import { type KeyMatcher, ProtectedKeys } from './protected-keys.ts'
import { SlotSampler } from './slot-sampler.ts'

const EVICTIONS_PER_CALL_MAX = 64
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
  readonly #candidates: Candidates
  /** Samples all keys on this node, regardless of their primary. */
  readonly #heldSlots: SlotSampler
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
  /** The policy that `#candidates` was last told of. */
  #policy = ''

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
    this.#candidates = new Candidates(space, this.settings, random32, (slot) => this.#isEvictableSlot(slot))
    this.#heldSlots = new SlotSampler((slot) => this.#candidates.eligibleCountIn(slot))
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

  /** Exempts the matching keys from eviction, or none if `patterns` is null. */
  protect(patterns: KeyMatcher | null): void {
    const space = this.#space
    space.protectedKeys = patterns && new ProtectedKeys(space.entries, space.index, patterns)
    this.#candidates.onSlotsChanged()
    this.#heldSlots.invalidate()
    this.#toleratedBytes = Number.POSITIVE_INFINITY
    this.#backoffUntilMs = 0
  }

  /** `maxmemory`, or Infinity if there is none. */
  get limitBytes(): number {
    return this.settings.maxmemoryBytes || Number.POSITIVE_INFINITY
  }

  isOverLimit(): boolean {
    return this.#space.usedBytes() > this.limitBytes
  }

  /**
   * True when usage is so far above maxmemory that the node refuses more replicated keys, which it cannot evict itself. Deleted
   * collections are freed first, as far as necessary.
   */
  isOverCeiling(): boolean {
    return !this.tryFreeDeleted(this.limitBytes * CEILING_RATIO)
  }

  /**
   * Frees deleted collections until usage is at most `bytes`, so that they never cause a write to be refused. Returns false if
   * that is not enough.
   */
  tryFreeDeleted(bytes: number): boolean {
    const space = this.#space
    while (space.usedBytes() > bytes) if (!space.entries.large.lazyFree.step()) return false
    return true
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
      if (!this.#freeLocally()) break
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

  /** Whether there may be keys for which `isEvictable` is false. */
  get keepsSomeKeys(): boolean {
    return this.#candidates.isVolatileOnly || this.#space.protectedKeys !== null
  }

  /** Whether an evicting policy may choose this entry, whichever node is its primary. */
  isEvictable(ref: number): boolean {
    return this.#candidates.isEligible(ref)
  }

  /** Whether this node is the primary of a key that it may evict. */
  get canEvict(): boolean {
    return this.mayEvict && this.#hasCandidates() && this.#candidates.hasAny()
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
    if (!this.mayEvict) return this.tryFreeDeleted(this.#targetBytes())
    this.#stopOvershoot()
    if (this.remote !== null && this.#space.usedBytes() > this.#targetBytes() * TOLERATED_RATIO)
      for (let done = 0; done < URGENT_EVICTIONS && this.#freeLocally(); done++);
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
    while (space.usedBytes() > bytesMax && this.#freeLocally());
    this.#toleratedBytes = space.usedBytes()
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
      const bytes = this.#space.entries.bytesOf(this.#space.index.sample(slot, this.#random32()))
      if (remote.request(slot, Math.min(bytes, excessBytes))) return true
    }
    return this.#evictOne()
  }

  #restrictToSlots(slots: Uint8Array | null): void {
    if (slots === this.#slotMask) return
    this.#slotMask = slots
    this.#candidates.onSlotsChanged()
  }

  #applyPolicy(policy: string): void {
    this.#policy = policy
    this.#candidates.usePolicy(policy)
  }

  /** True if there may be entries to evict. Checked first: full memory with nothing to evict must fail writes cheaply. */
  #hasCandidates(): boolean {
    return this.#candidates.eligibleCount > 0
  }

  #isEvictableSlot(slot: number): boolean {
    const served = this.#servedSlots()
    return (served === null || served[slot] === 1) && (this.#slotMask === null || this.#slotMask[slot] === 1)
  }

  /** Frees a part of a deleted collection, or else evicts a key of this node. Returns false if it can do neither. */
  #freeLocally(): boolean {
    return this.#space.entries.large.lazyFree.step() || this.#evictOne()
  }

  #evictOne(): boolean {
    const { nowMs } = this.#space
    if (
      !this.#hasCandidates() ||
      (nowMs < this.#backoffUntilMs && nowMs >= this.#backoffUntilMs - EMPTY_BACKOFF_MS)
    )
      return false
    const ref = this.#candidates.takeBest()
    if (ref === 0) this.#backoffUntilMs = nowMs + EMPTY_BACKOFF_MS
    else this.#evict(ref)
    return ref !== 0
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
}

function withOvershoot(limitBytes: number): number {
  return Math.max(limitBytes * TOLERATED_RATIO, limitBytes + OVERSHOOT_BYTES_MIN)
}
