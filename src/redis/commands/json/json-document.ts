/**
 * A per-command view of a stored JSON document. Resolves paths to byte ranges in the text and collects edits to them.
 * Nothing is stored until all edits are known to be valid.
 */
import {
  COMMA,
  endOfString,
  endOfValue,
  JSON_BYTES_MAX,
  JSON_DEPTH_MAX,
  JSON_TOO_DEEP,
  JSON_TOO_LARGE,
  type Json,
  type JsonType,
  OPEN_ARRAY,
  OPEN_OBJECT,
  typeOfJson,
} from '../../../store/json/json-text.ts'
import type { Call } from '../call.ts'
import { BUFFER_BYTES, type RequestBudget } from '../request-budget.ts'
import { STRING_TOO_LONG } from '../strings/string-limit.ts'
import { JsonError, type Operand, type Selector, type Step, type Test } from './json-path.ts'

/** The location of a value within a document. */
export interface Match {
  /** Offset of the member name for an object member; otherwise equal to `start`. */
  readonly nameStart: number
  readonly start: number
  readonly end: number
  /** Nesting depth; 0 for the root. */
  readonly depth: number
}

interface Change {
  readonly start: number
  readonly end: number
  /** Replacement bytes, or null to remove the member or element along with its comma. */
  readonly bytes: Buffer | null
}

/** Work limit per command, in bytes read. A path such as `$..*..*..*` multiplies its work with each step. */
const WORK_MAX = 2 ** 27
/** Limits a command to visiting about two million values. */
const WORK_PER_VALUE = 64
/** Corresponds to a few milliseconds. */
const EXPENSIVE_WORK = 2 ** 22
const TOO_MUCH_WORK =
  'ERR the JSON path visits too many values: narrow the path, or split the document over several keys'

/** Estimated heap cost of a `Match`, including what commands typically derive from it: a slice, a change, a map entry. */
const MATCH_BYTES = 2 * BUFFER_BYTES

/** Tracks and limits one command's CPU time and memory across all its paths and documents. */
export class WorkBudget {
  readonly budget: RequestBudget
  readonly #max: number
  #used = 0

  constructor({ budget, isReplay }: Call) {
    this.budget = budget
    this.#max = isReplay ? Number.POSITIVE_INFINITY : WORK_MAX
  }

  add(amount: number): void {
    this.#used += amount
    if (this.#used > this.#max) throw new JsonError(TOO_MUCH_WORK)
  }

  /** True if replicating a document of this size is cheaper than replaying the work done so far. */
  isExpensiveFor(documentBytes: number): boolean {
    return this.#used > EXPENSIVE_WORK + documentBytes * WORK_PER_VALUE
  }

  /** Allocations also count as work, which bounds them even on a node without a memory limit. */
  allocate(bytes: number): void {
    this.budget.reserve(bytes)
    this.add(bytes)
  }
}

export class JsonDocument {
  readonly bytes: Buffer
  readonly root: Match
  readonly #work: WorkBudget
  readonly #changes: Change[] = []
  #grownBytes = 0

  constructor(bytes: Buffer, work: WorkBudget) {
    this.bytes = bytes
    this.root = { nameStart: 0, start: 0, end: bytes.length, depth: 0 }
    this.#work = work
  }

  get isChanged(): boolean {
    return this.#changes.length > 0
  }

  typeOf({ end, start }: Match): JsonType {
    return typeOfJson(this.bytes, start, end)
  }

  bytesOf({ end, start }: Match): Buffer {
    this.#work.allocate(end - start)
    return this.bytes.subarray(start, end)
  }

  /** Returns the member name, including its quotes. */
  nameOf({ nameStart, start }: Match): Buffer {
    return this.bytes.subarray(nameStart, start - 1)
  }

  childrenOf({ depth, end, start }: Match): Match[] {
    const { bytes } = this
    const children: Match[] = []
    const isObject = bytes[start] === OPEN_OBJECT
    if (!isObject && bytes[start] !== OPEN_ARRAY) return children
    for (let at = start + 1; at < end - 1;) {
      const valueStart = isObject ? endOfString(bytes, at) + 1 : at
      const valueEnd = endOfValue(bytes, valueStart)
      this.#work.add(WORK_PER_VALUE + valueEnd - at)
      this.#work.budget.reserve(MATCH_BYTES)
      children.push({ nameStart: at, start: valueStart, end: valueEnd, depth: depth + 1 })
      at = valueEnd + 1
    }
    return children
  }

  find(steps: readonly Step[], from = this.root): Match[] {
    let matches = [from]
    for (let at = 0; at < steps.length && matches.length > 0; at++) {
      const found: Match[] = []
      for (const match of matches) this.#step(steps[at]!, match, found)
      matches = found
    }
    return matches
  }

  replace({ depth, end, start }: Match, json: Json): void {
    this.splice(start, end, json.bytes, depth + json.depth)
  }

  remove({ end, nameStart }: Match): void {
    this.#changes.push({ start: nameStart, end, bytes: null })
  }

