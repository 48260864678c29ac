/**
 * XCLAIM and XAUTOCLAIM, which transfer pending entries to another consumer, typically after a consumer has failed.
 * Both also drop pending entries that have been deleted from the stream.
 *
 * `effect: 'declared'` means that the handler records the edits to replicate.
 */

import { TYPE_STREAM } from '../../../store/entry.ts'
import {
  type Consumer,
  type ConsumerGroup,
  DELIVERED_MS,
  DELIVERY_COUNT,
} from '../../../store/streams/consumer-group.ts'
import { streamOf } from '../../../store/streams/stream.ts'
import { LOWEST_ID, StreamId } from '../../../store/streams/stream-id.ts'
import { SYNTAX_ERROR } from '../arguments.ts'
import { type Call, refuse } from '../call.ts'
import { rejectIfTooManyPending } from '../collection-limit.ts'
import { type Command, FAST, WRITE } from '../command.ts'
import { DELETES_FROM_KEY, UPDATES_KEY } from '../key-specs.ts'
import { isReplyFull } from '../reply-limit.ts'
import { groupOfCommand } from './group-lookup.ts'
import { checkName, isId, parseId, quoted, readBound, readId } from './stream-arguments.ts'
import {
  assign,
  checkMemoryForConsumer,
  commitMetadata,
  editsOf,
  markActive,
  touchConsumer,
  wholeMs,
} from './stream-changes.ts'
import { cursor, writeEntry, writeId } from './stream-replies.ts'

const CONSUMER_AT = 3
const DEFAULT_COUNT = 100
const COUNT_LIMIT = 2n ** 59n
/** XAUTOCLAIM scans at most COUNT times this many pending entries. */
const ATTEMPTS_PER_ENTRY = 10

/** Options and state of one XCLAIM or XAUTOCLAIM call. */
class Claim {
  minIdleMs = 0
  deliveredMs: number
  /** The RETRYCOUNT option. If negative, the delivery count is incremented instead (except with JUSTID). */
  retryCount = -1
  isForced = false
  isJustId = false
  readonly #call: Call
  readonly #ref: number
  readonly #group: ConsumerGroup
  #consumer: Consumer | null = null

  constructor(call: Call, ref: number, group: ConsumerGroup) {
    this.#call = call
    this.#ref = ref
    this.#group = group
    this.deliveredMs = wholeMs(call)
  }

