/*
 * Tests when a script moves to the worker thread, using a clock that only the script advances, and the cost of handoffs
 * between the threads.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { MessageChannel } from 'node:worker_threads'
import { CHANNEL_BYTES, MAIN, ScriptChannel, WORKER } from '../../../../src/process/script-thread/channel.ts'
import { NodeHarness } from '../commands/node-harness.ts'

const CALLS = "while true do redis.call('incr', 'n') end"
const US_PER_CALL = 20
const US_PER_READING = 20

/** Rounded down to 50 ms. */
function msUntilMove(script: string, settings = {}, hasTooManyEffects = false): number {
  const harness = new NodeHarness(settings)
  const { ports, scripting, statistics } = harness.node.state
  let readings = 0
  const monotonicUs = (): number => US_PER_CALL * statistics.commandsProcessed + US_PER_READING * ++readings
  Object.assign(ports, { monotonicUs })
  Object.assign(ports.lua, { thread: { start() {} } })
  Object.assign(scripting, { peers: hasTooManyEffects ? { rollback: { hasTooManyEffects } } : null })
  harness.session.maySuspend = true
  harness.run('EVAL', script, '0')
  return Math.floor(scripting.long!.elapsedMs / 50) * 50
}

test('on a standalone node, a script that keeps calling commands stays on the main thread for 3 s', () => {
  assert.equal(msUntilMove(CALLS), 3000)
})

test('a script that stops calling commands stays only for the time credited for its earlier calls', () => {
  assert.equal(msUntilMove("redis.call('incr', 'n') while true do end"), 100)
  assert.equal(msUntilMove("for i = 1, 2000 do redis.call('incr', 'n') end while true do end"), 300)
})

test('command calls postpone neither -BUSY nor the rollback of a script that has written too much', () => {
  assert.equal(msUntilMove(CALLS, { 'busy-reply-threshold': '200' }), 200)
  assert.equal(msUntilMove(CALLS, {}, true), 100)
})

test('a side of the channel seldom spins while the other side cannot run', (t) => {
  const channel = new ScriptChannel(MAIN, new SharedArrayBuffer(CHANNEL_BYTES), new MessageChannel().port1)
  const { load } = Atomics
  let looks = 0
  t.after(() => Object.assign(Atomics, { load }))
  Object.assign(Atomics, {
    load: () => {
      looks++
      return WORKER
    },
  })
  const looksOf = (waits: number): number => {
    looks = 0
    for (let i = 0; i < waits; i++) channel.waitForTurn(0)
    return looks
  }
  assert.ok(looksOf(1024) < 20_000)
  assert.ok(looksOf(1) > 1000, 'it tries again, because a core may be free by now')
})
