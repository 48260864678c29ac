/*
 * Recovers the order of a key's versions from the lists that were read, and checks that those lists could exist.
 *
 * Removals do not matter here. An element is appended once, so it has the same neighbours in every list that contains
 * it, whichever database that list has moved to.
 */
import type { DependencyGraph } from './dependency-graph.ts'
import { type KeyHistory, mayRestoreElements } from './key-history.ts'
import { type Anomaly, anomalyOf, type Transaction } from './transaction.ts'

type Reads = KeyHistory['reads']

/** Returns the first read that no order of the transactions could explain. All of `reads` took effect. */
export function impossibleVersionIn(history: KeyHistory, reads: Reads): Anomaly | undefined {
  return wrongElementIn(history, reads) ?? repeatedPopIn(history, reads) ?? forkIn(history, reads)
}

function wrongElementIn({ appends, key }: KeyHistory, reads: Reads): Anomaly | undefined {
  for (const { elements, transaction: reader } of reads) {
    const seen = new Set<string>()
    for (const element of elements) {
      const writer = appends.get(element)?.transaction
      if (writer === undefined)
        return anomalyOf('unexplained element', `T1 saw ${element} in ${key}, which nobody appended`, [
          reader,
        ])
      if (writer.outcome === 'refused')
        return anomalyOf('refused but applied', `T2 saw ${element} of T1 in ${key}`, [writer, reader])
      if (seen.has(element))
        return anomalyOf('applied twice', `T2 saw ${element} of T1 twice in ${key}`, [writer, reader])
      seen.add(element)
    }
  }
  return undefined
}

function repeatedPopIn({ appends, key }: KeyHistory, reads: Reads): Anomaly | undefined {
  const poppers = new Map<string, Transaction>()
  for (const { elements, transaction } of reads.filter(({ isPop }) => isPop)) {
    const element = elements[0]!
    const other = poppers.get(element)
    if (other !== undefined) {
      const transactions = [appends.get(element)!.transaction, other, transaction]
      return anomalyOf('applied twice', `T2 and T3 both popped ${element} of T1 from ${key}`, transactions)
    }
    poppers.set(element, transaction)
  }
  return undefined
}

const HEAD = 'the head'

/** Finds two reads in which an element has different neighbours. */
function forkIn(history: KeyHistory, reads: Reads): Anomaly | undefined {
  if (mayRestoreElements(history)) return undefined
  const hasPops = history.removals.some(({ type }) => type === 'pop')
  const neighbours = new Map<string, { readonly neighbour: string; readonly reader: Transaction }>()
  for (const { elements, transaction: reader } of reads) {
    for (const [at, element] of elements.entries()) {
      // A pop makes any element the first one.
      const before = elements[at - 1] ?? (hasPops ? undefined : HEAD)
      const sides = { [`before ${element}`]: before, [`after ${element}`]: elements[at + 1] }
      for (const [side, neighbour] of Object.entries(sides)) {
        if (neighbour === undefined) continue
        const first = neighbours.getOrInsert(side, { neighbour, reader })
        if (first.neighbour === neighbour) continue
        const summary = `directly ${side} in ${history.key}, T1 saw ${first.neighbour} and T2 saw ${neighbour}`
        return anomalyOf('incompatible versions', summary, [first.reader, reader])
      }
    }
  }
  return undefined
}

/** Adds the dependencies that follow from the contents of the lists. They must have passed `impossibleVersionIn`. */
export function addVersionDependencies(history: KeyHistory, reads: Reads, graph: DependencyGraph): void {
  const { appends, key } = history
  const writerOf = (element: string): Transaction => appends.get(element)!.transaction
  for (const { elements, transaction } of reads) {
    for (const element of elements)
      graph.add(writerOf(element), transaction, 'wr', `appended ${element} to ${key}, which the latter saw`)
  }
  if (mayRestoreElements(history)) return
  const successors = new Map<string, string>()
  for (const { elements } of reads) {
    for (let at = 1; at < elements.length; at++) successors.set(elements[at - 1]!, elements[at]!)
  }
  for (const [element, next] of successors)
    graph.add(
      writerOf(element),
      writerOf(next),
      'ww',
      `appended ${element} to ${key}, and ${next} follows it`,
    )
  for (const { elements, isPop, transaction } of reads) {
    const next = isPop || elements.length === 0 ? undefined : successors.get(elements.at(-1)!)
    if (next !== undefined) graph.add(transaction, writerOf(next), 'rw', `read ${key} without ${next}`)
  }
}
