/*
 * Tests CLUSTER commands with multiple nodes, each the primary for some slots and a replica for others. The expected
 * reply formats come from a four-node redis-server 7.0.15 cluster.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { clusterCommands } from '../../../../src/redis/commands/cluster/cluster.ts'
import { CACHED_REPLIES_MAX } from '../../../../src/redis/commands/cluster/slots-reply.ts'
import { hexIdOf } from '../../../../src/redis/session/hex-id.ts'
import { Harness, idOf, member, meshOf, plain } from './mesh-double.ts'

const [A, B, C] = [idOf('a'), idOf('b'), idOf('c')]
const THREE = [member('a'), member('b'), member('c')]
const RANGES = [
  { first: 0, last: 99, owners: [0, 1] },
  { first: 100, last: 100, owners: [0, 2] },
  { first: 101, last: 8000, owners: [1, 2] },
  { first: 8001, last: 8001, owners: [0, 1] },
  { first: 8002, last: 16383, owners: [2, 0] },
]
const threeNodes = (): Harness => new Harness({}, meshOf(THREE, RANGES))

function lines(text: string): string[] {
  assert.ok(text.endsWith('\n'))
  return text.slice(0, -1).split('\n')
}

test('CLUSTER NODES has one line per node, listing its primary slots with adjacent ranges merged', () => {
  assert.deepEqual(lines(threeNodes().text('CLUSTER NODES')), [
    `${A} 10.0.0.1:7000@17000 myself,master - 0 1700000000000 1 connected 0-100 8001`,
    `${B} 10.0.0.2:7000@17000 master - 0 1700000000000 2 connected 101-8000`,
    `${C} 10.0.0.3:7000@17000 master - 0 1700000000000 3 connected 8002-16383`,
  ])
})

test('a node that is only a replica is shown with a primary, and with the epoch of that primary', () => {
  const ranges = [
    { first: 0, last: 9000, owners: [1, 0] },
    { first: 9001, last: 16383, owners: [2, 0] },
  ]
  const harness = new Harness({}, meshOf(THREE, ranges))
  assert.equal(
    lines(harness.text('CLUSTER NODES'))[0],
    `${A} 10.0.0.1:7000@17000 myself,slave ${B} 0 1700000000000 2 connected`,
  )
  assert.equal(harness.text('CLUSTER MYSHARDID'), hexIdOf(B))
  assert.equal(harness.text(`CLUSTER REPLICAS ${A}`), 'ERR The specified node is not a master')
})

test('CLUSTER NODES shows which nodes are suspected, failed, disconnected or joining', () => {
  const nodes = [
    member('a'),
    member('b', { health: 'suspect', pingSentMs: 5, isLinkUp: false }),
    member('c', { health: 'failed', isLinkUp: false }),
    member('d', { status: 'joining' }),
    member('f', { host: 'f.example', hostname: 'f.example', weight: 0 }),
  ]
  const ranges = [{ first: 0, last: 16383, owners: [0, 1, 2] }]
  assert.deepEqual(lines(new Harness({}, meshOf(nodes, ranges)).text('CLUSTER NODES')).slice(1), [
    `${B} 10.0.0.2:7000@17000 slave,fail? ${A} 5 1700000000000 1 disconnected`,
    `${C} 10.0.0.3:7000@17000 slave,fail ${A} 0 1700000000000 1 disconnected`,
    `${idOf('d')} 10.0.0.4:7000@17000 handshake - 0 1700000000000 4 connected`,
    `${idOf('f')} f.example:7000@17000,f.example master - 0 1700000000000 6 connected`,
  ])
})

/** Three nodes whose ranges count how often a reply is built from them. */
function withCountedRanges() {
  const nodes = THREE.map((node) => ({ ...node, tlsPort: 7443, listensOnAll: 1 }))
  let readCount = 0
  const counted = {
    ...RANGES[0]!,
    get first() {
      readCount++
      return 0
    },
  }
  const harness = new Harness({}, meshOf(nodes, [counted, ...RANGES.slice(1)]))
  const isRebuilt = (line: string): boolean => {
    readCount = 0
    harness.run(line)
    return readCount > 0
  }
  return { harness, isRebuilt, nodes }
}

test('topology replies do not scan the ranges again for the next client', () => {
  for (const line of ['CLUSTER SLOTS', 'CLUSTER SHARDS', 'CLUSTER NODES']) {
    const { harness, isRebuilt } = withCountedRanges()
    const first = harness.run(line)
    assert.equal(isRebuilt(line), false, line)
    assert.deepEqual(harness.run(line), first)
  }
})

