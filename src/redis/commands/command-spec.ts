/**
 * A command definition normalized for the hot path: every field is present, names are precomputed, and each command has
 * a number for statistics. Invalid definitions throw at startup. `effect` says how a write is replicated: verbatim
 * ('self'), or as changes that the handler records ('declared'). See command.ts for the other fields.
 */

import type { Args } from '../../../resp/index.ts'
import { arityError } from './arguments.ts'
import type { Call } from './call.ts'
import {
  ADMIN,
  type ArgumentTypes,
  BLOCKING,
  type Command,
  type CrossNodeStrategy,
  type DatabaseUse,
  FAST,
  type Gather,
  type Group,
  type IndirectKeyFinder,
  type KeyFinder,
  MAY_REPLICATE,
  MAY_WRITE,
  MOVABLE_KEYS,
  NO_MANDATORY_KEYS,
  PUBSUB,
  READONLY,
  type ReplicaRead,
  type ReplyCaching,
  type RestAccess,
  type ScriptName,
  type Tip,
  WRITE,
} from './command.ts'
import { hasFixedPositions, type KeyRange, type KeySpec, keyRangeOf } from './key-specs.ts'

/** What the database rules of ACLs need to know about a command. */
interface DatabaseChecks {
  readonly databaseUse: DatabaseUse
  readonly findDatabases: Command['findDatabases']
  readonly isOpenToConfinedUsers: boolean
}

export class CommandSpec {
  readonly name: string
  readonly upperName: string
  /** `upperName` as bytes. Faster to compare, because V8 rechecks a string's representation on every character access. */
  readonly upperNameBytes: Uint8Array
  /** `client|list` for sub-commands, the name itself otherwise. */
  readonly fullName: string
  readonly number: number
  readonly arity: number
  readonly flags: number
  readonly keySpecs: readonly KeySpec[]
  /** The keys with fixed positions. `findKeys` takes precedence. */
  readonly keys: KeyRange
  readonly findKeys: KeyFinder | undefined
  readonly indirectKeys: IndirectKeyFinder | undefined
  readonly group: Group
  readonly categories: readonly string[]
  readonly effect: 'self' | 'declared' | undefined
  readonly onlyReads: ((args: Args) => boolean) | undefined
  readonly crossNode: CrossNodeStrategy | undefined
  readonly gather: Gather | undefined
  readonly script: ScriptName | undefined
  /** Index of the timeout argument. Negative counts from the end; 0 means no fixed position. */
  readonly timeout: number
  readonly findTimeoutMs: ((args: Args) => number) | undefined
  readonly run: ((call: Call) => void) | undefined
  readonly serve: ((call: Call) => void) | undefined
  /** Whether the command may run on behalf of another node's client. Other commands are for local clients only. */
  readonly isForwardable: boolean
  readonly changesCatalog: boolean
  readonly actsAsClient: boolean
  readonly isBulkPop: boolean
  readonly replyCache: ReplyCaching | undefined
  readonly replicaRead: ReplicaRead | undefined
  readonly restAccess: RestAccess | undefined
  readonly channels: Command['channels']
  readonly databaseChecks: DatabaseChecks
  readonly isSecret: Command['isSecret']
  readonly changesSubscriptions: boolean
  readonly isNeverQueued: boolean
  readonly isMeshScoped: boolean
  readonly followsEarlierRequests: boolean
  readonly changesScriptCache: boolean
  readonly needsNoUsers: boolean
  readonly copiesNoValues: boolean
  readonly takesDumpPayload: boolean
  readonly isAllowedWhileSubscribed: boolean
  readonly needsLoadedData: boolean
  readonly ignoresPause: boolean
  readonly tips: readonly Tip[]
  readonly handler: (call: Call) => void
  readonly subcommandsByName: Map<string, CommandSpec>
  readonly subcommands: readonly CommandSpec[]
  readonly summary: string
  readonly since: string
  readonly complexity: string
  readonly syntax: string
  readonly argumentTypes: ArgumentTypes | undefined
  readonly deprecated: Command['deprecated']
  readonly isSystem: boolean
  readonly isSelfEffect: boolean
  /** The only key is the argument at `keys.first`. */
  readonly hasOneKey: boolean
  /** PUBLISH or SPUBLISH. */
  readonly isPublish: boolean
  /** Cheap and constant-time: consecutive calls are timed together instead of one by one. */
  readonly isTimedInBatches: boolean

