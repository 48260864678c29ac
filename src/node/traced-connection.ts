/**
 * The client connection used while tracing is on. It starts a span for each sampled request and ends it once the reply
 * is known. All deferred replies pass through here, so the code that produces them needs no knowledge of spans.
 *
 *   the request wrote its reply                      -> the span ends immediately
 *   its reply is in or behind an open placeholder    -> it ends when the placeholder is filled
 *   it blocked the connection                        -> it ends when the connection resumes
 */
import type { Args, Connection } from '../../resp/index.ts'
import { MAY_REPLICATE, READONLY, WRITE } from '../commands/command.ts'
import type { CommandRow } from '../commands/command-row.ts'
import type { CommandTable } from '../commands/command-table.ts'
import type { Log } from '../log/log.ts'
import { ClientConnection, type OutputClasses } from '../session/client-connection.ts'
import type { Session, SessionTracer } from '../session/session.ts'
import { errorOf, type Span, type Spans } from '../tracing/spans.ts'
import { traceIdOf } from '../tracing/traceparent.ts'

interface TracedRequest {
  readonly span: Span
  readonly row: CommandRow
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
  readonly #byPlace = new Map<number, TracedRequest[]>()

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
    if (this.#request === null && this.#spans.samples(session.traceparent)) this.#start(session, args)
  }

  afterRequest(hasThrown: boolean): void {
    this.#isRunning = false
    if (hasThrown && this.#request !== null) this.#request.error = 'internal_error'
    this.#settle()
  }

  onClose(): void {
    const open = new Set([this.#request ?? [], ...this.#byPlace.values()].flat())
    for (const request of open) this.#end(request, 'connection_closed')
    this.#request = null
    this.#byPlace.clear()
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
    const place = super.reserveReply(length)
    this.#waitFor(place, 0)
    return place
  }

  override distanceFrom(place: number, length: number): number {
    const distance = super.distanceFrom(place, length)
    this.#waitFor(place, distance)
    return distance
  }

  override replaceReplies(place: number, distances: readonly number[], replies: readonly Buffer[]): void {
    for (const request of this.#byPlace.get(place) ?? []) {
      const reply = replies[distances.indexOf(request.distance)]
      if (reply !== undefined) request.error = errorOf(reply)
    }
    super.replaceReplies(place, distances, replies)
  }

  override fillReply(place: number, reply: Buffer): void {
    this.fillSpan(place, reply, 0, reply.length)
  }

  override fillSpan(place: number, bytes: Buffer, start: number, end: number): void {
    if (this.#byPlace.size > 0) this.#onFilled(place, errorOf(bytes, start, end))
    super.fillSpan(place, bytes, start, end)
  }

  override fillPieces(place: number, pieces: readonly Buffer[]): void {
    this.#onFilled(place, undefined)
    super.fillPieces(place, pieces)
  }

  #start(session: Session, args: Args): void {
    const row = session.isAuthenticated ? rowOf(this.#table, args) : undefined
    if (row === undefined || !isTraced(row, session)) return
    const span = this.#spans.start(spanNameOf(row), 'server', session.traceparent, {
      'db.system.name': 'redis',
      'db.operation.name': row.fullName.replace('|', ' ').toUpperCase(),
      'db.namespace': String(session.database),
    })
    if (span !== null)
      this.#request = { span, row, replyStart: session.writer.length, distance: -1, error: undefined }
  }

  #waitFor(place: number, distance: number): void {
    const request = this.#request
    if (request === null || request.distance >= 0) return
    request.distance = distance
    const others = this.#byPlace.get(place)
    if (others === undefined) this.#byPlace.set(place, [request])
    else others.push(request)
  }

  /** Ends the current request's span, unless it is blocked or waiting on a placeholder. */
  #settle(): void {
    const request = this.#request
    if (request === null) return
    const { isBlocked, writer } = this.connection
    const hasPlace = request.distance >= 0
    if (isBlocked && !hasPlace) return
    this.#request = null
    request.error ??= errorOf(writer.bytes, request.replyStart, writer.length)
    if (!hasPlace) this.#end(request, request.error)
  }

  #onFilled(place: number, error: string | undefined): void {
    for (const request of this.#byPlace.get(place) ?? []) {
      if (request === this.#request) this.#request = null
      this.#end(request, error ?? request.error)
    }
    this.#byPlace.delete(place)
  }

  #end({ row, span }: TracedRequest, error: string | undefined): void {
    span.end(error)
    if (error === undefined && !this.#log.isOn('debug')) return
    const fields = { op: row.fullName, trace: traceIdOf(span.context), error }
    if (error === undefined) this.#log.debug('request served', fields)
    else this.#log.verbose('request failed', fields)
  }
}

function rowOf(table: CommandTable, args: Args): CommandRow | undefined {
  const row = table.find(args)
  const hasSubcommand = row !== undefined && row.subrows.size !== 0 && args.count > 1
  return hasSubcommand ? row.subrows.get(args.text(1).toLowerCase()) : row
}

/** Only data commands are traced. A transaction gets a single span, for its EXEC. */
function isTraced(row: CommandRow, session: Session): boolean {
  if (session.transaction !== null) return row.name === 'exec'
  return (row.flags & (READONLY | WRITE | MAY_REPLICATE)) !== 0 || row.script !== undefined
}

/** `Set`, `Get`, `Hset` ... `/internal/get` reads its key with MESH ITEM. */
function spanNameOf({ fullName }: CommandRow): string {
  if (fullName === 'mesh|item') return 'Get'
  return fullName.replace(/(?:^|\|)(.)/g, (_, letter: string) => letter.toUpperCase())
}
