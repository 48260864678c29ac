/**
 * APPEND, STRLEN, GETRANGE and SETRANGE. A modified string switches to the `raw` encoding and keeps spare capacity, so
 * that repeated small appends do not copy the value each time.
 *
 * `effect: 'self'` means that a write is replicated as the command itself, which replicas run again.
 */
import { TYPE_STRING } from '../../../store/entry.ts'
import { growString, writeString } from '../../../store/strings/string.ts'
import { NOT_AN_INTEGER } from '../arguments.ts'
import { type Call, NOTIFY_STRING, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, READONLY, WRITE } from '../command.ts'
import { INSERTS_INTO_KEY, INSPECTS_KEY, READS_KEY, UPDATES_KEY } from '../key-specs.ts'
import { rejectIfTooLong } from './string-limit.ts'

function strlen(call: Call): void {
  const ref = call.findTyped(1, TYPE_STRING)
  if (ref !== WRONG_TYPE_REF) call.reply.integer(ref === 0 ? 0 : call.space.entries.valueLength(ref))
}

function getrange(call: Call): void {
  let first = call.integer(2)
  let last = call.integer(3)
  if (Number.isNaN(first) || Number.isNaN(last)) {
    call.reply.error(NOT_AN_INTEGER)
    return
  }
  const ref = call.findTyped(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  const entries = call.space.entries
  const length = ref === 0 ? 0 : entries.valueLength(ref)
  const isBackwards = first < 0 && last < 0 && first > last
  if (first < 0) first = Math.max(0, length + first)
  if (last < 0) last = Math.max(0, length + last)
  if (last >= length) last = length - 1
  if (isBackwards || first > last) {
    call.reply.bulkText('')
    return
  }
  const start = entries.valueStart(ref)
  call.reply.bulk(entries.valueBuffer(ref), start + first, start + last + 1)
}

function setrange(call: Call): void {
  const args = call.args
  const offset = call.integer(2)
  if (Number.isNaN(offset) || offset < 0) {
    call.reply.error(offset < 0 ? 'ERR offset is out of range' : NOT_AN_INTEGER)
    return
  }
  const ref = call.findTypedForWrite(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  const oldLength = ref === 0 ? 0 : call.space.entries.valueLength(ref)
  const byteCount = args.length(3)
  if (byteCount === 0) {
    call.reply.integer(oldLength)
    return
  }
  if (rejectIfTooLong(call, offset + byteCount)) return
  const length = Math.max(oldLength, offset + byteCount)
  overwrite(call, ref, offset, 3, length, 'setrange')
}

function append(call: Call): void {
  const args = call.args
  const ref = call.findTypedForWrite(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  const added = args.length(2)
  if (ref === 0) {
    const created = call.create(1, TYPE_STRING, added)
    writeString(call.space, created, 0, args.bytes, args.starts[2]!, args.ends[2]!)
    call.space.changed(created)
    call.notify(NOTIFY_STRING, 'append', 1)
    call.reply.integer(added)
    return
  }
  const offset = call.space.entries.valueLength(ref)
  if (rejectIfTooLong(call, offset + added)) return
  overwrite(call, ref, offset, 2, offset + added, 'append')
}

/** Grows the string to `length` bytes, writes argument `value` at `offset`, and replies with the length. */
function overwrite(
  call: Call,
  ref: number,
  offset: number,
  value: number,
  length: number,
  event: string,
): void {
  const args = call.args
  const space = call.space
  const grown = growString(space, ref === 0 ? call.create(1, TYPE_STRING, 0) : ref, length)
  writeString(space, grown, offset, args.bytes, args.starts[value]!, args.ends[value]!)
  space.changed(grown)
  call.notify(NOTIFY_STRING, event, 1)
  call.reply.integer(length)
}

export const stringRangeCommands: readonly Command[] = [
  {
    name: 'append',
    arity: 3,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: INSERTS_INTO_KEY,
    group: 'string',
    effect: 'self',
    run: append,
    summary: 'Appends a value to a string, creating the key if needed',
    since: '2.0.0',
    complexity: 'Amortized O(1) for small appends: capacity grows in proportion to the string.',
    syntax: 'key value',
  },
  {
    name: 'strlen',
    arity: 2,
    flags: READONLY | FAST,
    keySpecs: INSPECTS_KEY,
    group: 'string',
    run: strlen,
    replyCache: 'key',
    replicaRead: 'touches',
    copiesNoValues: true,
    summary: 'Returns the length of a string in bytes',
    since: '2.2.0',
    complexity: 'O(1)',
    syntax: 'key',
  },
  {
    name: 'getrange',
    arity: 4,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'string',
    run: getrange,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns part of a string',
    since: '2.4.0',
    complexity: 'O(N) where N is the length of the reply.',
    syntax: 'key start end',
  },
  {
    name: 'substr',
    arity: 4,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'string',
    run: getrange,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns part of a string; the old name of GETRANGE',
    since: '1.0.0',
    complexity: 'O(N) where N is the length of the reply.',
    syntax: 'key start end',
    deprecated: { since: '2.0.0', replacedBy: '`GETRANGE`' },
  },
  {
    name: 'setrange',
    arity: 4,
    flags: WRITE | DENYOOM,
    keySpecs: UPDATES_KEY,
    group: 'string',
    effect: 'self',
    run: setrange,
    summary: 'Overwrites part of a string starting at an offset',
    since: '2.2.0',
    complexity: 'O(M) where M is the length of the value, plus the gap that is filled with zeros.',
    syntax: 'key offset value',
  },
]
