/*
 * Tracks which transactions are known to have taken effect, and which are known to precede others without looking at
 * dependencies.
 */
import { type KeyHistory, readsOf } from './key-history.ts'
import { overlap, type Transaction } from './transaction.ts'

export class Timeline {
  /** For each transaction that took effect, a time by which it had done so. */
  readonly #appliedByMs = new Map<Transaction, number>()
  /** For each of them with an unknown outcome, the transaction that proved it. */
  readonly #witnesses = new Map<Transaction, Transaction>()
  readonly #keys: ReadonlyMap<string, KeyHistory>

  constructor(history: readonly Transaction[], keys: ReadonlyMap<string, KeyHistory>) {
    this.#keys = keys
    for (const transaction of history) {
      if (transaction.outcome === 'committed') this.#markApplied(transaction, transaction.returnedMs)
    }
  }

  get applied(): Transaction[] {
    return [...this.#appliedByMs.keys()]
  }

  isApplied(transaction: Transaction): boolean {
    return this.#appliedByMs.has(transaction)
  }

  witnessOf(transaction: Transaction): Transaction | undefined {
    return this.#witnesses.get(transaction)
  }

  /** Records that `witness`, which took effect, saw an effect of `transaction`. */
  markSeen(transaction: Transaction, witness: Transaction): void {
    if (transaction.outcome === 'unknown' && !this.isApplied(transaction))
      this.#witnesses.set(transaction, witness)
    this.#markApplied(transaction, this.#appliedByMs.get(witness)!)
  }

  /** Whether `a` comes before `b` in every valid order that contains both. */
  precedes(a: Transaction, b: Transaction): boolean {
    return (this.#appliedByMs.get(a) ?? Number.POSITIVE_INFINITY) < b.invokedMs || isFencedBy(a, b)
  }

  /** What a transaction has read took effect before it. */
  #markApplied(transaction: Transaction, byMs: number): void {
    if (byMs >= (this.#appliedByMs.get(transaction) ?? Number.POSITIVE_INFINITY)) return
    this.#appliedByMs.set(transaction, byMs)
    for (const { elements, key } of readsOf(transaction)) {
      for (const element of elements) {
        const writer = this.#keys.get(key)!.appends.get(element)?.transaction
        if (writer?.outcome === 'unknown') this.markSeen(writer, transaction)
      }
    }
  }
}

/**
 * Once a node has reported an unknown outcome, that write cannot take effect after a later committed write to the same
 * key (docs/internals/fencing.md). A later read does not settle it.
 */
export function isFencedBy(unknown: Transaction, later: Transaction): boolean {
  if (unknown.fencedMs === undefined || unknown.fencedMs >= later.invokedMs) return false
  if (later.outcome !== 'committed') return false
  return unknown.writes.some((write) => later.writes.some((other) => overlap(write, other)))
}
