/*
 * Tests the MESH commands against a fake mesh, and per-connection consistency levels.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { MeshInterface, SlotStatus } from '../../../../src/redis/session/mesh-interface.ts'
import { Harness, idOf, member, meshOf, plain } from './mesh-double.ts'

const NODES = [member('a', { roles: ['dc-north'] }), member('b', { health: 'suspect', isLinkUp: false })]
const RANGES = [
  { first: 0, last: 8191, owners: [0, 1] },
  { first: 8192, last: 16383, owners: [1] },
]

function status(slot: number): SlotStatus {
  return {
    slot,
    owners: [
      { id: idOf('b'), name: 'node-b', health: 'suspect' },
      { id: idOf('a'), name: 'node-a', health: 'online' },
    ],
    primaryId: idOf('a'),
    isServedHere: true,
    explanation: 'node-b is suspected',
  }
}

function createHarness(changes: Partial<MeshInterface> = {}): Harness {
  return new Harness({}, meshOf(NODES, RANGES, { explainSlot: status, ...changes }))
}

test('MESH MEMBERS returns the nodes and their health', () => {
  const [a, b] = plain(createHarness().run('MESH MEMBERS')) as unknown[][]
  // biome-ignore format: names beside their values
  assert.deepEqual(a, [
    'name', 'node-a', 'id', idOf('a'), 'self', 'yes', 'host', '10.0.0.1', 'port', 7000, 'bus-port', 17000,
    'http-port', 9000, 'roles', ['dc-north'], 'status', 'up', 'health', 'online', 'link', 'connected', 'circuit', 'none',
    'response-time-ms', '0.3', 'virtual-nodes', 64, 'primary-slots', 8192,
  ])
  assert.deepEqual(b!.slice(18, 22), ['health', 'suspect', 'link', 'disconnected'])
})

test('MESH returns maps to RESP3 clients', () => {
  const harness = createHarness()
  harness.run('HELLO 3')
  assert.equal(harness.run('MESH RING').type, 'map')
  assert.equal(harness.run('MESH CONSISTENCY').type, 'map')
  assert.equal(harness.run('MESH INFO').type, 'map')
})

test('MESH RING returns the owners of all slots in order of rank', () => {
  // biome-ignore format: names beside their values
  assert.deepEqual(plain(createHarness().run('MESH RING')), [
    'state', 'ok', 'epoch', 3, 'fingerprint', '0123456789abcdef', 'ranges', [
      ['first', 0, 'last', 8191, 'owners', ['node-a', 'node-b']],
      ['first', 8192, 'last', 16383, 'owners', ['node-b']],
    ],
  ])
})

test('MESH OWNERS and EXPLAIN return the owners of a key, and which node serves it and why', () => {
  const harness = createHarness()
  assert.deepEqual(plain(harness.run('MESH OWNERS foo')), [
    ['name', 'node-b', 'id', idOf('b'), 'health', 'suspect', 'role', 'replica'],
    ['name', 'node-a', 'id', idOf('a'), 'health', 'online', 'role', 'primary'],
  ])
  // biome-ignore format: names beside their values
  assert.deepEqual(plain(harness.run('MESH EXPLAIN {foo}x')), [
    'slot', 12182, 'state', 'not-owned', 'owners', ['node-b', 'node-a'], 'primary', 'node-a', 'served-here', 'yes',
    'explanation', 'node-b is suspected',
  ])
  const unserved = createHarness({ explainSlot: (slot) => ({ ...status(slot), primaryId: undefined }) })
  assert.equal((plain(unserved.run('MESH EXPLAIN foo')) as unknown[])[7], 'none')
  assert.equal(harness.text('MESH EXPLAIN SPLIT'), 'nothing is split')
  assert.equal(harness.text('MESH EXPLAIN split'), 'nothing is split')
})

test('MESH HINTS returns the hints for each unreachable node', () => {
  const hints = [{ nodeId: idOf('b'), count: 3, bytes: 300, oldestMs: 17 }]
  assert.deepEqual(plain(createHarness({ hints: () => hints }).run('MESH HINTS')), [
    ['name', 'node-b', 'id', idOf('b'), 'count', 3, 'bytes', 300, 'oldest-ms', 17],
  ])
})

test('MESH EVENTS returns the requested number of events', () => {
  const counts: number[] = []
  const harness = createHarness({
    events: (countMax) => {
      counts.push(countMax)
      return [{ atMs: 1, text: 'node-b is suspected' }]
    },
  })
  assert.deepEqual(plain(harness.run('MESH EVENTS')), [['at-ms', 1, 'event', 'node-b is suspected']])
  harness.run('MESH EVENTS 5')
  for (const bad of ['0', '-1', 'x', '1001'])
    assert.equal(harness.text(`MESH EVENTS ${bad}`), 'ERR count must be between 1 and 1000')
  assert.match(
    harness.text('MESH EVENTS 5 5'),
    /^ERR unknown subcommand or wrong number of arguments for 'EVENTS'/,
  )
  assert.deepEqual(counts, [20, 5])
})

test('MESH INFO and the mesh section of INFO return the same stats', () => {
  const harness = createHarness({
    stats: () => [
      ['mesh_state', 'ok'],
      ['mesh_ratio', 0.5],
      ['mesh_nodes', 2],
    ],
  })
  assert.deepEqual(plain(harness.run('MESH INFO')), [
    'mesh_state',
    'ok',
    'mesh_ratio',
    '0.5',
    'mesh_nodes',
    2,
  ])
  assert.equal(harness.text('INFO mesh'), '# Mesh\r\nmesh_state:ok\r\nmesh_ratio:0.5\r\nmesh_nodes:2\r\n')
})

test('MESH CONSISTENCY sets either level or both, for this connection, until RESET', () => {
  const harness = createHarness()
  const levels = (): unknown => plain(harness.run('MESH CONSISTENCY'))
  assert.deepEqual(levels(), ['read', 'one', 'write', 'quorum'])
  assert.equal(harness.text('MESH CONSISTENCY READ quorum'), 'OK')
  assert.deepEqual(levels(), ['read', 'quorum', 'write', 'quorum'])
  assert.equal(harness.text('mesh consistency write ALL read One'), 'OK')
  assert.deepEqual(levels(), ['read', 'one', 'write', 'all'])
  harness.run('RESET')
  assert.deepEqual(levels(), ['read', 'one', 'write', 'quorum'])
})

test('a refused MESH CONSISTENCY changes nothing', () => {
  const harness = createHarness()
  const refusals = [
    'READ',
    'READ all WRITE',
    'WRITE all READ two',
    'READ all READ all',
    'BOTH all',
    'READ all x',
  ]
  assert.deepEqual(
    refusals.map((args) => harness.text(`MESH CONSISTENCY ${args}`)),
    [
      ...['ERR syntax error', 'ERR syntax error', 'ERR consistency level must be one, quorum or all'],
      ...['ERR syntax error', 'ERR syntax error', 'ERR syntax error'],
    ],
  )
  assert.deepEqual(plain(harness.run('MESH CONSISTENCY')), ['read', 'one', 'write', 'quorum'])
})

test('RESET sets a connection back to the configured levels', () => {
  const harness = new Harness({ 'read-consistency': 'all', 'write-consistency': 'one' })
  harness.run('MESH CONSISTENCY READ quorum')
  harness.run('RESET')
  assert.deepEqual(plain(harness.run('MESH CONSISTENCY')), ['read', 'all', 'write', 'one'])
})

test('MESH REPAIR starts comparisons, and returns their results', () => {
  let repairCount = 0
  const harness = createHarness({
    repair: () => ++repairCount,
    repairState: () => ({
      stats: [['cycles', 2]],
      cycleTimes: [{ upToMs: 8, count: 2 }],
      owners: [
        {
          ...{ nodeId: idOf('b'), state: 'waiting', outcome: 'clean', intervalMs: 30_000 },
          ...{ dueInMs: 5, comparedMsAgo: -1 },
        },
      ],
    }),
  })
  assert.deepEqual(plain(harness.run('MESH REPAIR')), ['comparisons', 1])
  for (const wrong of ['16383', 'STATUS 1'])
    assert.match(harness.text(`MESH REPAIR ${wrong}`), /^ERR unknown subcommand/)
  assert.equal(repairCount, 1)
  assert.deepEqual(plain(harness.run('MESH REPAIR STATUS')), [
    ...['cycles', 2, 'cycles-by-ms', [8, 2], 'owners'],
    // biome-ignore format: names beside their values
    [[
      'name', 'node-b', 'state', 'waiting', 'result', 'clean', 'interval-ms', 30_000, 'due-in-ms', 5,
      'compared-ms-ago', -1,
    ]],
  ])
})

test('DEBUG LOSE deletes keys without tombstones', () => {
  const harness = new Harness({ 'enable-debug-command': 'yes' })
  for (let i = 0; i < 20; i++) harness.run(`SET k${i} v`)
  const { space } = harness.node
  assert.match(harness.text('DEBUG LOSE 101'), /^ERR percent/)
  assert.equal(harness.text('DEBUG LOSE 0'), '0')
  assert.equal(harness.text('DEBUG LOSE 100'), '20')
  assert.equal(harness.text('DBSIZE'), '0')
  assert.ok(space.digest.sums.every((sum) => sum === 0))
})

test('MESH reports a single node as such', () => {
  const harness = new Harness({ id: 'solo', bind: '127.0.0.1' })
  assert.equal((plain(harness.run('MESH MEMBERS')) as unknown[][])[0]![1], 'solo')
  assert.match(harness.text('MESH EXPLAIN SPLIT'), /standalone/)
  assert.match(String((plain(harness.run('MESH EXPLAIN key')) as unknown[])[11]), /standalone/)
  for (const empty of ['HINTS', 'EVENTS']) assert.deepEqual(plain(harness.run(`MESH ${empty}`)), [])
  assert.match(harness.text('INFO mesh'), /^mesh_nodes:1\r$/m)
  assert.match(harness.text('MESH REPAIR'), /^ERR this node is not a primary with replicas/)
  assert.match(harness.text('CLUSTER MEET 127.0.0.1 7000'), /^ERR this node is standalone/)
})

test('MESH HELP lists every sub-command', () => {
  const help = String(plain(createHarness().run('MESH HELP')))
  for (const word of [
    'CONSISTENCY',
    'TRACE',
    'EVENTS',
    'EXPLAIN',
    'HINTS',
    'INFO',
    'MEMBERS',
    'OWNERS',
    'REPAIR',
    'RING',
  ])
    assert.match(help, new RegExp(`\\b${word}\\b`))
  assert.match(createHarness().text('MESH BOGUS'), /^ERR unknown subcommand 'BOGUS'. Try MESH HELP./)
})
