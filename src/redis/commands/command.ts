/**
 * Types and flags for command definitions. Routing, validation, COMMAND replies, docs and metrics are derived from
 * these definitions.
 *
 * A data command has `run` and executes where its keys are stored. A session command has `serve` and executes on the
 * node the client is connected to. Flags and categories use the Redis names. A write command's `effect` specifies what
 * is sent to replicas:
 * - `self`: the request itself, which is deterministic given the previous value.
 * - `declared`: the changes that the handler records, one per key.
 */
import type { Args } from '../../../resp/index.ts'
import type { SecretArguments } from '../stats/secret-arguments.ts'
import type { Call } from './call.ts'
import type { KeySpec } from './key-specs.ts'

export const WRITE = 1 << 0
export const READONLY = 1 << 1
export const DENYOOM = 1 << 2
export const ADMIN = 1 << 3
export const PUBSUB = 1 << 4
export const NOSCRIPT = 1 << 5
export const BLOCKING = 1 << 6
export const LOADING = 1 << 7
export const STALE = 1 << 8
export const SKIP_MONITOR = 1 << 9
export const SKIP_SLOWLOG = 1 << 10
export const ASKING = 1 << 11
export const FAST = 1 << 12
export const NO_AUTH = 1 << 13
export const MAY_REPLICATE = 1 << 14
export const NO_MULTI = 1 << 15
export const MOVABLE_KEYS = 1 << 16
export const ALLOW_BUSY = 1 << 17
export const NO_MANDATORY_KEYS = 1 << 18
export const NO_ASYNC_LOADING = 1 << 19
/** Not a Redis flag: the command runs a script that may write. */
export const SCRIPT_MAY_WRITE = 1 << 20
/** Requests that are routed and committed as writes. */
export const MAY_WRITE = WRITE | SCRIPT_MAY_WRITE

/** Bit number -> the flag's name in COMMAND replies. */
export const FLAG_NAMES: readonly string[] = [
  'write',
  'readonly',
  'denyoom',
  'admin',
  'pubsub',
  'noscript',
  'blocking',
  'loading',
  'stale',
  'skip_monitor',
  'skip_slowlog',
  'asking',
  'fast',
  'no_auth',
  'may_replicate',
  'no_multi',
  'movablekeys',
  'allow_busy',
  'no_mandatory_keys',
  'no_async_loading',
]

/**
 * Appends the key argument indices to `into`, for commands with variable key positions (SORT ... STORE, ZUNION
 * numkeys).
 */
export type KeyFinder = (call: Call, into: number[]) => void

/**
 * Finds keys derived from stored values (SORT BY weight_*): the pattern arguments, and the key names once the values
 * are known.
 */
export interface IndirectKeyFinder {
  readonly patterns: KeyFinder
  /** Stops when `visit` returns false. */
  readonly keys: (call: Call, visit: (key: Buffer) => boolean) => void
}

export type Group =
  | 'generic'
  | 'string'
  | 'list'
  | 'set'
  | 'sorted-set'
  | 'hash'
  | 'stream'
  | 'pubsub'
  | 'transactions'
  | 'connection'
  | 'server'
  | 'cluster'
  | 'scripting'
  | 'bitmap'
  | 'hyperloglog'
  | 'geo'
  | 'json'

/**
 * How a command executes when it involves several nodes.
 * - by-slot, all-nodes: the request is split and the replies are merged as `Gather` specifies: summed, required to be
 *   all OK, put in key order, concatenated, picked from any one node, or paged with a cursor.
 * - one-slot: needs an atomic view of all keys, so it is refused unless they share a slot or the mesh is in
 *   single-primary mode.
 * Without a strategy, a write is treated as one-slot, and a read runs on a node that has fetched the values.
 */
export type CrossNodeStrategy = 'by-slot' | 'all-nodes' | 'one-slot'
export type Gather = 'sum' | 'all-ok' | 'in-order' | 'concat' | 'any' | 'cursor'

/** How the first argument identifies the script: by source, SHA-1 or function name. */
export type ScriptName = 'source' | 'sha' | 'function'

/**
 * How a reply cache may keep a read's reply. Only for replies that change when their key is written or expires, and at
 * no other time. The key must be the first argument.
 * - key: as one entry. A command that takes any number of keys, as EXISTS does, is cached only when it has one.
 * - each-key: the reply is an array with one element for each key, and each element is an entry.
 * - fields: the other arguments are the only hash fields that the reply depends on.
 * - ttl-seconds, ttl-milliseconds: the reply is the key's remaining time, which the cache counts down.
 */
export type ReplyCaching = 'key' | 'each-key' | 'fields' | 'ttl-seconds' | 'ttl-milliseconds'

/**
 * A replica that holds a lease may answer the read. Only for replies that are the same on every node, so not for those
 * that depend on the clock, the LRU/LFU data, the encoding or the node's hash seed (cursors, and the order of HKEYS).
 * - touches: the read counts as an access to its keys, which the replica reports to the primary.
 * - peeks: as in Redis, it does not update their LRU/LFU data.
 */
export type ReplicaRead = 'touches' | 'peeks'

/**
 * The token that a REST request needs. As with Upstash, the read-only token reads only keys whose names the client knows.
 * - stream: the command is available only as an event stream.
 * - unavailable: it changes the state of its connection, which a proxy may share between many clients.
 */
export type RestAccess = 'read' | 'write' | 'admin' | 'stream' | 'unavailable'

/** The databases that ACL rules must allow, apart from those that the arguments name. */
export type DatabaseUse = 'none' | 'selected' | 'all'

