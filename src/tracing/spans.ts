/**
 * Spans [Machine]: the open spans of one node. It decides which requests are sampled, limits the number of open spans, and ends
 * each span exactly once. A node has this object only while tracing is on.
 */
import { isSampled, type Traceparent } from './traceparent.ts'

export const OPEN_SPANS_MAX = 4096

const ERROR_MARK = 45
/** Scripts choose their own error texts, so an unknown first word may be a value. */
const ERROR_CODE =
  /^-(BUSY|BUSYGROUP|BUSYKEY|CLUSTERDOWN|CROSSSLOT|EXECABORT|MOVED|NOGROUP|NOREPLICAS|NOSCRIPT|NOTPRIMARY|OOM|TIMEOUT|TRYAGAIN|UNBLOCKED|WRONGTYPE)\s/
const ERROR_CODE_BYTES_MAX = 16

/** Names and numbers only: never a key, a value, a secret or the text of an error. */
export type Attributes = Readonly<Record<string, string | number>>

/** `server`: work for a client or another node. `client`: this node waits for other nodes. */
export type SpanKind = 'server' | 'client' | 'internal'

export interface Span {
  readonly context: Traceparent
  /** `error`: one word that says how the work failed. */
  end(error?: string, attributes?: Attributes): void
}

/**
 * What a node needs from a tracing library. The library brings its own ids, clock and random numbers, so tracing takes none from
 * the node.
 */
export interface TracerPort {
  /** Null: the library does not record this span. */
  start(name: string, kind: SpanKind, parent: Traceparent | null, attributes: Attributes): Span | null
  /** For sampling: at least 0, below 1. */
  random(): number
}

export class Spans {
  /** The span of the request that runs at this moment: the parent of its forwards and writes. */
  current: Span | null = null
  /** One of this many requests without a context is sampled; 0: none. */
  sampleEvery = 0
  /** Spans that were not started because too many were open. */
  droppedCount = 0
  nodeName: string
  /** The name under which operators know a peer. */
  peerName = (peerId: string): string => peerId
  readonly #tracer: TracerPort
  readonly #open = new Set<Span>()
  #isClosed = false

  constructor(tracer: TracerPort, nodeName: string) {
    this.#tracer = tracer
    this.nodeName = nodeName
  }

  get openCount(): number {
    return this.#open.size
  }

  /** A client that passes a context has made the decision. */
  samples(parent: Traceparent | null): boolean {
    if (parent !== null) return isSampled(parent)
    return this.sampleEvery !== 0 && this.#tracer.random() * this.sampleEvery < 1
  }

  /** Null: the work goes on without a span. Only the first `end` of a span counts. */
  start(name: string, kind: SpanKind, parent: Traceparent | null, attributes?: Attributes): Span | null {
    if (this.#isClosed) return null
    if (this.#open.size >= OPEN_SPANS_MAX) {
      this.droppedCount++
      return null
    }
    const span = this.#tracer.start(name, kind, parent, { 'mesh.node': this.nodeName, ...attributes })
    if (span === null) return null
    this.#open.add(span)
    return {
      context: span.context,
      end: (error, results) => {
        if (this.#open.delete(span)) span.end(error, results)
      },
    }
  }

  /** A span for work with one other node. */
  startWith(peerId: string, name: string, kind: SpanKind, parent: Traceparent | null = null): Span | null {
    return this.start(name, kind, parent, { 'mesh.peer': this.peerName(peerId) })
  }

  /** The node stops. */
  close(): void {
    this.#isClosed = true
    for (const span of this.#open) span.end('node_stopped')
    this.#open.clear()
  }
}

/** The first word of the reply in bytes[start, end) if it is an error. */
export function errorOf(bytes: Buffer, start = 0, end = bytes.length): string | undefined {
  if (start >= end || bytes[start] !== ERROR_MARK) return undefined
  const text = bytes.toString('latin1', start, Math.min(end, start + ERROR_CODE_BYTES_MAX))
  return ERROR_CODE.exec(text)?.[1] ?? 'ERR'
}
