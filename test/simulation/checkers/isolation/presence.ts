/*
 * Draws conclusions from whether a read contains an element, for every pair of an append and a read of the same key.
 *
 * If elements never left a list, a read without an element would simply precede its append. Here the element may also
 * have been removed or swapped away in between, so each rule starts from the *suspects*: the removals that could come
 * after the append and before the read. A removal with an unknown outcome remains a suspect until it is fenced.
 *
 *   The read         Suspects   Conclusion
 *   lacks it         none       The read precedes the append. If it cannot, the element is lost
 *   lacks it         one        If the append precedes the read, the suspect took effect between them
 *   contains it      any        No suspect that took effect is between them
 *
 * Swaps first decide in which database to expect the element. If they cannot, nothing is concluded. A removed element
 * never returns, so a read that lacks it after its append also follows every read that contains it.
 */
import type { DependencyGraph } from './dependency-graph.ts'
import { type By, type KeyHistory, mayRestoreElements } from './key-history.ts'
import { isFencedBy, type Timeline } from './timeline.ts'
import {
  type Anomaly,
  type Append,
  anomalyOf,
  overlap,
  type Transaction,
  touchesDatabase,
  type Write,
} from './transaction.ts'

type KeyRead = KeyHistory['reads'][number]
type Swap = By<Extract<Write, { type: 'swap' }>>

interface Location {
  /** Where the element is after the swaps that certainly came between its append and a read. */
  readonly database: number
  readonly swapsInDoubt: readonly Swap[]
}

export class Presence {
  /** The first one found. Later ones usually have the same cause. */
  anomaly: Anomaly | undefined
  readonly #history: KeyHistory
  readonly #reads: readonly KeyRead[]
  readonly #timeline: Timeline
  readonly #graph: DependencyGraph
  readonly #isEvictable: boolean
  readonly #mayRestore: boolean

  /** All of `reads` took effect. */
  constructor(
    history: KeyHistory,
    reads: readonly KeyRead[],
    isEvictable: boolean,
    timeline: Timeline,
    graph: DependencyGraph,
  ) {
    this.#history = history
    this.#reads = reads
    this.#isEvictable = isEvictable
    this.#timeline = timeline
    this.#graph = graph
    this.#mayRestore = mayRestoreElements(history)
  }

  check(): void {
    for (const append of this.#history.appends.values()) {
      if (!this.#timeline.isApplied(append.transaction)) continue
      const containing = this.#reads.filter(({ elements }) => elements.includes(append.element))
      for (const read of this.#reads) {
        if (read.transaction === append.transaction) continue
        if (containing.includes(read)) this.#onPresent(append, read)
        else if (!read.isPop) this.#onAbsent(append, read, containing)
      }
    }
  }

  #onPresent(append: By<Append>, read: KeyRead): void {
    const suspects = this.#suspects(append, read)
    for (const suspect of suspects) {
      if (suspect.type !== 'pop' || suspect.element === undefined) continue
      const reason = `saw ${append.element} in ${append.key}, which the latter popped`
      this.#graph.add(read.transaction, suspect.transaction, 'rw', reason)
    }
    // An element that is put back escapes the flushes and swaps in the meantime.
    if (this.#mayRestore) return
    const swaps = suspects.filter((suspect) => suspect.type === 'swap')
    this.#checkDatabase(append, read, swaps)
    for (const suspect of suspects) {
      if (suspect.type === 'pop' || suspect.type === 'swap') continue
      const isCertainHit = swaps.length === 0 ? overlap(suspect, append) : suspect.database === 'all'
      if (isCertainHit) this.#exclude(append, suspect, read)
    }
  }

  #checkDatabase(append: By<Append>, read: KeyRead, swaps: readonly Swap[]): void {
    const location = this.#locate(append, read, swaps)
    if (location === undefined || location.swapsInDoubt.length > 1) return
    const { database, swapsInDoubt } = location
    // With only one swap in doubt, the database of the read shows whether it came in between.
    const [swap] = swapsInDoubt
    if (swap !== undefined && database === read.database) this.#exclude(append, swap, read)
    else if (swap !== undefined) this.#include(append, swap, read)
    else if (database !== read.database) {
      const summary = `T2 saw ${append.element} of T1 in database ${read.database}, instead of ${database}`
      this.#report('unexplained element', summary, [append, read, ...swaps, ...this.#fencedRemovals(append)])
    }
  }

