/**
 * The storage of both Next.js handlers. It uses the tags of `wrap`, so `invalidateTags` of any client invalidates pages too.
 *
 * A failed read is a miss, and a failed write is only reported, so the application keeps working without the mesh. A failed
 * invalidation throws, because its caller must not take it for acknowledged.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { Packr } from 'msgpackr'
import { CacheError } from '../cache-error.ts'
import { checkOptions, checkType, delay, positive } from '../options.ts'
import { decodeEnvelope, type Envelope, encodeEnvelope } from '../wrap/envelope.ts'
import { STORE, type Store, type StoreOptions } from '../wrap/store.ts'
import { claimTags, invalidateTags, type Stamp, TagView, tagKeysOf } from '../wrap/tags.ts'
import { FALLBACK_TIMEOUT_MS } from '../wrap/wrap-plan.ts'
import type { NextCacheOptions, TagDurations } from './api.ts'
import { StampHistory } from './stamp-history.ts'

export interface Found<Value> {
  readonly value: Value
  /** One of its tags was invalidated with a stale window. */
  readonly isStale: boolean
  readonly stamp: Stamp | null
}

export interface Rendered {
  readonly value: unknown
  readonly tags: readonly string[]
  /** By `nowMs`. */
  readonly startedMs: number
  /** Set if the value is not new, but was read from the cache with this stamp. */
  readonly stamp?: Stamp | null | undefined
  readonly ttlMs: number
}

const OPTIONS = new Set<keyof NextCacheOptions>(['connect', 'timeoutMs', 'maxTtlMs', 'onError'])
const MAX_TTL_MS = 7 * 86_400_000
/** Every URL has a tag of its own. Such tags are not kept for long, because anybody can request new URLs. */
const READER_TAG_TTL_MS = 3_600_000
const WARNING_INTERVAL_MS = 10_000
const CONNECT_TIMEOUT =
  'TIMEOUT connect has not returned yet: check the seeds, the secret and the name of the mesh'

/** The clock of Next.js, which is monotonic. */
export function nowMs(): number {
  return performance.timeOrigin + performance.now()
}

export class TaggedEntries {
  readonly #connect: NextCacheOptions['connect']
  readonly #request: StoreOptions & { readonly timeoutMs: number }
  readonly #maxTtlMs: number
  readonly #onError: (error: unknown) => void
  readonly #stamps = new StampHistory()
  /** Unlike JSON, it preserves the buffers and maps in a page. */
  readonly #packr = new Packr({ copyBuffers: true })
  /** During a rendering, Next.js intercepts `fetch`, `Date.now` and random numbers, all of which the clients use. */
  readonly #outsideOfRendering = AsyncLocalStorage.snapshot()
  /** A build must not need the mesh, and its entries would have no build ID yet. */
  readonly #isBuilding = process.env.NEXT_PHASE === 'phase-production-build'
  #connecting: Promise<Store> | undefined
  #store: Store | undefined
  #warnedMs = Number.NEGATIVE_INFINITY

  constructor(options: NextCacheOptions) {
    checkOptions(options, OPTIONS)
    if (typeof options?.connect !== 'function')
      throw new CacheError('INVALID connect must be a function that returns a client')
    checkType('onError', options.onError, 'function')
    this.#connect = options.connect
    this.#request = { timeoutMs: delay('timeoutMs', options.timeoutMs ?? FALLBACK_TIMEOUT_MS) }
    this.#maxTtlMs = positive('maxTtlMs', options.maxTtlMs ?? MAX_TTL_MS)
    this.#onError = options.onError ?? ((error) => this.#warn(error))
  }

