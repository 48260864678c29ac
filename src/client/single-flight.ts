/**
 * Implements `wrap` with request coalescing. Concurrent callers for a key in one client share a single flight, so a
 * thousand callers put the same load on the mesh as one. Across clients, a lease stored in the key decides which one
 * computes.
 */
import { randomBytes } from 'node:crypto'
import type { RequestOptions, WrapOptions } from './api.ts'
import { CacheError } from './cache-error.ts'
import { decode, encode, type ValueCodec } from './codecs.ts'
import { CLOSED } from './connection.ts'
import { type Dispatcher, overloaded } from './dispatcher.ts'
import { isLeased, LEASE_SCRIPT, type LeaseReply, type LeaseStep, stripLease, TOKEN_BYTES } from './lease.ts'
import { clearInterval, clearTimeout, performance, setInterval, setTimeout } from './real-time.ts'
import type { CommandArgs } from './request.ts'
import { delay, positive, type Settings } from './settings.ts'

export class SingleFlight {
  readonly #dispatcher: Dispatcher
  readonly #settings: Settings
  readonly #flights = new Map<string, { flight: Flight; result: Promise<FlightResult> }>()
  readonly #revalidations = new Map<string, Flight>()
  /** Number of calls and revalidations in progress. */
  #count = 0
  #onEmpty: (() => void) | undefined
  #isClosed = false

  constructor(dispatcher: Dispatcher, settings: Settings) {
    this.#dispatcher = dispatcher
    this.#settings = settings
  }

