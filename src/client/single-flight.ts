/**
 * Single flight [Adapter]: `wrap`. All callers of a key in one client share one flight, so a thousand of them cost the mesh as
 * much as one. Between clients, the lease in the key decides who computes.
 */
import type { WrapOptions } from './api.ts'
import { CacheError } from './cache-error.ts'
import { type CodecRow, decode } from './codecs.ts'
import { CLOSED } from './connection.ts'
import { type Dispatcher, overloaded } from './dispatcher.ts'
import { Flight, type FlightPlan, type FlightResult } from './flight.ts'
import { clearTimeout, setTimeout } from './real-time.ts'
import { delay, positive, type Settings } from './settings.ts'

export class SingleFlight {
  readonly #dispatcher: Dispatcher
  readonly #settings: Settings
  readonly #flights = new Map<string, { flight: Flight; result: Promise<FlightResult> }>()
  readonly #revalidations = new Map<string, Flight>()
  /** Callers and revalidations that have not ended. */
  #count = 0
  #onEmpty: (() => void) | undefined
  #isClosed = false

  constructor(dispatcher: Dispatcher, settings: Settings) {
    this.#dispatcher = dispatcher
    this.#settings = settings
  }

  async wrap(key: string, compute: () => unknown, codec: CodecRow, options: WrapOptions): Promise<unknown> {
    const plan = { key, compute, codec, onError: this.#settings.onError, ...termsOf(options) }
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

  /** Computations get the time of one call to end. */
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

  /** A caller that is too late for one flight is among the first of the next one. */
  async #join(plan: FlightPlan): Promise<FlightResult> {
    const name = `${plan.request.consistency} ${plan.key}`
    while (!this.#isClosed) {
      const { flight, result } = this.#flights.get(name) ?? this.#begin(name, plan)
      const place = ++flight.callers
      const found = await result
      if (place <= found.callers) return found
    }
    throw new CacheError(CLOSED)
  }

  #begin(name: string, plan: FlightPlan) {
    const flight = new Flight(this.#dispatcher, plan)
    // Begins after the other callers of this moment have joined.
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

function termsOf({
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
    lifeMs: ttlMs === undefined ? 0 : positive('ttlMs', ttlMs) + wholeStaleMs,
    staleMs: wholeStaleMs,
    leaseMs: delay('leaseMs', leaseMs),
    waitMs: delay('waitMs', waitMs),
  }
}
