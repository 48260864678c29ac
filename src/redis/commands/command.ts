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
import type { Call } from './call.ts'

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

/** Positions of keys: first, last (negative: from the end), step. first 0 = no keys. */
export interface KeyRange {
  readonly first: number
  readonly last: number
  readonly step: number
}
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

export const NO_KEYS: KeyRange = { first: 0, last: 0, step: 0 }
export const FIRST_KEY: KeyRange = { first: 1, last: 1, step: 1 }
export const SECOND_KEY: KeyRange = { first: 2, last: 2, step: 1 }
export const TWO_KEYS: KeyRange = { first: 1, last: 2, step: 1 }
export const ALL_KEYS: KeyRange = { first: 1, last: -1, step: 1 }
export const KEYS_BUT_LAST: KeyRange = { first: 1, last: -2, step: 1 }
export const PAIRS: KeyRange = { first: 1, last: -1, step: 2 }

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

export interface Command {
  /** Lower case; a sub-command has only its own name here. */
  readonly name: string
  /** As in Redis: counts the name; negative = at least. */
  readonly arity: number
  readonly flags: number
  readonly keys?: KeyRange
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
  readonly subcommands?: readonly Command[]
  /** One-line description, not copied from Redis, without a trailing period. */
  readonly summary: string
  readonly since: string
  /** e.g. 'O(1)'. */
  readonly complexity: string
  /** Arguments after the name in Redis' notation: `key value [NX|XX] [GET] [EX seconds|PX milliseconds|KEEPTTL]`. */
  readonly syntax: string
}
