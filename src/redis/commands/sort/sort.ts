/**
 * SORT and SORT_RO. Copies the elements out of the store (sort-elements.ts), looks up weights, sorts an index array,
 * and returns the requested range or stores it as a list.
 *
 * `effect: 'declared'` means that the handler records the changes to replicate. For keys on different nodes, 'to-last'
 * stores the result in the last key.
 */

import { type Args, copyBytes } from '../../../../resp/index.ts'
import { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import { TYPE_HASH, TYPE_LIST, TYPE_SET, TYPE_SORTED_SET, TYPE_STRING } from '../../../store/entry.ts'
import { valueTypeOf } from '../../../store/entry-codec.ts'
import { isFieldExpired } from '../../../store/hashes/field-expiry.ts'
import { hashGet } from '../../../store/hashes/hash.ts'
import { listCreate, listPush } from '../../../store/lists/list.ts'
import { reusable } from '../../../store/reusable.ts'
import { makeLarge } from '../../../store/sorted-sets/sorted-set.ts'
import { Span } from '../../../store/span.ts'
import { NOT_AN_INTEGER, SYNTAX_ERROR, WRONG_TYPE } from '../arguments.ts'
import { type Call, NOTIFY_LIST } from '../call.ts'
import { LIST_ELEMENT_BYTES, rejectIfTooLarge, TOO_LARGE } from '../collection-limit.ts'
import {
  type Command,
  DENYOOM,
  type IndirectKeyFinder,
  type KeyFinder,
  MOVABLE_KEYS,
  READONLY,
  WRITE,
} from '../command.ts'
import { keyAt, unknownKeys } from '../key-specs.ts'
import { CommandStopped } from '../request-budget.ts'
import { SortElements } from './sort-elements.ts'

const NOT_A_WEIGHT = "ERR One or more scores can't be converted into double"
/** Per-element overhead in sort-elements.ts: bounds, weight and rank. */
const SORTED_ELEMENT_BYTES = 48

/** Parsed options. The `*Argument` fields are argument indices, or 0 if absent. */
class SortOptions {
  isDescending = false
  isAlphabetic = false
  offset = 0
  count = -1
  byArgument = 0
  storeArgument = 0
  readonly getArguments: number[] = []

  clear(): void {
    this.isDescending = false
    this.isAlphabetic = false
    this.offset = 0
    this.count = -1
    this.byArgument = 0
    this.storeArgument = 0
    this.getArguments.length = 0
  }
}

const options = new SortOptions()
const elements = new SortElements()
/** The elements that STORE will write. */
const results = new ByteWriter()
const found = reusable(new Span())

function sort(call: Call, mayStore: boolean): void {
  if (!readOptions(call, mayStore)) return
  const ref = call.find(1)
  const type = ref === 0 ? TYPE_LIST : call.space.entries.typeOf(ref)
  if (type !== TYPE_LIST && type !== TYPE_SET && type !== TYPE_SORTED_SET) {
    call.reply.error(WRONG_TYPE)
    return
  }
  let isUnsorted = options.byArgument !== 0 && isConstantPattern(call, options.byArgument)
  if (isUnsorted && type === TYPE_SET && (options.storeArgument !== 0 || call.session.caller !== null)) {
    // Sets are unordered. Sort anyway, so that a stored list or a script's behavior does not depend on the hash table
    // layout.
    isUnsorted = false
    options.isAlphabetic = true
    options.byArgument = 0
  }
  const source = type === TYPE_SORTED_SET ? makeLarge(call.space, ref) : ref
  try {
    if (source !== 0) reserveElements(call, source)
    elements.load(call.space, source, isUnsorted && options.isDescending)
    if (!isUnsorted && !sortElements(call)) call.reply.error(NOT_A_WEIGHT)
    else if (options.storeArgument === 0) replyResults(call)
    else store(call)
  } finally {
    elements.clear()
    results.release()
  }
}

function reserveElements({ budget, space }: Call, ref: number): void {
  const count = valueTypeOf(space, ref).length(space, ref)
  budget.reserve(space.entries.bytesOf(ref) + count * SORTED_ELEMENT_BYTES)
}

/** Writes an error reply and returns false if the options are invalid. */
function readOptions(call: Call, mayStore: boolean): boolean {
  const args = call.args
  options.clear()
  for (let i = 2; i < args.count; i++) {
    const remaining = args.count - i - 1
    if (args.is(i, 'ASC')) options.isDescending = false
    else if (args.is(i, 'DESC')) options.isDescending = true
    else if (args.is(i, 'ALPHA')) options.isAlphabetic = true
    else if (args.is(i, 'LIMIT') && remaining >= 2) {
      options.offset = call.integer(i + 1)
      options.count = call.integer(i + 2)
      if (options.offset !== options.offset || options.count !== options.count) {
        call.reply.error(NOT_AN_INTEGER)
        return false
      }
      i += 2
    } else if (mayStore && args.is(i, 'STORE') && remaining >= 1) options.storeArgument = ++i
    else if (args.is(i, 'BY') && remaining >= 1) options.byArgument = ++i
    else if (args.is(i, 'GET') && remaining >= 1) options.getArguments.push(++i)
    else {
      call.reply.error(SYNTAX_ERROR)
      return false
    }
  }
  return true
}

/** Looks up the weights and sorts. Returns false if a weight is not a number. */
function sortElements(call: Call): boolean {
  const by = options.byArgument
  if (by !== 0) {
    elements.expectWeights()
    for (let i = 0; i < elements.count; i++) {
      if (lookUpByPattern(call, by, elements.bytes, elements.startOf(i), elements.endOf(i), found)) {
        call.budget.reserve(found.end - found.start)
        elements.setWeight(i, found.bytes, found.start, found.end)
      }
    }
  }
  if (options.isAlphabetic) elements.orderByText(options.isDescending, options.storeArgument !== 0)
  else if (!elements.orderByNumber(options.isDescending)) return false
  return true
}

/** The first rank selected by LIMIT. */
function firstRank(): number {
  return Math.min(Math.max(options.offset, 0), elements.count)
}

function endRank(): number {
  if (options.count < 0) return elements.count
  return Math.min(firstRank() + options.count, elements.count)
}

/** Calls `visit` with each result: the elements themselves, or the values found by GET (null if missing). */
function eachResult(call: Call, visit: (bytes: Buffer | null, start: number, end: number) => void): void {
  const end = endRank()
  const gets = options.getArguments
  for (let rank = firstRank(); rank < end; rank++) {
    const i = elements.at(rank)
    const from = elements.startOf(i)
    const to = elements.endOf(i)
    if (gets.length === 0) visit(elements.bytes, from, to)
    for (const get of gets) {
      if (isElementPattern(call, get)) visit(elements.bytes, from, to)
      else if (lookUpByPattern(call, get, elements.bytes, from, to, found)) {
        visit(found.bytes, found.start, found.end)
      } else visit(null, 0, 0)
    }
  }
}

function resultCount(): number {
  return (endRank() - firstRank()) * Math.max(options.getArguments.length, 1)
}

function replyResults(call: Call): void {
  call.reply.array(resultCount())
  eachResult(call, (bytes, start, end) => {
    if (bytes === null) call.reply.nil()
    else call.reply.bulk(bytes, start, end)
  })
}

function store(call: Call): void {
  const { args, space, database } = call
  const to = options.storeArgument
  const count = resultCount()
  // GET results point into the store, possibly into the destination key, so copy them all before changing it.
  let resultBytes = 0
  eachResult(call, (bytes, start, end) => {
    const elementBytes = LIST_ELEMENT_BYTES + end - start
    call.budget.reserve(elementBytes)
    resultBytes += elementBytes
    if (resultBytes > call.budget.limits.collectionBytesMax) throw new CommandStopped(TOO_LARGE)
    if (bytes === null) results.u32(0)
    else results.sized(bytes, start, end)
  })
  if (rejectIfTooLarge(call, 0, resultBytes)) return
  const old = call.findForWrite(to)
  if (count === 0) {
    if (old !== 0) call.removeEntry(old, to)
  } else {
    if (old !== 0) space.remove(old)
    let ref = 0
    const result = new ByteReader(results.bytes, 0, results.length)
    while (!result.isAtEnd) {
      result.sized()
      if (ref !== 0) ref = listPush(space, ref, false, result.bytes, result.start, result.stop)
      else {
        const start = args.starts[to]!
        ref = listCreate(
          space,
          database,
          args.bytes,
          start,
          args.ends[to]!,
          result.bytes,
          result.start,
          result.stop,
        )
      }
    }
    space.changed(ref)
    call.effects.put(ref)
    call.notify(NOTIFY_LIST, 'sortstore', to)
  }
  call.reply.integer(count)
}

/** The argument after the last STORE, or 0. Values of other options are not mistaken for STORE. */
function storeArgumentOf(args: Args): number {
  let storeArgument = 0
  for (let i = 2; i < args.count; i++) {
    if (args.is(i, 'LIMIT')) i += 2
    else if (args.is(i, 'GET') || args.is(i, 'BY')) i++
    else if (args.is(i, 'STORE') && i + 1 < args.count) storeArgument = ++i
  }
  return storeArgument
}

// Resolves the patterns of SORT's BY and GET. The first `*` is replaced by an element; the result is a key, or a field of the
// hash at that key (`key*->field`). As in Redis, `*` and `->` are searched only up to the pattern's first zero byte.

const STAR = 42
const HASH_SIGN = 35
const MINUS = 45
const GREATER = 62

let key: Buffer = Buffer.allocUnsafeSlow(256)

/** A pattern without `*` is the same for all elements: BY then means "do not sort". */
function isConstantPattern(call: Call, i: number): boolean {
  return starOf(call, i) === -1
}

/** `GET #` returns the element itself. */
function isElementPattern(call: Call, i: number): boolean {
  return call.args.length(i) === 1 && call.args.bytes[call.args.starts[i]!] === HASH_SIGN
}

/** Resolves the pattern at argument i for this element and points `into` at the value. Returns false if there is none. */
function lookUpByPattern(
  call: Call,
  i: number,
  element: Buffer,
  elementStart: number,
  elementEnd: number,
  into: Span,
): boolean {
  const { args, space } = call
  const length = makeKey(call, i, element, elementStart, elementEnd)
  if (length === -1) return false
  const ref = space.lookupRead(call.database, key, 0, length)
  if (ref === 0) return false
  const entries = space.entries
  const end = args.ends[i]!
  const arrow = arrowAfter(args.bytes, starOf(call, i) + 1, end)
  if (arrow !== -1)
    return (
      entries.typeOf(ref) === TYPE_HASH &&
      !isFieldExpired(space, ref, args.bytes, arrow + 2, end) &&
      hashGet(space, ref, args.bytes, arrow + 2, end, into)
    )
  if (entries.typeOf(ref) !== TYPE_STRING) return false
  if (entries.isLarge(ref)) throw new Error('sort: a string in a collection object')
  const from = entries.valueStart(ref)
  into.set(entries.valueBuffer(ref), from, from + entries.valueLength(ref))
  return true
}

/** Expands the pattern at argument i into a key for this element. Returns undefined if the pattern has no `*`. */
function keyByPattern(
  call: Call,
  i: number,
  element: Buffer,
  elementStart: number,
  elementEnd: number,
): Buffer | undefined {
  const length = makeKey(call, i, element, elementStart, elementEnd)
  return length === -1 ? undefined : Buffer.from(key.subarray(0, length))
}

/** Builds the key with the element in place of `*`. Returns its length, or -1 without `*`. */
function makeKey(call: Call, i: number, element: Buffer, elementStart: number, elementEnd: number): number {
  const pattern = call.args.bytes
  const start = call.args.starts[i]!
  const end = call.args.ends[i]!
  const star = starOf(call, i)
  if (star === -1) return -1
  const arrow = arrowAfter(pattern, star + 1, end)
  const keyEnd = arrow === -1 ? end : arrow
  const length = star - start + elementEnd - elementStart + keyEnd - star - 1
  if (key.length < length) key = Buffer.allocUnsafeSlow(length * 2)
  copyBytes(pattern, start, star, key, 0)
  copyBytes(element, elementStart, elementEnd, key, star - start)
  copyBytes(pattern, star + 1, keyEnd, key, star - start + elementEnd - elementStart)
  return length
}

function starOf(call: Call, i: number): number {
  const bytes = call.args.bytes
  const end = call.args.ends[i]!
  for (let at = call.args.starts[i]!; at < end && bytes[at] !== 0; at++) if (bytes[at] === STAR) return at
  return -1
}

/** Returns the position of a `->` followed by a field name, or -1. A trailing `->` is part of the key. */
function arrowAfter(bytes: Buffer, from: number, end: number): number {
  for (let at = from; at + 1 < end && bytes[at] !== 0; at++) {
    if (bytes[at] !== MINUS || bytes[at + 1] !== GREATER) continue
    return at + 2 < end && bytes[at + 2] !== 0 ? at : -1
  }
  return -1
}

/** The key to sort, and the destination key of STORE. */
const findSortKeys: KeyFinder = (call, into) => {
  const storeArgument = storeArgumentOf(call.args)
  into.push(1)
  if (storeArgument !== 0) into.push(storeArgument)
}

/** Each BY or GET pattern references one key per element. Syntax errors are reported later, when SORT runs. */
const patternKeyFinder: IndirectKeyFinder = {
  patterns: (call, into) => {
    const { args } = call
    for (let i = 2; i + 1 < args.count; i++) {
      if (args.is(i, 'LIMIT')) i += 2
      else if (args.is(i, 'STORE')) i++
      else if ((args.is(i, 'BY') || args.is(i, 'GET')) && !isConstantPattern(call, ++i)) into.push(i)
    }
  },
  keys: (call, visit) => {
    const patterns: number[] = []
    patternKeyFinder.patterns(call, patterns)
    const ref = call.find(1)
    const type = ref === 0 ? TYPE_STRING : call.space.entries.typeOf(ref)
    if (type !== TYPE_LIST && type !== TYPE_SET && type !== TYPE_SORTED_SET) return
    elements.load(call.space, type === TYPE_SORTED_SET ? makeLarge(call.space, ref) : ref, false)
    let shouldContinue = true
    for (let i = 0; shouldContinue && i < elements.count; i++) {
      const [start, end] = [elements.startOf(i), elements.endOf(i)]
      shouldContinue = patterns.every((pattern) =>
        visit(keyByPattern(call, pattern, elements.bytes, start, end)!),
      )
    }
    elements.clear()
  },
}

const PATTERN_KEYS = unknownKeys('RO access', {
  notes:
    "For the optional BY/GET keyword. It is marked 'unknown' because the key names derive from the content of the key we sort",
})
const COMMON = {
  arity: -2,
  indirectKeys: patternKeyFinder,
  group: 'generic',
  categories: ['set', 'sortedset', 'list', 'dangerous'],
  complexity: 'O(N+M*log(M)) for N elements and M returned ones',
} as const
const SYNTAX = 'key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC|DESC] [ALPHA]'

export const sortCommands: readonly Command[] = [
  {
    ...COMMON,
    name: 'sort',
    flags: WRITE | DENYOOM | MOVABLE_KEYS,
    keySpecs: [
      keyAt(1, 'RO access'),
      PATTERN_KEYS,
      unknownKeys('OW update', {
        notes:
          "For the optional STORE keyword. It is marked 'unknown' because the keyword can appear anywhere in the argument array",
      }),
    ],
    findKeys: findSortKeys,
    effect: 'declared',
    onlyReads: (args) => storeArgumentOf(args) === 0,
    run: (call) => sort(call, true),
    since: '1.0.0',
    syntax: `${SYNTAX} [STORE destination]`,
    summary: 'Sorts the elements of a list, set or sorted set, and returns or stores them',
  },
  {
    ...COMMON,
    name: 'sort_ro',
    flags: READONLY | MOVABLE_KEYS,
    keySpecs: [keyAt(1, 'RO access'), PATTERN_KEYS],
    findKeys: (_call, into) => into.push(1),
    run: (call) => sort(call, false),
    since: '7.0.0',
    syntax: SYNTAX,
    summary: 'Returns the sorted elements of a list, set or sorted set',
  },
]
