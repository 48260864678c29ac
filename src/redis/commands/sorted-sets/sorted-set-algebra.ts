/**
 * ZUNION, ZINTER and ZDIFF, their STORE variants, and ZINTERCARD. The result is built as a large sorted set, which is
 * either stored or written to the reply and released.
 *
 * `effect: 'declared'` means that the handler records the changes to replicate. For keys on different nodes, 'to-first'
 * stores the result in the first key.
 */
import { LargeSortedSet } from '../../../store/sorted-sets/large-sorted-set.ts'
import { SortedSetWalk } from '../../../store/sorted-sets/sorted-set-walk.ts'
import { NOT_AN_INTEGER, SYNTAX_ERROR, WRONG_TYPE } from '../arguments.ts'
import type { Call } from '../call.ts'
import { type Command, DENYOOM, MOVABLE_KEYS, READONLY, WRITE } from '../command.ts'
import { keysAfterCount } from '../counted-keys.ts'
import { countedKeysAt, keyAt } from '../key-specs.ts'
import { eachMember, type ScoredVisitor, type Source, scoreIn, sourceOf } from './sorted-set-sources.ts'
import { storeSortedSet } from './sorted-set-store.ts'

type Aggregate = (a: number, b: number) => number

/** A parsed request; `limit` 0 = none. */
interface Query {
  readonly sources: Source[]
  aggregate: Aggregate
  withScores: boolean
  limit: number
}

/** The options a command accepts. */
interface Options {
  readonly weights: boolean
  readonly scores: boolean
  readonly limit: boolean
}

type Operation = (call: Call, query: Query) => LargeSortedSet

/** inf + -inf is 0, not NaN, as in Redis. */
function sum(a: number, b: number): number {
  const total = a + b
  return total === total ? total : 0
}

/** `b` may be a NaN product: it is ignored, whereas Math.min would return it. */
function least(a: number, b: number): number {
  if (b < a) return b
  return a
}

function greatest(a: number, b: number): number {
  if (b > a) return b
  return a
}

function weighted(weight: number, score: number): number {
  const product = weight * score
  return product === product ? product : 0
}

function union({ budget, space }: Call, query: Query): LargeSortedSet {
  const result = new LargeSortedSet(space)
  const elements = result.elements
  const sources = bySize(query.sources)
  elements.reserve(sources.at(-1)!.length)
  const added: number[] = []
  for (const source of sources) {
    eachMember(space, source, (score, bytes, start, end) => {
      const value = weighted(source.weight, score)
      const element = elements.find(bytes, start, end)
      if (element === 0) added.push(result.addUnranked(value, bytes, start, end))
      else elements.setScore(element, query.aggregate(elements.scoreOf(element), value))
      budget.checkResult(result)
    })
  }
  // The order of the sources is usually close to that of the result.
  result.rank(added)
  budget.checkResult(result)
  return result
}

function intersect({ budget, space }: Call, query: Query): LargeSortedSet {
  const result = new LargeSortedSet(space)
  const [first, ...others] = bySize(query.sources)
  eachMember(space, first!, (score, bytes, start, end) => {
    let value = weighted(first!.weight, score)
    for (const other of others) {
      const found = scoreIn(space, other, bytes, start, end)
      if (found !== found) return
      value = query.aggregate(value, found * other.weight)
    }
    result.add(value, bytes, start, end)
    budget.checkResult(result)
  })
  return result
}

function subtract({ budget, space }: Call, query: Query): LargeSortedSet {
  const result = new LargeSortedSet(space)
  const [first, ...others] = query.sources
  const visit: ScoredVisitor = (score, bytes, start, end) => {
    for (const other of others) {
      const found = scoreIn(space, other, bytes, start, end)
      if (found === found) return
    }
    result.add(score, bytes, start, end)
    budget.checkResult(result)
  }
  eachMember(space, first!, visit)
  return result
}

/** Smallest first, as in Redis, because the order decides how sums are rounded. */
function bySize(sources: readonly Source[]): Source[] {
  return sources.toSorted((a, b) => a.length - b.length)
}

/**
 * Parses `numkeys key [key ...]` and the options, starting at argument i. Returns undefined after writing an error
 * reply.
 */