  constructor(command: Command, parent: Command | undefined, numbers: { next: number }) {
    this.name = command.name
    this.upperName = command.name.toUpperCase()
    this.upperNameBytes = Buffer.from(this.upperName)
    this.fullName = parent === undefined ? command.name : `${parent.name}|${command.name}`
    this.number = numbers.next++
    this.arity = command.arity
    this.flags = command.flags
    this.keySpecs = command.keySpecs ?? []
    this.keys = keyRangeOf(this.keySpecs)
    this.findKeys = command.findKeys
    this.indirectKeys = command.indirectKeys
    this.group = command.group
    this.categories = command.categories ?? []
    this.effect = command.effect
    this.onlyReads = command.onlyReads
    this.crossNode = command.crossNode
    this.gather = command.gather
    this.script = command.script
    this.timeout = command.timeout ?? 0
    this.findTimeoutMs = command.findTimeoutMs
    this.run = command.run
    this.serve = command.serve
    this.changesCatalog = command.changesCatalog === true
    this.isForwardable = command.run !== undefined || command.isForwardable === true || this.changesCatalog
    this.actsAsClient = command.actsAsClient === true
    this.isBulkPop = command.isBulkPop === true
    this.replyCache = command.replyCache
    this.replicaRead = command.replicaRead
    this.restAccess = command.restAccess
    this.channels = command.channels
    this.databaseChecks = databaseChecksOf(command)
    this.isSecret = command.isSecret
    this.changesSubscriptions = command.changesSubscriptions === true
    this.isNeverQueued = command.isNeverQueued === true
    this.isMeshScoped = command.isMeshScoped === true
    this.followsEarlierRequests = command.followsEarlierRequests === true
    this.changesScriptCache = command.changesScriptCache === true
    this.needsNoUsers = command.needsNoUsers === true
    this.copiesNoValues = command.copiesNoValues === true
    this.takesDumpPayload = command.takesDumpPayload === true
    this.isAllowedWhileSubscribed = command.isAllowedWhileSubscribed ?? this.changesSubscriptions
    this.needsLoadedData = command.needsLoadedData ?? parent?.needsLoadedData ?? false
    this.ignoresPause = command.ignoresPause ?? parent?.ignoresPause ?? false
    this.tips = command.tips ?? []
    this.subcommands = (command.subcommands ?? []).map((sub) => new CommandSpec(sub, command, numbers))
    this.subcommandsByName = new Map(this.subcommands.map((sub) => [sub.name, sub]))
    this.summary = command.summary
    this.since = command.since
    this.complexity = command.complexity
    this.syntax = command.syntax
    this.argumentTypes = command.argumentTypes
    this.deprecated = command.deprecated
    this.isSystem = command.isSystem === true
    this.isSelfEffect = command.effect === 'self'
    this.hasOneKey =
      this.keys.first !== 0 && this.keys.first === this.keys.last && this.findKeys === undefined
    this.isPublish = (command.flags & (PUBSUB | MAY_REPLICATE)) === (PUBSUB | MAY_REPLICATE)
    this.isTimedInBatches = command.isTimedInBatches ?? (command.flags & FAST) !== 0
    this.handler = command.run ?? command.serve ?? noHandler
    this.#validate()
  }

  /** `count` includes the name. */
  acceptsCount(count: number): boolean {
    return this.arity > 0 ? count === this.arity : count >= -this.arity
  }

  /** Fills `positions` with the indices of the key arguments. Key finders read the arguments through `call`. */
  keysOf(call: Call, args: Args, positions: number[]): void {
    // Setting `length` to 0 would free the array's memory, and each request would allocate it again.
    while (positions.length > 0) positions.pop()
    if (this.findKeys !== undefined) {
      const savedArgs = call.args
      call.args = args
      this.findKeys(call, positions)
      call.args = savedArgs
      // @upstash/ratelimit 2.0 passes an empty last key for a disabled feature. If the script does use that key, it is
      // checked on access.
      if (this.script !== undefined && positions.length > 1 && args.length(positions.at(-1)!) === 0)
        positions.pop()
    } else if (this.keys.first !== 0) {
      const { first, last, step } = this.keys
      const end = last < 0 ? args.count + last : last
      for (let i = first; i <= end; i += step) positions.push(i)
    }
  }

  /** True if this request may have changed data. */
  mayWrite(args: Args): boolean {
    return (this.flags & MAY_WRITE) !== 0 && this.onlyReads?.(args) !== true
  }

  /** True if this request may block its client on keys. WAIT and WAITAOF block without keys. */
  mayWait(args: Args): boolean {
    return (this.findTimeoutMs?.(args) ?? this.timeout) !== 0
  }

