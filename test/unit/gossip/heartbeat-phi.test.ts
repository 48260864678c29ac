/* The phi accrual detector against values computed by hand, and the sender that uses it. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { HeartbeatSender } from '../../../gossip/heartbeats/heartbeat-sender.ts'
import {
  GapHistory,
  PHI_DEFAULTS,
  PhiDetector,
  phi,
  validatePhiConfig,
} from '../../../gossip/heartbeats/phi.ts'

function near(actual: number, expected: number, within: number): void {
  assert.ok(Math.abs(actual - expected) <= within, `${actual} is not ${expected}`)
}

test('phi is the negative logarithm of the probability of a later heartbeat: one half, 16 %, 2.3 %', () => {
  // elapsed = mean: y = 0, e = 1, p = 1/2.
  near(phi(1000, 1000, 100), 0.30103, 1e-5)
  // One deviation late: y = 1, e = exp(-1.668166) = 0.188593, p = e / (1 + e) = 0.158669.
  near(phi(1100, 1000, 100), 0.79951, 1e-5)
  // Two late: y = 2, e = exp(-3.759728) = 0.023290, p = 0.022760.
  near(phi(1200, 1000, 100), 1.64283, 1e-5)
  // One early: p = 1 - 0.158669.
  near(phi(900, 1000, 100), 0.07503, 1e-5)
})

test('phi grows with time since the last heartbeat, and is continuous across its branches', () => {
  near(phi(0, 4000, 100), 0, 1e-12)
  near(phi(1000.0001, 1000, 100), phi(999.9999, 1000, 100), 1e-5)
  let last = 0
  for (let elapsedMs = 0; elapsedMs < 3000; elapsedMs += 10) {
    const now = phi(elapsedMs, 1000, 100)
    assert.ok(now >= last)
    last = now
  }
  assert.equal(phi(1e9, 1000, 100), Number.POSITIVE_INFINITY)
})

test('the history computes mean and deviation over the most recent intervals only', () => {
  const history = new GapHistory(8)
  for (const gapMs of [1e6, 5e5, 2, 4, 4, 4, 5, 5, 7, 9]) history.add(gapMs)
  assert.equal(history.count, 8)
  assert.equal(history.meanMs, 5)
  assert.equal(history.stdDeviationMs, 2)
})

test('defaults match Akka: threshold 8, 1000 samples, 100 ms minimum deviation, 3 s pause, 1 s initial estimate', () => {
  assert.deepEqual(PHI_DEFAULTS, {
    threshold: 8,
    samplesCountMax: 1000,
    stdDeviationMsMin: 100,
    acceptablePauseMs: 3000,
    firstEstimateMs: 1000,
  })
})

test('before the first interval the estimate is used: mean 1 s, deviation a quarter of it, and the pause', () => {
  const detector = new PhiDetector()
  assert.equal(detector.phi(123_456), 0)
  detector.onBeat(0)
  assert.equal(detector.samplesCount, 0)
  near(detector.phi(4000), 0.30103, 1e-5)
  near(detector.phi(4250), 0.79951, 1e-5)
  // Phi 8: p = 1e-8, e nearly the same, y (1.5976 + 0.070566 y^2) = 18.42, y = 5.226.
  assert.equal(detector.isAvailable(4000 + 5.22 * 250), true)
  assert.equal(detector.isAvailable(4000 + 5.23 * 250), false)
})

test('regular heartbeats hit the minimum deviation: the peer is unavailable after 4.5 s of silence', () => {
  const detector = new PhiDetector()
  for (let beat = 0; beat <= 1500; beat++) detector.onBeat(beat * 1000)
  assert.equal(detector.samplesCount, 1000)
  near(detector.phi(1_500_000 + 4100), 0.79951, 1e-5)
  assert.equal(detector.isAvailable(1_500_000 + 4000 + 522), true)
  assert.equal(detector.isAvailable(1_500_000 + 4000 + 523), false)
})

test('irregular heartbeats allow a longer silence', () => {
  const detector = new PhiDetector()
  let nowMs = 0
  detector.onBeat(nowMs)
  for (let beat = 0; beat < 500; beat++) {
    nowMs += beat % 2 === 0 ? 500 : 1500
    detector.onBeat(nowMs)
  }
  // Mean 1000, deviation 500.
  near(detector.phi(nowMs + 4500), 0.79951, 1e-5)
  assert.equal(detector.isAvailable(nowMs + 4000 + 5.2 * 500), true)
})

test('the interval caused by a failure is not added to the history', () => {
  const detector = new PhiDetector()
  for (let beat = 0; beat <= 10; beat++) detector.onBeat(beat * 1000)
  detector.onBeat(600_000)
  assert.equal(detector.samplesCount, 10)
  assert.equal(detector.isAvailable(600_000 + 4000 + 523), false)
})

test('a missing first heartbeat is detected, and a late one is not added to the history', () => {
  const detector = new PhiDetector()
  detector.expect(1000)
  detector.expect(9000)
  assert.equal(detector.isAvailable(1000 + 5300), true)
  assert.equal(detector.isAvailable(1000 + 5310), false)
  detector.onBeat(8000)
  assert.equal(detector.samplesCount, 0)
  assert.equal(detector.isAvailable(9000), true)
})

test('an invalid detector configuration is refused with an error', () => {
  assert.equal(validatePhiConfig(PHI_DEFAULTS), undefined)
  assert.match(validatePhiConfig({ ...PHI_DEFAULTS, threshold: 0 })!, /threshold/)
  assert.match(validatePhiConfig({ ...PHI_DEFAULTS, samplesCountMax: 0.5 })!, /samplesCountMax/)
  assert.match(validatePhiConfig({ ...PHI_DEFAULTS, stdDeviationMsMin: 0 })!, /stdDeviationMsMin/)
  assert.match(validatePhiConfig({ ...PHI_DEFAULTS, acceptablePauseMs: -1 })!, /acceptablePauseMs/)
  assert.match(validatePhiConfig({ ...PHI_DEFAULTS, firstEstimateMs: Number.NaN })!, /firstEstimateMs/)
  assert.throws(() => new PhiDetector({ ...PHI_DEFAULTS, threshold: -1 }), /threshold/)
})

function senderOf() {
  const reported: string[] = []
  const requests: string[] = []
  const sender = new HeartbeatSender({
    requestBeat: (id, sequence) => requests.push(`${id} ${sequence}`),
    onUnavailable: (id) => reported.push(`${id} unavailable`),
    onAvailable: (id) => reported.push(`${id} available`),
  })
  return { sender, reported, requests }
}

test('the sender pings each watched peer every interval, and reports failure and recovery once each', () => {
  const { sender, reported, requests } = senderOf()
  sender.watch(['b', 'c'])
  for (let second = 0; second < 60; second++) {
    sender.onTick(second * 1000)
    sender.onReply('b', second + 1, second * 1000 + 5)
    if (second < 20 || second >= 40) sender.onReply('c', second + 1, second * 1000 + 5)
  }
  assert.deepEqual(requests.slice(0, 4), ['b 1', 'c 1', 'b 2', 'c 2'])
  assert.deepEqual(reported, ['c unavailable', 'c available'])
  assert.deepEqual(sender.counters, {
    requests: 120,
    replies: 100,
    repliesIgnored: 0,
    unavailable: 1,
    available: 1,
  })
  assert.equal(sender.peer('c')?.replyCount, 40)
})

test('a peer that never replies is detected', () => {
  const { sender, reported } = senderOf()
  sender.watch(['b'])
  for (let second = 0; second <= 5; second++) sender.onTick(second * 1000)
  assert.deepEqual(reported, [])
  sender.onTick(6000)
  assert.deepEqual(reported, ['b unavailable'])
})

test('replies from unknown peers, duplicates and unsolicited replies are ignored and counted', () => {
  const { sender } = senderOf()
  sender.watch(['b'])
  sender.onReply('b', 1, 0)
  sender.onTick(0)
  sender.onReply('b', 1, 10)
  sender.onReply('b', 1, 20)
  sender.onReply('b', 99, 30)
  sender.onReply('x', 1, 40)
  assert.equal(sender.counters.replies, 1)
  assert.equal(sender.counters.repliesIgnored, 4)
})

test('a new set of watched peers keeps the histories of those that stay and drops the others', () => {
  const { sender } = senderOf()
  sender.watch(['b', 'c'])
  for (let second = 0; second < 5; second++) {
    sender.onTick(second * 1000)
    sender.onReply('b', second + 1, second * 1000)
  }
  sender.watch(['b', 'd'])
  assert.equal(sender.peer('b')?.detector.samplesCount, 4)
  assert.deepEqual(
    [...sender.peers()].map((peer) => peer.id),
    ['b', 'd'],
  )
})

test('an event handler can change the watched peers', () => {
  const reported: string[] = []
  const sender: HeartbeatSender = new HeartbeatSender({
    requestBeat() {},
    onUnavailable(id) {
      reported.push(id)
      sender.watch(['d'])
    },
    onAvailable() {},
  })
  sender.watch(['b', 'c'])
  sender.onTick(0)
  sender.onTick(60_000)
  assert.deepEqual(reported, ['b'])
  assert.deepEqual(
    [...sender.peers()].map((peer) => peer.id),
    ['d'],
  )
})
