/**
 * XPENDING, which lists a group's delivered but unacknowledged entries, and XACK.
 *
 * `effect: 'declared'` means that the handler records the edits to replicate.
 */
import { TYPE_STREAM } from '../../../store/entry.ts'
import {
  byName,
  type ConsumerGroup,
  DELIVERED_MS,
  DELIVERY_COUNT,
} from '../../../store/streams/consumer-group.ts'
import type { IdTable } from '../../../store/streams/id-table.ts'
import { LOWEST_ID, StreamId } from '../../../store/streams/stream-id.ts'
import { NOT_AN_INTEGER, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, WRONG_TYPE_REF } from '../call.ts'
import { type Command, FAST, READONLY, WRITE } from '../command.ts'
import { READS_KEY, UPDATES_KEY } from '../key-specs.ts'
import { groupAt, groupOfCommand } from './group-lookup.ts'
import { checkIds, nameAt, parseId, readBound } from './stream-arguments.ts'
import { commitMetadata, editsOf, wholeMs } from './stream-changes.ts'
import { writeId } from './stream-replies.ts'

const id = new StreamId()
const end = new StreamId()

function xack(call: Call): void {
  const ref = call.findTyped(1, TYPE_STREAM)
  if (ref === WRONG_TYPE_REF) return
  const group = groupAt(call, ref, 2)
  if (group === undefined) return call.reply.integer(0)
  if (!checkIds(call, 3, id)) return
  let count = 0
  for (let i = 3; i < call.args.count; i++) {
    parseId(call.args, i, id)
    if (!group.acknowledge(id)) continue
    if (count++ === 0) editsOf(call)?.group(group)
    editsOf(call)?.acknowledge(id)
  }
  if (count > 0) commitMetadata(call, ref)
  call.reply.integer(count)
}

function xpending(call: Call): void {
  const { args, reply } = call
  if (args.count === 3) return summarize(call)
  if (args.count < 6 || args.count > 9) return reply.error(SYNTAX_ERROR)
  const hasIdle = args.is(3, 'IDLE')
  const minIdleMs = hasIdle ? call.integer(4) : 0
  if (Number.isNaN(minIdleMs)) return reply.error(NOT_AN_INTEGER)
  const at = hasIdle ? 5 : 3
  if (args.count < at + 3) return reply.error(SYNTAX_ERROR)
  const count = call.integer(at + 2)
  if (Number.isNaN(count)) return reply.error(NOT_AN_INTEGER)
  if (!readBound(call, at, 'start', id) || !readBound(call, at + 1, 'end', end)) return
  const group = groupOfCommand(call, call.findTyped(1, TYPE_STREAM))
  if (group === undefined) return
  const groupOrConsumer = at + 3 < args.count ? group.consumers.get(nameAt(args, at + 3)) : group
  if (groupOrConsumer === undefined) reply.array(0)
  else list(call, group, groupOrConsumer.pending, minIdleMs, count)
}

/** Writes the pending entries from `id` to `end`. `table` is the pending list of the group or of one consumer. */
function list(call: Call, group: ConsumerGroup, table: IdTable, minIdleMs: number, countMax: number): void {
  const { reply } = call
  const { pending } = group
  const mark = reply.mark()
  let count = 0
  for (let hasEntry = table.seek(id); hasEntry && count < countMax; hasEntry = table.next()) {
    if (table.readId(id).compare(end) > 0) break
    if (table !== pending) pending.seek(id)
    const idleMs = Math.max(0, wholeMs(call) - pending.get(DELIVERED_MS))
    if (idleMs < minIdleMs) continue
    reply.array(4)
    writeId(reply, id)
    reply.bulkText(group.owner.name)
    reply.integer(idleMs)
    reply.integer(pending.get(DELIVERY_COUNT))
    count++
  }
  reply.insertArray(mark, count)
}

function summarize(call: Call): void {
  const { reply } = call
  const group = groupOfCommand(call, call.findTyped(1, TYPE_STREAM))
  if (group === undefined) return
  reply.array(4)
  reply.integer(group.pending.size)
  if (!group.pending.seek(LOWEST_ID)) {
    reply.nil()
    reply.nil()
    return reply.nilArray()
  }
  writeId(reply, group.pending.readId(id))
  writeId(reply, group.pending.readLastId(id))
  const consumersWithPending = byName(group.consumers).filter(({ pending }) => pending.size > 0)
  reply.array(consumersWithPending.length)
  for (const { name, pending } of consumersWithPending) {
    reply.array(2)
    reply.bulkText(name)
    reply.bulkText(String(pending.size))
  }
}

export const streamPendingCommands: readonly Command[] = [
  {
    name: 'xack',
    arity: -4,
    flags: WRITE | FAST,
    keySpecs: UPDATES_KEY,
    group: 'stream',
    effect: 'declared',
    run: xack,
    summary: 'Acknowledges entries, removing them from the pending list of a consumer group',
    since: '5.0.0',
    complexity: 'O(log N) for each id',
    syntax: 'key group id [id ...]',
  },
  {
    name: 'xpending',
    arity: -3,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'stream',
    run: xpending,
    tips: ['nondeterministic_output'],
    summary: 'Returns the pending entries of a group, or a summary of them',
    since: '5.0.0',
    complexity: 'O(log N + M) for M entries or consumers visited',
    syntax: 'key group [[IDLE min-idle-time] start end count [consumer]]',
    argumentTypes: { start: 'string', end: 'string', 'min-idle-time': 'integer' },
  },
]
