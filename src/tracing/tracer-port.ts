/**
 * Tracer port [Data]: what a node needs from a tracing library. The library brings its own ids, clock and random numbers, so
 * tracing takes none from the node.
 */
import type { Traceparent } from './traceparent.ts'

/** Names and numbers only: never a key, a value, a secret or the text of an error. */
export type Attributes = Readonly<Record<string, string | number>>

/** `server`: work for a client or another node. `client`: this node waits for other nodes. */
export type SpanKind = 'server' | 'client' | 'internal'

export interface Span {
  readonly context: Traceparent
  /** `error`: one word that says how the work failed. */
  end(error?: string, attributes?: Attributes): void
}

export interface TracerPort {
  /** Null: the library does not record this span. */
  start(name: string, kind: SpanKind, parent: Traceparent | null, attributes: Attributes): Span | null
  /** For sampling: at least 0, below 1. */
  random(): number
}
