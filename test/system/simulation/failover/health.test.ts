/*
 * Tests the health rule in both directions: a node whose requests fail attracts no client, and a node whose requests
 * succeed is ready. Health is read before any request is sent, because it must not depend on client traffic.
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import { HEALTH_ROUTES } from '../../../../src/http/health-routes.ts'
import type { HttpContext, HttpRequest } from '../../../../src/http/route.ts'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import { connect, createClientFixture } from '../../../simulation/fixtures/client-fixture.ts'
import { DiskFixture } from '../../../simulation/fixtures/disk-fixture.ts'
import { runUntil, runUntilStable, withoutRelays } from '../../../simulation/harness/data-helpers.ts'
import type { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import { status, warningsOf } from '../../../simulation/harness/operator.ts'

/** Enough for an idle node to close a silent link, and for the grace period after that. */
const DETECTION_MS = 7000
const KEYS = Array.from({ length: 30 }, (_, i) => `${i}:key`)

function passes({ node }: DataNode, path: '/readyz' | '/primaryz'): boolean {
  let code = 0
  const route = HEALTH_ROUTES.find((candidate) => candidate.path === path)!
  route.serve({ node, isDraining: false } as HttpContext, {} as HttpRequest, (response) => {
    code = response.status
  })
  return code === 200
}

const isReady = (node: DataNode): boolean => passes(node, '/readyz')
const problemOf = ({ mesh }: DataNode): string => mesh.readiness.health.problem?.text ?? ''

function acceptsWrites(mesh: DataMesh, node: DataNode): boolean {
  const client = connect(mesh, node)
  return KEYS.every((key) => {
    client.send(`SET ${key} value`)
    runUntil(mesh, 'the write ends', () => client.replies.length > 0 || client.state.isClosed, 5)
    return client.replies.shift() === '+OK'
  })
}

/** Asserts that all health checks of the node give the expected result, and that its writes agree with them. */
function assertHealth(mesh: DataMesh, node: DataNode, isHealthy: boolean): void {
  const readyz = isReady(node)
  const { call } = connect(mesh, node)
  const results = {
    readyz,
    info: call('INFO replication').includes('role:master'),
    role: call('ROLE').includes('master'),
    hello: call('HELLO 2').includes('master'),
    cluster: call('CLUSTER INFO').includes('cluster_state:ok'),
    metric: call('INFO mesh').includes('mesh_ready:1'),
    writes: acceptsWrites(mesh, node),
  }
  const wrong = Object.entries(results).filter(([, result]) => result !== isHealthy)
  assert.deepEqual(wrong, [], `${node.name}: ${JSON.stringify(wrong)} ${problemOf(node)}`)
  if (!isHealthy) assert.equal(passes(node, '/primaryz'), false)
}

function masterNamedBy(mesh: DataMesh, node: DataNode): DataNode | undefined {
  const reply = connect(mesh, node).call('SENTINEL GET-MASTER-ADDR-BY-NAME mymaster')
  return mesh.up.find(({ address }) => reply.includes(`"${address.split(':')[0]}"`))
}

function runUntilIdle(mesh: DataMesh): void {
  runUntil(mesh, 'all nodes are idle', () => mesh.up.every(({ node }) => node.state.idleMode.isOn))
}

function assertStayReady(mesh: DataMesh, nodes: readonly DataNode[], forMs: number): void {
  const hasFailed = mesh.world.runUntil(() => !nodes.every(isReady), forMs, 10)
  assert.equal(hasFailed, false, nodes.map(problemOf).join(' '))
}

for (const [role, placement, size] of [
  ['primary', 'single-primary', 3],
  ['replica', 'single-primary', 3],
  ['standby', 'single-primary', 4],
  ['primary', 'sharded', 3],
] as const) {
  test(`${placement}: an idle, isolated ${role} fails all health checks, and recovers without traffic`, () => {
    const { mesh, ...numbers } = createClientFixture(() => ({ placement }), size)
    const standby = mesh.up.findIndex((node) => !node.mesh.roles.owns(0))
    const number = { ...numbers, standby }[role]
    const isolated = mesh.nodes[number]!
    const others = mesh.up.filter((node) => node !== isolated)
    const faults = new PermanentFaults(mesh)
    runUntilIdle(mesh)
    faults.isolate(number)
    assertStayReady(mesh, others, DETECTION_MS)
    assert.match(problemOf(isolated), /^n\d has no link to n\d.* and n\d, and cannot reach a quorum\.$/)
    assertHealth(mesh, isolated, false)
    assert.equal(masterNamedBy(mesh, isolated), undefined)
    for (const node of others) {
      assertHealth(mesh, node, true)
      assert.ok(others.includes(masterNamedBy(mesh, node)!))
    }
    faults.heal()
    runUntil(mesh, 'the node is ready', () => isReady(isolated))
    assert.ok(acceptsWrites(mesh, isolated))
    runUntilIdle(mesh)
    assertHealth(mesh, isolated, true)
  })
}

