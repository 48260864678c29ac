/**
 * Multi-key list commands: popping from the first non-empty list and moving elements between lists, with their blocking
 * variants (session/waiters.ts).
 *
 * `effect: 'declared'` means that the handler records the changes to replicate. For keys on different nodes, 'element'
 * moves one element, 'first-of' tries the keys in order and 'one-slot' requires a single slot in sharded mode.
 */

import { copyBytes } from '../../../../resp/index.ts'
import { TYPE_LIST } from '../../../store/entry.ts'
import { ListCursor, listCreate, listDrop, listLength, listPush } from '../../../store/lists/list.ts'
import { reusable } from '../../../store/reusable.ts'
import { SYNTAX_ERROR } from '../arguments.ts'
import {
  blockingPop,
  INVALID_TIMEOUT,
  multiPop,
  NEVER_BLOCKS,
  type Poppable,
  readTimeoutMs,
} from '../blocking.ts'
import { type Call, NOTIFY_LIST, WRONG_TYPE_REF } from '../call.ts'
import { rejectIfTooLarge } from '../collection-limit.ts'
import { BLOCKING, type Command, DENYOOM, MOVABLE_KEYS, WRITE } from '../command.ts'
import { keysAfterCount } from '../counted-keys.ts'
import { countedKeysAt, keysFrom, MOVES_BETWEEN_KEYS } from '../key-specs.ts'
import { dropFromEnd, takeFromEnd } from './list-ends.ts'

const SCRATCH_BYTES = 4096

const cursor = reusable(new ListCursor())
/** Temporary storage for a short element being moved between lists. */
const scratch: Buffer = Buffer.alloc(SCRATCH_BYTES)

function lmove(call: Call): void {
  if (checkDirections(call)) move(call, call.args.is(3, 'LEFT'), call.args.is(4, 'LEFT'), NEVER_BLOCKS)
}
function blmove(call: Call): void {
  if (!checkDirections(call)) return
  const timeoutMs = readTimeoutMs(call, 5)
  if (timeoutMs === INVALID_TIMEOUT) return
  move(call, call.args.is(3, 'LEFT'), call.args.is(4, 'LEFT'), timeoutMs)
}
function rpoplpush(call: Call): void {
  move(call, false, true, NEVER_BLOCKS)
}
function brpoplpush(call: Call): void {
  const timeoutMs = readTimeoutMs(call, 3)
  if (timeoutMs !== INVALID_TIMEOUT) move(call, false, true, timeoutMs)
}

/** Checks that arguments 3 and 4 are each LEFT or RIGHT. Otherwise writes a syntax error and returns false. */
function checkDirections(call: Call): boolean {
  if (isDirection(call, 3) && isDirection(call, 4)) return true
  call.reply.error(SYNTAX_ERROR)
  return false
}

function isDirection(call: Call, i: number): boolean {
  return call.args.is(i, 'LEFT') || call.args.is(i, 'RIGHT')
}

function move(call: Call, fromHead: boolean, toHead: boolean, timeoutMs: number): void {
  const args = call.args
  const source = call.findTypedForWrite(1, TYPE_LIST)
  if (source === WRONG_TYPE_REF) return
  if (source === 0) {
    if (timeoutMs === NEVER_BLOCKS || !call.mayBlock) return call.reply.nil()
    return call.block(1, 1, TYPE_LIST, timeoutMs, 'nil-array')
  }
  const isSameKey = args.equals(1, args.bytes, args.starts[2]!, args.ends[2]!)
  const target = isSameKey ? source : call.findTypedForWrite(2, TYPE_LIST)
  if (target === WRONG_TYPE_REF) return
  cursor.seek(call.space, source, fromHead ? 0 : listLength(call.space, source) - 1)
  const length = cursor.end - cursor.start
  const element = length <= SCRATCH_BYTES ? scratch : Buffer.allocUnsafeSlow(length)
  copyBytes(cursor.buffer, cursor.start, cursor.end, element, 0)
  cursor.release()
  if (!isSameKey && rejectIfTooLarge(call, target, length)) return
  if (isSameKey) rotate(call, source, fromHead, toHead, element, length)
  else {
    pushMoved(call, target, toHead, element, length)
    dropFromEnd(call, source, 1, fromHead, 1)
  }
  call.reply.bulk(element, 0, length)
}

function pushMoved(call: Call, target: number, toHead: boolean, element: Buffer, length: number): void {
  const { args, space, database, effects } = call
  const ref =
    target === 0
      ? listCreate(space, database, args.bytes, args.starts[2]!, args.ends[2]!, element, 0, length)
      : listPush(space, target, toHead, element, 0, length)
  space.changed(ref)
  if (effects.isOn) {
    effects.run(database, toHead ? 'LPUSH' : 'RPUSH', args, 2, element.subarray(0, length))
  }
  call.notify(NOTIFY_LIST, toHead ? 'lpush' : 'rpush', 2)
}

/** Source and target are the same list: one change, replicated as the non-blocking form of the request. */
function rotate(
  call: Call,
  ref: number,
  fromHead: boolean,
  toHead: boolean,
  element: Buffer,
  length: number,
): void {
  const { space, effects } = call
  const grown = listPush(space, ref, toHead, element, 0, length)
  space.changed(listDrop(space, grown, fromHead, 1))
  if (effects.isOn) {
    const { args } = call
    effects.run(
      call.database,
      'LMOVE',
      args,
      1,
      args.bytes.subarray(args.starts[1], args.ends[1]),
      fromHead ? 'LEFT' : 'RIGHT',
      toHead ? 'LEFT' : 'RIGHT',
    )
  }
  call.notify(NOTIFY_LIST, toHead ? 'lpush' : 'rpush', 2)
  call.notify(NOTIFY_LIST, fromHead ? 'lpop' : 'rpop', 1)
}

