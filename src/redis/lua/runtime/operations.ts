/**
 * Lua's operators, with their coercions, metamethods and errors. The numeric fast paths are inlined in generated code.
 */
import { callee, failType } from './calls.ts'
import { fail } from './errors.ts'
import { step } from './limits.ts'
import { joined, toNumber, toText } from './strings.ts'
import { first, isTrue, metamethod, Table, typeOf, type Value } from './values.ts'

export const READONLY_TABLE = 'Attempt to modify a readonly table'
/** The longest `__index` or `__newindex` chain (Lua's MAXTAGLOOP). */
const CHAIN_LENGTH_MAX = 100

export function modulo(a: number, b: number): number {
  return a - Math.floor(a / b) * b
}

/** C gives 1 where JavaScript gives NaN. V8 is one bit off for some powers of ten. */
export function power(a: number, b: number): number {
  if (a === 1 || (a === -1 && Math.abs(b) === Infinity)) return 1
  return a === 10 && (b | 0) === b ? Number(`1e${b}`) : a ** b
}

const ARITHMETIC = {
  __add: (a: number, b: number) => a + b,
  __sub: (a: number, b: number) => a - b,
  __mul: (a: number, b: number) => a * b,
  __div: (a: number, b: number) => a / b,
  __mod: modulo,
  __pow: power,
  __unm: (a: number) => -a,
}

export function arithmetic(event: keyof typeof ARITHMETIC, a: Value, b: Value): Value {
  const x = toNumber(a)
  const y = toNumber(b)
  if (x !== undefined && y !== undefined) return ARITHMETIC[event](x, y)
  return callBinary(event, a, b, 'perform arithmetic on', x === undefined ? 0 : 1)
}

export function concat(a: Value, b: Value): Value {
  const left = toText(a)
  const right = toText(b)
  if (left !== undefined && right !== undefined) return joined(left, right)
  return callBinary('__concat', a, b, 'concatenate', left === undefined ? 0 : 1)
}

/** `blamed`: the operand that the error names. */
function callBinary(event: string, a: Value, b: Value, action: string, blamed: number): Value {
  const handler = metamethod(a, event) ?? metamethod(b, event)
  if (handler === undefined) failType(action, blamed === 0 ? a : b, blamed)
  return first(callee(handler, -1)(a, b))
}

export function lengthOf(value: Value): number {
  if (value instanceof Table) return value.length()
  return typeof value === 'string' ? value.length : failType('get length of', value, 0)
}

/** Returns undefined unless both values have the same metamethod. */
function compareBy(event: string, a: Value, b: Value): boolean | undefined {
  const handler = metamethod(a, event)
  if (handler === undefined || handler !== metamethod(b, event)) return undefined
  return isTrue(first(callee(handler, -1)(a, b)))
}

/**
 * Counts the cost of a string comparison toward the next interruption check. The run may not have accounted for the
 * string's size yet, if it is a constant or was retained by a library.
 */
function metered(text: string): string {
  step(text.length >> 8)
  return text
}

export function rawEquals(a: Value, b: Value): boolean {
  return typeof a === 'string' ? metered(a) === b : a === b
}

export function equals(a: Value, b: Value): boolean {
  return rawEquals(a, b) || (a instanceof Table && a.metatable !== null && compareBy('__eq', a, b) === true)
}

export function lessThan(a: Value, b: Value): boolean {
  if (typeof a === 'number' && typeof b === 'number') return a < b
  if (typeof a === 'string' && typeof b === 'string') return metered(a) < b
  return compareBy('__lt', a, b) ?? failOrder(a, b)
}

export function lessOrEqual(a: Value, b: Value): boolean {
  if (typeof a === 'string' && typeof b === 'string') return metered(a) <= b
  return compareBy('__le', a, b) ?? !(compareBy('__lt', b, a) ?? failOrder(a, b))
}

function failOrder(a: Value, b: Value): never {
  const [left, right] = [typeOf(a), typeOf(b)]
  // Lua compares only the third letter of the type names, so it mistakes string and thread for the same type.
  fail(`attempt to compare ${left[2] === right[2] ? `two ${left} values` : `${left} with ${right}`}`)
}

export function index(target: Value, key: Value): Value {
  if (target instanceof Table) {
    const value = target.get(key)
    if (value !== undefined || target.metatable === null) return value
  }
  return indexByMetatable(target, key)
}

function indexByMetatable(start: Value, key: Value): Value {
  for (let target = start, hops = 0; hops < CHAIN_LENGTH_MAX; hops++) {
    const handler = metamethod(target, '__index')
    if (handler === undefined)
      return target instanceof Table ? undefined : failType('index', target, hops === 0 ? 0 : -1)
    if (typeof handler === 'function') return first(handler(target, key))
    const value = handler instanceof Table ? handler.get(key) : undefined
    if (value !== undefined) return value
    target = handler
  }
  fail('loop in gettable')
}

export function assign(target: Value, key: Value, value: Value): void {
  if (target instanceof Table && target.metatable === null && !target.isReadonly)
    target.set(checkedKey(key), value)
  else assignByMetatable(target, key, value)
}

function assignByMetatable(start: Value, key: Value, value: Value): void {
  for (let target = start, hops = 0; hops < CHAIN_LENGTH_MAX; hops++) {
    const handler = metamethod(target, '__newindex')
    if (target instanceof Table) {
      if (target.isReadonly) fail(READONLY_TABLE)
      if (target.get(checkedKey(key)) !== undefined || handler === undefined) return target.set(key, value)
    }
    if (handler === undefined) failType('index', target, hops === 0 ? 0 : -1)
    if (typeof handler === 'function') return void handler(target, key, value)
    target = handler
  }
  fail('loop in settable')
}

export function checkedKey(key: Value, report: (message: string) => never = fail): Value {
  if (key === undefined) report('table index is nil')
  return Number.isNaN(key) ? report('table index is NaN') : key
}

/** A field `[key] = value` of a table constructor. */
export function putField(table: Table, key: Value, value: Value): void {
  table.setInHash(checkedKey(key), value)
}

/** Finishes a table constructor with explicit keys. Positional items override them. */
export function endTable(table: Table): Table {
  if (table.hash === null) return table
  step(table.array.length)
  for (let key = table.array.length; key > 0; key--) table.hash.map.delete(key)
  table.extendArray()
  return table
}
