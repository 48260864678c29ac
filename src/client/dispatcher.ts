/**
 * Manages each client request from submission to completion: admission limits, deadline, retries and outcome.
 *
 * A request is retried only if it has definitely not run, is read-only, or was declared idempotent. A single timer
 * drives all deadlines and retries, and runs only while requests are pending. A failed request's outcome is `not-done`
 * (no effect) or `open` (unknown).
 */
import type { RequestOptions } from './api.ts'
import { CacheError, CLOSED, NO_REPLY, overloaded } from './cache-error.ts'
import { CommandSpecs, type CommandTraits } from './command-specs.ts'
import { type Connection, type RequestListener, TICK_MS } from './connection.ts'
import { positive } from './options.ts'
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
import { type CommandArgs, checkLength, type LengthLimits, NO_SLOT, Request } from './request.ts'
import { type NodePool, Ring } from './ring.ts'
import { levelsOf, type Settings } from './settings.ts'
import { commandsOf, VIEW_REQUESTS, type View, viewOf } from './view.ts'

const BACKOFF_MS_MAX = 500
const REFRESH_AFTER_FAILURE_MS = 100
const REFRESH_WHILE_FORWARDED_MS = 1000
/**
 * A replica read falls back to the primary after this time or half its timeout, because a stalled replica is marked
 * down much later.
 */
const REPLICA_WAIT_MS = 200
const QUORUM_OR_ALL_READ = /READ (?:quorum|all)/

export class Dispatcher implements RequestListener {
  readonly ring: Ring
  readonly discovery: Discovery
  /** The server's command table, once `loadSpecs` has succeeded. */
  specs: CommandSpecs | undefined
  #loadingSpecs: Promise<CommandSpecs> | undefined
  readonly #settings: Settings
  readonly #connections = new Set<Connection>()
  readonly #pending = new Set<Request>()
  readonly #replicaReads: ReplicaReads | undefined
  /** Each discovery request or ping targets a specific node and is exempt from the limits. */
  readonly #discoveryRequests = new Set<Request>()
  /** Tick-based clock for discovery deadlines. Does not advance while this process is stalled. */
  #tickedMs = 0
  #pendingBytes = 0
  #blockingCount = 0
  #lastDownMessage = ''
  #timer: NodeJS.Timeout | undefined
  /** Set when the client closes. */
  #onEmpty: (() => void) | undefined