const LIST: Poppable = {
  type: TYPE_LIST,
  head: 'LEFT',
  tail: 'RIGHT',
  popOne(call, ref, i, atHead) {
    const { args, reply } = call
    reply.array(2)
    reply.bulk(args.bytes, args.starts[i]!, args.ends[i]!)
    takeFromEnd(call, ref, i, atHead, 1)
  },
  popMany(call, ref, i, atHead, countMax) {
    const { args, reply } = call
    const count = Math.min(countMax, listLength(call.space, ref))
    reply.array(2)
    reply.bulk(args.bytes, args.starts[i]!, args.ends[i]!)
    reply.array(count)
    takeFromEnd(call, ref, i, atHead, count)
  },
}

export const listBlockingCommands: readonly Command[] = [
  {
    name: 'lmove',
    arity: 5,
    flags: WRITE | DENYOOM,
    keySpecs: MOVES_BETWEEN_KEYS,
    group: 'list',
    effect: 'declared',
    run: lmove,
    summary: 'Moves an element from either end of one list to either end of another and returns it',
    since: '6.2.0',
    complexity: 'O(1)',
    syntax: 'source destination LEFT|RIGHT LEFT|RIGHT',
  },
  {
    name: 'rpoplpush',
    arity: 3,
    flags: WRITE | DENYOOM,
    keySpecs: MOVES_BETWEEN_KEYS,
    group: 'list',
    effect: 'declared',
    run: rpoplpush,
    summary: 'Moves the last element of one list to the front of another and returns it',
    since: '1.2.0',
    complexity: 'O(1)',
    syntax: 'source destination',
    deprecated: { since: '6.2.0', replacedBy: '`LMOVE` with the `RIGHT` and `LEFT` arguments' },
  },
  {
    name: 'lmpop',
    arity: -4,
    flags: WRITE | MOVABLE_KEYS,
    group: 'list',
    effect: 'declared',
    keySpecs: [countedKeysAt(1, 'RW access delete')],
    findKeys: (call, into) => keysAfterCount(call, 1, into),
    isBulkPop: true,
    run: (call) => multiPop(call, LIST, false),
    summary: 'Removes and returns elements from either end of the first non-empty list',
    since: '7.0.0',
    complexity: 'O(N+M) where N is the number of keys and M the number of elements removed',
    syntax: 'numkeys key [key ...] LEFT|RIGHT [COUNT count]',
  },
  {
    name: 'blpop',
    arity: -3,
    flags: WRITE | BLOCKING,
    timeout: -1,
    keySpecs: [keysFrom(1, 'RW access delete', { last: -2 })],
    group: 'list',
    effect: 'declared',
    crossNode: 'one-slot',
    run: (call) => blockingPop(call, LIST, true),
    summary: 'Removes and returns the first element of the first non-empty list, blocking if all are empty',
    since: '2.0.0',
    complexity: 'O(N) where N is the number of keys',
    syntax: 'key [key ...] timeout',
  },
  {
    name: 'brpop',
    arity: -3,
    flags: WRITE | BLOCKING,
    timeout: -1,
    keySpecs: [keysFrom(1, 'RW access delete', { last: -2 })],
    group: 'list',
    effect: 'declared',
    crossNode: 'one-slot',
    run: (call) => blockingPop(call, LIST, false),
    summary: 'Removes and returns the last element of the first non-empty list, blocking if all are empty',
    since: '2.0.0',
    complexity: 'O(N) where N is the number of keys',
    syntax: 'key [key ...] timeout',
  },
  {
    name: 'blmove',
    arity: 6,
    flags: WRITE | DENYOOM | BLOCKING,
    timeout: -1,
    keySpecs: MOVES_BETWEEN_KEYS,
    group: 'list',
    effect: 'declared',
    crossNode: 'one-slot',
    run: blmove,
    summary: 'Moves an element between two lists and returns it, blocking if the source is empty',
    since: '6.2.0',
    complexity: 'O(1)',
    syntax: 'source destination LEFT|RIGHT LEFT|RIGHT timeout',
  },
  {
    name: 'brpoplpush',
    arity: 4,
    flags: WRITE | DENYOOM | BLOCKING,
    timeout: -1,
    keySpecs: MOVES_BETWEEN_KEYS,
    group: 'list',
    effect: 'declared',
    crossNode: 'one-slot',
    run: brpoplpush,
    summary: 'Moves the last element of one list to the front of another, blocking if the source is empty',
    since: '2.2.0',
    complexity: 'O(1)',
    syntax: 'source destination timeout',
    deprecated: { since: '6.2.0', replacedBy: '`BLMOVE` with the `RIGHT` and `LEFT` arguments' },
  },
  {
    name: 'blmpop',
    arity: -5,
    flags: WRITE | BLOCKING | MOVABLE_KEYS,
    timeout: 1,
    group: 'list',
    effect: 'declared',
    keySpecs: [countedKeysAt(2, 'RW access delete')],
    findKeys: (call, into) => keysAfterCount(call, 2, into),
    crossNode: 'one-slot',
    isBulkPop: true,
    run: (call) => multiPop(call, LIST, true),
    summary:
      'Removes and returns elements from either end of the first non-empty list, blocking if all are empty',
    since: '7.0.0',
    complexity: 'O(N+M) where N is the number of keys and M the number of elements removed',
    syntax: 'timeout numkeys key [key ...] LEFT|RIGHT [COUNT count]',
  },
]
