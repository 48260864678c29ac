/*
 * Message-level tests of probing on a single SWIM member: pings, relays, nacks, streams, suspicion and local health.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { ACK, ALIVE, DEAD, NACK, PING, RELAY, SUSPECT } from '../../../gossip/swim/messages.ts'
import { recordOf, SwimHarness, senderOf } from './swim-harness.ts'

/** Advances time while acking every ping by datagram, so that no suspicion is raised. */
function advanceWithAcks(harness: SwimHarness, ms: number, except: readonly string[] = []): void {
  for (let at = 0; at < ms; at += 10) {
    harness.packets = []
    harness.advance(10)
    for (const { message, transport: way } of harness.sent(PING)) {
      const id = message[2] as string
      if (!except.includes(id)) harness.receive(id, [ACK, message[1]], way === 'stream')
    }
  }
}

test('an acked ping completes the probe without relays and improves the health score', () => {
  const harness = SwimHarness.withPeers(5)
  harness.swim.onLoopLag(1000)
  assert.equal(harness.swim.awarenessScore, 2)
  const ping = harness.advanceUntilSent(PING)
  const target = ping.message[2] as string
  assert.equal(ping.to, recordOf(target).address)
  assert.equal(ping.message[3], 1000)
  harness.receive(target, [ACK, ping.message[1]])
  assert.equal(harness.swim.awarenessScore, 1)
  harness.advance(900)
  assert.deepEqual(harness.sent(RELAY), [])
  assert.equal(harness.swim.counters.acks, 1)
})

test('after a ping timeout, k relays and a stream are tried in parallel, and a relayed ack completes the probe', () => {
  const harness = SwimHarness.withPeers(8)
  const ping = harness.advanceUntilSent(PING)
  const target = ping.message[2] as string
  harness.advance(480)
  assert.deepEqual(harness.sent(RELAY), [])
  harness.advance(20)
  const relays = harness.sent(RELAY)
  assert.equal(relays.length, 3)
  assert.equal(new Set(relays.map(({ to }) => to)).size, 3)
  assert.ok(relays.every(({ to, message }) => to !== ping.to && message[2] === target))
  const streams = harness.sent(PING).filter(({ transport: way }) => way === 'stream')
  assert.deepEqual(
    streams.map(({ to, message }) => [to, message]),
    [[ping.to, ping.message]],
  )
  const relayId = `n${Number(relays[0]!.to.split(':')[1]) - 7000}`
  harness.receive(relayId, [ACK, ping.message[1]])
  harness.advance(600)
  assert.equal(harness.livenessOf(target), 'alive')
  assert.equal(harness.swim.counters.probesSavedByRelay, 1)
})

test('an unexpected or repeated ack is ignored', () => {
  const harness = SwimHarness.withPeers(5)
  const ping = harness.advanceUntilSent(PING)
  const unknownPeer = ping.message[2] === 'n1' ? 'n2' : 'n1'
  harness.receive(unknownPeer, [ACK, ping.message[1]])
  assert.equal(harness.swim.counters.acks, 0)
  harness.receive(ping.message[2] as string, [ACK, ping.message[1]])
  harness.receive(ping.message[2] as string, [ACK, ping.message[1]])
  assert.equal(harness.swim.counters.acks, 1)
  assert.equal(harness.swim.counters.acksUnexpected, 2)
})

test('without any reply the member becomes suspect at the end of the interval, and the suspicion is broadcast', () => {
  const harness = SwimHarness.withPeers(8)
  const ping = harness.advanceUntilSent(PING)
  const target = ping.message[2] as string
  harness.advance(980)
  assert.equal(harness.livenessOf(target), 'alive')
  harness.advance(20)
  assert.equal(harness.livenessOf(target), 'suspect')
  assert.deepEqual(harness.events, [`suspect ${target} 1000.0 by n0`])
  assert.deepEqual(harness.swim.takeBroadcasts(1400)[0], [SUSPECT, target, 1000, 0, 'n0'])
})

test('a failed probe costs one health point per unresponsive relay, and none if all relays nack', () => {
  const silent = SwimHarness.withPeers(8)
  silent.advanceUntilSent(PING)
  silent.advance(1000)
  assert.equal(silent.swim.awarenessScore, 3)

  const replied = SwimHarness.withPeers(8)
  const ping = replied.advanceUntilSent(PING)
  replied.advance(500)
  for (const { to } of replied.sent(RELAY)) {
    const id = `n${Number(to.split(':')[1]) - 7000}`
    replied.receive(id, [NACK, ping.message[1]])
    replied.receive(id, [NACK, ping.message[1]])
  }
  replied.advance(500)
  assert.equal(replied.livenessOf(ping.message[2] as string), 'suspect')
  assert.equal(replied.swim.awarenessScore, 0)
  assert.equal(replied.swim.counters.nacks, 3)
})

