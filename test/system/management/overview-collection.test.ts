/*
 * Tests the cost and latency of collecting the mesh overview, in simulated time. Watchers share queries, a slow node
 * delays them only once, and invalid requests are refused.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { RecentLatency } from '../../../src/node/management/agent.ts'
import { collectDiagnostics, diagnose } from '../../../src/node/management/diagnosis.ts'
import { OverviewFeed } from '../../../src/node/management/overview-feed.ts'
import type { Overview } from '../../../src/node/management/reports.ts'
import { LatencyBuckets } from '../../../src/redis/stats/latency-buckets.ts'
import { verbs } from '../../../src/transport/verbs.ts'
import { DataMesh } from '../../simulation/harness/data-mesh.ts'

function harness() {
  const mesh = new DataMesh({ seed: 1, size: 3, replicationFactor: 3, areDatagramsBlocked: false })
  const { up, world } = mesh
  assert.ok(
    world.runUntil(() => mesh.isStable && up.every(({ node }) => node.state.idleMode.isOn), 120_000, 250),
  )
  const { management, pool } = up[0]!.mesh
  const within = <Value>(limitMs: number, begin: (done: (value: Value) => void) => void): Value => {
    const values: Value[] = []
    begin((value) => values.push(value))
    assert.ok(
      world.runUntil(() => values.length > 0, limitMs),
      `no answer in ${limitMs} ms`,
    )
    return values[0]!
  }
  const feed = new OverviewFeed(management)
  const states = (limitMs: number) =>
    within<Overview>(limitMs, (done) => feed.next(done)).nodes.map(({ state }) => state)
  const findings = () =>
    within<string>(5000, (done) =>
      collectDiagnostics(management, (checkup) =>
        feed.next((overview) => done(JSON.stringify(diagnose(checkup, overview)))),
      ),
    )
  return { world, management, pool, peer: up[2]!, feed, within, states, findings }
}

test('1000 watchers share one collection per second, which leaves nodes idle and stops with the last watcher', (context) => {
  const { feed, management, peer, world } = harness()
  const { mock } = context.mock.method(management, 'requestAll')
  let received = 0
  const stops = Array.from({ length: 1000 }, () => feed.watch(() => received++))
  world.runFor(10_000)
  assert.ok(received >= 10_000 && mock.callCount() <= 12, `${received} from ${mock.callCount()} gatherings`)
  assert.ok(peer.node.state.idleMode.isOn)
  for (const stop of stops) stop()
  mock.resetCalls()
  world.runFor(10_000)
  assert.equal(mock.callCount(), 0)
})

test('a frozen node delays one overview by a second, and the next ones not at all', () => {
  const { peer, states, world } = harness()
  world.pause(peer.address)
  assert.deepEqual(states(1100), ['serving', 'serving', 'slow'])
  assert.notEqual(states(200)[2], 'serving')
  world.resume(peer.address)
  world.runFor(5000)
  assert.deepEqual(states(200), ['serving', 'serving', 'serving'])
})

test('a peer refuses unknown and malformed requests', () => {
  const { peer, pool, within } = harness()
  for (const [name, body] of [
    ['constructor', '{}'],
    ['drain', '{'],
    ['repair', '{"slot":16384}'],
    ['copy', '{"key":1,"database":0}'],
  ]) {
    const reason = within(100, (done) =>
      pool.request(peer.mesh.settings.id, verbs.manage, [name!], Buffer.from(body!), 1000, (outcome) =>
        done(outcome.kind === 'failed' && outcome.reason),
      ),
    )
    assert.equal(reason, 'refused', name)
  }
})

test('a node whose build lacks management support counts as serving, and doctor reports it', (context) => {
  const { findings, peer, states } = harness()
  const table = peer.mesh.pool.context.verbs
  const handlerOf = table.handlerOf.bind(table)
  context.mock.method(table, 'handlerOf', (number: number) =>
    number === verbs.manage.number ? undefined : handlerOf(number),
  )
  assert.deepEqual(states(200), ['serving', 'serving', 'serving'])
  assert.match(findings(), new RegExp(`cannot be examined on ${peer.name}`))
  assert.deepEqual(peer.mesh.udpProbes.seenSince(Number.NEGATIVE_INFINITY), [])
})

test('latency covers the last few seconds, even after a stats reset', () => {
  const [buckets, latency] = [new LatencyBuckets(3), new RecentLatency()]
  const p99At = (seconds: number) => Math.floor(latency.read(buckets, seconds * 1000)?.p99Ms ?? -1)
  buckets.add(0, 100, 8000)
  assert.equal(p99At(60), 8)
  buckets.add(2, 1, 2000)
  assert.deepEqual([p99At(65), p99At(70)], [2, -1])
  buckets.reset()
  buckets.add(1, 1, 4000)
  assert.equal(p99At(71), 4)
})
