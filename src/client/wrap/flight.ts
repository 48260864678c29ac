/**
 * Fetches one key for `wrap`: reads the entry, waits for the client that holds the lease, or acquires the lease and computes the value.
 *
 * Several callers can share a flight. Each may have invalidated the key or a tag just before it called, so a result is valid only
 * for those that joined before the request that proves it current: the read, or the request for the lease.
 *
 * Waiting clients must not end up computing one after another when results cannot be cached. So they accept a result that was
 * invalidated only after they began to wait, and a result of undefined is stored briefly, just for them.
 */
import { bytesOf } from '../bytes.ts'
import { CacheError, CLOSED, isOutage } from '../cache-error.ts'
import { encode } from '../codecs.ts'
import { decodeEnvelope } from './envelope.ts'
import { type Acquisition, entryKeyOf, Lease } from './lease.ts'
import type { Store } from './store.ts'
import { claimTags, type Stamp, TagView, tagKeysOf } from './tags.ts'
import type { Timers } from './timers.ts'
import type { WrapPlan } from './wrap-plan.ts'

export interface FlightDeps {
  readonly store: Store
  readonly timers: Timers
  readonly onError: (error: unknown) => void
}

export interface FlightResult {
  /** Undefined if `compute` returned undefined. */
  readonly value: Uint8Array | undefined
  /** The result is valid only for this many callers, in join order. */
  readonly callers: number
  /** The stored entry, if it is due for a refresh. */
  readonly staleEntry?: Uint8Array | undefined
}

/** The right to compute. */
interface Grant {
  readonly lease: Lease
  readonly stamp: Stamp | null
  readonly callers: number
}

/** The state of the tags at some time, and the number of callers that had joined before. */
interface TagSnapshot {
  readonly view: TagView
  readonly callers: number
}

const POLL_MS_MIN = 10
export const POLL_MS_MAX = 250
/** Long enough for every waiting client to poll once more. */
const UNDEFINED_TTL_MS = 4 * POLL_MS_MAX
const RENEWALS_PER_LEASE = 3
const NO_TAGS = new TagView([], [])

export class Flight {
  callers = 0
  readonly #deps: FlightDeps
  readonly #plan: WrapPlan
  #isAborted = false
  #interrupt: ((error: CacheError) => void) | undefined

  constructor(deps: FlightDeps, plan: WrapPlan) {
    this.#deps = deps
    this.#plan = plan
  }

  async get(): Promise<FlightResult> {
    let found: FlightResult | Grant
    try {
      found = await this.#findOrAcquire()
    } catch (error) {
      if (!this.#plan.hasFallback || !isOutage(error)) throw error
      this.#deps.onError(error)
      const { callers } = this
      return { callers, value: await this.#compute() }
    }
    if (!('lease' in found)) return found
    const { lease } = found
    return this.#computeAndStore(found).catch(async (error) => {
      await lease.release().catch(this.#deps.onError)
      throw error
    })
  }

  /**
   * Returns undefined if another client is refreshing the entry, or has done so. On failure the lease is left to expire, which
   * rate-limits all clients' attempts against a source that is down.
   */
  async refresh(staleEntry: Uint8Array): Promise<FlightResult | undefined> {
    const lease = this.#createLease()
    const [{ kind }, { stamp }] = await this.#acquire(lease, staleEntry)
    return kind === 'acquired' ? this.#computeAndStore({ lease, stamp, callers: 0 }) : undefined
  }

  abort(): void {
    this.#isAborted = true
    this.#interrupt?.(new CacheError(CLOSED))
  }

  async #findOrAcquire(): Promise<FlightResult | Grant> {
    const { store, timers } = this.#deps
    const { key, request, staleMs, tags, waitMs } = this.#plan
    const dueMs = timers.monotonicMs() + waitMs
    const { callers } = this
    const keys = { entryKey: entryKeyOf(store, key), tagKeys: tagKeysOf(store, tags) }
    const { entry, ...read } = await store.read({ ...request, ...keys, wantsTtl: staleMs > 0 })
    const found = hitOf(entry, { view: new TagView(tags, read.tags), callers })
    if (found === undefined) return this.#awaitOrAcquire(entry, dueMs)
    const isOld = staleMs > 0 && read.ttlMs >= 0 && read.ttlMs <= staleMs
    return isOld ? { ...found, staleEntry: entry! } : found
  }

