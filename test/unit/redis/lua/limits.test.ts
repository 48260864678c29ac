import assert from 'node:assert/strict'
import { test } from 'node:test'
import { scriptEngine } from '../../../../src/redis/lua/index.ts'
import { lines } from '../../../support/lua-text.ts'
import { ENDLESS, RECURSIONS } from './hostile-scripts.ts'
import { textOf } from './standalone-engine.ts'

test('the host can abort any runaway script, and the next script starts clean', () => {
  for (const script of ENDLESS) {
    let ticks = 0
    // Only one tick returns this error, so a script that caught it would fail with the other message.
    const interruption = () => (++ticks < 20 ? undefined : ticks === 20 ? 'ERR killed' : 'ERR caught')
    assert.match(textOf(script, { interruption }), /^ERR killed/, script)
    assert.equal(textOf('return type(coroutine.running())'), 'nil', script)
  }
})

test('infinite recursion always ends in a stack overflow', () => {
  for (const script of RECURSIONS) assert.match(textOf(script), /stack overflow/, script)
})

test('string operations are charged steps in proportion to length', () => {
  const text = '1'.repeat(2 ** 20)
  const operations = lines`
    a == b
    a < b
    a <= b
    rawequal(a, b)
    keyed[b]
    a .. 1
    tonumber(a)
    a:find('x')
    a:find('%a')
    ('x'):find(a)
    a:upper()
    cjson.encode(a)
    cjson.decode(a)
  `
  for (const operation of operations) {
    let ticks = 0
    const script = `local a, b = '${text}1', '${text}2' local keyed = {[a] = 1} for i = 1, 12 do local _ = ${operation} end return 1`
    assert.equal(textOf(script, { interruption: () => void ticks++ }), '1', operation)
    assert.ok(ticks >= 3, `${operation}: ${ticks} ticks`)
  }
})

test('the stack never overflows inside a command', () => {
  const descend = (frames: number): number => (frames === 0 ? 0 : descend(frames - 1) + 1)
  const scripts = lines`
    local function f() redis.call('ping') f() end f()
    local function f(...) redis.call('ping') f(...) end f(unpack({}, 1, 3000))
    local function f() redis.call('ping') coroutine.wrap(f)() end f()
    local function f() pcall(f) redis.call('ping') end f()
  `
  for (const script of scripts) {
    let [begun, ended] = [0, 0]
    const call = (): number => {
      begun++
      descend(500)
      ended++
      return 0
    }
    textOf(script, { call })
    assert.ok(begun > 0, script)
    assert.equal(ended, begun, script)
  }
})

test('a run is reproducible from the PRNG state alone', () => {
  const script = `local seen = {tostring({}), tostring(type), math.random(), collectgarbage('count'), cjson.encode(math.pi)}
    for _, value in pairs({[{}] = 1, [type] = 2, a = 3}) do seen[#seen + 1] = value end
    cjson.encode_number_precision(3)
    return table.concat(seen, ' ')`
  const first = textOf(script)
  const state = scriptEngine.randomStateOfLastRun()
  assert.notEqual(textOf(script), first)
  textOf('return tostring(pairs):rep(1e4)')
  scriptEngine.setRandomState(state)
  assert.equal(textOf(script), first)
})
