/**
 * XADD and XTRIM, which share their trimming options.
 *
 * `effect: 'declared'` means that the handler records the edits to replicate.
 */
import { TYPE_STREAM } from '../../../store/entry.ts'
import { type Stream, streamOf } from '../../../store/streams/stream.ts'
import { LOWEST_ID, StreamId } from '../../../store/streams/stream-id.ts'
import { NODE_BYTES_MAX, opensNode, TrimRequest } from '../../../store/streams/stream-layout.ts'
import { arityError, NOT_AN_INTEGER, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_STREAM, refuse, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, WRITE } from '../command.ts'
import { DELETES_FROM_KEY, keyAt } from '../key-specs.ts'
import { type IdForm, INVALID_ID, parseId, readId } from './stream-arguments.ts'
import { commit, commitMetadata, createStream, editsOf, wholeMs } from './stream-changes.ts'
import { writeId } from './stream-replies.ts'

const ID_TOO_LOW = 'ERR The ID specified in XADD is equal or smaller than the target stream top item'
/** Without LIMIT, approximate trimming removes at most this many stream nodes' worth of entries. */
const LIMIT_NODES = 100
const LIMIT_OF_UNBOUNDED_NODES = 10_000
const LIMIT_MAX = 1_000_000

// The arguments of the running command.
const trimming = new TrimRequest()
const id = new StreamId()
/** `at` is the parse position. After parsing, it is the index of the first non-option argument. */
const options = { at: 0, hasLimit: false, createsStream: true }

function xadd(call: Call): void {
  const { args, reply, space } = call
  if (!readOptions(call, true)) return
  const from = options.at + 1
  const form = from > args.count || args.is(options.at, '*') ? 'clock' : parseId(args, options.at, id)
  if (form === 'invalid') return reply.error(INVALID_ID)
  if (!resolveLimit(call, true)) return
  if (args.count - from < 2 || (args.count - from) % 2 !== 0) return reply.error(arityError('xadd'))
  if ((form === 'whole' || form === 'ms') && id.isZero)
    return reply.error('ERR The ID specified in XADD must be greater than 0-0')
  let ref = call.findToGrow(1, TYPE_STREAM)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0 && !options.createsStream) return reply.nil()
  if (!resolveId(call, form, ref === 0 ? LOWEST_ID : streamOf(space, ref).lastId)) return
  let byteCount = 0
  for (let i = from; i < args.count; i++) byteCount += args.length(i)
  if (byteCount > NODE_BYTES_MAX) return reply.error('ERR Elements are too large to be stored')

  if (ref === 0) ref = createStream(call, 1)
  const stream = streamOf(space, ref)
  const startsNewNode = opensNode(stream, space.limits, byteCount)
  stream.append(id, args, from, startsNewNode)
  editsOf(call)?.append(id, args, from, startsNewNode)
  const removed = trimming.plan(stream) ? trim(call, stream) : 0
  commit(call, ref)
  writeId(reply, id)
  call.notify(NOTIFY_STREAM, 'xadd', 1)
  if (removed > 0) call.notify(NOTIFY_STREAM, 'xtrim', 1)
}

/**
 * Generates or validates the new entry's id. Ids keep increasing even if a new primary's clock is behind. `form` is the
 * id's syntax: `*` (clock), `5-*` (star), `5` (ms) or `5-1` (whole).
 */
function resolveId(call: Call, form: IdForm | 'clock', last: StreamId): boolean {
  if (last.isHighest)
    return refuse(call, 'ERR The stream has exhausted the last possible ID, unable to add more items')
  if (form === 'clock') id.set(0, wholeMs(call), 0, 0)
  if (id.compare(last) > 0) return true
  if (form === 'clock') return id.copy(last).increment()
  const hasNext = form === 'star' && id.hasSameMs(last) && id.copy(last).increment() && id.hasSameMs(last)
  return hasNext || refuse(call, ID_TOO_LOW)
}

function xtrim(call: Call): void {
  if (!readOptions(call, false)) return
  if (options.at < call.args.count) return call.reply.error(SYNTAX_ERROR)
  if (!resolveLimit(call, false)) return
  const ref = call.findTypedForWrite(1, TYPE_STREAM)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0 || !trimming.plan(streamOf(call.space, ref))) return call.reply.integer(0)
  const removed = trim(call, streamOf(call.space, ref))
  // The removed node may have held only deleted entries.
  if (removed === 0) commitMetadata(call, ref)
  else {
    commit(call, ref)
    call.notify(NOTIFY_STREAM, 'xtrim', 1)
  }
  call.reply.integer(removed)
}

