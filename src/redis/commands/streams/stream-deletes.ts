/**
 * XDEL, plus XDELEX and XACKDEL from Redis 8.2, which also control what happens to pending entries.
 *
 * `effect: 'declared'` means that the handler records the edits to replicate.
 */
import { TYPE_STREAM } from '../../../store/entry.ts'
import type { ConsumerGroup } from '../../../store/streams/consumer-group.ts'
import { type Stream, streamOf } from '../../../store/streams/stream.ts'
import { StreamId } from '../../../store/streams/stream-id.ts'
import { SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_STREAM, refuse, WRONG_TYPE_REF } from '../call.ts'
import { type Command, FAST, WRITE } from '../command.ts'
import { DELETES_FROM_KEY, keyAt } from '../key-specs.ts'
import { groupAt } from './group-lookup.ts'
import { checkIds, parseId, readId } from './stream-arguments.ts'
import { commit, commitMetadata, editsOf } from './stream-changes.ts'

/**
 * KEEPREF leaves the entry pending. DELREF removes it from every group's pending list. ACKED deletes it only if all
 * groups have acknowledged it.
 */
const POLICIES = ['KEEPREF', 'DELREF', 'ACKED'] as const

// Per-id reply codes.
const NOT_FOUND = -1
const DELETED = 1
const STILL_NEEDED = 2

const id = new StreamId()
/** State of the current request. `first` is the index of the first id argument. */
const request = { policy: '' as (typeof POLICIES)[number] | '', first: 0, count: 0, hasAcknowledged: false }

function xdel(call: Call): void {
  const ref = call.findTypedForWrite(1, TYPE_STREAM)
  if (ref === 0) return call.reply.integer(0)
  if (ref === WRONG_TYPE_REF || !checkIds(call, 2, id)) return
  const stream = streamOf(call.space, ref)
  const { length } = stream
  for (let i = 2; i < call.args.count; i++) {
    parseId(call.args, i, id)
    deleteEntry(call, stream)
  }
  if (stream.length < length) commitAndNotify(call, ref)
  call.reply.integer(length - stream.length)
}

/** XDELEX, or XACKDEL for the entries that are pending in the group at argument 2. */
function deleteByPolicy(call: Call, hasGroup: boolean): void {
  const { args, reply } = call
  const ref = call.findTypedForWrite(1, TYPE_STREAM)
  if (ref === WRONG_TYPE_REF || !readOptions(call, hasGroup ? 3 : 2)) return
  const { count, first } = request
  const group = hasGroup ? groupAt(call, ref, 2) : undefined
  const stream = ref === 0 || (hasGroup && group === undefined) ? undefined : streamOf(call.space, ref)
  for (let i = first; stream !== undefined && i < first + count; i++) if (!readId(call, i, id)) return
  const length = stream?.length ?? 0
  request.hasAcknowledged = false
  reply.array(count)
  for (let i = first; i < first + count; i++) {
    parseId(args, i, id)
    if (stream === undefined || (group !== undefined && !acknowledge(call, group))) reply.integer(NOT_FOUND)
    else if (!applyPolicy(call, stream)) reply.integer(STILL_NEEDED)
    else reply.integer(deleteEntry(call, stream) || hasGroup ? DELETED : NOT_FOUND)
  }
  if (stream !== undefined && stream.length < length) commitAndNotify(call, ref)
  else if (request.hasAcknowledged) commitMetadata(call, ref)
}

/** Returns false if the entry must be kept because some group has not yet read or acknowledged it. */
function applyPolicy(call: Call, stream: Stream): boolean {
  for (const group of stream.groups.values()) {
    if (request.policy === 'DELREF') acknowledge(call, group)
    else if (request.policy === 'ACKED' && (id.compare(group.lastId) > 0 || group.pending.find(id)))
      return false
  }
  return true
}

function acknowledge(call: Call, group: ConsumerGroup): boolean {
  if (!group.acknowledge(id)) return false
  editsOf(call)?.group(group)
  editsOf(call)?.acknowledge(id)
  request.hasAcknowledged = true
  return true
}

function deleteEntry(call: Call, stream: Stream): boolean {
  const isDeleted = stream.delete(id)
  if (isDeleted) editsOf(call)?.delete(id)
  return isDeleted
}

function commitAndNotify(call: Call, ref: number): void {
  commit(call, ref)
  call.notify(NOTIFY_STREAM, 'xdel', 1)
}

function readOptions(call: Call, from: number): boolean {
  const { args } = call
  request.policy = ''
  request.first = 0
  for (let i = from; i < args.count; i++) {
    const policy = POLICIES.find((token) => args.is(i, token))
    if (policy !== undefined && request.policy === '') request.policy = policy
    else if (args.is(i, 'IDS') && i + 1 < args.count) {
      request.count = call.integer(i + 1)
      request.first = i + 2
      if (!(request.count > 0)) return refuse(call, 'ERR Number of IDs must be a positive integer')
      i += 1 + request.count
      if (i >= args.count)
        return refuse(call, 'ERR The `numids` parameter must match the number of arguments')
    } else return refuse(call, SYNTAX_ERROR)
  }
  return request.first !== 0 || refuse(call, 'ERR IDS option is required')
}

const COMMON = {
  flags: WRITE | FAST,
  group: 'stream',
  effect: 'declared',
  complexity: 'O(log N) for each id',
} as const
const IDS = '[KEEPREF|DELREF|ACKED] IDS numids id [id ...]'

export const streamDeleteCommands: readonly Command[] = [
  {
    ...COMMON,
    name: 'xdel',
    arity: -3,
    keySpecs: DELETES_FROM_KEY,
    run: xdel,
    since: '5.0.0',
    summary: 'Removes entries from a stream',
    syntax: 'key id [id ...]',
  },
  {
    ...COMMON,
    name: 'xdelex',
    arity: -5,
    keySpecs: DELETES_FROM_KEY,
    run: (call) => deleteByPolicy(call, false),
    since: '8.2.0',
    summary: 'Removes entries from a stream, with control over consumer group references',
    syntax: `key ${IDS}`,
  },
  {
    ...COMMON,
    name: 'xackdel',
    arity: -6,
    keySpecs: [keyAt(1, 'RW update delete')],
    run: (call) => deleteByPolicy(call, true),
    since: '8.2.0',
    summary: 'Acknowledges entries for a group and removes them',
    syntax: `key group ${IDS}`,
  },
]
