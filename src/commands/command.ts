/**
 * Command [Data]: the row of a command. Routing, checks, COMMAND replies, docs and metrics are derived from it.
 *
 * A row has `run` (a data row: runs where its keys are stored) or `serve` (a session row: runs at the node the client
 * is connected to). Flags and categories carry Redis' own names for COMMAND. A write row says how its change is
 * replicated: `self` - the request is deterministic given the value it builds on, so the request itself is the effect;
 * `declared` - the handler declares the effects, one per key.
 */
import type { Args } from '../../resp/index.ts'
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
/** Not a flag of Redis: the row runs a script that may write. */
export const SCRIPT_MAY_WRITE = 1 << 20
/** Requests that are routed and confirmed as writes. */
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
/** For keys that depend on the arguments (SORT ... STORE, ZUNION numkeys): appends their argument numbers to `into`. */
export type KeyFinder = (call: Call, into: number[]) => void

/** Keys named by stored values (SORT BY weight_*): the patterns, and the names once the values are known. */
export interface NamedByValues {
  readonly patterns: KeyFinder
  /** Ends when `visit` returns false. */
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
 * How a command runs over keys of several nodes, or over all nodes. by-slot, all-nodes: split, and the replies are
 * joined. to-first, to-last: the result is stored under the first or last key. rename, element: a value or an element
 * moves from the first key to the second. first-of: the keys are tried one after the other. one-slot: the command
 * must see all keys at one moment, so it is refused unless they lie in one slot or all slots lie together.
 */
export type Spread =
  | 'by-slot'
  | 'all-nodes'
  | 'to-first'
  | 'to-last'
  | 'rename'
  | 'element'
  | 'first-of'
  | 'one-slot'
export type Gather = 'sum' | 'all-ok' | 'in-order' | 'concat' | 'any' | 'cursor'

/** What the first argument of a request is: the text of a script, its SHA-1, or the name of a function. */
export type ScriptName = 'source' | 'sha' | 'function'

export interface Command {
  /** Lower case; a sub-command has only its own name here. */
  readonly name: string
  /** As in Redis: counts the name; negative = at least. */
  readonly arity: number
  readonly flags: number
  readonly keys?: KeyRange
  readonly findKeys?: KeyFinder
  readonly namedByValues?: NamedByValues
  readonly group: Group
  /** ACL categories that do not follow from flags and group, e.g. 'keyspace', 'dangerous' ('slow' is derived). */
  readonly categories?: readonly string[]
  readonly effect?: 'self' | 'declared'
  /** Write rows only: true if a request with these arguments only reads. */
  readonly onlyReads?: (args: Args) => boolean
  readonly spread?: Spread
  readonly gather?: Gather
  /** Rows that run a script. */
  readonly script?: ScriptName
  /** Blocking rows: the argument with the timeout; negative = from the end. */
  readonly timeout?: number
  /** Rows that block only with an option: finds the argument with the timeout in milliseconds; 0 = there is none. */
  readonly findTimeoutMs?: (args: Args) => number
  readonly run?: (call: Call) => void
  readonly serve?: (call: Call) => void
  /** Session rows: may run at another node inside a transaction. Peers may send these and data rows only. */
  readonly travels?: true
  /** Session rows: uses its keys as a client of this node does. Those requests are routed and confirmed, and not this one. */
  readonly actsAsClient?: true
  /** A write that can return a whole collection. It must build its reply before its first change, so that a limit can abort it. */
  readonly isBulkPop?: true
  readonly subcommands?: readonly Command[]
  /** One line in our own words; ends without a full stop. */
  readonly summary: string
  readonly since: string
  /** e.g. 'O(1)'. */
  readonly complexity: string
  /** Arguments after the name in Redis' notation: `key value [NX|XX] [GET] [EX seconds|PX milliseconds|KEEPTTL]`. */
  readonly syntax: string
}
