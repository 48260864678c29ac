/**
 * The client's public types. This file has no imports, so applications need no other type declarations.
 */

export type Consistency = 'one' | 'quorum' | 'all'
/** How values are stored. `text` and `bytes` store them unchanged. */
export type Codec = 'json' | 'msgpack' | 'text' | 'bytes' | CustomCodec
/**
 * `not-done`: the write had no effect and never will. `open`: the outcome is unknown, and any part of it may have run
 * or still run.
 */
export type Outcome = 'done' | 'not-done' | 'open'
export type CommandArgument = string | number | bigint | Uint8Array

/** A user-defined codec. Both functions must be synchronous. Exceptions are reported as `CODEC` errors. */
export interface CustomCodec {
  /** For error messages. */
  readonly name: string
  /** A string is stored as UTF-8. */
  encode(value: unknown): string | Uint8Array
  /** The codec may keep or modify `bytes`. */
  decode(bytes: Uint8Array): unknown
}

/** Certificates and keys in PEM format, as for `node:tls`. */
export interface TlsOptions {
  /** The CAs that issued the nodes' certificates. Default: the CAs that Node.js trusts. */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[] | undefined
  /** The certificate of this client, for nodes with `tls-auth-clients`. */
  readonly cert?: string | Uint8Array | undefined
  readonly key?: string | Uint8Array | undefined
  readonly passphrase?: string | undefined
  /**
   * A host name present in every node's certificate. By default, each certificate must match its node's announced name
   * or address.
   */
  readonly servername?: string | undefined
}

export interface NearCacheOptions {
  /** Default: 10,000. */
  readonly maxKeys?: number | undefined
  /** Maximum total size of keys and values. Default: 64 MiB. */
  readonly maxBytes?: number | undefined
  /** Maximum time a value stays cached. Default: 60,000. */
  readonly maxAgeMs?: number | undefined
  /** Values are served only if their nodes have answered a ping that was sent at most this long ago. Default: 1,000. */
  readonly maxSilenceMs?: number | undefined
}

/** Keeps a serverless function running until the promise has settled. */
export type WaitUntil = (promise: Promise<unknown>) => void

/** The options of both clients. */
export interface CacheOptions {
  /** Default: `json`. */
  readonly codec?: Codec | undefined
  /** Precedes the names of the keys that `wrap` and tags use, such as `shop:`. Default: none. */
  readonly namespace?: string | undefined
  /** Timeout per request, including retries. Default: 10,000. */
  readonly timeoutMs?: number | undefined
  /** The default for the option of `wrap`. */
  readonly waitUntil?: WaitUntil | undefined
  /** Receives background errors: a node became unreachable, or `wrap` could not refresh or store a value, or used its fallback. */
  readonly onError?: ((error: unknown) => void) | undefined
}

export interface FetchClientOptions extends CacheOptions {
  /** The HTTP address of a node or load balancer, such as `https://cache.example.com`. */
  readonly url: string
  readonly token: string
}

export interface ClientOptions extends CacheOptions {
  /** Client addresses of some nodes: `host`, `host:port` or `redis://user:password@host:port/database`. */
  readonly seeds: readonly string[]
  /** Default: true if the seeds begin with `rediss://`. */
  readonly tls?: boolean | TlsOptions | undefined
  readonly username?: string | undefined
  readonly password?: string | undefined
  readonly database?: number | undefined
  /** Default: what the nodes are configured with. */
  readonly consistency?:
    | Consistency
    | { readonly read?: Consistency; readonly write?: Consistency }
    | undefined
  /** If false, connect only to the seeds, which forward the requests. Default: true, unless the seed is an edge node. */
  readonly direct?: boolean | undefined
  /** Distribute reads at level `one` round-robin across the key's primary and replicas. Default: false. */
  readonly useReplicas?: boolean | undefined
  /** Cache the results of `get` and `wrap` in this process until a node invalidates them. Pass an object to set limits. Default: false. */
  readonly nearCache?: boolean | NearCacheOptions | undefined
  /** Default: 3,000. */
  readonly connectTimeoutMs?: number | undefined
  /** Interval between topology refreshes when there are no failures. Default: 5,000. */
  readonly refreshMs?: number | undefined
  /** Maximum number of pending requests. Default: 100,000. */
  readonly maxPending?: number | undefined
  /** Maximum total size of pending requests. A single request may exceed it. Default: 256 MiB. */
  readonly maxPendingBytes?: number | undefined
  /** Maximum number of concurrent blocking commands, each of which needs its own connection. Default: 256. */
  readonly maxBlocking?: number | undefined
  /** Called for each request. Returns the W3C trace context of the caller. */
  readonly traceparent?: (() => string | undefined) | undefined
}

