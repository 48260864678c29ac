/*
 * Tests the precedence between CONFIG SET and node configuration across restarts, and how secrets are stored on disk.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import { type Directive, isReplicatedDirective } from '../../../../src/config/directive.ts'
import { directives as ROWS } from '../../../../src/config/directives.ts'
import { FORMER_RECORDS_MAX } from '../../../../src/mesh/services/catalogs/directives.ts'
import { meshKeyOf } from '../../../../src/transport/mesh-keys.ts'
import { connect, type Directives } from '../../../simulation/fixtures/client-fixture.ts'
import { DiskFixture } from '../../../simulation/fixtures/disk-fixture.ts'
import { runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import { warningsOf } from '../../../simulation/harness/operator.ts'

const MESH_SECRET = { 'mesh-secret': 'a secret of the whole mesh' }

function valuesOf({ mesh }: DiskFixture, name: string): string {
  return mesh.up.map(({ node }) => node.state.config.get([name])[1]).join(' ')
}

function restartOne(scenario: DiskFixture, number: number): void {
  scenario.mesh.crash(number, false)
  scenario.mesh.start(number)
  runUntilStable(scenario.mesh)
  scenario.runFor(500)
}

function isOnAnyDisk({ mesh }: DiskFixture, text: string): boolean {
  return mesh.disks.some(({ image }) =>
    [...image.values()].some((bytes) => Buffer.from(bytes).includes(text)),
  )
}

for (const appendonly of ['yes', 'no']) {
  test(`a rolling restart with a changed value overrides an older CONFIG SET, with appendonly ${appendonly}`, () => {
    const directives: Directives = {
      appendonly,
      timeout: '100',
      'lfu-log-factor': '3',
      'lfu-decay-time': '2',
    }
    const scenario = new DiskFixture({ directives })
    scenario.call('CONFIG SET timeout 200 lfu-log-factor 4 lfu-decay-time 5')
    restartOne(scenario, 0)
    assert.equal(valuesOf(scenario, 'timeout'), '200 200 200')

    directives.timeout = '300'
    delete directives['lfu-log-factor']
    restartOne(scenario, 0)
    assert.equal(valuesOf(scenario, 'timeout'), '300 200 200')
    for (const number of [1, 2, 0]) restartOne(scenario, number)
    scenario.mesh.addNode()
    runUntilStable(scenario.mesh)
    assert.equal(valuesOf(scenario, 'timeout'), '300 300 300 300')
    assert.equal(valuesOf(scenario, 'lfu-log-factor'), '10 10 10 10')
    assert.equal(valuesOf(scenario, 'lfu-decay-time'), '5 5 5 5')

    // A rollback is a change too.
    directives.timeout = '100'
    restartOne(scenario, 1)
    assert.equal(valuesOf(scenario, 'timeout'), '300 100 300 300')
    scenario.call('CONFIG SET timeout 400')
    restartOne(scenario, 1)
    assert.equal(valuesOf(scenario, 'timeout'), '400 400 400 400')
  })
}

test('nodes that got the new configuration before any other node follow when one restarts with it', () => {
  const directives: Directives = { timeout: '100' }
  const scenario = new DiskFixture({ directives })
  scenario.call('CONFIG SET timeout 200')
  directives.timeout = '300'
  scenario.mesh.addNode()
  runUntilStable(scenario.mesh)
  const edges = new EdgeNodes(scenario.mesh, 1)
  runUntil(scenario.mesh, 'the edge node serves', () => edges.areStable)
  assert.equal(valuesOf(scenario, 'timeout'), '200 200 200 200')
  restartOne(scenario, 0)
  scenario.runFor(5000)
  assert.equal(valuesOf(scenario, 'timeout'), '300 200 200 300')
  assert.equal(connect(scenario.mesh, edges.nodes[0]!).call('CONFIG GET timeout'), '["timeout", "300"]')
})

test('a CONFIG SET survives when another node is reconfigured to the value that this node had before it', () => {
  const directives: Directives = { timeout: '100' }
  const scenario = new DiskFixture({ directives })
  directives.timeout = '300'
  for (const number of [1, 2]) restartOne(scenario, number)
  scenario.call('CONFIG SET timeout 200')
  restartOne(scenario, 1)
  restartOne(scenario, 0)
  assert.equal(valuesOf(scenario, 'timeout'), '300 200 200')
})

test('doctor warns of an overridden password, and restarting all nodes with a new one revokes the old one', () => {
  for (const rules of [[], ['ACL SETUSER default -flushall']]) {
    const directives: Directives = { ...MESH_SECRET, requirepass: 'the-first-password' }
    const scenario = new DiskFixture({ directives })
    scenario.call(
      'AUTH the-first-password',
      ...rules,
      'CONFIG SET requirepass the-leaked-password timeout 50',
    )
    scenario.restart()
    assert.equal(scenario.at(0).call('AUTH the-leaked-password'), '+OK')
    assert.deepEqual(warningsOf(scenario.mesh, 0), [
      'CONFIG SET overrides the requirepass in the configuration of n0, n1 and n2, even after a restart.',
    ])
    directives.requirepass = 'the-rotated-password'
    scenario.restart()
    scenario.runFor(1000)
    for (const number of scenario.numbers) {
      assert.match(scenario.at(number).call('AUTH the-leaked-password'), /^-WRONGPASS/)
      assert.equal(scenario.at(number).call('AUTH the-rotated-password'), '+OK')
    }
    assert.deepEqual(warningsOf(scenario.mesh, 0), [])
    assert.equal(isOnAnyDisk(scenario, '-password'), false)
  }
})

test('no secret directive reaches a disk in plain text, and the values survive a rotation of the mesh-secret', () => {
  const rows = (ROWS as readonly Directive[]).filter((row) => row.isSecret && isReplicatedDirective(row))
  const scenario = new DiskFixture({ directives: { ...MESH_SECRET, 'http-token': 'configured-top-secret' } })
  assert.deepEqual(
    scenario.call(['CONFIG', 'SET', ...rows.flatMap(({ name }) => [name, `top-secret-${name}`])]),
    ['+OK'],
  )
  assert.equal(isOnAnyDisk(scenario, 'http-token'), true)
  assert.equal(isOnAnyDisk(scenario, 'top-secret'), false)

  const newKey = meshKeyOf(Buffer.alloc(32, 7))
  const allKeys = scenario.mesh.up.map(({ mesh }) => mesh.settings.keys)
  const oldKey = allKeys[0]!.first!
  for (const step of [[oldKey, newKey], [newKey, oldKey], [newKey]]) {
    for (const keys of allKeys) keys.replace(step)
    scenario.runFor(2000)
  }
  scenario.mesh.onStart = ({ mesh }) => mesh.settings.keys.replace([newKey])
  scenario.restart()
  for (const row of rows)
    assert.equal(scenario.mesh.up[0]!.node.state.config.requested(row), `top-secret-${row.name}`)
  assert.equal(isOnAnyDisk(scenario, 'top-secret'), false)
})

test('a mesh without an encryption key does not store a secret, and reports that', () => {
  const scenario = new DiskFixture()
  scenario.call('CONFIG SET http-token a-top-secret-token timeout 50')
  assert.equal(isOnAnyDisk(scenario, 'top-secret'), false)
  assert.match(
    String(warningsOf(scenario.mesh, 0)),
    /^A restart of all nodes would undo the change of http-token[^,]*, n1 and n2[^,]*$/,
  )
  scenario.restart()
  assert.deepEqual(scenario.mesh.up[0]!.node.state.config.get(['http-token']), ['http-token', ''])
  assert.equal(valuesOf(scenario, 'timeout'), '50 50 50')
  assert.match(scenario.lines.join(), /a secret set by CONFIG SET cannot be restored/)
})

test('the records of nodes that are no longer members are limited', () => {
  const scenario = new DiskFixture()
  const { catalog } = scenario.mesh.nodes[scenario.primary]!.mesh.directives
  for (let version = 1; version <= 2 * FORMER_RECORDS_MAX; version++)
    catalog.merge({ name: `timeout gone${version}`, source: '1 unset unset follows', version })
  scenario.call('CONFIG SET timeout 50')
  const kept = catalog.changedSince(0).filter(({ name, source }) => name.includes('gone') && source !== null)
  assert.equal(kept.length, FORMER_RECORDS_MAX)
})
