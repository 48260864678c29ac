/**
 * Remembers why recent entries were removed, so that the next miss can be explained (stats/miss-reasons.ts). It is a direct-mapped
 * table of hashes: a removal overwrites an earlier one, whose miss then counts as cold.
 */
const SLOT_COUNT = 2 ** 16
const WAS_EVICTED = 1

export class RemovalLog {
  /** The hash of the entry, with the reason in its lowest bit. Created on first use, because most nodes cache nothing. */
  #slots: Int32Array | undefined

  add(hash: number, reason: 'invalidated' | 'evicted'): void {
    this.#slots ??= new Int32Array(SLOT_COUNT)
    this.#slots[hash & (SLOT_COUNT - 1)] = (hash & ~WAS_EVICTED) | (reason === 'evicted' ? WAS_EVICTED : 0)
  }

  reasonOf(hash: number): 'invalidated' | 'evicted' | 'cold' {
    const slot = this.#slots?.[hash & (SLOT_COUNT - 1)] ?? 0
    if ((slot & ~WAS_EVICTED) !== (hash & ~WAS_EVICTED)) return 'cold'
    return (slot & WAS_EVICTED) === 0 ? 'invalidated' : 'evicted'
  }
}
