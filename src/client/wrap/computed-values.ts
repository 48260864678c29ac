/**
 * The cache API of both clients: `wrap`, `invalidate` and `invalidateTags` (docs/clients/caching.md). Concurrent callers for a key
 * in one client can share a flight, so that a thousand of them put the same load on the mesh as one. Across clients, a lease decides
 * which one computes.
 *
 * Nothing here depends on a timer or a connection staying alive. A process may be suspended at any point.
 */
import { setBounded } from '../../runtime/scheduling/bounded-map.ts'
import type { InvalidateOptions, WaitUntil, WrapOptions } from '../api.ts'
import { CacheError, CLOSED, overloaded } from '../cache-error.ts'
import { decode, type ValueCodec } from '../codecs.ts'
import { checkOptions } from '../options.ts'
import { Flight, type FlightDeps, type FlightResult, POLL_MS_MAX } from './flight.ts'
import { keysOf } from './lease.ts'
import { invalidateTags } from './tags.ts'
import { checkKey, planOf, tagsOf, type WrapPlan } from './wrap-plan.ts'

export interface ComputedValuesDeps extends FlightDeps {
  readonly waitUntil: WaitUntil | undefined
  readonly maxPending: number
  /**
   * True if a promise may never settle, as in workerd once the request that created it has ended. Flights are then not recorded: other
   * callers would wait for them forever, and the records would leak.
   */
  readonly mayAbandonPromises: boolean
}

const RECENT_REFRESHES_MAX = 1024

export class ComputedValues {
  readonly #deps: ComputedValuesDeps
  readonly #shared = new Map<string, { flight: Flight; result: Promise<FlightResult> }>()
  readonly #refreshes = new Set<Flight>()
  /** When this client last tried to refresh each key. */
  readonly #refreshedMs = new Map<string, number>()
  /** The number of calls and refreshes in progress. */
  #count = 0
  #onEmpty: (() => void) | undefined
  #isClosed = false

  constructor(deps: ComputedValuesDeps) {
    this.#deps = deps
  }

  async wrap(key: string, compute: () => unknown, codec: ValueCodec, options: WrapOptions): Promise<unknown> {
    const plan = planOf(key, compute, codec, options)
    if (this.#count >= this.#deps.maxPending) throw overloaded('maxPending')
    this.#count++
    try {
      const found = await (this.#deps.mayAbandonPromises
        ? new Flight(this.#deps, plan).get()
        : this.#join(plan))
      const refresh = found.staleEntry && this.#refresh(plan, found.staleEntry)
      if (refresh !== undefined && !plan.awaitsRefresh) this.#keepAlive(plan, refresh)
      const { value } = (plan.awaitsRefresh && (await refresh)) || found
      return value === undefined ? undefined : decode(codec, value)
    } finally {
      this.#leave()
    }
  }

  async invalidate(keys: string | readonly string[], options: InvalidateOptions = {}): Promise<void> {
    checkOptions(options)
    const { store } = this.#deps
    await store.delete(
      [keys].flat().map((key) => keysOf(store, checkKey(key))),
      options,
    )
  }

  async invalidateTags(tags: string | readonly string[], options: InvalidateOptions = {}): Promise<void> {
    checkOptions(options)
    await invalidateTags(this.#deps.store, tagsOf([tags].flat()), 0, options)
  }

  /** Waits for running computations, and aborts them after the timeout. */
  async close(timeoutMs: number): Promise<void> {
    const abort = (): void => {
      this.#isClosed = true
      for (const { flight } of this.#shared.values()) flight.abort()
      for (const flight of this.#refreshes) flight.abort()
    }
    const cancel = this.#deps.timers.after(timeoutMs, abort)
    if (this.#count > 0) await new Promise<void>((resolve) => (this.#onEmpty = resolve))
    cancel()
    abort()
  }

  /** A caller that joins too late to use a flight's result retries with the next flight. */
  async #join(plan: WrapPlan): Promise<FlightResult> {
    const name = JSON.stringify([plan.key, plan.tags, plan.request.consistency, plan.hasFallback])
    while (!this.#isClosed) {
      const { flight, result } = this.#shared.get(name) ?? this.#begin(name, plan)
      const position = ++flight.callers
      const found = await result
      if (position <= found.callers) return found
    }
    throw new CacheError(CLOSED)
  }

  #begin(name: string, plan: WrapPlan) {
    const flight = new Flight(this.#deps, plan)
    // Start in a microtask, so that other callers in the same tick can join first.
    const result = Promise.resolve()
      .then(() => flight.get())
      .finally(() => this.#shared.delete(name))
    this.#shared.set(name, { flight, result })
    return { flight, result }
  }

  /** Returns undefined if this client has just tried. The promise never rejects. */
  #refresh(plan: WrapPlan, staleEntry: Uint8Array): Promise<FlightResult | undefined> | undefined {
    const { onError, timers } = this.#deps
    const nowMs = timers.monotonicMs()
    const isRecent = nowMs - (this.#refreshedMs.get(plan.key) ?? Number.NEGATIVE_INFINITY) < POLL_MS_MAX
    if (this.#isClosed || isRecent) return undefined
    setBounded(this.#refreshedMs, plan.key, nowMs, RECENT_REFRESHES_MAX)
    const flight = new Flight(this.#deps, plan)
    if (!this.#deps.mayAbandonPromises) this.#refreshes.add(flight)
    this.#count++
    return flight
      .refresh(staleEntry)
      .then((result) => {
        if (result !== undefined) this.#refreshedMs.delete(plan.key)
        return result
      })
      .catch((error) => void onError(error))
      .finally(() => {
        this.#refreshes.delete(flight)
        this.#leave()
      })
  }

  /** A platform's `waitUntil` may throw outside of a request. */
  #keepAlive({ waitUntil = this.#deps.waitUntil }: WrapPlan, refresh: Promise<unknown>): void {
    try {
      waitUntil?.(refresh)
    } catch (error) {
      this.#deps.onError(error)
    }
  }

  #leave(): void {
    if (--this.#count === 0) this.#onEmpty?.()
  }
}
