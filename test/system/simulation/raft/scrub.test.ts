/*
 * The scrub in simulated meshes: copies are corrupted in memory, without a new version.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import type { DeepRun } from '../../../../src/mesh/replication/scrub/scrubber.ts'
import { THIS_NODE } from '../../../../src/node/standalone/snapshots.ts'
import { tableOf } from '../../../../src/store/collections/large-table.ts'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'
import type { Keyspace } from '../../../../src/store/keyspace.ts'
import { DELIVERY_COUNT } from '../../../../src/store/streams/consumer-group.ts'
import { streamOf } from '../../../../src/store/streams/stream.ts'
import { StreamId } from '../../../../src/store/streams/stream-id.ts'
import { keysWithDifferentValues } from '../../../simulation/checkers/value-oracle.ts'
import { connect, type Directives } from '../../../simulation/fixtures/client-fixture.ts'
import { isPrimary, repeat, runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'

type Damage = (space: Keyspace, ref: number) => void

class ScrubScenario {
  readonly mesh: DataMesh
  readonly lines: string[] = []

  constructor(directives: Directives | ((number: number) => Directives) = {}, replicationFactor = 3) {
    this.mesh = new DataMesh({
      seed: Number(process.env.SEED ?? 1),
      size: Math.max(3, replicationFactor),
      replicationFactor,
      areDatagramsBlocked: false,
      directivesOf: typeof directives === 'function' ? directives : () => directives,
      onLine: (_name, line) => line.includes('scrub') && this.lines.push(line),
    })
    runUntilStable(this.mesh)
  }

  call(...requests: (string | string[])[]): string[] {
    const replies = requests.map(connect(this.mesh, this.mesh.up[0]!).call)
    // The owner that is not needed for the quorum gets its effects a little later.
    this.mesh.world.runFor(100)
    return replies
  }

  primaryOf(key: string): DataNode {
    return this.mesh.nodes.find((node, number) => node && isPrimary(this.mesh, number, key))!
  }

  replicasOf(key: string): DataNode[] {
    return this.mesh.up.filter((node) => node !== this.primaryOf(key))
  }

  corrupt({ node: { space } }: DataNode, key: string, damage: Damage = flipByte(0)): void {
    this.mesh.corruptedKeys.add(key)
    damage(space, space.peek(0, Buffer.from(key), 0, key.length))
  }

  get differing(): string[] {
    return keysWithDifferentValues(this.mesh.up)
  }

  /** The sum over all nodes. */
  stat(name: string): number {
    const stats = this.mesh.up.flatMap(({ node }) => node.state.mesh.stats())
    return stats.reduce(
      (sum, [each, value]) => (each === `mesh_scrub_${name}` ? sum + Number(value) : sum),
      0,
    )
  }

  deepRepair(node: DataNode): DeepRun {
    const run = node.mesh.replication.scrubber.startDeep(-1)
    runUntil(this.mesh, 'the deep repair ends', () => run.pass.isDone)
    return run
  }

  /** One whole background pass at each node. */
  scrub(): void {
    const counters = this.mesh.up.map(({ mesh }) => mesh.replication.scrubber.counters)
    const wanted = counters.map(({ passes }) => passes + 2)
    this.call('CONFIG SET scrub-interval 1')
    runUntil(this.mesh, 'a pass', () => counters.every(({ passes }, at) => passes >= wanted[at]!))
    this.call('CONFIG SET scrub-interval 0')
  }
}

const ON_DEMAND = { 'scrub-interval': '0', 'scrub-rate': '100mb' }

function flipByte(offset: number): Damage {
  return ({ entries }, ref) => {
    entries.valueBuffer(ref)[entries.valueStart(ref) + offset]! ^= 8
  }
}

/** Corrupts the last byte of `text`, wherever it is in the arena. */
function flipText(text: string): Damage {
  return ({ arena }) => {
    for (const segment of arena.bytes)
      for (let at = segment?.indexOf(text) ?? -1; at !== -1; at = segment!.indexOf(text, at + 1))
        segment![at + text.length - 1]! ^= 1
  }
}

function many(command: string, count: number, wordsOf: (index: number) => string): string {
  return [command, ...Array.from({ length: count }, (_, index) => wordsOf(index))].join(' ')
}

const LONG = 'x'.repeat(200_000)
const PENDING = `for i = 1, 1500 do redis.call('XADD', KEYS[1], i .. '-1', 'f', KEYS[1] .. i .. 'v') end`
const streamWithPending = (key: string) => [
  ['EVAL', PENDING, '1', key],
  `XGROUP CREATE ${key} a 0`,
  `XGROUP CREATE ${key} b 0`,
  `XREADGROUP GROUP a one STREAMS ${key} >`,
  `XREADGROUP GROUP b two COUNT 3 STREAMS ${key} >`,
]

