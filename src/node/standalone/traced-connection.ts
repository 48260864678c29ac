/**
 * The client connection used while tracing is on. It starts a span for each sampled request and ends it once the reply
 * is known. All deferred replies pass through here, so the code that produces them needs no knowledge of spans.
 *
 *   the request wrote its reply                      -> the span ends immediately
 *   its reply is in or behind an open placeholder    -> it ends when the placeholder is filled
 *   it blocked the connection                        -> it ends when the connection resumes
 */
import type { Args, Connection } from '../../../resp/index.ts'
import { MAY_REPLICATE, READONLY, WRITE } from '../../redis/commands/command.ts'
import type { CommandSpec } from '../../redis/commands/command-spec.ts'
import type { CommandTable } from '../../redis/commands/command-table.ts'
import { ClientConnection, type OutputClasses } from '../../redis/session/client-connection.ts'
import type { Session, SessionTracer } from '../../redis/session/session.ts'
import type { Log } from '../../runtime/log/log.ts'
import { errorOf, type Span, type Spans } from '../../runtime/tracing/spans.ts'
import { traceIdOf } from '../../runtime/tracing/traceparent.ts'

interface TracedRequest {
  readonly span: Span
  readonly spec: CommandSpec
  /** Offset of the reply in the session's writer. */
  replyStart: number
  /** Distance from the placeholder to the reply, or -1 if the request is not waiting on a placeholder. */
  distance: number
  error: string | undefined
}

export class TracedConnection extends ClientConnection implements SessionTracer {
  readonly #spans: Spans
  readonly #table: CommandTable
  readonly #log: Log
  /** The request that is running or blocking the connection. */
  #request: TracedRequest | null = null
  #isRunning = false
  readonly #byPlaceholder = new Map<number, TracedRequest[]>()

  constructor(connection: Connection, limits: OutputClasses, spans: Spans, table: CommandTable, log: Log) {
    super(connection, limits)
    this.#spans = spans
    this.#table = table
    this.#log = log
  }

  get span(): Span | null {
    return this.#request?.span ?? null
  }

  beforeRequest(session: Session, args: Args): void {
    this.#isRunning = true
    // A parked request is dispatched again and keeps its span.
    if (this.#request === null && this.#spans.shouldSample(session.traceparent)) this.#start(session, args)
  }

  afterRequest(hasThrown: boolean): void {
    this.#isRunning = false
    if (hasThrown && this.#request !== null) this.#request.error = 'internal_error'
    this.#settle()
  }

  onClose(): void {
    const open = new Set([this.#request ?? [], ...this.#byPlaceholder.values()].flat())
    for (const request of open) this.#end(request, 'connection_closed')
    this.#request = null
    this.#byPlaceholder.clear()
  }

  override unblock(): void {
    if (this.#request !== null) this.#request.replyStart = this.connection.writer.length
    super.unblock()
  }

  override markDirty(): void {
    if (!this.#isRunning) this.#settle()
    super.markDirty()
  }

  override reserveReply(length?: number): number {
    const placeholder = super.reserveReply(length)
    this.#waitFor(placeholder, 0)
    return placeholder
  }

  override distanceFrom(placeholder: number, length: number): number {
    const distance = super.distanceFrom(placeholder, length)
    this.#waitFor(placeholder, distance)
    return distance
  }

  override replaceReplies(
    placeholder: number,
    distances: readonly number[],
    replies: readonly Buffer[],
  ): void {
    for (const request of this.#byPlaceholder.get(placeholder) ?? []) {
      const reply = replies[distances.indexOf(request.distance)]
      if (reply !== undefined) request.error = errorOf(reply)
    }
    super.replaceReplies(placeholder, distances, replies)
  }

  override fillReply(placeholder: number, reply: Buffer): void {
    this.fillSpan(placeholder, reply, 0, reply.length)
  }

  override fillSpan(placeholder: number, bytes: Buffer, start: number, end: number): void {
    if (this.#byPlaceholder.size > 0) this.#onFilled(placeholder, errorOf(bytes, start, end))
    super.fillSpan(placeholder, bytes, start, end)
  }

  override fillChunks(placeholder: number, chunks: readonly Buffer[]): void {
    this.#onFilled(placeholder, undefined)
    super.fillChunks(placeholder, chunks)
  }

  #start(session: Session, args: Args): void {
    const spec = session.isAuthenticated ? findCommand(this.#table, args) : undefined
    if (spec === undefined || !isTraced(spec, session)) return
    const span = this.#spans.start(spanNameOf(spec), 'server', session.traceparent, {
      'db.system.name': 'redis',
      'db.operation.name': spec.fullName.replace('|', ' ').toUpperCase(),
      'db.namespace': String(session.database),
    })
    if (span !== null)
      this.#request = { span, spec, replyStart: session.writer.length, distance: -1, error: undefined }
  }

  #waitFor(placeholder: number, distance: number): void {
    const request = this.#request
    if (request === null || request.distance >= 0) return
    request.distance = distance
    const others = this.#byPlaceholder.get(placeholder)
    if (others === undefined) this.#byPlaceholder.set(placeholder, [request])
    else others.push(request)
  }

  /** Ends the current request's span, unless it is blocked or waiting on a placeholder. */
  #settle(): void {
    const request = this.#request
    if (request === null) return
    const { isBlocked, writer } = this.connection
    const hasPlaceholder = request.distance >= 0
    if (isBlocked && !hasPlaceholder) return
    this.#request = null
    request.error ??= errorOf(writer.bytes, request.replyStart, writer.length)
    if (!hasPlaceholder) this.#end(request, request.error)
  }

  #onFilled(placeholder: number, error: string | undefined): void {
    for (const request of this.#byPlaceholder.get(placeholder) ?? []) {
      if (request === this.#request) this.#request = null
      this.#end(request, error ?? request.error)
    }
    this.#byPlaceholder.delete(placeholder)
  }

  #end({ spec, span }: TracedRequest, error: string | undefined): void {
    span.end(error)
    if (error === undefined && !this.#log.isOn('debug')) return
    const fields = { op: spec.fullName, trace: traceIdOf(span.context), error }
    if (error === undefined) this.#log.debug('request served', fields)
    else this.#log.verbose('request failed', fields)
  }
}

function findCommand(table: CommandTable, args: Args): CommandSpec | undefined {
  const spec = table.find(args)
  const hasSubcommand = spec !== undefined && spec.subcommandsByName.size !== 0 && args.count > 1
  return hasSubcommand ? spec.subcommandsByName.get(args.text(1).toLowerCase()) : spec
}

/** Only data commands are traced. A transaction gets a single span, for its EXEC. */
function isTraced(spec: CommandSpec, session: Session): boolean {
  if (session.transaction !== null) return spec.name === 'exec'
  return (spec.flags & (READONLY | WRITE | MAY_REPLICATE)) !== 0 || spec.script !== undefined
}

/** `Set`, `Get`, `Hset` ... `/internal/get` reads its key with MESH ITEM. */
function spanNameOf({ fullName }: CommandSpec): string {
  if (fullName === 'mesh|item') return 'Get'
  return fullName.replace(/(?:^|\|)(.)/g, (_, letter: string) => letter.toUpperCase())
}
