// Tests the per-client limit on forwarded bytes in flight, which adapts to what the other nodes can process in a short
// time.

import assert from 'node:assert/strict'
import test from 'node:test'
import { FlowControl } from '../../../../src/mesh/routing/forwarding/flow-control.ts'
import { createInternalSession } from '../../../../src/redis/session/internal-session.ts'

const KB = 1024
const ROUND_TRIP_MS = 80

/** A client that always has more to send, 32 KB at a time; each request takes `costMs` at the node that runs it. */
function setup() {
  let nowMs = 0
  let isHeld = false
  const connection = {
    ...createInternalSession().connection,
    hold: () => void (isHeld = true),
    release: () => void (isHeld = false),
  }
  const flow = new FlowControl({
    connectionOf: () => connection,
    monotonicMs: () => nowMs,
    distanceMs: (peerId) => (peerId === 'distant' ? ROUND_TRIP_MS : 0),
  })
  const send = (count: number, costMs: number): number => {
    let [sent, most] = [0, 0]
    while (sent < count || flow.bytes > 0) {
      while (sent < count && !isHeld) {
        flow.add('nearby', 1, 32 * KB)
        sent++
      }
      most = Math.max(most, flow.bytes)
      nowMs += costMs
      flow.remove(1, 32 * KB)
    }
    return most
  }
  /** The client itself keeps at most `depth` requests in flight. */
  const sendFar = (count: number, costMs: number, depth = count) => {
    const startMs = nowMs
    const replyTimesMs: number[] = []
    let [sent, peakBytes] = [0, 0]
    while (sent < count || flow.bytes > 0) {
      for (; sent < count && !isHeld && replyTimesMs.length < depth; sent++) {
        flow.add('distant', 1, 32 * KB)
        replyTimesMs.push(Math.max(nowMs + ROUND_TRIP_MS, replyTimesMs.at(-1) ?? 0) + costMs)
      }
      peakBytes = Math.max(peakBytes, flow.bytes)
      nowMs = replyTimesMs.shift()!
      flow.remove(1, 32 * KB)
    }
    return { peakBytes, roundTrips: Math.floor((nowMs - startMs) / ROUND_TRIP_MS) }
  }
  return { send, sendFar, rest: (ms: number) => void (nowMs += ms) }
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
  const flow = new FlowControl({
    connectionOf: () => assert.fail('nobody is held'),
    monotonicMs: () => 0,
    distanceMs: () => 0,
  })
  for (let i = 0; i < 1000; i++) flow.add('nearby', 1, 4095)
  assert.equal(flow.bytes, 0)
})

test('the window for a distant node opens until 3 MB take one round trip, but stays within 4 MiB', () => {
  const { sendFar } = setup()
  assert.ok(sendFar(2000, 0.1).peakBytes <= 4096 * KB)
  assert.equal(sendFar(100, 0.1).roundTrips, 1)
})

test('light traffic and short pauses do not close the window for a distant node', () => {
  const { rest, sendFar } = setup()
  sendFar(2000, 0.1)
  sendFar(100, 0.1, 2)
  rest(10_000)
  assert.equal(sendFar(100, 0.1).roundTrips, 1)
})

test('light traffic does not open the window for a distant node, and a long pause resets it', () => {
  const { rest, sendFar } = setup()
  sendFar(2000, 0.1)
  rest(61_000)
  sendFar(100, 0.1, 1)
  assert.equal(sendFar(100, 25).peakBytes, 1056 * KB)
})

test('on a long link with little bandwidth, only about two round trips of requests are in flight', () => {
  const { sendFar } = setup()
  sendFar(2000, 0.1)
  sendFar(300, 25)
  assert.ok(sendFar(100, 25).peakBytes <= 288 * KB)
})

test('requests to a distant node do not open the window for nearby ones', () => {
  const { send, sendFar } = setup()
  sendFar(2000, 0.1)
  assert.ok(send(20, 6) <= 288 * KB)
})
