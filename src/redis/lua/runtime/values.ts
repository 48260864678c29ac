/**
 * The representation of Lua values, and the table implementation.
 *
 * nil is undefined, and strings have one character per byte. Multiple results are passed as a JavaScript array, which
 * is never itself a Lua value; a single result is passed unwrapped. Table keys are used only as array indexes or Map
 * keys, never as JavaScript property names.
 */
import { Abort, NO_MEMORY, raise } from './errors.ts'
import { checkMemory, step, useStack } from './limits.ts'

export type Value = undefined | boolean | number | string | Table | LuaFunction | Coroutine | typeof JSON_NULL
export type Results = Value | Value[]
/** Yields the arguments of `coroutine.yield`, and is resumed with its results. */
export type Resumable<Result = Results> = Generator<Value[], Result, Value[]>

export interface LuaFunction {
  (...args: Value[]): Results
  /** Part of the library, not compiled from Lua. */
  isNative?: true
  /** The form that can yield, in chunks that use coroutines. */
  resumable?: (...args: Value[]) => Resumable
}

export class Coroutine {
  status: 'suspended' | 'running' | 'normal' | 'dead' = 'suspended'
  frames: Resumable | undefined
  readonly body: LuaFunction

  constructor(body: LuaFunction) {
    this.body = body
  }
}

/** `cjson.null`, the only userdata. */
export const JSON_NULL = null
/** The empty result list. It can be shared because callers never mutate results. */
export const NONE: Value[] = []

/** A growing table is checked against the memory limit each time its size reaches a multiple of 2^16. */
const GROWTH_MASK = 2 ** 16 - 1
/** V8 kills the process if an array gets much longer. */
const ARRAY_LENGTH_MAX = 2 ** 26
const BOXED_LENGTH = 2 ** 14
const MAP_ENTRY_BYTES = 56
const HASHED_LENGTH_MAX = 16_383

export class Table {
  /** The values of the keys 1 to `array.length`, which may be nil. The next key is never in `hash`. */
  declare array: Value[]
  declare hash: HashPart | null
  declare metatable: Table | null
  declare isReadonly: boolean

  constructor(array: Value[] = []) {
    this.array = array
    this.hash = null
    this.metatable = null
    this.isReadonly = false
  }

  get(key: Value): Value {
    const { array } = this
    if (typeof key === 'number' && (key | 0) === key && key > 0 && key <= array.length) return array[key - 1]
    this.hash?.countSearch(key)
    return this.hash?.map.get(key)
  }

  /** The key is neither nil nor NaN. */
  set(key: Value, value: Value): void {
    const { array } = this
    if (typeof key !== 'number' || (key | 0) !== key || key <= 0 || key > array.length + 1)
      this.setInHash(key, value)
    else if (key <= array.length) array[key - 1] = value
    else if (value !== undefined) {
      // An array of unboxed numbers triples in size when V8 boxes them. Pushing a nil forces that while the array is
      // still small.
      if (key === BOXED_LENGTH) array[array.push(undefined) - 1] = value
      else array.push(value)
      if (this.hash !== null) this.extendArray()
      if ((key & GROWTH_MASK) === 0) this.onLongArray()
    }
  }

  /** For a table that is being built and has no other keys. The value may be nil. */
  append(value: Value): void {
    if ((this.array.push(value) & GROWTH_MASK) === 0) chargeGrowth(this.array)
  }

  /** `highest` is -1 unless all keys are positive integers. */
  countKeys(): { count: number; highest: number } {
    let count = 0
    let highest = 0
    for (const cursor = new TableCursor(this); cursor.advance(); count++) {
      const key = cursor.key as number
      highest = highest >= 0 && Number.isInteger(key) && key > 0 ? Math.max(highest, key) : -1
      step(1)
    }
    return { count, highest }
  }

  setInHash(key: Value, value: Value): void {
    this.hash?.countSearch(key)
    if (value === undefined) return this.hash?.remove(key)
    this.hash ??= new HashPart()
    this.hash.set(key, value)
  }

  /** Moves the keys that follow the array part out of the hash part. */
  extendArray(): void {
    const { array } = this
    const { map } = this.hash!
    for (let value = map.get(array.length + 1); value !== undefined; value = map.get(array.length + 1)) {
      map.delete(array.push(value))
    }
  }

  /** A table used as a queue would grow without bound, so a mostly empty array part is moved to the hash part. */
  onLongArray(): void {
    const { array } = this
    chargeGrowth(array)
    if (array[0] !== undefined || array[array.length >> 1] !== undefined) return
    this.array = []
    for (let i = 0; i < array.length; i++) this.setInHash(i + 1, array[i])
  }

