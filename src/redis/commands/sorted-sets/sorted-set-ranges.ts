/**
 * Sorted-set commands that return, count, store or remove a range by rank, score or lexicographic order. Every range is
 * resolved to a first rank and an element count.
 *
 * `effect` selects what is replicated: the request ('self') or the changes that the handler records ('declared'). For
 * keys on different nodes, 'to-first' stores the result in the first key.
 */
import { TYPE_SORTED_SET } from '../../../store/entry.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import { reusable } from '../../../store/reusable.ts'
import { Cut } from '../../../store/sorted-sets/cut.ts'
import { LargeSortedSet } from '../../../store/sorted-sets/large-sorted-set.ts'
import { countBelow, countMembers, removeRange } from '../../../store/sorted-sets/sorted-set.ts'
import { SortedSetWalk } from '../../../store/sorted-sets/sorted-set-walk.ts'
import {
  NOT_AN_INTEGER,
  rangeStart,
  rangeStop,
  readFloat,
  readInteger,
  readPlainFloat,
  SYNTAX_ERROR,
} from '../arguments.ts'
import { type Call, NOTIFY_SORTED_SET, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, READONLY, WRITE } from '../command.ts'
import { DELETES_FROM_KEY, keyAt, READS_KEY } from '../key-specs.ts'
import { storeSortedSet } from './sorted-set-store.ts'

/** The range kind or direction is determined by the request's options. */
const ANY = -1
const BY_RANK = 0
const BY_SCORE = 1
const BY_MEMBER = 2
const FORWARD = 0
const REVERSE = 1

/**
 * The range of a command, by rank, score or member. It is first read from the arguments, then resolved for a given set
 * into a first rank and a number of elements. A `Cut` is one bound: a position between elements in sort order.
 *
 * All commands share one instance with plain fields, so that a range allocates nothing.
 */
class SortedSetRange {
  isReverse = false
  withScores = false
  /** Result of the last `resolve`: the first rank and the element count. */
  firstRank = 0
  elementCount = 0
  kind = BY_RANK
  #offset = 0
  #limit = -1
  #startRank = 0
  #stopRank = 0
  readonly #low = reusable(new Cut())
  readonly #high = reusable(new Cut())

