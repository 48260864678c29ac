/*
 * The scrub in simulated meshes: copies are corrupted in memory, without a new version.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { THIS_NODE } from '../../src/node/snapshots.ts'
import type { DeepRun } from '../../src/replication/scrub/scrubber.ts'
import { tableOf } from '../../src/store/collections/large-table.ts'
import { SLOT_COUNT } from '../../src/store/index/hash-slot.ts'
import type { Keyspace } from '../../src/store/keyspace.ts'
import { DELIVERY_COUNT } from '../../src/store/streams/consumer-group.ts'
import { streamOf } from '../../src/store/streams/stream.ts'
import { StreamId } from '../../src/store/streams/stream-id.ts'
import { connect, type Directives } from './client-scene.ts'
import { DataMesh } from './data-mesh.ts'
import type { DataNode } from './data-node.ts'
import { isPrimary, repeat, runUntil, runUntilCalm } from './data-scenes.ts'
import { keysWithDifferentValues } from './value-oracle.ts'

type Damage = (space: Keyspace, ref: number) => void

class ScrubScene {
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
    runUntilCalm(this.mesh)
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
  figure(name: string): number {
    const figures = this.mesh.up.flatMap(({ node }) => node.state.mesh.figures())
    return figures.reduce(
      (sum, [each, value]) => (each === `mesh_scrub_${name}` ? sum + Number(value) : sum),
      0,
    )
  }

  deepRepair(node: DataNode): DeepRun {
    const run = node.mesh.replication.scrub.startDeep(-1)
    runUntil(this.mesh, 'the deep repair ends', () => run.pass.isDone)
    return run
  }

  /** One whole background pass at each node. */
  scrub(): void {
    const counters = this.mesh.up.map(({ mesh }) => mesh.replication.scrub.counters)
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

function writeCases(scene: ScrubScene): void {
  const replies = scene.call(...Object.values(CASES).flatMap(([requests]) => requests))
  assert.deepEqual(
    replies.filter((reply) => /ERR/.test(reply)),
    [],
  )
}

function digestsOf({ mesh }: ScrubScene): string[] {
  return mesh.up.map((node) => {
    node.hasLocalClients = true
    return connect(mesh, node).call(['DEBUG', 'DIGEST-VALUE', ...KEYS])
  })
}

test('a corrupt byte at a replica does not reach clients after a failover', () => {
  // Either replica may become the next primary.
  for (const index of [0, 1]) {
    const scene = new ScrubScene()
    const { mesh } = scene
    scene.call('SET balance 100')
    scene.corrupt(scene.replicasOf('balance')[index]!, 'balance')
    assert.deepEqual(scene.call('INCR balance'), [':101'])
    mesh.world.runFor(120_000)
    mesh.crash(mesh.nodes.indexOf(scene.primaryOf('balance')), false)
    runUntil(mesh, 'the failover', () => scene.primaryOf('balance') !== undefined)
    assert.deepEqual(scene.call('GET balance'), ['"101"'])
    assert.match(
      scene.lines.join('\n'),
      /key balance: the copy at \S+ differed from the majority, and was replaced/,
    )
  }
})

for (const placement of ['together', 'spread'])
  for (const appendonly of ['no', 'yes'])
    test(`each type is repaired at a replica and at the primary: ${placement}, appendonly ${appendonly}`, () => {
      const scene = new ScrubScene({ ...ON_DEMAND, placement, appendonly, 'enable-debug-command': 'yes' })
      const { mesh } = scene
      writeCases(scene)
      const healthy = digestsOf(scene)
      const corruptAll = (nodeOf: (key: string) => DataNode): void => {
        for (const key of KEYS) scene.corrupt(nodeOf(key), key, CASES[key]![1])
        assert.deepEqual(scene.differing, KEYS)
        if (appendonly === 'no') return
        // The corrupt values reach the snapshots, so only the log can repair them at the next start.
        let savedCount = 0
        for (const node of mesh.up) node.mesh.disk!.disk.save(() => savedCount++)
        runUntil(mesh, 'the snapshots are written', () => savedCount === 3)
      }
      const assertHealthyAfterRestart = (): void => {
        assert.deepEqual([scene.differing, digestsOf(scene)], [[], healthy])
        mesh.world.runFor(2000)
        const numbers = appendonly === 'yes' ? [0, 1, 2] : [1]
        for (const number of numbers) mesh.crash(number, true)
        for (const number of numbers) mesh.start(number)
        runUntilCalm(mesh)
        assert.deepEqual([scene.differing, digestsOf(scene)], [[], healthy])
      }

      corruptAll((key) => scene.replicasOf(key)[0]!)
      scene.scrub()
      assert.deepEqual([scene.figure('replica_replaced'), scene.figure('unresolved')], [KEYS.length, 0])
      assertHealthyAfterRestart()

      corruptAll((key) => scene.primaryOf(key))
      scene.scrub()
      assert.deepEqual([scene.differing, scene.figure('unresolved')], [KEYS, KEYS.length])
      const mismatches = mesh.up.flatMap((node) => scene.deepRepair(node).mismatches)
      assert.deepEqual([scene.figure('primary_replaced'), scene.figure('unresolved')], [KEYS.length, 0])
      assertHealthyAfterRestart()
      assert.deepEqual(scene.call(['EXISTS', ...mismatches.map(({ savedAs }) => String(savedAs))]), [
        `:${KEYS.length}`,
      ])
    })

test('different encodings, idle times and early expiry raise no alarm', () => {
  const small = {
    'hash-max-listpack-entries': '0',
    'zset-max-listpack-entries': '0',
    'set-max-intset-entries': '0',
  }
  const large = { 'hash-max-listpack-entries': '5000', 'zset-max-listpack-entries': '5000' }
  for (const first of [0, 1, 2]) {
    const scene = new ScrubScene((number) => ({ ...ON_DEMAND, ...[small, large, {}][(first + number) % 3] }))
    writeCases(scene)
    scene.call('GET string', 'XREADGROUP GROUP b two STREAMS pending 0', 'SET brief v PX 4000')
    const { space } = scene.replicasOf('brief')[0]!.node
    space.vanish(space.peek(0, Buffer.from('brief'), 0, 5), 'expired')
    const { counts, mismatches } = scene.deepRepair(scene.primaryOf('string'))
    assert.deepEqual([counts.equal, counts.skipped, mismatches], [KEYS.length, 0, []])
  }
})

test('a large key that is written all the time is compared and repaired, and no write is lost', () => {
  const scene = new ScrubScene({ 'scrub-interval': '0' })
  const { mesh } = scene
  scene.call(...CASES['large-hash']![0])
  scene.corrupt(scene.replicasOf('large-hash')[1]!, 'large-hash', CASES['large-hash']![1])
  const clients = [0, 1, 2].map((number) => repeat(mesh, number, 'HINCRBY large-hash count 1'))
  scene.call('CONFIG SET scrub-interval 1')
  runUntil(mesh, 'the repair is verified', () => scene.figure('keys_equal') > 0)
  for (const client of clients) client.isStopped = true
  mesh.world.runFor(500)
  const writeCount = clients.flatMap(({ history }) => history).length
  assert.deepEqual(scene.call('HGET large-hash count'), [`"${writeCount}"`])
  assert.deepEqual(
    [scene.figure('replica_replaced'), scene.figure('keys_skipped'), scene.differing],
    [1, 0, []],
  )
})

test('a deep repair undoes no write to a key whose primary is outvoted', () => {
  const scene = new ScrubScene(ON_DEMAND)
  const { mesh } = scene
  scene.call('HSET hash a in-hash')
  const primary = scene.primaryOf('hash')
  scene.corrupt(primary, 'hash', flipText('in-hash'))
  const clients = [0, 1, 2, 0, 1, 2].map((number) => repeat(mesh, number, 'HINCRBY hash count 1'))
  const [mismatch] = scene.deepRepair(primary).mismatches
  assert.ok(mismatch!.result === 'primary-replaced' || /written continuously/.test(mismatch!.refusal!))
  for (const client of clients) client.isStopped = true
  mesh.world.runFor(500)
  scene.deepRepair(primary)
  const writeCount = clients.flatMap(({ history }) => history).length
  assert.deepEqual(scene.call('HGET hash count', 'HGET hash a'), [`"${writeCount}"`, '"in-hash"'])
})

test('without a majority nothing is changed, and the alarm clears when the key is written', () => {
  const scene = new ScrubScene(ON_DEMAND, 5)
  scene.call('SET key value')
  const primary = scene.primaryOf('key')
  const [first, second, absent] = scene.replicasOf('key')
  scene.corrupt(first!, 'key')
  scene.corrupt(second!, 'key', flipByte(1))
  // Two of the four that reply agree with the primary, but an absent owner counts too.
  scene.mesh.crash(scene.mesh.nodes.indexOf(absent), false)
  assert.equal(scene.deepRepair(primary).counts['no-majority'], 1)
  scene.mesh.world.runFor(70_000)
  assert.deepEqual([scene.differing, scene.figure('unresolved'), scene.lines.length], [['key'], 1, 1])
  scene.call('DEL key')
  runUntil(scene.mesh, 'the alarm ends', () => scene.figure('unresolved') === 0, 1000)
})

test('the keys that are remembered, listed and saved are limited', () => {
  const scene = new ScrubScene(ON_DEMAND)
  const keys = ['a', 'b', 'c', 'd', 'e', 'f']
  scene.call(...keys.map((key) => `SET ${key} ${LONG}`))
  const primary = scene.primaryOf('a')
  const { counters, limits } = primary.mesh.replication.scrub
  for (const key of keys) scene.corrupt(primary, key)
  Object.assign(limits, { unresolvedMax: 3, listedMax: 4, savedKeysMax: 2 })
  const { counts, mismatches } = scene.deepRepair(primary)
  assert.deepEqual([counts['primary-replaced'], counts['primary-outvoted'], mismatches.length], [2, 4, 4])
  assert.deepEqual([scene.figure('unresolved'), counters.unresolvedDropped], [3, 1])

  Object.assign(limits, { savedKeysMax: 100, savedBytesMax: 1 })
  assert.equal(scene.deepRepair(primary).counts['primary-replaced'], 1)

  scene.call(`CONFIG SET maxmemory ${primary.node.space.usedBytes() + LONG.length / 2}`)
  assert.match(scene.deepRepair(primary).mismatches[0]!.refusal!, /not enough memory/)
  assert.deepEqual([scene.differing.length, scene.call('DBSIZE')], [3, [':9']])
})

test('the background scrub respects scrub-rate within a large value, and an idle mesh stays idle', () => {
  const scene = new ScrubScene({ 'scrub-interval': '0', 'scrub-rate': '100kb' })
  const { mesh } = scene
  scene.call('SETRANGE large 3000000 x', 'CONFIG SET scrub-interval 1000')
  const isIdle = (): boolean => mesh.up.every(({ node }) => node.state.idleMode.isOn)
  const { counters } = scene.primaryOf('large').mesh.replication.scrub
  runUntil(mesh, 'the mesh is idle', isIdle, 1000)
  assert.equal(counters.passes, 0)
  // A late cycle must not slow down a node that has nothing else to do.
  Object.defineProperty(scene.primaryOf('large').node.state.pressure, 'share', { value: 1 / 16 })
  runUntil(mesh, 'the pass ends', () => counters.passes === 1 || !isIdle(), 50)
  assert.deepEqual([isIdle(), counters.keysEqual], [true, 1])
  assert.ok(Math.abs(counters.lastPassMs - 30_000) < 3000, `${counters.lastPassMs} ms of virtual time`)
})

test('a simulation fails on divergent values and on an unexpected alarm', () => {
  const scene = new ScrubScene(ON_DEMAND)
  scene.call('SET key value')
  scene.corrupt(scene.replicasOf('key')[0]!, 'key')
  scene.mesh.corruptedKeys.clear()
  assert.match(String(scene.mesh.faults), /the copies of key have one version, but different values/)
  assert.throws(() => scene.scrub(), /key: replica-replaced/)
})

test('a scrub does not overflow a running export, and a key that it repairs stays in the export', () => {
  const scene = new ScrubScene(ON_DEMAND)
  scene.call('SET repaired original', ...Array.from({ length: 10 }, (_, index) => `SET long${index} ${LONG}`))
  scene.corrupt(scene.replicasOf('repaired')[0]!, 'repaired')
  const primary = scene.primaryOf('repaired')
  const { snapshots } = primary.node
  snapshots.limits.bytesMax = 3 * LONG.length
  const id = snapshots.begin(new Uint8Array(SLOT_COUNT).fill(1), false, THIS_NODE) as number
  assert.equal(scene.deepRepair(primary).counts['replica-replaced'], 1)
  let exported = ''
  for (let isLast = false; !isLast; ) {
    const chunk = snapshots.read(id, THIS_NODE, exported.length)
    if (typeof chunk === 'string') assert.fail(chunk)
    exported += chunk.bytes.toString('latin1')
    isLast = chunk.isLast
  }
  assert.ok(exported.includes('original'))
})
