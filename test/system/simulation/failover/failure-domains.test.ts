/*
 * Compares what `status` predicts for the loss of a host, zone or data center with what then happens.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { statusText } from '../../../../src/process/cli/views.ts'
import { runUntil, runUntilStable, SHARDED, send } from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import { status, warningsOf } from '../../../simulation/harness/operator.ts'
import { assertNoHostIsNeeded } from '../../../simulation/workloads/host-failures.ts'

type Directives = Readonly<Record<string, string>>

/** One letter for each node. Without `host`, each node has its own. */
interface Layout {
  readonly host?: string
  readonly zone?: string
  readonly dc?: string
}

const KEYS = Array.from({ length: 30 }, (_, at) => `${at}:key`)
/** Long enough for the split-brain resolver to act. */
const RESOLUTION_MS = 30_000

function meshOf(layout: Layout, directives: Directives = {}): DataMesh {
  const rolesOf = (number: number): string =>
    Object.entries(layout)
      .map(([kind, names]) => `${kind}-${names[number]}`)
      .join()
  const mesh = new DataMesh({
    seed: Number(process.env.SEED ?? 1),
    size: Object.values(layout)[0].length,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    directivesOf: (number) => ({ roles: rolesOf(number), ...directives }),
  })
  runUntilStable(mesh)
  for (const key of KEYS) assert.equal(send(mesh, 0, `INCR ${key}`), '1')
  mesh.world.runFor(3000)
  return mesh
}

/** Cuts the power of the nodes whose letter is `x`. */
function loseX(mesh: DataMesh, names: string): void {
  for (const [number, name] of [...names].entries()) if (name === 'x') mesh.abandon(number)
  mesh.world.runFor(RESOLUTION_MS)
}

function servesAllKeys(mesh: DataMesh): boolean {
  const last = mesh.nodes.findLastIndex((node) => node !== undefined)
  return KEYS.every((key) => send(mesh, last, `INCR ${key}`) === '2')
}

const strategy = (name: string): Directives => ({ 'split-brain-strategy': name })

/** The domain `x` fails. It is of the first kind in the layout. */
const CASES: readonly (readonly [title: string, Layout, prediction: RegExp, Directives?])[] = [
  ['three hosts in one zone', { host: 'xxxbbbccc', zone: 'zzzzzzzzz' }, /survives .* its 3 hosts/],
  ['two hosts', { host: 'xxxy' }, /loss of host x: keys would lose their quorum/],
  ['a host with most nodes', { host: 'xxxxbc' }, /survives .* its 3 hosts/],
  ['half of the nodes, with the lowest address', { host: 'xxbc' }, /survives .* its 3 hosts/],
  ['half of the nodes, without the lowest address', { host: 'abxx' }, /survives .* its 3 hosts/],
  ['the host of the oldest node', { host: 'xxbbc' }, /host x: .* keep-oldest/, strategy('keep-oldest')],
  [
    'most nodes, with a lease',
    { host: 'xxxxbc' },
    /survives .* if the lease service/,
    { ...strategy('lease-majority'), 'split-brain-lease': 'http://etcd:2379' },
  ],
  ['three zones', { zone: 'xxbbc' }, /survives .* its 3 zones/],
  ['two zones', { zone: 'xxy' }, /loss of zone x: keys would lose their quorum/],
  ['three data centers', { dc: 'xxbbc' }, /survives .* its 3 data centers/],
  ['a host whose data center goes down with it', { host: 'xbcd', dc: 'ppqr' }, /survives .* its 4 hosts/],
]

for (const placement of ['single-primary', 'sharded'])
  for (const [title, layout, prediction, directives] of CASES)
    test(`status predicts the outcome: ${title}, ${placement}`, () => {
      const mesh = meshOf(layout, { placement, ...directives })
      const overview = status(mesh, 0)
      assert.equal(overview.state, 'ok')
      assert.match(statusText(overview), prediction)
      const { survivesLoss, text } = overview.faultTolerance.find((item) => prediction.test(item.text))!
      assert.equal(warningsOf(mesh, 0, 'topology').includes(text), !survivesLoss)
      loseX(mesh, Object.values(layout)[0])
      assert.equal(servesAllKeys(mesh), survivesLoss)
      if (survivesLoss) assert.equal(send(mesh, mesh.nodes.indexOf(mesh.up[0]), 'ACL SETUSER ada'), 'OK')
    })

