/**
 * Set intersection, union and difference, with their STORE variants. A result that must be stored or deduplicated is
 * built in a temporary table first, because the destination may also be a source.
 *
 * `effect: 'declared'` means that the handler records the changes to replicate. For keys on different nodes, 'to-first'
 * stores the result in the first key.
 */

import { countElements, eachElement } from '../../../store/collections/elements.ts'
import { LargeTable, tableOf } from '../../../store/collections/large-table.ts'
import { TYPE_SET } from '../../../store/entry.ts'
import { setFill, setHas, setSome } from '../../../store/sets/set.ts'
import { SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_SET, WRONG_TYPE_REF } from '../call.ts'
import { rejectIfResultTooLarge } from '../collection-limit.ts'
import { type Command, DENYOOM, MOVABLE_KEYS, READONLY, WRITE } from '../command.ts'
import { countedKeysAt, keyAt, keysFrom, READS_ALL_KEYS } from '../key-specs.ts'

type MemberVisitor = (bytes: Buffer, start: number, end: number) => void
/** Calls `visit` for each member of the result. In `refs`, 0 is a missing set. */
type Operation = (call: Call, refs: number[], visit: MemberVisitor) => void

function intersect(call: Call, refs: number[], visit: MemberVisitor): void {
  intersectUpTo(call, refs, Number.POSITIVE_INFINITY, visit)
}

function intersectUpTo(call: Call, refs: number[], limit: number, visit: MemberVisitor): void {
  const space = call.space
  if (refs.includes(0)) return
  const bySize = refs.toSorted((a, b) => countElements(space, a) - countElements(space, b))
  const others = bySize.slice(1)
  const smallest = bySize[0]!
  const mayStopEarly = limit < countElements(space, smallest)
  if (!mayStopEarly && refs.every((ref) => space.entries.isLarge(ref))) {
    const table = tableOf(space, smallest)
    const otherTables = others.map((ref) => tableOf(space, ref))
    return table.eachShared(otherTables, (element) =>
      visit(table.nameBuffer(element), table.nameStart(element), table.valueStart(element)),
    )
  }
  let found = 0
  setSome(space, smallest, (bytes, start, end) => {
    for (const other of others) if (!setHas(space, other, bytes, start, end)) return false
    visit(bytes, start, end)
    return ++found >= limit
  })
}

function subtract(call: Call, refs: number[], visit: MemberVisitor): void {
  const space = call.space
  const first = refs[0]!
  const others = refs.slice(1).filter((ref) => ref !== 0)
  if (first === 0 || others.includes(first)) return
  // Check the largest set first, since it is the most likely to contain the member and end the search.
  others.sort((a, b) => countElements(space, b) - countElements(space, a))
  eachElement(space, first, (bytes, start, end) => {
    for (const other of others) if (setHas(space, other, bytes, start, end)) return
    visit(bytes, start, end)
  })
}

/** A member of several sets is visited several times. */
function union(call: Call, refs: number[], visit: MemberVisitor): void {
  for (const ref of refs) if (ref !== 0) eachElement(call.space, ref, visit)
}

/** Returns the refs of the sets at arguments first..last, or null after writing an error reply. */
function findSets(call: Call, first: number, last: number): number[] | null {
  const refs: number[] = []
  for (let i = first; i <= last; i++) {
    const ref = call.findTyped(i, TYPE_SET)
    if (ref === WRONG_TYPE_REF) return null
    refs.push(ref)
  }
  return refs
}

function replyHandler(operation: Operation): (call: Call) => void {
  return (call) => {
    const reply = call.reply
    const refs = findSets(call, 1, call.args.count - 1)
    if (refs === null) return
    const mark = reply.mark()
    let count = 0
    operation(call, refs, (bytes, start, end) => {
      reply.bulk(bytes, start, end)
      count++
    })
    reply.insertSet(mark, count)
  }
}

function sunion(call: Call): void {
  const reply = call.reply
  const refs = findSets(call, 1, call.args.count - 1)
  if (refs === null) return
  const result = gather(call, refs, union)
  const table = result.table
  try {
    reply.set(table.count)
    table.each((element) => {
      const start = table.nameStart(element)
      reply.bulk(table.nameBuffer(element), start, start + table.nameLength(element))
    })
  } finally {
    // The reply limit stops a command by throwing.
    result.release()
  }
}

function gather(call: Call, refs: number[], operation: Operation): LargeTable {
  const result = new LargeTable(call.space)
  const table = result.table
  if (operation === union) table.reserve(largestCount(call, refs))
  operation(call, refs, (bytes, start, end) => {
    table.add(bytes, start, end, 0)
    call.budget.checkResult(result)
  })
  return result
}

function largestCount({ space }: Call, refs: number[]): number {
  return refs.reduce((count, ref) => (ref === 0 ? count : Math.max(count, countElements(space, ref))), 0)
}