test('a cached CLUSTER SLOTS reply follows the protocol and address of the client, and the state of the nodes', () => {
  const { harness, nodes } = withCountedRanges()
  const changes = [
    () => Object.assign(harness.session.connection, { isTls: true }),
    () => Object.assign(harness.session.connection, { localAddress: '192.168.0.1:7000' }),
    () => harness.run('HELLO 3'),
    () => Object.assign(nodes[1]!, { hostname: 'b.example' }),
    () => Object.assign(nodes[1]!, { roles: ['zone-west'] }),
    () => Object.assign(nodes[1]!, { health: 'failed' }),
  ]
  for (const change of changes) {
    const before = harness.run('CLUSTER SLOTS')
    change()
    assert.notDeepEqual(harness.run('CLUSTER SLOTS'), before, String(change))
  }
})

test('only a few variants of CLUSTER SLOTS are cached', () => {
  const { harness, isRebuilt } = withCountedRanges()
  const isRebuiltAt = (host: number): boolean => {
    Object.assign(harness.session.connection, { localAddress: `192.168.0.${host}:7000` })
    return isRebuilt('CLUSTER SLOTS')
  }
  for (let host = 0; host <= CACHED_REPLIES_MAX; host++) assert.ok(isRebuiltAt(host))
  assert.deepEqual([isRebuiltAt(1), isRebuiltAt(0)], [false, true])
})

test('CLUSTER SLOTS names the owners of every range, always as lists and never as nil', () => {
  const endpoint = (letter: string, host: string): unknown[] => [host, 7000, idOf(letter), []]
  const [a, b, c] = [endpoint('a', '10.0.0.1'), endpoint('b', '10.0.0.2'), endpoint('c', '10.0.0.3')]
  assert.deepEqual(plain(threeNodes().run('CLUSTER SLOTS')), [
    [0, 99, a, b],
    [100, 100, a, c],
    [101, 8000, b, c],
    [8001, 8001, a, b],
    [8002, 16383, c, a],
  ])
})

test('CLUSTER SLOTS omits replicas that have failed or are still empty, but never the primary', () => {
  const nodes = [
    member('a', { health: 'failed' }),
    member('b', { health: 'failed' }),
    member('c', { health: 'loading' }),
    member('d', { health: 'suspect' }),
  ]
  const harness = new Harness({}, meshOf(nodes, [{ first: 0, last: 16383, owners: [0, 1, 2, 3] }]))
  const [range] = plain(harness.run('CLUSTER SLOTS')) as unknown[][]
  assert.deepEqual(
    range!.slice(2).map((endpoint) => (endpoint as unknown[])[2]),
    [A, idOf('d')],
  )
})

test('CLUSTER SLOTS adds the host name of a node that is shown by its address', () => {
  const nodes = [member('a', { hostname: 'a.example' })]
  const harness = new Harness({}, meshOf(nodes, [{ first: 0, last: 16383, owners: [0] }]))
  assert.deepEqual(plain(harness.run('CLUSTER SLOTS')), [
    [0, 16383, ['10.0.0.1', 7000, A, ['hostname', 'a.example']]],
  ])
})

test('CLUSTER SHARDS has one shard per primary, with the replicas of any of its slots', () => {
  const shards = plain(threeNodes().run('CLUSTER SHARDS')) as unknown[][]
  const summary = shards.map(([, slots, , nodes]) => [
    slots,
    (nodes as unknown[][]).map((node) => [node[1], node[9]]),
  ])
  assert.deepEqual(summary, [
    [
      [0, 100, 8001, 8001],
      [
        [A, 'master'],
        [B, 'replica'],
        [C, 'replica'],
      ],
    ],
    [
      [101, 8000],
      [
        [B, 'master'],
        [C, 'replica'],
      ],
    ],
    [
      [8002, 16383],
      [
        [C, 'master'],
        [A, 'replica'],
      ],
    ],
  ])
})

