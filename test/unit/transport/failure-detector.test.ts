// Tests the failure detector of one link. Whole failovers are in test/system/simulation/failover/fast-failover.test.ts.

import assert from 'node:assert/strict'
import test from 'node:test'
import { TICK_MS } from '../../../src/runtime/scheduling/timings.ts'
import { FailureDetector } from '../../../src/transport/failure-detector.ts'
import { LinkPings } from '../../../src/transport/link-pings.ts'
import { noPeer } from '../../../src/transport/link-ports.ts'
import { decodeProbe, encodeProbe } from '../../../src/transport/probe-datagram.ts'
import { ROUND_TRIP_MS_MAX, RoundTrip } from '../../../src/transport/round-trip.ts'

function setUp() {
  const settings = { timeoutMs: 400 }
  const probes: number[] = []
  const ports = {
    timeoutMs: () => settings.timeoutMs,
    hasWatchdogFor: () => true,
    shouldWatch: () => true,
    dependsOn: () => true,
    sendProbe: (_peer: unknown, sequence: number) => probes.push(sequence),
    onTimeout() {},
  }
  const detector = new FailureDetector(ports, noPeer, new RoundTrip(), 1000)
  /** When a peer whose link has been silent since time 0 is declared failed, if before the link's own timeout. */
  const failsAtMs = (afterTick: (nowMs: number) => void = () => {}, lateMs = 0): number | undefined => {
    for (let nowMs = 150; nowMs < 2000; nowMs += TICK_MS + lateMs) {
      if (detector.poll(nowMs, 0, lateMs, 0)) return nowMs
      afterTick(nowMs + 1)
    }
    return undefined
  }
  return { detector, failsAtMs, probes, settings }
}

test('a silent peer has failed after five probes', () => {
  const { failsAtMs, probes } = setUp()
  assert.deepEqual([failsAtMs(), probes.length], [400, 5])
})

test('replies to probes keep a peer alive, unless they are replayed or were never requested', () => {
  const failsWith = (pick: (probes: number[]) => number) => {
    const { detector, failsAtMs, probes } = setUp()
    return failsAtMs((nowMs) => detector.onProbeReply(nowMs, pick(probes)))
  }
  assert.equal(
    failsWith((probes) => probes.at(-1)!),
    undefined,
  )
  assert.equal(
    failsWith((probes) => probes[0]!),
    600,
  )
  assert.equal(
    failsWith((probes) => probes.at(-1)! + 1),
    400,
  )
})

test('a node whose own ticks are late declares no peer failed', () => {
  assert.equal(setUp().failsAtMs(undefined, TICK_MS), undefined)
})

test('a grace period is honored after the timeout was lowered', () => {
  const { detector, failsAtMs, settings } = setUp()
  settings.timeoutMs = 1500
  assert.deepEqual(detector.onPing(0), [1500, true])
  settings.timeoutMs = 300
  assert.equal(failsAtMs(), 1500)
})

test('a grace period counts from the ping, allows for clock drift, and is limited', () => {
  const pings = new LinkPings()
  pings.onSent(1000)
  pings.onReply(1900, 400)
  assert.equal(pings.graceUntilMs, 1384)
  pings.onSent(2000)
  pings.onReply(2001, 2 ** 31)
  assert.equal(pings.graceUntilMs, 3920)
})

test('the round-trip estimate follows RFC 6298, up to a limit', () => {
  const roundTrip = new RoundTrip()
  roundTrip.add(80)
  roundTrip.add(160)
  assert.deepEqual([roundTrip.smoothedMs, roundTrip.variationMs, roundTrip.timeoutMs], [90, 50, 290])
  roundTrip.add(1e9)
  assert.equal(roundTrip.timeoutMs, 3 * 160, 'one outlier has a limited effect')
  roundTrip.add(1e9)
  assert.equal(roundTrip.timeoutMs, ROUND_TRIP_MS_MAX)
})

test('truncated probes and invalid sequence numbers are rejected', () => {
  const probe = { isReply: true, sequence: 2 ** 41, senderId: 'a'.repeat(40), receiverId: 'b'.repeat(40) }
  const bytes = encodeProbe(probe)
  assert.deepEqual(decodeProbe(bytes), probe)
  for (let length = 0; length < bytes.length; length++)
    assert.equal(decodeProbe(bytes.subarray(0, length)), undefined)
  assert.equal(decodeProbe(encodeProbe({ ...probe, sequence: Number.NaN })), undefined)
})
