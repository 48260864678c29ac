/**
 * Entry point of the Node.js SDK (docs/clients/sdk.md). The client's methods build commands, which the dispatcher sends to
 * the primary of their key.
 */
/// <reference types="node" preserve="true" />
/// <reference lib="esnext.disposable" preserve="true" />

import type {
  CacheClient,
  ClientNode,
  ClientOptions,
  CommandOptions,
  ExpiryOptions,
  InvalidateOptions,
  RequestOptions,
  SetOptions,
  ValueOptions,
  WrapOptions,
} from './api.ts'
import { CacheError } from './cache-error.ts'
import { codecOfCall, decode, encode, type ValueCodec } from './codecs.ts'
import { Dispatcher } from './dispatcher.ts'
import { allWrites, canFanOut, fanOut } from './fan-out.ts'
import { NODE_CODECS } from './msgpack-codec.ts'
import { checkOptions, positive } from './options.ts'
import { clearInterval, clearTimeout, performance, setInterval, setTimeout } from './real-time.ts'
import type { CommandArgs } from './request.ts'
import { type Settings, settingsOf } from './settings.ts'
import { connectPlain, tlsConnector } from './sockets.ts'
import { TcpStore } from './tcp-store.ts'
import { ComputedValues } from './wrap/computed-values.ts'
import { STORE } from './wrap/store.ts'
import { timersOf } from './wrap/timers.ts'

export type * from './api.ts'
export { CacheError }

const CONDITIONS = { absent: 'NX', present: 'XX' }

/** Resolves once a seed has returned the mesh topology. Rejects if none does. */
export async function createClient(options: ClientOptions): Promise<CacheClient> {
  const given = settingsOf(options)
  const settings = { ...given, connect: given.isTls ? await tlsConnector(given.tls) : connectPlain }
  const dispatcher = new Dispatcher(settings)
  try {
    await dispatcher.discovery.bootstrap()
    return new MeshClient(settings, dispatcher)
  } catch (error) {
    await dispatcher.close()
    throw error
  }
}

class MeshClient implements CacheClient {
  readonly [STORE]: TcpStore
  readonly #settings: Settings
  readonly #dispatcher: Dispatcher
  readonly #computed: ComputedValues
  #closed: Promise<void> | undefined

  constructor(settings: Settings, dispatcher: Dispatcher) {
    const store = (this[STORE] = new TcpStore(dispatcher, settings))
    const timers = timersOf<NodeJS.Timeout>({
      clearInterval,
      clearTimeout,
      performance,
      setInterval,
      setTimeout,
    })
    this.#settings = settings
    this.#dispatcher = dispatcher
    this.#computed = new ComputedValues({ ...settings, store, timers, mayAbandonPromises: false })
  }

