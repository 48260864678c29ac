/*
 * Tests `placement auto` on full nodes: when the mesh switches to sharded mode, what keeps it in single-primary mode,
 * and faults at chosen steps of a switch.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import { FIRST_SHARDED_EPOCH } from '../../../../src/mesh/placement/epoch.ts'
import { SERVING } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import { connect } from '../../../simulation/fixtures/client-fixture.ts'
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

const DAY_MS = 86_400_000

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
  const mesh = new DataMesh({ ...shape, directivesOf: () => ({ placement: 'auto', ...directives }), ...more })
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

test('a cache scales from three nodes to five and back without an operator command or a client error', () => {
  const lines: string[] = []
  const mesh = meshOf(3, {}, { onLine: (name, line) => void (name === 'n3' && lines.push(line)) })
  assert.equal(send(mesh, 0, 'MSET a 1 b 2 c 3 d 4'), 'OK')
  const late = [mesh.addNode(), mesh.addNode()]
  runUntil(mesh, 'all are ready', () => mesh.isStable && status(mesh, 0).state === 'ok')
  assert.deepEqual(placementAt(mesh, 3).standbys, ['n3', 'n4'])
  const roles = status(mesh, 0).nodes.map(({ role }) => role)
  assert.equal(roles.indexOf('primary'), primaryOf(mesh))
  assert.deepEqual(roles.sort(), ['primary', 'replica', 'replica', 'standby', 'standby'])
  assert.match(
    status(mesh, 0).summary,
    /n3 and n4 stand by\. The mesh will shard its keys across all nodes in \d+ s/,
  )
  runUntil(mesh, 'the time is nearly over', () => placementAt(mesh, primaryOf(mesh)).shardingInMs! < 500)
  const requests = ['MSET a 1 b 2 c 3 d 4', 'MGET a b c d', 'INCR n', 'DEL x y z']
  const clients = requests.flatMap((request) => [0, 1, 3].map((number) => repeat(mesh, number, request)))
  mesh.world.runFor(1500)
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
  runUntil(mesh, 'the mesh is single-primary again', () => placementAt(mesh, 1).phase === 'single-primary')
  assert.equal(say(mesh, 1, 'MSETNX a 5 d 6'), ':0')
})

test('a five-node mesh stays single-primary until its first write is old enough, and a replacement is not an additional node', () => {
  const five = meshOf(5, { 'shard-after': '10' })
  five.world.runFor(30_000)
  assert.match(status(five, 0).summary, /some time after its first write/)
  send(five, 4, 'SET k v')
  five.world.runFor(9000)
  assert.equal(placementAt(five, 0).phase, 'single-primary')
  five.world.runFor(4000)
  assert.equal(placementAt(five, 0).phase, 'sharded')

  const three = meshOf(3, { 'shard-after': '10' })
  send(three, 0, 'SET k v')
  three.crash(2, true)
  three.addNode()
  three.world.runFor(40_000)
  assert.deepEqual([placementAt(three, 3).phase, placementAt(three, 3).standbys], ['single-primary', []])
})

const script = (code: string, ...keys: string[]): string[] => ['EVAL', code, String(keys.length), ...keys]

const NEED_ONE_PRIMARY: readonly (readonly [example: string, ...requests: (string | string[])[]])[] = [
  ['EXEC a b', transactionOf(['SET a 1', 'SET b 1'])],
  ['EXEC a b', transactionOf(['MSET a 1 b 1'])],
  ['EXEC a b', 'WATCH a', transactionOf(['SET b 1'])],
  ['EXEC DBSIZE', transactionOf(['DBSIZE'])],
  ['EVAL a b', script('return 1', 'a', 'b')],
  ['EVAL a b', script("return redis.call('get', 'b')", 'a')],
  ['EVAL b', script("return redis.call('get', 'b')")],
  ['EXEC a', transactionOf(['SET a 1', "EVAL return(redis.call('get','a')) 0"])],
  ['EXEC a b', transactionOf(['SET a 1', 'SPUBLISH b c'])],
  ['EVAL KEYS', script("return redis.call('keys', 'a*')", 'a')],
  ['BRPOP x y', 'BRPOP x y 0.01'],
  ['RENAMENX a b', 'SET a 1', 'RENAMENX a b'],
  ['SINTER x y', 'SINTER x y'],
  ['SORT l', 'SORT l BY w*'],
]

const NEED_NONE = [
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

for (const size of [1, 3]) {
  test(`the guard finds exactly the requests that need one primary: ${size} nodes`, () => {
    const mesh = meshOf(size)
    const entry = Math.max(0, replicaOf(mesh))
    assert.doesNotMatch(say(mesh, entry, ...NEED_NONE), /^-/)
    mesh.world.runFor(2000)
    assert.deepEqual(placementAt(mesh, entry).requests, [])
    for (const [example, ...requests] of NEED_ONE_PRIMARY) {
      assert.doesNotMatch(say(mesh, entry, ...requests), /^-/)
      mesh.world.runFor(1500)
      assert.deepEqual(placementAt(mesh, entry).requests, [example])
      mesh.nodes[entry]!.mesh.membership.generation.agreement.set('needs-one-primary', '0')
      mesh.world.runFor(1500)
    }
  })
}

test('a transaction keeps the mesh in single-primary mode for 35 days, even across a rolling restart', () => {
  const mesh = meshOf(3, { 'shard-after': '5' })
  say(mesh, 1, transactionOf(['LPUSH celery 1', 'HSET unacked f 1']))
  mesh.world.runFor(1000)
  for (const number of [0, 1, 2]) {
    mesh.crash(number, false)
    mesh.start(number)
    runUntilStable(mesh)
  }
  mesh.addNode()
  mesh.world.runFor(20_000)
  assert.match(
    status(mesh, 3).summary,
    /n3 stands by, because clients send requests .*: EXEC celery unacked\./,
  )
  assert.match(say(mesh, 3, 'MESH PLACEMENT SHARDED'), /^-ERR .*EXEC celery unacked.*force/)
  for (const [days, phase] of [
    [34, 'single-primary'],
    [36, 'sharded'],
  ] as const) {
    for (const { mesh: node } of mesh.up) node.meshTime.observe(node.clock.wallMs() + days * DAY_MS)
    mesh.world.runFor(10_000)
    assert.equal(placementAt(mesh, 3).phase, phase)
  }
})

test('a sharded mesh refuses cross-slot requests with a specific error, even those blocked or queued before the switch', () => {
  const mesh = meshOf(3)
  const waiting = [0, 1, 2].map((number) => begin(mesh, number, 'BLMOVE a b LEFT LEFT 0'))
  mesh.world.runFor(100)
  switchTo(mesh, 'SHARDED FORCE')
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
    for (const request of NEED_NONE) assert.doesNotMatch(say(mesh, number, request), /^-/)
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

/** Creates a mesh that has switched to sharded mode automatically. */
function autoShardedMesh(size: number, directives: Record<string, string> = {}): DataMesh {
  const mesh = meshOf(size, { 'shard-after': '10', ...directives })
  begin(mesh, 0, 'SET a 1', 'SET b 2')
  runUntil(mesh, 'the mesh is sharded', () => String(phasesOf(mesh)) === 'sharded' && mesh.isStable)
  return mesh
}

