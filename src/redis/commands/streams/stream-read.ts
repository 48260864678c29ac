/**
 * XREAD and XREADGROUP, which read several streams and may block for new entries.
 *
 * A blocked request is re-executed when one of its keys changes, or on the new primary after a failover. By then `$`
 * would resolve to a later id and the client would miss entries, so each `$` is replaced with a concrete id before
 * blocking.
 *
 * `effect: 'declared'` means that the handler records the edits to replicate. For keys on different nodes, 'one-slot'
 * requires a single slot in sharded mode.
 */

import { Args } from '../../../../resp/index.ts'
import { TYPE_STREAM } from '../../../store/entry.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import { type Consumer, type ConsumerGroup, DELIVERY_COUNT } from '../../../store/streams/consumer-group.ts'
import { advance } from '../../../store/streams/group-lag.ts'
import { type Stream, streamOf } from '../../../store/streams/stream.ts'
import { HIGHEST_ID, StreamId } from '../../../store/streams/stream-id.ts'
import type { WaitCondition } from '../../session/waiters.ts'
import { NOT_AN_INTEGER, readInteger, SYNTAX_ERROR } from '../arguments.ts'
import { timeoutError } from '../blocking.ts'
import { type Call, refuse, WRONG_TYPE_REF } from '../call.ts'
import { rejectIfTooManyPending } from '../collection-limit.ts'
import { BLOCKING, type Command, MOVABLE_KEYS, READONLY, WRITE } from '../command.ts'
import { keysAfter } from '../key-specs.ts'
import { isReplyFull } from '../reply-limit.ts'
import { groupAt, noKeyOrGroup } from './group-lookup.ts'
import { checkName, nameAt, parseId, readId } from './stream-arguments.ts'
import {
  assign,
  checkMemoryForConsumer,
  commitMetadata,
  editsOf,
  markActive,
  touchConsumer,
  wholeMs,
} from './stream-changes.ts'
import { cursor, writeEntry, writeId, writeRange } from './stream-replies.ts'

const NEW_WITHOUT_GROUP =
  'ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.'

/**
 * The arguments of XREAD and XREADGROUP before their keys. The command and the router use the same parser, so they always agree
 * on the keys and on whether the request may wait.
 */
class ReadOptions {
  /** The id of the key at argument i is argument i + keyCount. */
  firstKey = 0
  keyCount = 0
  /** 0 means no limit. */
  count = 0
  /** Index of the BLOCK timeout, or 0 if absent. */
  timeoutAt = 0
  /** Index of the group name, which is followed by the consumer name, or 0 if absent. */
  groupAt = 0
  isNoAck = false

  /** Returns the error, or undefined. */
  parse(args: Args, isGroupRead: boolean, nowMs = 0): string | undefined {
    this.keyCount = this.count = this.timeoutAt = this.groupAt = 0
    this.isNoAck = false
    for (let i = 1; i < args.count; i++) {
      const remaining = args.count - i - 1
      if (remaining > 0 && args.is(i, 'STREAMS')) {
        if (remaining % 2 !== 0) return unbalancedStreams(isGroupRead)
        if (isGroupRead && this.groupAt === 0) return 'ERR Missing GROUP option for XREADGROUP'
        this.firstKey = i + 1
        this.keyCount = remaining >> 1
        return undefined
      }
      if (remaining > 0 && args.is(i, 'BLOCK')) {
        this.timeoutAt = ++i
        const error = timeoutError(integerAt(args, i), nowMs)
        if (error !== undefined) return error
      } else if (remaining > 0 && args.is(i, 'COUNT')) {
        this.count = Math.max(0, integerAt(args, ++i))
        if (Number.isNaN(this.count)) return NOT_AN_INTEGER
      } else if (remaining > 1 && args.is(i, 'GROUP')) {
        if (!isGroupRead) return onlyForGroups('GROUP')
        this.groupAt = i + 1
        i += 2
      } else if (!args.is(i, 'NOACK')) break
      else if (isGroupRead) this.isNoAck = true
      else return onlyForGroups('NOACK')
    }
    return SYNTAX_ERROR
  }
}

function integerAt(args: Args, i: number): number {
  return readInteger(args.bytes, args.starts[i]!, args.ends[i]!)
}

function unbalancedStreams(isGroupRead: boolean): string {
  const [name, symbol] = isGroupRead ? ['xreadgroup', '>'] : ['xread', '$']
  return `ERR Unbalanced '${name}' list of streams: for each stream key an ID or '${symbol}' must be specified.`
}

function meaninglessInGroup(symbol: string): string {
  return (
    `ERR The ${symbol} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by ` +
    `specifying a proper ID, or use the > ID to get new messages. The ${symbol} ID would just return an empty result set.`
  )
}

function onlyForGroups(option: string): string {
  return `ERR The ${option} option is only supported by XREADGROUP. You called XREAD instead.`
}

const routingOptions = new ReadOptions()

