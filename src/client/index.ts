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
  RequestOptions,
  SetOptions,
  ValueOptions,
  WrapOptions,
} from './api.ts'
import { CacheError } from './cache-error.ts'
import { codecOf, decode, encode, type ValueCodec } from './codecs.ts'
import { CommandSpecs } from './command-specs.ts'
import { Dispatcher } from './dispatcher.ts'
import { allWrites, canFanOut, fanOut } from './fan-out.ts'
import { stripLease } from './lease.ts'
import type { NearCache } from './near-cache.ts'
import { performance } from './real-time.ts'
import type { CommandArgs } from './request.ts'
import { checkOptions, positive, type Settings, settingsOf } from './settings.ts'
import { SingleFlight } from './single-flight.ts'
import { connectPlain, tlsConnector } from './sockets.ts'

export type * from './api.ts'
export { CacheError }

const CONDITIONS = { absent: 'NX', present: 'XX' }

/** Resolves once a seed has returned the mesh topology. Rejects if none does. */
export async function createClient(options: ClientOptions): Promise<CacheClient> {
  const given = settingsOf(options)
  const settings = { ...given, connect: given.isTls ? await tlsConnector(given.tls) : connectPlain }
  const dispatcher = new Dispatcher(settings)
  try {
    return new MeshClient(settings, dispatcher, new CommandSpecs(await dispatcher.discovery.bootstrap()))
  } catch (error) {
    await dispatcher.close()
    throw error
  }
}

class MeshClient implements CacheClient {
  readonly #codec: ValueCodec
  readonly #dispatcher: Dispatcher
  readonly #specs: CommandSpecs
  readonly #singleFlight: SingleFlight
  readonly #nearCache: NearCache | undefined
  #closed: Promise<void> | undefined

  constructor(settings: Settings, dispatcher: Dispatcher, specs: CommandSpecs) {
    this.#codec = settings.codec
    this.#dispatcher = dispatcher
    this.#specs = specs
    this.#nearCache = settings.nearCache
    this.#singleFlight = new SingleFlight(dispatcher, settings)
  }

  async get<T>(key: string, options?: ValueOptions): Promise<T | null> {
    const codec = this.#codecOf(options)
    if (this.#nearCache !== undefined && options?.consistency === undefined && typeof key === 'string')
      return decoded(codec, await this.#getThroughNearCache(this.#nearCache, key, options))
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
    const traits = this.#specs.traitsOf(command)
    if (canFanOut(command)) return fanOut(this.#dispatcher, command, options, options?.bytes)
    return this.#dispatcher.submit([command], traits, options, options?.bytes)
  }

  async multi(commands: readonly CommandArgs[], options?: CommandOptions): Promise<unknown[]> {
    if (!Array.isArray(commands)) throw new CacheError('INVALID multi needs a list of commands')
    checkOptions(options)
    const commandTraits = commands.map((command) => this.#specs.traitsOf(command))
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
    return (await this.#singleFlight.wrap(key, compute, this.#codecOf(options), options)) as T
  }

  nodes(): ClientNode[] {
    return this.#dispatcher.ring.nodes()
  }

  close(): Promise<void> {
    this.#closed ??= this.#singleFlight.close().then(() => this.#dispatcher.close())
    return this.#closed
  }

  async #getThroughNearCache(
    cache: NearCache,
    key: string,
    options: ValueOptions | undefined,
  ): Promise<Buffer | null> {
    const cached = this.#closed === undefined ? cache.get(key, performance.now()) : undefined
    if (cached !== undefined) return cached && Buffer.from(cached)
    const entry = cache.expect(key, performance.now())
    const traits = { access: 'read', key, isOneKey: true, isCached: true } as const
    const commands = [
      ['CLIENT', 'CACHING', 'YES'],
      ['GET', key],
    ]
    const value = await this.#dispatcher.submit<Buffer | null>(commands, traits, options, true)
    // Invalidations identify keys by their bytes, so do not cache a key that does not round-trip through UTF-8 (a lone
    // surrogate).
    if (Buffer.from(key).toString() === key) cache.fill(key, entry, value)
    return value
  }

  /** Also validates the options. */
  #codecOf(options: ValueOptions | undefined): ValueCodec {
    checkOptions(options)
    return options?.codec === undefined ? this.#codec : codecOf(options.codec)
  }
}

function decoded<T>(codec: ValueCodec, stored: Buffer | null): T | null {
  const value = stripLease(stored, Date.now)
  return value === null ? null : (decode(codec, value) as T)
}