function readQuery(call: Call, i: number, options: Options): Query | undefined {
  const { args, reply, space } = call
  const keyCount = call.integer(i)
  if (keyCount !== keyCount) {
    reply.error(NOT_AN_INTEGER)
    return undefined
  }
  if (keyCount < 1) {
    reply.error(`ERR at least 1 input key is needed for '${call.spec.name}' command`)
    return undefined
  }
  if (keyCount > args.count - i - 1) {
    reply.error(SYNTAX_ERROR)
    return undefined
  }
  const query: Query = { sources: [], aggregate: sum, withScores: false, limit: 0 }
  for (let at = i + 1; at <= i + keyCount; at++) {
    const source = sourceOf(space, call.find(at))
    if (source === undefined) {
      reply.error(WRONG_TYPE)
      return undefined
    }
    query.sources.push(source)
  }
  for (let at = i + 1 + keyCount; at < args.count;) {
    const consumed = readOption(call, at, options, query)
    if (consumed === 0) return undefined
    at += consumed
  }
  return query
}

/** Parses the option at argument `at`. Returns the number of arguments consumed, or 0 after writing an error reply. */
function readOption(call: Call, at: number, options: Options, query: Query): number {
  const { args, reply } = call
  const remaining = args.count - at
  if (options.weights && remaining > query.sources.length && args.is(at, 'WEIGHTS')) {
    return readWeights(call, at + 1, query) ? query.sources.length + 1 : 0
  }
  if (options.weights && remaining >= 2 && args.is(at, 'AGGREGATE')) {
    const aggregate = aggregateAt(call, at + 1)
    if (aggregate === undefined) {
      reply.error(SYNTAX_ERROR)
      return 0
    }
    query.aggregate = aggregate
    return 2
  }
  if (options.scores && args.is(at, 'WITHSCORES')) {
    query.withScores = true
    return 1
  }
  if (options.limit && remaining >= 2 && args.is(at, 'LIMIT')) {
    query.limit = call.integer(at + 1)
    if (query.limit >= 0) return 2
    reply.error("ERR LIMIT can't be negative")
    return 0
  }
  reply.error(SYNTAX_ERROR)
  return 0
}

function readWeights(call: Call, first: number, query: Query): boolean {
  for (const [nth, source] of query.sources.entries()) {
    source.weight = call.float(first + nth)
    if (source.weight !== source.weight) {
      call.reply.error('ERR weight value is not a float')
      return false
    }
  }
  return true
}

function aggregateAt(call: Call, i: number): Aggregate | undefined {
  const args = call.args
  if (args.is(i, 'SUM')) return sum
  if (args.is(i, 'MIN')) return least
  return args.is(i, 'MAX') ? greatest : undefined
}

function replyHandler(operation: Operation, weights: boolean): (call: Call) => void {
  const options: Options = { weights, scores: true, limit: false }
  const walk = new SortedSetWalk()
  return (call) => {
    const reply = call.reply
    const query = readQuery(call, 1, options)
    if (query === undefined) return
    const result = operation(call, query)
    const count = result.count
    const arePaired = query.withScores && reply.protocol === 3
    try {
      reply.array(query.withScores && !arePaired ? count * 2 : count)
      walk.openLarge(result, 0, count, false)
      while (walk.next()) {
        if (arePaired) reply.array(2)
        reply.bulk(walk.buffer, walk.start, walk.end)
        if (query.withScores) reply.double(walk.score)
      }
    } finally {
      // The reply limit stops a command by throwing.
      result.release()
    }
  }
}

function storeHandler(operation: Operation, weights: boolean, event: string): (call: Call) => void {
  const options: Options = { weights, scores: false, limit: false }
  return (call) => {
    const query = readQuery(call, 2, options)
    if (query !== undefined) storeSortedSet(call, 1, operation(call, query), event)
  }
}

function zintercard(call: Call): void {
  const query = readQuery(call, 1, { weights: false, scores: false, limit: true })
  if (query === undefined) return
  const [first, ...others] = bySize(query.sources)
  let count = 0
  if (query.limit === 0 && query.sources.every(({ table }) => table !== null)) {
    const otherTables = others.map(({ table }) => table!)
    first!.table!.eachShared(otherTables, () => count++)
    return call.reply.integer(count)
  }
  eachMember(call.space, first!, (_score, bytes, start, end) => {
    if (query.limit !== 0 && count >= query.limit) return
    for (const other of others) {
      const found = scoreIn(call.space, other, bytes, start, end)
      if (found !== found) return
    }
    count++
  })
  call.reply.integer(count)
}

