/**
 * Keeps one credential, such as an edge key or an HTTP token, from filling a table that all credentials share.
 *
 * A credential may hold at most seven times the space that is still free. Alone it gets seven eighths of the table, and
 * the next one seven eighths of the rest. Unlike with equal quotas, the number of credentials need not be known. Switches
 * share their packet buffers this way (Choudhury and Hahne, "Dynamic queue length thresholds").
 */
const HELD_PER_FREE_MAX = 7

/** Whether a credential that holds `heldCount` entries may add one. Never true for a full table. */
export function isWithinShare(heldCount: number, freeCount: number): boolean {
  return heldCount < HELD_PER_FREE_MAX * freeCount
}

/** Counts the entries of a table by credential. */
export class CredentialShares {
  readonly #counts = new Map<string, number>()
  #totalCount = 0

  get totalCount(): number {
    return this.#totalCount
  }

  /** Returns false if the credential has used up its share of `countMax`. */
  tryAcquire(credential: string, countMax: number): boolean {
    const heldCount = this.#counts.get(credential) ?? 0
    if (!isWithinShare(heldCount, countMax - this.#totalCount)) return false
    this.#counts.set(credential, heldCount + 1)
    this.#totalCount++
    return true
  }

  release(credential: string, count = 1): void {
    const heldCount = this.#counts.get(credential)! - count
    if (heldCount === 0) this.#counts.delete(credential)
    else this.#counts.set(credential, heldCount)
    this.#totalCount -= count
  }
}
