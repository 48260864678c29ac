/**
 * The execution context passed to command handlers. The executor reuses one instance per node to avoid per-command
 * allocation. Handlers read `args`, modify the keyspace (`space`), write `reply` and record `effects`. They never deal
 * with sockets, peers or promises. A `ref` is the integer handle of a stored entry.
 */

import { Args, type ReplyWriter } from '../../../resp/index.ts'
import {
  EVENT_GENERIC as NOTIFY_GENERIC,
  EVENT_KEY_MISS as NOTIFY_KEY_MISS,
} from '../../config/keyspace-events.ts'
import type { EffectLog } from '../../store/effects/effect-log.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { NodeState } from '../session/node-state.ts'
import { defaultRequestLimits } from '../session/request-limits.ts'
import type { Session } from '../session/session.ts'
import { NO_MEMORY_TO_BLOCK, type WaitOptions } from '../session/waiters.ts'
import type { SecretArguments } from '../stats/secret-arguments.ts'
import { readBigInteger, readFloat, readInteger, WRONG_TYPE } from './arguments.ts'
import { rejectIfTooLarge } from './collection-limit.ts'
import { RequestBudget } from './request-budget.ts'

export {
  EVENT_GENERIC as NOTIFY_GENERIC,
  EVENT_HASH as NOTIFY_HASH,
  EVENT_KEY_MISS as NOTIFY_KEY_MISS,
  EVENT_LIST as NOTIFY_LIST,
  EVENT_SET as NOTIFY_SET,
  EVENT_SORTED_SET as NOTIFY_SORTED_SET,
  EVENT_STREAM as NOTIFY_STREAM,
  EVENT_STRING as NOTIFY_STRING,
} from '../../config/keyspace-events.ts'

/** Result of `findTyped` if the key holds another type; the error reply is already written. */
export const WRONG_TYPE_REF = -1

/**
 * The part of the command spec that handlers can access. `effect` is 'self' if the request is replicated verbatim, and
 * 'declared' if the handler records its own effects.
 */
export interface RunningSpec {
  readonly name: string
  readonly flags: number
  readonly group: string
  readonly effect: 'self' | 'declared' | undefined
  readonly findKeys: unknown
  readonly isSecret: SecretArguments['isSecret']
  readonly script: unknown
  readonly isBulkPop: boolean
  handler(call: Call): void
  mayWrite(args: Args): boolean
  mayWait(args: Args): boolean
}

export interface SpecTable {
  readonly specs: readonly RunningSpec[]
}

export class Call {
  readonly node: NodeState
  readonly space: Keyspace
  readonly effects: EffectLog
  readonly budget: RequestBudget
  /** All command specs. Use `commandTableOf` (command-table.ts) for the full table interface. */
  readonly table: SpecTable
  args: Args
  reply: ReplyWriter
  session: Session
  spec: RunningSpec
  /** Physical database of the running command (SWAPDB changes which logical database it is). */
  database = 0
  nowMs = 0
  /** The last version issued before the running script, or its enclosing transaction, started. */
  versionBeforeRequest = 0
  /** False inside MULTI and during replay, where blocking commands reply immediately. */
  mayBlock = true
  /** Set by `block`: the client is blocked and no reply has been written. */
  isBlocked = false
  /** True on a replica and during log replay. The primary already accepted the command, so limits must not reject it. */
  isReplay = false

  constructor(
    node: NodeState,
    space: Keyspace,
    effects: EffectLog,
    session: Session,
    spec: RunningSpec,
    table: SpecTable,
    limits = defaultRequestLimits(),
  ) {
    this.node = node
    this.space = space
    this.effects = effects
    this.budget = new RequestBudget(space, effects, limits)
    this.table = table
    this.session = session
    this.args = new Args()
    this.reply = session.writer
    this.spec = spec
  }

  /** Looks up the key at argument i for reading and counts a hit or miss. Returns 0 if it does not exist. */
  find(i: number): number {
    const args = this.args
    const ref = this.space.lookupRead(this.database, args.bytes, args.starts[i]!, args.ends[i]!)
    if (ref === 0) this.notify(NOTIFY_KEY_MISS, 'keymiss', i)
    else if (this.space.snapshots !== null && this.spec.mayWrite(args)) this.space.snapshots.beforeChange(ref)
    return ref
  }

