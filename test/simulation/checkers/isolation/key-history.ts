/*
 * Groups a history by key. A key has one history for all databases, because SWAPDB moves it between them.
 */
import type { Append, Read, Transaction, Write } from './transaction.ts'

/** A read or write, together with its transaction. */
export type By<Access> = Access & { readonly transaction: Transaction }

export interface KeyHistory {
  readonly key: string
  /** By element. Includes the appends that were refused. */
  readonly appends: Map<string, By<Append>>
  /** A pop that returned an element counts as a read of only that element. */
  readonly reads: By<Read & { readonly isPop: boolean }>[]
  /** The deletions, pops, flushes and swaps that could affect the key, unless they were refused. */
  readonly removals: By<Write>[]
}

export function keyHistoriesOf(history: readonly Transaction[]): Map<string, KeyHistory> {
  const keys = new Map<string, KeyHistory>()
  const historyOf = (key: string): KeyHistory =>
    keys.getOrInsertComputed(key, () => ({ key, appends: new Map(), reads: [], removals: [] }))
  const ofAllKeys: By<Write>[] = []
  for (const transaction of history) {
    for (const write of transaction.writes) {
      if (write.type === 'append') historyOf(write.key).appends.set(write.element, { ...write, transaction })
    }
    if (transaction.outcome === 'refused') continue
    for (const read of readsOf(transaction)) historyOf(read.key).reads.push({ ...read, transaction })
    for (const write of transaction.writes) {
      if (write.type === 'append') continue
      const removals = 'key' in write ? historyOf(write.key).removals : ofAllKeys
      removals.push({ ...write, transaction })
    }
  }
  for (const { removals } of keys.values()) removals.push(...ofAllKeys)
  return keys
}

export function readsOf({ reads, writes }: Transaction): (Read & { readonly isPop: boolean })[] {
  const pops = writes.flatMap((write) =>
    write.type === 'pop' && write.element !== undefined
      ? [{ database: write.database, key: write.key, elements: [write.element], isPop: true }]
      : [],
  )
  return [...reads.map((read) => ({ ...read, isPop: false })), ...pops]
}

/** Whether an element may have been popped and put back, so that the key did not behave as a list for a while. */
export function mayRestoreElements({ removals }: KeyHistory): boolean {
  return removals.some((removal) => removal.type === 'pop' && removal.isBlocking && !removal.element)
}
