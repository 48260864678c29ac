/**
 * Runtime state of `for` loops. Loops over `pairs` and `ipairs` traverse the table directly, without calling the
 * iterator.
 */
import { intAt, tableAt } from './arguments.ts'
import { callee, native } from './calls.ts'
import { fail } from './errors.ts'
import { toNumber } from './strings.ts'
import { all, NONE, Table, TableCursor, type Value } from './values.ts'

export interface Loop {
  key: Value
  value: Value
  /** All results of the iterator, for loops with more than two variables. */
  results?: Value[]
  advance(): boolean
}

export const next = native((...args) => {
  const cursor = tableAt(args, 0).cursorAt(args[1])
  return cursor.advance() ? [cursor.key, cursor.value] : undefined
})

export const nextIndex = native((...args) => {
  const key = intAt(args, 1) + 1
  const value = tableAt(args, 0).get(key)
  return value === undefined ? NONE : [key, value]
})

class IndexLoop implements Loop {
  key = 0
  value: Value
  readonly #table: Table

  constructor(table: Table) {
    this.#table = table
  }

  advance(): boolean {
    this.value = this.#table.get(++this.key)
    return this.value !== undefined
  }
}

class IteratorLoop implements Loop {
  key: Value
  value: Value
  results = NONE
  readonly #iterator: Value
  readonly #state: Value

  constructor(iterator: Value, state: Value, key: Value) {
    this.#iterator = iterator
    this.#state = state
    this.key = key
  }

  advance(): boolean {
    this.results = all(callee(this.#iterator)(this.#state, this.key))
    this.key = this.results[0]
    this.value = this.results[1]
    return this.key !== undefined
  }
}

export function beginLoop(iterator: Value, state: Value, key: Value): Loop {
  if (iterator === next && state instanceof Table && key === undefined) return new TableCursor(state)
  if (iterator === nextIndex && state instanceof Table && key === 0) return new IndexLoop(state)
  return new IteratorLoop(iterator, state, key)
}

export function loopNumber(value: Value, role: string): number {
  return toNumber(value) ?? fail(`'for' ${role} must be a number`)
}
