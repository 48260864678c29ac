/**
 * JSON commands for arrays, objects, strings, numbers and booleans. See json.ts for reply compatibility.
 */
import { type JsonType, typeOfJson } from '../../../store/json/json-text.ts'
import { type Command, DENYOOM, WRITE } from '../command.ts'
import { reserveReply } from '../reply-limit.ts'
import { JsonDocument, type Match, unquoted } from './json-document.ts'
import { expand, numberOf, parseFormat } from './json-format.ts'
import { JsonError } from './json-path.ts'
import { type JsonRequest, jsonCommand, jsonRead, type Result } from './json-request.ts'

const COMMA = Buffer.from(',')
export const NULL = Buffer.from('null')
const NUMBERS: readonly JsonType[] = ['number', 'integer']
const CLEARED: Readonly<Partial<Record<JsonType, string>>> = {
  array: '[]',
  object: '{}',
  integer: '0',
  number: '0',
}

export function joinWithCommas(open: string, parts: readonly Buffer[], close: string): Buffer {
  return Buffer.concat([
    Buffer.from(open),
    ...parts.flatMap((part, i) => (i === 0 ? part : [COMMA, part])),
    Buffer.from(close),
  ])
}

/** Builds a read-only handler. With a legacy path, a missing key returns nil rather than an error. */
function readHandler(
  type: JsonType,
  read: (document: JsonDocument, match: Match) => Result,
): (request: JsonRequest) => Result {
  return (request) => {
    const [path, document] = [request.path(2), request.document()]
    const isMissing = document === undefined || (type === 'object' && document.find(path.steps).length === 0)
    return path.isLegacy && isMissing ? null : request.each(document, path, [type], read)
  }
}

function countOf(document: JsonDocument, match: Match): number {
  return document.childrenOf(match).length
}

function lengthOf(document: JsonDocument, match: Match): number {
  return unquoted(document.bytesOf(match)).length
}

function namesOf(document: JsonDocument, match: Match): Result {
  return document.childrenOf(match).map((child) => unquoted(document.nameOf(child)))
}

/** Implements ARRINSERT, or ARRAPPEND if `hasIndex` is false. */
function insert(request: JsonRequest, hasIndex: boolean): Result {
  const first = hasIndex ? 4 : 3
  const values = Array.from({ length: request.call.args.count - first }, (_, i) => request.json(first + i))
  const depth = values.reduce((deepest, value) => Math.max(deepest, value.depth), 0)
  const list = joinWithCommas(
    '',
    values.map(({ bytes }) => bytes),
    '',
  )
  const requestedIndex = hasIndex ? request.integer(3) : undefined
  return request.each(request.document(), request.path(2), ['array'], (document, array) => {
    const children = document.childrenOf(array)
    const index =
      requestedIndex === undefined
        ? children.length
        : requestedIndex < 0
          ? requestedIndex + children.length
          : requestedIndex
    if (index < 0 || index > children.length) throw new JsonError('ERR index out of bounds')
    // Insert right after the previous element, so the offset cannot collide with a change to the next one.
    const at = index === 0 ? array.start + 1 : children[index - 1]!.end
    const parts = index > 0 ? [COMMA, list] : children.length > 0 ? [list, COMMA] : [list]
    document.splice(at, at, Buffer.concat(parts), array.depth + 1 + depth)
    return children.length + values.length
  })
}

function arrindex(request: JsonRequest): Result {
  const { bytes } = request.json(3)
  // Unlike in filters, 3 does not equal 3.0.
  const type = typeOfJson(bytes, 0, bytes.length)
  const [from, to] = [request.integer(4), request.integer(5)]
  return request.each(request.document(), request.path(2), ['array'], (document, array) => {
    const children = document.childrenOf(array)
    const found = children
      .slice(from, to || undefined)
      .find(
        (child) =>
          document.typeOf(child) === type &&
          document.evaluateComparison(document.bytesOf(child), '==', bytes),
      )
    return found === undefined ? -1 : children.indexOf(found)
  })
}