/** For each key, the requests that create it and how to corrupt it. Large values have several chunks. */
const CASES: Readonly<Record<string, readonly [requests: (string | string[])[], damage: Damage]>> = {
  string: [['SET string value'], flipByte(0)],
  'long-string': [[`SET long-string ${LONG}`], flipByte(LONG.length - 1)],
  expiry: [
    ['SET expiry value EX 100000'],
    (space, ref) => space.setExpiryUnstamped(ref, space.entries.expiryOf(ref) + 1),
  ],
  hyperloglog: [['PFADD hyperloglog a b c', 'PFCOUNT hyperloglog'], flipByte(17)],
  json: [['JSON.SET json $ {"a":"in-json"}'], flipText('in-json')],
  list: [['RPUSH list a in-list b'], flipText('in-list')],
  'large-list': [[many('RPUSH large-list', 3000, (i) => `list${i}v`)], flipText('list2999v')],
  set: [['SADD set a in-set'], flipText('in-set')],
  integers: [['SADD integers 1 2 3'], flipByte(5)],
  'large-set': [[many('SADD large-set', 3000, (i) => `member${i}v`)], flipText('member1234v')],
  hash: [['HSET hash a in-hash'], flipText('in-hash')],
  'large-hash': [[many('HSET large-hash', 3000, (i) => `f${i} hash${i}v`)], flipText('hash1234v')],
  'long-field': [
    [`HSET long-field a 1 f ${LONG}`],
    (space, ref) => {
      const table = tableOf(space, ref)
      const element = table.find(Buffer.from('f'), 0, 1)
      table.nameBuffer(element)[table.valueStart(element) + LONG.length - 1]! ^= 1
    },
  ],
  'field-expiry': [
    ['HSET field-expiry f v', 'HEXPIRE field-expiry 100000 FIELDS 1 f'],
    (space, ref) => {
      const table = tableOf(space, ref)
      table.each((element) => table.setScore(element, table.scoreOf(element) + 1000))
    },
  ],
  zset: [['ZADD zset -0 a 2 in-zset'], flipText('in-zset')],
  'large-zset': [[many('ZADD large-zset', 3000, (i) => `${i} zset${i}v`)], flipText('zset2999v')],
  stream: [['XADD stream * f in-stream'], flipText('in-stream')],
  'large-stream': [streamWithPending('large-stream'), flipText('large-stream1500v')],
  pending: [
    streamWithPending('pending'),
    (space, ref) => {
      const { pending } = streamOf(space, ref).groups.get('a')!
      pending.seek(new StreamId().set(0, 1499, 0, 1))
      pending.set(DELIVERY_COUNT, 7)
    },
  ],
}
const KEYS = Object.keys(CASES).sort()

function writeCases(scenario: ScrubScenario): void {
  const replies = scenario.call(...Object.values(CASES).flatMap(([requests]) => requests))
  assert.deepEqual(
    replies.filter((reply) => /ERR/.test(reply)),
    [],
  )
}

function digestsOf({ mesh }: ScrubScenario): string[] {
  return mesh.up.map((node) => {
    node.hasLocalClients = true
    return connect(mesh, node).call(['DEBUG', 'DIGEST-VALUE', ...KEYS])
  })
}

test('a corrupt byte at a replica does not reach clients after a failover', () => {
  // Either replica may become the next primary.
  for (const index of [0, 1]) {
    const scenario = new ScrubScenario()
    const { mesh } = scenario
    scenario.call('SET balance 100')
    scenario.corrupt(scenario.replicasOf('balance')[index]!, 'balance')
    assert.deepEqual(scenario.call('INCR balance'), [':101'])
    mesh.world.runFor(120_000)
    mesh.crash(mesh.nodes.indexOf(scenario.primaryOf('balance')), false)
    runUntil(mesh, 'the failover', () => scenario.primaryOf('balance') !== undefined)
    assert.deepEqual(scenario.call('GET balance'), ['"101"'])
    assert.match(
      scenario.lines.join('\n'),
      /key balance: the copy at \S+ differed from the majority, and was replaced/,
    )
  }
})

