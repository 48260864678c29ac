/**
 * JSON document [Machine]: one command's view of a stored text. It finds the values that a path names, as ranges of the text, and
 * collects the changes to them. Nothing is stored before all changes are known to be valid.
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
} from '../../store/json/json-text.ts'
import type { Call } from '../call.ts'
import { BUFFER_BYTES, type RequestBudget } from '../request-budget.ts'
import { STRING_TOO_LONG } from '../strings/string-limit.ts'
import { JsonError, type Operand, type Selector, type Step, type Test } from './json-path.ts'

/** A value of a document. */
export interface Match {
  /** Where its name begins, if it is a member of an object; else `start`. */
  readonly nameStart: number
  readonly start: number
  readonly end: number
  /** 0: the root. */
  readonly depth: number
}

interface Change {
  readonly start: number
  readonly end: number
  /** Null: a member or element is removed, and a comma with it. */
  readonly bytes: Buffer | null
}

/** A path such as `$..*..*..*` multiplies its work with each step. The unit is a byte that is read. */
const WORK_MAX = 2 ** 27
/** So a command can visit two million values. */
const WORK_OF_VALUE = 64
/** Some milliseconds. */
const EXPENSIVE_WORK = 2 ** 22
const TOO_MUCH_WORK =
  'ERR the JSON path visits too many values: narrow the path, or split the document over several keys'

/** The heap that a `Match` takes in a list, with what a command usually makes of it: a slice, a change, an entry of a map. */
const MATCH_BYTES = 2 * BUFFER_BYTES

/** The processor time and the memory of one command, over all its paths and documents. */
export class Work {
  readonly budget: RequestBudget
  readonly #max: number
  #done = 0

  constructor({ budget, isReplay }: Call) {
    this.budget = budget
    this.#max = isReplay ? Number.POSITIVE_INFINITY : WORK_MAX
  }

  add(amount: number): void {
    this.#done += amount
    if (this.#done > this.#max) throw new JsonError(TOO_MUCH_WORK)
  }

  /** True if a document of this length is cheaper to send to replicas than the work so far is to repeat. */
  isExpensiveFor(documentBytes: number): boolean {
    return this.#done > EXPENSIVE_WORK + documentBytes * WORK_OF_VALUE
  }

  /** Memory counts as work too, so that it is limited on a node without a memory limit. */
  allocate(bytes: number): void {
    this.budget.reserve(bytes)
    this.add(bytes)
  }
}

export class JsonDocument {
  readonly bytes: Buffer
  readonly root: Match
  readonly #work: Work
  readonly #changes: Change[] = []
  #grownBytes = 0

  constructor(bytes: Buffer, work: Work) {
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

  /** With its quotes. */
  nameOf({ nameStart, start }: Match): Buffer {
    return this.bytes.subarray(nameStart, start - 1)
  }

  childrenOf({ depth, end, start }: Match): Match[] {
    const { bytes } = this
    const children: Match[] = []
    const isObject = bytes[start] === OPEN_OBJECT
    if (!isObject && bytes[start] !== OPEN_ARRAY) return children
    for (let at = start + 1; at < end - 1; ) {
      const valueStart = isObject ? endOfString(bytes, at) + 1 : at
      const valueEnd = endOfValue(bytes, valueStart)
      this.#work.add(WORK_OF_VALUE + valueEnd - at)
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

  /** `depth`: how deep the document is nested within the new bytes. */
  splice(start: number, end: number, bytes: Buffer, depth = 0): void {
    if (depth > JSON_DEPTH_MAX) throw new JsonError(JSON_TOO_DEEP)
    this.#grownBytes += bytes.length
    if (this.#grownBytes > JSON_BYTES_MAX) throw new JsonError(JSON_TOO_LARGE)
    this.#changes.push({ start, end, bytes })
  }

  /** The text with all changes. A change within a value that is replaced or removed does not count. */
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
      this.#work.add(WORK_OF_VALUE + children.length)
      for (const child of this.#select(selector, this.bytes[parent.start] === OPEN_ARRAY, children)) {
        this.#work.add(WORK_OF_VALUE >>> 2)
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

  /** Nothing that the test allocates outlives it. */
  #passesFilter(test: Test, current: Match): boolean {
    const { budget } = this.#work
    const { reservedBytes } = budget
    const passes = this.#passes(test, current)
    budget.reservedBytes = reservedBytes
    return passes
  }

  #passes(test: Test, current: Match): boolean {
    this.#work.add(WORK_OF_VALUE)
    if (test.kind === 'exists') return this.#valuesOf(test.operand, current).length > 0
    if (test.kind === 'compare') {
      const others = this.#valuesOf(test.right, current)
      return this.#valuesOf(test.left, current).some((one) =>
        others.some((other) => this.compares(one, test.operator, other)),
      )
    }
    if (test.kind === 'and') return test.tests.every((one) => this.#passes(one, current))
    return test.tests.some((one) => this.#passes(one, current)) === (test.kind === 'or')
  }

  #valuesOf(operand: Operand, current: Match): Buffer[] {
    if ('literal' in operand) return [operand.literal]
    return this.find(operand.steps, operand.isFromRoot ? this.root : current).map((match) =>
      this.bytesOf(match),
    )
  }

  /** Numbers compare by value and strings by their bytes. Other values are only equal or not. */
  compares(one: Buffer, operator: string, other: Buffer): boolean {
    this.#work.add(4 * WORK_OF_VALUE + one.length + other.length)
    const order = orderOf(one, other)
    if (operator === '!=') return order !== 0
    return order === 0
      ? operator.endsWith('=')
      : order < 0
        ? operator[0] === '<'
        : order > 0 && operator[0] === '>'
  }
}

/** NaN: they differ, and have no order. */
function orderOf(one: Buffer, other: Buffer): number {
  if (one.equals(other)) return 0
  const types = [one, other].map((bytes) => typeOfJson(bytes, 0, bytes.length))
  if (types.every((type) => type === 'string')) return Buffer.compare(unquoted(one), unquoted(other))
  if (types.every((type) => type === 'integer')) return Number(BigInt(String(one)) - BigInt(String(other)))
  return types.every((type) => type === 'integer' || type === 'number')
    ? Number(String(one)) - Number(String(other))
    : Number.NaN
}

/** The bytes that a stored string stands for. */
export function unquoted(string: Buffer): Buffer {
  return string.includes('\\') ? Buffer.from(JSON.parse(string.toString()) as string) : string.subarray(1, -1)
}
