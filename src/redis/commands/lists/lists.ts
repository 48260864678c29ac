/**
 * Basic list commands: push, pop, trim and reads by index. Searches and in-place edits are in list-edits.ts; moves and
 * blocking commands are in list-blocking.ts.
 *
 * `effect: 'self'` means that the request is replicated verbatim.
 */
import { TYPE_LIST } from '../../../store/entry.ts'
import { ListCursor, listCreate, listDrop, listLength, listPush } from '../../../store/lists/list.ts'
import { reusable } from '../../../store/reusable.ts'
import { arityError, MUST_BE_POSITIVE, NOT_AN_INTEGER, rangeStart, rangeStop } from '../arguments.ts'
import { type Call, NOTIFY_LIST, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, READONLY, WRITE } from '../command.ts'
import { DELETES_FROM_KEY, INSERTS_INTO_KEY, INSPECTS_KEY, POPS_FROM_KEY, READS_KEY } from '../key-specs.ts'
import { listBlockingCommands } from './list-blocking.ts'
import { listEditCommands } from './list-edits.ts'
import { takeFromEnd } from './list-ends.ts'

const cursor = reusable(new ListCursor())

function lpush(call: Call): void {
  push(call, true, true)
}
function rpush(call: Call): void {
  push(call, false, true)
}
function lpushx(call: Call): void {
  push(call, true, false)
}
function rpushx(call: Call): void {
  push(call, false, false)
}

function push(call: Call, atHead: boolean, createsKey: boolean): void {
  const args = call.args
  const space = call.space
  const bytes = args.bytes
  let ref = call.findToGrow(1, TYPE_LIST)
  if (ref === WRONG_TYPE_REF) return
  let i = 2
  if (ref === 0) {
    if (!createsKey) return call.reply.integer(0)
    ref = listCreate(
      space,
      call.database,
      bytes,
      args.starts[1]!,
      args.ends[1]!,
      bytes,
      args.starts[2]!,
      args.ends[2]!,
    )
    i = 3
  }
  for (; i < args.count; i++) ref = listPush(space, ref, atHead, bytes, args.starts[i]!, args.ends[i]!)
  space.changed(ref)
  call.notify(NOTIFY_LIST, atHead ? 'lpush' : 'rpush', 1)
  call.reply.integer(listLength(space, ref))
}

function lpop(call: Call): void {
  pop(call, true)
}
function rpop(call: Call): void {
  pop(call, false)
}

function pop(call: Call, atHead: boolean): void {
  const hasCount = call.args.count > 2
  if (call.args.count > 3) {
    return call.reply.error(arityError(call.spec.name))
  }
  const requested = hasCount ? call.integer(2) : 1
  if (!(requested >= 0)) return call.reply.error(MUST_BE_POSITIVE)
  const ref = call.findTypedForWrite(1, TYPE_LIST)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) return hasCount ? call.reply.nilArray() : call.reply.nil()
  const count = Math.min(requested, listLength(call.space, ref))
  if (hasCount) call.reply.array(count)
  if (count > 0) takeFromEnd(call, ref, 1, atHead, count)
}

function llen(call: Call): void {
  const ref = call.findTyped(1, TYPE_LIST)
  if (ref === WRONG_TYPE_REF) return
  call.reply.integer(ref === 0 ? 0 : listLength(call.space, ref))
}

function lindex(call: Call): void {
  const ref = call.findTyped(1, TYPE_LIST)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) return call.reply.nil()
  let index = call.integer(2)
  if (index !== index) return call.reply.error(NOT_AN_INTEGER)
  const length = listLength(call.space, ref)
  if (index < 0) index += length
  if (index < 0 || index >= length) return call.reply.nil()
  cursor.seek(call.space, ref, index)
  call.reply.bulk(cursor.buffer, cursor.start, cursor.end)
  cursor.release()
}

function lrange(call: Call): void {
  let first = call.integer(2)
  let last = call.integer(3)
  if (first !== first || last !== last) return call.reply.error(NOT_AN_INTEGER)
  const ref = call.findTyped(1, TYPE_LIST)
  if (ref === WRONG_TYPE_REF) return
  const reply = call.reply
  const length = ref === 0 ? 0 : listLength(call.space, ref)
  first = rangeStart(first, length)
  last = rangeStop(last, length)
  if (first > last) return reply.array(0)
  let remaining = last - first + 1
  reply.array(remaining)
  cursor.seek(call.space, ref, first)
  for (; remaining > 0; remaining--) {
    reply.bulk(cursor.buffer, cursor.start, cursor.end)
    cursor.next()
  }
  cursor.release()
}

