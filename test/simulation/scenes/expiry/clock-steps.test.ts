/*
 * Tests wall clock steps on full nodes (docs/internals/clocks.md). Unless a test says otherwise, the mesh has three nodes
 * and a single primary.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { membersOf, overviewOf } from '../../../../src/node/management/overview.ts'
import { connect } from '../../fixtures/client-fixture.ts'
import { isPrimary, ownerCountAt, runUntil, runUntilStable, send } from '../../harness/data-helpers.ts'
import { DataMesh } from '../../harness/data-mesh.ts'

const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 24 * HOUR_MS
const NODES = [0, 1, 2]
const DISK = { appendonly: 'yes' }

function meshOf(directives: Readonly<Record<string, string>> = {}, lines: string[] = []): DataMesh {
  const mesh = new DataMesh({
    seed: Number(process.env.SEED ?? 1),
    size: 3,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    directivesOf: () => ({ placement: 'single-primary', ...directives }),
    onLine: (node, line) => lines.push(`${node} ${line}`),
  })
  runUntilStable(mesh)
  return mesh
}

function setClocks(mesh: DataMesh, numbers: readonly number[], offsetMs: number): void {
  for (const number of numbers) mesh.world.setSkew(mesh.addresses[number]!, { offsetMs, driftPpm: 0 })
}

/** The primary of the key first, then its replicas. */
function ownersOf(mesh: DataMesh, key: string): [number, number, number] {
  const primary = NODES.find((number) => isPrimary(mesh, number, key))!
  return [primary, (primary + 1) % 3, (primary + 2) % 3]
}

function restart(mesh: DataMesh, numbers: readonly number[]): void {
  for (const number of numbers) mesh.crash(number, false)
  for (const number of numbers) mesh.start(number)
  runUntilStable(mesh)
}

function assertWritable(mesh: DataMesh): void {
  for (const number of NODES) {
    assert.equal(send(mesh, number, `SET k from-${number}`), 'OK')
    assert.equal(send(mesh, (number + 1) % 3, 'GET k'), `from-${number}`)
  }
}

function keyCounts(mesh: DataMesh): number[] {
  return mesh.up.map(({ node }) => node.space.totalKeyCount())
}

test("writes continue after the primary's clock was an hour ahead for one second", () => {
  const mesh = meshOf()
  const [primary] = ownersOf(mesh, 'k')
  setClocks(mesh, [primary], HOUR_MS)
  const during = send(mesh, primary, 'SET k during')
  mesh.world.runFor(1000)
  setClocks(mesh, [primary], 0)
  assertWritable(mesh)
  assert.equal(during, 'OK')
})

test('writes continue after all clocks were an hour ahead and are corrected', () => {
  const mesh = meshOf()
  setClocks(mesh, NODES, HOUR_MS)
  assertWritable(mesh)
  setClocks(mesh, NODES, 0)
  assertWritable(mesh)
})

test('nodes that wrote with clocks an hour ahead load their disks and serve with corrected clocks', () => {
  const mesh = meshOf(DISK)
  setClocks(mesh, NODES, HOUR_MS)
  restart(mesh, NODES)
  assert.equal(send(mesh, 0, 'SET kept 1'), 'OK')
  assert.equal(send(mesh, 0, 'SET deleted 1'), 'OK')
  assert.equal(send(mesh, 0, 'DEL deleted'), '1')
  mesh.world.runFor(2000)
  setClocks(mesh, NODES, 0)
  restart(mesh, NODES)
  assert.deepEqual([send(mesh, 1, 'GET kept'), send(mesh, 1, 'GET deleted')], ['1', 'nil'])
  assertWritable(mesh)
})

test('a node that started two hours ahead rejoins after a clock correction and a restart', () => {
  const mesh = meshOf({ 'mesh-secret': 'a secret that seals the gossip' })
  mesh.crash(2, false)
  setClocks(mesh, [2], 2 * HOUR_MS)
  mesh.start(2)
  mesh.world.runFor(9000)
  setClocks(mesh, [2], 0)
  runUntilStable(mesh)
  mesh.crash(2, false)
  mesh.start(2)
  assert.ok(
    mesh.world.runUntil(() => mesh.isStable, 10_000, 250),
    mesh.describe(),
  )
  assertWritable(mesh)
})