  /** Also moves the cursor to the entry. */
  exists(id: StreamId): boolean {
    return cursor.find(streamOf(this.#call.space, this.#ref).nodes, id)
  }

  /** True if the group's current pending entry has been idle for at least `minIdleMs`. */
  get isIdle(): boolean {
    return Math.max(0, wholeMs(this.#call) - this.#group.pending.get(DELIVERED_MS)) >= this.minIdleMs
  }

  /** Assigns the entry at the cursor to the consumer and writes it to the reply. */
  take(): void {
    const call = this.#call
    const group = this.#group
    const before = group.pending.find(cursor.id) ? group.pending.get(DELIVERY_COUNT) : 1
    const count = this.retryCount >= 0 ? this.retryCount : before + (this.isJustId ? 0 : 1)
    markActive(call, this.#consumer!)
    assign(call, group, this.#consumer!, cursor.id, this.deliveredMs, count)
    if (this.isJustId) writeId(call.reply, cursor.id)
    else writeEntry(call.reply)
  }

  drop(id: StreamId): void {
    if (this.#group.acknowledge(id)) editsOf(this.#call)?.acknowledge(id)
  }

  /** Creates or touches the consumer, even if it will claim nothing. This must precede `take` and `drop`. */
  begin(): void {
    editsOf(this.#call)?.group(this.#group)
    this.#consumer = touchConsumer(this.#call, this.#group, 1, CONSUMER_AT)
  }

  end(): void {
    commitMetadata(this.#call, this.#ref)
  }
}

function xclaim(call: Call): void {
  const { args, reply } = call
  const ref = call.findTyped(1, TYPE_STREAM)
  const group = groupOfCommand(call, ref)
  if (
    group === undefined ||
    !checkName(call, CONSUMER_AT) ||
    !checkMemoryForConsumer(call, ref, group, CONSUMER_AT)
  )
    return
  const claim = new Claim(call, ref, group)
  claim.minIdleMs = call.integer(4)
  if (Number.isNaN(claim.minIdleMs)) return reply.error('ERR Invalid min-idle-time argument for XCLAIM')
  const id = new StreamId()
  let idsEnd = 5
  while (idsEnd < args.count && isId(args, idsEnd, id)) idsEnd++
  const lastId = new StreamId()
  if (!readOptions(call, idsEnd, claim, lastId)) return
  if (rejectIfTooManyPending(call, ref, claim.isForced ? idsEnd - 5 : 0)) return
  if (lastId.compare(group.lastId) > 0) group.lastId.copy(lastId)
  claim.begin()
  const mark = reply.mark()
  let count = 0
  for (let i = 5; i < idsEnd && !isReplyFull(call); i++) {
    parseId(args, i, id)
    if (!claim.exists(id)) claim.drop(id)
    else if (group.pending.find(id) ? claim.isIdle : claim.isForced) {
      claim.take()
      count++
    }
  }
  reply.insertArray(mark, count)
  claim.end()
}

const NUMBER_OPTIONS = ['IDLE', 'TIME', 'RETRYCOUNT'] as const

function readOptions(call: Call, from: number, claim: Claim, lastId: StreamId): boolean {
  const { args } = call
  const nowMs = wholeMs(call)
  for (let i = from; i < args.count; i++) {
    const hasValue = i + 1 < args.count
    const option = NUMBER_OPTIONS.find((name) => args.is(i, name))
    if (args.is(i, 'FORCE')) claim.isForced = true
    else if (args.is(i, 'JUSTID')) claim.isJustId = true
    else if (hasValue && args.is(i, 'LASTID')) {
      if (!readId(call, ++i, lastId)) return false
    } else if (hasValue && option !== undefined) {
      const value = call.integer(++i)
      if (Number.isNaN(value)) return refuse(call, `ERR Invalid ${option} option argument for XCLAIM`)
      if (option === 'RETRYCOUNT') claim.retryCount = value
      else claim.deliveredMs = option === 'IDLE' ? nowMs - value : value
    } else return refuse(call, `ERR Unrecognized XCLAIM option ${quoted(args, i)}`)
  }
  // The client's clock may differ from ours, so an impossible time is reset to now rather than rejected.
  if (claim.deliveredMs < 0 || claim.deliveredMs > nowMs) claim.deliveredMs = nowMs
  return true
}

function xautoclaim(call: Call): void {
  const { args, reply } = call
  const minIdleMs = call.integer(4)
  if (Number.isNaN(minIdleMs)) return reply.error('ERR Invalid min-idle-time argument for XAUTOCLAIM')
  const start = new StreamId()
  if (!readBound(call, 5, 'start', start)) return
  let count = DEFAULT_COUNT
  let isJustId = false
  for (let i = 6; i < args.count; i++) {
    if (args.is(i, 'JUSTID')) isJustId = true
    else if (args.is(i, 'COUNT') && i + 1 < args.count) {
      const requested = call.bigInteger(++i) ?? 0n
      if (requested < 1n || requested >= COUNT_LIMIT) return reply.error('ERR COUNT must be > 0')
      count = Number(requested)
    } else return reply.error(SYNTAX_ERROR)
  }
  const ref = call.findTyped(1, TYPE_STREAM)
  const group = groupOfCommand(call, ref)
  if (group === undefined || !checkName(call, CONSUMER_AT) || rejectIfTooManyPending(call, ref, 0)) return
  if (!checkMemoryForConsumer(call, ref, group, CONSUMER_AT)) return
  const claim = new Claim(call, ref, group)
  claim.minIdleMs = minIdleMs
  claim.isJustId = isJustId
  claim.begin()
  claimFrom(call, claim, group, start, count)
  claim.end()
}

/** The reply starts with the next cursor, so scan first and apply the changes afterward. */
function claimFrom(
  { reply }: Call,
  claim: Claim,
  { pending }: ConsumerGroup,
  start: StreamId,
  count: number,
): void {
  const idle: StreamId[] = []
  const deleted: StreamId[] = []
  let hasEntry = pending.seek(start)
  for (
    let attempts = 0;
    hasEntry && attempts < count * ATTEMPTS_PER_ENTRY;
    attempts++, hasEntry = pending.next()
  ) {
    if (idle.length + deleted.length === count) break
    const id = pending.readId(new StreamId())
    if (!claim.exists(id)) deleted.push(id)
    else if (claim.isIdle) idle.push(id)
  }
  reply.array(3)
  writeId(reply, hasEntry ? pending.readId(start) : LOWEST_ID)
  reply.array(idle.length)
  for (const id of idle) if (claim.exists(id)) claim.take()
  reply.array(deleted.length)
  for (const id of deleted) {
    claim.drop(id)
    writeId(reply, id)
  }
}

export const streamClaimCommands: readonly Command[] = [
  {
    name: 'xclaim',
    arity: -6,
    flags: WRITE | FAST,
    keySpecs: UPDATES_KEY,
    group: 'stream',
    effect: 'declared',
    run: xclaim,
    tips: ['nondeterministic_output'],
    summary: 'Transfers pending entries to another consumer',
    since: '5.0.0',
    complexity: 'O(log N) for each id',
    syntax:
      'key group consumer min-idle-time id [id ...] [IDLE milliseconds] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID last-id]',
  },
  {
    name: 'xautoclaim',
    arity: -6,
    flags: WRITE | FAST,
    keySpecs: DELETES_FROM_KEY,
    group: 'stream',
    effect: 'declared',
    run: xautoclaim,
    tips: ['nondeterministic_output'],
    summary: 'Finds idle pending entries and transfers them to another consumer',
    since: '6.2.0',
    complexity: 'O(M log N) for a count of M',
    syntax: 'key group consumer min-idle-time start [COUNT count] [JUSTID]',
    argumentTypes: { start: 'string' },
  },
]
