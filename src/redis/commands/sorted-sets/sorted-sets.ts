/**
 * Sorted-set commands that add, remove, read, sample and scan members. Also aggregates the range, pop and algebra
 * commands from their own files.
 *
 * `effect: 'self'` means that the request is replicated verbatim.
 */

import { formatDouble, formatSeventeenDigits } from '../../../../resp/index.ts'
import { chooseIndexes, randomIndex } from '../../../store/collections/random-choice.ts'
import { TYPE_SORTED_SET } from '../../../store/entry.ts'
import { reusable } from '../../../store/reusable.ts'
import {
  addMember,
  countMembers,
  EMPTY_BYTES,
  findMember,
  largeOf,
  makeEmpty,
  makeLarge,
  rankOf,
  removeMember,
  rescore,
  scoreOf,
} from '../../../store/sorted-sets/sorted-set.ts'
import { SortedSetWalk } from '../../../store/sorted-sets/sorted-set-walk.ts'
import { arityError, NOT_A_FLOAT, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_SORTED_SET, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, READONLY, WRITE } from '../command.ts'
import { ElementScan } from '../element-scan.ts'
import {
  DELETES_FROM_KEY,
  INSPECTS_KEY,
  READS_AND_UPDATES_KEY,
  READS_KEY,
  UPDATES_KEY,
} from '../key-specs.ts'
import { readCountAndOption, replySamples } from '../random-count.ts'
import { sortedSetAlgebraCommands } from './sorted-set-algebra.ts'
import { sortedSetPopCommands } from './sorted-set-pops.ts'
import { sortedSetRangeCommands } from './sorted-set-ranges.ts'

export const NX = 1
export const XX = 2
const GT = 4
const LT = 8
export const CHANGED = 16
const INCREMENT = 32

const NOT_A_NUMBER = 'ERR resulting score is not a number (NaN)'
const RETAINED_SCORES_MAX = 4096

// The options and results of the running ZADD, in plain variables so that it allocates nothing.
let options = 0
let scores = new Float64Array(64)
let addedCount = 0
let updatedCount = 0
let result = 0
let isRefusedByOption = false

function zadd(call: Call): void {
  addScores(call, 0)
}

function zincrby(call: Call): void {
  addScores(call, INCREMENT)
}

function addScores(call: Call, flags: number): void {
  const first = readOptions(call, flags)
  if (first !== 0 && readScores(call, first)) addMembers(call, options, first + 1, 2)
}

/**
 * Adds every `step`-th argument starting at `first`, using the scores in the `reserveScores` buffer, and writes the
 * reply.
 */