test('without relays a failed probe costs one health point', () => {
  const harness = SwimHarness.withPeers(1)
  harness.advanceUntilSent(PING)
  harness.advance(1000)
  assert.equal(harness.livenessOf('n1'), 'suspect')
  assert.equal(harness.swim.awarenessScore, 1)
})

test('a poor health score extends the probe interval and deadline, but not the ping timeout', () => {
  const harness = SwimHarness.withPeers(8)
  harness.swim.onLoopLag(1000)
  const first = harness.advanceUntilSent(PING)
  harness.advance(500)
  assert.equal(harness.sent(RELAY).length, 3)
  harness.advance(2400)
  assert.equal(harness.livenessOf(first.message[2] as string), 'alive')
  const pings = harness.sent(PING).filter(({ transport: way }) => way === 'datagram')
  assert.equal(pings.length, 1, 'three seconds between probes')
  harness.advance(150)
  assert.equal(harness.livenessOf(first.message[2] as string), 'suspect')
})

test('a ping to a suspect member includes the suspicion', () => {
  const harness = SwimHarness.withPeers(1)
  harness.receive('n1', [SUSPECT, 'n1', 1000, 0, 'n7'])
  const ping = harness.advanceUntilSent(PING)
  assert.equal(ping.transport, 'packed')
  assert.deepEqual(harness.packets.find(({ transport: way }) => way === 'packed')!.messages[0], [
    SUSPECT,
    'n1',
    1000,
    0,
    'n7',
  ])
})

test('three members: an unconfirmed suspicion lasts four seconds; then the member is dead', () => {
  const harness = SwimHarness.withPeers(2)
  harness.receive('n2', [SUSPECT, 'n1', 1000, 0, 'n2'])
  advanceWithAcks(harness, 3990, ['n1'])
  assert.equal(harness.livenessOf('n1'), 'suspect')
  harness.advance(20)
  assert.equal(harness.livenessOf('n1'), 'dead')
  assert.deepEqual(harness.events, ['suspect n1 1000.0 by n2', 'dead n1 1000.0'])
  assert.deepEqual(harness.swim.takeBroadcasts(1400)[0], [DEAD, 'n1', 1000, 0, 'n0'])
})

test('ten members: confirmations shorten the suspicion, are forwarded once each, and only two count', () => {
  const harness = SwimHarness.withPeers(9)
  const confirm = (accuser: string): void => harness.receive(accuser, [SUSPECT, 'n1', 1000, 0, accuser])
  const reported = (): unknown[] => {
    const accusers = harness.swim.takeBroadcasts(1400).map((message) => message[4])
    while (harness.swim.takeBroadcasts(1400).length > 0);
    return accusers
  }
  confirm('n2')
  assert.deepEqual(reported(), ['n2'])
  confirm('n2')
  assert.deepEqual(reported(), [])
  confirm('n3')
  assert.deepEqual(reported(), ['n3'])
  confirm('n99')
  assert.deepEqual(reported(), [], 'an unknown peer confirms nothing')
  confirm('n4')
  assert.deepEqual(reported(), ['n4'])
  confirm('n5')
  assert.deepEqual(reported(), [])
  advanceWithAcks(harness, 3980, ['n1'])
  assert.equal(harness.livenessOf('n1'), 'suspect')
  harness.advance(20)
  assert.equal(harness.livenessOf('n1'), 'dead')
  assert.equal(harness.swim.counters.confirmations, 2)
})