  /** Parses the bounds at argument i and the options after them. Writes an error reply and returns false if invalid. */
  read(call: Call, i: number, givenKind: number, direction: number, takesScores: boolean): boolean {
    const { args, reply } = call
    this.#begin(givenKind, direction)
    let isKindUnset = givenKind === ANY
    for (let at = i + 2; at < args.count; at++) {
      if (takesScores && args.is(at, 'WITHSCORES')) this.withScores = true
      else if (args.count - at > 2 && args.is(at, 'LIMIT')) {
        if (!this.#readLimit(call, at + 1)) return false
        at += 2
      } else if (direction === ANY && !this.isReverse && args.is(at, 'REV')) this.isReverse = true
      else if (isKindUnset && (args.is(at, 'BYLEX') || args.is(at, 'BYSCORE'))) {
        this.kind = args.length(at) === 5 ? BY_MEMBER : BY_SCORE
        isKindUnset = false
      } else {
        reply.error(SYNTAX_ERROR)
        return false
      }
    }
    if (this.#limit !== -1 && this.kind === BY_RANK) {
      reply.error('ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX')
    } else if (this.withScores && this.kind === BY_MEMBER) {
      reply.error('ERR syntax error, WITHSCORES not supported in combination with BYLEX')
    } else if (this.isReverse && this.kind !== BY_RANK) return this.#readMinAndMax(call, i + 1, i)
    else return this.#readMinAndMax(call, i, i + 1)
    return false
  }

  /** Parses `key low high` for commands without options. Writes an error reply and returns false if invalid. */
  readBounds(call: Call, givenKind: number): boolean {
    this.#begin(givenKind, FORWARD)
    return this.#readMinAndMax(call, 2, 3)
  }

  /** Sets `firstRank` and `elementCount` for this set. */
  resolve(space: Keyspace, ref: number): void {
    if (this.kind === BY_RANK) {
      const count = countMembers(space, ref)
      const start = rangeStart(this.#startRank, count)
      const stop = rangeStop(this.#stopRank, count)
      this.elementCount = Math.max(0, stop - start + 1)
      this.firstRank = this.isReverse ? count - 1 - start : start
      return
    }
    const from = countBelow(space, ref, this.#low)
    const to = countBelow(space, ref, this.#high)
    const remaining = this.#offset < 0 ? 0 : Math.max(0, to - from - this.#offset)
    this.elementCount = this.#limit < 0 ? remaining : Math.min(remaining, this.#limit)
    this.firstRank = this.isReverse ? to - 1 - this.#offset : from + this.#offset
  }

  #begin(givenKind: number, direction: number): void {
    this.kind = givenKind === ANY ? BY_RANK : givenKind
    this.isReverse = direction === REVERSE
    this.withScores = false
    this.#offset = 0
    this.#limit = -1
  }

  #readLimit(call: Call, i: number): boolean {
    this.#offset = call.integer(i)
    this.#limit = call.integer(i + 1)
    if (this.#offset === this.#offset && this.#limit === this.#limit) return true
    call.reply.error(NOT_AN_INTEGER)
    return false
  }

  #readMinAndMax(call: Call, lower: number, upper: number): boolean {
    if (this.kind === BY_RANK) {
      this.#startRank = call.integer(lower)
      this.#stopRank = call.integer(upper)
      if (this.#startRank === this.#startRank && this.#stopRank === this.#stopRank) return true
      call.reply.error(NOT_AN_INTEGER)
      return false
    }
    const isByScore = this.kind === BY_SCORE
    const read = isByScore ? readScoreCut : readLexCut
    if (read(call, lower, true, this.#low) && read(call, upper, false, this.#high)) return true
    call.reply.error(isByScore ? NOT_A_SCORE_BOUND : NOT_A_LEX_BOUND)
    return false
  }
}

// Parsers for range bounds: `1.5 (1.5 -inf` for scores, `[a (a - +` for members. Redis parses score bounds with plain
// strtod, which is more lenient than ZADD: it accepts leading spaces, an empty string (0), and overflow (infinity).

const NOT_A_SCORE_BOUND = 'ERR min or max is not a float'
const NOT_A_LEX_BOUND = 'ERR min or max not valid string range item'

const OPEN = 40
const CLOSED = 91
const PLUS = 43
const MINUS = 45
/**
 * What strtod accepts: whitespace, a sign, and a decimal, hexadecimal or infinite number. The input is unbounded, so
 * the regex must be unambiguous to avoid catastrophic backtracking.
 */
const SCORE_TEXT =
  /^[\t-\r ]*([+-]?(?:(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?|inf(?:inity)?|0x[\da-f.]+(?:p[+-]?\d+)?))$/i
const INFINITE = /inf/i
const HEXADECIMAL = /x/i

/** Reads the score bound at argument i. False if it is invalid. */
function readScoreCut(call: Call, i: number, isLower: boolean, into: Cut): boolean {
  const { bytes, starts, ends } = call.args
  const end = ends[i]!
  let start = starts[i]!
  const isOpen = start < end && bytes[start] === OPEN
  if (isOpen) start++
  const score = readBound(bytes, start, end)
  if (score !== score) return false
  into.atScore(score, isLower === isOpen)
  return true
}

/** Reads the member bound at argument i. False if it is invalid. */
function readLexCut(call: Call, i: number, isLower: boolean, into: Cut): boolean {
  const { bytes, starts, ends } = call.args
  const start = starts[i]!
  const end = ends[i]!
  const first = start < end ? bytes[start] : 0
  if (first === OPEN || first === CLOSED) into.atName(bytes, start + 1, end, isLower === (first === OPEN))
  else if (first === PLUS && end - start === 1) into.atBack()
  else if (first === MINUS && end - start === 1) into.atFront()
  else return false
  return true
}

function readBound(bytes: Buffer, start: number, end: number): number {
  const integer = readInteger(bytes, start, end)
  if (integer === integer) return integer
  const plain = readPlainFloat(bytes, start, end)
  if (plain === plain) return plain
  let text = bytes.toString('latin1', start, end)
  const zero = text.indexOf('\0')
  if (zero >= 0) text = text.slice(0, zero)
  if (text === '') return 0
  const parts = SCORE_TEXT.exec(text)
  if (parts === null) return Number.NaN
  const number = parts[1]!
  if (!INFINITE.test(number) && !HEXADECIMAL.test(number)) return Number(number)
  const trimmed = Buffer.from(number, 'latin1')
  return readFloat(trimmed, 0, trimmed.length)
}

const range = new SortedSetRange()
const walk = reusable(new SortedSetWalk())

function zrange(call: Call): void {
  replyRange(call, ANY, ANY)
}

function zrevrange(call: Call): void {
  replyRange(call, BY_RANK, REVERSE)
}

function zrangebyscore(call: Call): void {
  replyRange(call, BY_SCORE, FORWARD)
}

function zrevrangebyscore(call: Call): void {
  replyRange(call, BY_SCORE, REVERSE)
}

function zrangebylex(call: Call): void {
  replyRange(call, BY_MEMBER, FORWARD)
}

function zrevrangebylex(call: Call): void {
  replyRange(call, BY_MEMBER, REVERSE)
}

function replyRange(call: Call, givenKind: number, direction: number): void {
  const { space, reply } = call
  if (!range.read(call, 2, givenKind, direction, true)) return
  const ref = call.findTyped(1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) {
    reply.array(0)
    return
  }
  range.resolve(space, ref)
  const arePaired = range.withScores && reply.protocol === 3
  reply.array(range.withScores && !arePaired ? range.elementCount * 2 : range.elementCount)
  walk.open(space, ref, range.firstRank, range.elementCount, range.isReverse)
  while (walk.next()) {
    if (arePaired) reply.array(2)
    reply.bulk(walk.buffer, walk.start, walk.end)
    if (range.withScores) reply.double(walk.score)
  }
}

/**
 * Copies the iterated elements into `content`. Redis starts with a listpack unless it knows the result is too large for
 * one. A listpack cannot represent negative zero, so scores added before the set outgrows it lose that sign.
 */
function gather(space: Keyspace, content: LargeSortedSet): void {
  const { sortedSetListpackEntries, sortedSetListpackValueBytes } = space.limits
  let isPacked = range.kind !== BY_RANK || range.elementCount <= sortedSetListpackEntries
  while (walk.next()) {
    const length = walk.end - walk.start
    if (content.count >= sortedSetListpackEntries || length > sortedSetListpackValueBytes) isPacked = false
    content.add(isPacked && walk.score === 0 ? 0 : walk.score, walk.buffer, walk.start, walk.end)
  }
}

function zrangestore(call: Call): void {
  const { space } = call
  if (!range.read(call, 3, ANY, ANY, false)) return
  const ref = call.findTyped(2, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  const content = new LargeSortedSet(space)
  if (ref !== 0) {
    range.resolve(space, ref)
    walk.open(space, ref, range.firstRank, range.elementCount, range.isReverse)
    content.elements.reserve(range.elementCount)
    gather(space, content)
  }
  storeSortedSet(call, 1, content, 'zrangestore')
}

function zcount(call: Call): void {
  countRange(call, BY_SCORE)
}

function zlexcount(call: Call): void {
  countRange(call, BY_MEMBER)
}

function countRange(call: Call, givenKind: number): void {
  if (!range.readBounds(call, givenKind)) return
  const ref = call.findTyped(1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  if (ref !== 0) range.resolve(call.space, ref)
  call.reply.integer(ref === 0 ? 0 : range.elementCount)
}

function removeByRange(call: Call, kind: number): void {
  const { space, reply, effects } = call
  if (!range.readBounds(call, kind)) return
  const ref = call.findTypedForWrite(1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  if (ref !== 0) range.resolve(space, ref)
  if (ref === 0 || range.elementCount === 0) {
    reply.integer(0)
    return
  }
  call.notify(NOTIFY_SORTED_SET, call.spec.name, 1)
  if (range.elementCount === countMembers(space, ref)) call.removeEntry(ref, 1)
  else {
    space.changed(removeRange(space, ref, range.firstRank, range.elementCount))
    // Replicate by rank: when scores differ, the members in a lexicographic range depend on the local encoding.
    if (kind === BY_MEMBER && effects.isOn) {
      const last = String(range.firstRank + range.elementCount - 1)
      effects.run(call.database, 'ZREMRANGEBYRANK', call.args, 1, String(range.firstRank), last)
    }
  }
  reply.integer(range.elementCount)
}

const RANGE_COST = 'O(log(N)+M) with N members, of which M are returned'

export const sortedSetRangeCommands: readonly Command[] = [
  {
    name: 'zrange',
    arity: -4,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zrange,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns a range of members by rank, score or lexicographical order',
    since: '1.2.0',
    complexity: RANGE_COST,
    syntax: 'key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]',
    argumentTypes: { start: 'string', stop: 'string' },
  },
  {
    name: 'zrangestore',
    arity: -5,
    flags: WRITE | DENYOOM,
    keySpecs: [keyAt(1, 'OW update'), keyAt(2, 'RO access')],
    group: 'sorted-set',
    effect: 'declared',
    run: zrangestore,
    summary: 'Stores a range of members as another sorted set',
    since: '6.2.0',
    complexity: 'O(log(N)+M) with N members, of which M are stored',
    syntax: 'dst src min max [BYSCORE|BYLEX] [REV] [LIMIT offset count]',
  },
  {
    name: 'zrevrange',
    arity: -4,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zrevrange,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns a range of members by rank, highest score first',
    since: '1.2.0',
    complexity: RANGE_COST,
    syntax: 'key start stop [WITHSCORES]',
    deprecated: { since: '6.2.0', replacedBy: '`ZRANGE` with the `REV` argument' },
  },
  {
    name: 'zrangebyscore',
    arity: -4,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zrangebyscore,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns members within a range of scores',
    since: '1.0.5',
    complexity: RANGE_COST,
    syntax: 'key min max [WITHSCORES] [LIMIT offset count]',
    argumentTypes: { min: 'double', max: 'double' },
    deprecated: { since: '6.2.0', replacedBy: '`ZRANGE` with the `BYSCORE` argument' },
  },
  {
    name: 'zrevrangebyscore',
    arity: -4,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zrevrangebyscore,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns members within a range of scores, highest first',
    since: '2.2.0',
    complexity: RANGE_COST,
    syntax: 'key max min [WITHSCORES] [LIMIT offset count]',
    argumentTypes: { min: 'double', max: 'double' },
    deprecated: { since: '6.2.0', replacedBy: '`ZRANGE` with the `REV` and `BYSCORE` arguments' },
  },
  {
    name: 'zrangebylex',
    arity: -4,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zrangebylex,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns members within a lexicographical range',
    since: '2.8.9',
    complexity: RANGE_COST,
    syntax: 'key min max [LIMIT offset count]',
    deprecated: { since: '6.2.0', replacedBy: '`ZRANGE` with the `BYLEX` argument' },
  },
  {
    name: 'zrevrangebylex',
    arity: -4,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zrevrangebylex,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns members within a lexicographical range, in reverse order',
    since: '2.8.9',
    complexity: RANGE_COST,
    syntax: 'key max min [LIMIT offset count]',
    deprecated: { since: '6.2.0', replacedBy: '`ZRANGE` with the `REV` and `BYLEX` arguments' },
  },
  {
    name: 'zcount',
    arity: 4,
    flags: READONLY | FAST,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zcount,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Counts members within a range of scores',
    since: '2.0.0',
    complexity: 'O(log(N)) with N members',
    syntax: 'key min max',
    argumentTypes: { min: 'double', max: 'double' },
  },
  {
    name: 'zlexcount',
    arity: 4,
    flags: READONLY | FAST,
    keySpecs: READS_KEY,
    group: 'sorted-set',
    run: zlexcount,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Counts members within a lexicographical range',
    since: '2.8.9',
    complexity: 'O(log(N)) with N members',
    syntax: 'key min max',
  },
  {
    name: 'zremrangebyrank',
    arity: 4,
    flags: WRITE,
    keySpecs: DELETES_FROM_KEY,
    group: 'sorted-set',
    effect: 'self',
    run: (call) => removeByRange(call, BY_RANK),
    summary: 'Removes a range of members by rank',
    since: '2.0.0',
    complexity: 'O(M*log(N)) with N members, of which M are removed',
    syntax: 'key start stop',
  },
  {
    name: 'zremrangebyscore',
    arity: 4,
    flags: WRITE,
    keySpecs: DELETES_FROM_KEY,
    group: 'sorted-set',
    effect: 'self',
    run: (call) => removeByRange(call, BY_SCORE),
    summary: 'Removes members within a range of scores',
    since: '1.2.0',
    complexity: 'O(M*log(N)) with N members, of which M are removed',
    syntax: 'key min max',
    argumentTypes: { min: 'double', max: 'double' },
  },
  {
    name: 'zremrangebylex',
    arity: 4,
    flags: WRITE,
    keySpecs: DELETES_FROM_KEY,
    group: 'sorted-set',
    effect: 'declared',
    run: (call) => removeByRange(call, BY_MEMBER),
    summary: 'Removes members within a lexicographical range',
    since: '2.8.9',
    complexity: 'O(M*log(N)) with N members, of which M are removed',
    syntax: 'key min max',
  },
]