export interface RequestOptions {
  readonly consistency?: Consistency | undefined
  readonly timeoutMs?: number | undefined
  /** Declares that the write is safe to run twice, so the client retries it when its outcome is unknown. */
  readonly idempotent?: boolean | undefined
}

export interface CommandOptions extends RequestOptions {
  /** Return strings in the reply as bytes instead of decoding them as UTF-8. */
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
  /** Stale-while-revalidate window after `ttlMs`: callers get the old value while one client recomputes it. Default: 0. */
  readonly staleMs?: number | undefined
  /** Another client takes over if the computing client has not renewed its lease for this long. Default: 5,000. */
  readonly leaseMs?: number | undefined
  /** Timeout for `compute` and, separately, for waiting on other clients. Default: 60,000. */
  readonly waitMs?: number | undefined
  /** `invalidateTags` with any of these makes the value a miss. All callers of a key should pass the same tags. */
  readonly tags?: readonly string[] | undefined
  /** Receives the refresh of a stale value, which continues after `wrap` has returned. */
  readonly waitUntil?: WaitUntil | undefined
  /** The caller that refreshes a stale value waits for the new one. For platforms without `waitUntil`. Default: false. */
  readonly awaitRefresh?: boolean | undefined
  /** If the mesh is unavailable, return the result of `compute` instead of failing. `timeoutMs` then defaults to 1,000. */
  readonly fallback?: boolean | undefined
}

export type InvalidateOptions = Omit<RequestOptions, 'idempotent'>

/** Caches the results of computations. It is safe in a process that is suspended between requests. */
export interface Cache {
  /** Returns the cached value. If there is none, one client of the whole mesh computes it, and the others wait. */
  wrap<T>(key: string, compute: () => T | Promise<T>, options?: WrapOptions): Promise<T>
  /** Removes values of `wrap`. Those that are being computed will not be stored. */
  invalidate(keys: string | readonly string[], options?: InvalidateOptions): Promise<void>
  /** Invalidates all values with any of these tags, including those that are being computed. */
  invalidateTags(tags: string | readonly string[], options?: InvalidateOptions): Promise<void>
}

export interface ClientNode {
  readonly id: string
  readonly address: string
  /** The number of slots that the node is the primary of. */
  readonly slots: number
  /** True if the client cannot reach the node and is routing its requests through other nodes. */
  readonly isDown: boolean
}

/**
 * A call that resolves has taken effect. A failed call rejects with a `CacheError`, whose `outcome` says whether it may
 * have.
 */
export interface CacheClient extends Cache {
  /** Returns null if the key does not exist. With the `json` codec, text that is not valid JSON is returned as a string. */
  get<T = unknown>(key: string, options?: ValueOptions): Promise<T | null>
  /** Returns false if the `onlyIf` condition was not met. */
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
  /** Runs any command that does not change connection state, such as `['HSET', 'user:1', 'name', 'Ada']`. */
  call<T = unknown>(command: readonly CommandArgument[], options?: CommandOptions): Promise<T>
  /** Runs a transaction. A command that fails at runtime has an Error as its result, and the others still take effect. */
  multi(commands: readonly (readonly CommandArgument[])[], options?: CommandOptions): Promise<unknown[]>
  /** Returns the client's current view of the nodes. */
  nodes(): ClientNode[]
  /** Waits for in-flight calls other than blocking commands, then closes all connections. */
  close(): Promise<void>
}