/** An out-of-range index is clamped to the nearest end. */
function arrpop(request: JsonRequest): Result {
  const { call } = request
  // Alone or before an index, FORMAT is the name of a member.
  const hasFormat = call.args.count > 3 && call.args.is(2, 'FORMAT') && !/^-?\d/.test(call.args.text(3))
  const expansion = hasFormat ? parseFormat(call, 3, 'STRINGS') : undefined
  const pathAt = hasFormat ? 4 : 2
  const path = request.path(pathAt)
  const requestedIndex = request.integer(pathAt + 1, -1)
  if (expansion !== undefined && path.isLegacy)
    throw new JsonError('ERR legacy paths are supported only with FORMAT STRINGS')
  let expandedBytes = 0
  return request.each(request.document(), path, ['array'], (document, array) => {
    const children = document.childrenOf(array)
    const popped = children.at(Math.max(-children.length, Math.min(requestedIndex, children.length - 1)))
    if (popped === undefined) return null
    document.remove(popped)
    // The stored text is overwritten before the reply is written.
    const copy = Buffer.from(document.bytesOf(popped))
    if (expansion === undefined) return copy
    expandedBytes += copy.length
    reserveReply(call, expandedBytes)
    const value = new JsonDocument(copy, request.work)
    return expand(value, value.root, expansion)
  })
}

function arrtrim(request: JsonRequest): Result {
  const [from, last] = [request.integer(3), request.integer(4)]
  return request.each(request.document(), request.path(2), ['array'], (document, array) => {
    const children = document.childrenOf(array)
    const kept = new Set(children.slice(from, last === -1 ? undefined : last + 1))
    for (const child of children) if (!kept.has(child)) document.remove(child)
    return kept.size
  })
}

function strappend(request: JsonRequest): Result {
  const { count } = request.call.args
  const { bytes } = request.json(count - 1)
  if (typeOfJson(bytes, 0, bytes.length) !== 'string')
    throw new JsonError('ERR the value to append must be a JSON string, in quotes')
  const { length } = unquoted(bytes)
  return request.each(
    request.document(),
    request.path(count > 3 ? 2 : count),
    ['string'],
    (document, string) => {
      document.splice(string.end - 1, string.end - 1, bytes.subarray(1, -1))
      return lengthOf(document, string) + length
    },
  )
}

interface Operation {
  /** Returns undefined if the result cannot be a 64-bit integer. */
  exact(value: bigint, operand: bigint): bigint | undefined
  approximate(value: number, operand: number): number
}

const SUM: Operation = { exact: (a, b) => a + b, approximate: (a, b) => a + b }
const PRODUCT: Operation = { exact: (a, b) => a * b, approximate: (a, b) => a * b }
const POWER: Operation = {
  exact(base, exponent) {
    if (exponent < 0n) return undefined
    if (exponent < 64n) return base ** exponent
    // Only the powers of -1, 0 and 1 still fit, and they depend only on the exponent's parity.
    return base * base <= 1n ? base ** (2n + (exponent % 2n)) : undefined
  },
  approximate: (base, exponent) => base ** exponent,
}

/**
 * Integer operands give an integer result if it fits in 64 bits. Results are JSON text in RESP2 and an array of numbers
 * in RESP3.
 */
function calculate(request: JsonRequest, operation: Operation): Result {
  const { bytes } = request.json(3)
  if (!NUMBERS.includes(typeOfJson(bytes, 0, bytes.length)))
    throw new JsonError('ERR the value must be a number')
  const [operand, path] = [numberOf(bytes), request.path(2)]
  const results = request.each(request.document(), path, NUMBERS, (document, match) => {
    const before = document.bytesOf(match)
    const value = numberOf(before)
    const exact =
      typeof value === 'bigint' && typeof operand === 'bigint' ? operation.exact(value, operand) : undefined
    const approximate = operation.approximate(Number(String(before)), Number(String(bytes)))
    if (!Number.isFinite(approximate)) throw new JsonError('ERR result is not a number')
    const isExact = exact !== undefined && BigInt.asIntN(64, exact) === exact
    const text = Buffer.from(isExact ? String(exact) : String(approximate).replace(/^-?\d+$/, '$&.0'))
    document.splice(match.start, match.end, text)
    return text
  })
  const texts = [results].flat() as (Buffer | null)[]
  if (request.call.reply.protocol === 3) return texts.map((text) => text && numberOf(text))
  return path.isLegacy
    ? results
    : joinWithCommas(
        '[',
        texts.map((text) => text ?? NULL),
        ']',
      )
}

