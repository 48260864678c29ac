/*
 * Counts the round trips that pipelines, large values and a joining node need on an 80 ms link. Time is virtual, so the
 * counts do not depend on this machine.
 */
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { connect } from '../../../simulation/fixtures/client-fixture.ts'
import { primaryOf } from '../../../simulation/fixtures/failover-helpers.ts'
import { runUntil, threeNodes } from '../../../simulation/harness/data-helpers.ts'
import type { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import { encodeRequest } from '../../../support/reply.ts'

const ROUND_TRIP_MS = 80
/** About what TCP achieves on such a link with the default buffer sizes of Linux. */
const BYTES_PER_MS = (2.5 * 2 ** 20) / ROUND_TRIP_MS
const MEGABYTE = 'x'.repeat(2 ** 20)

type Client = ReturnType<typeof connect>

function moveAway(mesh: DataMesh, address: string): void {
  const profile = {
    latencyMsMin: ROUND_TRIP_MS / 2,
    latencyMsMax: ROUND_TRIP_MS / 2,
    bytesPerMs: BYTES_PER_MS,
  }
  for (const other of mesh.addresses) {
    mesh.world.setLink(address, other, profile)
    mesh.world.setLink(other, address, profile)
  }
}

function createFixture() {
  const mesh = threeNodes({ placement: 'single-primary', 'scrub-interval': '0' })
  mesh.world.setLinks({ latencyMsMin: 0.1, latencyMsMax: 0.1 })
  const edges = new EdgeNodes(mesh, 1)
  const edge = edges.nodes[0]!
  moveAway(mesh, edge.address)
  runUntil(mesh, 'the edge node is ready', () => edges.areStable)
  const client = connect(mesh, edge)
  for (let i = 0; i < 10; i++) assert.equal(client.call('SET small 1'), '+OK')
  return { mesh, edge, client, primary: mesh.nodes[primaryOf(mesh)]! }
}

function sendPipeline(client: Client, count: number, requestOf: (index: number) => string[]): void {
  client.write(Buffer.concat(Array.from({ length: count }, (_, index) => encodeRequest(requestOf(index)))))
}

function roundTripsUntil(mesh: DataMesh, condition: () => boolean): number {
  const startMs = mesh.world.nowMs
  runUntil(mesh, String(condition), condition, 5)
  return Math.round((mesh.world.nowMs - startMs) / ROUND_TRIP_MS)
}

function runPipeline(mesh: DataMesh, client: Client, count: number, requestOf: (index: number) => string[]) {
  sendPipeline(client, count, requestOf)
  const roundTrips = roundTripsUntil(mesh, () => client.replies.length === count)
  const replies = client.replies.splice(0)
  assert.equal(
    replies.find((reply) => reply.startsWith('-')),
    undefined,
  )
  return { roundTrips, replies }
}

function assertAtMost(context: TestContext, roundTrips: number, limit: number): void {
  context.diagnostic(`${roundTrips} round trips`)
  assert.ok(roundTrips <= limit, `${roundTrips} round trips instead of at most ${limit}`)
}

test('pipelines at a distant edge node', async (context) => {
  const { client, edge, mesh, primary } = createFixture()
  const { backlog } = primary.mesh.routing.forwardProtocol
  await context.test('2 MB of small replies need no fetch', (own) => {
    client.call(['SET', 'medium', 'x'.repeat(400)])
    assertAtMost(own, runPipeline(mesh, client, 5000, () => ['GET', 'medium']).roundTrips, 2)
    assert.equal(backlog.counters.deferred, 0)
  })
  await context.test('a primary that runs out of its time slices adds one round trip', (own) => {
    // Simulated commands take no time, so charge 0.5 ms for each look at the clock.
    const { clock } = backlog
    let workMs = 0
    Object.assign(backlog, { clock: { ...clock, monotonicMs: () => clock.monotonicMs() + (workMs += 0.5) } })
    own.after(() => Object.assign(backlog, { clock }))
    const deferredBefore = backlog.counters.deferred
    const { replies, roundTrips } = runPipeline(mesh, client, 2000, () => ['INCR', 'counter'])
    assert.ok(backlog.counters.deferred > deferredBefore)
    assert.ok(replies.every((reply, index) => reply === `:${index + 1}`))
    assertAtMost(own, roundTrips, 2)
  })
  await context.test('200 SETs of 16 KB are sent without a pause once the window is open', (own) => {
    const write = () => runPipeline(mesh, client, 200, () => ['SET', 'large', MEGABYTE.slice(0, 16_384)])
    assertAtMost(own, write().roundTrips, 4)
    write()
    assertAtMost(own, write().roundTrips, 2)
  })
  await context.test('20 GETs of 1 MiB keep the link busy', (own) => {
    client.call(['SET', 'huge', MEGABYTE])
    // Transmitting the bytes takes eight round trips, the frame one, and the first fetch another.
    assertAtMost(own, runPipeline(mesh, client, 20, () => ['GET', 'huge']).roundTrips, 10)
  })
  await context.test('another client waits for one window of a bulk transfer at most', (own) => {
    const other = connect(mesh, edge)
    sendPipeline(client, 30, () => ['GET', 'huge'])
    let longest = 0
    while (client.replies.length < 30) {
      longest = Math.max(longest, runPipeline(mesh, other, 1, () => ['GET', 'small']).roundTrips)
      assert.ok(backlog.heldBytes < 4 * MEGABYTE.length)
    }
    // Its own round trip, and two for the 4 MiB ahead of its reply.
    assertAtMost(own, longest, 3)
  })
  assert.deepEqual(edge.faults, [])
})

test('a distant node that joins imports many slots per round trip', (context) => {
  const mesh = threeNodes({ placement: 'single-primary', 'scrub-interval': '0' })
  const primary = primaryOf(mesh)
  runPipeline(mesh, connect(mesh, mesh.nodes[primary]!), 30_000, (index) => ['SET', `key:${index}`, 'v'])
  const number = (primary + 1) % 3
  mesh.crash(number, false)
  moveAway(mesh, mesh.addresses[number]!)
  mesh.start(number)
  const { space } = mesh.nodes[number]!.node
  roundTripsUntil(mesh, () => space.keyCount[0]! > 0)
  assertAtMost(
    context,
    roundTripsUntil(mesh, () => space.keyCount[0]! >= 30_000),
    20,
  )
})