test('a node that the mesh has removed joins again with a clock that is a year behind', () => {
  const mesh = meshOf({ 'mesh-secret': 'a secret that seals the gossip' })
  mesh.crash(2, true)
  runUntil(mesh, 'node 2 is removed', () => ownerCountAt(mesh, 0) === 2 && ownerCountAt(mesh, 1) === 2)
  mesh.world.runFor(10_000)
  setClocks(mesh, [2], -YEAR_MS)
  mesh.start(2)
  runUntilStable(mesh)
  assertWritable(mesh)
})

test('a mesh started in 1970 or 2200 works before and after its clocks are corrected', () => {
  for (const offsetMs of [-50 * YEAR_MS, 175 * YEAR_MS]) {
    const mesh = meshOf(DISK)
    setClocks(mesh, NODES, offsetMs)
    restart(mesh, NODES)
    assertWritable(mesh)
    setClocks(mesh, NODES, 0)
    restart(mesh, NODES)
    assertWritable(mesh)
  }
})

test('a replica whose clock is a year ahead removes no key and no field', () => {
  for (const placement of ['single-primary', 'sharded']) {
    const mesh = meshOf({ placement, ...DISK })
    const [primary, replica, other] = ownersOf(mesh, '{a}')
    assert.equal(send(mesh, primary, 'SET {a}key v EX 3600'), 'OK')
    assert.equal(send(mesh, primary, 'HSETEX {a}hash EX 3600 FIELDS 1 f v'), '1')
    const assertKept = (): void => {
      assert.deepEqual([send(mesh, replica, 'GET {a}key'), send(mesh, replica, 'HGET {a}hash f')], ['v', 'v'])
      assert.deepEqual(keyCounts(mesh), [2, 2, 2])
    }
    setClocks(mesh, [replica], YEAR_MS)
    // Long enough for repair.
    mesh.world.runFor(35_000)
    assertKept()
    // The replica loads its disk with the wrong clock, and is needed for the quorum.
    restart(mesh, [replica])
    mesh.crash(other, false)
    mesh.world.runFor(2000)
    mesh.start(other)
    runUntilStable(mesh)
    assertKept()
  }
})

test('a primary that was replaced during a freeze removes no key when it wakes with a clock a year ahead', () => {
  const mesh = meshOf()
  const [primary, replica] = ownersOf(mesh, 'key')
  assert.equal(send(mesh, primary, 'SET key v EX 3600'), 'OK')
  mesh.world.pause(mesh.addresses[primary]!)
  mesh.world.runFor(5000)
  mesh.world.partition([mesh.addresses[primary]!])
  setClocks(mesh, [primary], YEAR_MS)
  mesh.world.resume(mesh.addresses[primary]!)
  mesh.world.runFor(1000)
  setClocks(mesh, [primary], 0)
  mesh.world.heal()
  runUntilStable(mesh)
  assert.equal(send(mesh, replica, 'GET key'), 'v')
})

test('a replica whose clock is a year behind frees expired keys with its primary', () => {
  const mesh = meshOf()
  const [primary, replica] = ownersOf(mesh, 'key')
  setClocks(mesh, [replica], -YEAR_MS)
  assert.equal(send(mesh, primary, 'SET key v PX 500'), 'OK')
  mesh.world.runFor(2500)
  assert.deepEqual(keyCounts(mesh), [0, 0, 0])
})

test('repair and tombstone purging continue while versions are a year ahead of all clocks', () => {
  const mesh = meshOf({ ...DISK, 'tombstones-min-age': '60', 'hints-max-age': '30' })
  setClocks(mesh, NODES, YEAR_MS)
  restart(mesh, NODES)
  assert.equal(send(mesh, 0, 'SET deleted v'), 'OK')
  setClocks(mesh, NODES, 0)
  const [primary, replica] = ownersOf(mesh, 'lost')
  for (const request of ['SET lost v EX 3600', 'SET expired v PX 50'])
    assert.equal(send(mesh, primary, request), 'OK')
  assert.equal(send(mesh, replica, 'WATCH {deleted}missing'), 'OK')
  assert.equal(send(mesh, primary, 'DEL deleted'), '1')
  assert.ok(mesh.up.some(({ mesh }) => mesh.tombstones.count > 0))
  mesh.world.runFor(500)
  mesh.nodes[replica]!.node.space.forget(0, Buffer.from('lost'), 0, 4)
  assert.ok(
    mesh.world.runUntil(() => keyCounts(mesh).every((count) => count === 1), 35_000, 500),
    'the lost copy is repaired',
  )
  const arePurged = () => mesh.up.every(({ mesh }) => mesh.tombstones.count === 0)
  assert.ok(mesh.world.runUntil(arePurged, 240_000, 1000), 'the tombstones are purged')
})

