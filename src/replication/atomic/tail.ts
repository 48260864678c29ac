/**
 * Tail [Machine]: the keys of the uncommitted writes of one scope (tails.ts). Nearly every write is committed before anybody asks
 * for its key. So a tail keeps the bytes of its latest batches, and makes names of their keys only on demand.
 */
import { assertionFailed } from '../../assertion.ts'
import { EffectReader } from '../writes/effect-reader.ts'

/** A longer batch is not copied: the names of its keys are made at once. */
const KEPT_BYTES_MAX = 256 * 1024

/** The effects of one batch on one scope. */
export interface Writes {
  /** From `keepable`. */
  readonly bytes: Buffer
  /** Where each effect begins. */
  readonly starts: readonly number[]
  readonly last: number
}

export function keepable(effects: Buffer): Buffer {
  return effects.length > KEPT_BYTES_MAX ? effects : Buffer.from(effects)
}

export class Tail {
  readonly scope: number
  readonly term: number
  /** The writes up to this version have left the tail. */
  committed: number
  /** This node has all writes of the tail up to this version. */
  last = 0
  /** At the primary: the version of the last write of several keys, and the last version that was sent. */
  lastAtomic = 0
  lastSent = 0
  /** Ticks since the last write. */
  idleTicks = 0
  /** Another owner has a tail of a later term. */
  isOutdated = false
  /** Its share of `Tails.keyCount`. */
  counted = 0
  #keys: Map<string, number> | null = null
  readonly #unread: Writes[] = []
  #unreadCount = 0
  /** The batches up to this one are old. */
  #oldUpTo = 0

  constructor(scope: number, term: number, committed: number) {
    this.scope = scope
    this.term = term
    this.committed = committed
  }

  /** At most so many keys. */
  get size(): number {
    return (this.#keys?.size ?? 0) + this.#unreadCount
  }

  /** By name of the key (peer-port.ts): the version of its last write. */
  get keys(): ReadonlyMap<string, number> {
    this.compact()
    return this.#keys!
  }

  add(writes: Writes): void {
    this.last = Math.max(this.last, writes.last)
    this.idleTicks = 0
    this.#unread.push(writes)
    this.#unreadCount += writes.starts.length
    if (writes.bytes.length > KEPT_BYTES_MAX) this.compact()
  }

  /** Under load a tail never ends, but its batches are soon committed. */
  get hasOldBatch(): boolean {
    return this.#unread.length > 0 && this.#unread[0]!.last <= this.#oldUpTo
  }

  /** From now on, the batches that it has count as old. */
  age(): void {
    this.#oldUpTo = this.last
  }

  /** Keeps the names instead of the batches. */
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
