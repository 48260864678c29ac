/**
 * A view of the store in which the changes of a sync are buffered at first. The store stays untouched, but comparisons and base
 * checks already see the changes. After `apply`, changes go directly to the store.
 */
import type { Range, SlotSet } from '../slot-set.ts'
import {
  ABSENT,
  type Chunk,
  type Effect,
  type Image,
  isInRange,
  isSameVersion,
  type Key,
  type Payload,
  type Store,
  slotAt,
  type Version,
} from '../store.ts'

/** Approximate memory of one buffered change, without its name and value. */
const CHANGE_BYTES = 96

export class BufferedCopy {
  /** Without the batches that the effects refer to. */
  bytes = 0
  readonly #store: Store
  readonly #slots: SlotSet
  /** Null once they have been applied. */
  #changes: (() => void)[] | null = []
  readonly #versions = new Map<Key, Version>()
  /** The keys of `#versions`, so that comparing a range does not scan all of them. */
  readonly #keysBySlot = new Map<number, Key[]>()
  #flushes: Extract<Effect, { kind: 'flush' }>[] = []

  constructor(store: Store, slots: SlotSet) {
    this.#store = store
    this.#slots = slots
  }

  get isBuffering(): boolean {
    return this.#changes !== null
  }

  get hasBufferedChanges(): boolean {
    return (this.#changes?.length ?? 0) > 0
  }

  apply(): void {
    for (const change of this.#changes ?? []) change()
    this.#changes = null
    this.#versions.clear()
    this.#keysBySlot.clear()
    this.#flushes = []
    this.bytes = 0
  }

  versionOf(key: Key): Version {
    const buffered = this.#versions.get(key)
    if (buffered !== undefined) return buffered
    return this.#flushes.some((flush) => flush.removes(key)) ? ABSENT : this.#store.versionOf(key)
  }

  keysIn(range: Range): Key[] {
    const keys = new Set([...this.#store.keysIn(range), ...this.#changedKeysIn(range)])
    return [...keys].filter((key) => !isSameVersion(this.versionOf(key), ABSENT))
  }

  /** The digest of a range with buffered changes is unknown, so it counts as differing, and is compared by names in the end. */
  compare(range: Range, digest: number): 'equal' | 'empty' | 'differs' {
    if (this.#flushes.length > 0 || this.#changedKeysIn(range).length > 0) return 'differs'
    const summary = this.#store.summarize(range)
    if (summary.digest === digest) return 'equal'
    return summary.keyCount === 0 ? 'empty' : 'differs'
  }

  applyEffect(effect: Effect): void {
    const change = (): void => void this.#store.applyEffect(effect, this.#slots)
    if (effect.kind === 'key') return this.#change(effect.key, effect.version, change)
    if (this.#changes === null) return change()
    this.#changes.push(change)
    this.#flushes.push(effect)
    for (const key of this.#versions.keys()) if (effect.removes(key)) this.#versions.set(key, ABSENT)
  }

  /** Applies a batch of a `slices` frame. Returns false unless all of its effects continue the value of this key. */
  extend(key: Key, batch: Payload): boolean {
    if (this.isBuffering) this.bytes += batch.length
    let hasEffects = false
    for (const effect of this.#store.effectsOf(batch)) {
      if (effect.kind !== 'key' || effect.key !== key) return false
      const { base } = effect
      if (base !== null && (base.key !== key || !isSameVersion(this.versionOf(key), base.version)))
        return false
      if (this.isBuffering) this.applyEffect(effect)
      else if (!this.#store.applyEffect(effect, this.#slots)) return false
      hasEffects = true
    }
    return hasEffects
  }

  install(image: Image): void {
    if (this.isBuffering) this.bytes += image.bytes.length
    this.#change(image.key, image.version, () => this.#store.install(image))
  }

  installChunk(chunk: Chunk): void {
    if (!this.isBuffering) return this.#store.installChunk(chunk)
    this.bytes += chunk.bytes.length
    for (const effect of this.#store.effectsOf(chunk.bytes)) this.applyEffect(effect)
  }

  remove(key: Key): void {
    this.#change(key, ABSENT, () => this.#store.remove(key))
  }

  #change(key: Key, version: Version, change: () => void): void {
    if (this.#changes === null) return change()
    this.#changes.push(change)
    if (!this.#versions.has(key)) {
      const slot = slotAt(this.#store.pointOf(key))
      this.#keysBySlot.getOrInsert(slot, []).push(key)
    }
    this.#versions.set(key, version)
    this.bytes += CHANGE_BYTES + key.length
  }

  #changedKeysIn(range: Range): Key[] {
    if (this.#versions.size === 0) return []
    const keys: Key[][] = []
    for (let slot = slotAt(range.start); slot <= slotAt(range.end - 1); slot++)
      keys.push(this.#keysBySlot.get(slot) ?? [])
    return keys.flat().filter((key) => isInRange(this.#store.pointOf(key), range))
  }
}
