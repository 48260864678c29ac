// A node enters idle mode after a while without work, and leaves it with the first request.

import assert from 'node:assert/strict'
import test from 'node:test'
import { IdleMode } from '../../../../src/runtime/scheduling/idle-mode.ts'

test('idle mode begins after two seconds without requests and ends with the first one, with one notification each', () => {
  const rest = new IdleMode()
  let endsCount = 0
  rest.onEnd(() => endsCount++)
  for (let nowMs = 5000; nowMs < 7000; nowMs += 100) {
    rest.update(true, nowMs)
    assert.equal(rest.isOn, false)
  }
  rest.update(true, 7000)
  assert.equal(rest.isOn, true)
  rest.end()
  rest.end()
  assert.deepEqual([rest.isOn, endsCount], [false, 1])
  rest.update(true, 7100)
  assert.equal(rest.isOn, false, 'the two seconds begin anew')
})

test('due background steps or mesh activity prevent and end idle mode', () => {
  const rest = new IdleMode()
  let hasWork = true
  rest.mayBegin = () => !hasWork
  for (let nowMs = 0; nowMs <= 5000; nowMs += 100) rest.update(true, nowMs)
  assert.equal(rest.isOn, false)
  hasWork = false
  rest.update(true, 5100)
  assert.equal(rest.isOn, true)
  rest.update(false, 5200)
  assert.equal(rest.isOn, false)
})