function targetAndSources(call: Call, into: number[]): void {
  into.push(1)
  keysAfterCount(call, 2, into)
}

function sourcesOnly(call: Call, into: number[]): void {
  keysAfterCount(call, 1, into)
}

const UNION_COST = 'O(N)+O(M*log(M)) with N members in all inputs and M in the result'
const INTERSECTION_COST = 'O(N*K)+O(M*log(M)) with N members in the smallest of K inputs and M in the result'
const DIFFERENCE_COST = 'O(N*K)+O(M*log(M)) with N members in the first of K inputs and M in the result'

export const sortedSetAlgebraCommands: readonly Command[] = [
  {
    name: 'zunion',
    arity: -3,
    flags: READONLY | MOVABLE_KEYS,
    keySpecs: [countedKeysAt(1, 'RO access')],
    findKeys: sourcesOnly,
    group: 'sorted-set',
    run: replyHandler(union, true),
    replicaRead: 'touches',
    summary: 'Returns the union of sorted sets, with combined scores',
    since: '6.2.0',
    complexity: UNION_COST,
    syntax: 'numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]',
  },
  {
    name: 'zinter',
    arity: -3,
    flags: READONLY | MOVABLE_KEYS,
    keySpecs: [countedKeysAt(1, 'RO access')],
    findKeys: sourcesOnly,
    group: 'sorted-set',
    run: replyHandler(intersect, true),
    replicaRead: 'touches',
    summary: 'Returns the intersection of sorted sets, with combined scores',
    since: '6.2.0',
    complexity: INTERSECTION_COST,
    syntax: 'numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]',
  },
  {
    name: 'zdiff',
    arity: -3,
    flags: READONLY | MOVABLE_KEYS,
    keySpecs: [countedKeysAt(1, 'RO access')],
    findKeys: sourcesOnly,
    group: 'sorted-set',
    run: replyHandler(subtract, false),
    replicaRead: 'touches',
    summary: 'Returns the difference between the first sorted set and the others',
    since: '6.2.0',
    complexity: DIFFERENCE_COST,
    syntax: 'numkeys key [key ...] [WITHSCORES]',
  },
  {
    name: 'zunionstore',
    arity: -4,
    flags: WRITE | DENYOOM | MOVABLE_KEYS,
    keySpecs: [keyAt(1, 'OW update'), countedKeysAt(2, 'RO access')],
    findKeys: targetAndSources,
    group: 'sorted-set',
    effect: 'declared',
    run: storeHandler(union, true, 'zunionstore'),
    summary: 'Stores the union of sorted sets, with combined scores',
    since: '2.0.0',
    complexity: UNION_COST,
    syntax: 'destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM|MIN|MAX]',
  },
  {
    name: 'zinterstore',
    arity: -4,
    flags: WRITE | DENYOOM | MOVABLE_KEYS,
    keySpecs: [keyAt(1, 'OW update'), countedKeysAt(2, 'RO access')],
    findKeys: targetAndSources,
    group: 'sorted-set',
    effect: 'declared',
    run: storeHandler(intersect, true, 'zinterstore'),
    summary: 'Stores the intersection of sorted sets, with combined scores',
    since: '2.0.0',
    complexity: INTERSECTION_COST,
    syntax: 'destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM|MIN|MAX]',
  },
  {
    name: 'zdiffstore',
    arity: -4,
    flags: WRITE | DENYOOM | MOVABLE_KEYS,
    keySpecs: [keyAt(1, 'OW update'), countedKeysAt(2, 'RO access')],
    findKeys: targetAndSources,
    group: 'sorted-set',
    effect: 'declared',
    run: storeHandler(subtract, false, 'zdiffstore'),
    summary: 'Stores the difference between the first sorted set and the others',
    since: '6.2.0',
    complexity: DIFFERENCE_COST,
    syntax: 'destination numkeys key [key ...]',
  },
  {
    name: 'zintercard',
    arity: -3,
    flags: READONLY | MOVABLE_KEYS,
    keySpecs: [countedKeysAt(1, 'RO access')],
    findKeys: sourcesOnly,
    group: 'sorted-set',
    run: zintercard,
    replicaRead: 'touches',
    summary: 'Counts the members of the intersection of sorted sets',
    since: '7.0.0',
    complexity: 'O(N*K) with N members in the smallest of K inputs',
    syntax: 'numkeys key [key ...] [LIMIT limit]',
  },
]