for (const placement of ['single-primary', 'sharded']) {
  test(`${placement}: an isolated node shows no roles and no primary slots`, () => {
    const { mesh, replica } = createClientFixture(() => ({ placement }))
    const others = mesh.up.filter((node) => node !== mesh.nodes[replica])
    new PermanentFaults(mesh).isolate(replica)
    // Before and after the majority has removed the node.
    for (const waitMs of [DETECTION_MS, 60_000]) {
      assertStayReady(mesh, others, waitMs)
      const overview = status(mesh, replica)
      for (const { primarySlots, role } of overview.nodes) assert.deepEqual([role, primarySlots], [null, 0])
      assert.equal(overview.placement.primary, null)
    }
  })
}

for (const [placement, rank] of [
  ['single-primary', 'replica'],
  ['single-primary', 'other'],
  ['sharded', 'replica'],
] as const) {
  test(`${placement}: a node (${rank}) without a route to a primary is unready, and the link is named`, () => {
    const { mesh, primary, ...numbers } = createClientFixture(() => ({ placement }))
    const cutOff = mesh.nodes[numbers[rank]]!
    const bystander = rank === 'replica' ? numbers.other : numbers.replica
    // In sharded mode, both ends of the link are primaries.
    const healthy = (placement === 'sharded' ? [bystander] : [bystander, primary]).map(
      (at) => mesh.nodes[at]!,
    )
    const faults = new PermanentFaults(mesh)
    withoutRelays(mesh)
    runUntilIdle(mesh)
    faults.cut(primary, numbers[rank])
    assertStayReady(mesh, healthy, DETECTION_MS)
    assert.ok(healthy.includes(masterNamedBy(mesh, cutOff)!))
    const link = new RegExp(`${cutOff.name} has no link to n${primary},`)
    for (const number of [bystander, numbers[rank]]) {
      const { missingNodes, state, summary } = status(mesh, number)
      assert.deepEqual([state, missingNodes], [number === bystander ? 'degraded' : 'down', []])
      assert.match(summary, link)
    }
    assert.match(warningsOf(mesh, bystander, 'keys').join(), link)
    for (const node of mesh.up) assertHealth(mesh, node, healthy.includes(node))
    faults.heal()
    runUntilIdle(mesh)
    assertHealth(mesh, cutOff, true)
  })
}

test('all nodes stay ready while a broken link is relayed, and when it heals', () => {
  const { mesh, primary, replica } = createClientFixture()
  const faults = new PermanentFaults(mesh)
  runUntilIdle(mesh)
  faults.cut(primary, replica)
  assertStayReady(mesh, mesh.up, DETECTION_MS)
  for (const node of mesh.up) assertHealth(mesh, node, true)
  faults.heal()
  assertStayReady(mesh, mesh.up, 20_000)
})

for (const fault of ['hung', 'full'] as const) {
  test(`only the node with a ${fault} disk is unready, and it names the disk`, () => {
    const fixture = new DiskFixture()
    const { mesh, primary, replicas } = fixture
    const node = mesh.nodes[primary]!
    runUntilIdle(mesh)
    mesh.disks[primary]!.impair(fault)
    fixture.at(primary).send('SET k v')
    assertStayReady(
      mesh,
      replicas.map((number) => mesh.nodes[number]!),
      DETECTION_MS,
    )
    assert.deepEqual([isReady(node), acceptsWrites(mesh, node)], [false, true])
    assert.match(problemOf(node), new RegExp(`^The disk of ${node.name} `))
    assert.match(status(mesh, replicas[0]!).summary, /is not ready\. The disk of .* only 2 copies/)
    mesh.disks[primary]!.recover()
    runUntilIdle(mesh)
    assertHealth(mesh, node, true)
  })
}

for (const spared of ['the primary', 'a replica']) {
  test(`no node is ready while all disks hang except that of ${spared}`, () => {
    const fixture = new DiskFixture()
    const { mesh, primary, replicas } = fixture
    const hung = spared === 'the primary' ? replicas : [primary, replicas[0]!]
    runUntilIdle(mesh)
    for (const number of hung) mesh.disks[number]!.impair('hung')
    fixture.at(primary).send('SET k v')
    mesh.world.runFor(DETECTION_MS)
    for (const node of mesh.up) {
      assertHealth(mesh, node, false)
      for (const number of hung) assert.match(problemOf(node), new RegExp(`The disk of n${number} `))
    }
    assert.equal(status(mesh, primary).summary.match(/The disk of/g)?.length, hung.length)
    for (const number of hung) mesh.disks[number]!.recover()
    runUntilIdle(mesh)
    for (const node of mesh.up) assertHealth(mesh, node, true)
  })
}

