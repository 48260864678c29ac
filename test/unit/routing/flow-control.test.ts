// Tests the per-client limit on forwarded bytes in flight, which adapts to what the other nodes can process in a short
// time.

import assert from 'node:assert/strict'
import test from 'node:test'
import { FlowControl } from '../../../src/routing/forwarding/flow-control.ts'
import { createInternalSession } from '../../../src/session/internal-session.ts'

const KB = 1024

/** A client that always has more to send, 32 KB at a time; each request takes `costMs` at the node that runs it. */
function setup() {
  let nowMs = 0
  let isHeld = false
  const connection = {
    ...createInternalSession().connection,
    hold: () => void (isHeld = true),
    release: () => void (isHeld = false),
  }
  const flow = new FlowControl(
    () => connection,
    () => nowMs,
  )
  const send = (count: number, costMs: number): number => {
    let [sent, most] = [0, 0]
    while (sent < count || flow.bytes > 0) {
      while (sent < count && !isHeld) {
        flow.add(1, 32 * KB)
        sent++
      }
      most = Math.max(most, flow.bytes)
      nowMs += costMs
      flow.remove(1, 32 * KB)
    }
    return most
  }
  return { send, rest: (ms: number) => void (nowMs += ms) }
}

test('a client with cheap requests may have up to 1 MB of them in flight', () => {
  const { send } = setup()
  send(1000, 0.1)
  assert.ok(send(1000, 0.1) > 1000 * KB)
})

test('a client with expensive requests may have only a few in flight, so that other clients do not wait for them', () => {
  const { send } = setup()
  send(100, 6)
  assert.equal(send(100, 6), 160 * KB)
})

test('an idle client restarts with a small window, because the current cost of its requests is unknown', () => {
  const { rest, send } = setup()
  send(1000, 0.1)
  rest(2000)
  assert.ok(send(20, 6) <= 288 * KB)
})

test('short requests are not counted', () => {
  const flow = new FlowControl(
    () => assert.fail('nobody is held'),
    () => 0,
  )
  for (let i = 0; i < 1000; i++) flow.add(1, 4095)
  assert.equal(flow.bytes, 0)
})
