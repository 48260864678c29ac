/**
 * Entry point of `hypercache-mesh/fetch`: the cache API over HTTP, for runtimes without TCP sockets (docs/clients/caching.md). It
 * imports no Node.js module.
 */
import type { Cache, FetchClientOptions, WrapOptions } from './api.ts'
import { CacheError } from './cache-error.ts'
import { codecOf, codecOfCall, PORTABLE_CODECS } from './codecs.ts'
import { FetchStore } from './fetch-store.ts'
import { CACHE_OPTIONS, cacheSettingsOf, checkOptions } from './options.ts'
import { ComputedValues } from './wrap/computed-values.ts'
import { STORE } from './wrap/store.ts'
import { timersOf } from './wrap/timers.ts'

export type {
  Cache,
  Codec,
  CustomCodec,
  FetchClientOptions,
  InvalidateOptions,
  WaitUntil,
  WrapOptions,
} from './api.ts'
export { CacheError }

const FETCH_CLIENT_OPTIONS = new Set<keyof FetchClientOptions>(['url', 'token', ...CACHE_OPTIONS])

/** Sends no request, and needs no `close`. */
export function createFetchClient(options: FetchClientOptions): Cache {
  checkOptions(options, FETCH_CLIENT_OPTIONS)
  const { token, url } = options ?? {}
  if (typeof url !== 'string' || !/^https?:\/\/[^/@\s]+(?:\/[^?#\s]*)?$/.test(url))
    throw new CacheError("INVALID url must be the HTTP address of a node, such as 'http://127.0.0.1:8379'")
  if (typeof token !== 'string' || !/^[!-~]+$/.test(token))
    throw new CacheError("INVALID token must be the node's http-token. A node without one accepts any text")
  const settings = cacheSettingsOf(options)
  const defaultCodec = codecOf(options.codec ?? 'json', PORTABLE_CODECS)
  const store = new FetchStore({ ...settings, token, url: url.replace(/\/+$/, '') })
  const computed = new ComputedValues({
    ...settings,
    store,
    timers: timersOf<ReturnType<typeof setTimeout>>(globalThis),
    maxPending: Number.POSITIVE_INFINITY,
    mayAbandonPromises: true,
  })
  const client = {
    [STORE]: store,
    async wrap<T>(key: string, compute: () => T | Promise<T>, wrapOptions: WrapOptions = {}): Promise<T> {
      const codec = codecOfCall(wrapOptions, defaultCodec, PORTABLE_CODECS)
      return (await computed.wrap(key, compute, codec, wrapOptions)) as T
    },
    invalidate: computed.invalidate.bind(computed),
    invalidateTags: computed.invalidateTags.bind(computed),
  }
  return client
}
