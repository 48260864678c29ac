/**
 * The Lua 5.1 base library, as exposed by Redis. All functions are deterministic, so a run can be replayed. `step` and
 * `charge` count work and allocated bytes against the script's limits.
 */
import { compile } from '../compiler/compile.ts'
import { TOKENS_MAX } from '../compiler/lexer.ts'
import {
  failArgument,
  functionAt,
  intAt,
  type Members,
  optionAt,
  STACK_VALUES_MAX,
  tableAt,
  textAt,
  valueAt,
  writable,
} from '../runtime/arguments.ts'
import { callFromNative, caught, yielding } from '../runtime/calls.ts'
import { fail, LuaError, raise } from '../runtime/errors.ts'
import { charge, meter, step } from '../runtime/limits.ts'
import { next, nextIndex } from '../runtime/loops.ts'
import { checkedKey, index, rawEquals } from '../runtime/operations.ts'
import { callLevels, prefixOf } from '../runtime/positions.ts'
import { joined, StringBuilder, toNumber, toText, truncateAtNul } from '../runtime/strings.ts'
import {
  all,
  first,
  isTrue,
  JSON_NULL,
  metamethod,
  metatableOf,
  type Results,
  Table,
  typeOf,
  type Value,
} from '../runtime/values.ts'

/** Upper bound on compiler memory per source byte, up to the token limit. */
const COMPILE_BYTES = 200
const STEPS_PER_LEVEL = 50
/** Lua passes the error of a handler to the same handler, until its C stack is full. */
const HANDLER_CALLS_MAX = 200
const CHUNK_NAME_LENGTH_MAX = 1024
/** What `collectgarbage` returns for each option. None of them affects V8's collector. */
const GC_OPTIONS = new Map<string, Value>(
  Object.entries({ stop: 0, restart: 0, collect: 0, step: true, setpause: 200, setstepmul: 200 }),
)

/** Deterministic fake addresses: objects are numbered in the order in which a run prints them. */
let addresses = { run: 0, count: 0, of: new WeakMap<object, number>() }

function addressOf(object: object): string {
  if (addresses.run !== meter.run) addresses = { run: meter.run, count: 0, of: new WeakMap() }
  if (!addresses.of.has(object)) addresses.of.set(object, ++addresses.count)
  return `0x${(0x7f0000000000 + 64 * addresses.of.get(object)!).toString(16)}`
}

/** `tostring` without metamethods. */
export function describe(value: Value): string {
  if (value === JSON_NULL) return 'userdata: (nil)'
  if (typeof value === 'object' || typeof value === 'function') return `${typeOf(value)}: ${addressOf(value)}`
  return toText(value) ?? String(value ?? 'nil')
}

function tonumber(...args: Value[]): Value {
  const base = args.length === 1 ? 10 : intAt(args, 1, 10)
  if (base === 10) return toNumber(valueAt(args, 0))
  const text = truncateAtNul(textAt(args, 0))
  if (base < 2 || base > 36) failArgument(1, 'base out of range')
  const [, sign, written] = /^[\t-\r ]*([+-]?)([\da-z]+)[\t-\r ]*$/i.exec(text) ?? []
  if (written === undefined) return undefined
  let value = 0n
  for (const char of base === 16 ? written.replace(/^0x(?=.)/i, '') : written) {
    const digit = Number.parseInt(char, base)
    step(1)
    if (Number.isNaN(digit)) return undefined
    if (value < 2n ** 64n) value = value * BigInt(base) + BigInt(digit)
  }
  // Like strtoul, the result is unsigned and saturates at 64 bits.
  return value >= 2n ** 64n ? 2 ** 64 : Number(BigInt.asUintN(64, sign === '-' ? -value : value))
}

function error(...args: Value[]): never {
  const level = intAt(args, 1, 1)
  const levels = callLevels(level)
  step(STEPS_PER_LEVEL * levels.length)
  const text = level > 0 ? toText(args[0]) : undefined
  throw new LuaError(text === undefined ? args[0] : joined(prefixOf(levels[level - 1]), text), levels)
}

/**
 * As in Redis, converts an error table to its message, which pre-7.0 scripts expect. Also reproduces two quirks: any
 * other table is followed by its `err` field, and with no arguments the value `true` is called.
 */
function pcall(...args: Value[]): Results {
  try {
    return [true, ...all(callFromNative(args.length === 0 || args.shift(), ...args))]
  } catch (thrown) {
    const value = caught(thrown)
    if (!(value instanceof Table)) return [false, value]
    const text = callFromNative(index, value, 'err') as Value
    return toText(text) === undefined ? [false, value, text] : [false, text]
  }
}

