/**
 * Flight [Adapter]: gets the value of one key for all callers of `wrap` in this client: reads it, waits for the client that
 * has the lease, or takes the lease and computes it.
 *
 * A caller may have invalidated the key just before its call. So a result is only for the callers that had joined before
 * the step that proves it to be current: the read, the successful store, or else the start of the computation.
 */
import { randomBytes } from 'node:crypto'
import type { RequestOptions } from './api.ts'
import { CacheError } from './cache-error.ts'
import { type CodecRow, encode } from './codecs.ts'
import { CLOSED } from './connection.ts'
import type { Dispatcher } from './dispatcher.ts'
import { isLeased, LEASE_SCRIPT, type LeaseReply, type LeaseStep, TOKEN_BYTES, valueIn } from './lease.ts'
import { clearInterval, clearTimeout, performance, setInterval, setTimeout } from './real-time.ts'
import type { Words } from './request.ts'

const POLL_MS_MIN = 10
const POLL_MS_MAX = 250
const RENEWALS_PER_LEASE = 3

export interface FlightPlan {
  readonly key: string
  readonly codec: CodecRow
  readonly request: RequestOptions
  /** How long the key lives, with its stale time. 0: for ever. */
  readonly lifeMs: number
  readonly staleMs: number
  readonly leaseMs: number
  readonly waitMs: number
  readonly compute: () => unknown
  readonly onError: (error: unknown) => void
}

export interface FlightResult {
  /** Undefined: `compute` has returned undefined. */
  readonly value: Buffer | undefined
  /** The result is for so many of the first callers. */
  readonly callers: number
  readonly isStale: boolean
}

export class Flight {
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
        // This process may have stood still while the value came.
        const last = await this.#read()
        if (last !== undefined) return last
        throw new CacheError(`TIMEOUT another client has not computed the value within ${waitMs} ms`)
      }
      if (lease === 'taken') await this.#pause(pollMs * (0.5 + Math.random() / 2))
    }
    return this.#computeAndStore().catch(async (error) => {
      await this.#tryStep('release')
      throw error
    })
  }

  /** After a failure the lease stays until it ends. That limits the attempts of the whole mesh on a source that is down. */
  async revalidate(): Promise<void> {
    const lease = await this.#step('acquire', this.#plan.leaseMs, this.#plan.staleMs)
    if (lease === 'ok') await this.#computeAndStore()
    // Meanwhile this client begins no other revalidation of the key.
    else if (lease === 'taken') await this.#pause(POLL_MS_MAX)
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
    const value = valueIn(stored, Date.now)
    if (value === null) return undefined
    return { value, callers, isStale: isLeased(stored!) || (leftMs >= 0 && leftMs <= staleMs) }
  }

  async #computeAndStore(): Promise<FlightResult> {
    const { codec, lifeMs } = this.#plan
    const callersAtStart = this.callers
    const computed = await this.#compute()
    const value = computed === undefined ? undefined : Buffer.from(encode(codec, computed))
    const { callers } = this
    const lease = await (value === undefined
      ? this.#tryStep('release')
      : this.#tryStep('store', lifeMs, value))
    return { value, callers: lease === 'ok' ? callers : callersAtStart, isStale: false }
  }

  async #compute(): Promise<unknown> {
    const { compute, leaseMs, waitMs } = this.#plan
    const renewal = setInterval(() => void this.#tryStep('renew', leaseMs), leaseMs / RENEWALS_PER_LEASE)
    const limit = setTimeout(
      () => this.#interrupt?.(new CacheError(`TIMEOUT compute has not ended within ${waitMs} ms`)),
      waitMs,
    )
    try {
      return await this.#interruptible(compute)
    } finally {
      clearInterval(renewal)
      clearTimeout(limit)
    }
  }

  #pause(ms: number): Promise<unknown> {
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

  #step(step: LeaseStep, ...rest: Words): Promise<LeaseReply> {
    const { key, request } = this.#plan
    this.#token ??= randomBytes(TOKEN_BYTES / 2).toString('hex')
    const words = ['EVAL', LEASE_SCRIPT, 1, key, step, this.#token, ...rest]
    return this.#dispatcher.submit([words], { access: 'script', key }, request)
  }

  /** For steps whose failure must not hide the result of `compute`. */
  #tryStep(step: LeaseStep, ...rest: Words): Promise<unknown> {
    return this.#step(step, ...rest).catch((error) => void this.#plan.onError(error))
  }
}
