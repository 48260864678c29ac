/**
 * Argument checks for library functions, with Lua's coercions and error messages. Argument indexes are 0-based here.
 */
import { native } from './calls.ts'
import { fail, raise } from './errors.ts'
import { truncate64 } from './numbers.ts'
import { READONLY_TABLE } from './operations.ts'
import { toNumber, toText } from './strings.ts'
import { type LuaFunction, Table, typeOf, type Value } from './values.ts'

/** LUAI_MAXCSTACK: the limit on a library function's arguments plus results. */
export const STACK_VALUES_MAX = 8000

export function failArgument(i: number, problem: string): never {
  fail(([called = '']) => {
    const name = called === '' ? "'?'" : called.slice(called.indexOf("'"))
    const number = called.startsWith('method') ? i : i + 1
    return number === 0 && i === 0
      ? `calling ${name} on bad self (${problem})`
      : `bad argument #${number} to ${name} (${problem})`
  })
}

function failExpected(args: Value[], i: number, type: string): never {
  failArgument(i, `${type} expected, got ${i < args.length ? typeOf(args[i]) : 'no value'}`)
}

export function valueAt(args: Value[], i: number): Value {
  return i < args.length ? args[i] : failArgument(i, 'value expected')
}

export function textAt(args: Value[], i: number, fallback?: string): string {
  return (args[i] === undefined ? fallback : toText(args[i])) ?? failExpected(args, i, 'string')
}

export function numberAt(args: Value[], i: number, fallback?: number): number {
  return (args[i] === undefined ? fallback : toNumber(args[i])) ?? failExpected(args, i, 'number')
}

/** A 64-bit integer. */
export function integerAt(args: Value[], i: number, fallback?: number): number {
  return truncate64(numberAt(args, i, fallback))
}

/** A C `int`: the low 32 bits. */
export function intAt(args: Value[], i: number, fallback?: number): number {
  return integerAt(args, i, fallback) | 0
}

export function tableAt(args: Value[], i: number): Table {
  const value = args[i]
  return value instanceof Table ? value : failExpected(args, i, 'table')
}

export function functionAt(args: Value[], i: number): LuaFunction {
  const value = args[i]
  return typeof value === 'function' ? value : failExpected(args, i, 'function')
}

export function optionAt(args: Value[], i: number, options: readonly string[], fallback?: string): string {
  const option = textAt(args, i, fallback)
  return options.includes(option) ? option : failArgument(i, `invalid option '${option}'`)
}

export function writable(table: Table): Table {
  return table.isReadonly ? raise(READONLY_TABLE) : table
}

export type Members = Readonly<Record<string, Value>>

/** A read-only table of native functions and constants. */
export function libraryOf(members: Members): Table {
  const table = new Table()
  for (const [name, value] of Object.entries(members))
    table.set(name, typeof value === 'function' ? native(value) : value)
  table.isReadonly = true
  return table
}