/** Executes the trimming plan and returns the number of entries removed. */
function trim(call: Call, stream: Stream): number {
  const { length } = stream
  stream.trim(trimming.nodeCount, trimming.entryCount)
  editsOf(call)?.trim(trimming.nodeCount, trimming.entryCount)
  return length - stream.length
}

function readOptions(call: Call, isAdd: boolean): boolean {
  const { args } = call
  trimming.strategy = 'none'
  trimming.isApproximate = options.hasLimit = false
  trimming.limit = 0
  options.createsStream = true
  for (options.at = 2; options.at < args.count; options.at++) {
    const { at } = options
    if (args.length(at) === 1) break
    let isValid = true
    if (isAdd && args.is(at, 'NOMKSTREAM')) options.createsStream = false
    else if (at + 1 === args.count) break
    else if (args.is(at, 'MAXLEN')) isValid = readThreshold(call, 'maxlen')
    else if (args.is(at, 'MINID')) isValid = readThreshold(call, 'minid')
    else if (args.is(at, 'LIMIT')) {
      options.hasLimit = true
      trimming.limit = call.integer(++options.at)
      isValid = checkCount(call, trimming.limit, 'LIMIT')
    } else break
    if (!isValid) return false
  }
  return true
}

function readThreshold(call: Call, strategy: 'maxlen' | 'minid'): boolean {
  const { args } = call
  if (trimming.strategy !== 'none')
    return refuse(call, 'ERR syntax error, MAXLEN and MINID options at the same time are not compatible')
  trimming.strategy = strategy
  if (++options.at + 1 < args.count) {
    trimming.isApproximate = args.is(options.at, '~')
    if (trimming.isApproximate || args.is(options.at, '=')) options.at++
  }
  if (strategy === 'minid') return readId(call, options.at, trimming.minId)
  trimming.maxLength = call.integer(options.at)
  return checkCount(call, trimming.maxLength, 'MAXLEN')
}

function checkCount(call: Call, count: number, option: string): boolean {
  return count >= 0 || refuse(call, count < 0 ? `ERR The ${option} argument must be >= 0.` : NOT_AN_INTEGER)
}

/** Validates the option combination and applies the default LIMIT. */
function resolveLimit(call: Call, isAdd: boolean): boolean {
  if (trimming.strategy === 'none') {
    if (trimming.limit !== 0)
      return refuse(call, 'ERR syntax error, LIMIT cannot be used without specifying a trimming strategy')
    if (!isAdd) return refuse(call, 'ERR syntax error, XTRIM must be called with a trimming strategy')
  }
  if (options.hasLimit)
    return (
      trimming.isApproximate ||
      refuse(call, 'ERR syntax error, LIMIT cannot be used without the special ~ option')
    )
  if (trimming.isApproximate)
    trimming.limit =
      Math.min(LIMIT_NODES * call.space.limits.streamNodeEntries, LIMIT_MAX) || LIMIT_OF_UNBOUNDED_NODES
  return true
}

export const streamAddCommands: readonly Command[] = [
  {
    name: 'xadd',
    arity: -5,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: [
      keyAt(1, 'RW update', { notes: 'UPDATE instead of INSERT because of the optional trimming feature' }),
    ],
    group: 'stream',
    effect: 'declared',
    run: xadd,
    tips: ['nondeterministic_output'],
    summary: 'Appends an entry to a stream, and optionally trims it',
    since: '5.0.0',
    complexity: 'O(1), and O(N) for N entries trimmed',
    syntax:
      'key [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]] *|id field value [field value ...]',
  },
  {
    name: 'xtrim',
    arity: -4,
    flags: WRITE,
    keySpecs: DELETES_FROM_KEY,
    group: 'stream',
    effect: 'declared',
    run: xtrim,
    tips: ['nondeterministic_output'],
    summary: 'Removes the oldest entries of a stream',
    since: '5.0.0',
    complexity: 'O(N) for N entries removed',
    syntax: 'key MAXLEN|MINID [=|~] threshold [LIMIT count]',
  },
]