  findForWrite(i: number): number {
    const args = this.args
    return this.space.lookupWrite(this.database, args.bytes, args.starts[i]!, args.ends[i]!)
  }

  /** Changes neither the statistics nor the key's access clock (TTL, TYPE, OBJECT ...). */
  peek(i: number): number {
    const args = this.args
    return this.space.peek(this.database, args.bytes, args.starts[i]!, args.ends[i]!)
  }

  /** Like `find`, with a type check. On a mismatch, writes the error and returns WRONG_TYPE_REF. */
  findTyped(i: number, type: number): number {
    return this.#checkType(this.find(i), type)
  }

  findTypedForWrite(i: number, type: number): number {
    return this.#checkType(this.findForWrite(i), type)
  }

  /**
   * Looks up a collection that is about to grow. Also writes an error and returns WRONG_TYPE_REF if it would exceed the
   * size limit.
   */
  findToGrow(i: number, type: number): number {
    const ref = this.findTypedForWrite(i, type)
    return ref === WRONG_TYPE_REF || rejectIfTooLarge(this, ref) ? WRONG_TYPE_REF : ref
  }

  /** Creates the key at argument i after a lookup miss. The caller must write the value, then call `space.changed`. */
  create(i: number, type: number, valueLength: number): number {
    const args = this.args
    return this.space.create(this.database, type, args.bytes, args.starts[i]!, args.ends[i]!, valueLength)
  }

  /** Removes the entry, records the effect (for commands with declared effects) and emits the `del` event. */
  removeEntry(ref: number, i: number): void {
    const args = this.args
    this.space.remove(ref)
    if (this.spec.effect !== 'self')
      this.effects.remove(this.database, args.bytes, args.starts[i]!, args.ends[i]!)
    this.notify(NOTIFY_GENERIC, 'del', i)
  }

  integer(i: number): number {
    const args = this.args
    return readInteger(args.bytes, args.starts[i]!, args.ends[i]!)
  }

  bigInteger(i: number): bigint | undefined {
    const args = this.args
    return readBigInteger(args.bytes, args.starts[i]!, args.ends[i]!)
  }

  float(i: number): number {
    const args = this.args
    return readFloat(args.bytes, args.starts[i]!, args.ends[i]!)
  }

  /** Replaces `space.changed` if only some fields of a hash have changed: every `step`th argument, from `first` on. */
  fieldsChanged(ref: number, first: number, step: number): void {
    if (this.space.watcherCount === 0) this.space.changed(ref)
    else this.node.tracking.changeFields(ref, this.args, first, step)
  }

  /** Keyspace event for the key at argument i. Costs one comparison if notifications are off. */
  notify(eventClass: number, event: string, i: number): void {
    if ((this.node.notifyFlags & eventClass) === 0) return
    const args = this.args
    this.node.notifyKeyspace(eventClass, event, this.database, args.bytes, args.starts[i]!, args.ends[i]!)
  }

  /**
   * Blocks the client until one of the keys at arguments first..last (step 1) holds `type` and the command, run again,
   * replies. After `timeoutMs` (0 = never) the client gets `onTimeout`. Replies with an error instead if blocked clients
   * use too much memory.
   */
  block(
    first: number,
    last: number,
    type: number,
    timeoutMs: number,
    onTimeout: 'nil' | 'nil-array',
    options?: WaitOptions,
  ): void {
    this.isBlocked = this.node.waiters.park(
      this.session,
      this.spec,
      this.args,
      this.database,
      first,
      last,
      type,
      timeoutMs,
      onTimeout,
      options,
    )
    if (!this.isBlocked) this.reply.error(NO_MEMORY_TO_BLOCK)
  }

  #checkType(ref: number, type: number): number {
    if (ref === 0 || this.space.entries.typeOf(ref) === type) return ref
    this.reply.error(WRONG_TYPE)
    return WRONG_TYPE_REF
  }
}

/** Writes an error reply and returns false. Shorthand for argument parsers. */
export function refuse(call: Call, error: string): false {
  call.reply.error(error)
  return false
}