function drain(mesh: DataMesh, number: number): void {
  mesh.leave(number, 60_000)
  runUntil(mesh, 'the node has left', () => !mesh.isUp(number))
}

test('planned departures return an auto mesh to single-primary mode, even if the leader leaves and all nodes restart', () => {
  const mesh = autoShardedMesh(5, { appendonly: 'yes' })
  drain(mesh, 4)
  mesh.world.runFor(20_000)
  assert.deepEqual(phasesOf(mesh), ['sharded'])
  const { leaderId } = mesh.up[0]!.mesh.membership.generation.agreement
  drain(
    mesh,
    mesh.nodes.findIndex((node) => node?.mesh.settings.id === leaderId),
  )
  mesh.world.runFor(2000)
  const rest = [...mesh.nodes.keys()].filter((number) => mesh.isUp(number))
  for (const number of rest) mesh.crash(number, true)
  for (const number of rest) mesh.start(number)
  runUntil(mesh, 'the mesh is sharded', () => mesh.isStable && String(phasesOf(mesh)) === 'sharded')
  runUntil(
    mesh,
    'the mesh is single-primary',
    () => mesh.isStable && String(phasesOf(mesh)) === 'single-primary',
  )
  assert.equal(placementAt(mesh, rest[0]!).mode, 'auto')
  assert.equal(connect(mesh, mesh.up[1]!).call('MSETNX a 3 b 4'), ':0')
})

test('an auto mesh stays sharded during a restart, and while a failed or forgotten node awaits replacement', () => {
  const mesh = autoShardedMesh(4)
  mesh.terminate(0, () => mesh.start(0))
  mesh.world.runFor(30_000)
  assert.deepEqual(phasesOf(mesh), ['sharded'])
  assert.equal(mesh.up[0]!.mesh.replication.modeSwitch.epoch, FIRST_SHARDED_EPOCH)
  const { id } = mesh.nodes[3]!.mesh.settings
  mesh.crash(3, false)
  runUntil(mesh, 'the node is removed', () => mesh.up.every((node) => node.mesh.members.agreed.size === 3))
  mesh.world.runFor(20_000)
  mesh.up[0]!.mesh.management.forgetEverywhere(id, () => {})
  // Each node in turn leaves and returns, the leader among them.
  for (const number of [0, 1, 2]) {
    mesh.terminate(number, () => mesh.start(number))
    mesh.world.runFor(15_000)
  }
  assert.deepEqual(phasesOf(mesh), ['sharded'])
  assert.match(String(warningsOf(mesh, 0, 'placement')), /no more nodes than copies/)
  const replacement = mesh.addNode()
  runUntil(mesh, 'the replacement serves', () => mesh.nodes[replacement]!.mesh.isReady)
  drain(mesh, 0)
  runUntil(mesh, 'the mesh is single-primary', () => String(phasesOf(mesh)) === 'single-primary')
})

test('the directive and MESH PLACEMENT accept together and spread, and report the current names', () => {
  const mesh = meshOf(3, { placement: 'Together' })
  assert.match(say(mesh, 0, 'CONFIG GET placement'), /"single-primary"/)
  switchTo(mesh, 'SPREAD FORCE')
  assert.match(say(mesh, 0, 'MESH PLACEMENT'), /"mode", "sharded"/)
  switchTo(mesh, 'together')
  assert.match(say(mesh, 0, 'MESH PLACEMENT'), /"mode", "single-primary"/)
  assert.match(say(mesh, 0, 'MESH PLACEMENT constructor'), /^-ERR syntax/)
})
