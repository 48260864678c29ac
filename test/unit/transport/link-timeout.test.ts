/* A peer that reads a long frame does not count as silent, and one that sends a long frame does not time out. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { hasCapacityFor, slowestBytesPerMs } from '../../../src/transport/frame.ts'
import { LinkTimeout } from '../../../src/transport/link.ts'

const SILENCE_MS = 3000
const LONG = 100 * 1024 * 1024

test('inactivity is measured from the last received byte, excluding pauses of this process', () => {
  const timeout = new LinkTimeout(1000)
  assert.equal(timeout.hasTimedOut(3999, SILENCE_MS, 0), false)
  assert.equal(timeout.hasTimedOut(4000, SILENCE_MS, 0), true)
  timeout.onPause(500)
  assert.equal(timeout.hasTimedOut(4400, SILENCE_MS, 0), false)
  timeout.lastReceivedAtMs = 4000
  assert.equal(timeout.quietMs(4100), 100)
})

test('the peer may be silent while queued output is sent, and for the timeout after that', () => {
  const timeout = new LinkTimeout(0)
  const takesMs = LONG / slowestBytesPerMs
  assert.equal(timeout.hasTimedOut(SILENCE_MS + takesMs - 1, SILENCE_MS, LONG), false)
  assert.equal(timeout.hasTimedOut(SILENCE_MS + takesMs, SILENCE_MS, LONG), true)
  timeout.onDrained(LONG, 9000)
  assert.equal(timeout.hasTimedOut(11_999, SILENCE_MS, 0), false)
  timeout.onDrained(1000, 11_900)
  assert.equal(
    timeout.hasTimedOut(12_000, SILENCE_MS, 0),
    true,
    'what is short lies in a kernel: nobody has read it',
  )
  assert.equal(timeout.lastReceivedAtMs, 0, 'and nothing was heard')
})

test('a long frame does not time out while its bytes keep arriving', () => {
  const timeout = new LinkTimeout(0)
  timeout.lastReceivedAtMs = 500
  assert.equal(timeout.isReceivingLong(1400, LONG, 1000), true)
  assert.equal(timeout.isReceivingLong(1500, LONG, 1000), false)
  assert.equal(timeout.isReceivingLong(600, 4096, 1000), false)
})

test('the queue accepts frames up to its limit, and one oversized frame if it is still within the limit', () => {
  assert.deepEqual([hasCapacityFor(4, 6, 10), hasCapacityFor(5, 6, 10)], [true, false])
  assert.deepEqual(
    [hasCapacityFor(99, 10, 10), hasCapacityFor(99, 11, 10), hasCapacityFor(1, 99, 10)],
    [true, false, false],
  )
})

test('a long command right after a ping on an idle link does not count against the peer', () => {
  const timeout = new LinkTimeout(0)
  timeout.limitSilence(9000, 300)
  timeout.onPause(3000)
  assert.equal(timeout.quietMs(12_000), 300)
})
