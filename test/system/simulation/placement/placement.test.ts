/*
 * Tests the placement modes on full nodes: the switch and its warnings, when sharding is suggested, what a sharded mesh
 * refuses, and faults at chosen steps of a switch.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import { SERVING } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import { DataClient, transactionOf } from '../../../simulation/harness/data-client.ts'
import {
  ignoreMessages,
  ownerCountAt,
  repeat,
  runUntil,
  runUntilStable,
  send,
} from '../../../simulation/harness/data-helpers.ts'
import { DataMesh, type DataMeshOptions } from '../../../simulation/harness/data-mesh.ts'
import { status, warningsOf } from '../../../simulation/harness/operator.ts'
import { show } from '../../../support/reply.ts'

function meshOf(
  size: number,
  directives: Record<string, string> = {},
  more: Partial<DataMeshOptions> = {},
): DataMesh {
  const shape = {
    seed: Number(process.env.SEED ?? 1),
    size,
    replicationFactor: 3,
    areDatagramsBlocked: false,
  }
  const mesh = new DataMesh({
    ...shape,
    directivesOf: () => ({ placement: 'single-primary', ...directives }),
    ...more,
  })
  runUntilStable(mesh)
  return mesh
}

const placementAt = (mesh: DataMesh, number: number) => mesh.nodes[number]!.mesh.placementController.status
const primaryOf = (mesh: DataMesh): number =>
  mesh.nodes.findIndex((node) => node?.mesh.roles.roles.every((role) => role === SERVING))
const replicaOf = (mesh: DataMesh): number =>
  mesh.nodes.findIndex((node, number) => node?.mesh.roles.owns(0) && number !== primaryOf(mesh))

/** Sends the requests on one connection. Each is a command line or an array of arguments. */
function begin(mesh: DataMesh, number: number, ...requests: (string | string[])[]): DataClient {
  const left = requests.map((request) => (typeof request === 'string' ? request.split(' ') : request))
  const client: DataClient = new DataClient(mesh.world, mesh.wires, [], {
    ...{ name: `client-${mesh.world.nowMs}`, addresses: [mesh.addresses[number]!], readLevel: 'quorum' },
    ...{ thinkMsMin: 0, thinkMsMax: 0, pipeline: 1 },
    next: () => {
      client.isStopped = left.length === 1
      return left.shift()!
    },
  })
  return client
}

function lastReplyOf(mesh: DataMesh, client: DataClient): string {
  runUntil(mesh, 'the replies', () => client.isDone, 1)
  return show(client.history.at(-1)!.reply, 500)
}

const say = (mesh: DataMesh, number: number, ...requests: (string | string[])[]): string =>
  lastReplyOf(mesh, begin(mesh, number, ...requests))

function switchTo(mesh: DataMesh, mode: string): void {
  assert.equal(say(mesh, 0, `MESH PLACEMENT ${mode}`), '+OK')
  mesh.world.runFor(100)
  runUntilStable(mesh)
}

test('a cache scales from three nodes to five, shards only when asked, and scales back without a client error', () => {
  const lines: string[] = []
  const mesh = meshOf(3, {}, { onLine: (name, line) => void (name === 'n3' && lines.push(line)) })
  assert.equal(send(mesh, 0, 'MSET a 1 b 2 c 3 d 4'), 'OK')
  const late = [mesh.addNode(), mesh.addNode()]
  runUntil(mesh, 'all are ready', () => mesh.isStable && status(mesh, 0).state === 'ok')
  assert.deepEqual(placementAt(mesh, 3).standbys, ['n3', 'n4'])
  const roles = status(mesh, 0).nodes.map(({ role }) => role)
  assert.equal(roles.indexOf('primary'), primaryOf(mesh))
  assert.deepEqual(roles.sort(), ['primary', 'replica', 'replica', 'standby', 'standby'])
  mesh.world.runFor(70_000)
  assert.match(status(mesh, 0).summary, /n3 and n4 stand by\.$/)
  const requests = ['MSET a 1 b 2 c 3 d 4', 'MGET a b c d', 'INCR n', 'DEL x y z']
  const clients = requests.flatMap((request) => [0, 1, 3].map((number) => repeat(mesh, number, request)))
  mesh.world.runFor(500)
  assert.equal(say(mesh, 3, 'MESH PLACEMENT SHARDED'), '+OK')
  assert.match(lines.join('\n'), /In sharded mode, transactions.* CROSSSLOT .*MSET/)
  mesh.world.runFor(1000)
  for (const client of clients) client.isStopped = true
  runUntil(mesh, 'all replies', () => clients.every(({ isDone }) => isDone))
  const history = clients.flatMap((client) => client.history)
  assert.deepEqual(new Set(history.map(({ outcome }) => outcome)), new Set(['done']))
  assert.ok(history.every(({ invokedMs, returnedMs }) => returnedMs - invokedMs < 1000))
  const replies = history.filter(({ args }) => args[0] === 'MGET').map(({ reply }) => show(reply))
  assert.deepEqual(new Set(replies), new Set(['["1", "2", "3", "4"]']))
  assert.equal(send(mesh, 4, 'GET n'), String(history.filter(({ args }) => args[0] === 'INCR').length))
  runUntil(mesh, 'all five are owners', () => ownerCountAt(mesh, 0) === 5 && mesh.isStable)
  assert.match(lines.join('\n'), /stands? by.*\n(?:.*\n)*.*The keys are sharded across all nodes/)
  for (const number of late) {
    mesh.leave(number, 60_000)
    runUntil(mesh, 'the node has left', () => !mesh.isUp(number))
  }
  runUntilStable(mesh)
  assert.deepEqual([placementAt(mesh, 0).phase, say(mesh, 1, 'MGET a d')], ['sharded', '["1", "4"]'])
  switchTo(mesh, 'SINGLE-PRIMARY')
  assert.equal(say(mesh, 1, 'MSETNX a 5 d 6'), ':0')
})

