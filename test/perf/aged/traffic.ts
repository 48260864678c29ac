/*
 * Open-loop traffic: requests are sent at a constant rate without waiting for replies, so a stall delays every request
 * that arrives during it.
 *
 * Each kind of request has its own connection, and moves to the next node when that fails. In addition, a probe writes
 * through every node, so that the measured outage does not depend on when a client gives up on a frozen node.
 */
import { eventually } from '../../support/eventually.ts'
import { Prng } from '../../support/prng.ts'
import { percentile } from '../bench/closed-loop.ts'
import { type Endpoint, PipelinedConnection } from '../soak/pipelined-connection.ts'
import { LIST_KEY, type Profile } from './profile.ts'
import { cacheRequests, expiringRequests, type RequestGenerator } from './requests.ts'

const PROBES_PER_SECOND = 100

export interface TrafficReport {
  readonly seconds: number
  /** Measured requests that were sent. The latencies include those that failed. */
  readonly requestCount: number
  readonly latencyMs: Readonly<Record<'p50' | 'p99' | 'p999' | 'max', number>>
  /** The longest time without an acknowledged write. */
  readonly outageMs: number
  /** Counts by error code, or `no-reply`, or `not-sent` if no node had a usable connection. Probes are not included. */
  readonly errors: Readonly<Record<string, number>>
  /** The longest pause of this process. Latencies and outages up to this length may not be the server's. */
  readonly clientPauseMs: number
}

interface Stream {
  readonly kind: 'measured' | 'background' | 'probe'
  readonly perSecond: number
  readonly connections: readonly PipelinedConnection[]
  readonly requestOf: RequestGenerator
  current: PipelinedConnection
  sentCount: number
}

class Recording {
  readonly startMs = performance.now()
  readonly latenciesMs: number[] = []
  readonly errors: Record<string, number> = {}
  pendingCount = 0
  outageMs = 0
  clientPauseMs = 0
  #lastWriteMs = this.startMs

  endOutage(): void {
    const nowMs = performance.now()
    this.outageMs = Math.max(this.outageMs, nowMs - this.#lastWriteMs)
    this.#lastWriteMs = nowMs
  }

  countError({ kind }: Stream, code: string): void {
    if (kind !== 'probe') this.errors[code] = (this.errors[code] ?? 0) + 1
  }
}

export class Traffic {
  readonly #streams: Stream[] = []
  #timer: NodeJS.Timeout | undefined
  #startMs = 0
  #lastTickMs = 0
  #recording: Recording | undefined

  /** Starts at the first endpoint. `keyCount` keys have been written, and the latest `profile.keys` of them are used. */
  constructor(endpoints: readonly Endpoint[], profile: Profile, keyCount: number) {
    const random = new Prng(1)
    this.#addStream(
      'measured',
      endpoints,
      profile.requestsPerSecond,
      cacheRequests(profile, keyCount, random),
    )
    this.#addStream('background', endpoints, profile.expirationsPerSecond, expiringRequests(profile, random))
    // Rotating keeps the length constant, whichever writes fail.
    const rotate = ['LMOVE', LIST_KEY, LIST_KEY, 'LEFT', 'RIGHT']
    if (profile.listElements > 0)
      this.#addStream('background', endpoints, profile.listWritesPerSecond, () => rotate)
    for (const endpoint of endpoints)
      this.#addStream('probe', [endpoint], PROBES_PER_SECOND, () => ['SET', 'aged:probe', 'v'])
  }

  async start(): Promise<void> {
    await eventually('all clients have connected', () =>
      this.#streams.every(({ current }) => current.isUsable),
    )
    this.#lastTickMs = this.#startMs = performance.now()
    this.#timer = setInterval(() => this.#onTick(), 1)
  }

  /** Reports on the requests that are sent while `during` runs, and waits for their replies. */
  async record(during: () => Promise<unknown>): Promise<TrafficReport> {
    const recording = new Recording()
    this.#recording = recording
    try {
      await during()
    } finally {
      this.#recording = undefined
    }
    recording.endOutage()
    const seconds = (performance.now() - recording.startMs) / 1000
    await eventually('all requests have completed or timed out', () => recording.pendingCount === 0)
    const sorted = Float64Array.from(recording.latenciesMs).sort()
    const at = (fraction: number): number => percentile(sorted, fraction) ?? Number.NaN
    const latencyMs = { p50: at(0.5), p99: at(0.99), p999: at(0.999), max: at(1) }
    const { clientPauseMs, errors, outageMs } = recording
    return { seconds, requestCount: sorted.length, latencyMs, outageMs, errors, clientPauseMs }
  }

  stop(): void {
    clearInterval(this.#timer)
    for (const { connections } of this.#streams) for (const connection of connections) connection.end()
  }

  #addStream(
    kind: Stream['kind'],
    endpoints: readonly Endpoint[],
    perSecond: number,
    requestOf: Stream['requestOf'],
  ): void {
    const connections = endpoints.map((endpoint) => new PipelinedConnection(endpoint, ['PING']))
    this.#streams.push({ kind, perSecond, connections, requestOf, current: connections[0]!, sentCount: 0 })
  }

  #onTick(): void {
    const nowMs = performance.now()
    const recording = this.#recording
    if (recording) recording.clientPauseMs = Math.max(recording.clientPauseMs, nowMs - this.#lastTickMs)
    this.#lastTickMs = nowMs
    for (const stream of this.#streams) {
      const dueCount = Math.floor(((nowMs - this.#startMs) * stream.perSecond) / 1000)
      const connection = [stream.current, ...stream.connections].find(({ isUsable }) => isUsable)
      stream.current = connection ?? stream.current
      connection?.batch(() => {
        while (stream.sentCount < dueCount) this.#send(stream, stream.requestOf(stream.sentCount++))
      })
      for (; stream.sentCount < dueCount; stream.sentCount++) recording?.countError(stream, 'not-sent')
    }
  }

  #send(stream: Stream, request: readonly string[]): void {
    const recording = this.#recording
    const sentMs = performance.now()
    const complete = (error?: string): void => {
      if (error === undefined && request[0] === 'SET') this.#recording?.endOutage()
      if (recording === undefined) return
      recording.pendingCount--
      if (error !== undefined) recording.countError(stream, error)
      if (stream.kind === 'measured') recording.latenciesMs.push(performance.now() - sentMs)
    }
    if (recording) recording.pendingCount++
    stream.current.send(request, {
      sentMs,
      onReply: ({ type, value }) => complete(type === 'error' ? String(value).split(' ', 1)[0] : undefined),
      onNoReply: () => complete('no-reply'),
    })
  }
}