for (const placement of ['single-primary', 'sharded'])
  for (const appendonly of ['no', 'yes'])
    test(`each type is repaired at a replica and at the primary: ${placement}, appendonly ${appendonly}`, () => {
      const scenario = new ScrubScenario({
        ...ON_DEMAND,
        placement,
        appendonly,
        'enable-debug-command': 'yes',
      })
      const { mesh } = scenario
      writeCases(scenario)
      const healthy = digestsOf(scenario)
      const corruptAll = (nodeOf: (key: string) => DataNode): void => {
        for (const key of KEYS) scenario.corrupt(nodeOf(key), key, CASES[key]![1])
        assert.deepEqual(scenario.differing, KEYS)
        if (appendonly === 'no') return
        // The corrupt values reach the snapshots, so only the log can repair them at the next start.
        let savedCount = 0
        for (const node of mesh.up) node.mesh.disk!.disk.save(() => savedCount++)
        runUntil(mesh, 'the snapshots are written', () => savedCount === 3)
      }
      const assertHealthyAfterRestart = (): void => {
        assert.deepEqual([scenario.differing, digestsOf(scenario)], [[], healthy])
        mesh.world.runFor(2000)
        const numbers = appendonly === 'yes' ? [0, 1, 2] : [1]
        for (const number of numbers) mesh.crash(number, true)
        for (const number of numbers) mesh.start(number)
        runUntilStable(mesh)
        assert.deepEqual([scenario.differing, digestsOf(scenario)], [[], healthy])
      }

      corruptAll((key) => scenario.replicasOf(key)[0]!)
      scenario.scrub()
      assert.deepEqual([scenario.stat('replica_replaced'), scenario.stat('unresolved')], [KEYS.length, 0])
      assertHealthyAfterRestart()

      corruptAll((key) => scenario.primaryOf(key))
      scenario.scrub()
      assert.deepEqual([scenario.differing, scenario.stat('unresolved')], [KEYS, KEYS.length])
      const mismatches = mesh.up.flatMap((node) => scenario.deepRepair(node).mismatches)
      assert.deepEqual([scenario.stat('primary_replaced'), scenario.stat('unresolved')], [KEYS.length, 0])
      assertHealthyAfterRestart()
      assert.deepEqual(scenario.call(['EXISTS', ...mismatches.map(({ savedAs }) => String(savedAs))]), [
        `:${KEYS.length}`,
      ])
    })

test('different encodings and idle times raise no alarm', () => {
  const small = {
    'hash-max-listpack-entries': '0',
    'zset-max-listpack-entries': '0',
    'set-max-intset-entries': '0',
  }
  const large = { 'hash-max-listpack-entries': '5000', 'zset-max-listpack-entries': '5000' }
  for (const first of [0, 1, 2]) {
    const scenario = new ScrubScenario((number) => ({
      ...ON_DEMAND,
      ...[small, large, {}][(first + number) % 3],
    }))
    writeCases(scenario)
    scenario.call('GET string', 'XREADGROUP GROUP b two STREAMS pending 0')
    const { counts, mismatches } = scenario.deepRepair(scenario.primaryOf('string'))
    assert.deepEqual([counts.equal, counts.skipped, mismatches], [KEYS.length, 0, []])
  }
})

test('a large key that is written all the time is compared and repaired, and no write is lost', () => {
  const scenario = new ScrubScenario({ 'scrub-interval': '0' })
  const { mesh } = scenario
  scenario.call(...CASES['large-hash']![0])
  scenario.corrupt(scenario.replicasOf('large-hash')[1]!, 'large-hash', CASES['large-hash']![1])
  const clients = [0, 1, 2].map((number) => repeat(mesh, number, 'HINCRBY large-hash count 1'))
  scenario.call('CONFIG SET scrub-interval 1')
  runUntil(mesh, 'the repair is verified', () => scenario.stat('keys_equal') > 0)
  for (const client of clients) client.isStopped = true
  mesh.world.runFor(500)
  const writeCount = clients.flatMap(({ history }) => history).length
  assert.deepEqual(scenario.call('HGET large-hash count'), [`"${writeCount}"`])
  assert.deepEqual(
    [scenario.stat('replica_replaced'), scenario.stat('keys_skipped'), scenario.differing],
    [1, 0, []],
  )
})

test('a deep repair undoes no write to a key whose primary is outvoted', () => {
  const scenario = new ScrubScenario(ON_DEMAND)
  const { mesh } = scenario
  scenario.call('HSET hash a in-hash')
  const primary = scenario.primaryOf('hash')
  scenario.corrupt(primary, 'hash', flipText('in-hash'))
  const clients = [0, 1, 2, 0, 1, 2].map((number) => repeat(mesh, number, 'HINCRBY hash count 1'))
  const [mismatch] = scenario.deepRepair(primary).mismatches
  assert.ok(mismatch!.result === 'primary-replaced' || /written continuously/.test(mismatch!.refusal!))
  for (const client of clients) client.isStopped = true
  mesh.world.runFor(500)
  scenario.deepRepair(primary)
  const writeCount = clients.flatMap(({ history }) => history).length
  assert.deepEqual(scenario.call('HGET hash count', 'HGET hash a'), [`"${writeCount}"`, '"in-hash"'])
})

