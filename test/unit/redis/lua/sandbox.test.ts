import assert from 'node:assert/strict'
import { test } from 'node:test'
import { generate, RUNTIME } from '../../../../src/redis/lua/compiler/compile.ts'
import { failureOf, LuaError } from '../../../../src/redis/lua/runtime/errors.ts'
import { globals } from '../../../../src/redis/lua/runtime/globals.ts'
import {
  all,
  Coroutine,
  type LuaFunction,
  Table,
  TableCursor,
  type Value,
} from '../../../../src/redis/lua/runtime/values.ts'
import { luaString } from '../../../support/lua-text.ts'
import { Prng } from '../../../support/prng.ts'
import { randomSeeds, seeded } from '../../../support/seeded.ts'
import { randomProgram } from '../../../system/lua/random-programs.ts'
import { textOf } from './standalone-engine.ts'

const JAVASCRIPT_NAMES = [
  'constructor',
  '__proto__',
  'prototype',
  'toString',
  'globalThis',
  'process',
  'eval',
  'require',
]
const BREAKOUTS = [...'"\'`\\\n\r\0\x01{}$;', '*/', '//', '\xe2\x80\xa8', '\\u0022', ...JAVASCRIPT_NAMES]
const OWN_WORDS = new Set([
  ...Object.keys(RUNTIME),
  ...'break const else false for function if let new return this true typeof void while yield'.split(' '),
  ...'constants rest steps stackBytes array push advance key value results KEYS ARGV'.split(' '),
])

function hostileText(prng: Prng): string {
  return Array.from({ length: prng.between(1, 6) }, () => prng.pick(BREAKOUTS)).join('')
}

seeded('generated code has only the identifiers that the generator made', randomSeeds(300), (seed) => {
  const prng = new Prng(seed)
  const source = randomProgram(prng)
    .replace(/\b(?:[nstrofa][0-3]|method|y)\b/g, (name) =>
      prng.chance(0.5) ? name : prng.pick(JAVASCRIPT_NAMES),
    )
    .replace(/'(?:x|a|hello world)'/g, () => luaString(hostileText(prng)))
  const code = generate(source).code.replace(/"(?:[^"\\\n\r]|\\.)*"/g, '0')
  assert.doesNotMatch(code, /["'`\\$]|\/[/*]|[^\n -~]/)
  assert.deepEqual(
    code.match(/\b[a-z_]\w*/gi)!.filter((word) => !OWN_WORDS.has(word) && !/^[vtkies]\d+$/.test(word)),
    [],
  )
})

seeded(
  'script text cannot inject code through strings, keys, errors or chunk names',
  randomSeeds(200),
  (seed) => {
    const text = hostileText(new Prng(seed))
    const literal = luaString(text)
    const name = text.split('\0')[0]!
    assert.equal(textOf(`return ({[${literal}] = ${literal}})[${literal}]`), text)
    assert.equal(
      textOf(`return select(2, pcall(loadstring(${luaString(`({})[${literal}]()`)}, '=' .. ${literal})))`),
      `${name.slice(0, 59)}:1: attempt to call field '${name}' (a nil value)`,
    )
  },
)

/** Collects everything Lua code can reach from `value`, and checks that each item is a Lua value. */
function reach(value: unknown, found: Set<Value>): void {
  if (found.has(value as Value)) return
  found.add(value as Value)
  if (value instanceof Table) {
    reach(value.metatable, found)
    for (const cursor = new TableCursor(value); cursor.advance(); reach(cursor.value, found))
      reach(cursor.key, found)
  } else if (typeof value === 'function') assert.doesNotMatch(String(value), /\[native code\]|^class/)
  else if (typeof value === 'string') assert.doesNotMatch(value, /[^\0-\xff]/)
  else
    assert.ok(
      value === null || value instanceof Coroutine || /undefined|boolean|number/.test(typeof value),
      String(value),
    )
}

function reachableFromGlobals(): Value[] {
  textOf('return 1')
  const found = new Set<Value>()
  reach(globals.table, found)
  return [...found]
}

test('every table that a script finds in the globals is read-only', () => {
  const tables = reachableFromGlobals().filter((value) => value instanceof Table)
  assert.ok(tables.length >= 11)
  assert.ok(tables.every((table) => table.isReadonly))
})

seeded(
  'library functions return and raise only Lua values, whatever their arguments are',
  randomSeeds(60),
  (seed) => {
    const prng = new Prng(seed)
    const functions = reachableFromGlobals().filter(
      (value): value is LuaFunction => typeof value === 'function',
    )
    const scalars = [
      undefined,
      null,
      true,
      0,
      1,
      -1,
      2.5,
      255,
      Number.NaN,
      Infinity,
      '',
      '%s',
      '.',
      '\xb5\xff',
      '{"__proto__":[]}',
    ]
    const argument = (): Value =>
      prng.pick<Value>([
        ...scalars,
        ...JAVASCRIPT_NAMES,
        new Table([1, 'a']),
        new Table(),
        globals.table,
        () => undefined,
      ])
    assert.ok(functions.length > 100)
    for (const called of functions) {
      let values: unknown[]
      try {
        values = all(called(...Array.from({ length: prng.below(4) }, argument)))
      } catch (thrown) {
        const failure = failureOf(thrown)
        assert.ok(failure instanceof LuaError, String(thrown))
        values = [failure.value]
      }
      for (const value of values) reach(value, new Set([globals.table]))
    }
  },
)
