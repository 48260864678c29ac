/*
 * Tests a mesh that loses nodes one by one until only one is left. The last node must not acknowledge writes with only
 * its own copy.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { statusText } from '../../../../src/process/cli/views.ts'
import { ownerCountAt, runUntil, runUntilStable, send, threeNodes } from '../../harness/data-helpers.ts'
import type { DataMesh } from '../../harness/data-mesh.ts'
import { status } from '../../harness/operator.ts'

function loneNode(placement: string): DataMesh {
  const mesh = threeNodes({ placement })
  assert.equal(send(mesh, 0, 'SET k confirmed'), 'OK')
  for (const number of [1, 2]) {
    mesh.world.pause(mesh.addresses[number]!)
    runUntil(mesh, `n${number} is removed`, () => ownerCountAt(mesh, 0) === 3 - number)
    mesh.world.runFor(5000)
  }
  assert.equal(send(mesh, 0, 'SET k alone'), placement === 'single-primary' ? '-NOREPLICAS' : '-CLUSTERDOWN')
  return mesh
}

for (const placement of ['single-primary', 'sharded']) {
  test(`${placement}: the last node acknowledges no write, so nothing is lost when it is killed`, () => {
    const mesh = loneNode(placement)
    mesh.crash(0, false)
    for (const number of [1, 2]) mesh.world.resume(mesh.addresses[number]!)
    mesh.start(0)
    runUntilStable(mesh)
    assert.equal(send(mesh, 0, 'GET k'), 'confirmed')
  })
}

test('the last node serves again when a new node joins it', () => {
  const mesh = loneNode('single-primary')
  const number = mesh.addNode()
  runUntil(mesh, 'the new node is ready', () => mesh.nodes[number]!.mesh.readiness.isReady)
  assert.equal(send(mesh, number, 'APPEND k !'), '10')
})

test('the last node reports which node it is waiting for, and serves alone once the operator marks that node as lost', () => {
  const mesh = loneNode('single-primary')
  const { node, mesh: last } = mesh.nodes[0]!
  const { awaited } = last.readiness
  assert.deepEqual(
    awaited.map(({ name }) => name),
    ['n2'],
  )
  node.state.mesh.forget(awaited[0]!.id)
  runUntil(mesh, 'the node is ready', () => last.readiness.isReady)
  assert.equal(send(mesh, 0, 'APPEND k !'), '10')
})

test('after two nodes fail simultaneously, nothing reports that the keys are gone or that the nodes left gracefully', () => {
  const mesh = threeNodes({ placement: 'single-primary' })
  assert.equal(send(mesh, 0, 'SET k confirmed'), 'OK')
  mesh.world.runFor(10_000)
  for (const number of [1, 2]) mesh.crash(number, false)
  mesh.world.runFor(30_000)
  assert.doesNotMatch(statusText(status(mesh, 0)), /\b0 keys/)
  const { node, mesh: last } = mesh.nodes[0]!
  for (const { id } of last.readiness.awaited) node.state.mesh.forget(id)
  runUntil(mesh, 'the node is ready', () => last.readiness.isReady)
  mesh.world.runFor(5000)
  assert.match(statusText(status(mesh, 0)), /^1 key,.*n1 and n2 were removed from the mesh/ms)
})

test('the last node does not resume serving merely because a removed node appears to be back', () => {
  const mesh = loneNode('single-primary')
  const { peerStatuses, readiness } = mesh.nodes[0]!.mesh
  const { id } = readiness.awaited[0]!
  const { mayHold } = peerStatuses
  peerStatuses.mayHold = (peerId) => peerId === id || mayHold.call(peerStatuses, peerId)
  mesh.world.runFor(20_000)
  assert.equal(send(mesh, 0, 'SET k alone'), '-NOREPLICAS')
})

test('a node serves alone when its last peer leaves gracefully', () => {
  const mesh = threeNodes({ placement: 'single-primary' })
  for (const number of [1, 2]) {
    mesh.leave(number, 60_000)
    runUntil(mesh, `n${number} owns nothing`, () => ownerCountAt(mesh, 0) === 3 - number, 1)
    assert.equal(send(mesh, 0, 'INCR k'), String(number))
    runUntil(mesh, `n${number} has gone`, () => !mesh.isUp(number))
  }
})
