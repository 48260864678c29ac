/**
 * A bounded two-generation cache that approximates LRU. Used for source addresses, senders and derived keys.
 *
 * Using an entry moves it to the young map. Every `ttlMs` the old map is dropped and the young map takes its place, so
 * an entry survives at least `ttlMs` after its last use and eviction has no per-entry cost. If the young map fills up,
 * the rotation happens early and the evicted entries are counted.
 */

export class GenerationalCache<Value> {
  readonly #ttlMs: number
  readonly #youngCountMax: number
  #young: Map<string, Value>
  #old: Map<string, Value>
  #rotatedMs: number
  /** Entries evicted before their TTL. */
  forgottenEarlyCount: number

  constructor(ttlMs: number, countMax: number) {
    if (countMax < 2) throw new Error('each generation needs capacity for at least one entry')
    this.#ttlMs = ttlMs
    this.#youngCountMax = Math.floor(countMax / 2)
    this.#young = new Map()
    this.#old = new Map()
    this.#rotatedMs = Number.NEGATIVE_INFINITY
    this.forgottenEarlyCount = 0
  }

  /** An upper bound on the number of entries. */
  get count(): number {
    return this.#young.size + this.#old.size
  }

  /** Reading an entry counts as using it. */
  get(key: string, nowMs: number): Value | undefined {
    if (nowMs - this.#rotatedMs >= this.#ttlMs) this.#age(nowMs)
    const young = this.#young.get(key)
    if (young !== undefined) return young
    const old = this.#old.get(key)
    if (old !== undefined) this.set(key, old, nowMs)
    return old
  }

  set(key: string, value: Value, nowMs: number): void {
    if (nowMs - this.#rotatedMs >= this.#ttlMs) this.#age(nowMs)
    this.#old.delete(key)
    if (this.#young.size >= this.#youngCountMax && !this.#young.has(key)) {
      this.forgottenEarlyCount += this.#old.size
      this.#rotate(nowMs)
    }
    this.#young.set(key, value)
  }

  #age(nowMs: number): void {
    const areBothExpired = nowMs - this.#rotatedMs >= 2 * this.#ttlMs
    this.#rotate(nowMs)
    if (areBothExpired) this.#old = new Map()
  }

  #rotate(nowMs: number): void {
    this.#old = this.#young
    this.#young = new Map()
    this.#rotatedMs = nowMs
  }
}
