/*
 * Tests that nodes agree on key placement: they refuse peers with a different layout, and keep one primary in
 * single-primary mode.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { PRESETS } from '../../../../src/config/key-groups.ts'
import { DataMesh, type DataMeshOptions } from '../../harness/data-mesh.ts'

const PRESET_GROUPS = PRESETS.join(' ')

function awaitStable(mesh: DataMesh): DataMesh {
  assert.ok(
    mesh.world.runUntil(() => mesh.isStable, 120_000, 250),
    mesh.describe(),
  )
  assert.deepEqual(mesh.faults, [])
  return mesh
}

function formed(options: Partial<DataMeshOptions>): DataMesh {
  return awaitStable(
    new DataMesh({ seed: 1, size: 3, replicationFactor: 3, areDatagramsBlocked: false, ...options }),
  )
}

test('the longest key-groups fit into the handshake', () => {
  const patterns = Array.from({ length: 31 }, (_, i) => `${i}:*`.padStart(64, 'k'))
  formed({ size: 2, directivesOf: () => ({ 'key-groups': `presets ${patterns.join(' ')}` }) })
})

test('a node that restarts with different key-groups cannot join, and logs both values', () => {
  let directives = {}
  const lines: string[] = []
  const onLine = (node: string, line: string) => node === 'n2' && lines.push(line)
  const mesh = formed({ directivesOf: () => directives, onLine })
  const restart = (given: object): void => {
    directives = given
    mesh.crash(2, false)
    mesh.start(2)
  }
  restart({ 'key-groups': 'cart:*' })
  mesh.world.runFor(90_000)
  assert.deepEqual(
    mesh.up.map((node) => node.mesh.membership.generation.agreement.state.members.size),
    [2, 2, 0],
  )
  const both = `That node has the key groups '${PRESET_GROUPS}'; this node has the key groups 'cart:*'`
  assert.ok(
    lines.some((line) => line.includes(both)),
    lines.slice(0, 80).join('\n'),
  )
  restart({})
  awaitStable(mesh)
})

test('in single-primary mode a join moves nothing, a standby replaces an owner, and a returning node ranks last', () => {
  const mesh = formed({ directivesOf: () => ({ placement: 'single-primary' }) })
  const owners = (): number[] =>
    mesh.up[0]!.mesh.roles.ownersOf(0).map((id) =>
      mesh.nodes.findIndex((node) => node?.mesh.settings.id === id),
    )
  const [first, second, third] = owners()
  const { placement } = mesh.up[0]!.mesh
  const standby = mesh.addNode()
  assert.equal(awaitStable(mesh).up[0]!.mesh.placement, placement)
  assert.ok(mesh.nodes[standby]!.mesh.readiness.isReady)
  mesh.crash(first!, false)
  mesh.start(first!)
  awaitStable(mesh)
  assert.deepEqual(owners(), [second, third, standby])
  mesh.leave(second!, 30_000)
  assert.ok(mesh.world.runUntil(() => mesh.size === 3, 60_000, 250))
  awaitStable(mesh)
  assert.deepEqual(owners(), [third, standby, first])
})
