// The speed of importing slots while clients are served: it slows down and recovers.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Pacing } from '../../src/replication/rebalance/importing-slots.ts'

/** The pause after `count` replies that took this long. */
function restsOf(pace: Pacing, tookMs: number, count: number, isServing = true): number[] {
  return Array.from({ length: count }, () => pace.onAnswer(tookMs, 1000, isServing))
}

test('while replies come at the minimum latency, the next request follows at once', () => {
  assert.deepEqual(new Set(restsOf(new Pacing(), 2, 100)), new Set([0]))
})

test('while clients make replies slower, streams pause longer and longer, but never stop', () => {
  const pace = new Pacing()
  restsOf(pace, 1, 10)
  const rests = restsOf(pace, 20, 40)
  for (let at = 8; at < 20; at++) assert.ok(rests[at]! > rests[at - 1]!, `rest ${at}`)
  assert.ok(rests.at(-1)! < 1000, `${rests.at(-1)}`)
  assert.ok(pace.share > 0)
})

test('once replies are fast again the pauses end', () => {
  const pace = new Pacing()
  restsOf(pace, 1, 10)
  restsOf(pace, 20, 40)
  assert.equal(restsOf(pace, 1, 60).at(-1), 0)
})

test('a source without clients is never throttled, however slow its replies are', () => {
  const pace = new Pacing()
  restsOf(pace, 1, 10)
  assert.deepEqual(new Set(restsOf(pace, 50, 40, false)), new Set([0]))
})

test('a permanently slower network is not mistaken for client load for ever', () => {
  const pace = new Pacing()
  restsOf(pace, 1, 10)
  assert.equal(restsOf(pace, 30, 4000).at(-1), 0)
})

test('a reply with a long value is not mistaken for client load', () => {
  const pace = new Pacing()
  restsOf(pace, 1, 10)
  assert.equal(pace.onAnswer(3000, 72 * 2 ** 20, true), 0)
})

test('an overloaded node is asked again after at most a second', () => {
  const pace = new Pacing()
  restsOf(pace, 1, 10)
  assert.equal(restsOf(pace, 5000, 40).at(-1), 1000)
})