export function addMembers(call: Call, flags: number, first: number, step: number): void {
  const { args, space, reply } = call
  options = flags
  let ref = call.findToGrow(1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  addedCount = updatedCount = 0
  isRefusedByOption = true
  if (ref === 0 && (options & XX) === 0) {
    ref = makeEmpty(space, call.create(1, TYPE_SORTED_SET, EMPTY_BYTES), args.length(first))
  }
  if (ref !== 0) {
    // As in Redis, the number of arguments decides the encoding, even if few of the members are new.
    if (args.count - first > step * space.limits.sortedSetListpackEntries) ref = makeLarge(space, ref)
    for (let i = first, nth = 0; i < args.count; i += step, nth++) {
      ref = applyScore(call, ref, i, scores[nth]!)
      if (result !== result) {
        reply.error(NOT_A_NUMBER)
        return
      }
    }
  }
  if (addedCount + updatedCount > 0) {
    space.changed(ref)
    call.notify(NOTIFY_SORTED_SET, (options & INCREMENT) !== 0 ? 'zincr' : 'zadd', 1)
  }
  if ((options & INCREMENT) === 0)
    reply.integer((options & CHANGED) !== 0 ? addedCount + updatedCount : addedCount)
  else if (isRefusedByOption) reply.nil()
  else reply.double(result)
}

/** Parses the options. Returns the index of the first score, or 0 after writing an error reply. */
function readOptions(call: Call, flags: number): number {
  const { args, reply } = call
  let i = 2
  options = flags
  for (; i < args.count; i++) {
    const option = optionAt(call, i)
    if (option === 0) break
    options |= option
  }
  const remaining = args.count - i
  if (remaining === 0 || remaining % 2 !== 0) reply.error(SYNTAX_ERROR)
  else if ((options & NX) !== 0 && (options & XX) !== 0) {
    reply.error('ERR XX and NX options at the same time are not compatible')
  } else if ((options & (NX | GT | LT)) !== 0 && !isPowerOfTwo(options & (NX | GT | LT))) {
    reply.error('ERR GT, LT, and/or NX options at the same time are not compatible')
  } else if ((options & INCREMENT) !== 0 && remaining > 2) {
    reply.error('ERR INCR option supports a single increment-element pair')
  } else return i
  return 0
}

export function optionAt(call: Call, i: number): number {
  const args = call.args
  const length = args.length(i)
  if (length === 2) {
    if (args.is(i, 'NX')) return NX
    if (args.is(i, 'XX')) return XX
    if (args.is(i, 'GT')) return GT
    if (args.is(i, 'LT')) return LT
    if (args.is(i, 'CH')) return CHANGED
  } else if (length === 4 && args.is(i, 'INCR')) return INCREMENT
  return 0
}

function isPowerOfTwo(bits: number): boolean {
  return (bits & (bits - 1)) === 0
}

export function reserveScores(count: number): Float64Array {
  if (count > scores.length || (scores.length > RETAINED_SCORES_MAX && count <= RETAINED_SCORES_MAX))
    scores = new Float64Array(Math.max(64, count))
  return scores
}

/** Parses all scores before anything is changed. Writes an error reply and returns false if one is invalid. */
function readScores(call: Call, first: number): boolean {
  const count = (call.args.count - first) / 2
  reserveScores(count)
  for (let nth = 0; nth < count; nth++) {
    const score = call.float(first + nth * 2)
    if (score !== score) {
      call.reply.error(NOT_A_FLOAT)
      return false
    }
    scores[nth] = score
  }
  return true
}

/** Applies one score-member pair. Sets `result` to the score, which an increment can turn into NaN. */
function applyScore(call: Call, ref: number, i: number, score: number): number {
  const { space, args } = call
  const bytes = args.bytes
  const start = args.starts[i]!
  const end = args.ends[i]!
  const element = findMember(space, ref, bytes, start, end)
  result = score
  if (element === 0) {
    if ((options & XX) !== 0) return ref
    isRefusedByOption = false
    addedCount++
    return addMember(space, ref, score, bytes, start, end)
  }
  if ((options & NX) !== 0) return ref
  const current = scoreOf(space, ref, element)
  if ((options & INCREMENT) !== 0) result = score += current
  if (score !== score) return ref
  if (((options & LT) !== 0 && score >= current) || ((options & GT) !== 0 && score <= current)) return ref
  isRefusedByOption = false
  if (score === current) return ref
  updatedCount++
  return rescore(space, ref, element, score)
}

function zrem(call: Call): void {
  const { args, space, reply } = call
  let ref = call.findTypedForWrite(1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) {
    reply.integer(0)
    return
  }
  let removed = 0
  let isEmpty = false
  for (let i = 2; i < args.count && !isEmpty; i++) {
    const element = findMember(space, ref, args.bytes, args.starts[i]!, args.ends[i]!)
    if (element === 0) continue
    removed++
    isEmpty = countMembers(space, ref) === 1
    if (!isEmpty) ref = removeMember(space, ref, element)
  }
  if (removed > 0) {
    call.notify(NOTIFY_SORTED_SET, 'zrem', 1)
    if (isEmpty) call.removeEntry(ref, 1)
    else space.changed(ref)
  }
  reply.integer(removed)
}

function zcard(call: Call): void {
  const ref = call.findTyped(1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  call.reply.integer(ref === 0 ? 0 : countMembers(call.space, ref))
}

function zscore(call: Call): void {
  const ref = call.findTyped(1, TYPE_SORTED_SET)
  if (ref !== WRONG_TYPE_REF) replyScore(call, ref, 2)
}

function zmscore(call: Call): void {
  const ref = call.findTyped(1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  const count = call.args.count
  call.reply.array(count - 2)
  for (let i = 2; i < count; i++) replyScore(call, ref, i)
}

function replyScore(call: Call, ref: number, i: number): void {
  const { args, space } = call
  const element = ref === 0 ? 0 : findMember(space, ref, args.bytes, args.starts[i]!, args.ends[i]!)
  if (element === 0) call.reply.nil()
  else call.reply.double(scoreOf(space, ref, element))
}

function zrank(call: Call): void {
  replyRank(call, false)
}

function zrevrank(call: Call): void {
  replyRank(call, true)
}

function replyRank(call: Call, isReverse: boolean): void {
  const { args, space, reply } = call
  const withScore = args.count === 4
  if (args.count > 4) return reply.error(arityError(call.spec.name))
  if (withScore && !args.is(3, 'WITHSCORE')) return reply.error(SYNTAX_ERROR)
  const ref = call.findTyped(1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  const element = ref === 0 ? 0 : findMember(space, ref, args.bytes, args.starts[2]!, args.ends[2]!)
  if (element === 0) return withScore ? reply.nilArray() : reply.nil()
  const rank = rankOf(space, ref, element)
  if (withScore) reply.array(2)
  reply.integer(isReverse ? countMembers(space, ref) - 1 - rank : rank)
  if (withScore) reply.double(scoreOf(space, ref, element))
}

// ZRANDMEMBER: one random member, or a sample with or without replacement.

const walk = reusable(new SortedSetWalk())

function zrandmember(call: Call): void {
  const { args, reply, space, node } = call
  const hasCount = args.count > 2
  const withScores = args.count > 3
  const count = readCountAndOption(call, 'WITHSCORES')
  if (count !== count) return
  const ref = call.findTyped(1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0 || count === 0) {
    if (hasCount) reply.array(0)
    else reply.nil()
    return
  }
  const random = node.ports.random32
  const length = countMembers(space, ref)
  if (!hasCount) replyMember(call, ref, randomIndex(random, length), false)
  else if (count > 0) replyDistinct(call, ref, Math.min(count, length), length, withScores)
  else {
    const header = withScores && reply.protocol === 2 ? -count * 2 : -count
    replySamples(call, -count, header, () => replyMember(call, ref, randomIndex(random, length), withScores))
  }
}

function replyDistinct(call: Call, ref: number, count: number, length: number, withScores: boolean): void {
  const { space, reply, node } = call
  reply.array(withScores && reply.protocol === 2 ? count * 2 : count)
  if (count === length) {
    walk.open(space, ref, 0, length, false)
    while (walk.next()) replyCurrent(call, withScores)
    return
  }
  for (const rank of chooseIndexes(node.ports.random32, length, count))
    replyMember(call, ref, rank, withScores)
}

function replyMember(call: Call, ref: number, rank: number, withScores: boolean): void {
  walk.open(call.space, ref, rank, 1, false)
  walk.next()
  replyCurrent(call, withScores)
}

function replyCurrent(call: Call, withScores: boolean): void {
  const reply = call.reply
  if (withScores && reply.protocol === 3) reply.array(2)
  reply.bulk(walk.buffer, walk.start, walk.end)
  if (withScores) reply.double(walk.score)
}

const sortedSetRandomCommands: readonly Command[] = [
  {
    name: 'zrandmember',
    arity: -2,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zrandmember,
    replicaRead: 'touches',
    tips: ['nondeterministic_output'],
    summary: 'Returns random members; a negative count allows duplicates',
    since: '6.2.0',
    complexity: 'O(N*log(M)) for N members out of M',
    syntax: 'key [count [WITHSCORES]]',
  },
]

// ZSCAN. A small set is returned in full. A large one is scanned in member-hash order, which is stable under
// modification. The shared scan logic is in element-scan.ts.

const scan = new ElementScan()

function zscan(call: Call): void {
  const { space } = call
  const ref = scan.open(call, TYPE_SORTED_SET)
  if (ref === 0) return
  if (!space.entries.isLarge(ref)) {
    scan.begin(call, 0)
    walk.open(space, ref, 0, countMembers(space, ref), false)
    while (walk.next()) replyScanned(call, walk.buffer, walk.start, walk.end, formatDouble(walk.score))
    scan.end(call)
    return
  }
  const table = largeOf(space, ref).elements
  const found: number[] = []
  scan.begin(call, table.walk(scan.fromHash, scan.count, found))
  for (const element of found) {
    const start = table.nameStart(element)
    const end = start + table.nameLength(element)
    replyScanned(call, table.nameBuffer(element), start, end, formatSeventeenDigits(table.scoreOf(element)))
  }
  scan.end(call)
}

/** ZSCAN returns scores as bulk strings in both protocols. */
function replyScanned(call: Call, bytes: Buffer, start: number, end: number, score: string): void {
  if (!scan.matchesPattern(call, bytes, start, end)) return
  call.reply.bulk(bytes, start, end)
  call.reply.bulkText(score)
  scan.addCount(2)
}

const sortedSetScanCommands: readonly Command[] = [
  {
    name: 'zscan',
    arity: -3,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zscan,
    tips: ['nondeterministic_output'],
    summary: 'Iterates over the members and scores incrementally',
    since: '2.8.0',
    complexity: 'O(1) for every call, O(N) for a complete iteration',
    syntax: 'key cursor [MATCH pattern] [COUNT count]',
  },
]

export const sortedSetCommands: readonly Command[] = [
  {
    name: 'zadd',
    arity: -4,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: UPDATES_KEY,
    group: 'sorted-set',
    effect: 'self',
    run: zadd,
    summary: 'Adds members with their scores, or updates the scores of members',
    since: '1.2.0',
    complexity: 'O(log(N)) for each pair, where N is the number of members',
    syntax: 'key [NX|XX] [GT|LT] [CH] [INCR] score member [score member ...]',
  },
  {
    name: 'zincrby',
    arity: 4,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: READS_AND_UPDATES_KEY,
    group: 'sorted-set',
    effect: 'self',
    run: zincrby,
    summary: "Increments a member's score",
    since: '1.2.0',
    complexity: 'O(log(N)) where N is the number of members',
    syntax: 'key increment member',
    argumentTypes: { increment: 'integer' },
  },
  {
    name: 'zrem',
    arity: -3,
    flags: WRITE | FAST,
    keySpecs: DELETES_FROM_KEY,
    group: 'sorted-set',
    effect: 'self',
    run: zrem,
    summary: 'Removes members, and deletes the sorted set if it becomes empty',
    since: '1.2.0',
    complexity: 'O(M*log(N)) with N members, of which M are removed',
    syntax: 'key member [member ...]',
  },
  {
    name: 'zcard',
    arity: 2,
    flags: READONLY | FAST,
    keySpecs: INSPECTS_KEY,
    group: 'sorted-set',
    run: zcard,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Counts the members',
    since: '1.2.0',
    complexity: 'O(1)',
    syntax: 'key',
  },
  {
    name: 'zscore',
    arity: 3,
    flags: READONLY | FAST,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zscore,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: "Returns a member's score",
    since: '1.2.0',
    complexity: 'O(1)',
    syntax: 'key member',
  },
  {
    name: 'zmscore',
    arity: -3,
    flags: READONLY | FAST,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zmscore,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: "Returns several members' scores",
    since: '6.2.0',
    complexity: 'O(N) where N is the number of requested members',
    syntax: 'key member [member ...]',
  },
  {
    name: 'zrank',
    arity: -3,
    flags: READONLY | FAST,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zrank,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: "Returns a member's rank, counted from the lowest score",
    since: '2.0.0',
    complexity: 'O(log(N))',
    syntax: 'key member [WITHSCORE]',
  },
  {
    name: 'zrevrank',
    arity: -3,
    flags: READONLY | FAST,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zrevrank,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: "Returns a member's rank, counted from the highest score",
    since: '2.0.0',
    complexity: 'O(log(N))',
    syntax: 'key member [WITHSCORE]',
  },
  ...sortedSetScanCommands,
  ...sortedSetRangeCommands,
  ...sortedSetPopCommands,
  ...sortedSetRandomCommands,
  ...sortedSetAlgebraCommands,
]