/** Advice for clients and proxies, as in Redis. The node only reports it. */
export type Tip =
  | 'nondeterministic_output'
  | 'nondeterministic_output_order'
  | `request_policy:${'all_nodes' | 'all_shards' | 'multi_shard' | 'special'}`
  | `response_policy:${'all_succeeded' | 'one_succeeded' | 'agg_sum' | 'agg_min' | 'agg_logical_and' | 'special'}`

/** The types of arguments in COMMAND DOCS, by name. */
export type ArgumentTypes = Readonly<Record<string, 'string' | 'integer' | 'double'>>

/** Everything that the node knows about a command. Shortcuts and exemptions are off unless the definition asks for them. */
export interface Command extends SecretArguments {
  /** Lower case; a sub-command has only its own name here. */
  readonly name: string
  /** As in Redis: counts the name; negative = at least. */
  readonly arity: number
  readonly flags: number
  readonly keySpecs?: readonly KeySpec[]
  /** Required if a key spec has no fixed positions. */
  readonly findKeys?: KeyFinder
  readonly indirectKeys?: IndirectKeyFinder
  readonly group: Group
  /** ACL categories that do not follow from flags and group, e.g. 'keyspace', 'dangerous' ('slow' is derived). */
  readonly categories?: readonly string[]
  readonly effect?: 'self' | 'declared'
  /** Write commands only: true if a request with these arguments is read-only. */
  readonly onlyReads?: (args: Args) => boolean
  readonly crossNode?: CrossNodeStrategy
  readonly gather?: Gather
  /** Set for commands that run a script. */
  readonly script?: ScriptName
  /** Blocking commands only: index of the timeout argument. Negative counts from the end. */
  readonly timeout?: number
  /**
   * For commands that block only with an option: returns the index of the timeout argument (in milliseconds), or 0 if
   * absent.
   */
  readonly findTimeoutMs?: (args: Args) => number
  readonly run?: (call: Call) => void
  readonly serve?: (call: Call) => void
  /** Session commands only: may run on another node inside a transaction. Peers may send only these and data commands. */
  readonly isForwardable?: true
  /** Changes the users or the functions, so it runs on the primary of slot 0. Implies `isForwardable`. */
  readonly changesCatalog?: true
  /**
   * Session commands only: accesses its keys by issuing requests as a local client. Those requests are routed and
   * committed instead of this one.
   */
  readonly actsAsClient?: true
  /** A write that can return a whole collection. It must build its reply before its first change, so that a limit can abort it. */
  readonly isBulkPop?: true
  /** By default, the reply is never cached. */
  readonly replyCache?: ReplyCaching
  /** By default, only the primary answers. */
  readonly replicaRead?: ReplicaRead
  /** By default, it follows from the flags and the group. */
  readonly restAccess?: RestAccess
  /** The arguments that ACL rules check as channels: the first, all, or all as patterns. */
  readonly channels?: 'first' | 'all' | 'patterns'
  /** By default, `selected` for commands that read, write or name keys, and `none` for the others. */
  readonly databaseUse?: DatabaseUse
  /** Returns the indices of the arguments that ACL rules check as database numbers. */
  readonly findDatabases?: (args: Args) => readonly number[]
  /**
   * False if the command could reveal or change the keys of a database that the user may not use, even indirectly. By
   * default, true unless the command is in the `admin` category or changes a catalog.
   */
  readonly isOpenToConfinedUsers?: boolean
  /** Starts or ends a subscription. Implies `isAllowedWhileSubscribed`. */
  readonly changesSubscriptions?: true
  /** A subscribed RESP2 client may run it. RESP2 does not mark messages, so its reply must not look like one. */
  readonly isAllowedWhileSubscribed?: true
  /** Runs immediately inside MULTI. */
  readonly isNeverQueued?: true
  /** Subcommands only: peers may run it here for their clients, because it covers all nodes (mesh-scope.ts). */
  readonly isMeshScoped?: true
  /** Has no keys, but reports on the client's earlier requests or affects them, so it waits for their replies. */
  readonly followsEarlierRequests?: true
  /** The change reaches other nodes at once, so the rollback of a transaction cannot undo it. */
  readonly changesScriptCache?: true
  /** Runs before the node knows the mesh's users. */
  readonly needsNoUsers?: true
  /** Refused while loading despite the LOADING flag, because the disk may hold newer settings. Subcommands inherit it. */
  readonly needsLoadedData?: true
  /** CLIENT PAUSE does not hold it. Subcommands inherit it. */
  readonly ignoresPause?: true
  /** Needs no memory for values, however large they are, so it stays possible when memory is short. */
  readonly copiesNoValues?: true
  /** An argument is a DUMP payload, which may be longer than a value. The handler checks the value in it. */
  readonly takesDumpPayload?: true
  /** As cheap as a FAST command, although Redis does not give it that flag. */
  readonly isTimedInBatches?: true
  readonly tips?: readonly Tip[]
  readonly subcommands?: readonly Command[]
  /** One-line description, not copied from Redis, without a trailing period. */
  readonly summary: string
  readonly since: string
  /** e.g. 'O(1)'. */
  readonly complexity: string
  /** Arguments after the name in Redis' notation: `key value [NX|XX] [GET] [EX seconds|PX milliseconds|KEEPTTL]`. */
  readonly syntax: string
  /** Only for arguments whose type does not follow from their name (command-docs.ts). */
  readonly argumentTypes?: ArgumentTypes
  readonly deprecated?: { readonly since: string; readonly replacedBy: string }
  /** Meant for tests and tools, not for applications. */
  readonly isSystem?: true
}
