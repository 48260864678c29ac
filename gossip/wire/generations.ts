/**
 * Generations [Machine]: a bounded map that forgets entries not used recently: source addresses, senders, derived keys.
 *
 * It has two maps, young and old. An entry that is used moves to young. After `lifeMs` the young map becomes the old one
 * and the old one is dropped. So an entry stays at least `lifeMs` after its last use, and forgetting costs nothing per
 * entry. If there are too many young entries this happens early: the half not used for longest is dropped and counted.
 */

export class Generations<Value> {
  readonly #lifeMs: number
  readonly #youngCountMax: number
  #young: Map<string, Value>
  #old: Map<string, Value>
  #turnedMs: number
  /** Entries dropped before their time. */
  forgottenEarlyCount: number

  constructor(lifeMs: number, countMax: number) {
    if (countMax < 2) throw new Error('each generation needs capacity for at least one entry')
    this.#lifeMs = lifeMs
    this.#youngCountMax = Math.floor(countMax / 2)
    this.#young = new Map()
    this.#old = new Map()
    this.#turnedMs = Number.NEGATIVE_INFINITY
    this.forgottenEarlyCount = 0
  }

  /** At most this many entries; an entry that was used again may count twice. */
  get count(): number {
    return this.#young.size + this.#old.size
  }

  /** Reading an entry counts as using it. */
  get(key: string, nowMs: number): Value | undefined {
    if (nowMs - this.#turnedMs >= this.#lifeMs) this.#age(nowMs)
    const young = this.#young.get(key)
    if (young !== undefined) return young
    const old = this.#old.get(key)
    if (old !== undefined) this.set(key, old, nowMs)
    return old
  }

  set(key: string, value: Value, nowMs: number): void {
    if (nowMs - this.#turnedMs >= this.#lifeMs) this.#age(nowMs)
    this.#old.delete(key)
    if (this.#young.size >= this.#youngCountMax && !this.#young.has(key)) {
      this.forgottenEarlyCount += this.#old.size
      this.#turn(nowMs)
    }
    this.#young.set(key, value)
  }

  #age(nowMs: number): void {
    const isLongAgo = nowMs - this.#turnedMs >= 2 * this.#lifeMs
    this.#turn(nowMs)
    if (isLongAgo) this.#old = new Map()
  }

  #turn(nowMs: number): void {
    this.#old = this.#young
    this.#young = new Map()
    this.#turnedMs = nowMs
  }
}
