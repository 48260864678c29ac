/*
 * Tests realistic operator restarts with the documented configurations. Most cases come from a review of ways to lose
 * writes.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import { BEACON_TARGETS_MAX } from '../../../../gossip/beacons.ts'
import { FOREIGN_NODES_MAX } from '../../../../src/node/control/other-meshes.ts'
import { noPeer } from '../../../../src/transport/link-ports.ts'
import {
  restartCutOff,
  runUntil,
  runUntilStable,
  send,
  threeNodes,
} from '../../../simulation/harness/data-helpers.ts'
import { DataMesh, type DataMeshOptions } from '../../../simulation/harness/data-mesh.ts'
import { type DeploymentName, deploymentNamed } from '../../../simulation/harness/deployments.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import { status } from '../../../simulation/harness/operator.ts'

function deployed(name: DeploymentName, more: Partial<DataMeshOptions> = {}): DataMesh {
  const usual = {
    seed: 1,
    size: 3,
    replicationFactor: 3,
    areDatagramsBlocked: false,
  }
  const mesh = new DataMesh({ ...usual, deployment: deploymentNamed(name), ...more })
  runUntilStable(mesh)
  assert.equal(send(mesh, 0, 'SET k old'), 'OK')
  runUntil(mesh, 'all owners have the key', () => mesh.slotsThatDiffer().length === 0)
  return mesh
}

const meshIds = (mesh: DataMesh): number =>
  new Set(mesh.up.map((node) => node.mesh.membership.identity.meshId)).size
const valuesOf = (mesh: DataMesh, key: string): string[] =>
  mesh.addresses.map((_, at) => send(mesh, at, `GET ${key}`))
const stateAt = (mesh: DataMesh, number: number) => mesh.nodes[number]!.node.state.mesh

for (const name of ['readme', 'kubernetes', 'fly', 'render'] as const) {
  test(`${name}: a first seed node that restarts partitioned bootstraps no mesh, and reports which nodes it is waiting for`, () => {
    const mesh = deployed(name)
    const mend = restartCutOff(mesh, 0)
    mesh.nodes[0]!.hasLocalClients = true
    assert.equal(send(mesh, 0, 'GET k'), 'no reply', 'the request waits')
    assert.equal(stateAt(mesh, 0).health.isReady, false)
    assert.match(
      status(mesh, 0).summary,
      /^No keys are served: this node has found no mesh, and is waiting for /,
    )
    mend()
    runUntilStable(mesh)
    assert.deepEqual(valuesOf(mesh, 'k'), ['old', 'old', 'old'])
  })
}

test('pods that connect before DNS lists them all form their mesh soon after it does', () => {
  const pods = deploymentNamed('kubernetes')
  let listedCount = 1
  const deployment = {
    ...pods,
    namesOf: (number: number) => (number < listedCount ? pods.namesOf(number) : []),
  }
  const mesh = new DataMesh({
    seed: 1,
    size: 3,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    deployment,
  })
  mesh.world.runFor(5000)
  listedCount = 3
  mesh.world.runFor(5000)
  assert.ok([0, 1, 2].every((number) => stateAt(mesh, number).health.isReady))
})

test('after a long wait for DNS, pods still take turns, so only one bootstraps a mesh', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const usual = deploymentNamed('kubernetes')
    let isApart = true
    const deployment = {
      ...usual,
      namesOf: (number: number) => (isApart && number > 0 ? [] : usual.namesOf(number)),
    }
    let foundings = 0
    const onLine = (_name: string, line: string): void =>
      void (foundings += Number(line.includes('mesh-bootstrapped')))
    const mesh = new DataMesh({
      seed,
      size: 3,
      replicationFactor: 3,
      areDatagramsBlocked: false,
      deployment,
      onLine,
    })
    mesh.world.runFor(15_000)
    isApart = false
    runUntilStable(mesh)
    assert.equal(foundings, 1, `seed ${seed}`)
  }
})

test('when all seed nodes return at new addresses, the other members find them before they bootstrap a mesh', () => {
  const mesh = deployed('kubernetes', { size: 5 })
  for (const number of [0, 1, 2]) {
    mesh.crash(number, false)
    mesh.world.runFor(20_000)
  }
  for (const number of [0, 1, 2]) mesh.start(number, mesh.nextAddress(number))
  assert.equal(send(mesh, 0, 'GET k'), 'old')
  assert.equal(meshIds(mesh), 1)
})

test('a node without seeds is rediscovered after a power loss, even if it returns before any member detects the failure', () => {
  const mesh = deployed('grown')
  for (const idleMs of [10_000, 10_250, 10_500, 10_750]) {
    mesh.world.runFor(idleMs)
    mesh.crash(0, true)
    mesh.start(0)
    assert.equal(send(mesh, 0, 'GET k'), 'old')
    runUntilStable(mesh)
  }
})

for (const areDatagramsBlocked of [false, true]) {
  for (const awayMs of [0, 3000, 60_000]) {
    const network = areDatagramsBlocked ? ' where datagrams are blocked' : ''
    test(`a node without seeds that restarts after ${awayMs} ms is discovered before it bootstraps a mesh${network}`, () => {
      const mesh = deployed('grown', { areDatagramsBlocked })
      assert.match(status(mesh, 1).summary, /10\.0\.0\.1:6379 has no seeds/)
      mesh.world.runFor(10_000)
      mesh.crash(0, false)
      mesh.world.runFor(awayMs)
      mesh.start(0)
      assert.equal(send(mesh, 0, 'GET k'), 'old')
      assert.equal(meshIds(mesh), 1)
    })
  }
}

test('a second mesh without writes joins the older one automatically', () => {
  const mesh = deployed('grown')
  const mend = restartCutOff(mesh, 0)
  runUntil(mesh, 'a second mesh', () => stateAt(mesh, 0).health.isReady)
  mend()
  runUntilStable(mesh)
  assert.deepEqual(valuesOf(mesh, 'k'), ['old', 'old', 'old'])
})

for (const asked of [0, 1]) {
  test(`two meshes with writes stay separate until the newer one is dissolved through node ${asked}`, () => {
    const mesh = deployed('grown')
    mesh.world.runFor(2000)
    const mend = restartCutOff(mesh, 0)
    assert.deepEqual([send(mesh, 0, 'FLUSHALL'), send(mesh, 0, 'SET other new')], ['OK', 'OK'])
    mend()
    mesh.world.runFor(60_000)
    assert.deepEqual(valuesOf(mesh, 'k'), ['-CLUSTERDOWN', 'old', 'old'])
    assert.deepEqual(
      mesh.up.map(({ node }) => node.space.keyCount[0]),
      [1, 1, 1],
    )
    assert.deepEqual(
      [0, 1].map((at) => [stateAt(mesh, at).state, stateAt(mesh, at).health.isReady]),
      [
        ['fail', false],
        ['fail', true],
      ],
    )
    const younger = status(mesh, 0).meshId
    assert.ok(status(mesh, asked).problems[0]!.advice.endsWith(`hypercache dissolve ${younger}`))
    mesh.nodes[asked]!.mesh.management.requestAll(
      stateAt(mesh, asked).nodes(),
      'dissolve',
      { meshId: younger },
      () => {},
    )
    runUntilStable(mesh)
    assert.deepEqual(
      [...valuesOf(mesh, 'k'), ...valuesOf(mesh, 'other')],
      ['old', 'old', 'old', 'nil', 'nil', 'nil'],
    )
    assert.equal(stateAt(mesh, 1).state, 'ok')
  })
}

test('CLUSTER MEET joins an empty mesh to one with keys, even a newer one, but never merges two with keys', () => {
  const mesh = new DataMesh({
    seed: 1,
    size: 1,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    seedsOf: () => [],
  })
  for (const value of ['second', 'third']) {
    mesh.world.runFor(2000)
    assert.equal(send(mesh, mesh.addNode(), `SET k ${value}`), 'OK')
  }
  stateAt(mesh, 0).meet('10.0.0.2', 16379)
  mesh.world.runFor(5000)
  stateAt(mesh, 2).meet('10.0.0.2', 16379)
  mesh.world.runFor(5000)
  assert.deepEqual(valuesOf(mesh, 'k'), ['second', 'second', 'third'])
  assert.equal(status(mesh, 2).state, 'down')
  mesh.world.runFor(120_000)
  assert.equal(stateAt(mesh, 2).state, 'ok', 'a mistaken MEET does not keep the node unhealthy')
})

for (const awayMs of [2000, 30_000]) {
  test(`two of three nodes without an id restart after ${awayMs} ms: the mesh heals by itself`, () => {
    const mesh = deployed('readme')
    for (const number of [1, 2]) mesh.crash(number, false)
    mesh.world.runFor(awayMs)
    assert.deepEqual([stateAt(mesh, 0).state, stateAt(mesh, 0).health.isReady], ['fail', false])
    for (const number of [1, 2]) mesh.start(number)
    assert.ok(
      mesh.world.runUntil(() => mesh.isStable, 15_000, 250),
      mesh.describe(),
    )
    assert.deepEqual(valuesOf(mesh, 'k'), ['old', 'old', 'old'])
  })

  test(`two of three nodes are replaced after ${awayMs} ms: every node reports them, and forgetting each once restores service`, () => {
    const mesh = deployed('render')
    for (const number of [1, 2]) mesh.crash(number, false)
    mesh.world.runFor(awayMs)
    for (const number of [1, 2]) mesh.start(number, mesh.nextAddress(number))
    mesh.world.runFor(60_000)
    for (const number of [0, 1, 2]) {
      const { state, summary } = status(mesh, number)
      assert.deepEqual([state, stateAt(mesh, number).health.isReady], ['down', false])
      assert.match(summary, /the mesh is waiting for 10\.0\.0\.[23]:\d+ and 10\.0\.0\.[23]:\d+/)
    }
    for (const { id } of status(mesh, 2).missingNodes)
      mesh.nodes[2]!.mesh.management.forgetEverywhere(id, () => {})
    runUntilStable(mesh)
    assert.deepEqual(valuesOf(mesh, 'k'), ['old', 'old', 'old'])
  })
}

test('the number of beacon addresses and of tracked nodes from other meshes is bounded', () => {
  const mesh = deployed('readme')
  const { membership, otherMeshes } = mesh.nodes[0]!.mesh
  const called = new Set<string>()
  const sendPacked = membership.messenger.sendPacked.bind(membership.messenger)
  membership.messenger.sendPacked = (to, ...rest) => {
    if (to.startsWith('10.9.')) called.add(to)
    return sendPacked(to, ...rest)
  }
  const younger = {
    ...otherMeshes.describeTo(noPeer),
    meshId: membership.identity.meshId + 1,
    stage: 'written',
    demand: 'none',
  } as const
  for (let number = 0; number < 200; number++) {
    const address = `10.9.0.${number}:16379`
    membership.meet(address)
    otherMeshes.admits(
      {
        id: address,
        address,
        generation: 1,
        linkSerial: 1,
        isTracing: false,
        isEdge: false,
        edgeUser: undefined,
      },
      younger,
    )
  }
  mesh.world.runFor(1000)
  assert.deepEqual([called.size, otherMeshes.count], [BEACON_TARGETS_MAX, FOREIGN_NODES_MAX])
})

test('a lost node stays listed on every node, including later joiners, until it is forgotten', () => {
  const mesh = deployed('readme')
  assert.equal(status(mesh, 0).state, 'ok')
  mesh.crash(2, true)
  mesh.world.runFor(30_000)
  const { nodes, state, summary } = status(mesh, 0)
  assert.equal(state, 'degraded')
  assert.match(summary, /keys have only 2 copies: one more failure/)
  assert.deepEqual([stateAt(mesh, 0).state, stateAt(mesh, 0).health.isReady], ['ok', true])
  const later = mesh.addNode()
  runUntil(mesh, 'health is ok', () => mesh.nodes[later]!.mesh.readiness.isReady)
  mesh.world.runFor(3000)
  const listed = () => status(mesh, later).nodes.map((node) => node.state)
  assert.deepEqual([status(mesh, later).state, ...listed()], ['ok', 'serving', 'serving', 'serving', 'lost'])
  assert.equal(stateAt(mesh, 0).forget(nodes.at(-1)!.id), undefined)
  mesh.world.runFor(3000)
  assert.deepEqual(listed(), ['serving', 'serving', 'serving'])
})

test("nodes that restart with a different replication-factor adopt the mesh's value, which one command changes", () => {
  const lines: string[] = []
  let directives = {}
  const onLine = (_node: string, line: string) => void (/replication.factor/.test(line) && lines.push(line))
  const mesh = deployed('readme', { size: 5, directivesOf: () => directives, onLine })
  const copies = () => mesh.up.map((node) => node.mesh.placement.copies)
  directives = { 'replication-factor': '2' }
  mesh.crash(1, false)
  mesh.start(1)
  runUntilStable(mesh)
  assert.deepEqual(copies(), [3, 3, 3, 3, 3])
  assert.match(lines.join(), /configured with replication-factor 2, but uses the mesh's value: 3/)
  mesh.nodes[4]!.mesh.members.setReplicationFactor(5)
  runUntil(mesh, 'five copies', () => copies()[0] === 5 && mesh.isStable, 20)
  assert.deepEqual(
    mesh.up.map(({ node }) => node.space.keyCount[0]),
    [1, 1, 1, 1, 1],
  )
})

test('health is yellow for a full node, unequal limits, or a setting that differs on one node', () => {
  const mesh = deployed('systemd', { directivesOf: () => ({ maxmemory: '100mb' }) })
  const { config } = mesh.nodes[1]!.node.state
  config.set('notify-keyspace-events', 'Ex')
  config.set('maxmemory', '1')
  mesh.world.runFor(2000)
  const { state, problems: faults } = status(mesh, 0)
  assert.equal(state, 'degraded')
  assert.deepEqual(
    faults.map(({ text }) => text),
    [
      'cache-2 is full, so writes get -OOM.',
      'cache-2 has a lower maxmemory for its share than cache-3, and limits the whole mesh.',
      'cache-1 and cache-2 differ in notify-keyspace-events.',
    ],
  )
})

test('a voter that is shut down just after abandoning its mesh tries to hand over, and stops at the timeout', () => {
  const mesh = deployed('readme')
  const { members, membership } = mesh.nodes[2]!.mesh
  mesh.isolate(mesh.addresses[2]!, true)
  runUntil(mesh, 'the node has given up', () => membership.generation.isOver)
  members.decommission.begin(20_000)
  mesh.world.runFor(19_000)
  assert.equal(membership.isRunning, true)
  mesh.world.runFor(2500)
  assert.equal(membership.isRunning, false)
})

test('a dissolve command does not affect a mesh that the node has joined since', () => {
  const mesh = deployed('grown')
  const mend = restartCutOff(mesh, 0)
  const { membership, otherMeshes } = mesh.nodes[0]!.mesh
  runUntil(mesh, 'a second mesh', () => membership.identity.stage === 'member')
  assert.ok(otherMeshes.dissolve(stateAt(mesh, 0).localView().meshId))
  mend()
  mesh.world.runFor(5000)
  runUntilStable(mesh)
  assert.deepEqual(valuesOf(mesh, 'k'), ['old', 'old', 'old'])
})

test('an edge node learns that a stalled primary serves again', () => {
  const mesh = threeNodes()
  const edges = new EdgeNodes(mesh, 1)
  runUntil(mesh, 'the edge node is ready', () => edges.areStable)
  for (const address of mesh.addresses) mesh.isolate(address, true)
  runUntil(mesh, 'the edge node is not ready', () => !edges.nodes[0]!.mesh.readiness.isReady)
  for (const address of mesh.addresses) mesh.isolate(address, false)
  runUntil(mesh, 'the edge node is ready again', () => edges.areStable)
})