function ltrim(call: Call): void {
  let first = call.integer(2)
  let last = call.integer(3)
  if (first !== first || last !== last) return call.reply.error(NOT_AN_INTEGER)
  let ref = call.findTypedForWrite(1, TYPE_LIST)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) return call.reply.ok()
  const space = call.space
  const length = listLength(space, ref)
  first = rangeStart(first, length)
  last = rangeStop(last, length)
  call.notify(NOTIFY_LIST, 'ltrim', 1)
  if (first > last) {
    call.removeEntry(ref, 1)
    return call.reply.ok()
  }
  if (first > 0) ref = listDrop(space, ref, true, first)
  if (last < length - 1) ref = listDrop(space, ref, false, length - 1 - last)
  // As in Redis, a trim that removes nothing still counts as a change of the key (WATCH).
  space.changed(ref)
  call.reply.ok()
}

const endCommands: readonly Command[] = [
  {
    name: 'lpush',
    arity: -3,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: INSERTS_INTO_KEY,
    group: 'list',
    effect: 'self',
    run: lpush,
    summary: 'Adds elements to the front of a list, which is created if needed',
    since: '1.0.0',
    complexity: 'O(1) for each element added',
    syntax: 'key element [element ...]',
  },
  {
    name: 'rpush',
    arity: -3,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: INSERTS_INTO_KEY,
    group: 'list',
    effect: 'self',
    run: rpush,
    summary: 'Adds elements to the end of a list, which is created if needed',
    since: '1.0.0',
    complexity: 'O(1) for each element added',
    syntax: 'key element [element ...]',
  },
  {
    name: 'lpushx',
    arity: -3,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: INSERTS_INTO_KEY,
    group: 'list',
    effect: 'self',
    run: lpushx,
    summary: 'Adds elements to the front of a list, only if the list exists',
    since: '2.2.0',
    complexity: 'O(1) for each element added',
    syntax: 'key element [element ...]',
  },
  {
    name: 'rpushx',
    arity: -3,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: INSERTS_INTO_KEY,
    group: 'list',
    effect: 'self',
    run: rpushx,
    summary: 'Adds elements to the end of a list, only if the list exists',
    since: '2.2.0',
    complexity: 'O(1) for each element added',
    syntax: 'key element [element ...]',
  },
  {
    name: 'lpop',
    arity: -2,
    flags: WRITE | FAST,
    keySpecs: POPS_FROM_KEY,
    group: 'list',
    effect: 'self',
    isBulkPop: true,
    run: lpop,
    summary: 'Removes and returns one or more elements from the head of a list',
    since: '1.0.0',
    complexity: 'O(N) where N is the number of elements removed',
    syntax: 'key [count]',
  },
  {
    name: 'rpop',
    arity: -2,
    flags: WRITE | FAST,
    keySpecs: POPS_FROM_KEY,
    group: 'list',
    effect: 'self',
    isBulkPop: true,
    run: rpop,
    summary: 'Removes and returns one or more elements from the tail of a list',
    since: '1.0.0',
    complexity: 'O(N) where N is the number of elements removed',
    syntax: 'key [count]',
  },
  {
    name: 'llen',
    arity: 2,
    flags: READONLY | FAST,
    keySpecs: INSPECTS_KEY,
    group: 'list',
    run: llen,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns the length of a list',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key',
  },
  {
    name: 'lindex',
    arity: 3,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'list',
    run: lindex,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns the element at a position, counted from either end',
    since: '1.0.0',
    complexity: 'O(N) where N is the distance to the nearer end',
    syntax: 'key index',
  },
  {
    name: 'lrange',
    arity: 4,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'list',
    run: lrange,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns the elements between two positions',
    since: '1.0.0',
    complexity:
      'O(S+N) where S is the distance of start from the nearer end and N the number of returned elements',
    syntax: 'key start stop',
  },
  {
    name: 'ltrim',
    arity: 4,
    flags: WRITE,
    keySpecs: DELETES_FROM_KEY,
    group: 'list',
    effect: 'self',
    run: ltrim,
    summary: 'Keeps only the elements between two positions',
    since: '1.0.0',
    complexity: 'O(N) where N is the number of elements dropped',
    syntax: 'key start stop',
  },
]

export const listCommands: readonly Command[] = [...endCommands, ...listEditCommands, ...listBlockingCommands]
