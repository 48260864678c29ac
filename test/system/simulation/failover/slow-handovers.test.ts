/*
 * The old primary stalls while its slot is handed over. When it resumes, it first runs the request buffered in its
 * socket.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import { slotOf } from '../../../../src/store/index/hash-slot.ts'
import { connect, createClientFixture } from '../../../simulation/fixtures/client-fixture.ts'
import {
  isPrimary,
  repeat,
  replyOf,
  runUntil,
  runUntilStable,
} from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'

/** Shorter than the `failover-timeout` of these tests. With the default, the primary would be replaced instead. */
const STALL_MS = 1000
const BUSY_MS = 5000
const NOTICE_MS = 200
const OLD = 3
const KEYS = Array.from({ length: 1000 }, (_, at) => `k${at}`)

function setFactor(mesh: DataMesh, factor: number): void {
  assert.ok(mesh.nodes[0]!.mesh.members.setReplicationFactor(factor))
}

function assertHandover(mesh: DataMesh, key: string, stallMs: number): void {
  const client = connect(mesh, mesh.nodes[OLD]!)
  assert.equal(client.call(`INCR ${key}`), ':1')
  setFactor(mesh, 4)
  assert.ok(isPrimary(mesh, OLD, key))
  mesh.world.pause(mesh.addresses[OLD]!)
  client.send(`INCR ${key}`)
  for (let ms = NOTICE_MS; ms <= stallMs; ms += NOTICE_MS) {
    mesh.world.runFor(NOTICE_MS)
    if (stallMs === BUSY_MS) mesh.nodes[OLD]!.sendBusyNotices(ms)
  }
  mesh.world.resume(mesh.addresses[OLD]!)
  assert.equal(client.take(), ':2')
  runUntilStable(mesh)
  assert.ok(!isPrimary(mesh, OLD, key))
  assert.equal(client.call(`INCR ${key}`), ':3')
}

for (const [isOwner, stallMs] of [
  [true, STALL_MS],
  [true, BUSY_MS],
  [false, STALL_MS],
] as const) {
  test(`a primary that ${isOwner ? 'becomes a replica' : 'loses its copy'} acknowledges its last write after ${stallMs} ms`, () => {
    const { mesh } = createClientFixture(() => ({ placement: 'sharded', 'failover-timeout': '2000' }), 5, 4)
    const owns = (key: string) => mesh.nodes[OLD]!.mesh.roles.owns(slotOf(Buffer.from(key), 0, key.length))
    const keys = KEYS.filter((key) => !isPrimary(mesh, OLD, key) && owns(key) === isOwner)
    setFactor(mesh, 5)
    runUntilStable(mesh)
    const key = keys.find((one) => isPrimary(mesh, OLD, one))!
    assertHandover(mesh, key, stallMs)
  })
}

// With two copies each write needs the new owner. The seed decides whether a write reaches it before its sync.
test('a new owner does not wait for a primary that waits for its acknowledgement', () => {
  for (let seed = 1; seed <= 12; seed++) {
    const mesh = new DataMesh({
      seed,
      size: 3,
      replicationFactor: 1,
      areDatagramsBlocked: false,
      directivesOf: () => ({ placement: seed % 2 === 0 ? 'sharded' : 'single-primary' }),
    })
    runUntilStable(mesh)
    const clients = KEYS.slice(0, 4).map((key) => repeat(mesh, 0, `INCR ${key}`))
    setFactor(mesh, 2)
    runUntilStable(mesh)
    for (const client of clients) client.isStopped = true
    runUntil(mesh, 'the last replies', () => clients.every(({ isDone }) => isDone))
    const operations = clients.flatMap(({ history }) => history)
    assert.deepEqual(
      operations.filter(({ invokedMs, returnedMs }) => returnedMs - invokedMs > 1500).map(replyOf),
      [],
      `seed ${seed}`,
    )
  }
})
