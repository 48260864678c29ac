/**
 * LSET, LINSERT, LREM and LPOS: commands that operate on arbitrary positions in a list.
 *
 * `effect: 'self'` means that the request is replicated verbatim.
 */
import { TYPE_LIST } from '../../../store/entry.ts'
import { ListCursor, listErase, listInsert, listLength, listSet } from '../../../store/lists/list.ts'
import { reusable } from '../../../store/reusable.ts'
import { NO_SUCH_KEY, NOT_AN_INTEGER, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_LIST, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, READONLY, WRITE } from '../command.ts'
import { DELETES_FROM_KEY, INSERTS_INTO_KEY, READS_KEY, UPDATES_KEY } from '../key-specs.ts'
import { readSignedCount } from '../signed-count.ts'

const RANK_IS_ZERO =
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... " +
  'or use negative to start from the end of the list'

const cursor = reusable(new ListCursor())

function lset(call: Call): void {
  const args = call.args
  const ref = call.findToGrow(1, TYPE_LIST)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) return call.reply.error(NO_SUCH_KEY)
  let index = call.integer(2)
  if (index !== index) return call.reply.error(NOT_AN_INTEGER)
  const length = listLength(call.space, ref)
  if (index < 0) index += length
  if (index < 0 || index >= length) return call.reply.error('ERR index out of range')
  call.space.changed(listSet(call.space, ref, index, args.bytes, args.starts[3]!, args.ends[3]!))
  call.notify(NOTIFY_LIST, 'lset', 1)
  call.reply.ok()
}

function linsert(call: Call): void {
  const args = call.args
  const isAfter = args.is(2, 'AFTER')
  if (!isAfter && !args.is(2, 'BEFORE')) return call.reply.error(SYNTAX_ERROR)
  const ref = call.findToGrow(1, TYPE_LIST)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) return call.reply.integer(0)
  const pivot = indexOf(call, ref, 3)
  if (pivot < 0) return call.reply.integer(-1)
  const index = isAfter ? pivot + 1 : pivot
  const grown = listInsert(call.space, ref, index, args.bytes, args.starts[4]!, args.ends[4]!)
  call.space.changed(grown)
  call.notify(NOTIFY_LIST, 'linsert', 1)
  call.reply.integer(listLength(call.space, grown))
}

/** The index of the first element equal to argument i, or -1. */
function indexOf(call: Call, ref: number, i: number): number {
  const args = call.args
  let index = 0
  cursor.seek(call.space, ref, 0)
  while (!cursor.isEqual(args.bytes, args.starts[i]!, args.ends[i]!)) {
    if (!cursor.next()) {
      cursor.release()
      return -1
    }
    index++
  }
  cursor.release()
  return index
}

function lrem(call: Call): void {
  const args = call.args
  const space = call.space
  const count = readSignedCount(call, 2)
  if (count !== count) return
  const ref = call.findTypedForWrite(1, TYPE_LIST)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) return call.reply.integer(0)
  const before = listLength(space, ref)
  const countMax = count === 0 ? before : Math.abs(count)
  const remaining = listErase(space, ref, count < 0, countMax, args.bytes, args.starts[3]!, args.ends[3]!)
  const erased = before - listLength(space, remaining)
  if (erased > 0) {
    call.notify(NOTIFY_LIST, 'lrem', 1)
    if (erased < before) space.changed(remaining)
    else call.removeEntry(remaining, 1)
  }
  call.reply.integer(erased)
}

/** The options of LPOS; all calls share one object. */
const search = { rank: 1, count: -1, compareMax: 0 }

function lpos(call: Call): void {
  if (!readSearch(call)) return
  const ref = call.findTyped(1, TYPE_LIST)
  if (ref === WRONG_TYPE_REF) return
  const reply = call.reply
  const hasCount = search.count >= 0
  if (ref === 0) return hasCount ? reply.array(0) : reply.nil()
  const mark = reply.mark()
  const allMax = hasCount ? Number.POSITIVE_INFINITY : 1
  const found = replyMatches(call, ref, search.count > 0 ? search.count : allMax)
  if (hasCount) reply.insertArray(mark, found)
  else if (found === 0) reply.nil()
}

/** Writes the indexes of up to `countMax` matches, honoring RANK and MAXLEN. Returns how many were written. */
function replyMatches(call: Call, ref: number, countMax: number): number {
  const args = call.args
  const start = args.starts[2]!
  const end = args.ends[2]!
  const length = listLength(call.space, ref)
  const fromTail = search.rank < 0
  let skipped = Math.abs(search.rank) - 1
  let remaining = search.compareMax === 0 ? length : Math.min(search.compareMax, length)
  let index = fromTail ? length - 1 : 0
  let found = 0
  cursor.seek(call.space, ref, index)
  for (; remaining > 0 && found < countMax; remaining--) {
    if (cursor.isEqual(args.bytes, start, end) && skipped-- <= 0) {
      call.reply.integer(index)
      found++
    }
    index += fromTail ? -1 : 1
    if (fromTail) cursor.previous()
    else cursor.next()
  }
  cursor.release()
  return found
}

function readSearch(call: Call): boolean {
  const args = call.args
  search.rank = 1
  search.count = -1
  search.compareMax = 0
  for (let i = 3; i < args.count; i += 2) {
    const value = i + 1 < args.count ? call.integer(i + 1) : Number.NaN
    let error = ''
    if (i + 1 === args.count) error = SYNTAX_ERROR
    else if (args.is(i, 'RANK')) {
      search.rank = readSignedCount(call, i + 1)
      if (Number.isNaN(search.rank)) return false
      if (value === 0) error = RANK_IS_ZERO
    } else if (args.is(i, 'COUNT')) {
      search.count = value
      if (!(value >= 0)) error = "ERR COUNT can't be negative"
    } else if (args.is(i, 'MAXLEN')) {
      search.compareMax = value
      if (!(value >= 0)) error = "ERR MAXLEN can't be negative"
    } else error = SYNTAX_ERROR
    if (error !== '') {
      call.reply.error(error)
      return false
    }
  }
  return true
}

export const listEditCommands: readonly Command[] = [
  {
    name: 'lset',
    arity: 4,
    flags: WRITE | DENYOOM,
    keySpecs: UPDATES_KEY,
    group: 'list',
    effect: 'self',
    run: lset,
    summary: 'Replaces the element at a position',
    since: '1.0.0',
    complexity: 'O(N) where N is the distance to the nearer end',
    syntax: 'key index element',
  },
  {
    name: 'linsert',
    arity: 5,
    flags: WRITE | DENYOOM,
    keySpecs: INSERTS_INTO_KEY,
    group: 'list',
    effect: 'self',
    run: linsert,
    summary: 'Inserts an element before or after the first occurrence of a pivot value',
    since: '2.2.0',
    complexity: 'O(N) where N is the number of elements before the pivot',
    syntax: 'key BEFORE|AFTER pivot element',
  },
  {
    name: 'lrem',
    arity: 4,
    flags: WRITE,
    keySpecs: DELETES_FROM_KEY,
    group: 'list',
    effect: 'self',
    run: lrem,
    summary: 'Removes all occurrences of a value from a list, or a given number of them from either end',
    since: '1.0.0',
    complexity: 'O(N) where N is the length of the list',
    syntax: 'key count element',
  },
  {
    name: 'lpos',
    arity: -3,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'list',
    run: lpos,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns the position of a value in a list',
    since: '6.0.6',
    complexity: 'O(N) where N is the number of elements compared',
    syntax: 'key element [RANK rank] [COUNT num-matches] [MAXLEN len]',
  },
]
