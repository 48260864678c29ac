/*
 * Registers the OpenTelemetry SDK as a host application would, and records the spans it receives.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { context, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { type ReadableSpan, TracerProvider } from '@opentelemetry/sdk-trace'
import { eventually } from '../../support/eventually.ts'

export const recorded = { open: new Set<ReadableSpan>(), ended: [] as ReadableSpan[], failsAt: '' }

const processor = {
  onStart(span: ReadableSpan): void {
    assert.notEqual(recorded.failsAt, 'start')
    recorded.open.add(span)
  },
  onEnd(span: ReadableSpan): void {
    recorded.open.delete(span)
    assert.notEqual(recorded.failsAt, 'end')
    recorded.ended.push(span)
  },
  async forceFlush() {},
  async shutdown() {},
}
trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [processor] }))
context.setGlobalContextManager(new AsyncLocalStorageContextManager())

const CLIENT_SPAN = 'b7ad6b7169203331'

/** A trace started by a client. */
export class Trace {
  readonly id = randomBytes(16).toString('hex')
  readonly traceparent = `00-${this.id}-${CLIENT_SPAN}-01`

  get spans(): ReadableSpan[] {
    return recorded.ended.filter((span) => span.spanContext().traceId === this.id)
  }

  get isOpen(): boolean {
    return [...recorded.open].some((span) => span.spanContext().traceId === this.id)
  }

  /** One line for each span: name, node, error. Children follow their parent, indented and sorted. */
  tree(parentId = CLIENT_SPAN): string[] {
    const children = this.spans.filter((span) => span.parentSpanContext?.spanId === parentId)
    const branches = children.map((span) => [
      [span.name, span.attributes['mesh.node'], span.attributes['error.type']].join(' ').trim(),
      ...this.tree(span.spanContext().spanId).map((line) => `  ${line}`),
    ])
    return branches.sort().flat()
  }

  async finishedTree(): Promise<string[]> {
    await eventually('all spans of the trace have ended', () => !this.isOpen)
    return this.tree()
  }
}