function xpcall(...args: Value[]): Results {
  const handler = valueAt(args, 1)
  try {
    return [true, ...all(callFromNative(args[0]))]
  } catch (thrown) {
    let value = caught(thrown)
    for (let count = 0; count < HANDLER_CALLS_MAX && typeof handler === 'function'; count++) {
      try {
        return [false, first(callFromNative(handler, value))]
      } catch (handlerError) {
        value = caught(handlerError)
      }
    }
    return [false, 'error in error handling']
  }
}

function select(...args: Value[]): Results {
  if (typeof args[0] === 'string' && args[0].startsWith('#')) return args.length - 1
  const wanted = intAt(args, 0)
  const start = wanted < 0 ? args.length + wanted : wanted
  return start >= 1 ? args.slice(start) : failArgument(0, 'index out of range')
}

function unpack(...args: Value[]): Results {
  const table = tableAt(args, 0)
  const start = intAt(args, 1, 1)
  const end = intAt(args, 2, table.length())
  if (end - start + 1 + args.length > STACK_VALUES_MAX) fail('too many results to unpack')
  const values: Value[] = []
  for (let key = start; key <= end; key++) values.push(table.get(key))
  step(values.length)
  return values
}

function setmetatable(...args: Value[]): Value {
  const table = tableAt(args, 0)
  const metatable = args[1]
  if (args.length < 2 || !(metatable === undefined || metatable instanceof Table))
    failArgument(1, 'nil or table expected')
  if (metamethod(table, '__metatable') !== undefined) fail('cannot change a protected metatable')
  writable(table).metatable = metatable ?? null
  return table
}

function rawset(...args: Value[]): Value {
  const [table, key, value] = [tableAt(args, 0), valueAt(args, 1), valueAt(args, 2)]
  writable(table).set(checkedKey(key, raise), value)
  return table
}

function loadChunk(source: string, name: string): Results {
  charge(2 * source.length + COMPILE_BYTES * Math.min(source.length + 100, TOKENS_MAX))
  const chunk = compile(
    source,
    truncateAtNul(name.slice(0, CHUNK_NAME_LENGTH_MAX)),
    undefined,
    yielding.lastRun === meter.run,
  )
  return typeof chunk === 'string' ? [undefined, chunk] : chunk
}

function load(...args: Value[]): Results {
  const name = textAt(args, 1, '=(load)')
  const reader = functionAt(args, 0)
  const source = new StringBuilder()
  try {
    for (
      let chunk = first(callFromNative(reader));
      chunk !== undefined && chunk !== '';
      chunk = first(callFromNative(reader))
    ) {
      source.add(toText(chunk) ?? fail('reader function must return a string'))
    }
  } catch (thrown) {
    return [undefined, caught(thrown)]
  }
  return loadChunk(source.text(), name)
}

/** Counts only this run's large allocations, because the real heap size would differ on replay. */
const kilobytes = (): number => 32 + meter.chargedBytes / 1024

export const baseLibrary: Members = {
  _VERSION: 'Lua 5.1',
  error,
  load,
  next,
  pcall,
  rawset,
  select,
  setmetatable,
  tonumber,
  unpack,
  xpcall,
  assert: (...args) =>
    isTrue(valueAt(args, 0)) ? args : fail(truncateAtNul(textAt(args, 1, 'assertion failed!'))),
  collectgarbage: (...args) =>
    GC_OPTIONS.get(optionAt(args, 0, ['count', ...GC_OPTIONS.keys()], 'collect')) ?? kilobytes(),
  gcinfo: () => Math.floor(kilobytes()),
  getmetatable: (...args) => metamethod(valueAt(args, 0), '__metatable') ?? metatableOf(args[0]) ?? undefined,
  ipairs: (...args) => [nextIndex, tableAt(args, 0), 0],
  loadstring: (...args) => loadChunk(textAt(args, 0), textAt(args, 1, textAt(args, 0))),
  pairs: (...args) => [next, tableAt(args, 0), undefined],
  rawequal: (...args) => rawEquals(valueAt(args, 0), valueAt(args, 1)),
  rawget: (...args) => tableAt(args, 0).get(valueAt(args, 1)),
  tostring: (...args) => {
    const handler = metamethod(valueAt(args, 0), '__tostring')
    return handler === undefined ? describe(args[0]) : first(callFromNative(handler, args[0]))
  },
  type: (...args) => typeOf(valueAt(args, 0)),
}
