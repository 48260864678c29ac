/** Reads through the near cache, and carries the requests of the cache API (wrap/) over the client's connections. */
import type { RequestOptions } from './api.ts'
import type { Dispatcher } from './dispatcher.ts'
import type { NearCache, NearHit } from './near-cache.ts'
import { currentInstant } from './real-time.ts'
import type { Settings } from './settings.ts'
import {
  type ReadRequest,
  type ReadResult,
  type Store,
  type StoreArgument,
  type StoreOptions,
  TTL_NO_EXPIRY,
  TTL_NO_KEY,
} from './wrap/store.ts'

const NO_ENTRY: NearHit = { value: null, ttlMs: TTL_NO_KEY }

export class TcpStore implements Store {
  readonly namespace: string
  readonly #dispatcher: Dispatcher
  /** Undefined once the client is closed. */
  nearCache: NearCache | undefined

  constructor(dispatcher: Dispatcher, { namespace, nearCache }: Settings) {
    this.#dispatcher = dispatcher
    this.namespace = namespace
    this.nearCache = nearCache
  }

  async read(request: ReadRequest): Promise<ReadResult> {
    const { consistency, entryKey, skipsNearCache, tagKeys, timeoutMs, wantsTtl } = request
    const options = { consistency, timeoutMs }
    const cache = consistency === undefined && !skipsNearCache ? this.nearCache : undefined
    if (cache !== undefined) {
      const readKey = (key?: string) => (key === undefined ? NO_ENTRY : this.readThrough(cache, key, options))
      const [entry, ...tags] = await Promise.all([readKey(entryKey), ...tagKeys.map(readKey)])
      return { entry: entry.value, ttlMs: entry.ttlMs, tags: tags.map(({ value }) => value) }
    }
    const send = <T>(name: string, keys: readonly string[]) =>
      this.#dispatcher.submit<T>([[name, ...keys]], { access: 'read', key: keys[0] }, options, true)
    const [entry, ttlMs, tags] = await Promise.all([
      entryKey === undefined ? null : send<Buffer | null>('GET', [entryKey]),
      entryKey === undefined || !wantsTtl ? TTL_NO_KEY : send<number>('PTTL', [entryKey]),
      tagKeys.length === 0 ? [] : send<(Buffer | null)[]>('MGET', tagKeys),
    ])
    return { entry, ttlMs: Number(ttlMs), tags }
  }

  write(
    command: readonly StoreArgument[],
    key: string,
    { consistency, timeoutMs }: StoreOptions,
  ): Promise<unknown> {
    const access = command[0] === 'EVAL' ? 'script' : 'write'
    return this.#dispatcher.submit(
      [command],
      { access, key },
      { consistency, timeoutMs, idempotent: true },
      true,
    )
  }

  async delete(groups: readonly (readonly string[])[], options: StoreOptions): Promise<void> {
    await Promise.all(groups.map((keys) => this.write(['DEL', ...keys], keys[0]!, options)))
  }

  /** The value belongs to the cache. */
  async readThrough(cache: NearCache, key: string, options: RequestOptions | undefined): Promise<NearHit> {
    const now = currentInstant()
    const hit = cache.get(key, now)
    if (hit !== undefined) return hit
    const entry = cache.expect(key, now)
    const traits = { access: 'read', key, isOneKey: true, isCached: true } as const
    // The first read is the tracked one, so that a change between the two invalidates the result.
    const commands = [
      ['CLIENT', 'CACHING', 'YES'],
      ['PTTL', key],
      ['GET', key],
    ]
    const [, ttlMs, value] = await this.#dispatcher.submit<[unknown, unknown, Buffer | null]>(
      commands,
      traits,
      options,
      true,
    )
    const result = { value, ttlMs: typeof ttlMs === 'number' ? ttlMs : TTL_NO_EXPIRY }
    // Invalidations identify keys by their bytes, so do not cache a key that does not round-trip through UTF-8 (a lone surrogate).
    if (typeof ttlMs === 'number' && Buffer.from(key).toString() === key) cache.fill(key, entry, result)
    return result
  }
}
