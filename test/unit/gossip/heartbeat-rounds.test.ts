/* Heartbeats to a sample of the peers: rounds that include every peer, and timeouts counted in rounds. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { BeatRounds, HeartbeatMonitor } from '../../../gossip/heartbeats/heartbeat-monitor.ts'
import {
  beatsInRound,
  MONITOR_DEFAULTS,
  nextStage,
  STAGES,
  stageOf,
} from '../../../gossip/heartbeats/heartbeat-stages.ts'
import { SimulatedRandom } from '../../support/simulated-random.ts'
import { SimulatedWorld } from '../../support/simulated-world.ts'

const roundsOf = (count: number, seed: number) => {
  const rng = new SimulatedRandom(seed)
  const rounds = new BeatRounds<{ name: number; at: number }>(() => rng.random())
  const peers = Array.from({ length: count }, (_, name) => ({ name, at: 0 }))
  for (const peer of peers) rounds.add(peer)
  return { rounds, peers, rng }
}

test('in one round each peer gets exactly one heartbeat, in an order that differs between rounds', () => {
  const { rounds } = roundsOf(10, 1)
  const orders = new Set<string>()
  for (let round = 0; round < 50; round++) {
    const names = [...rounds.next(4), ...rounds.next(4), ...rounds.next(4)].map((peer) => peer.name)
    assert.deepEqual([...names].sort(), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9])
    orders.add(names.join())
  }
  assert.ok(orders.size > 45)
})

test('adding and removing peers during a round causes no duplicate or missed heartbeats', () => {
  for (let seed = 0; seed < 200; seed++) {
    const { rounds, peers, rng } = roundsOf(12, seed)
    const served = new Map(rounds.next(5).map((peer) => [peer, 1]))
    const present = new Set(peers)
    for (let change = 0; change < 6; change++) {
      const gone = [...present][rng.below(present.size)]!
      rounds.remove(gone)
      present.delete(gone)
      if (rng.chance(0.5)) {
        const newcomer = { name: 100 + change, at: 0 }
        rounds.add(newcomer)
        present.add(newcomer)
      }
    }
    const remaining = [...present].filter((peer) => !served.has(peer)).length
    const rest = remaining === 0 ? [] : rounds.next(100)
    assert.equal(rest.length, remaining)
    for (const peer of rest) served.set(peer, (served.get(peer) ?? 0) + 1)
    for (const peer of present) assert.equal(served.get(peer), 1)
  }
})

test('a round without peers is empty, and an unknown peer cannot be removed', () => {
  const { rounds } = roundsOf(0, 1)
  assert.deepEqual(rounds.next(3), [])
  assert.throws(() => rounds.remove({ name: 1, at: 0 }), /unknown peer/)
})

test('each level is reached at its timeout, and silence only lowers the level', () => {
  assert.deepEqual(
    [0, 2999, 3000, 4999, 5000, 9999, 10_000, 1e9].map((ageMs) => stageOf(ageMs, MONITOR_DEFAULTS)),
    ['alive', 'alive', 'suspect', 'suspect', 'dead', 'dead', 'evicted', 'evicted'],
  )
  for (const [high, from] of STAGES.entries())
    for (const [low, to] of STAGES.entries())
      assert.equal(nextStage(from, to), low > high ? STAGES[high + 1] : undefined)
  assert.deepEqual([beatsInRound(0, 3), beatsInRound(7, 3), beatsInRound(7, 0)], [1, 3, 1])
})

test('thirty monitors that send to three peers each stay alive, and still detect a crashed one', () => {
  const world = new SimulatedWorld({ seed: 3 })
  const addresses = Array.from({ length: 30 }, (_, at) => `10.0.0.${at}:1`)
  const events: string[] = []
  const monitors = addresses.map((address, index) => {
    const ports = world.portsFor(address)
    const monitor = new HeartbeatMonitor(
      { clusterName: 'c', nodeId: `n${index}` },
      { ...MONITOR_DEFAULTS, sampleCount: 3 },
      {
        ...ports,
        beat(_channel, to) {
          assert.ok(to.length <= 3)
          for (const peer of to) ports.sendDatagram(peer.endpoint, Buffer.from(`n${index}`, 'latin1'))
        },
      },
    )
    world.attach(address, {
      onDatagram: (from, bytes) => monitor.onHeartbeat('c', Buffer.from(bytes).toString('latin1'), from),
      onStream() {},
      onStreamFailed() {},
    })
    for (const [other, endpoint] of addresses.entries()) monitor.registerPeer(`n${other}`, endpoint)
    monitor.addCallback((event) => events.push(`${event.type} ${event.id}`))
    monitor.start()
    return monitor
  })
  world.runFor(300_000)
  assert.equal(events.length, 0)
  world.crash(addresses[0]!)
  // Ten heartbeats are one round; a peer is evicted after ten rounds.
  const isFound = () => monitors.slice(1).every((monitor) => monitor.peer('n0') === undefined)
  assert.ok(world.runUntil(isFound, 10 * 10_000 + 20_000, 1000))
  assert.equal(events.filter((event) => !event.endsWith(' n0')).length, 0)
})
