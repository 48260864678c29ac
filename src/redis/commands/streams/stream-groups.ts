/**
 * XGROUP and its subcommands, which manage consumer groups and their consumers.
 *
 * `effect: 'declared'` means that the handler records the edits to replicate.
 */

import { TYPE_STREAM } from '../../../store/entry.ts'
import { UNKNOWN_COUNT } from '../../../store/streams/consumer-group.ts'
import { streamOf } from '../../../store/streams/stream.ts'
import { LOWEST_ID, StreamId } from '../../../store/streams/stream-id.ts'
import { NOT_AN_INTEGER } from '../arguments.ts'
import { type Call, NOTIFY_STREAM, refuse, WRONG_TYPE_REF } from '../call.ts'
import { rejectIfTooManyPending } from '../collection-limit.ts'
import { type Command, DENYOOM, LOADING, STALE, WRITE } from '../command.ts'
import { subcommandSyntaxError, writeHelp } from '../help-lines.ts'
import { keyAt } from '../key-specs.ts'
import { groupAt, groupOfSubcommand } from './group-lookup.ts'
import { checkName, counterAt, nameAt, parseMinOrMaxId, readId } from './stream-arguments.ts'
import { commit, commitMetadata, createStream, editsOf, touchConsumer } from './stream-changes.ts'

const NEEDS_KEY =
  'ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option ' +
  'to create an empty stream automatically.'

const HELP: readonly string[] = [
  'CREATE <key> <groupname> <id|$> [option]',
  '    Create a new consumer group. Options are:',
  '    * MKSTREAM',
  '      Create the empty stream if it does not exist.',
  '    * ENTRIESREAD entries_read',
  "      Set the group's entries_read counter (internal use).",
  'CREATECONSUMER <key> <groupname> <consumer>',
  '    Create a new consumer in the specified group.',
  'DELCONSUMER <key> <groupname> <consumer>',
  '    Remove the specified consumer.',
  'DESTROY <key> <groupname>',
  '    Remove the specified group.',
  'SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]',
  '    Set the current group ID and entries_read counter.',
]

// The arguments of the running CREATE or SETID.
const id = new StreamId()
const options = { createsStream: false, entriesRead: UNKNOWN_COUNT }

function create(call: Call): void {
  const { args, reply, space } = call
  if (!readOptions(call, true)) return
  const found = call.findToGrow(2, TYPE_STREAM)
  if (found === WRONG_TYPE_REF) return
  if (found === 0 && !options.createsStream) return reply.error(NEEDS_KEY)
  if (args.count > 8) return reply.error(syntaxError(call))
  if (!readPosition(call, found) || !checkName(call, 3)) return
  if (groupAt(call, found, 3) !== undefined)
    return reply.error('BUSYGROUP Consumer Group name already exists')
  const ref = found === 0 ? createStream(call, 2) : found
  const group = streamOf(space, ref).setGroup(nameAt(args, 3), id, options.entriesRead)
  editsOf(call)?.group(group)
  if (found === 0) commit(call, ref)
  else commitMetadata(call, ref)
  call.notify(NOTIFY_STREAM, 'xgroup-create', 2)
  reply.ok()
}

function setId(call: Call): void {
  if (!readOptions(call, false)) return
  const ref = findStream(call)
  const group = groupOfSubcommand(call, ref)
  if (group === undefined) return
  if (call.args.count > 7) return call.reply.error(syntaxError(call))
  if (!parseMinOrMaxId(call.args, 4, id) && !readPosition(call, ref)) return
  streamOf(call.space, ref).setGroup(group.name, id, options.entriesRead)
  editsOf(call)?.group(group)
  commitMetadata(call, ref)
  call.notify(NOTIFY_STREAM, 'xgroup-setid', 2)
  call.reply.ok()
}

function destroy(call: Call): void {
  const ref = findStream(call)
  if (ref === 0) return
  const group = groupAt(call, ref, 3)
  if (group === undefined) return call.reply.integer(0)
  streamOf(call.space, ref).removeGroup(group)
  editsOf(call)?.removeGroup(group)
  commitMetadata(call, ref)
  // Wake the consumers blocked on this group so that they receive an error.
  call.node.waiters.onKeyChanged(call.database, ref, TYPE_STREAM)
  call.notify(NOTIFY_STREAM, 'xgroup-destroy', 2)
  call.reply.integer(1)
}

function createConsumer(call: Call): void {
  const ref = findStream(call)
  const group = groupOfSubcommand(call, ref)
  if (group === undefined || !checkName(call, 4)) return
  if (group.consumers.has(nameAt(call.args, 4))) return call.reply.integer(0)
  if (rejectIfTooManyPending(call, ref, 0)) return
  editsOf(call)?.group(group)
  touchConsumer(call, group, 2, 4)
  commitMetadata(call, ref)
  call.reply.integer(1)
}

