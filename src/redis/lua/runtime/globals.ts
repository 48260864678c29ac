/**
 * The global variables of the current run. They are read-only, as in Redis, so most are resolved at compile time. KEYS
 * and ARGV change with each run, and are stored in `_G` only on demand.
 */
import { libraryOf, type Members } from './arguments.ts'
import { fail } from './errors.ts'
import { index, READONLY_TABLE } from './operations.ts'
import { toText } from './strings.ts'
import { Table, type Value } from './values.ts'

export const globals = { table: new Table(), KEYS: undefined as Value, ARGV: undefined as Value }

const STRICT = libraryOf({
  __index: (_table, key) => {
    const name = toText(key) ?? fail('Second argument to luaProtectedTableError must be a string or number')
    fail(`Script attempted to access nonexistent global variable '${name}'`)
  },
})

/** A read-only table in which a missing name is an error. */
export function strictTable(members: Members): Table {
  const table = libraryOf(members)
  table.metatable = STRICT
  return table
}

export function getGlobal(name: string): Value {
  const { table } = globals
  if (name === '_G' || name === 'KEYS' || name === 'ARGV') {
    table.set('KEYS', globals.KEYS)
    table.set('ARGV', globals.ARGV)
  }
  return index(table, name)
}

export function setGlobal(): never {
  fail(READONLY_TABLE)
}