test('CLUSTER SHARDS describes a node with the same fields and values as Redis', () => {
  const nodes = [
    member('a', { host: 'a.example', hostname: 'a.example' }),
    member('b', { health: 'failed' }),
    member('c', { health: 'suspect' }),
    member('d', { health: 'loading' }),
    member('f', { status: 'joining' }),
  ]
  const harness = new Harness({}, meshOf(nodes, [{ first: 0, last: 16383, owners: [0, 1, 2, 3] }]))
  harness.run('HELLO 3')
  const reply = harness.run('CLUSTER SHARDS')
  assert.equal((reply.value as readonly { type: string }[])[0]!.type, 'map')
  const [shard] = plain(reply) as unknown[][]
  const members = shard![3] as unknown[][]
  // biome-ignore format: names beside their values
  assert.deepEqual(members[0], [
    'id', A, 'port', 7000, 'ip', 'a.example', 'endpoint', 'a.example', 'hostname', 'a.example',
    'role', 'master', 'replication-offset', 0, 'health', 'online',
  ])
  assert.deepEqual(
    members.map((one) => one.at(-1)),
    ['online', 'fail', 'online', 'loading'],
  )
  assert.equal((plain(reply) as unknown[]).length, 1, 'a newcomer has no shard yet')
})

test('a node without data is a shard without slots', () => {
  const nodes = [member('a'), member('b', { weight: 0 })]
  const harness = new Harness({}, meshOf(nodes, [{ first: 0, last: 16383, owners: [0] }]))
  const shards = plain(harness.run('CLUSTER SHARDS')) as unknown[][]
  assert.deepEqual(shards[1]![1], [])
})

test("CLUSTER REPLICAS returns the replicas of a primary's slots", () => {
  assert.deepEqual(plain(threeNodes().run(`CLUSTER REPLICAS ${A}`)), [
    `${B} 10.0.0.2:7000@17000 slave ${A} 0 1700000000000 1 connected`,
    `${C} 10.0.0.3:7000@17000 slave ${A} 0 1700000000000 1 connected`,
  ])
})

test('CLUSTER INFO counts slots, nodes and messages', () => {
  const harness = new Harness(
    {},
    meshOf(THREE, RANGES, {
      state: 'fail',
      slotsServed: 16000,
      slotsSuspect: 300,
      slotsFailed: 84,
      messageCounts: () => [
        { kind: 'ping', sent: 10, received: 8 },
        { kind: 'ack', sent: 8, received: 0 },
      ],
    }),
  )
  assert.deepEqual(harness.text('CLUSTER INFO').split('\r\n'), [
    ...['cluster_state:fail', 'cluster_slots_assigned:16384', 'cluster_slots_ok:16000'],
    ...['cluster_slots_pfail:300', 'cluster_slots_fail:84', 'cluster_known_nodes:3', 'cluster_size:3'],
    ...['cluster_current_epoch:3', 'cluster_my_epoch:1'],
    ...['cluster_stats_messages_ping_sent:10', 'cluster_stats_messages_ack_sent:8'],
    ...['cluster_stats_messages_sent:18', 'cluster_stats_messages_ping_received:8'],
    ...['cluster_stats_messages_received:8', 'total_cluster_links_buffer_limit_exceeded:0', ''],
  ])
})

test('CLUSTER LINKS describes each connection', () => {
  const link = { direction: 'to', nodeId: B, createdMs: 5, events: 'rw' } as const
  const links = [[], [C]].map((via) => ({ ...link, sendBufferAllocated: 4096, sendBufferUsed: 17, via }))
  // biome-ignore format: names beside their values
  assert.deepEqual(plain(new Harness({}, meshOf(THREE, RANGES, { links: () => links })).run('CLUSTER LINKS')), [
    ['direction', 'to', 'node', B, 'create-time', 5, 'events', 'rw', 'send-buffer-allocated', 4096, 'send-buffer-used', 17],
    ['direction', 'to', 'node', B, 'create-time', 5, 'events', 'rw', 'send-buffer-allocated', 4096, 'send-buffer-used', 17, 'via', [C]],
  ])
})

