/**
 * XINFO STREAM, GROUPS and CONSUMERS.
 */
import type { ReplyWriter } from '../../../../resp/index.ts'
import { TYPE_STREAM } from '../../../store/entry.ts'
import {
  byName,
  type ConsumerGroup,
  DELIVERED_MS,
  DELIVERY_COUNT,
  NEVER_ACTIVE,
  UNKNOWN_COUNT,
} from '../../../store/streams/consumer-group.ts'
import { lagOf } from '../../../store/streams/group-lag.ts'
import type { IdTable } from '../../../store/streams/id-table.ts'
import { type Stream, streamOf } from '../../../store/streams/stream.ts'
import { HIGHEST_ID, LOWEST_ID, StreamId } from '../../../store/streams/stream-id.ts'
import { NO_SUCH_KEY, NOT_AN_INTEGER } from '../arguments.ts'
import { type Call, WRONG_TYPE_REF } from '../call.ts'
import { type Command, LOADING, READONLY, STALE } from '../command.ts'
import { subcommandSyntaxError, writeHelp } from '../help-lines.ts'
import { keyAt } from '../key-specs.ts'
import { groupOfSubcommand } from './group-lookup.ts'
import { wholeMs } from './stream-changes.ts'
import { cursor, writeEntry, writeId, writeRange } from './stream-replies.ts'

const DEFAULT_COUNT = 10

const HELP: readonly string[] = [
  'CONSUMERS <key> <groupname>',
  '    Show consumers of <groupname>.',
  'GROUPS <key>',
  '    Show the stream consumer groups.',
  'STREAM <key> [FULL [COUNT <count>]',
  '    Show information about the stream.',
]

/** The fields of a map reply. A function value is a callback that writes the value. */
type Fields = Readonly<Record<string, number | string | StreamId | null | (() => void)>>

function describeStream(call: Call): void {
  const { args, reply } = call
  const ref = findStream(call)
  if (ref === 0) return
  const stream = streamOf(call.space, ref)
  if (args.count === 3) {
    return writeFields(reply, {
      ...countersOf(stream),
      groups: stream.groups.size,
      'first-entry': () => (cursor.seekUp(stream.nodes, LOWEST_ID) ? writeEntry(reply) : reply.nil()),
      'last-entry': () => (cursor.seekDown(stream.nodes, HIGHEST_ID) ? writeEntry(reply) : reply.nil()),
    })
  }
  const hasCount = args.count === 6 && args.is(4, 'COUNT')
  if (!args.is(3, 'FULL') || (args.count > 4 && !hasCount))
    return reply.error(subcommandSyntaxError('XINFO', args.text(1)))
  const requested = hasCount ? call.integer(5) : DEFAULT_COUNT
  if (Number.isNaN(requested)) return reply.error(NOT_AN_INTEGER)
  const count = requested < 0 ? DEFAULT_COUNT : requested
  writeFields(reply, {
    ...countersOf(stream),
    entries: () => writeRange(reply, stream, LOWEST_ID, HIGHEST_ID, 1, count),
    groups: () =>
      writeEach(reply, stream.groups, (group) => ({
        ...positionOf(stream, group),
        ...pendingOf(reply, group, group.pending, count),
        consumers: () =>
          writeEach(reply, group.consumers, ({ activeMs, pending, seenMs }) => ({
            'seen-time': seenMs,
            'active-time': activeMs,
            ...pendingOf(reply, group, pending, count),
          })),
      })),
  })
}

function describeGroups(call: Call): void {
  const ref = findStream(call)
  if (ref === 0) return
  const stream = streamOf(call.space, ref)
  writeEach(call.reply, stream.groups, (group) => ({
    consumers: group.consumers.size,
    pending: group.pending.size,
    ...positionOf(stream, group),
  }))
}

function describeConsumers(call: Call): void {
  const group = groupOfSubcommand(call, findStream(call))
  if (group === undefined) return
  writeEach(call.reply, group.consumers, ({ activeMs, pending, seenMs }) => ({
    pending: pending.size,
    idle: Math.max(0, wholeMs(call) - seenMs),
    inactive: activeMs === NEVER_ACTIVE ? NEVER_ACTIVE : Math.max(0, wholeMs(call) - activeMs),
  }))
}