test('status suggests sharding only while standbys idle beside a full or busy primary', () => {
  const mesh = meshOf(3, { maxmemory: '4mb', 'maxmemory-policy': 'allkeys-lru' })
  const suggestion = (): string | undefined =>
    /The primary uses \d+ % of (.*?)\. .*run hypercache placement sharded/.exec(status(mesh, 1).summary)?.[1]
  const value = 'v'.repeat(20_000)
  say(mesh, 0, ...Array.from({ length: 250 }, (_, at) => `SET k${at} ${value}`))
  assert.equal(suggestion(), undefined, 'without a standby, sharding adds no memory')
  mesh.addNode()
  runUntilStable(mesh)
  assert.equal(suggestion(), 'its maxmemory')
  say(mesh, 0, 'FLUSHALL')
  mesh.world.runFor(1000)
  assert.equal(suggestion(), undefined)

  const { ports } = mesh.nodes[primaryOf(mesh)]!.node.state
  const startMs = mesh.world.nowMs
  ports.readCpuTime = () => ({
    cpuSystemSeconds: 0,
    cpuUserSeconds: (0.9 * (mesh.world.nowMs - startMs)) / 1000,
  })
  mesh.world.runFor(21_000)
  assert.equal(suggestion(), 'a core')
})

const script = (code: string, ...keys: string[]): string[] => ['EVAL', code, String(keys.length), ...keys]

const REFUSED_IF_SHARDED: readonly (readonly (string | string[])[])[] = [
  [transactionOf(['SET a 1', 'SET b 1', 'SET c 1'])],
  ['WATCH a', transactionOf(['SET b 1'])],
  [transactionOf(['DBSIZE'])],
  [script('return 1', 'a', 'b')],
  [script("return redis.call('get', 'b')", 'a')],
  [script("return redis.call('keys', 'a*')", 'a')],
  ['BRPOP x y 0.01'],
  ['RENAMENX a b'],
]

const ALLOWED_IF_SHARDED = [
  ...[
    'MSET a 1 b 1',
    'MGET a b',
    'EXISTS a b',
    'TOUCH a b',
    'UNLINK a b',
    'DEL a b',
    'KEYS *',
    'BRPOP {l}a {l}b 0.01',
  ],
  ...[transactionOf(['INCR a', 'EXPIRE a 9', 'PUBLISH b c']), script('return 1'), 'SORT {l} BY {l}*'],
  script("return redis.call('scan', 0, 'match', 'a\\\\*')", 'a*'),
  script("redis.call('keys', 'bull:q:*') return redis.call('get', 'bull:q:{id}')", 'bull:q:a', 'bull:q:b'),
]

test('doctor explains CROSSSLOT once a sharded mesh has refused a request, until it has a single primary again', () => {
  const mesh = meshOf(3, { placement: 'sharded' })
  const warning = (): string => String(warningsOf(mesh, 0, 'placement'))
  say(mesh, 1, ...ALLOWED_IF_SHARDED)
  assert.equal(warning(), '')
  for (const [at, requests] of REFUSED_IF_SHARDED.entries()) {
    assert.match(say(mesh, at % 3, ...requests), /^-/)
    assert.match(warning(), new RegExp(`refused ${at + 1} requests? .*CROSSSLOT`), String(requests))
  }
  switchTo(mesh, 'SINGLE-PRIMARY')
  assert.doesNotMatch(warning(), /CROSSSLOT/)
})

