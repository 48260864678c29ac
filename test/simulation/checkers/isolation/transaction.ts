/*
 * The input of the isolation checker. Every request is a transaction, whether it is one command, a script or a MULTI.
 *
 * Every key is a list, and each element is appended to it by only one transaction. Elements leave a list together, or
 * one by one from its head.
 */

/**
 * - `committed`: it took effect between its invocation and its reply, and must never be lost.
 * - `refused`: it must never take effect.
 * - `unknown`: it takes effect once, at any time after its invocation, or never.
 */
export type Outcome = 'committed' | 'refused' | 'unknown'

export interface Read {
  readonly database: number
  readonly key: string
  /** The whole list. A missing key is empty. */
  readonly elements: readonly string[]
}

export interface Append {
  readonly type: 'append'
  readonly database: number
  readonly key: string
  readonly element: string
}

interface Pop {
  readonly type: 'pop'
  readonly database: number
  readonly key: string
  /** Known only if the transaction is committed. */
  readonly element?: string
  /** A blocking pop whose reply is lost may put its element back. */
  readonly isBlocking: boolean
}

export type Write =
  | Append
  | Pop
  | { readonly type: 'delete'; readonly database: number; readonly key: string }
  | { readonly type: 'flush'; readonly database: number | 'all' }
  | { readonly type: 'swap'; readonly databases: readonly [number, number] }

export interface Transaction {
  /** Identifies the request and its reply in a counterexample. */
  readonly description: string
  readonly outcome: Outcome
  readonly invokedMs: number
  /** Infinity if the outcome is unknown. */
  readonly returnedMs: number
  /** When a running node reported that the outcome is unknown. */
  readonly fencedMs?: number | undefined
  /**
   * What it saw, provided that it took effect. Without a reply, this is still known for the guard of a script and for
   * watched keys. A transaction does not read what it deletes, flushes or swaps.
   */
  readonly reads: readonly Read[]
  /** At most one of them is not an append, and that one comes first. */
  readonly writes: readonly Write[]
}

export type AnomalyKind =
  | 'refused but applied'
  | 'applied twice'
  | 'lost write'
  | 'partial transaction'
  | 'incompatible versions'
  | 'unexplained element'
  | 'write skew'
  | 'dependency cycle'

export interface Anomaly {
  readonly kind: AnomalyKind
  readonly transactions: readonly Transaction[]
  /** The counterexample, in several lines. */
  readonly text: string
}

/** The summary refers to the transactions as T1, T2 and so on. */
export function anomalyOf(kind: AnomalyKind, summary: string, transactions: readonly Transaction[]): Anomaly {
  const lines = transactions.map((transaction, at) => `  T${at + 1} ${formatTransaction(transaction)}`)
  return { kind, transactions, text: [`${kind}: ${summary}`, ...lines].join('\n') }
}

export function formatTransaction({
  description,
  fencedMs,
  invokedMs,
  outcome,
  returnedMs,
}: Transaction): string {
  const end = Number.isFinite(returnedMs) ? returnedMs.toFixed(1) : ''
  const fence = fencedMs === undefined ? '' : `, fenced at ${fencedMs.toFixed(1)}`
  return `(${invokedMs.toFixed(1)}..${end} ${outcome}${fence}) ${description}`
}

export function touchesDatabase(write: Write, database: number): boolean {
  if (write.type === 'swap') return write.databases.includes(database)
  return write.database === 'all' || write.database === database
}

/** Whether the two writes can change the same key. */
export function overlap(a: Write, b: Write): boolean {
  if ('key' in a && 'key' in b && a.key !== b.key) return false
  if (a.type === 'swap') return a.databases.some((database) => touchesDatabase(b, database))
  return a.database === 'all' || touchesDatabase(b, a.database)
}