function removeConsumer(call: Call): void {
  const ref = findStream(call)
  const group = groupOfSubcommand(call, ref)
  if (group === undefined) return
  const consumer = group.consumers.get(nameAt(call.args, 4))
  if (consumer === undefined) return call.reply.integer(0)
  const { size } = consumer.pending
  group.removeConsumer(consumer)
  editsOf(call)?.group(group)
  editsOf(call)?.removeConsumer(consumer)
  commitMetadata(call, ref)
  call.notify(NOTIFY_STREAM, 'xgroup-delconsumer', 2)
  call.reply.integer(size)
}

/** Writes an error reply and returns 0 if the key is missing or is not a stream. */
function findStream(call: Call): number {
  const ref = call.findTypedForWrite(2, TYPE_STREAM)
  if (ref === 0) call.reply.error(NEEDS_KEY)
  return ref === WRONG_TYPE_REF ? 0 : ref
}

function readPosition(call: Call, ref: number): boolean {
  if (!call.args.is(4, '$')) return readId(call, 4, id)
  id.copy(ref === 0 ? LOWEST_ID : streamOf(call.space, ref).lastId)
  return true
}

function readOptions(call: Call, isCreate: boolean): boolean {
  const { args } = call
  options.createsStream = false
  options.entriesRead = UNKNOWN_COUNT
  for (let i = 5; i < args.count; i++) {
    if (isCreate && args.is(i, 'MKSTREAM')) options.createsStream = true
    else if (args.is(i, 'ENTRIESREAD') && i + 1 < args.count) options.entriesRead = counterAt(call, ++i)
    else return refuse(call, syntaxError(call))
    if (Number.isNaN(options.entriesRead)) return refuse(call, NOT_AN_INTEGER)
    if (options.entriesRead < UNKNOWN_COUNT)
      return refuse(call, 'ERR value for ENTRIESREAD must be positive or -1')
  }
  return true
}

function syntaxError(call: Call): string {
  return subcommandSyntaxError('XGROUP', call.args.text(1))
}

export const streamGroupCommands: readonly Command[] = [
  {
    name: 'xgroup',
    arity: -2,
    flags: 0,
    group: 'stream',
    summary: 'Manages the consumer groups of a stream',
    since: '5.0.0',
    complexity: 'Depends on the subcommand',
    syntax: '',
    subcommands: [
      {
        name: 'create',
        arity: -5,
        flags: WRITE | DENYOOM,
        keySpecs: [keyAt(2, 'RW insert')],
        group: 'stream',
        effect: 'declared',
        run: create,
        summary: 'Creates a consumer group',
        since: '5.0.0',
        complexity: 'O(1)',
        syntax: 'key group id|$ [MKSTREAM] [ENTRIESREAD entries-read]',
      },
      {
        name: 'setid',
        arity: -5,
        flags: WRITE,
        keySpecs: [keyAt(2, 'RW update')],
        group: 'stream',
        effect: 'declared',
        run: setId,
        summary: 'Sets the last id that was delivered to a group',
        since: '5.0.0',
        complexity: 'O(1)',
        syntax: 'key group id|$ [ENTRIESREAD entries-read]',
      },
      {
        name: 'destroy',
        arity: 4,
        flags: WRITE,
        keySpecs: [keyAt(2, 'RW delete')],
        group: 'stream',
        effect: 'declared',
        run: destroy,
        summary: 'Removes a consumer group',
        since: '5.0.0',
        complexity: 'O(N) for N pending entries',
        syntax: 'key group',
      },
      {
        name: 'createconsumer',
        arity: 5,
        flags: WRITE | DENYOOM,
        keySpecs: [keyAt(2, 'RW insert')],
        group: 'stream',
        effect: 'declared',
        run: createConsumer,
        summary: 'Creates a consumer in a group',
        since: '6.2.0',
        complexity: 'O(1)',
        syntax: 'key group consumer',
      },
      {
        name: 'delconsumer',
        arity: 5,
        flags: WRITE,
        keySpecs: [keyAt(2, 'RW delete')],
        group: 'stream',
        effect: 'declared',
        run: removeConsumer,
        summary: 'Removes a consumer with its pending entries',
        since: '5.0.0',
        complexity: 'O(M log N) for its M pending entries',
        syntax: 'key group consumer',
      },
      {
        name: 'help',
        arity: 2,
        flags: LOADING | STALE,
        group: 'stream',
        serve: (call) => writeHelp(call.reply, 'XGROUP', HELP),
        summary: 'Lists the subcommands of XGROUP',
        since: '5.0.0',
        complexity: 'O(1)',
        syntax: '',
      },
    ],
  },
]
