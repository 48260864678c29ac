/**
 * Dispatcher [Adapter]: owns each request from its call to its result: limits, deadline, retries and outcome.
 *
 * A request is sent again only if it has certainly not run, if it only reads, or if the caller has declared it idempotent.
 * One timer serves all deadlines and retries, and runs only while there are requests.
 */
import type { RequestOptions } from './api.ts'
import { CacheError } from './cache-error.ts'
import type { CommandInfo, Nature } from './command-specs.ts'
import { CLOSED, type Connection, type RequestListener, TICK_MS } from './connection.ts'
import type { Failure } from './outcomes.ts'
import {
  clearInterval,
  clearTimeout,
  performance,
  setImmediate,
  setInterval,
  setTimeout,
} from './real-time.ts'
import { ReplicaReads } from './replica-reads.ts'
import { checkLength, type LengthLimits, NO_SLOT, Request, type Words } from './request.ts'
import { type NodePool, Ring } from './ring.ts'
import { levelsOf, positive, type Settings } from './settings.ts'
import { commandsOf, VIEW_REQUESTS, type View, viewOf } from './view.ts'

const LATE = 'TIMEOUT no reply within the call timeout'
const BACKOFF_MS_MAX = 500
const REFRESH_AFTER_FAILURE_MS = 100
const REFRESH_WHILE_FORWARDED_MS = 1000
/** A read goes to the primary after this time, or half of its own: a frozen replica counts as down only much later. */
const REPLICA_WAIT_MS = 200
const ABOVE_ONE = /READ (?:quorum|all)/

export class Dispatcher implements RequestListener {
  readonly ring: Ring
  readonly discovery: Discovery
  readonly #settings: Settings
  readonly #connections = new Set<Connection>()
  readonly #pending = new Set<Request>()
  readonly #replicaReads: ReplicaReads | undefined
  /** The requests of discovery: each is for one node, and no limit counts it. */
  readonly #own = new Set<Request>()
  /** The clock of those requests. It stands still when this process does. */
  #tickedMs = 0
  #pendingBytes = 0
  #blockingCount = 0
  #lastDown = ''
  #timer: NodeJS.Timeout | undefined
  /** Set when the client closes. */
  #onEmpty: (() => void) | undefined

  constructor(settings: Settings) {
    const onDown = (message: string, lostId: string | undefined): void => {
      if (lostId !== undefined) this.ring.markDown(lostId)
      this.#lastDown = message
      this.discovery.refreshIn(REFRESH_AFTER_FAILURE_MS)
      // The application's code must not run in the middle of a change of state.
      queueMicrotask(() => settings.onError(new CacheError(message)))
    }
    this.#settings = settings
    this.#replicaReads = settings.usesReplicas ? new ReplicaReads((read) => this.#recall(read)) : undefined
    this.ring = new Ring({ settings, requests: this, connections: this.#connections, onDown })
    this.discovery = new Discovery(this.ring, (pool, words) => this.#request(pool, words), settings)
  }

  /** Resolves with the reply to the last command. */
  submit<T>(
    commands: readonly Words[],
    nature: Nature,
    options: RequestOptions = {},
    wantsBytes = false,
  ): Promise<T> {
    const { nearCache } = this.#settings
    const result = this.#submit<T>(commands, nature, options, wantsBytes)
    if (nearCache === undefined || nature.access === 'read') return result
    nearCache.onWrite(commands)
    return result.finally(() => nearCache.onWrite(commands))
  }

  #submit<T>(
    commands: readonly Words[],
    nature: Nature,
    options: RequestOptions,
    wantsBytes: boolean,
  ): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const settings = this.#settings
      const { consistency, idempotent, timeoutMs } = options
      const request = new Request(commands, resolve as Request['resolve'], reject)
      request.access = nature.access
      request.blockMs = nature.blockMs ?? 0
      request.slot = this.ring.slotOf(nature.key)
      request.isOneKey = nature.isOneKey === true
      request.isCached = nature.isCached === true
      request.levels = consistency === undefined ? settings.levels : levelsOf(consistency)
      request.traceparent = settings.traceparent?.()
      request.wantsBytes = wantsBytes
      request.isIdempotent = idempotent === true
      request.dueMs =
        performance.now() +
        (timeoutMs === undefined ? settings.timeoutMs + request.blockMs : positive('timeoutMs', timeoutMs))
      request.hasOwnTimeout = timeoutMs !== undefined
      checkLength(commands, request.bytes, this.discovery.limits)
      this.#admit(request)
      this.#replicaReads?.onSubmit(request)
      if (!nature.suitsReplica || !this.#tryReplica(request)) this.#send(request)
    })
  }