  /** `depth` is the maximum nesting depth within the new bytes, measured from the document root. */
  splice(start: number, end: number, bytes: Buffer, depth = 0): void {
    if (depth > JSON_DEPTH_MAX) throw new JsonError(JSON_TOO_DEEP)
    this.#grownBytes += bytes.length
    if (this.#grownBytes > JSON_BYTES_MAX) throw new JsonError(JSON_TOO_LARGE)
    this.#changes.push({ start, end, bytes })
  }

  /** Returns the text with all changes applied. Changes inside a replaced or removed value are ignored. */
  result(): Buffer {
    const { bytes } = this
    this.#work.budget.reserve(bytes.length + this.#grownBytes)
    const out = Buffer.allocUnsafe(bytes.length + this.#grownBytes)
    this.#work.add(out.length >>> 4)
    let [length, from] = [0, 0]
    for (const change of this.#changes.sort((a, b) => a.start - b.start)) {
      if (change.start < from) continue
      length += bytes.copy(out, length, from, change.start)
      from = change.end
      if (change.bytes !== null) length += change.bytes.copy(out, length)
      else if (bytes[from] === COMMA) from++
      else if (out[length - 1] === COMMA) length--
    }
    length += bytes.copy(out, length, from)
    if (length > JSON_BYTES_MAX) throw new JsonError(JSON_TOO_LARGE)
    if (length > Math.max(bytes.length, this.#work.budget.limits.stringBytesMax))
      throw new JsonError(STRING_TOO_LONG)
    return out.subarray(0, length)
  }

  #step(step: Step, parent: Match, found: Match[]): void {
    const children = this.childrenOf(parent)
    for (const selector of step.selectors) {
      this.#work.add(WORK_PER_VALUE + children.length)
      for (const child of this.#select(selector, this.bytes[parent.start] === OPEN_ARRAY, children)) {
        this.#work.add(WORK_PER_VALUE >>> 2)
        this.#work.budget.reserve(MATCH_BYTES)
        found.push(child)
      }
    }
    if (step.isDeep)
      for (const child of children) if (this.#isContainer(child)) this.#step(step, child, found)
    this.#work.budget.reservedBytes -= children.length * MATCH_BYTES
  }

  #isContainer({ start }: Match): boolean {
    return this.bytes[start] === OPEN_ARRAY || this.bytes[start] === OPEN_OBJECT
  }

  #select(selector: Selector, isArray: boolean, children: Match[]): Match[] {
    if (selector.kind === 'all') return children
    if (selector.kind === 'filter')
      return children.filter((child) => this.#passesFilter(selector.test, child))
    if (selector.kind === 'name')
      return isArray ? [] : children.filter((child) => this.#hasName(child, selector.name))
    if (!isArray) return []
    if (selector.kind === 'slice')
      return children.slice(selector.from, selector.to).filter((_, i) => i % selector.step === 0)
    const child = children.at(selector.index)
    return child === undefined ? [] : [child]
  }

  #hasName({ nameStart, start }: Match, name: Buffer): boolean {
    if (start - 1 - nameStart !== name.length) return false
    let at = 0
    while (at < name.length && name[at] === this.bytes[nameStart + at]) at++
    this.#work.add(at)
    return at === name.length
  }

  /** Releases the filter's budget reservations afterward, since its allocations are temporary. */
  #passesFilter(test: Test, current: Match): boolean {
    const { budget } = this.#work
    const { reservedBytes } = budget
    const passes = this.#passes(test, current)
    budget.reservedBytes = reservedBytes
    return passes
  }

  #passes(test: Test, current: Match): boolean {
    this.#work.add(WORK_PER_VALUE)
    if (test.kind === 'exists') return this.#valuesOf(test.operand, current).length > 0
    if (test.kind === 'compare') {
      const others = this.#valuesOf(test.right, current)
      return this.#valuesOf(test.left, current).some((item) =>
        others.some((other) => this.evaluateComparison(item, test.operator, other)),
      )
    }
    if (test.kind === 'and') return test.tests.every((item) => this.#passes(item, current))
    return test.tests.some((item) => this.#passes(item, current)) === (test.kind === 'or')
  }

  #valuesOf(operand: Operand, current: Match): Buffer[] {
    if ('literal' in operand) return [operand.literal]
    return this.find(operand.steps, operand.isFromRoot ? this.root : current).map((match) =>
      this.bytesOf(match),
    )
  }

  /** Numbers compare by value and strings bytewise. Other types only support equality. */
  evaluateComparison(item: Buffer, operator: string, other: Buffer): boolean {
    this.#work.add(4 * WORK_PER_VALUE + item.length + other.length)
    const order = compareValues(item, other)
    if (operator === '!=') return order !== 0
    return order === 0
      ? operator.endsWith('=')
      : order < 0
        ? operator[0] === '<'
        : order > 0 && operator[0] === '>'
  }
}

/** Returns NaN if the values are unequal and unordered. */
function compareValues(item: Buffer, other: Buffer): number {
  if (item.equals(other)) return 0
  const types = [item, other].map((bytes) => typeOfJson(bytes, 0, bytes.length))
  if (types.every((type) => type === 'string')) return Buffer.compare(unquoted(item), unquoted(other))
  if (types.every((type) => type === 'integer')) return Number(BigInt(String(item)) - BigInt(String(other)))
  return types.every((type) => type === 'integer' || type === 'number')
    ? Number(String(item)) - Number(String(other))
    : Number.NaN
}

/** Decodes a stored JSON string literal to its raw bytes. */
export function unquoted(string: Buffer): Buffer {
  return string.includes('\\') ? Buffer.from(JSON.parse(string.toString()) as string) : string.subarray(1, -1)
}