/** Writes an error reply and returns 0 if the key is missing or is not a stream. */
function findStream(call: Call): number {
  const ref = call.findTyped(2, TYPE_STREAM)
  if (ref === 0) call.reply.error(NO_SUCH_KEY)
  return ref === WRONG_TYPE_REF ? 0 : ref
}

function countersOf(stream: Stream): Fields {
  return {
    length: stream.length,
    'radix-tree-keys': stream.nodes.count,
    // Our index is flat: one root above all nodes.
    'radix-tree-nodes': stream.nodes.count + 1,
    'last-generated-id': stream.lastId,
    'max-deleted-entry-id': stream.maxDeletedId,
    'entries-added': stream.entriesAdded,
    'recorded-first-entry-id': stream.readFirstId(new StreamId()),
  }
}

function positionOf(stream: Stream, group: ConsumerGroup): Fields {
  return {
    'last-delivered-id': group.lastId,
    'entries-read': group.entriesRead === UNKNOWN_COUNT ? null : group.entriesRead,
    lag: lagOf(stream, group),
  }
}

/**
 * `table` is the pending list of the group or of one consumer; the group's entries also include the consumer name. A
 * `countMax` of 0 means no limit.
 */
function pendingOf(reply: ReplyWriter, group: ConsumerGroup, table: IdTable, countMax: number): Fields {
  const isGroupTable = table === group.pending
  const count = Math.min(table.size, countMax || table.size)
  const pending = (): void => {
    const id = new StreamId()
    reply.array(count)
    table.seek(LOWEST_ID)
    for (let i = 0; i < count; i++, table.next()) {
      reply.array(isGroupTable ? 4 : 3)
      writeId(reply, table.readId(id))
      if (isGroupTable) reply.bulkText(group.owner.name)
      else group.pending.seek(id)
      reply.integer(group.pending.get(DELIVERED_MS))
      reply.integer(group.pending.get(DELIVERY_COUNT))
    }
  }
  return { 'pel-count': table.size, pending }
}

function writeEach<Named extends { name: string }>(
  reply: ReplyWriter,
  all: ReadonlyMap<string, Named>,
  fieldsOf: (item: Named) => Fields,
): void {
  reply.array(all.size)
  for (const item of byName(all)) writeFields(reply, { name: item.name, ...fieldsOf(item) })
}

function writeFields(reply: ReplyWriter, fields: Fields): void {
  reply.map(Object.keys(fields).length)
  for (const [name, value] of Object.entries(fields)) {
    reply.bulkText(name)
    if (value === null) reply.nil()
    else if (typeof value === 'function') value()
    else if (typeof value === 'number') reply.integer(value)
    else reply.bulkText(value.toString())
  }
}

export const streamInfoCommands: readonly Command[] = [
  {
    name: 'xinfo',
    arity: -2,
    flags: 0,
    group: 'stream',
    summary: 'Describes a stream, its groups and their consumers',
    since: '5.0.0',
    complexity: 'Depends on the subcommand',
    syntax: '',
    subcommands: [
      {
        name: 'stream',
        arity: -3,
        flags: READONLY,
        keySpecs: [keyAt(2, 'RO access')],
        group: 'stream',
        run: describeStream,
        summary: 'Returns the counters of a stream; with FULL also its entries and groups',
        since: '5.0.0',
        complexity: 'O(1); with FULL O(N) for N items returned',
        syntax: 'key [FULL [COUNT count]]',
      },
      {
        name: 'groups',
        arity: 3,
        flags: READONLY,
        keySpecs: [keyAt(2, 'RO access')],
        group: 'stream',
        run: describeGroups,
        summary: 'Lists the consumer groups of a stream',
        since: '5.0.0',
        complexity: 'O(N log N) for N groups',
        syntax: 'key',
      },
      {
        name: 'consumers',
        arity: 4,
        flags: READONLY,
        keySpecs: [keyAt(2, 'RO access')],
        group: 'stream',
        run: describeConsumers,
        tips: ['nondeterministic_output'],
        summary: 'Lists the consumers of a group',
        since: '5.0.0',
        complexity: 'O(N log N) for N consumers',
        syntax: 'key group',
      },
      {
        name: 'help',
        arity: 2,
        flags: LOADING | STALE,
        group: 'stream',
        serve: (call) => writeHelp(call.reply, 'XINFO', HELP),
        summary: 'Lists the subcommands of XINFO',
        since: '5.0.0',
        complexity: 'O(1)',
        syntax: '',
      },
    ],
  },
]