test('a sharded mesh refuses cross-slot requests with a specific error, even those blocked or queued before the switch', () => {
  const mesh = meshOf(3)
  const waiting = [0, 1, 2].map((number) => begin(mesh, number, 'BLMOVE a b LEFT LEFT 0'))
  mesh.world.runFor(100)
  switchTo(mesh, 'SHARDED')
  const keys =
    /CROSSSLOT Keys in request don't hash to the same slot \('a' and 'b'\): give the keys a common \{tag\}/
  for (const client of waiting) assert.match(lastReplyOf(mesh, client), keys)
  for (const number of [0, 1, 2]) {
    assert.match(say(mesh, number, transactionOf(['SET a 1', 'SET b 1'])), keys)
    assert.match(say(mesh, number, 'WATCH b', transactionOf(['SET a 1'])), keys)
    assert.match(
      say(mesh, number, transactionOf(['DBSIZE'])),
      /^-EXECABORT .*DBSIZE affects the keys of all nodes/,
    )
    assert.match(
      say(mesh, number, script("return redis.call('keys', 'a*')", 'a')),
      /KEYS over the keys of all nodes/,
    )
    assert.match(say(mesh, number, script("return redis.call('get', 'a')")), /'a' is not declared/)
    // Some of these keys have the same primary as `a`.
    for (const key of 'bcdefgh')
      assert.match(
        say(mesh, number, script(`return redis.call('get', '${key}')`, 'a')),
        /is not in the slot of the declared/,
      )
    for (const request of ALLOWED_IF_SHARDED) assert.doesNotMatch(say(mesh, number, request), /^-/)
  }
})

test('switching back to single-primary mode reports the memory shortfall, and succeeds when the keys fit', () => {
  const mesh = meshOf(6, { placement: 'sharded', maxmemory: '6mb' })
  const value = 'v'.repeat(20_000)
  say(mesh, 0, ...Array.from({ length: 330 }, (_, at) => `SET k${at} ${value}`))
  assert.match(
    say(mesh, 0, 'MESH PLACEMENT SINGLE-PRIMARY'),
    /^-ERR the whole dataset takes \d+ MB, and n\d lacks \d MB/,
  )
  for (const number of mesh.addresses.keys()) send(mesh, number, 'CONFIG SET maxmemory 20mb')
  switchTo(mesh, 'SINGLE-PRIMARY')
  assert.equal(say(mesh, 5, transactionOf(['STRLEN k1', 'DBSIZE'])), '[:20000, :330]')
  // The restarted node's own directive is ignored.
  mesh.crash(0, false)
  mesh.start(0)
  runUntilStable(mesh)
  assert.deepEqual([placementAt(mesh, 0).mode, ownerCountAt(mesh, 0)], ['single-primary', 3])
})

test('sharding is refused while a standby is too small for its share of the keys', () => {
  const mesh = meshOf(4, { maxmemory: '20mb' })
  const standby = mesh.nodes.findIndex((node) => !node?.mesh.roles.owns(0))
  const value = 'v'.repeat(20_000)
  say(mesh, 0, ...Array.from({ length: 500 }, (_, at) => `SET k${at} ${value}`))
  mesh.nodes[standby]!.node.state.config.set('maxmemory', '6mb')
  assert.match(
    say(mesh, 0, 'MESH PLACEMENT SHARDED'),
    /^-ERR the whole dataset takes \d+ MB, and n\d lacks \d MB/,
  )
  assert.equal(placementAt(mesh, 0).mode, 'single-primary')
  mesh.nodes[standby]!.node.state.config.set('maxmemory', '10mb')
  switchTo(mesh, 'SHARDED')
  assert.equal(say(mesh, 0, 'DBSIZE'), ':500')
})

test('the last node of a sharded mesh switches to single-primary mode alone', () => {
  const mesh = meshOf(2, { placement: 'sharded' }, { replicationFactor: 1 })
  mesh.leave(1, 60_000)
  runUntil(mesh, 'the node has left', () => !mesh.isUp(1))
  runUntilStable(mesh)
  switchTo(mesh, 'SINGLE-PRIMARY')
  assert.equal(say(mesh, 0, transactionOf(['SET a 1', 'GET a'])), '[+OK, "1"]')
})

test('a switch gives each standby its share', () => {
  const mesh = meshOf(6)
  assert.equal(say(mesh, 5, 'MESH PLACEMENT SHARDED'), '+OK')
  runUntil(mesh, 'the mesh has sharded', () => placementAt(mesh, 5).phase === 'sharded', 1)
  runUntilStable(mesh)
  assert.ok(mesh.up.every(({ mesh: { roles } }) => roles.roles.includes(SERVING) && !roles.ownsAll))
})

