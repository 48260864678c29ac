/*
 * Two deployments share a network, a secret and a mesh name, and their nodes inherit each other's addresses.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { SEED_CHECK_ENTRIES_MAX } from '../../../../src/node/control/seed-check.ts'
import { runUntil, runUntilStable, send, threeNodes } from '../../../simulation/harness/data-helpers.ts'
import { DataMesh, type DataMeshOptions } from '../../../simulation/harness/data-mesh.ts'
import {
  type Deployment,
  type DeploymentName,
  deploymentNamed,
} from '../../../simulation/harness/deployments.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import { status } from '../../../simulation/harness/operator.ts'

const SHAPE = {
  seed: Number(process.env.SEED ?? 1),
  size: 3,
  replicationFactor: 3,
  areDatagramsBlocked: false,
}
const A = [0, 1, 2]
const B = [3, 4, 5]

/** The same configuration twice, including node ids and DNS names, as in two namespaces. Only literal seeds differ. */
function deployedTwice(name: DeploymentName): Deployment {
  const usual = deploymentNamed(name)
  return {
    ...usual,
    directivesOf(number) {
      const { seeds, ...directives } = usual.directivesOf(number % 3)
      const offset = B.includes(number) ? 3 : 0
      const shifted = seeds?.replace(/(?<=10\.0\.0\.)\d/g, (host) => String(Number(host) + offset))
      return { ...directives, ...(shifted && { seeds: shifted }) }
    },
    namesOf: (number) => usual.namesOf(number % 3),
    dnsZoneOf: (number) => (B.includes(number) ? 'b' : 'a'),
  }
}

/** A is the older mesh, which a node without seeds would prefer. */
function twoMeshes(name: DeploymentName, options: Partial<DataMeshOptions> = {}) {
  const lines: string[] = []
  const onLine = (_node: string, line: string): void => void lines.push(line)
  const mesh = new DataMesh({ ...SHAPE, deployment: deployedTwice(name), onLine, ...options })
  runUntilStable(mesh)
  assert.equal(send(mesh, 0, 'SET a 1'), 'OK')
  mesh.world.runFor(2000)
  untilReady(
    mesh,
    B.map(() => mesh.addNode()),
  )
  assert.equal(send(mesh, 3, 'SET b 1'), 'OK')
  const assertSeparate = (): void => {
    const running = [...A, ...B].filter((number) => mesh.isUp(number))
    untilReady(mesh, running)
    mesh.world.runFor(5000)
    for (const number of running) {
      const values = ['GET a', 'GET b'].map((request) => send(mesh, number, request))
      assert.deepEqual(values, A.includes(number) ? ['1', 'nil'] : ['nil', '1'], `node ${number}`)
      assert.equal(status(mesh, number).otherMesh, null)
    }
    assert.deepEqual(
      lines.filter((line) => line.includes('dissolve')),
      [],
    )
  }
  return { mesh, assertSeparate }
}

function untilReady(mesh: DataMesh, numbers: readonly number[]): void {
  runUntil(mesh, `${numbers} are ready`, () => numbers.every((at) => mesh.nodes[at]!.mesh.readiness.isReady))
}

/** Cuts a node off from its own mesh for a while, so that the other mesh reaches it first. */
function delayContact(mesh: DataMesh, number: number, peers: readonly number[], forMs: number): void {
  for (const action of ['cut', 'mend'] as const) {
    for (const peer of peers) {
      mesh.world[action](mesh.addresses[number]!, mesh.addresses[peer]!)
      mesh.world[action](mesh.addresses[peer]!, mesh.addresses[number]!)
    }
    if (action === 'cut') mesh.world.runFor(forMs)
  }
}

function inheritAddress(mesh: DataMesh, from: number, to: number, afterMs: number): void {
  for (const number of [from, to]) mesh.crash(number, false)
  mesh.world.runFor(afterMs)
  mesh.start(to, mesh.addresses[from])
}

for (const name of ['readme', 'grown', 'kubernetes', 'fly'] as const) {
  // The address is first that of a member, which is probed and dialed, and later only gets beacons.
  for (const [afterMs, areDatagramsBlocked] of [
    [0, false],
    [3000, true],
    [30_000, false],
  ] as const) {
    test(`${name}: a node that inherits an address after ${afterMs} ms joins the mesh of its seeds`, () => {
      const { assertSeparate, mesh } = twoMeshes(name, { areDatagramsBlocked })
      inheritAddress(mesh, 2, 5, afterMs)
      delayContact(mesh, 5, [3, 4], 5000)
      assert.equal(mesh.nodes[5]!.mesh.membership.identity.meshId, 0)
      assertSeparate()
    })
  }
}

test('a restarted node does not follow the one seed whose address another mesh has taken', () => {
  const { assertSeparate, mesh } = twoMeshes('readme')
  inheritAddress(mesh, 5, 2, 30_000)
  assertSeparate()
  mesh.crash(4, false)
  mesh.start(4)
  delayContact(mesh, 4, [3], 200)
  assertSeparate()
})

test('a restarted node does not follow that seed even if its other seed is unreachable for long', () => {
  const { assertSeparate, mesh } = twoMeshes('readme')
  inheritAddress(mesh, 5, 2, 30_000)
  assertSeparate()
  mesh.crash(4, false)
  mesh.start(4)
  delayContact(mesh, 4, [3], 20_000)
  assert.equal(mesh.nodes[4]!.mesh.membership.identity.meshId, 0)
  assertSeparate()
})