  /** The `#` operator: finds a border (a non-nil value followed by nil) the same way Lua does. */
  length(): number {
    const { array } = this
    let high = array.length
    if (high === 0 || array[high - 1] !== undefined) return high
    let low = 0
    while (high - low > 1) {
      const middle = (low + high) >>> 1
      if (array[middle - 1] === undefined) high = middle
      else low = middle
    }
    return low
  }

  /** Returns a cursor positioned at `key`, or before the first key if `key` is nil. */
  cursorAt(key: Value): TableCursor {
    const { array, hash } = this
    if (key === undefined) return new TableCursor(this, 0)
    if (typeof key === 'number' && (key | 0) === key && key > 0 && key <= array.length)
      return new TableCursor(this, key)
    hash?.countSearch(key)
    if (!hash?.map.has(key)) raise("invalid key to 'next'")
    if (hash.cursor?.key !== key) {
      const keys = hash.map.keys()
      while (keys.next().value !== key) step(1)
      hash.cursor = new TableCursor(this, array.length, keys)
    }
    return hash.cursor
  }
}

/** V8 grows an array by copying it into one 1.5 times the size. */
function chargeGrowth({ length }: Value[]): void {
  if (length >= ARRAY_LENGTH_MAX) throw new Abort(NO_MEMORY)
  checkMemory(length * 12)
}

/**
 * A removed key is kept with a nil value at least until another key is added, because `next` must still find its
 * position.
 */
class HashPart {
  declare readonly map: Map<Value, Value>
  declare removedCount: number
  /** The position of the last `next` call. */
  declare cursor: TableCursor | undefined

  constructor() {
    this.map = new Map()
    this.removedCount = 0
    this.cursor = undefined
  }

  /** V8 hashes a long string by its length alone, so a search may compare it with every key. */
  countSearch(key: Value): void {
    if (typeof key === 'string' && key.length > HASHED_LENGTH_MAX)
      step(Math.min(this.map.size * (key.length >> 8), 2 ** 14))
  }

  set(key: Value, value: Value): void {
    const { map } = this
    const { size } = map
    if (size > GROWTH_MASK && (size & (size - 1)) === 0 && !map.has(key)) checkMemory(size * MAP_ENTRY_BYTES)
    map.set(key, value)
    if (this.removedCount * 2 <= size || map.size === size) return
    for (const [entryKey, entryValue] of map) {
      this.countSearch(entryKey)
      if (entryValue === undefined) map.delete(entryKey)
    }
    this.removedCount = 0
    this.cursor = undefined
  }

  remove(key: Value): void {
    if (this.map.get(key) === undefined) return
    this.map.set(key, undefined)
    this.removedCount++
  }
}

/** Iterates over the array part, then the hash part in insertion order. */
export class TableCursor {
  declare key: Value
  declare value: Value
  declare readonly table: Table
  declare index: number
  declare keys: Iterator<Value> | undefined

  constructor(table: Table, index = 0, keys?: Iterator<Value>) {
    this.key = undefined
    this.value = undefined
    this.table = table
    this.index = index
    this.keys = keys
  }

  /** Returns false at the end of the table. */
  advance(): boolean {
    const { array, hash } = this.table
    while (this.keys === undefined && this.index < array.length) {
      this.value = array[this.index++]
      this.key = this.index
      if (this.value !== undefined) return true
      step(1)
    }
    if (hash === null) return false
    this.keys ??= hash.map.keys()
    for (this.key = this.keys.next().value; this.key !== undefined; this.key = this.keys.next().value) {
      hash.countSearch(this.key)
      this.value = hash.map.get(this.key)
      if (this.value !== undefined) return true
      step(1)
    }
    return false
  }
}

export function tableWith(key: string, value: Value): Table {
  const table = new Table()
  table.setInHash(key, value)
  return table
}

export function typeOf(value: Value): string {
  if (value === undefined) return 'nil'
  if (value === JSON_NULL) return 'userdata'
  if (typeof value !== 'object') return typeof value
  return value instanceof Table ? 'table' : 'thread'
}

export function isTrue(value: Value): boolean {
  return value !== undefined && value !== false
}

export function first(results: Results): Value {
  if (!Array.isArray(results)) return results
  return results.length === 0 ? undefined : results[0]
}

export function all(results: Results): Value[] {
  if (!Array.isArray(results)) return [results]
  // The values may be pushed onto the stack as arguments.
  useStack(16 * results.length)
  return results
}

/** The metatable of all strings. The string library fills it. */
export const stringMetatable = new Table()

export function metatableOf(value: Value): Table | null {
  if (value instanceof Table) return value.metatable
  return typeof value === 'string' ? stringMetatable : null
}

export function metamethod(value: Value, name: string): Value {
  return metatableOf(value)?.hash?.map.get(name)
}