  #onAbsent(append: By<Append>, read: KeyRead, containing: readonly KeyRead[]): void {
    const timeline = this.#timeline
    if (timeline.precedes(read.transaction, append.transaction)) return
    const suspects = this.#suspects(append, read)
    const swaps = suspects.filter((suspect) => suspect.type === 'swap')
    const location = this.#locate(append, read, swaps)
    if (location?.database !== read.database || location.swapsInDoubt.length > 0) return
    const databases = [append.database, ...swaps.flatMap((swap) => swap.databases)]
    const removals = suspects.filter(
      (suspect) => suspect.type !== 'swap' && databases.some((each) => touchesDatabase(suspect, each)),
    )
    if (removals.length === 0 && !this.#isEvictable) return this.#onMissing(append, read, containing, swaps)
    if (!timeline.precedes(append.transaction, read.transaction)) return
    if (removals.length === 1 && !this.#isEvictable) this.#include(append, removals[0]!, read)
    if (this.#mayRestore) return
    for (const { transaction } of containing) {
      if (timeline.precedes(transaction, read.transaction)) continue
      const reason = `saw ${append.element} in ${append.key}, which was already removed for the latter`
      this.#graph.add(transaction, read.transaction, 'rw', reason)
    }
  }

  /** Nothing can have removed the element. The most common cycles that result get a name of their own. */
  #onMissing(
    append: By<Append>,
    read: KeyRead,
    containing: readonly KeyRead[],
    swaps: readonly Swap[],
  ): void {
    const { element, key, transaction: writer } = append
    const timeline = this.#timeline
    const isOverdue = timeline.precedes(writer, read.transaction)
    const isSeenLater = containing.some(
      ({ transaction }) => !timeline.precedes(transaction, read.transaction),
    )
    const seesOtherPart = read.transaction.reads.some((other) =>
      writer.writes.some(
        (write) =>
          write.type === 'append' && write.key === other.key && other.elements.includes(write.element),
      ),
    )
    if (seesOtherPart || (isOverdue && writer.outcome === 'unknown' && containing.length === 0)) {
      const summary = `another write of T1 took effect, but T2 did not see ${element} in ${key}`
      this.#report('partial transaction', summary, [append, read])
    } else if (isOverdue && !isSeenLater) {
      const fenced = this.#fencedRemovals(append)
      const hint = fenced.length === 0 ? '' : '. A fenced request below may have taken effect too late'
      const summary = `T1 appended ${element} to ${key}, and T2 did not see it${hint}`
      this.#report('lost write', summary, [append, read, ...swaps, ...fenced])
    } else this.#graph.add(read.transaction, writer, 'rw', `read ${key} without ${element}`)
  }

  #suspects(append: By<Append>, read: KeyRead): By<Write>[] {
    return this.#history.removals.filter((removal) => {
      const { transaction } = removal
      if (removal.type === 'pop' && (removal.element ?? append.element) !== append.element) return false
      // Within a transaction, the removal comes before the appends.
      if (transaction === append.transaction) return false
      const timeline = this.#timeline
      return (
        !timeline.precedes(transaction, append.transaction) &&
        !timeline.precedes(read.transaction, transaction)
      )
    })
  }

  /** Returns undefined if the order of the swaps would matter. */
  #locate(append: By<Append>, read: KeyRead, swaps: readonly Swap[]): Location | undefined {
    const pair = swaps.find((swap) => touchesDatabase(swap, append.database))?.databases
    if (pair === undefined) return { database: append.database, swapsInDoubt: [] }
    if (!swaps.every((swap) => pair.every((database) => touchesDatabase(swap, database)))) return undefined
    const timeline = this.#timeline
    const swapsInDoubt = swaps.filter(
      ({ transaction }) =>
        !timeline.isApplied(transaction) ||
        !timeline.precedes(append.transaction, transaction) ||
        !timeline.precedes(transaction, read.transaction),
    )
    const isMoved = (swaps.length - swapsInDoubt.length) % 2 === 1
    const other = pair.find((database) => database !== append.database)!
    return { database: isMoved ? other : append.database, swapsInDoubt }
  }

  /** The removal took effect between the append and the read. */
  #include({ element, key, transaction: writer }: By<Append>, removal: By<Write>, read: KeyRead): void {
    const { transaction, type } = removal
    this.#timeline.markSeen(transaction, read.transaction)
    this.#graph.add(
      writer,
      transaction,
      'ww',
      `appended ${element} to ${key}, and only this ${type} can have taken it`,
    )
    this.#graph.add(transaction, read.transaction, 'wr', `took ${element} of ${key}, as the latter saw`)
  }

  /** The removal is not between the append and the read. That orders it if one of the two sides is ruled out. */
  #exclude({ element, key, transaction: writer }: By<Append>, removal: By<Write>, read: KeyRead): void {
    const { transaction, type } = removal
    const timeline = this.#timeline
    if (!timeline.isApplied(transaction)) return
    if (timeline.precedes(writer, transaction)) {
      const reason = `saw ${element} in ${key}, which was appended before this ${type}`
      this.#graph.add(read.transaction, transaction, 'rw', reason)
    } else if (timeline.precedes(transaction, read.transaction))
      this.#graph.add(transaction, writer, 'ww', `is a ${type} that spared ${element} in ${key}`)
  }

  /** The removals that would be suspects if they had not been fenced. */
  #fencedRemovals(append: By<Append>): By<Write>[] {
    return this.#history.removals.filter(
      (removal) => overlap(removal, append) && isFencedBy(removal.transaction, append.transaction),
    )
  }

  #report(kind: Anomaly['kind'], summary: string, accesses: readonly { transaction: Transaction }[]): void {
    this.anomaly ??= anomalyOf(
      kind,
      summary,
      accesses.map(({ transaction }) => transaction),
    )
  }
}
