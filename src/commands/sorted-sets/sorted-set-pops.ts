/**
 * ZPOPMIN, ZPOPMAX, ZMPOP and their blocking variants.
 */
import { TYPE_SORTED_SET } from '../../store/entry.ts'
import { reusable } from '../../store/reusable.ts'
import { countMembers, removeRange } from '../../store/sorted-sets/sorted-set.ts'
import { SortedSetWalk } from '../../store/sorted-sets/sorted-set-walk.ts'
import { MUST_BE_POSITIVE, SYNTAX_ERROR } from '../arguments.ts'
import { findOrWait, found, INVALID_TIMEOUT, pop, readPop, readTimeoutMs } from '../blocking.ts'
import { type Call, NOTIFY_GENERIC, NOTIFY_SORTED_SET, WRONG_TYPE_REF } from '../call.ts'
import {
  BLOCKING,
  type Command,
  FAST,
  FIRST_KEY,
  KEYS_BUT_LAST,
  MOVABLE_KEYS,
  NOSCRIPT,
  WRITE,
} from '../command.ts'
import { keysAfterCount } from '../counted-keys.ts'

const walk = reusable(new SortedSetWalk())

function zpopmin(call: Call): void {
  popFromOne(call, false)
}

function zpopmax(call: Call): void {
  popFromOne(call, true)
}

function popFromOne(call: Call, isMax: boolean): void {
  const { args, space, reply } = call
  if (args.count > 3) {
    reply.error(SYNTAX_ERROR)
    return
  }
  const hasCount = args.count === 3
  const requested = hasCount ? call.integer(2) : 1
  if (!(requested >= 0)) {
    reply.error(MUST_BE_POSITIVE)
    return
  }
  const ref = call.findTypedForWrite(1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0 || requested === 0) {
    reply.array(0)
    return
  }
  const length = countMembers(space, ref)
  const count = Math.min(requested, length)
  const areNested = hasCount && reply.protocol === 3
  reply.array(areNested ? count : count * 2)
  replyEnd(call, ref, length, count, isMax, areNested)
  call.notify(NOTIFY_SORTED_SET, eventOf(isMax), 1)
  if (count === length) {
    space.remove(ref)
    call.notify(NOTIFY_GENERIC, 'del', 1)
  } else space.changed(removeRange(space, ref, isMax ? length - count : 0, count))
}

function bzpopmin(call: Call): void {
  blockingPop(call, false)
}

function bzpopmax(call: Call): void {
  blockingPop(call, true)
}

function blockingPop(call: Call, isMax: boolean): void {
  const lastKey = call.args.count - 2
  const timeoutMs = readTimeoutMs(call, lastKey + 1)
  if (timeoutMs === INVALID_TIMEOUT) return
  const i = findOrWait(call, 1, lastKey, TYPE_SORTED_SET, timeoutMs)
  if (i !== 0) popFound(call, found.ref, i, isMax, 1, false)
}

function zmpop(call: Call): void {
  popFromSeveral(call, 1)
}

function bzmpop(call: Call): void {
  popFromSeveral(call, 2)
}

function popFromSeveral(call: Call, at: number): void {
  if (!readPop(call, at, 'MIN', 'MAX')) return
  const i = findOrWait(call, pop.firstKey, pop.lastKey, TYPE_SORTED_SET, pop.timeoutMs)
  if (i !== 0) popFound(call, found.ref, i, !pop.isAtFirstEnd, pop.count, true)
}

/** Pops from the key at argument i. Records an effect for that key alone, since the request may list several. */
function popFound(
  call: Call,
  ref: number,
  i: number,
  isMax: boolean,
  requested: number,
  areNested: boolean,
): void {
  const { args, space, reply, effects } = call
  const length = countMembers(space, ref)
  const count = Math.min(requested, length)
  reply.array(areNested ? 2 : 3)
  reply.bulk(args.bytes, args.starts[i]!, args.ends[i]!)
  if (areNested) reply.array(count)
  replyEnd(call, ref, length, count, isMax, areNested)
  call.notify(NOTIFY_SORTED_SET, eventOf(isMax), i)
  if (count === length) {
    call.removeEntry(ref, i)
    return
  }
  space.changed(removeRange(space, ref, isMax ? length - count : 0, count))
  if (effects.isOn) {
    effects.run(call.database, isMax ? 'ZPOPMAX' : 'ZPOPMIN', args, i, String(count))
  }
}