test('a mesh whose only seed address was taken reports no conflict', () => {
  const { assertSeparate, mesh } = twoMeshes('grown')
  inheritAddress(mesh, 0, 5, 3000)
  assertSeparate()
})

test('a new deployment bootstraps its own mesh, although another one keeps contacting it', () => {
  const mesh = new DataMesh({ ...SHAPE, deployment: deployedTwice('kubernetes') })
  runUntilStable(mesh)
  assert.equal(send(mesh, 0, 'SET a 1'), 'OK')
  for (const number of [1, 2]) mesh.crash(number, false)
  for (const number of B) mesh.start(number, number === 3 ? '10.0.0.4:16379' : mesh.addresses[number - 3])
  untilReady(mesh, B)
  assert.deepEqual(
    B.map((number) => send(mesh, number, 'GET a')),
    ['nil', 'nil', 'nil'],
  )
})

test('an edge node does not link to a node of another mesh with the address and id of a member', () => {
  const { mesh } = twoMeshes('kubernetes')
  const edge = new EdgeNodes(mesh, 0).start(0, mesh.addresses.slice(0, 3)).mesh
  runUntil(mesh, 'the edge node has all links', () => edge.edge!.linkedCount === 3)
  inheritAddress(mesh, 2, 5, 100)
  assert.ok(!mesh.world.runUntil(() => edge.pool.upIds().length !== 2, 30_000, 10))
})

const SEEDS_THAT_GO_DOWN: Readonly<Record<string, (number: number) => string>> = {
  'a shared address': () => '10.0.0.1:16379',
  'a shared name that no longer resolves': () => 'cache-1:16379',
  'a member that no other node lists': (number) => `10.0.0.${number === 4 ? 1 : 2}:16379`,
}

for (const [what, seedOf] of Object.entries(SEEDS_THAT_GO_DOWN)) {
  test(`a restarted member rejoins while its only seed is down: ${what}`, () => {
    const directivesOf = (number: number) => ({ seeds: seedOf(number) })
    const mesh = new DataMesh({ ...SHAPE, size: 5, deployment: deploymentNamed('systemd'), directivesOf })
    runUntilStable(mesh)
    assert.equal(send(mesh, 0, 'SET k v'), 'OK')
    for (const number of [0, 4]) {
      mesh.crash(number, false)
      mesh.world.runFor(30_000)
    }
    mesh.start(4)
    assert.equal(send(mesh, 4, 'GET k'), 'v')
  })
}

test('a node joins through one seed if the mesh knows none of its other seeds', () => {
  const seedsOf = (number: number) => [
    '10.0.0.1:16379',
    ...(number === 3 ? ['10.9.0.1:1', '10.9.0.2:1'] : []),
  ]
  const mesh = new DataMesh({ ...SHAPE, seedsOf })
  runUntilStable(mesh)
  assert.equal(send(mesh, mesh.addNode(), 'SET k v'), 'OK')
})

for (const [oldSize, newSize] of [
  [1, 3],
  [3, 7],
] as const) {
  test(`new nodes that bootstrap while cut off join the mesh of their seeds later: ${oldSize} to ${newSize}`, () => {
    const numbers = Array.from({ length: newSize }, (_, number) => number)
    const addresses = numbers.map((number) => `10.0.0.${number + 1}:16379`)
    const seedsOf = (number: number) => (number < oldSize ? addresses.slice(0, oldSize) : addresses)
    const mesh = new DataMesh({ ...SHAPE, size: oldSize, seedsOf })
    runUntilStable(mesh)
    assert.equal(send(mesh, 0, 'SET a 1'), 'OK')
    mesh.world.partition(addresses.slice(0, oldSize))
    untilReady(
      mesh,
      numbers.slice(oldSize).map(() => mesh.addNode()),
    )
    mesh.world.partition()
    runUntilStable(mesh)
    for (const number of numbers) assert.equal(send(mesh, number, 'GET a'), '1')
  })
}

for (const [from, to] of [
  [0, 3],
  [3, 0],
] as const) {
  test(`CLUSTER MEET at node ${from} merges an empty mesh with unrelated seeds, even without UDP`, () => {
    const mesh = new DataMesh({ ...SHAPE, areDatagramsBlocked: true, deployment: deployedTwice('readme') })
    untilReady(mesh, [...A, ...B.map(() => mesh.addNode())])
    assert.equal(send(mesh, 0, 'SET a 1'), 'OK')
    mesh.nodes[from]!.node.state.mesh.meet(`10.0.0.${to + 1}`, 16379)
    runUntilStable(mesh)
    assert.equal(send(mesh, 5, 'GET a'), '1')
  })
}

test('the number of remembered meshes is bounded', () => {
  const { seedCheck } = threeNodes().nodes[0]!.mesh.otherMeshes
  for (let meshId = 1; meshId <= SEED_CHECK_ENTRIES_MAX + 1; meshId++) seedCheck.record(meshId, 'allowed')
  assert.deepEqual([seedCheck.isAllowed(1), seedCheck.isAllowed(2)], [false, true])
})
