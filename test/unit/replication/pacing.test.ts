// Tests the pacing of slot imports, which slow down under client load and speed up again afterwards.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Pacing } from '../../../src/replication/rebalance/importing-slots.ts'

/** The pause after `count` replies that each took `tookMs`. */
function pauseAfter(pace: Pacing, tookMs: number, count: number, isServing = true): number[] {
  return Array.from({ length: count }, () => pace.onReply(tookMs, 1000, isServing))
}

test('at minimum reply latency, the next request is sent immediately', () => {
  assert.deepEqual(new Set(pauseAfter(new Pacing(), 2, 100)), new Set([0]))
})

test('streams back off progressively while client load slows replies, but never stop', () => {
  const pace = new Pacing()
  pauseAfter(pace, 1, 10)
  const rests = pauseAfter(pace, 20, 40)
  for (let at = 8; at < 20; at++) assert.ok(rests[at]! > rests[at - 1]!, `rest ${at}`)
  assert.ok(rests.at(-1)! < 1000, `${rests.at(-1)}`)
  assert.ok(pace.share > 0)
})

test('once replies are fast again the pauses end', () => {
  const pace = new Pacing()
  pauseAfter(pace, 1, 10)
  pauseAfter(pace, 20, 40)
  assert.equal(pauseAfter(pace, 1, 60).at(-1), 0)
})

test('a source without clients is never throttled, however slow its replies are', () => {
  const pace = new Pacing()
  pauseAfter(pace, 1, 10)
  assert.deepEqual(new Set(pauseAfter(pace, 50, 40, false)), new Set([0]))
})

test('a permanently slower network is not mistaken for client load forever', () => {
  const pace = new Pacing()
  pauseAfter(pace, 1, 10)
  assert.equal(pauseAfter(pace, 30, 4000).at(-1), 0)
})

test('a reply with a large value is not mistaken for client load', () => {
  const pace = new Pacing()
  pauseAfter(pace, 1, 10)
  assert.equal(pace.onReply(3000, 72 * 2 ** 20, true), 0)
})

test('an overloaded node is retried within a second', () => {
  const pace = new Pacing()
  pauseAfter(pace, 1, 10)
  assert.equal(pauseAfter(pace, 5000, 40).at(-1), 1000)
})
