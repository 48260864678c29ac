/*
 * Checks that a history is strictly serializable: that the transactions which took effect have one order, across all
 * keys, which explains every read and agrees with real time.
 *
 * Searching for that order is exponential. Like Jepsen's Elle, this checker instead derives pairs of transactions that
 * every valid order must contain, and reports a cycle among them. That is possible because keys are lists of unique
 * elements: one read shows who wrote the key, and in which order.
 *
 * Rules:
 * 1. A transaction took effect if it was committed, or if one that took effect saw it. Others with an unknown outcome
 *    are left out, because they may never have run (timeline.ts).
 * 2. An element that was refused must not be seen, and no element twice (versions.ts).
 * 3. Lists order their writers (ww), writers precede those who saw them (wr), and readers precede the writer of the
 *    next element (rw; versions.ts).
 * 4. A read that lacks an element precedes its writer, unless something may have removed it in between (presence.ts).
 * 5. A transaction precedes those that began after its reply. An unknown outcome is no reply, but once reported, it
 *    orders the transaction before later committed writes to the same keys (timeline.ts).
 *
 * Example. T1 is a script that appends 1 to `b` if `a` is empty, and times out. T2 then finds `b` empty, and appends 2
 * to `a`. So far T1 may never have run, and the history is valid. Now a read returns [1] for `b`. By rule 1, T1 took
 * effect, so its guard held. By rule 4, T1 precedes T2, whose element it did not see, and T2 precedes T1 for the same
 * reason. No order exists.
 *
 * The checker is sound: it never rejects a valid history. It is not complete. It concludes nothing where several
 * removals could explain a missing element, and it does not check that pops take the first element.
 */
import { DependencyGraph } from './dependency-graph.ts'
import { type KeyHistory, keyHistoriesOf } from './key-history.ts'
import { Presence } from './presence.ts'
import { isFencedBy, Timeline } from './timeline.ts'
import { type Anomaly, formatTransaction, type Transaction } from './transaction.ts'
import { addVersionDependencies, impossibleVersionIn } from './versions.ts'

/** `isEvictable` names the keys that may disappear at any time. */
export function findAnomalies(
  history: readonly Transaction[],
  isEvictable: (key: string) => boolean = () => false,
): Anomaly[] {
  const keys = keyHistoriesOf(history)
  const timeline = new Timeline(history, keys)
  for (;;) {
    const appliedCount = timeline.applied.length
    const graph = new DependencyGraph()
    const anomalies = [...keys.values()].flatMap(
      (key) => checkKey(key, isEvictable(key.key), timeline, graph) ?? [],
    )
    // A missing element can prove that a removal took effect, which then has consequences for other keys.
    const { applied } = timeline
    if (applied.length > appliedCount) continue
    graph.addRealTime(applied)
    addFences(applied, graph)
    return [...anomalies, ...graph.cycles()].map((anomaly) => withWitnesses(anomaly, timeline))
  }
}

function checkKey(
  history: KeyHistory,
  isEvictable: boolean,
  timeline: Timeline,
  graph: DependencyGraph,
): Anomaly | undefined {
  const reads = history.reads.filter(({ transaction }) => timeline.isApplied(transaction))
  const impossible = impossibleVersionIn(history, reads)
  if (impossible !== undefined) return impossible
  addVersionDependencies(history, reads, graph)
  const presence = new Presence(history, reads, isEvictable, timeline, graph)
  presence.check()
  return presence.anomaly
}

/** Adds the evidence that the transactions with an unknown outcome took effect. */
function withWitnesses(anomaly: Anomaly, timeline: Timeline): Anomaly {
  const lines = anomaly.transactions.flatMap((transaction, at) => {
    const witness = timeline.witnessOf(transaction)
    return witness === undefined
      ? []
      : [`  An effect of T${at + 1} was seen by ${formatTransaction(witness)}`]
  })
  return { ...anomaly, text: [anomaly.text, ...lines].join('\n') }
}

function addFences(applied: readonly Transaction[], graph: DependencyGraph): void {
  for (const fenced of applied.filter(({ fencedMs }) => fencedMs !== undefined)) {
    for (const later of applied) {
      if (isFencedBy(fenced, later))
        graph.add(fenced, later, 'fence', 'was reported as unknown before the latter wrote the same key')
    }
  }
}