test('an edge node is ready exactly while it reaches a serving primary', () => {
  const { mesh, other, primary, replica } = createClientFixture()
  const edges = new EdgeNodes(mesh, 1)
  const edge = edges.nodes[0]!
  withoutRelays(mesh)
  runUntil(mesh, 'the edge node is ready', () => edges.areStable)
  for (const number of [replica, other]) mesh.world.cut(edge.address, mesh.addresses[number]!)
  mesh.world.runFor(DETECTION_MS)
  assertHealth(mesh, edge, true)
  mesh.world.cut(edge.address, mesh.addresses[primary]!)
  mesh.world.runFor(DETECTION_MS)
  assert.match(problemOf(edge), /has no link to n0, n1 and n2/)
  assertHealth(mesh, edge, false)
  for (const address of mesh.addresses) mesh.world.mend(edge.address, address)
  runUntil(mesh, 'the edge node is ready again', () => edges.areStable)
  assertHealth(mesh, edge, true)
  new PermanentFaults(mesh).keepOnly([])
  mesh.world.runFor(DETECTION_MS)
  assertHealth(mesh, edge, false)
})

test('slots that are down for every node change the status, but not readiness', () => {
  const { mesh } = createClientFixture(() => ({ placement: 'sharded' }), 5)
  runUntilIdle(mesh)
  for (const number of [3, 4]) mesh.crash(number, false)
  assertStayReady(mesh, mesh.up, 4000)
  assert.match(status(mesh, 0).summary, /^Not all keys are served: the mesh is waiting for n3 and n4/)
})

test('the minority side of a sharded mesh is not ready, although it has a quorum for some slots', () => {
  const { mesh } = createClientFixture(() => ({ placement: 'sharded' }), 5)
  const faults = new PermanentFaults(mesh)
  for (const a of [0, 1, 2]) for (const b of [3, 4]) faults.cut(a, b)
  mesh.world.runFor(DETECTION_MS)
  assert.deepEqual(mesh.up.map(isReady), [true, true, true, false, false])
})

test('nodes stay ready while memory is full or the primary is busy', () => {
  const { at, mesh, other, primary, replica } = createClientFixture()
  const client = at(replica)
  assert.equal(client.call('SET k v'), '+OK')
  assert.equal(client.call('CONFIG SET maxmemory 1'), '+OK')
  assert.match(client.call('SET k w'), /^-OOM/)
  assertStayReady(mesh, mesh.up, 3000)
  client.call('GET k')
  new PermanentFaults(mesh).block(primary)
  assertStayReady(mesh, [mesh.nodes[replica]!, mesh.nodes[other]!], DETECTION_MS)
})

test('in a rolling restart, a node is unready from the start of its drain until it has its keys again', () => {
  const { mesh, primary } = createClientFixture()
  assert.ok(acceptsWrites(mesh, mesh.nodes[primary]!))
  for (const number of mesh.nodes.keys()) {
    const others = mesh.up.filter((node) => node !== mesh.nodes[number])
    mesh.terminate(number, () => mesh.start(number))
    assert.equal(isReady(mesh.nodes[number]!), false)
    const isBack = (): boolean => {
      assert.ok(others.every(isReady), others.map(problemOf).join(' '))
      return isReady(mesh.nodes[number]!)
    }
    runUntil(mesh, 'the node is ready again', isBack, 5)
    assert.equal(mesh.nodes[number]!.node.space.keyCount[0], KEYS.length)
  }
  runUntilStable(mesh)
})

for (const usesSentinel of [true, false]) {
  test(`an isolated primary ${usesSentinel ? 'disconnects applications after' : 'keeps its clients without'} a Sentinel lookup`, () => {
    const { at, mesh, primary, replica } = createClientFixture()
    runUntilIdle(mesh)
    if (usesSentinel) assert.equal(masterNamedBy(mesh, mesh.nodes[replica]!), mesh.nodes[primary])
    const clients = ['SET k v', 'SUBSCRIBE news', 'BLPOP jobs 0', 'INFO'].map((request) => {
      const client = at(primary)
      client.send(request)
      return client
    })
    mesh.world.runFor(100)
    new PermanentFaults(mesh).isolate(primary)
    mesh.world.runFor(DETECTION_MS)
    const late = at(primary)
    assert.match(late.call('GET k'), /^-CLUSTERDOWN/)
    mesh.world.runFor(2000)
    const closed = [...clients, late].map(({ state }) => state.isClosed)
    assert.deepEqual(closed, [usesSentinel, usesSentinel, usesSentinel, false, false])
  })
}