test('a node repeats its own suspicion until enough others have confirmed it', () => {
  const harness = SwimHarness.withPeers(4)
  const passAndHearOwnDoubts = (forMs: number): number => {
    while (harness.swim.takeBroadcasts(1400).length > 0);
    let count = 0
    for (let at = 0; at < forMs; at += 10) {
      advanceWithAcks(harness, 10, ['n1'])
      const reported = harness.swim.takeBroadcasts(1400)
      if (
        reported.some(
          ([kind, subject, , , accuser]) => kind === SUSPECT && subject === 'n1' && accuser === 'n0',
        )
      )
        count++
      while (harness.swim.takeBroadcasts(1400).length > 0);
    }
    return count
  }
  harness.receive('n2', [SUSPECT, 'n1', 1000, 0, 'n2'])
  assert.ok(passAndHearOwnDoubts(10_000) >= 2, 'the first may have been lost')
  assert.equal(harness.livenessOf('n1'), 'suspect')
  harness.receive('n3', [SUSPECT, 'n1', 1000, 0, 'n3'])
  assert.equal(passAndHearOwnDoubts(4000), 0)
  assert.equal(harness.livenessOf('n1'), 'dead')
})

test("a suspect that still replies to us is not declared dead because of another member's suspicion", () => {
  const harness = SwimHarness.withPeers(9, { relayCount: 0 })
  harness.receive('n2', [SUSPECT, 'n1', 1000, 0, 'n2'])
  advanceWithAcks(harness, 30_000)
  assert.equal(harness.livenessOf('n1'), 'suspect')
  advanceWithAcks(harness, 60_000, ['n1'])
  assert.equal(harness.livenessOf('n1'), 'dead')
})

test('a refutation ends the suspicion; the suspicion of the former incarnation changes nothing', () => {
  const harness = SwimHarness.withPeers(4)
  harness.receive('n2', [SUSPECT, 'n1', 1000, 0, 'n2'])
  harness.receiveAlive(recordOf('n1', { incarnation: 1 }))
  harness.receive('n3', [SUSPECT, 'n1', 1000, 0, 'n3'])
  harness.receive('n3', [DEAD, 'n1', 1000, 0, 'n3'])
  assert.equal(harness.livenessOf('n1'), 'alive')
  assert.deepEqual(harness.events, ['suspect n1 1000.0 by n2', 'alive n1 1000.1'])
  assert.equal(harness.swim.suspicionCount, 0)
})

test('a failed probe does not affect a member that has refuted since it began', () => {
  const harness = SwimHarness.withPeers(4)
  const ping = harness.advanceUntilSent(PING)
  const target = ping.message[2] as string
  harness.receiveAlive(recordOf(target, { incarnation: 1 }), senderOf('n9'))
  harness.advance(1000)
  assert.equal(harness.swim.counters.probesFailed, 1)
  assert.equal(harness.livenessOf(target), 'alive')
})

test('a ping is answered over the same path, and only if it is meant for this process', () => {
  const harness = SwimHarness.withPeers(2)
  harness.receive('n1', [PING, 7, 'n0', 1000])
  harness.receive('n2', [PING, 8, 'n0', 1000], true)
  harness.receive('n2', [PING, 9, 'n5', 1000])
  assert.deepEqual(
    harness.packets.map(({ to, transport: way, messages }) => [to, way, messages]),
    [
      [recordOf('n1').address, 'datagram', [[ACK, 7]]],
      [recordOf('n2').address, 'stream', [[ACK, 8]]],
    ],
  )
  assert.equal(harness.swim.counters.pingsMisdirected, 1)
})

test('a ping to our previous generation gets an ack with our current record', () => {
  const harness = SwimHarness.withPeers(1)
  harness.receive('n1', [PING, 7, 'n0', 400])
  assert.deepEqual(
    harness.packets[0]!.messages.map((message) => message[0]),
    [ACK, ALIVE],
  )
  assert.equal(harness.swim.self.generation, 1000)
})

test('a relay pings for the requesting member and forwards the ack with its sequence number', () => {
  const harness = SwimHarness.withPeers(3)
  harness.receive('n1', [RELAY, 77, 'n2'])
  const ping = harness.sent(PING)[0]!
  assert.equal(ping.to, recordOf('n2').address)
  harness.receive('n3', [ACK, ping.message[1]])
  assert.deepEqual(harness.sent(ACK), [], 'only the target can answer')
  harness.receive('n2', [ACK, ping.message[1]])
  assert.deepEqual(
    harness.sent(ACK).map(({ to, message }) => [to, message]),
    [[recordOf('n1').address, [ACK, 77]]],
  )
  harness.advance(450)
  assert.deepEqual(harness.sent(NACK), [])
})

