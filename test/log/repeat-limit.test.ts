// Tests rate limiting of repeated log messages.

import assert from 'node:assert/strict'
import test from 'node:test'
import { AGAIN_MS, KINDS_MAX, RepeatLimit } from '../../src/log/repeat-limit.ts'

test('a repeated message is logged once per ten minutes, and a different one immediately', () => {
  const seldom = new RepeatLimit()
  assert.ok(seldom.noteIfDue('a', 0))
  assert.ok(!seldom.noteIfDue('a', AGAIN_MS - 1))
  assert.ok(seldom.noteIfDue('b', 1))
  assert.ok(seldom.noteIfDue('a', AGAIN_MS))
})

test('when the message table is full, new messages are suppressed until an entry expires', () => {
  const seldom = new RepeatLimit()
  for (let i = 0; i < KINDS_MAX; i++) assert.ok(seldom.noteIfDue(`host ${i}`, i))
  assert.ok(!seldom.noteIfDue('one more', KINDS_MAX))
  assert.equal(seldom.count, KINDS_MAX)
  assert.ok(seldom.noteIfDue('one more', AGAIN_MS + KINDS_MAX))
  assert.equal(seldom.count, 1)
})