test('MEET, FORGET, RESET and FAILOVER forward the request, and return the reason if it is refused', () => {
  const requests: string[] = []
  const mesh = meshOf(THREE, RANGES, {
    meet: (host, busPort) => void requests.push(`meet ${host} ${busPort}`),
    // E is no longer a member, but recovery may still wait for its data.
    forget: (id) =>
      id === B || id === idOf('e') ? void requests.push(`forget ${id}`) : `ERR Unknown node ${id}`,
    reset: (done) => done(void requests.push('reset')),
    failureReports: (id) => (id === B ? 2 : 0),
  })
  const harness = new Harness({}, mesh)
  assert.equal(harness.text('CLUSTER MEET 10.0.0.9 7000'), 'OK')
  assert.equal(harness.text('CLUSTER MEET nine.example 7000 7009'), 'OK')
  assert.equal(
    harness.text('CLUSTER MEET 10.0.0.9 60000'),
    'ERR Invalid node address specified: 10.0.0.9:60000',
  )
  assert.equal(harness.text(`CLUSTER FORGET ${B}`), 'OK')
  assert.equal(harness.text(`CLUSTER FORGET ${A}`), "ERR I tried hard but I can't forget myself...")
  assert.equal(harness.text(`CLUSTER FORGET ${idOf('d')}`), `ERR Unknown node ${idOf('d')}`)
  assert.equal(harness.text(`CLUSTER FORGET ${idOf('e')}`), 'OK')
  assert.equal(harness.text('CLUSTER RESET hard'), 'OK')
  assert.equal(harness.text('CLUSTER FAILOVER FORCE'), 'ERR no replica is ready')
  assert.equal(harness.text(`CLUSTER COUNT-FAILURE-REPORTS ${B}`), '2')
  assert.deepEqual(requests, [
    'meet 10.0.0.9 17000',
    'meet nine.example 7009',
    `forget ${B}`,
    `forget ${idOf('e')}`,
    'reset',
  ])
})

test('sub-commands that would set slots or epochs manually are refused with a reason', () => {
  const harness = threeNodes()
  for (const line of ['ADDSLOTS 1', 'SETSLOT 1 STABLE', 'FLUSHSLOTS', 'DELSLOTSRANGE 1 2'])
    assert.match(
      harness.text(`CLUSTER ${line}`),
      /^ERR CLUSTER [A-Z]+ is not supported: slots are assigned .*hash ring/,
    )
  assert.match(harness.text('CLUSTER BUMPEPOCH'), /^ERR .*gossip/)
  assert.match(harness.text('CLUSTER SAVECONFIG'), /^ERR .*seeds/)
  assert.match(harness.text(`CLUSTER REPLICATE ${B}`), /^ERR .*assigns replicas automatically/)
})

test('COUNTKEYSINSLOT and GETKEYSINSLOT use the selected database', () => {
  const harness = new Harness()
  harness.run('SET {t}a 1')
  harness.run('SELECT 2')
  harness.run('SET {t}b 1')
  harness.run('SET {t}c 1')
  assert.equal(harness.text('CLUSTER COUNTKEYSINSLOT 15891'), '2')
  assert.deepEqual((plain(harness.run('CLUSTER GETKEYSINSLOT 15891 10')) as string[]).sort(), [
    '{t}b',
    '{t}c',
  ])
  assert.equal((plain(harness.run('CLUSTER GETKEYSINSLOT 15891 1')) as string[]).length, 1)
  harness.run('SELECT 0')
  assert.deepEqual(plain(harness.run('CLUSTER GETKEYSINSLOT 15891 10')), ['{t}a'])
  harness.run('SELECT 1')
  assert.equal(harness.text('CLUSTER COUNTKEYSINSLOT 15891'), '0')
})

test('SLOT-STATS counts keys by slot, with the replies and errors of Valkey 9.1', () => {
  const harness = new Harness()
  harness.run('MSET a 1 {t}a 1 {t}b 1')
  const stats = (options: string): unknown => plain(harness.run(`CLUSTER SLOT-STATS ${options}`))
  const row = (slot: number, count: number) => [slot, ['key-count', count]]
  assert.deepEqual(stats('SLOTSRANGE 15495 15496'), [row(15495, 1), row(15496, 0)])
  assert.deepEqual(stats('ORDERBY KEY-COUNT LIMIT 3'), [row(15891, 2), row(15495, 1), row(0, 0)])
  assert.deepEqual(stats('orderby key-count asc limit 2'), [row(0, 0), row(1, 0)])
  assert.equal((stats('ORDERBY key-count') as unknown[]).length, 16)
  const errors = {
    'SLOTSRANGE 1': "unknown subcommand or wrong number of arguments for 'SLOT-STATS'. Try CLUSTER HELP.",
    'SLOTSRANGE 2 1': 'Start slot number 2 is greater than end slot number 1',
    'SLOTSRANGE x 1': 'Invalid or out of range slot',
    'SLOTSRANGE 0 16384': 'Invalid or out of range slot',
    'ORDERBY cpu-usec': 'Unrecognized sort metric for ORDERBY.',
    'ORDERBY key-count LIMIT x': 'Limit has to lie in between 1 and 16384 (maximum number of slots).',
    'ORDERBY key-count LIMIT': 'syntax error',
    'ORDERBY key-count ASC DESC': 'Multiple filters of the same type are disallowed.',
  }
  for (const [options, error] of Object.entries(errors)) assert.equal(stats(options), `ERR ${error}`)
})