  async wrap(key: string, compute: () => unknown, codec: ValueCodec, options: WrapOptions): Promise<unknown> {
    const plan = { key, compute, codec, onError: this.#settings.onError, ...parseWrapOptions(options) }
    // Different binary keys can have the same text, and would share a flight.
    if (typeof key !== 'string') throw new CacheError('INVALID the key of wrap must be a string')
    if (typeof compute !== 'function') throw new CacheError('INVALID compute must be a function')
    if (this.#count >= this.#settings.maxPending) throw overloaded('maxPending')
    this.#count++
    try {
      const { isStale, value } = await this.#join(plan)
      if (isStale) this.#revalidate(plan)
      return value === undefined ? undefined : decode(codec, value)
    } finally {
      this.#leave()
    }
  }

  /** Waits up to `timeoutMs` for running computations, then aborts them. */
  async close(): Promise<void> {
    const abort = (): void => {
      this.#isClosed = true
      for (const { flight } of this.#flights.values()) flight.abort()
      for (const flight of this.#revalidations.values()) flight.abort()
    }
    const timer = setTimeout(abort, this.#settings.timeoutMs)
    if (this.#count > 0) await new Promise<void>((resolve) => (this.#onEmpty = resolve))
    clearTimeout(timer)
    abort()
  }

  /** A caller that joins too late to use a flight's result retries with the next flight. */
  async #join(plan: FlightPlan): Promise<FlightResult> {
    const name = `${plan.request.consistency} ${plan.key}`
    while (!this.#isClosed) {
      const { flight, result } = this.#flights.get(name) ?? this.#begin(name, plan)
      const position = ++flight.callers
      const found = await result
      if (position <= found.callers) return found
    }
    throw new CacheError(CLOSED)
  }

  #begin(name: string, plan: FlightPlan) {
    const flight = new Flight(this.#dispatcher, plan)
    // Start in a microtask, so that other callers in the same tick can join first.
    const result = Promise.resolve()
      .then(() => flight.get())
      .finally(() => this.#flights.delete(name))
    this.#flights.set(name, { flight, result })
    return { flight, result }
  }

  #revalidate(plan: FlightPlan): void {
    if (this.#isClosed || this.#revalidations.has(plan.key)) return
    const flight = new Flight(this.#dispatcher, plan)
    this.#revalidations.set(plan.key, flight)
    this.#count++
    void flight
      .revalidate()
      .catch(plan.onError)
      .finally(() => {
        this.#revalidations.delete(plan.key)
        this.#leave()
      })
  }

  #leave(): void {
    if (--this.#count === 0) this.#onEmpty?.()
  }
}

function parseWrapOptions({
  consistency,
  leaseMs = 5000,
  staleMs = 0,
  timeoutMs,
  ttlMs,
  waitMs = 60_000,
}: WrapOptions) {
  if (staleMs !== 0 && ttlMs === undefined) throw new CacheError('INVALID staleMs needs ttlMs')
  const wholeStaleMs = staleMs === 0 ? 0 : positive('staleMs', staleMs)
  return {
    request: { consistency, timeoutMs, idempotent: true },
    totalTtlMs: ttlMs === undefined ? 0 : positive('ttlMs', ttlMs) + wholeStaleMs,
    staleMs: wholeStaleMs,
    leaseMs: delay('leaseMs', leaseMs),
    waitMs: delay('waitMs', waitMs),
  }
}

const POLL_MS_MIN = 10
const POLL_MS_MAX = 250
const RENEWALS_PER_LEASE = 3

interface FlightPlan {
  readonly key: string
  readonly codec: ValueCodec
  readonly request: RequestOptions
  /** The key's TTL, including the stale window. 0 means no expiry. */
  readonly totalTtlMs: number
  readonly staleMs: number
  readonly leaseMs: number
  readonly waitMs: number
  readonly compute: () => unknown
  readonly onError: (error: unknown) => void
}

interface FlightResult {
  /** Undefined if `compute` returned undefined. */
  readonly value: Buffer | undefined
  /** The result is valid only for this many callers, in join order. */
  readonly callers: number
  readonly isStale: boolean
}

/**
 * Fetches one key for all `wrap` callers in this client. It reads the value, waits for the client holding the lease, or
 * acquires the lease and computes the value.
 *
 * A caller may have invalidated the key just before calling, so a result is valid only for callers that joined before
 * the step that proves it current: the read, the successful store, or failing that the start of the computation.
 * Acquiring the lease returns 'ok' (acquired), 'taken' (another client holds it) or 'stored' (the value exists).
 */
class Flight {
  callers = 0
  readonly #dispatcher: Dispatcher
  readonly #plan: FlightPlan
  #token: string | undefined
  #isAborted = false
  #interrupt: ((error: CacheError) => void) | undefined

  constructor(dispatcher: Dispatcher, plan: FlightPlan) {
    this.#dispatcher = dispatcher
    this.#plan = plan
  }

  async get(): Promise<FlightResult> {
    const { leaseMs, waitMs } = this.#plan
    const dueMs = performance.now() + waitMs
    let lease: LeaseReply = 'stored'
    for (let pollMs = POLL_MS_MIN; ; pollMs = Math.min(pollMs * 1.5, POLL_MS_MAX)) {
      const found = lease === 'stored' ? await this.#read() : undefined
      if (found !== undefined) return found
      lease = await this.#step('acquire', leaseMs, 0)
      if (lease === 'ok') break
      if (performance.now() > dueMs) {
        // The value may have been stored while this process was stalled.
        const last = await this.#read()
        if (last !== undefined) return last
        throw new CacheError(`TIMEOUT another client has not computed the value within ${waitMs} ms`)
      }
      if (lease === 'taken') await this.#sleep(pollMs * (0.5 + Math.random() / 2))
    }
    return this.#computeAndStore().catch(async (error) => {
      await this.#tryStep('release')
      throw error
    })
  }

  /** On failure the lease is left to expire, which rate-limits all clients' attempts against a source that is down. */
  async revalidate(): Promise<void> {
    const lease = await this.#step('acquire', this.#plan.leaseMs, this.#plan.staleMs)
    if (lease === 'ok') await this.#computeAndStore()
    // Back off: this client starts no other revalidation of the key during the pause.
    else if (lease === 'taken') await this.#sleep(POLL_MS_MAX)
  }

  abort(): void {
    this.#isAborted = true
    this.#interrupt?.(new CacheError(CLOSED))
  }

  async #read(): Promise<FlightResult | undefined> {
    const { callers } = this
    const { key, request, staleMs } = this.#plan
    const read = <T>(name: string) =>
      this.#dispatcher.submit<T>([[name, key]], { access: 'read', key }, request, true)
    const [stored, leftMs] = await Promise.all([
      read<Buffer | null>('GET'),
      staleMs > 0 ? read<number>('PTTL') : -1,
    ])
    const value = stripLease(stored, Date.now)
    if (value === null) return undefined
    return { value, callers, isStale: isLeased(stored!) || (leftMs >= 0 && leftMs <= staleMs) }
  }

  async #computeAndStore(): Promise<FlightResult> {
    const { codec, totalTtlMs } = this.#plan
    const callersAtStart = this.callers
    const computed = await this.#compute()
    const value = computed === undefined ? undefined : Buffer.from(encode(codec, computed))
    const { callers } = this
    const lease = await (value === undefined
      ? this.#tryStep('release')
      : this.#tryStep('store', totalTtlMs, value))
    return { value, callers: lease === 'ok' ? callers : callersAtStart, isStale: false }
  }

  async #compute(): Promise<unknown> {
    const { compute, leaseMs, waitMs } = this.#plan
    const renewal = setInterval(() => void this.#tryStep('renew', leaseMs), leaseMs / RENEWALS_PER_LEASE)
    const limit = setTimeout(
      () => this.#interrupt?.(new CacheError(`TIMEOUT compute did not finish within ${waitMs} ms`)),
      waitMs,
    )
    try {
      return await this.#interruptible(compute)
    } finally {
      clearInterval(renewal)
      clearTimeout(limit)
    }
  }

  #sleep(ms: number): Promise<unknown> {
    let timer: NodeJS.Timeout | undefined
    const sleep = () => new Promise((resolve) => (timer = setTimeout(resolve, ms)))
    return this.#interruptible(sleep).finally(() => clearTimeout(timer))
  }

  #interruptible(run: () => unknown): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (this.#isAborted) throw new CacheError(CLOSED)
      this.#interrupt = reject
      Promise.resolve(run()).then(resolve, reject)
    })
  }

  #step(step: LeaseStep, ...rest: CommandArgs): Promise<LeaseReply> {
    const { key, request } = this.#plan
    this.#token ??= randomBytes(TOKEN_BYTES / 2).toString('hex')
    const args = ['EVAL', LEASE_SCRIPT, 1, key, step, this.#token, ...rest]
    return this.#dispatcher.submit([args], { access: 'script', key, isOneKey: true }, request)
  }

  /** For steps whose failure must not hide the result of `compute`. */
  #tryStep(step: LeaseStep, ...rest: CommandArgs): Promise<unknown> {
    return this.#step(step, ...rest).catch((error) => void this.#plan.onError(error))
  }
}