  /** `unusable` is the entry that the read has found. */
  async #awaitOrAcquire(unusable: Uint8Array | null, dueMs: number): Promise<FlightResult | Grant> {
    const lease = this.#createLease()
    let replaced = unusable
    /** Taken when this flight first had to wait for another client. */
    let beforeWait: TagSnapshot | undefined
    for (let pollMs = POLL_MS_MIN; ; pollMs = Math.min(pollMs * 1.5, POLL_MS_MAX)) {
      // The last attempt begins after the deadline, because the value may have been stored while this process was stalled.
      const isLast = this.#deps.timers.monotonicMs() > dueMs
      const { callers } = this
      const [acquisition, view] = await this.#acquire(lease, replaced)
      if (acquisition.kind === 'acquired') return { lease, stamp: view.stamp, callers }
      if (acquisition.kind === 'stored') {
        replaced = acquisition.entry
        const found = hitOf(replaced, { view, callers }) ?? (beforeWait && resultOf(replaced, beforeWait))
        if (found !== undefined) return found
      }
      if (isLast)
        throw new CacheError(
          `TIMEOUT another client has not computed the value within ${this.#plan.waitMs} ms`,
        )
      if (acquisition.kind === 'taken') {
        beforeWait ??= { view, callers }
        await this.#sleep(pollMs * (0.5 + Math.random() / 2))
      }
    }
  }

  #createLease(): Lease {
    const { key, leaseMs, request } = this.#plan
    return new Lease(this.#deps.store, key, leaseMs, request)
  }

  #acquire(lease: Lease, replaced: Uint8Array | null): Promise<[Acquisition, TagView]> {
    const { request, tags, totalTtlMs } = this.#plan
    const ttlMs = totalTtlMs || Number.POSITIVE_INFINITY
    return Promise.all([
      lease.acquire(replaced),
      tags.length === 0 ? NO_TAGS : claimTags(this.#deps.store, tags, ttlMs, request),
    ])
  }

  async #computeAndStore({ callers, lease, stamp }: Grant): Promise<FlightResult> {
    const { onError, timers } = this.#deps
    const { leaseMs, tags, totalTtlMs } = this.#plan
    const endRenewals = timers.every(leaseMs / RENEWALS_PER_LEASE, () => void lease.renew().catch(onError))
    const value = await this.#compute().finally(endRenewals)
    // A failure must not hide the result.
    await lease
      .store({ stamp, tags, value }, value === undefined ? UNDEFINED_TTL_MS : totalTtlMs)
      .catch(onError)
    return { value, callers }
  }

  async #compute(): Promise<Uint8Array | undefined> {
    const { codec, compute, waitMs } = this.#plan
    const cancelTimeout = this.#deps.timers.after(waitMs, () =>
      this.#interrupt?.(new CacheError(`TIMEOUT compute did not finish within ${waitMs} ms`)),
    )
    try {
      const computed = await this.#interruptible(compute)
      // The application may reuse a buffer that it has returned.
      return computed === undefined ? undefined : new Uint8Array(bytesOf(encode(codec, computed)))
    } finally {
      cancelTimeout()
    }
  }

  #sleep(ms: number): Promise<unknown> {
    let cancel: (() => void) | undefined
    const sleep = () => new Promise<void>((resolve) => (cancel = this.#deps.timers.after(ms, resolve)))
    return this.#interruptible(sleep).finally(() => cancel?.())
  }

  #interruptible(run: () => unknown): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (this.#isAborted) throw new CacheError(CLOSED)
      this.#interrupt = reject
      Promise.resolve(run()).then(resolve, reject)
    })
  }
}

/** Returns undefined if the entry is missing or invalid. */
function resultOf(entry: Uint8Array | null, { callers, view }: TagSnapshot): FlightResult | undefined {
  const envelope = decodeEnvelope(entry)
  if (envelope === undefined || view.validityOf(envelope, Date.now()) !== 'fresh') return undefined
  return { value: envelope.value, callers }
}

/** Like `resultOf`, but a stored result of undefined is a miss, because it is meant only for the clients that waited for it. */
function hitOf(entry: Uint8Array | null, snapshot: TagSnapshot): FlightResult | undefined {
  const result = resultOf(entry, snapshot)
  return result?.value === undefined ? undefined : result
}
