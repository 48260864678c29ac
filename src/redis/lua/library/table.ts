/**
 * Lua's `table` library. All functions ignore metatables. Each element touched counts as one execution step, so that
 * long calls can be interrupted.
 */
import { functionAt, intAt, libraryOf, tableAt, textAt, writable } from '../runtime/arguments.ts'
import { callFromNative } from '../runtime/calls.ts'
import { fail } from '../runtime/errors.ts'
import { charge, step } from '../runtime/limits.ts'
import { lessThan } from '../runtime/operations.ts'
import { toText } from '../runtime/strings.ts'
import {
  first,
  isTrue,
  NONE,
  type Results,
  type Table,
  TableCursor,
  typeOf,
  type Value,
} from '../runtime/values.ts'

function concat(...args: Value[]): string {
  const separator = textAt(args, 1, '')
  const table = tableAt(args, 0)
  const [start, end] = [intAt(args, 2, 1), intAt(args, 3, table.length())]
  const parts: string[] = []
  let length = 0
  for (let key = start; key <= end; key++) {
    const value = table.get(key)
    const text =
      toText(value) ?? fail(`invalid value (${typeOf(value)}) at index ${key} in table for 'concat'`)
    length += text.length + separator.length
    parts.push(text)
    step(1)
  }
  charge(length)
  return parts.join(separator)
}

function insert(...args: Value[]): Results {
  const table = tableAt(args, 0)
  if (args.length !== 2 && args.length !== 3) fail("wrong number of arguments to 'insert'")
  const end = table.length() + 1
  const at = args.length === 2 ? end : intAt(args, 1)
  writable(table)
  for (let key = end; key > at; key--) {
    table.set(key, table.get(key - 1))
    step(1)
  }
  table.set(at, args[args.length - 1])
  return NONE
}

function remove(...args: Value[]): Results {
  const table = tableAt(args, 0)
  const end = table.length()
  const at = intAt(args, 1, end)
  if (at < 1 || at > end) return NONE
  const { array } = writable(table)
  const removed = array[at - 1]
  step(end - at)
  for (let i = at; i < end; i++) array[i - 1] = array[i]
  array[end - 1] = undefined
  return removed
}

function sort(...args: Value[]): Results {
  const table = tableAt(args, 0)
  const order = args[1] === undefined ? lessThan : functionAt(args, 1)
  const count = table.length()
  if (order === lessThan && sortNumbers(table.array, count)) return NONE
  quicksort(table, 1, count, (a, b) => isTrue(first(callFromNative(order, a, b))))
  return NONE
}

/** A native sort cannot be interrupted: this many numbers take a few milliseconds. */
const NATIVE_SORT_MAX = 2 ** 17

/** Fast path. Returns false unless all values are numbers that any algorithm would sort identically. */
function sortNumbers(array: Value[], count: number): boolean {
  if (count < 16 || count > NATIVE_SORT_MAX || typeof array[0] !== 'number') return false
  step(count * 16)
  const numbers = new Float64Array(count)
  for (let i = 0; i < count; i++) {
    const value = array[i]
    if (typeof value !== 'number' || Number.isNaN(value) || Object.is(value, -0)) return false
    numbers[i] = value
  }
  numbers.sort()
  for (let i = 0; i < count; i++) array[i] = numbers[i]
  return true
}

/**
 * Performs the same comparisons and swaps as Lua's median-of-three quicksort, because scripts can observe the order of
 * equal elements.
 */
function quicksort(table: Table, from: number, to: number, isLess: (a: Value, b: Value) => boolean): void {
  const swap = (i: number, j: number): void => {
    const kept = table.get(i)
    table.set(i, table.get(j))
    table.set(j, kept)
  }
  const order = (i: number, j: number): boolean => {
    const isReversed = isLess(table.get(j), table.get(i))
    if (isReversed) swap(i, j)
    return isReversed
  }
  const ranges = [from, to]
  while (ranges.length > 0) {
    const high = ranges.pop()!
    const low = ranges.pop()!
    const middle = (low + high) >> 1
    if (high - low >= 1) order(low, high)
    if (high - low >= 2 && !order(low, middle)) order(middle, high)
    if (high - low < 3) continue
    const pivot = table.get(middle)
    let i = low
    for (let j = high - 1, next = middle; next <= j; next = i) {
      swap(next, j)
      while (isLess(table.get(++i), pivot)) if (i > high) fail('invalid order function for sorting')
      while (isLess(pivot, table.get(--j))) if (j < low) fail('invalid order function for sorting')
    }
    swap(high - 1, i)
    if (i - low < high - i) ranges.push(i + 1, high, low, i - 1)
    else ranges.push(low, i - 1, i + 1, high)
  }
}

function maxn(...args: Value[]): number {
  let highest = 0
  for (const cursor = new TableCursor(tableAt(args, 0)); cursor.advance(); step(1)) {
    if (typeof cursor.key === 'number' && cursor.key > highest) highest = cursor.key
  }
  return highest
}

function foreach(...args: Value[]): Results {
  const [cursor, visit] = [new TableCursor(tableAt(args, 0)), functionAt(args, 1)]
  while (cursor.advance()) {
    const result = first(callFromNative(visit, cursor.key, cursor.value))
    if (result !== undefined) return result
  }
  return NONE
}

function foreachi(...args: Value[]): Results {
  const [table, visit] = [tableAt(args, 0), functionAt(args, 1)]
  for (let key = 1, end = table.length(); key <= end; key++) {
    const result = first(callFromNative(visit, key, table.get(key)))
    if (result !== undefined) return result
  }
  return NONE
}

export const tableLibrary = libraryOf({
  concat,
  foreach,
  foreachi,
  insert,
  maxn,
  remove,
  sort,
  getn: (...args) => tableAt(args, 0).length(),
  setn: (...args) => tableAt(args, 0) && fail("'setn' is obsolete"),
})