test('users can be changed although crashed nodes remain most of the owners', () => {
  const mesh = meshOf({ host: 'xxxbc' }, { ...SHARDED, ...strategy('none') })
  assert.match(statusText(status(mesh, 0)), /survives .* its 3 hosts/)
  loseX(mesh, 'xxxbc')
  assert.equal(send(mesh, 4, 'ACL SETUSER someone'), 'OK')
})

test('a host with most nodes cannot change users without the others', () => {
  const mesh = meshOf({ host: 'aaaabc' }, SHARDED)
  loseX(mesh, 'aaaaxx')
  assert.equal(send(mesh, 0, 'ACL SETUSER someone'), '-NOREPLICAS')
})

test('status promises nothing while a node is missing', () => {
  const mesh = meshOf({ host: 'aabbcc' })
  mesh.crash(5, false)
  assert.equal(status(mesh, 0).faultTolerance[0]!.survivesLoss, null)
})

test('doctor warns about a single host, unless the seeds are on loopback', () => {
  assert.deepEqual(warningsOf(meshOf({ host: 'aaa' }, { seeds: '127.0.0.1:16379' }), 0, 'topology'), [])
  assert.deepEqual(warningsOf(meshOf({ host: 'aaa' }, { seeds: '10.0.0.1:16379' }), 0, 'topology'), [
    'All data nodes share the host a, and stop if it fails.',
  ])
})

test('hosts whose names are too long for gossip stay distinct', () => {
  const mesh = new DataMesh({
    seed: 1,
    size: 3,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    directivesOf: (number) => ({ roles: `host-${'n'.repeat(252)}${number}` }),
  })
  runUntilStable(mesh)
  assert.equal(mesh.nodes[0]!.node.state.mesh.failureDomains().length, 3)
})

test('copies stay on different hosts at every step of sharding, and an edge node follows', () => {
  const hosts = 'aaabbcc'
  const mesh = meshOf({ host: hosts })
  const edges = new EdgeNodes(mesh, 1)
  runUntil(mesh, 'the edge node has the placement', () => edges.areStable)
  const hostById = new Map(mesh.up.map((node, number) => [node.mesh.settings.id, hosts[number]]))
  const isSharded = (): boolean => {
    const { placement } = mesh.nodes[0]!.mesh
    for (const { owners } of placement.ranges())
      assert.equal(new Set(owners.map((owner) => hostById.get(placement.members[owner]!))).size, 3)
    return placement.members.length === hosts.length
  }
  mesh.nodes[0]!.mesh.placementController.setMode('sharded')
  runUntil(mesh, 'the mesh is sharded', isSharded, 10)
  runUntil(mesh, 'the edge node has the new placement', () => edges.areStable)
})

test('no shard depends on one host at any moment while a mesh grows from three nodes to nine', () => {
  const hosts = 'abcabcabc'
  const mesh = new DataMesh({
    seed: 1,
    size: 3,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    directivesOf: (number) => ({ roles: `host-${hosts[number]}`, ...SHARDED }),
  })
  runUntilStable(mesh)
  while (mesh.nodes.length < hosts.length) {
    const added = mesh.addNode()
    const hasMoved = (): boolean => {
      assertNoHostIsNeeded(mesh, [...hosts])
      return mesh.isStable && mesh.nodes[added]!.mesh.placement.members.length === added + 1
    }
    runUntil(mesh, `n${added} has its copies`, hasMoved, 5)
  }
})

test('no node announces that all keys are available while the new owners wait for lost ones', () => {
  const mesh = meshOf({ host: 'abcdefg' }, { placement: 'single-primary' })
  const announcing = () =>
    mesh.up
      .filter((node) => node.mesh.eventLog.events.some(({ text }) => text.includes('written again')))
      .map(({ name }) => name)
  loseX(mesh, 'xxxdefg')
  assert.equal(servesAllKeys(mesh), false)
  assert.deepEqual(announcing(), [])
  for (const number of [0, 1, 2]) mesh.start(number)
  runUntil(mesh, 'the standby announces the real recovery', () => announcing().includes('n6'))
})