test("flushes, swaps, user changes and CONFIG SET stay ordered regardless of the coordinator's clock", () => {
  const mesh = meshOf()
  const [, ahead, behind] = ownersOf(mesh, 'k')
  setClocks(mesh, [ahead], YEAR_MS)
  setClocks(mesh, [behind], -YEAR_MS)
  for (const [turn, number] of [ahead, behind, ahead, behind].entries()) {
    assert.equal(send(mesh, number, 'SET flushed 1'), 'OK')
    assert.equal(send(mesh, number, 'FLUSHALL'), 'OK')
    assert.equal(send(mesh, number, 'SWAPDB 0 1'), 'OK')
    assert.equal(send(mesh, number, `CONFIG SET maxmemory-samples ${turn + 6}`), 'OK')
    assert.equal(
      send(mesh, number, turn % 2 === 0 ? 'ACL SETUSER u on' : 'ACL DELUSER u'),
      turn % 2 === 0 ? 'OK' : '1',
    )
    assertWritable(mesh)
    assert.equal(send(mesh, number, 'GET flushed'), 'nil')
    for (const { node } of mesh.up) assert.equal(node.state.config.number('maxmemory-samples'), turn + 6)
  }
})

test('clock skew shows in the log, the health status and the metric, and clears once corrected', () => {
  const lines: string[] = []
  const mesh = meshOf({}, lines)
  const overview = (): { state: string; summary: string } => {
    let result: { state: string; summary: string } | undefined
    const { mesh: asked, node } = mesh.nodes[0]!
    asked.management.requestAll(membersOf(node.state.mesh), 'report', {}, (reports) => {
      result = overviewOf(node.state, reports)
    })
    runUntil(mesh, 'the overview', () => result !== undefined)
    return result!
  }
  for (const [offsetMs, args] of [
    [HOUR_MS, '60 min ahead of'],
    [-HOUR_MS, '60 min behind'],
  ] as const) {
    lines.length = 0
    setClocks(mesh, [2], offsetMs)
    mesh.world.runFor(3000)
    const { state, summary } = overview()
    assert.equal(state, 'degraded')
    assert.equal(summary, `3 nodes, all keys are served. The clock of n2 is ${args} the other nodes.`)
    assert.match(lines.join(''), /n2 .*the wall clock of this node has stepped/)
    assert.match(lines.join(''), new RegExp(`n2 .*the clock of this node is ${args} the other nodes`))
    const stats = mesh.up.map(({ node }) => node.state.mesh.stats())
    const skews = stats.map((rows) => rows.find(([name]) => name === 'mesh_clock_skew_seconds')![1])
    assert.deepEqual(
      skews.map((seconds) => Math.round(Number(seconds)) + 0),
      [0, 0, offsetMs / 1000],
    )
    setClocks(mesh, [2], 0)
    mesh.world.runFor(3000)
    assert.equal(overview().state, 'ok')
  }
})

for (const [name, first, request, reply] of [
  ['CLIENT PAUSE', 'CLIENT PAUSE 2000 WRITE', 'SET k v', /OK/],
  ['the timeout of BLPOP', 'PING', 'BLPOP k 2', /nil/],
] as const) {
  test(`a clock step neither extends nor shortens ${name}`, () => {
    const mesh = meshOf()
    for (const offsetMs of [-YEAR_MS, 0]) {
      const clients = mesh.up.map((node) => connect(mesh, node))
      clients[0]!.call(first)
      for (const client of clients) client.send(request)
      mesh.world.runFor(200)
      setClocks(mesh, NODES, offsetMs)
      mesh.world.runFor(1300)
      for (const { replies } of clients) assert.deepEqual(replies, [])
      mesh.world.runFor(1500)
      for (const { replies } of clients) assert.match(replies.join(), reply)
    }
  })
}

test('a restart applies an edited ACL file after a node has started with a clock a year ahead', () => {
  for (const restarted of [[1], NODES]) {
    const directives = { ...DISK, user: 'app on >old +ping' }
    const mesh = meshOf(directives)
    setClocks(mesh, [2], YEAR_MS)
    restart(mesh, [2])
    setClocks(mesh, [2], 0)
    directives.user = 'app on >new +ping'
    restart(mesh, restarted)
    for (const node of mesh.up) {
      assert.match(connect(mesh, node).call('AUTH app old'), /^-WRONGPASS/)
      assert.equal(connect(mesh, node).call('AUTH app new'), '+OK')
    }
  }
})