test('a relay nacks after 80% of the ping timeout, and still forwards a late ack', () => {
  const harness = SwimHarness.withPeers(3)
  const startMs = harness.nowMs
  harness.receive('n1', [RELAY, 77, 'n2'])
  const ping = harness.sent(PING)[0]!
  harness.advance(410)
  const [nack] = harness.sent(NACK)
  assert.deepEqual([nack!.to, nack!.message, nack!.atMs - startMs], [recordOf('n1').address, [NACK, 77], 400])
  harness.receive('n2', [ACK, ping.message[1]])
  assert.deepEqual(harness.sent(ACK)[0]!.message, [ACK, 77])
})

test('a relay nacks immediately for an unknown or dead member', () => {
  const harness = SwimHarness.withPeers(3)
  harness.receive('n3', [DEAD, 'n2', 1000, 0, 'n3'])
  harness.receive('n1', [RELAY, 77, 'n2'])
  harness.receive('n1', [RELAY, 78, 'n9'])
  assert.deepEqual(
    harness.sent(NACK).map(({ message }) => message[1]),
    [77, 78],
  )
  assert.deepEqual(harness.sent(PING), [])
})

test('after three probes succeed only over a stream, probes prefer streams and retry UDP periodically', () => {
  const harness = SwimHarness.withPeers(1, { udpRetryEvery: 2 })
  const answerStream = (): void => {
    harness.advanceUntilSent(PING)
    harness.advance(510)
    const ping = harness.sent(PING).find(({ transport: way }) => way === 'stream')!
    harness.receive('n1', [ACK, ping.message[1]], true)
  }
  for (let probe = 0; probe < 3; probe++) answerStream()
  assert.deepEqual(harness.events, ['udp-blocked n1'])
  assert.equal(harness.livenessOf('n1'), 'alive')
  assert.equal(harness.swim.isUdpBlocked('n1'), true)
  assert.equal(harness.swim.counters.probesSavedByStream, 3)

  const first = harness.advanceUntilSent(PING)
  assert.equal(first.transport, 'stream')
  harness.receive('n1', [ACK, first.message[1]], true)
  harness.advanceUntilSent(PING)
  const both = harness.sent(PING)
  assert.deepEqual(
    both.map(({ transport: way }) => way),
    ['stream', 'datagram'],
  )
  harness.receive('n1', [ACK, both[0]!.message[1]], true)
  assert.equal(harness.swim.isUdpBlocked('n1'), true)
  harness.receive('n1', [ACK, both[0]!.message[1]])
  assert.equal(harness.swim.isUdpBlocked('n1'), false)
  assert.deepEqual(harness.events, ['udp-blocked n1', 'udp-restored n1'])
  assert.equal(harness.advanceUntilSent(PING).transport, 'datagram')
})

test('a broken link triggers an immediate probe, at most once per interval', () => {
  const harness = SwimHarness.withPeers(5)
  const pinged = (): unknown[] => harness.sent(PING).map(({ message }) => message[2])
  harness.swim.onLinkDown('n1')
  assert.deepEqual(pinged(), ['n1'])
  harness.receive('n1', [ACK, harness.sent(PING)[0]!.message[1]])
  harness.swim.onLinkDown('n1')
  harness.swim.onLinkDown('n77')
  harness.swim.onLinkDown('n0')
  assert.deepEqual(pinged(), ['n1'])
  harness.swim.onLinkDown('n2')
  harness.swim.onLinkDown('n2')
  assert.deepEqual(pinged(), ['n1', 'n2'])
  advanceWithAcks(harness, 1100)
  harness.clearRecorded()
  harness.swim.onLinkDown('n1')
  assert.deepEqual(pinged(), ['n1'])
  harness.receive('n3', [DEAD, 'n4', 1000, 0, 'n3'])
  harness.swim.onLinkDown('n4')
  assert.deepEqual(pinged(), ['n1'], 'the dead are not looked at')
})

test('after a pause of this process its probes are cancelled, and suspicions are extended', () => {
  const harness = SwimHarness.withPeers(2)
  harness.receive('n2', [SUSPECT, 'n1', 1000, 0, 'n2'])
  harness.advanceUntilSent(PING)
  harness.clearRecorded()
  harness.freeze(60_000)
  assert.equal(harness.swim.counters.pauses, 1)
  assert.equal(harness.swim.counters.probesFailed, 0)
  assert.ok(harness.swim.counters.probesCancelled >= 1)
  assert.equal(harness.livenessOf('n1'), 'suspect')
  assert.equal(harness.swim.awarenessScore, 2)
  assert.deepEqual(harness.events, ['self refuted 1000.1'])
  advanceWithAcks(harness, 4500, ['n1'])
  assert.equal(harness.livenessOf('n1'), 'dead')
})

