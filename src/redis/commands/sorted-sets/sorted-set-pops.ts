/**
 * ZPOPMIN, ZPOPMAX, ZMPOP and their blocking variants.
 *
 * `effect` selects what is replicated: the request ('self') or the changes that the handler records ('declared'). For
 * keys on different nodes, 'first-of' tries the keys in order and 'one-slot' requires a single slot in sharded mode.
 */
import { TYPE_SORTED_SET } from '../../../store/entry.ts'
import { reusable } from '../../../store/reusable.ts'
import { countMembers, removeRange } from '../../../store/sorted-sets/sorted-set.ts'
import { SortedSetWalk } from '../../../store/sorted-sets/sorted-set-walk.ts'
import { MUST_BE_POSITIVE, SYNTAX_ERROR } from '../arguments.ts'
import { blockingPop, multiPop, type Poppable } from '../blocking.ts'
import { type Call, NOTIFY_SORTED_SET, WRONG_TYPE_REF } from '../call.ts'
import { BLOCKING, type Command, FAST, MOVABLE_KEYS, WRITE } from '../command.ts'
import { keysAfterCount } from '../counted-keys.ts'
import { countedKeysAt, keysFrom, POPS_FROM_KEY } from '../key-specs.ts'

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
  const count = Math.min(requested, countMembers(space, ref))
  const areNested = hasCount && reply.protocol === 3
  reply.array(areNested ? count : count * 2)
  takeFromEnd(call, ref, 1, isMax, count, areNested)
}

const SORTED_SET: Poppable = {
  type: TYPE_SORTED_SET,
  head: 'MIN',
  tail: 'MAX',
  popOne(call, ref, i, isMin) {
    const { args, reply } = call
    reply.array(3)
    reply.bulk(args.bytes, args.starts[i]!, args.ends[i]!)
    takeFromEnd(call, ref, i, !isMin, 1, false)
  },
  popMany(call, ref, i, isMin, countMax) {
    const { args, reply } = call
    const count = Math.min(countMax, countMembers(call.space, ref))
    reply.array(2)
    reply.bulk(args.bytes, args.starts[i]!, args.ends[i]!)
    reply.array(count)
    takeFromEnd(call, ref, i, !isMin, count, true)
  },
}

/** Writes `count` (1..length) members of the set at argument i to the reply, outermost first, and removes them. */
function takeFromEnd(
  call: Call,
  ref: number,
  i: number,
  isMax: boolean,
  count: number,
  areNested: boolean,
): void {
  const { args, space, reply, effects } = call
  const length = countMembers(space, ref)
  walk.open(space, ref, isMax ? length - 1 : 0, count, isMax)
  while (walk.next()) {
    if (areNested) reply.array(2)
    reply.bulk(walk.buffer, walk.start, walk.end)
    reply.double(walk.score)
  }
  call.notify(NOTIFY_SORTED_SET, isMax ? 'zpopmax' : 'zpopmin', i)
  if (count === length) return call.removeEntry(ref, i)
  space.changed(removeRange(space, ref, isMax ? length - count : 0, count))
  if (call.spec.effect === 'self' || !effects.isOn) return
  // The request may list several keys, so replicate a pop from this key alone.
  effects.run(call.database, isMax ? 'ZPOPMAX' : 'ZPOPMIN', args, i, String(count))
}

const POP_COST = 'O(M*log(N)) with N members, of which M are removed'

export const sortedSetPopCommands: readonly Command[] = [
  {
    name: 'zpopmin',
    arity: -2,
    flags: WRITE | FAST,
    keySpecs: POPS_FROM_KEY,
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
    keySpecs: POPS_FROM_KEY,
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
    flags: WRITE | BLOCKING | FAST,
    timeout: -1,
    keySpecs: [keysFrom(1, 'RW access delete', { last: -2 })],
    group: 'sorted-set',
    effect: 'declared',
    crossNode: 'one-slot',
    run: (call) => blockingPop(call, SORTED_SET, true),
    summary:
      'Removes and returns the member with the lowest score from the first non-empty sorted set, blocking if all are empty',
    since: '5.0.0',
    complexity: 'O(log(N)) with N members',
    syntax: 'key [key ...] timeout',
  },
  {
    name: 'bzpopmax',
    arity: -3,
    flags: WRITE | BLOCKING | FAST,
    timeout: -1,
    keySpecs: [keysFrom(1, 'RW access delete', { last: -2 })],
    group: 'sorted-set',
    effect: 'declared',
    crossNode: 'one-slot',
    run: (call) => blockingPop(call, SORTED_SET, false),
    summary:
      'Removes and returns the member with the highest score from the first non-empty sorted set, blocking if all are empty',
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
    keySpecs: [countedKeysAt(1, 'RW access delete')],
    findKeys: (call, into) => keysAfterCount(call, 1, into),
    isBulkPop: true,
    run: (call) => multiPop(call, SORTED_SET, false),
    summary: 'Removes and returns members from either end of the first non-empty sorted set',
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
    keySpecs: [countedKeysAt(2, 'RW access delete')],
    findKeys: (call, into) => keysAfterCount(call, 2, into),
    crossNode: 'one-slot',
    isBulkPop: true,
    run: (call) => multiPop(call, SORTED_SET, true),
    summary:
      'Removes and returns members from either end of the first non-empty sorted set, blocking if all are empty',
    since: '7.0.0',
    complexity: 'O(K) + O(M*log(N)) with K keys and N members, of which M are removed',
    syntax: 'timeout numkeys key [key ...] MIN|MAX [COUNT count]',
  },
]
