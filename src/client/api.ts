/**
 * API [Data]: the public types of the client. This file imports nothing, so that applications need no other types.
 */

export type Consistency = 'one' | 'quorum' | 'all'
/** How values are stored. `text` and `bytes` store them unchanged. */
export type Codec = 'json' | 'msgpack' | 'text' | 'bytes' | CustomCodec
/** `not-done`: nothing has changed, and nothing will. `open`: all of the write, a part or nothing has run, or will run. */
export type Outcome = 'done' | 'not-done' | 'open'
export type CommandArgument = string | number | bigint | Uint8Array

/** A codec of your own. Both functions are synchronous. What they throw becomes the error `CODEC`. */
export interface CustomCodec {
  /** For error messages. */
  readonly name: string
  /** A string is stored as UTF-8. */
  encode(value: unknown): string | Uint8Array
  /** The bytes are yours to keep. */
  decode(bytes: Uint8Array): unknown
}

/** Certificates and keys in PEM format, as for `node:tls`. */
export interface TlsOptions {
  /** The authorities that have issued the certificates of the nodes. Default: those that Node.js trusts. */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[] | undefined
  /** The certificate of this client, for nodes with `tls-auth-clients`. */
  readonly cert?: string | Uint8Array | undefined
  readonly key?: string | Uint8Array | undefined
  readonly passphrase?: string | undefined
  /** A host name that the certificates of all nodes have. Default: each must have the name or address that its node announces. */
  readonly servername?: string | undefined
}

export interface NearCacheOptions {
  /** Default: 10,000. */
  readonly maxKeys?: number | undefined
  /** Of keys and values. Default: 64 MiB. */
  readonly maxBytes?: number | undefined
  /** No value is kept longer. Default: 60,000. */
  readonly maxAgeMs?: number | undefined
}

export interface ClientOptions {
  /** Client addresses of some nodes: `host`, `host:port` or `redis://user:password@host:port/database`. */
  readonly seeds: readonly string[]
  /** Default: true if the seeds begin with `rediss://`. */
  readonly tls?: boolean | TlsOptions | undefined
  readonly username?: string | undefined
  readonly password?: string | undefined
  readonly database?: number | undefined
  /** Default: `json`. */
  readonly codec?: Codec | undefined
  /** Default: what the nodes are configured with. */
  readonly consistency?:
    | Consistency
    | { readonly read?: Consistency; readonly write?: Consistency }
    | undefined
  /** False: connect only to the seeds, which forward the requests. Default: true. */
  readonly direct?: boolean | undefined
  /** True: reads at level `one` go to the owners of their key in turn, not only to its primary. Default: false. */
  readonly useReplicas?: boolean | undefined
  /** True, or its limits: `get` keeps values in this process, until a node says that they have changed. Default: false. */
  readonly nearCache?: boolean | NearCacheOptions | undefined
  /** The time for a call with all its retries. Default: 10,000. */
  readonly timeoutMs?: number | undefined
  /** Default: 3,000. */
  readonly connectTimeoutMs?: number | undefined
  /** How often the ring is read while nothing fails. Default: 5,000. */
  readonly refreshMs?: number | undefined
  /** The most requests without a result. Default: 100,000. */
  readonly maxPending?: number | undefined
  /** The most bytes of those requests. A single request may be longer. Default: 256 MiB. */
  readonly maxPendingBytes?: number | undefined
  /** The most blocking commands at one time: each needs a connection. Default: 256. */
  readonly maxBlocking?: number | undefined
  /** Called for each request. Returns the W3C trace context of the caller. */
  readonly traceparent?: (() => string | undefined) | undefined
  /** Gets the errors that no call can report: a node is lost, or `wrap` cannot refresh or store a value. */
  readonly onError?: ((error: unknown) => void) | undefined
}

export interface RequestOptions {
  readonly consistency?: Consistency | undefined
  readonly timeoutMs?: number | undefined
  /** True: the write does no harm if it runs twice, so the client repeats it after an open outcome. */
  readonly idempotent?: boolean | undefined
}

export interface CommandOptions extends RequestOptions {
  /** True: strings in the reply are bytes, not UTF-8 text. */
  readonly bytes?: boolean | undefined
}

export interface ValueOptions extends RequestOptions {
  readonly codec?: Codec | undefined
}

export interface ExpiryOptions extends ValueOptions {
  /** Default: the value does not expire. */
  readonly ttlMs?: number | undefined
}

export interface SetOptions extends ExpiryOptions {
  readonly onlyIf?: 'absent' | 'present' | undefined
}

export interface WrapOptions extends Omit<ExpiryOptions, 'idempotent'> {
  /** For this time after `ttlMs`, callers get the old value while one client computes the new one. Default: 0. */
  readonly staleMs?: number | undefined
  /** Another client takes over when the computing client has been silent for this time. Default: 5,000. */
  readonly leaseMs?: number | undefined
  /** The longest wait for `compute`, and the longest wait for other clients. Default: 60,000. */
  readonly waitMs?: number | undefined
}

export interface ClientNode {
  readonly id: string
  readonly address: string
  /** The number of slots that the node is the primary of. */
  readonly slots: number
  /** True: the client has lost the node, and sends its requests through other nodes. */
  readonly isDown: boolean
}

/** A call that resolves is done. A call that fails rejects with a `CacheError`, whose `outcome` says what has happened. */
export interface CacheClient {
  /** Null: the key does not exist. With the codec `json`, text that is not JSON is returned as a string. */
  get<T = unknown>(key: string, options?: ValueOptions): Promise<T | null>
  /** False: the condition `onlyIf` did not hold. */
  set(key: string, value: unknown, options?: SetOptions): Promise<boolean>
  /** Returns how many of the keys existed. */
  del(keys: string | readonly string[], options?: RequestOptions): Promise<number>
  incr(key: string, by?: number, options?: RequestOptions): Promise<number>
  mget<T = unknown>(keys: readonly string[], options?: ValueOptions): Promise<(T | null)[]>
  /** Not atomic. After a failure, `error.keys` has the outcome of each key. */
  mset(
    entries: Readonly<Record<string, unknown>> | ReadonlyMap<string, unknown>,
    options?: ExpiryOptions,
  ): Promise<void>
  /** Any command that does not change its connection, such as `['HSET', 'user:1', 'name', 'Ada']`. */
  call<T = unknown>(command: readonly CommandArgument[], options?: CommandOptions): Promise<T>
  /** One transaction. A command that fails while it runs has an Error as its result; the others are done. */
  multi(commands: readonly (readonly CommandArgument[])[], options?: CommandOptions): Promise<unknown[]>
  /** Returns the cached value. If there is none, one client of the whole mesh computes it, and the others wait. */
  wrap<T>(key: string, compute: () => T | Promise<T>, options?: WrapOptions): Promise<T>
  /** The nodes as the client knows them now. */
  nodes(): ClientNode[]
  /** Waits for the calls that have begun, except for blocking commands, and closes all connections. */
  close(): Promise<void>
}
