/**
 * Tracks a node's open trace spans: samples requests, caps the number of open spans, and ends each span exactly once.
 * Instantiated only while tracing is enabled.
 */

import { ERROR_PREFIX } from '../../../resp/index.ts'
import { isSampled, type Traceparent } from './traceparent.ts'

export const OPEN_SPANS_MAX = 4096

/** Only known error codes are recorded. Scripts can return arbitrary errors, whose first word might be user data. */
const ERROR_CODE =
  /^-(BUSY|BUSYGROUP|BUSYKEY|CLUSTERDOWN|CROSSSLOT|EXECABORT|MOVED|NOGROUP|NOREPLICAS|NOSCRIPT|NOTPRIMARY|OOM|TIMEOUT|TRYAGAIN|UNBLOCKED|WRONGTYPE)\s/
const ERROR_CODE_BYTES_MAX = 16

/** Names and numbers only: never a key, a value, a secret or the text of an error. */
export type Attributes = Readonly<Record<string, string | number>>

/** `server`: work for a client or another node. `client`: this node waits for other nodes. */
export type SpanKind = 'server' | 'client' | 'internal'

export interface Span {
  readonly context: Traceparent
  /** `error` is a one-word error code. */
  end(error?: string, attributes?: Attributes): void
}

/**
 * The interface to a tracing library. The library supplies its own IDs, clock and randomness, so tracing does not
 * consume the node's.
 */
export interface TracerPort {
  /** Returns null if the library does not record this span. */
  start(name: string, kind: SpanKind, parent: Traceparent | null, attributes: Attributes): Span | null
  /** A random number in [0, 1), for sampling. */
  random(): number
}

export class Spans {
  /** Span of the currently executing request. Parent of its forwarding and write spans. */
  current: Span | null = null
  /** Sample one in this many requests that carry no trace context; 0 = none. */
  sampleEvery = 0
  /** Spans that were not started because too many were open. */
  droppedCount = 0
  nodeName: string
  /** Maps a peer ID to its operator-facing name. */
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

  /** If the client passed a trace context, its sampling decision applies. */
  shouldSample(parent: Traceparent | null): boolean {
    if (parent !== null) return isSampled(parent)
    return this.sampleEvery !== 0 && this.#tracer.random() * this.sampleEvery < 1
  }

  /** Returns null if no span was started. Calling `end` more than once has no effect. */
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

  /** Starts a span for an operation involving one peer. */
  startPeerSpan(
    peerId: string,
    name: string,
    kind: SpanKind,
    parent: Traceparent | null = null,
  ): Span | null {
    return this.start(name, kind, parent, { 'mesh.peer': this.peerName(peerId) })
  }

  /** Ends all open spans on shutdown. */
  close(): void {
    this.#isClosed = true
    for (const span of this.#open) span.end('node_stopped')
    this.#open.clear()
  }
}

/** Returns the error code of the reply in bytes[start, end), or undefined if it is not an error. */
export function errorOf(bytes: Buffer, start = 0, end = bytes.length): string | undefined {
  if (start >= end || bytes[start] !== ERROR_PREFIX) return undefined
  const text = bytes.toString('latin1', start, Math.min(end, start + ERROR_CODE_BYTES_MAX))
  return ERROR_CODE.exec(text)?.[1] ?? 'ERR'
}
