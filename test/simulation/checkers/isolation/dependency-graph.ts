/*
 * A graph whose edges say that one transaction must precede another, and the search for short cycles in it.
 */
import { type Anomaly, anomalyOf, type Transaction } from './transaction.ts'

/** As in Adya's thesis: `wr` is a write before a read that saw it, and `rw` a read before a write that it missed. */
type DependencyType = 'ww' | 'wr' | 'rw' | 'real time' | 'fence'

interface Vertex {
  /** Undefined for a point in time. */
  readonly transaction: Transaction | undefined
  readonly edges: Edge[]
}

interface Edge {
  readonly from: Vertex
  readonly to: Vertex
  readonly type: DependencyType
  /** A sentence without its subject, which is the earlier transaction. */
  readonly reason: string
}

/** Bounds the time to explain a history that is full of cycles. It does not affect whether one is found. */
const SEARCHES_MAX = 200

export class DependencyGraph {
  readonly #vertices = new Map<Transaction, Vertex>()
  readonly #moments: Vertex[] = []

  add(from: Transaction, to: Transaction, type: DependencyType, reason: string): void {
    if (from !== to) link(this.#vertexOf(from), this.#vertexOf(to), type, reason)
  }

  /**
   * Orders each transaction after all that returned before it was invoked. A chain of points in time does that with a
   * linear number of edges.
   */
  addRealTime(transactions: readonly Transaction[]): void {
    const events = transactions.flatMap((transaction) => [
      { transaction, atMs: transaction.invokedMs, isReturn: false },
      { transaction, atMs: transaction.returnedMs, isReturn: true },
    ])
    const past = events.filter(({ atMs }) => Number.isFinite(atMs))
    // A reply and a request at the same time are concurrent.
    past.sort((a, b) => a.atMs - b.atMs || Number(a.isReturn) - Number(b.isReturn))
    for (const { isReturn, transaction } of past) {
      const latest = this.#moments.at(-1)
      if (isReturn) {
        const moment: Vertex = { transaction: undefined, edges: [] }
        this.#moments.push(moment)
        link(this.#vertexOf(transaction), moment, 'real time', 'returned before the latter began')
        if (latest !== undefined) link(latest, moment, 'real time', '')
      } else if (latest !== undefined) link(latest, this.#vertexOf(transaction), 'real time', '')
    }
  }

  /** Returns short cycles that share no transaction. The result is empty only if the graph has no cycle. */
  cycles(): Anomaly[] {
    const cycles: Edge[][] = []
    for (const component of stronglyConnected([...this.#vertices.values(), ...this.#moments])) {
      // Every cycle has a dependency that does not point forward in time. Those that point far back are the culprits.
      const backward = [...component]
        .flatMap(({ edges }) => edges)
        .filter((edge) => edge.type !== 'real time' && component.has(edge.to) && advanceMs(edge) <= 0)
        .sort((a, b) => advanceMs(a) - advanceMs(b))
      for (const edge of backward.slice(0, SEARCHES_MAX))
        cycles.push([edge, ...shortestPath(edge.to, edge.from, component)])
    }
    const reported = new Set<Vertex>()
    const anomalies: Anomaly[] = []
    for (const cycle of cycles.sort((a, b) => a.length - b.length)) {
      if (cycle.some(({ from }) => reported.has(from))) continue
      for (const { from } of cycle) reported.add(from)
      anomalies.push(explain(cycle))
    }
    return anomalies
  }

  #vertexOf(transaction: Transaction): Vertex {
    return this.#vertices.getOrInsert(transaction, { transaction, edges: [] })
  }
}

function link(from: Vertex, to: Vertex, type: DependencyType, reason: string): void {
  from.edges.push({ from, to, type, reason })
}

function advanceMs({ from, to }: Edge): number {
  return to.transaction!.invokedMs - from.transaction!.invokedMs
}

/** Returns the components with more than one vertex. This is Tarjan's algorithm, with an explicit call stack. */
function stronglyConnected(vertices: readonly Vertex[]): Set<Vertex>[] {
  const components: Set<Vertex>[] = []
  const indexes = new Map<Vertex, number>()
  const assigned = new Set<Vertex>()
  const stack: Vertex[] = []
  const enter = (vertex: Vertex) => {
    const index = indexes.size
    indexes.set(vertex, index)
    return { vertex, index, lowLink: index, nextEdge: 0, depth: stack.push(vertex) - 1 }
  }
  for (const root of vertices) {
    const calls = indexes.has(root) ? [] : [enter(root)]
    for (let call = calls.at(-1); call !== undefined; call = calls.at(-1)) {
      const to = call.vertex.edges[call.nextEdge++]?.to
      if (to !== undefined) {
        if (!indexes.has(to)) calls.push(enter(to))
        else if (!assigned.has(to)) call.lowLink = Math.min(call.lowLink, indexes.get(to)!)
        continue
      }
      calls.pop()
      const caller = calls.at(-1)
      if (caller !== undefined) caller.lowLink = Math.min(caller.lowLink, call.lowLink)
      if (call.lowLink < call.index) continue
      const members = stack.splice(call.depth)
      for (const member of members) assigned.add(member)
      if (members.length > 1) components.push(new Set(members))
    }
  }
  return components
}

/** Finds the path through the fewest transactions, and returns the edges that leave them. */
function shortestPath(start: Vertex, end: Vertex, component: ReadonlySet<Vertex>): Edge[] {
  const arrivals = new Map<Vertex, Edge | undefined>([[start, undefined]])
  const queue = [start]
  for (let next = 0; !arrivals.has(end); next++) {
    // Points in time do not lengthen a path, so everything behind them is reached in the same step.
    const edges = [...queue[next]!.edges]
    for (const edge of edges) {
      if (!component.has(edge.to) || arrivals.has(edge.to)) continue
      arrivals.set(edge.to, edge)
      if (edge.to.transaction === undefined) edges.push(...edge.to.edges)
      else queue.push(edge.to)
    }
  }
  const path: Edge[] = []
  for (let edge = arrivals.get(end); edge !== undefined; edge = arrivals.get(edge.from)) {
    if (edge.from.transaction !== undefined) path.unshift(edge)
  }
  return path
}

function explain(cycle: readonly Edge[]): Anomaly {
  const steps = cycle.map(
    ({ reason, type }, at) =>
      `  T${at + 1} precedes T${((at + 1) % cycle.length) + 1} (${type}): it ${reason}`,
  )
  const isSkew = cycle.every(({ from, type }) => type === 'rw' && from.transaction!.writes.length > 0)
  return anomalyOf(
    isSkew ? 'write skew' : 'dependency cycle',
    ['no serial order exists', ...steps].join('\n'),
    cycle.map(({ from }) => from.transaction!),
  )
}
