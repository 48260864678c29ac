/**
 * Carries the requests of the cache API (wrap/) over the REST API. It keeps no connection and no promise between calls, so one
 * instance can serve all requests of a Cloudflare Worker.
 */
import { bytesOf } from './bytes.ts'
import { CacheError, NO_REPLY, TRANSIENT } from './cache-error.ts'
import { delay } from './options.ts'
import {
  type ReadRequest,
  type ReadResult,
  randomId,
  type Store,
  type StoreArgument,
  type StoreOptions,
  TTL_NO_KEY,
} from './wrap/store.ts'

export interface FetchSettings {
  readonly url: string
  readonly token: string
  readonly namespace: string
  readonly timeoutMs: number
}

type Command = readonly StoreArgument[]

const SYNC_TOKEN = 'upstash-sync-token'
const DELETIONS_PER_REQUEST_MAX = 500
const BACKOFF_MS_MIN = 20
const BACKOFF_MS_MAX = 500
/** Function calls take a limited number of arguments. */
const CHUNK_BYTES = 8192

export class FetchStore implements Store {
  readonly namespace: string
  readonly #settings: FetchSettings
  /** Makes every node behind a load balancer show this client its own writes. */
  #syncToken = ''

  constructor(settings: FetchSettings) {
    this.namespace = settings.namespace
    this.#settings = settings
  }

  async read({ entryKey, tagKeys, wantsTtl, ...options }: ReadRequest): Promise<ReadResult> {
    const commands: Command[] = []
    const add = (...command: Command): number => commands.push(command) - 1
    const entryAt = entryKey === undefined ? -1 : add('GET', entryKey)
    const ttlAt = entryKey === undefined || !wantsTtl ? -1 : add('PTTL', entryKey)
    const tagsAt = tagKeys.length === 0 ? -1 : add('MGET', ...tagKeys)
    const replies = commands.length === 0 ? [] : await this.#send(commands, options, false)
    return {
      entry: replies[entryAt] ?? null,
      ttlMs: replies[ttlAt] ?? TTL_NO_KEY,
      tags: replies[tagsAt] ?? [],
    } as ReadResult
  }

  async write(command: Command, _key: string, options: StoreOptions): Promise<unknown> {
    return (await this.#send([command], options, true))[0]
  }

  async delete(groups: readonly (readonly string[])[], options: StoreOptions): Promise<void> {
    for (let at = 0; at < groups.length; at += DELETIONS_PER_REQUEST_MAX) {
      const commands = groups.slice(at, at + DELETIONS_PER_REQUEST_MAX).map((keys) => ['DEL', ...keys])
      await this.#send(commands, options, true)
    }
  }

  async #send(commands: readonly Command[], options: StoreOptions, isWrite: boolean): Promise<unknown[]> {
    const timeoutMs = delay('timeoutMs', options.timeoutMs ?? this.#settings.timeoutMs)
    const body = JSON.stringify(commands.map((args) => args.map(base64Of)))
    const controller = new AbortController()
    const timer = setTimeout(() => controller.abort(), timeoutMs)
    const dueMs = performance.now() + timeoutMs
    let mayHaveRun = false
    try {
      for (let backoffMs = BACKOFF_MS_MIN; ; backoffMs = Math.min(2 * backoffMs, BACKOFF_MS_MAX)) {
        const result = await this.#attempt(body, options, isWrite, controller.signal)
        if (typeof result !== 'string') return result
        mayHaveRun ||= isWrite && /^(?:UNREACHABLE|TIMEOUT|ERR) /.test(result)
        const isTransient = TRANSIENT.test(result) || result.startsWith('UNREACHABLE ')
        if (!isTransient || controller.signal.aborted || performance.now() + backoffMs >= dueMs)
          throw new CacheError(result, mayHaveRun ? 'open' : 'not-done')
        await new Promise((resolve) => setTimeout(resolve, backoffMs * (0.5 + Math.random() / 2)))
      }
    } finally {
      clearTimeout(timer)
    }
  }

  /** Returns the replies, or the first error. */
  async #attempt(
    body: string,
    { consistency }: StoreOptions,
    isWrite: boolean,
    signal: AbortSignal,
  ): Promise<unknown[] | string> {
    const { token, url } = this.#settings
    const sentToken = this.#syncToken
    const headers = {
      authorization: `Bearer ${token}`,
      'argument-encoding': 'base64',
      'upstash-encoding': 'base64',
      ...(sentToken !== '' && { [SYNC_TOKEN]: sentToken }),
      ...(consistency !== undefined && { 'read-consistency': consistency }),
    }
    try {
      const response = await fetch(`${url}/pipeline`, { method: 'POST', body, headers, signal })
      const text = await response.text()
      // After concurrent writes, no node's token covers all of them. One that is new to every node does.
      const hasOverlapped = this.#syncToken !== sentToken
      if (isWrite) this.#syncToken = (!hasOverlapped && response.headers.get(SYNC_TOKEN)) || randomId()
      return repliesOf(response.status, text)
    } catch (error) {
      if (signal.aborted) return NO_REPLY
      const { cause, message } = error as Error
      return `UNREACHABLE ${url}: ${(cause as Error | undefined)?.message ?? message}`
    }
  }
}

/** Throws if the response is not that of a node. */
function repliesOf(status: number, text: string): unknown[] | string {
  if (status >= 500 || status === 429) throw new Error(`HTTP status ${status}`)
  const json = /^[[{]/.test(text) ? JSON.parse(text) : undefined
  const items: { error?: unknown; result?: unknown }[] = Array.isArray(json) ? json : [json ?? {}]
  const error = items.find((item) => typeof item.error === 'string')?.error as string | undefined
  if (error !== undefined) return error
  if (Array.isArray(json)) return items.map(({ result }) => decodeResult(result))
  return `INVALID the url does not lead to the REST API of a node (HTTP status ${status})`
}

/** The status OK is the only string that is not encoded. */
function decodeResult(result: unknown): unknown {
  if (Array.isArray(result)) return result.map(decodeResult)
  if (typeof result !== 'string' || result === 'OK') return result
  const text = atob(result)
  const bytes = new Uint8Array(text.length)
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at)
  return bytes
}

function base64Of(arg: StoreArgument): string {
  const bytes = bytesOf(typeof arg === 'number' ? String(arg) : arg)
  let text = ''
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
    text += String.fromCharCode(...bytes.subarray(at, at + CHUNK_BYTES))
  return btoa(text)
}