/** Replicates the resulting document, because JavaScript engines round powers differently. */
function numpowby(request: JsonRequest): Result {
  const { call } = request
  const { changes } = call.space
  const result = calculate(request, POWER)
  if (call.space.changes !== changes) call.effects.put(call.peek(1))
  return result
}

function toggle(request: JsonRequest): Result {
  const path = request.path(2)
  return request.each(request.document(), path, ['boolean'], (document, match) => {
    const isTrue = String(document.bytesOf(match)) === 'false'
    const text = Buffer.from(String(isTrue))
    document.splice(match.start, match.end, text)
    return path.isLegacy ? text : Number(isTrue)
  })
}

function clear(request: JsonRequest): Result {
  let count = 0
  request.each(request.document(), { ...request.path(2), isLegacy: false }, [], (document, match) => {
    const empty = CLEARED[document.typeOf(match)]
    if (
      empty === undefined ||
      (match.end - match.start === empty.length && String(document.bytesOf(match)) === empty)
    )
      return null
    document.splice(match.start, match.end, Buffer.from(empty))
    return ++count
  })
  return count
}

export const WRITE_DENYOOM = WRITE | DENYOOM
export const PATH = 'key [path]'

export const jsonEditCommands: readonly Command[] = [
  jsonCommand(
    'arrappend',
    -4,
    WRITE_DENYOOM,
    (request) => insert(request, false),
    'key path value [value ...]',
    'Appends values to arrays',
  ),
  jsonCommand(
    'arrinsert',
    -5,
    WRITE_DENYOOM,
    (request) => insert(request, true),
    'key path index value [value ...]',
    'Inserts values into arrays',
  ),
  jsonRead('arrindex', -4, arrindex, 'key path value [start [stop]]', 'Finds a value in arrays'),
  jsonRead('arrlen', -2, readHandler('array', countOf), PATH, 'Returns the lengths of arrays'),
  jsonCommand(
    'arrpop',
    -2,
    WRITE,
    arrpop,
    'key [FORMAT STRINGS|EXPAND1|EXPAND] [path [index]]',
    'Removes an element from arrays and returns it',
  ),
  jsonCommand(
    'arrtrim',
    5,
    WRITE,
    arrtrim,
    'key path start stop',
    'Trims the arrays at a path to a range of elements',
  ),
  jsonRead('objkeys', -2, readHandler('object', namesOf), PATH, 'Returns the keys of objects'),
  jsonRead('objlen', -2, readHandler('object', countOf), PATH, 'Returns the number of keys in objects'),
  jsonCommand(
    'strappend',
    -3,
    WRITE_DENYOOM,
    strappend,
    'key [path] value',
    'Appends text to the strings at a path',
  ),
  jsonRead('strlen', -2, readHandler('string', lengthOf), PATH, 'Returns the lengths of strings in bytes'),
  jsonCommand(
    'numincrby',
    4,
    WRITE,
    (request) => calculate(request, SUM),
    'key path value',
    'Increments the numbers at a path',
  ),
  jsonCommand(
    'nummultby',
    4,
    WRITE,
    (request) => calculate(request, PRODUCT),
    'key path value',
    'Multiplies the numbers at a path',
  ),
  {
    ...jsonCommand(
      'numpowby',
      4,
      WRITE,
      numpowby,
      'key path value',
      'Raises the numbers at a path to a power',
    ),
    effect: 'declared',
  },
  jsonCommand('toggle', -2, WRITE, toggle, PATH, 'Toggles boolean values'),
  jsonCommand('clear', -2, WRITE, clear, PATH, 'Empties arrays and objects, and sets numbers to 0'),
]