test('the successor of a leaving primary is elected once, and compares no key', () => {
  const mesh = meshOf(3)
  say(mesh, 0, 'SET a 1')
  const primary = primaryOf(mesh)
  const { replicaView } = mesh.nodes[replicaOf(mesh)]!.mesh.replication
  const term = replicaView.termOf(0)
  mesh.leave(primary, 60_000)
  runUntil(mesh, 'the primary has left', () => !mesh.isUp(primary))
  assert.deepEqual(
    [replicaView.termOf(0), mesh.nodes[primaryOf(mesh)]!.mesh.replication.host.counters.keysCompared],
    [term + 1, 0],
  )
})

const DIRECTIONS = [
  { from: 'single-primary', to: 'sharded', keys: ['a', 'b'] },
  { from: 'sharded', to: 'single-primary', keys: ['{a}1', '{a}2'] },
] as const

for (const { from, keys, to } of DIRECTIONS) {
  const write = (value: string): string[] => transactionOf(keys.map((key) => `SET ${key} ${value}`))
  const read = `MGET ${keys.join(' ')}`

  test(`an uncommitted transaction from before the switch is rolled back: ${from} to ${to}`, () => {
    const mesh = meshOf(3, { placement: from })
    say(mesh, 0, write('old'))
    const slot = mesh.up[0]!.node.space.groups.slotOf(Buffer.from(keys[0]), 0, keys[0].length)
    const old = mesh.nodes.findIndex((node) => node!.mesh.roles.roles[slot] === SERVING)
    const other = (old + 1) % 3
    mesh.isolate(mesh.addresses[old]!, true)
    begin(mesh, old, write('lost'))
    runUntil(mesh, 'the node is removed', () => mesh.nodes[other]!.mesh.members.agreed.size === 2)
    mesh.nodes[other]!.mesh.placementController.setMode(to)
    runUntil(mesh, 'the switch', () => placementAt(mesh, other).phase === to)
    assert.equal(send(mesh, other, `SET ${keys[0]} new`), 'OK')
    mesh.isolate(mesh.addresses[old]!, false)
    runUntilStable(mesh)
    runUntil(mesh, 'the owners are equal', () => mesh.slotsThatDiffer().length === 0, 1000)
    assert.equal(say(mesh, old, read), '["new", "old"]')
  })

  for (const copies of [3, 5]) {
    test(`a switch completes if the primary dies after any message: ${from} to ${to}, ${copies} copies`, () => {
      const mesh = meshOf(copies, { placement: from }, { replicationFactor: copies })
      const sealedNumber = (): number =>
        mesh.nodes.findIndex((node) =>
          node!.mesh.replication.host.shards.led.some(({ state }) => state.seal !== null),
        )
      mesh.onStart = (node) => {
        node.mesh.replication.host.directory.desired.limits.quietMs = 1000
      }
      mesh.up.forEach(mesh.onStart)
      // The seal, its acknowledgments, and the first messages about the new shards.
      for (let count = 0; count <= 3 * (copies - 1); count++) {
        say(mesh, 0, write(`v${count}`))
        for (const node of mesh.up) node.mesh.placementController.setMode(to)
        runUntil(mesh, 'the seal', () => sealedNumber() !== -1, 0.1)
        const victim = sealedNumber()
        let left = count
        const resumers = mesh.up.map((node) => ignoreMessages(node, () => left-- <= 0))
        runUntil(mesh, 'the messages', () => left <= 0, 0.05)
        mesh.crash(victim, false)
        for (const resume of resumers) resume()
        mesh.start(victim)
        runUntilStable(mesh)
        assert.deepEqual(phasesOf(mesh), [to])
        assert.equal(say(mesh, victim, read), `["v${count}", "v${count}"]`)
        mesh.nodes[0]!.mesh.placementController.setMode(from)
        mesh.world.runFor(100)
        runUntilStable(mesh)
      }
    })
  }
}

const phasesOf = (mesh: DataMesh): string[] => [
  ...new Set(mesh.up.map((node) => node.mesh.placementController.status.phase)),
]

test('the directive and MESH PLACEMENT accept together and spread, and report the current names', () => {
  const mesh = meshOf(3, { placement: 'Together' })
  assert.match(say(mesh, 0, 'CONFIG GET placement'), /"single-primary"/)
  switchTo(mesh, 'SPREAD')
  assert.match(say(mesh, 0, 'MESH PLACEMENT'), /"mode", "sharded"/)
  switchTo(mesh, 'together')
  assert.match(say(mesh, 0, 'MESH PLACEMENT'), /"mode", "single-primary"/)
  assert.match(say(mesh, 0, 'MESH PLACEMENT constructor'), /^-ERR syntax/)
})