test('without a majority nothing is changed, and the alarm clears when the key is written', () => {
  const scenario = new ScrubScenario(ON_DEMAND, 5)
  scenario.call('SET key value')
  const primary = scenario.primaryOf('key')
  const [first, second, absent] = scenario.replicasOf('key')
  scenario.corrupt(first!, 'key')
  scenario.corrupt(second!, 'key', flipByte(1))
  // Two of the four that reply agree with the primary, but an absent owner counts too.
  scenario.mesh.crash(scenario.mesh.nodes.indexOf(absent), false)
  assert.equal(scenario.deepRepair(primary).counts['no-majority'], 1)
  scenario.mesh.world.runFor(70_000)
  assert.deepEqual([scenario.differing, scenario.stat('unresolved'), scenario.lines.length], [['key'], 1, 1])
  scenario.call('DEL key')
  runUntil(scenario.mesh, 'the alarm ends', () => scenario.stat('unresolved') === 0, 1000)
})

test('the keys that are remembered, listed and saved are limited', () => {
  const scenario = new ScrubScenario(ON_DEMAND)
  const keys = ['a', 'b', 'c', 'd', 'e', 'f']
  scenario.call(...keys.map((key) => `SET ${key} ${LONG}`))
  const primary = scenario.primaryOf('a')
  const { counters, limits } = primary.mesh.replication.scrubber
  for (const key of keys) scenario.corrupt(primary, key)
  Object.assign(limits, { unresolvedMax: 3, listedMax: 4, savedKeysMax: 2 })
  const { counts, mismatches } = scenario.deepRepair(primary)
  assert.deepEqual([counts['primary-replaced'], counts['primary-outvoted'], mismatches.length], [2, 4, 4])
  assert.deepEqual([scenario.stat('unresolved'), counters.unresolvedDropped], [3, 1])

  Object.assign(limits, { savedKeysMax: 100, savedBytesMax: 1 })
  assert.equal(scenario.deepRepair(primary).counts['primary-replaced'], 1)

  scenario.call(`CONFIG SET maxmemory ${primary.node.space.usedBytes() + LONG.length / 2}`)
  assert.match(scenario.deepRepair(primary).mismatches[0]!.refusal!, /not enough memory/)
  assert.deepEqual([scenario.differing.length, scenario.call('DBSIZE')], [3, [':9']])
})

test('the background scrub respects scrub-rate within a large value, and an idle mesh stays idle', () => {
  const scenario = new ScrubScenario({ 'scrub-interval': '0', 'scrub-rate': '100kb' })
  const { mesh } = scenario
  scenario.call('SETRANGE large 3000000 x', 'CONFIG SET scrub-interval 1000')
  const isIdle = (): boolean => mesh.up.every(({ node }) => node.state.idleMode.isOn)
  const { counters } = scenario.primaryOf('large').mesh.replication.scrubber
  runUntil(mesh, 'the mesh is idle', isIdle, 1000)
  assert.equal(counters.passes, 0)
  // A late cycle must not slow down a node that has nothing else to do.
  Object.defineProperty(scenario.primaryOf('large').node.state.pressure, 'share', { value: 1 / 16 })
  runUntil(mesh, 'the pass ends', () => counters.passes === 1 || !isIdle(), 50)
  assert.deepEqual([isIdle(), counters.keysEqual], [true, 1])
  assert.ok(Math.abs(counters.lastPassMs - 30_000) < 3000, `${counters.lastPassMs} ms of virtual time`)
})

test('a simulation fails on divergent values and on an unexpected alarm', () => {
  const scenario = new ScrubScenario(ON_DEMAND)
  scenario.call('SET key value')
  scenario.corrupt(scenario.replicasOf('key')[0]!, 'key')
  scenario.mesh.corruptedKeys.clear()
  assert.match(String(scenario.mesh.faults), /the copies of key have one version, but different values/)
  assert.throws(() => scenario.scrub(), /key: replica-replaced/)
})

test('a scrub does not overflow a running export, and a key that it repairs stays in the export', () => {
  const scenario = new ScrubScenario(ON_DEMAND)
  scenario.call(
    'SET repaired original',
    ...Array.from({ length: 10 }, (_, index) => `SET long${index} ${LONG}`),
  )
  scenario.corrupt(scenario.replicasOf('repaired')[0]!, 'repaired')
  const primary = scenario.primaryOf('repaired')
  const { snapshots } = primary.node
  snapshots.limits.bytesMax = 3 * LONG.length
  const id = snapshots.begin(new Uint8Array(SLOT_COUNT).fill(1), false, THIS_NODE) as number
  assert.equal(scenario.deepRepair(primary).counts['replica-replaced'], 1)
  let exported = ''
  for (let isLast = false; !isLast;) {
    const chunk = snapshots.read(id, THIS_NODE, exported.length)
    if (typeof chunk === 'string') assert.fail(chunk)
    exported += chunk.bytes.toString('latin1')
    isLast = chunk.isLast
  }
  assert.ok(exported.includes('original'))
})
