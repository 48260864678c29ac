/**
 * XLEN, XRANGE, XREVRANGE and XSETID, plus the combined list of all stream commands.
 *
 * `effect: 'declared'` means that the handler records the edits to replicate.
 */

import { TYPE_STREAM } from '../../../store/entry.ts'
import { streamOf } from '../../../store/streams/stream.ts'
import { StreamId } from '../../../store/streams/stream-id.ts'
import { NO_SUCH_KEY, NOT_AN_INTEGER, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_STREAM, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, READONLY, WRITE } from '../command.ts'
import { INSPECTS_KEY, READS_KEY, UPDATES_KEY } from '../key-specs.ts'
import { streamAddCommands } from './stream-add.ts'
import { counterAt, readBound, readId } from './stream-arguments.ts'
import { commitMetadata, editsOf } from './stream-changes.ts'
import { streamClaimCommands } from './stream-claims.ts'
import { streamDeleteCommands } from './stream-deletes.ts'
import { streamGroupCommands } from './stream-groups.ts'
import { streamInfoCommands } from './stream-info.ts'
import { streamPendingCommands } from './stream-pending.ts'
import { streamReadCommands } from './stream-read.ts'
import { writeRange } from './stream-replies.ts'

const id = new StreamId()
const start = new StreamId()
const end = new StreamId()

function xlen(call: Call): void {
  const ref = call.findTyped(1, TYPE_STREAM)
  if (ref !== WRONG_TYPE_REF) call.reply.integer(ref === 0 ? 0 : streamOf(call.space, ref).length)
}

function range(call: Call, direction: 1 | -1): void {
  const { args, reply } = call
  const isAscending = direction === 1
  if (
    !readBound(call, isAscending ? 2 : 3, 'start', start) ||
    !readBound(call, isAscending ? 3 : 2, 'end', end)
  )
    return
  let count = Number.POSITIVE_INFINITY
  for (let i = 4; i < args.count; i += 2) {
    if (!args.is(i, 'COUNT') || i + 1 === args.count) return reply.error(SYNTAX_ERROR)
    count = call.integer(i + 1)
    if (Number.isNaN(count)) return reply.error(NOT_AN_INTEGER)
  }
  const ref = call.findTyped(1, TYPE_STREAM)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) reply.array(0)
  else if (count <= 0) reply.nilArray()
  else
    writeRange(
      reply,
      streamOf(call.space, ref),
      isAscending ? start : end,
      isAscending ? end : start,
      direction,
      count,
    )
}

function xsetid(call: Call): void {
  const { args, reply } = call
  if (!readId(call, 2, id)) return
  const maxDeleted = new StreamId()
  let added: number | undefined
  for (let i = 3; i < args.count; i += 2) {
    if (i + 1 < args.count && args.is(i, 'ENTRIESADDED')) {
      added = counterAt(call, i + 1)
      if (!(added >= 0)) return reply.error(added < 0 ? 'ERR entries_added must be positive' : NOT_AN_INTEGER)
    } else if (i + 1 < args.count && args.is(i, 'MAXDELETEDID')) {
      if (!readId(call, i + 1, maxDeleted)) return
      if (id.compare(maxDeleted) < 0)
        return reply.error('ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id')
    } else return reply.error(SYNTAX_ERROR)
  }
  const ref = call.findTypedForWrite(1, TYPE_STREAM)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) return reply.error(NO_SUCH_KEY)
  const stream = streamOf(call.space, ref)
  added ??= stream.entriesAdded
  if (id.compare(stream.maxDeletedId) < 0)
    return reply.error('ERR The ID specified in XSETID is smaller than current max_deleted_entry_id')
  if (id.compare(stream.topId) < 0)
    return reply.error('ERR The ID specified in XSETID is smaller than the target stream top item')
  if (added < stream.length)
    return reply.error('ERR The entries_added specified in XSETID is smaller than the target stream length')
  stream.setCounters(id, maxDeleted.isZero ? stream.maxDeletedId : maxDeleted, added)
  editsOf(call)?.counters(stream)
  commitMetadata(call, ref)
  call.notify(NOTIFY_STREAM, 'xsetid', 1)
  reply.ok()
}

export const streamCommands: readonly Command[] = [
  ...streamAddCommands,
  {
    name: 'xlen',
    arity: 2,
    flags: READONLY | FAST,
    keySpecs: INSPECTS_KEY,
    group: 'stream',
    run: xlen,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns the number of entries in a stream',
    since: '5.0.0',
    complexity: 'O(1)',
    syntax: 'key',
  },
  {
    name: 'xrange',
    arity: -4,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'stream',
    run: (call) => range(call, 1),
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns the entries of a stream between two ids',
    since: '5.0.0',
    complexity: 'O(log N + M) for M entries returned',
    syntax: 'key start end [COUNT count]',
    argumentTypes: { start: 'string', end: 'string' },
  },
  {
    name: 'xrevrange',
    arity: -4,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'stream',
    run: (call) => range(call, -1),
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns the entries of a stream between two ids, the newest first',
    since: '5.0.0',
    complexity: 'O(log N + M) for M entries returned',
    syntax: 'key end start [COUNT count]',
    argumentTypes: { start: 'string', end: 'string' },
  },
  ...streamDeleteCommands,
  {
    name: 'xsetid',
    arity: -3,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: UPDATES_KEY,
    group: 'stream',
    effect: 'declared',
    run: xsetid,
    summary: 'Sets the last id and the counters of a stream',
    since: '5.0.0',
    complexity: 'O(1)',
    syntax: 'key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]',
  },
  ...streamReadCommands,
  ...streamGroupCommands,
  ...streamPendingCommands,
  ...streamClaimCommands,
  ...streamInfoCommands,
]