  async get<T>(key: string, options?: ValueOptions): Promise<T | null> {
    const codec = this.#codecOf(options)
    // A call that waits for the command table may be a write, which the near cache has not seen yet.
    const nearCache = this.#dispatcher.isLoadingSpecs ? undefined : this[STORE].nearCache
    if (nearCache !== undefined && options?.consistency === undefined && typeof key === 'string')
      return decoded(codec, (await this[STORE].readThrough(nearCache, key, options)).value)
    const traits = { access: 'read', key, isOneKey: true, canRunOnReplica: true } as const
    return decoded(codec, await this.#dispatcher.submit([['GET', key]], traits, options, true))
  }

  async set(key: string, value: unknown, options?: SetOptions): Promise<boolean> {
    const args = ['SET', key, encode(this.#codecOf(options), value)]
    if (options?.ttlMs !== undefined) args.push('PX', String(positive('ttlMs', options.ttlMs)))
    if (options?.onlyIf !== undefined) {
      if (!Object.hasOwn(CONDITIONS, options.onlyIf))
        throw new CacheError('INVALID onlyIf must be absent or present')
      args.push(CONDITIONS[options.onlyIf])
    }
    return (await this.#dispatcher.submit([args], { access: 'write', key, isOneKey: true }, options)) !== null
  }

  async del(keys: string | readonly string[], options?: RequestOptions): Promise<number> {
    checkOptions(options)
    return fanOut(this.#dispatcher, ['DEL'].concat(keys), options)
  }

  async incr(key: string, by = 1, options?: RequestOptions): Promise<number> {
    checkOptions(options)
    return this.#dispatcher.submit([['INCRBY', key, by]], { access: 'write', key, isOneKey: true }, options)
  }

  async mget<T>(keys: readonly string[], options?: ValueOptions): Promise<(T | null)[]> {
    const codec = this.#codecOf(options)
    const values = await fanOut<(Buffer | null)[]>(this.#dispatcher, ['MGET'].concat(keys), options, true)
    return values.map((stored) => decoded(codec, stored))
  }

  async mset(entries: Parameters<CacheClient['mset']>[0], options?: ExpiryOptions): Promise<void> {
    if (
      typeof entries !== 'object' ||
      entries === null ||
      (Symbol.iterator in entries && !(entries instanceof Map))
    )
      throw new CacheError('INVALID the entries of mset must be an object or a Map')
    const codec = this.#codecOf(options)
    const given: [string, unknown][] = entries instanceof Map ? [...entries] : Object.entries(entries)
    const pairs = given.map(([key, value]) => [key, encode(codec, value)] as const)
    if (options?.ttlMs === undefined) await fanOut(this.#dispatcher, ['MSET', ...pairs.flat()], options)
    else {
      // MSET cannot set an expiry.
      const writes = pairs.map(([key, value]) => this.set(key, value, { ...options, codec: 'bytes' }))
      await allWrites(writes, (i) => [pairs[i]![0]])
    }
  }

  async call<T>(command: CommandArgs, options?: CommandOptions): Promise<T> {
    checkOptions(options)
    const specs = this.#dispatcher.specs ?? (await this.#dispatcher.loadSpecs(options?.timeoutMs))
    const traits = specs.traitsOf(command)
    if (canFanOut(command)) return fanOut(this.#dispatcher, command, options, options?.bytes)
    return this.#dispatcher.submit([command], traits, options, options?.bytes)
  }

  async multi(commands: readonly CommandArgs[], options?: CommandOptions): Promise<unknown[]> {
    if (!Array.isArray(commands)) throw new CacheError('INVALID multi needs a list of commands')
    checkOptions(options)
    const specs = this.#dispatcher.specs ?? (await this.#dispatcher.loadSpecs(options?.timeoutMs))
    const commandTraits = commands.map((command) => specs.traitsOf(command))
    const key = commandTraits.find((traits) => traits.key !== undefined)?.key
    const access = commandTraits.every((traits) => traits.access === 'read') ? 'read' : 'write'
    return this.#dispatcher.submit(
      [['MULTI'], ...commands, ['EXEC']],
      { access, key },
      options,
      options?.bytes,
    )
  }

  async wrap<T>(key: string, compute: () => T | Promise<T>, options: WrapOptions = {}): Promise<T> {
    return (await this.#computed.wrap(key, compute, this.#codecOf(options), options)) as T
  }

  invalidate(keys: string | readonly string[], options?: InvalidateOptions): Promise<void> {
    return this.#computed.invalidate(keys, options)
  }

  invalidateTags(tags: string | readonly string[], options?: InvalidateOptions): Promise<void> {
    return this.#computed.invalidateTags(tags, options)
  }

  nodes(): ClientNode[] {
    return this.#dispatcher.ring.nodes()
  }

  close(): Promise<void> {
    this[STORE].nearCache = undefined
    this.#closed ??= this.#computed.close(this.#settings.timeoutMs).then(() => this.#dispatcher.close())
    return this.#closed
  }

  /** Also validates the options. */
  #codecOf(options: ValueOptions | undefined): ValueCodec {
    return codecOfCall(options, this.#settings.codec, NODE_CODECS)
  }
}

function decoded<T>(codec: ValueCodec, stored: Buffer | null): T | null {
  return stored === null ? null : (decode(codec, stored) as T)
}