  constructor(settings: Settings) {
    const onDown = (message: string, lostId: string | undefined): void => {
      if (lostId !== undefined) this.ring.markDown(lostId)
      this.#lastDownMessage = message
      this.discovery.refreshIn(REFRESH_AFTER_FAILURE_MS)
      // Defer the callback, so that application code does not run in the middle of a state change.
      queueMicrotask(() => settings.onError(new CacheError(message)))
    }
    this.#settings = settings
    this.#replicaReads = settings.usesReplicas
      ? new ReplicaReads((read) => this.#rerouteToPrimary(read))
      : undefined
    this.ring = new Ring({ settings, requests: this, connections: this.#connections, onDown })
    this.discovery = new Discovery(this.ring, (pool, args) => this.#request(pool, args), settings)
  }

  get isLoadingSpecs(): boolean {
    return this.#loadingSpecs !== undefined
  }

  /**
   * Loads the command table, which has over 100 KB and is needed only by `call` and `multi`. Requests that are submitted meanwhile
   * wait for the same promise as those calls, so that all keep their order.
   */
  loadSpecs(timeoutMs: number | undefined): Promise<CommandSpecs> {
    if (this.#loadingSpecs !== undefined) return this.#loadingSpecs
    const reply = this.submit([['COMMAND']], { access: 'read', key: undefined }, { timeoutMs })
    this.#loadingSpecs = reply.then((commands) => (this.specs = new CommandSpecs(commandsOf(commands))))
    const end = () => (this.#loadingSpecs = undefined)
    this.#loadingSpecs.then(end, end)
    return this.#loadingSpecs
  }

  /** Resolves with the reply to the last command. */
  submit<T>(
    commands: readonly CommandArgs[],
    traits: CommandTraits,
    options: RequestOptions = {},
    wantsBytes = false,
  ): Promise<T> {
    const { nearCache } = this.#settings
    const result = this.#submit<T>(commands, traits, options, wantsBytes)
    if (nearCache === undefined || traits.access === 'read') return result
    nearCache.onWrite(commands)
    return result.finally(() => nearCache.onWrite(commands))
  }

  #submit<T>(
    commands: readonly CommandArgs[],
    traits: CommandTraits,
    options: RequestOptions,
    wantsBytes: boolean,
  ): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const settings = this.#settings
      const { consistency, idempotent, timeoutMs } = options
      const request = new Request(commands, resolve as Request['resolve'], reject)
      request.access = traits.access
      request.blockMs = traits.blockMs ?? 0
      request.slot = this.ring.slotOf(traits.key)
      request.isOneKey = traits.isOneKey === true
      request.isCached = traits.isCached === true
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
      if (this.#loadingSpecs === undefined) this.#start(request, traits)
      else this.#startAfter(this.#loadingSpecs, request, traits)
    })
  }

  #start(request: Request, { canRunOnReplica }: CommandTraits): void {
    this.#replicaReads?.onSubmit(request)
    if (!canRunOnReplica || !this.#tryReplica(request)) this.#send(request)
  }

  /** The request may time out while it waits. */
  #startAfter(wait: Promise<unknown>, request: Request, traits: CommandTraits): void {
    const start = () => request.isSettled || this.#start(request, traits)
    wait.then(start, start)
  }

  onReply(request: Request, reply: unknown): void {
    if (this.#settle(request)) request.resolve(reply)
  }

  onFailure(request: Request, { isTransient, mayHaveRun, message }: Failure): void {
    if (request.isSettled) return
    if (this.#replicaReads?.has(request)) return this.#rerouteToPrimary(request)
    request.isSent = false
    request.isOutcomeUnknown ||= mayHaveRun && request.access !== 'read'
    if (!isTransient || this.#discoveryRequests.has(request)) return this.#reject(request, message)
    this.discovery.refreshIn(REFRESH_AFTER_FAILURE_MS)
    if (request.isOutcomeUnknown && !request.isIdempotent) return this.#reject(request, message)
    const backoffMs = Math.min(BACKOFF_MS_MAX, TICK_MS * (2 ** request.failures++ - 1))
    request.retryMs = performance.now() + backoffMs * (0.5 + Math.random() / 2)
    // Retrying just before the deadline could turn a definite failure into an unknown outcome.
    if (request.retryMs + backoffMs > request.dueMs) this.#reject(request, message)
    // Reroute an unsent request immediately, so that later calls do not overtake it.
    else if (request.failures === 1 && message.startsWith('UNREACHABLE')) this.#send(request)
  }

  async close(): Promise<void> {
    // Calls that wait for the command table enter `#pending` only after it has loaded, and must finish too.
    await this.#loadingSpecs?.catch(() => {})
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

  ping(connection: Connection): Promise<unknown> {
    return this.#request(connection, ['PING'])
  }

  #request(target: NodePool | Connection, args: CommandArgs): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const { connectTimeoutMs, levels, timeoutMs } = this.#settings
      const request = new Request([args], resolve, reject)
      request.levels = levels
      request.dueMs = this.#tickedMs + connectTimeoutMs + timeoutMs
      // During bootstrap there may be no other node to query.
      if (!this.discovery.hasRing) request.hedgesLeft = 0
      this.#discoveryRequests.add(request)
      this.#startTicking()
      target.send(request)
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
      return this.onFailure(request, { message: this.#lastDownMessage, mayHaveRun: false, isTransient: true })
    if (this.ring.isDirect && slot !== NO_SLOT && pool !== this.ring.primaryOf(slot))
      this.discovery.refreshIn(REFRESH_WHILE_FORWARDED_MS)
    pool.send(request)
  }

  #tryReplica(read: Request): boolean {
    const { blockMs, dueMs, levels, slot } = read
    if (
      !this.#replicaReads?.allows(read) ||
      !this.ring.isDirect ||
      slot === NO_SLOT ||
      blockMs > 0 ||
      QUORUM_OR_ALL_READ.test(levels)
    )
      return false
    const replica = this.ring.nextReplicaOf(slot)
    if (replica === undefined) return false
    const nowMs = performance.now()
    read.retryMs = nowMs + Math.min(REPLICA_WAIT_MS, (dueMs - nowMs) / 2)
    this.#replicaReads.add(read)
    replica.send(read)
    return true
  }

  /**
   * Resends a replica read via the normal route. The replica's reply is then ignored, because it may reflect a later
   * write.
   */
  #rerouteToPrimary(read: Request): void {
    const copy = Object.assign(new Request([], read.resolve, read.reject), read, { isSent: false })
    this.#pending.add(copy)
    this.#pendingBytes += copy.bytes
    this.#settle(read)
    this.#send(copy)
  }

  #startTicking(): void {
    // Sockets are polled between the timer and setImmediate, so replies that arrived during a stall do not time out.
    // The time is read before polling, because a call made in between has not been sent yet.
    this.#timer ??= setInterval(() => setImmediate(this.#tick, performance.now()), TICK_MS)
  }

  readonly #tick = (nowMs: number): void => {
    this.#tickedMs += TICK_MS
    for (const request of this.#pending) {
      if (nowMs >= request.dueMs) this.#reject(request, NO_REPLY)
      else if (nowMs < request.retryMs) continue
      else if (this.#replicaReads?.has(request)) this.#rerouteToPrimary(request)
      else this.#send(request)
    }
    for (const request of this.#discoveryRequests)
      if (this.#tickedMs >= request.dueMs) this.#reject(request, NO_REPLY)
    let isIdle = this.#pending.size + this.#discoveryRequests.size === 0
    for (const connection of this.#connections) {
      connection.tick()
      isIdle &&= connection.isIdle
    }
    if (!isIdle) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }

  #reject(request: Request, message: string): void {
    const isOutcomeUnknown = request.isOutcomeUnknown || (request.isSent && request.access !== 'read')
    if (this.#settle(request)) request.reject(new CacheError(message, isOutcomeUnknown ? 'open' : 'not-done'))
  }

  /** Returns false if the request was already settled. */
  #settle(request: Request): boolean {
    if (request.isSettled) return false
    request.isSettled = true
    // Free the payload, because the connection retains the request until its late reply arrives.
    request.payload = ''
    if (!this.#pending.delete(request)) return this.#discoveryRequests.delete(request)
    this.#replicaReads?.onSettled(request)
    this.#pendingBytes -= request.bytes
    if (request.blockMs > 0) this.#blockingCount--
    if (this.#pending.size === 0) this.#onEmpty?.()
    return true
  }
}

/** Limits the nodes queried per refresh, so that clients do not flood a degraded mesh. */
const QUERIED_MAX = 3

type Send = (pool: NodePool, args: CommandArgs) => Promise<unknown>

/**
 * Loads the ring (the slot-to-node map) from the first seed that replies, then refreshes it periodically from any known
 * node, so the client keeps working after all its seeds have stopped. Each refresh also probes the nodes that are down.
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
  #isRefreshing = false
  #isClosed = false

  constructor(ring: Ring, send: Send, { isTls, refreshMs }: Settings) {
    this.#isTls = isTls
    this.#ring = ring
    this.#send = send
    this.#refreshMs = refreshMs
  }

  /** Loads the initial ring. */
  async bootstrap(): Promise<void> {
    const views = this.#ring.seeds.map((seed) => this.#viewOf(seed))
    const view = await Promise.any(views).catch(({ errors }: { errors: CacheError[] }) => {
      // An error such as a wrong password is more informative than an unreachable seed.
      const refusal = errors.find(({ code }) => code !== 'UNREACHABLE')
      throw refusal ?? new CacheError(errors.map(({ message }) => message).join('; '))
    })
    this.#ring.chooseRouting(view.isEdge)
    this.#applyView(view)
    this.refreshIn(view.isOk ? this.#refreshMs : 0)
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
    if (this.#isRefreshing) return
    this.#isRefreshing = true
    for (const pool of this.#ring.roundRobin().slice(0, QUERIED_MAX)) {
      // The pool already reports unreachable nodes.
      const view = await this.#viewOf(pool).catch(() => undefined)
      if (this.#isClosed) return
      if (!view?.isOk) continue
      this.#applyView(view)
      break
    }
    this.#isRefreshing = false
  }

  #applyView({ keyGroups, limits, shards }: View): void {
    this.hasRing = true
    this.limits = limits
    this.#ring.update(shards, keyGroups)
  }

  async #viewOf(pool: NodePool): Promise<View> {
    return viewOf(await Promise.all(VIEW_REQUESTS.map((args) => this.#send(pool, args))), this.#isTls)
  }
}