  /**
   * The entry must also be valid for `readerTags`, which it need not have been stored with. `isDue` says whether Next.js is going to
   * render the value again because of its age.
   */
  get<Value>(
    name: string,
    readerTags: readonly string[],
    isDue: (value: Value) => boolean,
  ): Promise<Found<Value> | undefined> {
    return this.#attempt(async (store) => {
      // A stamp says nothing about a near cache, whose invalidations arrive separately.
      const request = { ...this.#request, skipsNearCache: true }
      const { entry } = await store.read({ ...request, entryKey: keyOf(store, name), tagKeys: [] })
      const envelope = decodeEnvelope(entry)
      const tags = [...new Set([...(envelope?.tags ?? []), ...readerTags])]
      let found: Found<Value> | undefined
      if (envelope !== undefined) {
        const states = await store.read({ ...request, tagKeys: tagKeysOf(store, tags) })
        found = this.#unpackIfValid<Value>(envelope, new TagView(tags, states.tags))
      }
      if (found !== undefined && !found.isStale && !isDue(found.value)) return found
      // Next.js is about to render, and `set` will need a stamp from before that. Claiming the tags returns one. It also creates the
      // missing tags, so check the entry again: it may have been invalid only because a reader's tag did not exist.
      const view = await claimTags(store, tags, READER_TAG_TTL_MS, request)
      this.#stamps.add(view.stamp!, nowMs())
      return envelope && this.#unpackIfValid(envelope, view, found?.value)
    })
  }

  async set(name: string, rendered: Rendered): Promise<void> {
    const { startedMs, stamp = this.#stamps.at(startedMs), tags, ttlMs, value } = rendered
    await this.#attempt((store) => {
      const key = keyOf(store, name)
      const wholeTtlMs = Math.ceil(Math.min(ttlMs, this.#maxTtlMs))
      // The old entry is outdated even if the new one cannot be proven valid.
      if (stamp === undefined || !(wholeTtlMs > 0)) return store.write(['DEL', key], key, this.#request)
      const stored = encodeEnvelope('', { stamp, tags, value: this.#packr.pack(value) })
      return Promise.all([
        tags.length > 0 && claimTags(store, tags, wholeTtlMs, this.#request),
        store.write(['SET', key, stored, 'PX', wholeTtlMs], key, this.#request),
      ])
    })
  }

  /** Without durations, the tags expire immediately. */
  async invalidate(tags: readonly string[], durations: TagDurations | undefined): Promise<void> {
    if (this.#isBuilding) return
    const staleMs = durations ? Math.ceil((durations.expire ?? Number.POSITIVE_INFINITY) * 1000) : 0
    await this.#outsideOfRendering(async () =>
      invalidateTags(await this.#connected(), tags, Math.max(0, staleMs), {}),
    )
  }

  #unpackIfValid<Value>(envelope: Envelope, view: TagView, unpacked?: Value): Found<Value> | undefined {
    const validity = view.validityOf(envelope, Date.now())
    if (validity === 'invalid' || envelope.value === undefined) return undefined
    const { buffer, byteOffset, length } = envelope.value
    const value = unpacked ?? this.#packr.unpack(Buffer.from(buffer, byteOffset, length))
    return { value, isStale: validity === 'stale', stamp: envelope.stamp }
  }

  async #attempt<Result>(run: (store: Store) => Promise<Result>): Promise<Result | undefined> {
    if (this.#isBuilding) return undefined
    return this.#outsideOfRendering(async () => {
      try {
        return await run(this.#store ?? (await withTimeout(this.#connected(), this.#request.timeoutMs)))
      } catch (error) {
        this.#onError(error)
        return undefined
      }
    })
  }

  #connected(): Promise<Store> {
    this.#connecting ??= Promise.resolve()
      .then(this.#connect)
      .then((client) => (this.#store = storeOf(client)))
      .catch((error) => {
        this.#connecting = undefined
        throw error
      })
    return this.#connecting
  }

  #warn(error: unknown): void {
    if (nowMs() - this.#warnedMs < WARNING_INTERVAL_MS) return
    this.#warnedMs = nowMs()
    console.warn(`hypercache-mesh/next: continuing without the cache: ${error}`)
  }
}

function keyOf({ namespace }: Store, name: string): string {
  return `${namespace}next:${name}`
}

function storeOf(client: unknown): Store {
  const store = (client as { [STORE]?: Store } | undefined)?.[STORE]
  if (store !== undefined) return store
  throw new CacheError('INVALID connect must return a client from createClient or createFetchClient')
}

function withTimeout(connecting: Promise<Store>, timeoutMs: number): Promise<Store> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new CacheError(CONNECT_TIMEOUT)), timeoutMs)
    connecting.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}
