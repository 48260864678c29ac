// The clock for timeouts of clients: it does not count time in which no peer could reply.

import assert from 'node:assert/strict'
import test from 'node:test'
import { PausableClock } from '../../../src/transport/pausable-clock.ts'

class Time {
  nowMs = 1000
  readonly clock = new PausableClock(() => this.nowMs)

  pass(ms: number, isAnyBusy = false): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs += 50
      this.clock.onTick(this.nowMs, 0, isAnyBusy)
    }
  }
}

test('the clock runs normally while all peers reply', () => {
  const time = new Time()
  const fromMs = time.clock.nowMs()
  time.pass(5000)
  assert.equal(time.clock.nowMs() - fromMs, 5000)
})

test('the clock stops while a peer is busy, and continues afterwards', () => {
  const time = new Time()
  const fromMs = time.clock.nowMs()
  time.pass(1000)
  time.pass(20_000, true)
  assert.equal(time.clock.nowMs() - fromMs, 1050)
  time.pass(2000)
  assert.equal(time.clock.nowMs() - fromMs, 3000)
})

test('a pause of the local process does not count, nor does the time to read the resulting backlog', () => {
  const time = new Time()
  time.pass(1000)
  const fromMs = time.clock.nowMs()
  time.nowMs += 30_000
  time.clock.onTick(time.nowMs, 30_000, false)
  const pausedMs = time.clock.nowMs() - fromMs
  assert.ok(pausedMs <= 250, `${pausedMs}`)
  time.pass(200)
  assert.equal(time.clock.nowMs() - fromMs, pausedMs)
  time.pass(1000)
  assert.ok(time.clock.nowMs() - fromMs < pausedMs + 1000)
})

test('the clock never goes back, whichever peers are busy', () => {
  const time = new Time()
  let lastMs = time.clock.nowMs()
  for (let step = 0; step < 1000; step++) {
    time.pass(50 * (1 + (step % 3)), step % 7 < 3)
    time.nowMs += step % 49
    const nowMs = time.clock.nowMs()
    assert.ok(nowMs >= lastMs, `step ${step}: ${nowMs} after ${lastMs}`)
    lastMs = nowMs
  }
})