function storeHandler(operation: Operation, event: string): (call: Call) => void {
  return (call) => {
    const { space, effects, reply } = call
    const refs = findSets(call, 2, call.args.count - 1)
    if (refs === null) return
    const result = gather(call, refs, operation)
    if (rejectIfResultTooLarge(call, result)) return
    const count = result.table.count
    let target = call.findForWrite(1)
    if (count === 0) {
      result.release()
      if (target !== 0) call.removeEntry(target, 1)
      reply.integer(0)
      return
    }
    if (target === 0) target = call.create(1, TYPE_SET, 0)
    else {
      target = space.makeString(target, 0, false)
      space.entries.setTypeAndFlags(target, TYPE_SET, 0)
    }
    target = setFill(space, target, result)
    space.changed(target)
    effects.put(target)
    call.notify(NOTIFY_SET, event, 1)
    reply.integer(count)
  }
}

function sintercard(call: Call): void {
  const { args, reply } = call
  const keyCount = call.integer(1)
  if (!(keyCount > 0)) {
    reply.error('ERR numkeys should be greater than 0')
    return
  }
  if (keyCount > args.count - 2) {
    reply.error("ERR Number of keys can't be greater than number of args")
    return
  }
  let limit = 0
  for (let i = 2 + keyCount; i < args.count; i += 2) {
    if (!args.is(i, 'LIMIT') || i + 1 === args.count) {
      reply.error(SYNTAX_ERROR)
      return
    }
    limit = call.integer(i + 1)
    if (!(limit >= 0)) {
      reply.error("ERR LIMIT can't be negative")
      return
    }
  }
  const refs = findSets(call, 2, 1 + keyCount)
  if (refs === null) return
  let count = 0
  intersectUpTo(call, refs, limit === 0 ? Number.POSITIVE_INFINITY : limit, () => {
    count++
  })
  reply.integer(count)
}

function findSintercardKeys(call: Call, into: number[]): void {
  const keyCount = call.integer(1)
  if (!(keyCount > 0) || keyCount > call.args.count - 2) return
  for (let i = 2; i < 2 + keyCount; i++) into.push(i)
}

const STORE_FLAGS = WRITE | DENYOOM
const INTERSECTION_COST = 'O(N*M) where N is the size of the smallest set and M the number of sets'
const LINEAR_COST = 'O(N) where N is the number of members of all the sets'

export const setAlgebraCommands: readonly Command[] = [
  {
    name: 'sinter',
    arity: -2,
    flags: READONLY,
    keySpecs: READS_ALL_KEYS,
    group: 'set',
    run: replyHandler(intersect),
    replyCache: 'key',
    replicaRead: 'touches',
    tips: ['nondeterministic_output_order'],
    summary: 'Returns the intersection of sets',
    since: '1.0.0',
    complexity: INTERSECTION_COST,
    syntax: 'key [key ...]',
  },
  {
    name: 'sintercard',
    arity: -3,
    flags: READONLY | MOVABLE_KEYS,
    keySpecs: [countedKeysAt(1, 'RO access')],
    findKeys: findSintercardKeys,
    group: 'set',
    run: sintercard,
    replicaRead: 'touches',
    summary: 'Counts the members of the intersection of sets, up to a limit',
    since: '7.0.0',
    complexity: INTERSECTION_COST,
    syntax: 'numkeys key [key ...] [LIMIT limit]',
  },
  {
    name: 'sinterstore',
    arity: -3,
    flags: STORE_FLAGS,
    keySpecs: [keyAt(1, 'OW update'), keysFrom(2, 'RO access')],
    group: 'set',
    effect: 'declared',
    run: storeHandler(intersect, 'sinterstore'),
    summary: 'Stores the intersection of sets',
    since: '1.0.0',
    complexity: INTERSECTION_COST,
    syntax: 'destination key [key ...]',
  },
  {
    name: 'sunion',
    arity: -2,
    flags: READONLY,
    keySpecs: READS_ALL_KEYS,
    group: 'set',
    run: sunion,
    replyCache: 'key',
    replicaRead: 'touches',
    tips: ['nondeterministic_output_order'],
    summary: 'Returns the union of sets',
    since: '1.0.0',
    complexity: LINEAR_COST,
    syntax: 'key [key ...]',
  },
  {
    name: 'sunionstore',
    arity: -3,
    flags: STORE_FLAGS,
    keySpecs: [keyAt(1, 'OW update'), keysFrom(2, 'RO access')],
    group: 'set',
    effect: 'declared',
    run: storeHandler(union, 'sunionstore'),
    summary: 'Stores the union of sets',
    since: '1.0.0',
    complexity: LINEAR_COST,
    syntax: 'destination key [key ...]',
  },
  {
    name: 'sdiff',
    arity: -2,
    flags: READONLY,
    keySpecs: READS_ALL_KEYS,
    group: 'set',
    run: replyHandler(subtract),
    replyCache: 'key',
    replicaRead: 'touches',
    tips: ['nondeterministic_output_order'],
    summary: 'Returns the difference between the first set and the others',
    since: '1.0.0',
    complexity: LINEAR_COST,
    syntax: 'key [key ...]',
  },
  {
    name: 'sdiffstore',
    arity: -3,
    flags: STORE_FLAGS,
    keySpecs: [keyAt(1, 'OW update'), keysFrom(2, 'RO access')],
    group: 'set',
    effect: 'declared',
    run: storeHandler(subtract, 'sdiffstore'),
    summary: 'Stores the difference between the first set and the others',
    since: '1.0.0',
    complexity: LINEAR_COST,
    syntax: 'destination key [key ...]',
  },
]
