// Tests rate limiting of repeated log messages.

import assert from 'node:assert/strict'
import test from 'node:test'
import { KINDS_MAX, REPEAT_INTERVAL_MS, RepeatLimit } from '../../../../src/runtime/log/repeat-limit.ts'

test('a repeated message is logged once per ten minutes, and a different one immediately', () => {
  const seldom = new RepeatLimit()
  assert.ok(seldom.shouldLog('a', 0))
  assert.ok(!seldom.shouldLog('a', REPEAT_INTERVAL_MS - 1))
  assert.ok(seldom.shouldLog('b', 1))
  assert.ok(seldom.shouldLog('a', REPEAT_INTERVAL_MS))
})

test('when the message table is full, new messages are suppressed until an entry expires', () => {
  const seldom = new RepeatLimit()
  for (let i = 0; i < KINDS_MAX; i++) assert.ok(seldom.shouldLog(`host ${i}`, i))
  assert.ok(!seldom.shouldLog('one more', KINDS_MAX))
  assert.equal(seldom.count, KINDS_MAX)
  assert.ok(seldom.shouldLog('one more', REPEAT_INTERVAL_MS + KINDS_MAX))
  assert.equal(seldom.count, 1)
})