  onReply(request: Request, reply: unknown): void {
    if (this.#settle(request)) request.resolve(reply)
  }

  onFailure(request: Request, { isTransient, mayHaveRun, message }: Failure): void {
    if (request.isSettled) return
    if (this.#replicaReads?.has(request)) return this.#recall(request)
    request.isSent = false
    request.isOpen ||= mayHaveRun && request.access !== 'read'
    if (!isTransient || this.#own.has(request)) return this.#reject(request, message)
    this.discovery.refreshIn(REFRESH_AFTER_FAILURE_MS)
    if (request.isOpen && !request.isIdempotent) return this.#reject(request, message)
    const backoffMs = Math.min(BACKOFF_MS_MAX, TICK_MS * (2 ** request.failures++ - 1))
    request.retryMs = performance.now() + backoffMs * (0.5 + Math.random() / 2)
    // An attempt just before the deadline would turn a certain refusal into an open outcome.
    if (request.retryMs + backoffMs > request.dueMs) this.#reject(request, message)
    // What never left goes to the next node at once, so that later calls do not overtake it.
    else if (request.failures === 1 && message.startsWith('UNREACHABLE')) this.#send(request)
  }

  async close(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#onEmpty = resolve
      for (const request of this.#pending) if (request.blockMs > 0) this.#reject(request, CLOSED)
      if (this.#pending.size === 0) resolve()
    })
    this.discovery.close()
    clearInterval(this.#timer)
    const connections = [...this.#connections]
    for (const connection of connections) connection.close()
    await Promise.all(connections.map(({ closed }) => closed))
  }

  #request(pool: NodePool, words: Words): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const { connectTimeoutMs, levels, timeoutMs } = this.#settings
      const request = new Request([words], resolve, reject)
      request.levels = levels
      request.dueMs = this.#tickedMs + connectTimeoutMs + timeoutMs
      // At the start there may be no other node to ask.
      if (!this.discovery.hasRing) request.hedgesLeft = 0
      this.#own.add(request)
      this.#startTicking()
      pool.send(request)
    })
  }

  #admit(request: Request): void {
    const { maxBlocking, maxPending, maxPendingBytes } = this.#settings
    const { size } = this.#pending
    if (this.#onEmpty !== undefined) throw new CacheError(CLOSED)
    if (size >= maxPending) throw overloaded('maxPending')
    if (size > 0 && this.#pendingBytes + request.bytes > maxPendingBytes) throw overloaded('maxPendingBytes')
    if (request.blockMs > 0 && this.#blockingCount >= maxBlocking) throw overloaded('maxBlocking')
    if (request.blockMs > 0) this.#blockingCount++
    this.#pending.add(request)
    this.#pendingBytes += request.bytes
    this.#startTicking()
  }

  #send(request: Request): void {
    const { failures, slot } = request
    const pool = this.ring.route(slot, failures)
    request.retryMs = Number.POSITIVE_INFINITY
    if (pool === undefined)
      return this.onFailure(request, { message: this.#lastDown, mayHaveRun: false, isTransient: true })
    if (this.#settings.isDirect && slot !== NO_SLOT && pool !== this.ring.primaryOf(slot))
      this.discovery.refreshIn(REFRESH_WHILE_FORWARDED_MS)
    pool.send(request)
  }

  #tryReplica(read: Request): boolean {
    const { blockMs, dueMs, levels, slot } = read
    if (!this.#replicaReads?.allows(read) || slot === NO_SLOT || blockMs > 0 || ABOVE_ONE.test(levels))
      return false
    const replica = this.ring.nextReplicaOf(slot)
    if (replica === undefined) return false
    const nowMs = performance.now()
    read.retryMs = nowMs + Math.min(REPLICA_WAIT_MS, (dueMs - nowMs) / 2)
    this.#replicaReads.add(read)
    replica.send(read)
    return true
  }

  /** A copy of the read takes the usual route. The reply of the replica no longer counts: it may show a later write. */
  #recall(read: Request): void {
    const copy = Object.assign(new Request([], read.resolve, read.reject), read, { isSent: false })
    this.#pending.add(copy)
    this.#pendingBytes += copy.bytes
    this.#settle(read)
    this.#send(copy)
  }

  #startTicking(): void {
    // Sockets are read between the two, so replies that came while this process stood still are in time. The time is taken
    // before that: a call that is made in between has not been sent yet.
    this.#timer ??= setInterval(() => setImmediate(this.#tick, performance.now()), TICK_MS)
  }

  readonly #tick = (nowMs: number): void => {
    this.#tickedMs += TICK_MS
    for (const request of this.#pending) {
      if (nowMs >= request.dueMs) this.#reject(request, LATE)
      else if (nowMs < request.retryMs) continue
      else if (this.#replicaReads?.has(request)) this.#recall(request)
      else this.#send(request)
    }
    for (const request of this.#own) if (this.#tickedMs >= request.dueMs) this.#reject(request, LATE)
    let isIdle = this.#pending.size + this.#own.size === 0
    for (const connection of this.#connections) {
      connection.tick()
      isIdle &&= connection.isIdle
    }
    if (!isIdle) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }

  #reject(request: Request, message: string): void {
    const isOpen = request.isOpen || (request.isSent && request.access !== 'read')
    if (this.#settle(request)) request.reject(new CacheError(message, isOpen ? 'open' : 'not-done'))
  }

  /** False: the request has its result already. */
  #settle(request: Request): boolean {
    if (request.isSettled) return false
    request.isSettled = true
    // A connection keeps the request until its late reply has come.
    request.payload = ''
    if (!this.#pending.delete(request)) return this.#own.delete(request)
    this.#replicaReads?.onSettled(request)
    this.#pendingBytes -= request.bytes
    if (request.blockMs > 0) this.#blockingCount--
    if (this.#pending.size === 0) this.#onEmpty?.()
    return true
  }
}

export function overloaded(limit: string): CacheError {
  return new CacheError(`OVERLOADED the client has reached its limit ${limit}: nothing was sent`)
}

/** A mesh in trouble must not get requests from every client at every node. */
const QUERIED_MAX = 3

type Send = (pool: NodePool, words: Words) => Promise<unknown>

/**
 * Reads the ring from the first seed that answers, and then again and again from any known node. So the client outlives all its
 * seeds. Each refresh also probes the nodes that are down.
 */
class Discovery {
  hasRing = false
  limits: LengthLimits = { 'client-query-buffer-limit': '0', 'proto-max-bulk-len': '0' }
  readonly #ring: Ring
  readonly #send: Send
  readonly #refreshMs: number
  readonly #isTls: boolean
  #timer: NodeJS.Timeout | undefined
  /** The shortest delay that was asked for since the last refresh began. */
  #delayMs = Number.POSITIVE_INFINITY
  #isReading = false
  #isClosed = false

  constructor(ring: Ring, send: Send, { isTls, refreshMs }: Settings) {
    this.#isTls = isTls
    this.#ring = ring
    this.#send = send
    this.#refreshMs = refreshMs
  }

  /** Returns the commands of the mesh. */
  async bootstrap(): Promise<CommandInfo[]> {
    const answers = this.#ring.seeds.map((seed) =>
      Promise.all([this.#viewOf(seed), this.#send(seed, ['COMMAND']).then(commandsOf)]),
    )
    const [view, commands] = await Promise.any(answers).catch(({ errors }: { errors: CacheError[] }) => {
      // A wrong password says more than a seed that is down.
      const refusal = errors.find(({ code }) => code !== 'UNREACHABLE')
      throw refusal ?? new CacheError(errors.map(({ message }) => message).join('; '))
    })
    this.#use(view)
    this.refreshIn(view.isOk ? this.#refreshMs : 0)
    return commands
  }

  refreshIn(ms: number): void {
    if (ms >= this.#delayMs || this.#isClosed) return
    this.#delayMs = ms
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => void this.#refresh(), ms).unref()
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  async #refresh(): Promise<void> {
    this.#delayMs = Number.POSITIVE_INFINITY
    this.refreshIn(this.#refreshMs)
    for (const pool of this.#ring.pools) {
      pool.trim()
      if (pool.state === 'down') pool.probe()
    }
    if (this.#isReading) return
    this.#isReading = true
    for (const pool of this.#ring.inTurn().slice(0, QUERIED_MAX)) {
      // The pool reports a node that does not answer.
      const view = await this.#viewOf(pool).catch(() => undefined)
      if (this.#isClosed) return
      if (!view?.isOk) continue
      this.#use(view)
      break
    }
    this.#isReading = false
  }

  #use({ keyGroups, limits, shards }: View): void {
    this.hasRing = true
    this.limits = limits
    this.#ring.update(shards, keyGroups)
  }

  async #viewOf(pool: NodePool): Promise<View> {
    return viewOf(await Promise.all(VIEW_REQUESTS.map((words) => this.#send(pool, words))), this.#isTls)
  }
}