/** Writes the `count` members at one end, outermost first. */
function replyEnd(
  call: Call,
  ref: number,
  length: number,
  count: number,
  isMax: boolean,
  areNested: boolean,
): void {
  const reply = call.reply
  walk.open(call.space, ref, isMax ? length - 1 : 0, count, isMax)
  while (walk.next()) {
    if (areNested) reply.array(2)
    reply.bulk(walk.buffer, walk.start, walk.end)
    reply.double(walk.score)
  }
}

function eventOf(isMax: boolean): string {
  return isMax ? 'zpopmax' : 'zpopmin'
}

const POP_COST = 'O(M*log(N)) with N members, of which M are removed'

export const sortedSetPopCommands: readonly Command[] = [
  {
    name: 'zpopmin',
    arity: -2,
    flags: WRITE | FAST,
    keys: FIRST_KEY,
    group: 'sorted-set',
    effect: 'self',
    isBulkPop: true,
    run: zpopmin,
    summary: 'Removes and returns the members with the lowest scores',
    since: '5.0.0',
    complexity: POP_COST,
    syntax: 'key [count]',
  },
  {
    name: 'zpopmax',
    arity: -2,
    flags: WRITE | FAST,
    keys: FIRST_KEY,
    group: 'sorted-set',
    effect: 'self',
    isBulkPop: true,
    run: zpopmax,
    summary: 'Removes and returns the members with the highest scores',
    since: '5.0.0',
    complexity: POP_COST,
    syntax: 'key [count]',
  },
  {
    name: 'bzpopmin',
    arity: -3,
    flags: WRITE | NOSCRIPT | BLOCKING | FAST,
    timeout: -1,
    keys: KEYS_BUT_LAST,
    group: 'sorted-set',
    effect: 'declared',
    crossNode: 'one-slot',
    run: bzpopmin,
    summary:
      'Removes and returns the member with the lowest score of the first sorted set that has any, or waits for one',
    since: '5.0.0',
    complexity: 'O(log(N)) with N members',
    syntax: 'key [key ...] timeout',
  },
  {
    name: 'bzpopmax',
    arity: -3,
    flags: WRITE | NOSCRIPT | BLOCKING | FAST,
    timeout: -1,
    keys: KEYS_BUT_LAST,
    group: 'sorted-set',
    effect: 'declared',
    crossNode: 'one-slot',
    run: bzpopmax,
    summary:
      'Removes and returns the member with the highest score of the first sorted set that has any, or waits for one',
    since: '5.0.0',
    complexity: 'O(log(N)) with N members',
    syntax: 'key [key ...] timeout',
  },
  {
    name: 'zmpop',
    arity: -4,
    flags: WRITE | MOVABLE_KEYS,
    group: 'sorted-set',
    effect: 'declared',
    findKeys: (call, into) => keysAfterCount(call, 1, into),
    crossNode: 'first-of',
    isBulkPop: true,
    run: zmpop,
    summary: 'Removes and returns members from an end of the first sorted set that has any',
    since: '7.0.0',
    complexity: 'O(K) + O(M*log(N)) with K keys and N members, of which M are removed',
    syntax: 'numkeys key [key ...] MIN|MAX [COUNT count]',
  },
  {
    name: 'bzmpop',
    arity: -5,
    flags: WRITE | BLOCKING | MOVABLE_KEYS,
    timeout: 1,
    group: 'sorted-set',
    effect: 'declared',
    findKeys: (call, into) => keysAfterCount(call, 2, into),
    crossNode: 'one-slot',
    isBulkPop: true,
    run: bzmpop,
    summary: 'Removes and returns members from an end of the first sorted set that has any, or waits for one',
    since: '7.0.0',
    complexity: 'O(K) + O(M*log(N)) with K keys and N members, of which M are removed',
    syntax: 'timeout numkeys key [key ...] MIN|MAX [COUNT count]',
  },
]
