/**
 * Implements the tracer port with `@opentelemetry/api`, which is only loaded when tracing is on. Spans go to the
 * process's global tracer provider. The operator or host application supplies the SDK.
 */
import { createRequire } from 'node:module'
import type * as Api from '@opentelemetry/api'
import { VERSION } from '../config/version.ts'
import type { Log } from '../runtime/log/log.ts'
import type { Attributes, Span, SpanKind, TracerPort } from '../runtime/tracing/spans.ts'
import { spanIdOf, type Traceparent, traceIdOf } from '../runtime/tracing/traceparent.ts'

/** A collector that is down must not keep a node from exiting. */
const FLUSH_MS = 2000
const CLOCK_DRIFT_MS_MAX = 5
const KINDS = { server: 'SERVER', client: 'CLIENT', internal: 'INTERNAL' } as const

function loadApi(): typeof Api {
  if (typeof BUILD_COMMONJS !== 'undefined') return require('@opentelemetry/api')
  return createRequire(import.meta.url)('@opentelemetry/api')
}

/** Returns the registered tracer provider, if any. */
function providerOf(api: typeof Api): (Api.TracerProvider & { forceFlush?(): Promise<void> }) | undefined {
  const global = api.trace.getTracerProvider()
  const provider = (global as Partial<Api.ProxyTracerProvider>).getDelegate?.() ?? global
  return provider === new api.ProxyTracerProvider().getDelegate() ? undefined : provider
}

export class OpenTelemetryTracer implements TracerPort {
  readonly #api = loadApi()
  readonly #log: Log
  #tracer: Api.Tracer | undefined
  #originMs = performance.timeOrigin

  constructor(log: Log) {
    this.#log = log
    if (providerOf(this.#api) === undefined)
      log.warning('tracing is on, but no OpenTelemetry SDK is registered: see docs/operations/tracing.md')
  }

  random(): number {
    return Math.random()
  }

  start(name: string, kind: SpanKind, parent: Traceparent | null, attributes: Attributes): Span | null {
    const api = this.#api
    return this.#guarded(() => {
      // A host application may register its provider after starting the node.
      this.#tracer ??= providerOf(api)?.getTracer('hypercache-mesh', VERSION)
      const options = { kind: api.SpanKind[KINDS[kind]], attributes, startTime: this.#nowMs() }
      const span = this.#tracer?.startSpan(name, options, this.#contextOf(parent, kind === 'server'))
      if (!span?.isRecording()) return null
      const { spanId, traceId } = span.spanContext()
      return {
        context: `00-${traceId}-${spanId}-01`,
        end: (error, results) => this.#guarded(() => this.#end(span, error, results)),
      }
    })
  }

  #end(span: Api.Span, error: string | undefined, results: Attributes | undefined): void {
    if (results !== undefined) span.setAttributes(results)
    if (error !== undefined)
      span.setAttribute('error.type', error).setStatus({ code: this.#api.SpanStatusCode.ERROR })
    span.end(this.#nowMs())
  }

  /** Never uses the active context, which in a host application belongs to the code that started the node. */
  #contextOf(parent: Traceparent | null, isRemote: boolean): Api.Context {
    const { ROOT_CONTEXT, TraceFlags, trace } = this.#api
    if (parent === null) return ROOT_CONTEXT
    const ids = { traceId: traceIdOf(parent), spanId: spanIdOf(parent) }
    return trace.setSpanContext(ROOT_CONTEXT, { ...ids, traceFlags: TraceFlags.SAMPLED, isRemote })
  }

  /**
   * Returns a high-resolution timestamp. The SDK would round start times to milliseconds, and most requests are
   * shorter.
   */
  #nowMs(): number {
    const elapsedMs = performance.now()
    const originMs = Date.now() - elapsedMs
    if (Math.abs(originMs - this.#originMs) > CLOCK_DRIFT_MS_MAX) this.#originMs = originMs
    return this.#originMs + elapsedMs
  }

  /** Contains errors from samplers and span processors, which are third-party code running in the middle of a write. */
  #guarded<Result>(run: () => Result): Result | null {
    try {
      return run()
    } catch (error) {
      this.#log.warning('unexpected error', { what: 'tracing', error })
      return null
    }
  }
}

/** Exports the SDK's buffered spans before the process exits. */
export async function flushSpans(log: Log): Promise<void> {
  const flushed = providerOf(loadApi())
    ?.forceFlush?.()
    .catch((error) => log.warning('the last spans were not exported', { error: String(error) }))
  await Promise.race([flushed, new Promise((resolve) => setTimeout(resolve, FLUSH_MS))])
}