  #validate(): void {
    const fail = (reason: string): never => {
      throw new Error(`command row ${this.fullName}: ${reason}`)
    }
    const handlers = (this.run ? 1 : 0) + (this.serve ? 1 : 0)
    if (handlers > 1) fail('has both run and serve')
    if (handlers === 0 && this.subcommands.length === 0) fail('has neither handler nor subcommands')
    // The users belong to the whole mesh, unlike the subjects of other admin commands.
    const isAboutNode =
      (this.flags & ADMIN) !== 0 && this.keys.first === 0 && !this.fullName.startsWith('acl|')
    if (this.isForwardable && isAboutNode) fail('is an admin command, but may be forwarded')
    if (this.arity === 0) fail('arity must not be 0')
    if (this.summary === '' || this.since === '' || this.complexity === '') fail('lacks its documentation')
    const hasKeys = this.keys.first > 0 || this.findKeys !== undefined
    const mayHaveNone = this.keys.last === -1 && this.arity === -this.keys.first
    if (this.keys.first > 0 && !mayHaveNone && Math.abs(this.arity) <= this.keys.first)
      fail('arity does not cover its first key')
    if (this.keys.last > 0 && Math.abs(this.arity) <= this.keys.last)
      fail('arity does not cover its last key')
    // FUNCTION writes libraries, not keys.
    const writesKeys = (this.flags & WRITE) !== 0 && this.group !== 'scripting'
    if (writesKeys && this.effect === undefined) fail('writes without an effect')
    if (writesKeys && !hasKeys && this.crossNode !== 'all-nodes') fail('writes without keys')
    if (this.onlyReads !== undefined && (this.flags & WRITE) === 0) fail('reads anyway')
    if (this.isSelfEffect && (this.keys.first !== 1 || this.keys.last !== 1))
      fail('effect self needs one key')
    if ((this.flags & MOVABLE_KEYS) !== 0 && this.findKeys === undefined)
      fail('movable keys without a key finder')
    const blocksOnKeys = hasKeys && (this.flags & BLOCKING) !== 0
    if (blocksOnKeys !== (this.timeout !== 0 || this.findTimeoutMs !== undefined))
      fail('waits without a timeout')
    if (this.flags & NO_MANDATORY_KEYS && !hasKeys) fail('optional keys without a key finder')
    if (this.findKeys === undefined && !this.keySpecs.every(hasFixedPositions))
      fail('has key specs that need findKeys')
    if (this.findKeys !== undefined && this.keySpecs.length === 0) fail('has findKeys without keySpecs')
    this.#validateLocalReads(fail)
  }

  /** A cache or a replica can only vouch for the keys that it knows of. */
  #validateLocalReads(fail: (reason: string) => never): void {
    const { findKeys, flags, indirectKeys, keys, keySpecs, replicaRead, replyCache, script, tips } = this
    if (replyCache === undefined && replicaRead === undefined) return
    const declaresAllKeys = keySpecs.length > 0 && indirectKeys === undefined && script === undefined
    if ((flags & READONLY) === 0 || !declaresAllKeys)
      fail('replyCache and replicaRead are only for reads that declare all their keys')
    if (replyCache === undefined) return
    if (findKeys !== undefined || keys.first !== 1 || Math.abs(keys.last) !== 1)
      fail('replyCache needs the first argument, or all arguments, to be the keys')
    if (tips.includes('nondeterministic_output') && !replyCache.startsWith('ttl'))
      fail('replyCache is only for deterministic replies')
  }
}

function databaseChecksOf(command: Command): DatabaseChecks {
  return {
    databaseUse: command.databaseUse ?? defaultDatabaseUse(command),
    findDatabases: command.findDatabases,
    isOpenToConfinedUsers: command.isOpenToConfinedUsers ?? !isAdministrative(command),
  }
}

function defaultDatabaseUse({ changesCatalog, flags, keySpecs = [], run }: Command): DatabaseUse {
  // Channels and function libraries belong to no database.
  if ((flags & PUBSUB) !== 0 || changesCatalog) return 'none'
  return run !== undefined || keySpecs.length > 0 || (flags & (READONLY | WRITE)) !== 0 ? 'selected' : 'none'
}

/** This includes changes of functions, because a function runs with the permissions of whoever calls it. */
function isAdministrative({ categories = [], changesCatalog, flags }: Command): boolean {
  return (flags & ADMIN) !== 0 || categories.includes('admin') || changesCatalog === true
}

/** A container called without a sub-command. Dispatch replies to arity errors before this handler can run. */
function noHandler(call: Call): void {
  call.reply.error(arityError(call.spec.name))
}

/**
 * Whether the command costs little more than producing its reply. False for scripts, SORT, and multi-key computations
 * such as SUNION and LCS.
 */
export function isSimpleCommand({ findKeys, keys, script, crossNode }: CommandSpec): boolean {
  if (script !== undefined) return false
  return (
    crossNode === 'by-slot' ||
    crossNode === 'one-slot' ||
    (keys.first === keys.last && findKeys === undefined)
  )
}