/** A malformed request has no keys: any node can reply with its error. */
function findStreamKeys({ args }: Call, into: number[]): void {
  routingOptions.parse(args, args.is(0, 'XREADGROUP'))
  for (let i = 0; i < routingOptions.keyCount; i++) into.push(routingOptions.firstKey + i)
}

function findBlockTime(args: Args): number {
  return routingOptions.parse(args, args.is(0, 'XREADGROUP')) === undefined ? routingOptions.timeoutAt : 0
}

const options = new ReadOptions()
const id = new StreamId()

function read(call: Call, isGroupRead: boolean): void {
  const { args, reply } = call
  const error = options.parse(args, isGroupRead, call.nowMs)
  if (error !== undefined) return reply.error(error)
  const end = options.firstKey + options.keyCount
  for (let i = options.firstKey; i < end; i++) if (!checkKey(call, i)) return
  if (isGroupRead && !checkName(call, options.groupAt + 1)) return
  const mark = reply.mark()
  let count = 0
  for (let i = options.firstKey; i < end; i++) {
    if ((isGroupRead ? readForGroup : readKey)(call, call.find(i), i)) count++
    if (isGroupRead && count > 0 && isReplyFull(call)) break
  }
  finish(call, mark, count)
}

function finish(call: Call, mark: number, streamCount: number): void {
  const { reply } = call
  if (streamCount > 0 && reply.protocol === 2) reply.insertArray(mark, streamCount)
  else if (streamCount > 0) reply.insertMap(mark, streamCount)
  else if (options.timeoutAt !== 0 && call.mayBlock) wait(call)
  else reply.nilArray()
}

function checkKey(call: Call, i: number): boolean {
  const { args } = call
  const isGroupRead = options.groupAt !== 0
  const ref = call.findTyped(i, TYPE_STREAM)
  if (ref === WRONG_TYPE_REF) return false
  const group = isGroupRead ? groupAt(call, ref, options.groupAt) : undefined
  if (isGroupRead && group === undefined)
    return refuse(call, `${noKeyOrGroup(args, i, options.groupAt)} in XREADGROUP with GROUP option`)
  if (!checkPendingCapacity(call, ref)) return false
  const idAt = i + options.keyCount
  if (args.is(idAt, '$') || args.is(idAt, '+'))
    return !isGroupRead || refuse(call, meaninglessInGroup(args.text(idAt)))
  const wantsNew = args.is(idAt, '>')
  if (!wantsNew && !readId(call, idAt, id)) return false
  if (group === undefined) return !wantsNew || refuse(call, NEW_WITHOUT_GROUP)
  return checkMemoryForConsumer(call, ref, group, options.groupAt + 1)
}

/**
 * Writes an error reply and returns false if the new pending entries could exceed the stream's size limit. Allows for
 * the same key being listed repeatedly.
 */
function checkPendingCapacity(call: Call, ref: number): boolean {
  if (options.groupAt === 0) return true
  const { length } = streamOf(call.space, ref)
  const count = options.isNoAck ? 0 : Math.min(length, options.count * options.keyCount || length)
  return !rejectIfTooManyPending(call, ref, count)
}

/** Writes the key at argument i and its entries. Returns false if there is nothing to deliver. */
function readKey(call: Call, ref: number, i: number): boolean {
  const { args, reply } = call
  const idAt = i + options.keyCount
  if (ref === 0 || args.is(idAt, '$')) return false
  const stream = streamOf(call.space, ref)
  if (stream.length === 0) return false
  if (args.is(idAt, '+')) id.copy(stream.topId)
  else {
    parseId(args, idAt, id)
    if (stream.topId.compare(id) <= 0) return false
    id.increment()
  }
  writeKey(call, i)
  writeRange(reply, stream, id, HIGHEST_ID, 1, options.count)
  return true
}

/** Like `readKey`. Even an empty read is replicated, so that the consumer does not look idle after a failover. */
function readForGroup(call: Call, ref: number, i: number): boolean {
  const { args, reply } = call
  const idAt = i + options.keyCount
  const stream = streamOf(call.space, ref)
  const group = groupAt(call, ref, options.groupAt)!
  // In Redis, `>` is another name for the highest id.
  if (args.is(idAt, '>')) id.copy(HIGHEST_ID)
  else parseId(args, idAt, id)
  const isHistory = !id.isHighest
  if (!isHistory) id.copy(group.lastId)
  const hasReply = isHistory || stream.topId.compare(id) > 0
  editsOf(call)?.group(group)
  const consumer = touchConsumer(call, group, i, options.groupAt + 1)
  if (hasReply) {
    id.increment()
    writeKey(call, i)
    const mark = reply.mark()
    reply.insertArray(mark, (isHistory ? deliverPending : deliverNew)(call, stream, group, consumer))
  }
  commitMetadata(call, ref)
  return hasReply
}

