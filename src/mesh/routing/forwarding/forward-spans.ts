/**
 * Tracing spans for forwarded requests. The coordinator's `Forward` span covers one attempt. Its child on the primary,
 * `Execute`, lasts from the frame's arrival until the replies are sent.
 */

import type { Session } from '../../../redis/session/session.ts'
import { errorOf, type Span, type Spans } from '../../../runtime/tracing/spans.ts'
import type { Traceparent } from '../../../runtime/tracing/traceparent.ts'
import type { FrameContexts } from '../../../transport/frame-contexts.ts'
import { EARLY_BYTES, frameNumberOf, parseEarlyPrefix, replyEndsOf } from './forward-codec.ts'
import type { ForwardItem, ForwardTracer, Frame, FrameTracer } from './forward-frame.ts'
import type { Forwarded } from './forwarded-requests.ts'
import { takeSignal } from './signals.ts'

export class ForwardSpans implements ForwardTracer {
  readonly #spans: Spans
  readonly #contexts: FrameContexts

  constructor(spans: Spans, contexts: FrameContexts) {
    this.#spans = spans
    this.#contexts = contexts
  }

  onAttempt(peerId: string, item: ForwardItem): void {
    const parent = item.trace?.parent ?? this.#spans.current?.context
    if (parent !== undefined)
      item.trace = { parent, span: this.#spans.startPeerSpan(peerId, 'Forward', 'client', parent) }
  }

  beforeSend({ items, number, peerId }: Frame): void {
    let contexts: Map<number, Traceparent> | undefined
    for (let index = 0; index < items.length; index++) {
      const span = items[index]!.trace?.span
      if (span) contexts = (contexts ?? new Map()).set(index, span.context)
    }
    if (contexts !== undefined) this.#contexts.send(peerId, number, contexts)
  }

  onFrame(peerId: string, body: Buffer): TracedFrame | null {
    const contexts = this.#contexts.take(peerId, frameNumberOf(body))
    if (contexts === undefined) return null
    const count = body.readUInt32LE(0)
    const spans = new Map<number, Span>()
    for (const [index, parent] of contexts) {
      const span = index < count ? this.#spans.startPeerSpan(peerId, 'Execute', 'server', parent) : null
      if (span !== null) spans.set(index, span)
    }
    return new TracedFrame(spans, count)
  }
}

class TracedFrame implements FrameTracer {
  span: Span | null = null
  readonly #byIndex: ReadonlyMap<number, Span>
  readonly #count: number

  constructor(byIndex: ReadonlyMap<number, Span>, count: number) {
    this.#byIndex = byIndex
    this.#count = count
  }

  beforeRequest(session: Session): void {
    this.span = this.#byIndex.get((session.connection as Forwarded).requestIndex) ?? null
  }

  onReplies(body: Buffer | undefined, length: number): void {
    const ends =
      body && replyEndsOf(body, parseEarlyPrefix(body, 0, length) ? EARLY_BYTES : 0, length, this.#count)
    for (const [index, span] of this.#byIndex)
      span.end(
        body && ends ? errorOrSignalOf(body.subarray(ends[index], ends[index + 1])) : 'malformed_frame',
      )
  }
}

/**
 * Returns the code of an error reply or of a signal (an internal error addressed to the coordinator). Works on a copy
 * of the reply's prefix, because the reply has not been sent yet and must not be modified.
 */
function errorOrSignalOf(reply: Buffer): string | undefined {
  const prefix = Buffer.from(reply.subarray(0, 32))
  takeSignal(prefix)
  return errorOf(prefix)
}