test('SLOT-STATS lists the slots that a primary serves, or that a replica stores', () => {
  const slotsOf = (harness: Harness): unknown[] =>
    (plain(harness.run('CLUSTER SLOT-STATS SLOTSRANGE 8000 8002')) as unknown[][]).map(([slot]) => slot)
  const withOwners = (owners: number[]) => new Harness({}, meshOf(THREE, [{ first: 0, last: 16383, owners }]))
  assert.deepEqual(slotsOf(threeNodes()), [8001])
  assert.deepEqual(slotsOf(withOwners([1, 0])), [8000, 8001, 8002])
  assert.deepEqual(slotsOf(withOwners([1, 2])), [])
})

test('the zone, or else the data center, is reported wherever Valkey reports it', () => {
  const nodes = [member('a', { roles: ['dc-eu', 'zone-eu-1'] }), member('b', { roles: ['dc-us'] })]
  const harness = new Harness(
    { roles: 'dc-eu,zone-eu-1' },
    meshOf(nodes, [{ first: 0, last: 16383, owners: [0, 1] }]),
  )
  for (const line of ['CLUSTER SLOTS', 'CLUSTER SHARDS'])
    assert.match(String(plain(harness.run(line))), /availability-zone,eu-1,.*availability-zone,us$/)
  assert.match(String(plain(harness.run('HELLO'))), /availability_zone,eu-1$/)
})

test('CLUSTER HELP lists exactly the subcommands that are supported', () => {
  const help = (plain(threeNodes().run('CLUSTER HELP')) as string[]).slice(1)
  const listed = help.filter((line) => !line.startsWith(' ')).map((line) => line.split(' ')[0]!.toLowerCase())
  const supported = clusterCommands[0]!.subcommands!.filter(
    ({ summary }) => !summary.startsWith('Not supported'),
  )
  assert.deepEqual(new Set(listed), new Set(supported.map(({ name }) => name)))
})

test('GETKEYSINSLOT returns all keys of a very large slot', () => {
  const harness = new Harness()
  for (let i = 0; i < 2000; i++) harness.run(`SET {t}${i} 1`)
  assert.equal(new Set(plain(harness.run('CLUSTER GETKEYSINSLOT 15891 100000')) as string[]).size, 2000)
  assert.equal((plain(harness.run('CLUSTER GETKEYSINSLOT 15891 1500')) as string[]).length, 1500)
})

test('a single node owns all slots, and reports its announced address, bind address or the address the client used', () => {
  const hostOf = (settings: Record<string, string>): unknown => {
    const [range] = plain(new Harness(settings).run('CLUSTER SLOTS')) as unknown[][]
    assert.deepEqual(range!.slice(0, 2), [0, 16383])
    return (range![2] as unknown[])[0]
  }
  assert.equal(hostOf({ bind: '127.0.0.1' }), '127.0.0.1')
  assert.equal(hostOf({ bind: '-10.1.2.3' }), '10.1.2.3')
  assert.equal(hostOf({ bind: '* -10.1.2.3' }), 'fe80::1', 'an optional address may be missing')
  assert.equal(hostOf({ bind: '0.0.0.0' }), 'fe80::1', 'where its client has reached it')
  assert.equal(hostOf({ bind: '* -::*' }), 'fe80::1')
  assert.equal(hostOf({ bind: '127.0.0.1', advertise: 'cache.example' }), 'cache.example')
})

test('a node keeps its id as long as it keeps its name, and gets a new one without a name', () => {
  const named = (id: string): string => new Harness({ id }).text('CLUSTER MYID')
  assert.match(named('n1'), /^[0-9a-f]{40}$/)
  assert.equal(named('n1'), named('n1'))
  assert.notEqual(named('n1'), named('n2'))
  assert.equal(new Harness().text('CLUSTER MYID'), idOf('e'))
})

test('READONLY is remembered until READWRITE or RESET', () => {
  const harness = new Harness()
  const isReadonly = (line: string): boolean => {
    harness.run(line)
    return harness.session.isReadonly
  }
  assert.deepEqual(['READONLY', 'READWRITE', 'READONLY', 'RESET'].map(isReadonly), [true, false, true, false])
})
