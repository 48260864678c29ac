/**
 * The best eviction candidates so far, kept across sampling rounds as in Redis. A candidate is identified by slot, hash
 * and ref, so no key is copied, and is valid while the index holds exactly that pair. An entry that moved drops out: it
 * was either written to, or defragmented and will be sampled again. So does the second copy of an entry that was sampled twice,
 * once the first is evicted. Does not allocate after construction.
 */

/** Twice the size of Redis's pool, because one round of sampling serves several evictions. */
const POOL_SIZE = 32

export class CandidatePool {
  /** The first `count` elements are in use, in no order. Finding the best or the worst is cheaper than moving four arrays. */
  count = 0
  readonly slots = new Uint16Array(POOL_SIZE)
  readonly hashes = new Int32Array(POOL_SIZE)
  readonly refs = new Uint32Array(POOL_SIZE)
  readonly scores = new Float64Array(POOL_SIZE)
  /** The candidate with the lowest score. Valid while the pool is full. */
  #worst = 0

  /** True if a candidate with this score would be kept. */
  accepts(score: number): boolean {
    return this.count < POOL_SIZE || score > this.scores[this.#worst]!
  }

  /** A full pool drops the candidate with the lowest score. */
  add(slot: number, hash: number, ref: number, score: number): void {
    const at = this.count < POOL_SIZE ? this.count++ : this.#worst
    this.slots[at] = slot
    this.hashes[at] = hash
    this.refs[at] = ref
    this.scores[at] = score
    if (this.count === POOL_SIZE) this.#worst = this.#indexOfWorst()
  }

  /** The pool must not be empty. */
  indexOfBest(): number {
    const { count, scores } = this
    let best = 0
    for (let at = 1; at < count; at++) if (scores[at]! > scores[best]!) best = at
    return best
  }

  remove(at: number): void {
    const last = --this.count
    this.slots[at] = this.slots[last]!
    this.hashes[at] = this.hashes[last]!
    this.refs[at] = this.refs[last]!
    this.scores[at] = this.scores[last]!
  }

  clear(): void {
    this.count = 0
  }

  #indexOfWorst(): number {
    const { count, scores } = this
    let worst = 0
    for (let at = 1; at < count; at++) if (scores[at]! < scores[worst]!) worst = at
    return worst
  }
}
