/**
 * Its scope is one slot, or all slots in single-primary mode. Nearly every write commits before its key is looked up
 * here, so a tail stores the raw bytes of recent batches and decodes key names lazily.
 */
import { assertionFailed } from '../../assertion.ts'
import { EffectReader } from '../writes/effect-reader.ts'

/** Larger batches are not copied. Their key names are decoded immediately instead. */
const COPY_BYTES_MAX = 256 * 1024

/** One batch's effects in this scope. */
export interface Writes {
  /** Must come from `copyIfSmall`. */
  readonly bytes: Buffer
  /** Offset of each effect in `bytes`. */
  readonly starts: readonly number[]
  readonly last: number
}

export function copyIfSmall(effects: Buffer): Buffer {
  return effects.length > COPY_BYTES_MAX ? effects : Buffer.from(effects)
}

export class Tail {
  readonly scope: number
  readonly term: number
  /** Writes up to this version are committed and no longer part of the tail. */
  committed: number
  /** This node has all writes of the tail up to this version. */
  last = 0
  /** Primary only: the version of the last multi-key write, and the last version sent. */
  lastAtomic = 0
  lastSent = 0
  /** Ticks since the last write. */
  idleTicks = 0
  /** Another owner has a tail of a later term. */
  isOutdated = false
  /** This tail's contribution to `Tails.keyCount`. */
  counted = 0
  #keys: Map<string, number> | null = null
  readonly #unread: Writes[] = []
  #unreadCount = 0
  /** Batches up to this version were present at the last call to `age`. */
  #oldUpTo = 0

  constructor(scope: number, term: number, committed: number) {
    this.scope = scope
    this.term = term
    this.committed = committed
  }

  /** Upper bound on the number of keys. */
  get size(): number {
    return (this.#keys?.size ?? 0) + this.#unreadCount
  }

  /** Maps each key name (peer-port.ts) to the version of its last write. */
  get keys(): ReadonlyMap<string, number> {
    this.compact()
    return this.#keys!
  }

  add(writes: Writes): void {
    this.last = Math.max(this.last, writes.last)
    this.idleTicks = 0
    this.#unread.push(writes)
    this.#unreadCount += writes.starts.length
    if (writes.bytes.length > COPY_BYTES_MAX) this.compact()
  }

  /** Age is tracked per batch: under load a tail never closes, even though its batches commit quickly. */
  get hasOldBatch(): boolean {
    return this.#unread.length > 0 && this.#unread[0]!.last <= this.#oldUpTo
  }

  /** Marks all current batches as old. */
  age(): void {
    this.#oldUpTo = this.last
  }

  /** Decodes the key names and releases the batches. */
  compact(): void {
    const keys = (this.#keys ??= new Map<string, number>())
    this.#unreadCount = 0
    for (const { bytes, last, starts } of this.#unread.splice(0)) {
      const effect = new EffectReader(bytes, bytes.length)
      for (const start of starts) {
        effect.readAt(start)
        const version = Math.min(effect.version, last)
        if (version > (keys.get(effect.name) ?? this.committed)) keys.set(effect.name, version)
      }
    }
  }

  commit(upTo: number): void {
    if (!(upTo >= this.committed)) assertionFailed('The committed version must never decrease.', { upTo })
    this.committed = upTo
    const unread = this.#unread
    while (unread.length > 0 && unread[0]!.last <= upTo) this.#unreadCount -= unread.shift()!.starts.length
    const keys = this.#keys
    if (keys !== null && keys.size > 0)
      for (const [name, version] of keys) if (version <= upTo) keys.delete(name)
  }
}
