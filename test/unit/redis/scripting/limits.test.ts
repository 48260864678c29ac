/*
 * Tests that every scripting resource is bounded, and that a script that hits a limit leaves the node and its data
 * unchanged.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import { idOf, REFUSED_COUNT_MAX, REFUSED_MS } from '../../../../src/redis/scripting/refused-scripts.ts'
import type { Script } from '../../../../src/redis/scripting/script.ts'
import {
  EVICTABLE_BYTES_MAX,
  EVICTABLE_COUNT_MAX,
  shaOf,
} from '../../../../src/redis/scripting/script-cache.ts'
import { Pause } from '../../../../src/runtime/scheduling/pause.ts'
import { NodeHarness } from '../commands/node-harness.ts'

test('scripts of EVAL are evicted, and loaded scripts stay', () => {
  const harness = new NodeHarness()
  const { cache } = harness.node.state.scripting
  harness.run('SCRIPT', 'LOAD', 'return -1')
  harness.run('EVAL', 'return -2', '0')
  for (let i = 0; i < 4 * EVICTABLE_COUNT_MAX; i++) {
    assert.equal(harness.run('EVAL', `return ${i}`, '0'), `:${i}\r\n`)
    assert.equal(harness.run('EVALSHA', shaOf('return -2'), '0'), ':-2\r\n', 'a script in use stays')
  }
  assert.equal(cache.count, EVICTABLE_COUNT_MAX + 1)
  for (let i = 0; i < 20; i++) harness.run('EVAL', `return ${i} --${'x'.repeat(2 ** 20)}`, '0')
  assert.ok(cache.bytes - cache.catalog.bytes <= EVICTABLE_BYTES_MAX)
  assert.equal(harness.run('EVALSHA', shaOf('return -1'), '0'), ':-1\r\n')
  harness.run('SCRIPT', 'FLUSH')
  assert.deepEqual([cache.count, cache.bytes], [0, 0])
})

test('loading is refused above script-cache-limit, and works again after a flush', () => {
  const harness = new NodeHarness({ 'script-cache-limit': '64kb' })
  const sources = {
    SCRIPT: (i: number) => `return ${i}`,
    FUNCTION: (i: number) => `#!lua name=l${i}\nredis.register_function('f${i}', function() end)`,
  }
  for (const [command, source] of Object.entries(sources)) {
    for (let i = 0; i < 30; i++) harness.run(command, 'LOAD', source(i))
    assert.match(harness.run(command, 'LOAD', source(30)), /^-OOM .*script-cache-limit/)
    harness.run(command, 'FLUSH')
    assert.match(harness.run(command, 'LOAD', source(30)), /^\$/)
  }
})

test('the list of refused scripts drops the oldest', () => {
  const harness = new NodeHarness()
  const { refused } = harness.node.state.scripting
  const script = { kind: 'SCRIPT', name: shaOf('return 0') } as Script
  for (let i = 0; i <= REFUSED_COUNT_MAX; i++)
    refused.add(idOf(script, Args.from('EVAL', 'return 0', '0', String(i))), REFUSED_MS)
  assert.equal(harness.run('EVAL', 'return 0', '0', '0'), ':0\r\n')
  assert.match(harness.run('EVAL', 'return 0', '0', '1'), /^-ERR Script refused/)
  assert.equal(refused.list().length, REFUSED_COUNT_MAX)
})

test('a reply nested 10,000 deep ends in an error at the same depth as in Redis', () => {
  const reply = new NodeHarness().run('EVAL', 'local t = {} for i = 1, 10000 do t = {t} end return t', '0')
  assert.equal(reply, `${'*1\r\n'.repeat(7995)}-ERR reached lua stack limit\r\n`)
})

test('the stack never overflows in the middle of a command', () => {
  const harness = new NodeHarness()
  const script = `
    local done = 0
    local function dive(...) redis.call('hset', KEYS[1], done, 'v') done = done + 1 return 1 + dive(...) end
    local _, error = pcall(dive, unpack({}, 1, tonumber(ARGV[1])))
    return {error, redis.call('hlen', KEYS[1]) - done, #redis.call('hkeys', KEYS[1]) - done, redis.call('del', KEYS[1])}`
  for (let extra = 0; extra <= 300; extra += 7) {
    assert.match(
      harness.run('EVAL', script, '1', 'hash', String(extra)),
      /stack overflow\r\n:0\r\n:0\r\n:1\r\n$/,
    )
  }
})

test('a read-only script that cannot move to a thread is killed at the threshold', () => {
  const harness = new NodeHarness({ 'busy-reply-threshold': '1' })
  assert.match(
    harness.run('EVAL', "while true do redis.call('get', 'k') end", '0'),
    /^-ERR Script killed: .*busy-reply-threshold/,
  )
  assert.equal(harness.run('EVAL', "for i = 1, 2e4 do redis.call('incr', 'k') end return 1", '0'), ':1\r\n')
})

test('the error of an inner command counts once', () => {
  const harness = new NodeHarness()
  for (const script of ["redis.call('get')", "return redis.pcall('get')", "error('own')"])
    harness.run('EVAL', script, '0')
  const info = harness.run('INFO', 'errorstats', 'commandstats')
  for (const line of [
    /errorstat_ERR:count=3\r/,
    /cmdstat_get:.*rejected_calls=2,/,
    /cmdstat_eval:.*failed_calls=3/,
  ])
    assert.match(info, line)
})

test('a pause reports when it is full, and releases its inputs in order until the next pause begins', () => {
  const pause = new Pause()
  const ran: string[] = []
  pause.stage = 'waiting'
  pause.run('data', () => ran.push('first'), pause.bytesMax)
  pause.run('request', () => {
    pause.stage = 'waiting'
  })
  pause.run('data', () => ran.push('last'))
  pause.run('control', () => ran.push('gossip'))
  assert.deepEqual([pause.isFull, pause.overflowCount], [true, 2])
  for (const expected of ['gossip,first', 'gossip,first,last']) {
    pause.stage = 'off'
    pause.release()
    assert.equal(ran.join(), expected)
  }
  assert.equal(pause.bytes, 0)
})