function writeKey({ args, reply }: Call, i: number): void {
  if (reply.protocol === 2) reply.array(2)
  reply.bulk(args.bytes, args.starts[i]!, args.ends[i]!)
}

/** Writes the entries starting at `id` and returns how many were written. */
function deliverNew(call: Call, stream: Stream, group: ConsumerGroup, consumer: Consumer): number {
  let count = 0
  for (let hasEntry = cursor.seekUp(stream.nodes, id); hasEntry; hasEntry = cursor.next(stream.nodes)) {
    writeEntry(call.reply)
    advance(stream, group, cursor.id)
    if (!options.isNoAck) assign(call, group, consumer, cursor.id, wholeMs(call), 1)
    if (++count === options.count || isReplyFull(call)) break
  }
  if (!options.isNoAck) markActive(call, consumer)
  editsOf(call)?.group(group)
  return count
}

/**
 * Writes the consumer's pending entries starting at `id` and returns how many were written. A deleted entry has nil
 * fields.
 */
function deliverPending(call: Call, stream: Stream, group: ConsumerGroup, consumer: Consumer): number {
  const { reply } = call
  let count = 0
  for (let hasEntry = consumer.pending.seek(id); hasEntry; hasEntry = consumer.pending.next()) {
    if (cursor.find(stream.nodes, consumer.pending.readId(id))) {
      writeEntry(reply)
      group.pending.seek(id)
      assign(call, group, consumer, id, wholeMs(call), group.pending.get(DELIVERY_COUNT) + 1)
    } else {
      reply.array(2)
      writeId(reply, id)
      reply.nilArray()
    }
    if (++count === options.count || isReplyFull(call)) break
  }
  return count
}

function wait(call: Call): void {
  const { firstKey, keyCount, timeoutAt } = options
  const isGroupRead = options.groupAt !== 0
  // There is no reply yet that could wait for the consumer's seen time to commit, and nothing has been consumed.
  if (isGroupRead) call.node.router?.forgetWritten()
  call.block(firstKey, firstKey + keyCount - 1, TYPE_STREAM, call.integer(timeoutAt), 'nil-array', {
    rewritten: resolveDollarIds(call),
    condition: isGroupRead ? groupCondition(call.space, nameAt(call.args, options.groupAt)) : null,
  })
}

/** Returns the request with each `$` replaced by the stream's last id, or null if it has no `$`. */
function resolveDollarIds(call: Call): Args | null {
  const { args, space } = call
  let rewritten: (Buffer | string)[] | undefined
  for (let i = options.firstKey + options.keyCount; i < args.count; i++) {
    if (!args.is(i, '$')) continue
    rewritten ??= Array.from({ length: args.count }, (_, at) =>
      args.bytes.subarray(args.starts[at], args.ends[at]),
    )
    const ref = call.peek(i - options.keyCount)
    rewritten[i] = ref === 0 ? '0-0' : streamOf(space, ref).lastId.toString()
  }
  return rewritten === undefined ? null : Args.fromList(rewritten)
}

/** A new entry goes to only one consumer in a group. This condition avoids re-executing the other consumers' requests. */
function groupCondition(space: Keyspace, name: string): WaitCondition {
  const holds = (ref: number): boolean => {
    if (!isStream(space, ref)) return true
    const stream = streamOf(space, ref)
    const group = stream.groups.get(name)
    return group === undefined || stream.topId.compare(group.lastId) > 0
  }
  return { name, holds }
}

function isStream(space: Keyspace, ref: number): boolean {
  return ref !== 0 && space.entries.typeOf(ref) === TYPE_STREAM
}

export const streamReadCommands: readonly Command[] = [
  {
    name: 'xread',
    arity: -4,
    flags: READONLY | BLOCKING | MOVABLE_KEYS,
    keySpecs: [keysAfter('STREAMS', 1, 'RO access', { limit: 2 })],
    findKeys: findStreamKeys,
    findTimeoutMs: findBlockTime,
    crossNode: 'one-slot',
    group: 'stream',
    run: (call) => read(call, false),
    replicaRead: 'touches',
    summary: 'Returns the entries of streams after the given ids, optionally blocking until entries arrive',
    since: '5.0.0',
    complexity: 'O(log N + M) for M entries returned',
    syntax: '[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]',
  },
  {
    name: 'xreadgroup',
    arity: -7,
    flags: WRITE | BLOCKING | MOVABLE_KEYS,
    keySpecs: [keysAfter('STREAMS', 4, 'RO access', { limit: 2 })],
    findKeys: findStreamKeys,
    findTimeoutMs: findBlockTime,
    crossNode: 'one-slot',
    group: 'stream',
    effect: 'declared',
    run: (call) => read(call, true),
    summary:
      'Delivers new or pending entries to a consumer of a group, optionally blocking until entries arrive',
    since: '5.0.0',
    complexity: 'O(M log N) for M entries returned',
    syntax:
      'GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key ...] id [id ...]',
  },
]