test('after stop nothing is sent or received', () => {
  const harness = SwimHarness.withPeers(5)
  harness.swim.stop()
  harness.advance(60_000)
  harness.receive('n1', [PING, 7, 'n0', 1000])
  harness.swim.onLinkDown('n1')
  harness.swim.join(['10.0.0.1:9000'])
  harness.swim.leave()
  assert.deepEqual(harness.packets, [])
  assert.deepEqual(harness.events, [])
})

test('a member that cannot reply but is known to be alive is neither suspected nor declared dead', () => {
  const harness = SwimHarness.withPeers(3)
  for (let at = 0; at < 20_000; at += 200) {
    harness.swim.onPeerActivity('n1')
    advanceWithAcks(harness, 200, ['n1'])
  }
  assert.equal(harness.livenessOf('n1'), 'alive')
  assert.ok(harness.swim.counters.probesCancelled > 0)
  advanceWithAcks(harness, 30_000, ['n1'])
  assert.equal(harness.livenessOf('n1'), 'dead')
})

test('a member in another data center is probed a third as often as a local one', () => {
  const harness = SwimHarness.withPeers(0, {}, recordOf('n0', { roles: ['dc-here'] }))
  for (const [id, dc] of [
    ['n1', 'dc-here'],
    ['n2', 'dc-here'],
    ['n3', 'dc-there'],
  ] as const) {
    harness.receiveAlive(recordOf(id, { roles: [dc] }))
  }
  const pings = new Map<string, number>()
  for (let at = 0; at < 300_000; at += 10) {
    harness.packets = []
    harness.advance(10)
    for (const { message } of harness.sent(PING)) {
      const id = message[2] as string
      pings.set(id, (pings.get(id) ?? 0) + 1)
      harness.receive(id, [ACK, message[1]])
    }
  }
  // A round of three members takes three seconds, and nine for the remote one.
  assert.ok(pings.get('n3')! >= 30 && pings.get('n3')! <= 34, `n3: ${pings.get('n3')}`)
  assert.ok(pings.get('n1')! >= 100 && pings.get('n2')! >= 100)
})

test('configured times for suspicion and death are used exactly', () => {
  const harness = SwimHarness.withPeers(2, { probeTimeoutMs: 3000, suspicionMs: 20_000 })
  const ping = harness.advanceUntilSent(PING)
  const target = ping.message[2] as string
  advanceWithAcks(harness, 2980, [target])
  assert.equal(harness.livenessOf(target), 'alive')
  advanceWithAcks(harness, 40, [target])
  assert.equal(harness.livenessOf(target), 'suspect')
  advanceWithAcks(harness, 19_900, [target])
  assert.equal(harness.livenessOf(target), 'suspect')
  advanceWithAcks(harness, 200, [target])
  assert.equal(harness.livenessOf(target), 'dead')
})

test('a member with regular heartbeats is probed once in ten intervals, and at the next probe when they stop', () => {
  const harness = SwimHarness.withPeers(3)
  const probed = new Map([
    ['n1', 0],
    ['n2', 0],
    ['n3', 0],
  ])
  const passWithBeats = (seconds: number, beating: readonly string[]): void => {
    for (let second = 0; second < seconds; second++) {
      for (const id of beating) harness.swim.onBeat(senderOf(id), recordOf(id).generation, 0)
      for (let at = 0; at < 1000; at += 10) {
        harness.packets = []
        harness.advance(10)
        for (const { message } of harness.sent(PING)) {
          const id = message[2] as string
          probed.set(id, probed.get(id)! + 1)
          harness.receive(id, [ACK, message[1]])
        }
      }
    }
  }
  passWithBeats(103, ['n1', 'n2', 'n3'])
  for (const count of probed.values()) assert.ok(count >= 10 && count <= 11, `${count} probes`)
  probed.set('n2', 0)
  passWithBeats(4, ['n1', 'n3'])
  assert.ok(probed.get('n2')! >= 2, `${probed.get('n2')} probes without heartbeats`)
  // A node with a poor health score learns only from replies whether it is healthy.
  harness.swim.onLoopLag(5000)
  const before = harness.swim.awarenessScore
  passWithBeats(60, ['n1', 'n2', 'n3'])
  assert.ok(before > 0 && harness.swim.awarenessScore === 0)
})
