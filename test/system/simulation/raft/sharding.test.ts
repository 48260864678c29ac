/*
 * Sharded mode, with all 16,384 slots and the default timings.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { GROUP_ROLE, roleValue } from '../../../../src/config/roles.ts'
import { nodeOf } from '../../../../src/raft/member.ts'
import type { Shard } from '../../../../src/raft/shard.ts'
import { slotOf } from '../../../../src/store/index/hash-slot.ts'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import type { Directives } from '../../../simulation/fixtures/client-fixture.ts'
import { assertCountedExactly, Scene, type SceneOptions } from '../../../simulation/fixtures/raft-scene.ts'
import { keyAt, runUntilStable, SHARDED } from '../../../simulation/harness/data-helpers.ts'
import { warningsOf } from '../../../simulation/harness/operator.ts'

const PERSISTENT = { appendonly: 'yes' }

function shardedScene(size: number, directives: Directives = {}, options: SceneOptions = {}): Scene {
  const scene = new Scene({ size, directives: { ...SHARDED, ...directives }, ...options })
  awaitMerges(scene)
  return scene
}

function hostAt(scene: Scene, number: number) {
  return scene.nodeAt(number).mesh.replication.host
}

function awaitMerges(scene: Scene): void {
  runUntilStable(scene.mesh)
  const isMerged = (): boolean =>
    scene.mesh.up.every(({ mesh }) => {
      const { directory, shards } = mesh.replication.host
      return shards.all.length === directory.desired.slotSets.length
    })
  assert.ok(scene.mesh.world.runUntil(isMerged, 180_000, 500), 'the shards are merged')
  runUntilStable(scene.mesh)
}

function slotOfKey(key: string): number {
  return slotOf(Buffer.from(key), 0, key.length)
}

function shardOf(scene: Scene, number: number, key: string): Shard {
  return hostAt(scene, number).shards.at(slotOfKey(key))!
}

/** Starts with the primary. */
function ownersOf(scene: Scene, key: string): number[] {
  const ids = scene.mesh.up[0]!.mesh.roles.ownersOf(slotOfKey(key))
  return ids.map((id) => scene.mesh.nodes.findIndex((node) => node?.mesh.settings.id === id))
}

function keys(count: number): string[] {
  return Array.from({ length: count }, (_, at) => `key${at}`)
}

function pipeline(scene: Scene, number: number, requests: readonly string[]): string[] {
  const client = scene.connect(number)
  client.write(Buffer.from(requests.map((request) => `${request}\r\n`).join('')))
  const replies = requests.map(() => client.take())
  client.close()
  return replies
}

function setAll(scene: Scene, number: number, names: readonly string[]): void {
  const requests = names.map((key) => `SET ${key} ${key}`)
  assert.deepEqual(new Set(pipeline(scene, number, requests)), new Set(['+OK']))
}

function partition(scene: Scene, side: readonly number[], action: 'cut' | 'mend'): void {
  const { addresses, world } = scene.mesh
  for (const number of side) {
    for (const other of addresses.filter((_, at) => !side.includes(at))) {
      world[action](addresses[number]!, other)
      world[action](other, addresses[number]!)
    }
  }
}

function groupOf(scene: Scene, number: number): string | undefined {
  const { members, settings } = scene.nodeAt(number).mesh
  return roleValue(members.agreed.get(settings.id)!.roles, GROUP_ROLE)
}

test('five nodes split two against three, and a sixth joins: no acknowledged increment is lost', () => {
  const scene = shardedScene(5)
  const minority = [0, 1]
  for (const [at, key] of keys(8).entries()) scene.startWriter(at % 5, key)
  scene.runFor(200)
  partition(scene, minority, 'cut')
  scene.runUntil('the majority has removed the others', () => scene.nodeAt(2).mesh.members.agreed.size === 3)
  const joined = scene.mesh.addNode()
  partition(scene, minority, 'cut')
  scene.runUntil('the new node is a member', () => scene.nodeAt(joined).mesh.members.isUp)
  const before = scene.writers.map(({ acknowledged }) => acknowledged)
  scene.runFor(5000)
  const advancing = scene.writers.filter(({ acknowledged }, at) => acknowledged > before[at]!)
  assert.ok(advancing.length > 0, 'the shards with a quorum serve')
  partition(scene, minority, 'mend')
  runUntilStable(scene.mesh)
  scene.assertNothingLost(joined)
  assert.ok(scene.mesh.up.every(({ mesh }) => mesh.replication.host.counters.forcedElectionsWon === 0))
  assert.ok(!scene.hasReportedLoss)
})

test('an LMOVE that is cut off at any moment leaves its element in exactly one list', () => {
  const scene = shardedScene(4)
  const [source, destination] = ['{queue}source', '{queue}destination']
  for (let delayMs = 0; delayMs < 3; delayMs += 0.5) {
    const [primary, replica] = ownersOf(scene, source) as [number, number]
    scene.call(replica, `DEL ${source} ${destination}`, `RPUSH ${source} job`)
    const client = scene.connect(replica)
    client.send(`LMOVE ${source} ${destination} LEFT RIGHT`)
    scene.runFor(delayMs)
    scene.mesh.isolate(scene.nodeAt(primary).address, true)
    const reply = client.take()
    scene.mesh.isolate(scene.nodeAt(primary).address, false)
    runUntilStable(scene.mesh)
    assert.match(reply, /job/)
    assert.deepEqual(pipeline(scene, replica, [`LLEN ${source}`, `LLEN ${destination}`]), [':0', ':1'])
  }
})

test('nine nodes form three groups, and a pipeline of 64 writes at a primary is one entry', () => {
  const scene = shardedScene(9)
  assert.equal(hostAt(scene, 0).shards.all.length, 9)
  const ownerSets = new Set(keys(1000).map((key) => ownersOf(scene, key).sort().join()))
  assert.equal(ownerSets.size, 3)
  const local = keys(2000).filter((key) => ownersOf(scene, key)[0] === 0)
  const { log } = shardOf(scene, 0, local[0]!).state
  const before = log.lastIndex
  setAll(scene, 0, local.slice(0, 64))
  assert.equal(log.lastIndex - before, 1)
})

test('nine nodes serve every key after one node of each group has died', () => {
  const scene = shardedScene(9)
  setAll(scene, 0, keys(100))
  const victims = new Map(Array.from(scene.mesh.nodes.keys(), (number) => [groupOf(scene, number), number]))
  for (const number of victims.values()) scene.mesh.crash(number, false)
  const requests = keys(100).map((key) => `APPEND ${key} !`)
  const expected = keys(100).map((key) => `:${key.length + 1}`)
  assert.deepEqual(pipeline(scene, 0, requests), expected)
})

test('a join does not pause the shards that keep their owners', () => {
  const scene = shardedScene(9)
  const names = keys(14)
  const before = names.map((key) => ownersOf(scene, key).join())
  for (const key of names) scene.startWriter(0, key)
  scene.mesh.addNode()
  runUntilStable(scene.mesh)
  const unaffected = scene.writers.filter(({ key }, at) => ownersOf(scene, key).join() === before[at])
  assert.ok(unaffected.length > 4 && unaffected.length < names.length)
  // Their shard has been split, which takes one round trip.
  for (const { key, slowestMs } of unaffected) assert.ok(slowestMs < 50, `${key} waited ${slowestMs} ms`)
  assert.deepEqual(
    scene.writers.flatMap(({ errors }) => errors),
    [],
  )
  assertCountedExactly(scene.mesh, scene.writers, 0)
})

test('a node joins while another is dead: the copies are restored, and every key serves', () => {
  const scene = shardedScene(4)
  for (const key of keys(12)) scene.startWriter(1, key)
  scene.mesh.crash(0, false)
  const joined = scene.mesh.addNode()
  const running = (): string[] => scene.mesh.up.map(({ mesh }) => mesh.replication.host.links.self)
  scene.runUntil('every shard has three running voters', () =>
    hostAt(scene, 1).shards.all.every(
      ({ state }) => state.configuration.voters.filter((voter) => running().includes(voter)).length === 3,
    ),
  )
  scene.awaitReady(joined)
  scene.assertNothingLost(joined)
})

for (const [name, directives] of [
  ['without persistence', {}],
  ['with persistence', PERSISTENT],
] as const) {
  test(`the mesh switches to sharded mode and back under load, ${name}`, () => {
    const scene = new Scene({ size: 5, directives: { placement: 'single-primary', ...directives } })
    for (const [at, key] of keys(10).entries()) scene.startWriter(at % 5, key)
    scene.switchTo('sharded')
    assert.ok(scene.mesh.up.every(({ mesh }) => mesh.replication.host.shards.led.length > 0))
    scene.switchTo('single-primary')
    assert.deepEqual(
      scene.writers.flatMap(({ errors }) => errors),
      [],
    )
    assertCountedExactly(scene.mesh, scene.writers, 0)
    assert.equal(scene.call(4, 'DBSIZE'), ':10')
  })

  test(`a restart keeps the group and the slots of a node, ${name}`, () => {
    const scene = shardedScene(7, directives)
    setAll(scene, 0, keys(200))
    const groups = () => Array.from(scene.mesh.nodes.keys(), (number) => groupOf(scene, number))
    const receivedByOthers = () => [1, 2, 3, 4, 5, 6].map((number) => scene.countersAt(number).keysReceived)
    const before = { groups: groups(), received: receivedByOthers() }
    scene.restart(0)
    runUntilStable(scene.mesh)
    assert.deepEqual({ groups: groups(), received: receivedByOthers() }, before)
    assert.equal(scene.countersAt(0).keysReceived === 0, directives === PERSISTENT)
    assert.equal(scene.call(0, 'DBSIZE'), ':200')
  })
}

test('a sharded mesh with disks loses power, and returns with its groups and its data', () => {
  const scene = shardedScene(6, PERSISTENT)
  setAll(scene, 0, keys(200))
  const numbers = [...scene.mesh.nodes.keys()]
  const before = numbers.map((number) => groupOf(scene, number))
  for (const number of numbers) scene.mesh.crash(number, true)
  for (const number of numbers.toReversed()) scene.mesh.start(number)
  runUntilStable(scene.mesh)
  assert.deepEqual(
    numbers.map((number) => groupOf(scene, number)),
    before,
  )
  assert.equal(scene.call(0, 'DBSIZE'), ':200')
})

test('a node of a sharded mesh is killed, and clients of the others notice nothing', () => {
  const scene = shardedScene(6)
  for (const number of [1, 2, 3, 4, 5]) scene.startWriter(number, `{${keyAt(scene.mesh, 0)}}${number}`)
  scene.runFor(200)
  scene.mesh.crash(0, false)
  scene.runFor(3000)
  for (const { errors, slowestMs } of scene.writers) assert.ok(errors.length === 0 && slowestMs < 1000)
  assertCountedExactly(scene.mesh, scene.writers, 1)
})

test('swapped databases stay swapped in sharded mode, which refuses another SWAPDB', () => {
  const scene = new Scene({ size: 5, directives: { placement: 'single-primary' } })
  setAll(scene, 0, keys(100))
  assert.equal(scene.call(0, 'SWAPDB 0 3'), '+OK')
  scene.switchTo('sharded')
  scene.restart(1)
  runUntilStable(scene.mesh)
  assert.match(scene.call(0, 'SWAPDB 0 3'), /^-ERR/)
  for (const number of scene.mesh.nodes.keys()) {
    assert.equal(scene.call(number, 'DBSIZE'), ':0')
    assert.equal(scene.call(number, 'SELECT 3', `EXISTS ${keys(100).join(' ')}`), ':100')
  }
  scene.switchTo('single-primary')
  assert.equal(scene.call(0, 'SWAPDB 0 3', 'DBSIZE'), ':100')
})

test('FLUSHDB empties every shard, spares the other databases, and survives a power loss', () => {
  const scene = shardedScene(4, PERSISTENT)
  setAll(scene, 0, keys(100))
  scene.call(1, 'SELECT 1', 'SET spared 1')
  assert.equal(scene.call(2, 'FLUSHDB', 'SET later 1'), '+OK')
  for (const number of scene.mesh.nodes.keys()) scene.mesh.crash(number, true)
  for (const number of scene.mesh.nodes.keys()) scene.mesh.start(number)
  runUntilStable(scene.mesh)
  assert.equal(scene.call(3, 'DBSIZE'), ':1')
  assert.equal(scene.call(3, 'SELECT 1', 'DBSIZE'), ':1')
})

test('the messages of scripts in different shards are delivered once', () => {
  const scene = shardedScene(6)
  const subscriber = scene.connect(5)
  subscriber.call('SUBSCRIBE news')
  const script = "redis.call('INCR', KEYS[1]) redis.call('PUBLISH', 'news', KEYS[1]) return 1"
  for (const key of keys(20)) assert.equal(scene.call(0, ['EVAL', script, '1', key]), ':1')
  scene.mesh.crash(1, false)
  scene.runFor(3000)
  assert.deepEqual(subscriber.replies.map((reply) => /key\d+/.exec(reply)![0]).sort(), keys(20).sort())
})

test('a mesh drains from six nodes to one without an error', () => {
  const scene = shardedScene(6)
  for (const key of keys(4)) scene.startWriter(0, key)
  for (const number of [5, 4, 3, 2, 1]) scene.drain(number)
  assert.deepEqual(
    scene.writers.flatMap(({ errors }) => errors),
    [],
  )
  assertCountedExactly(scene.mesh, scene.writers, 0)
})

test('a READONLY client does not read several shards from a copy that is not whole', () => {
  const scene = shardedScene(3)
  const names = [keyAt(scene.mesh, 0), keyAt(scene.mesh, 1)]
  setAll(scene, 0, names)
  const client = scene.connect(2)
  client.call('READONLY')
  const { state } = shardOf(scene, 2, names[0]!)
  state.isWhole = false
  state.host.store.clear(state.descriptor.slots)
  assert.equal(client.call(`EXISTS ${names.join(' ')}`), ':2')
})

test('an MSET with an incomplete pair gets its error at every node, wherever its keys are', () => {
  const scene = shardedScene(4)
  for (let number = 0; number < 4; number++) {
    const client = scene.connect(number)
    for (const key of keys(12))
      assert.equal(client.call(`MSET a 1 ${key}`), "-ERR wrong number of arguments for 'mset' command")
  }
})

test('a read is not sent again if a later write of its pipeline has an unknown outcome', () => {
  const scene = shardedScene(4)
  const key = keys(50).find((each) => !ownersOf(scene, each).includes(0))!
  const [primary] = ownersOf(scene, key)
  const client = scene.connect(0)
  assert.equal(client.call(`SET ${key} old`), '+OK')
  // As if the logs had been trimmed.
  for (const { mesh } of scene.mesh.up) mesh.replication.receipts.after = () => undefined
  scene.mesh.world.cut(scene.mesh.addresses[primary!]!, scene.mesh.addresses[0]!)
  client.write(Buffer.from(`GET ${key}\r\nSET ${key} new\r\n`))
  scene.runFor(20)
  scene.mesh.crash(primary!, false)
  assert.match(client.take(), /^-TRYAGAIN/)
  assert.match(client.take(), /^-TIMEOUT/)
  assert.equal(client.call(`GET ${key}`), '"new"')
})

test('a node that restarts while some shards have no majority serves the others', () => {
  const scene = shardedScene(5, PERSISTENT)
  const hasMajority = (key: string): boolean =>
    ownersOf(scene, key).filter((number) => number < 3).length >= 2
  const [served, lost] = [keys(99).find(hasMajority)!, keys(99).find((key) => !hasMajority(key))!]
  for (const number of [3, 4]) scene.mesh.world.pause(scene.mesh.addresses[number]!)
  scene.restart(0)
  scene.runFor(15_000)
  assert.equal(scene.call(0, `SET ${served} 1`), '+OK')
  assert.match(scene.call(0, `SET ${lost} 1`), /^-(CLUSTERDOWN|NOREPLICAS)/)
})

test('rebalance-rate limits what each primary sends to a joining node, and can be lifted meanwhile', () => {
  const bytesPerSecond = 20_000
  const limits = { logBytes: 20_000, keysPerMessage: 8 }
  const scene = shardedScene(3, { 'rebalance-rate': String(bytesPerSecond) }, { limits })
  const requests = keys(1000).map((key) => `SET ${key} ${'x'.repeat(1000)}`)
  assert.deepEqual(new Set(pipeline(scene, 0, requests)), new Set(['+OK']))
  const sentBytes = (): number[] => [0, 1, 2].map((number) => scene.countersAt(number).bytesSent)
  const before = sentBytes()
  const joined = scene.mesh.addNode()
  scene.runUntil('the moves have begun', () => scene.countersAt(joined).bytesReceived > 0)
  scene.runFor(4000)
  for (const [number, bytes] of sentBytes().entries()) {
    const seconds = (bytes - before[number]!) / bytesPerSecond
    assert.ok(seconds > 2 && seconds < 5, `n${number} has sent the data of ${seconds} s`)
    assert.ok(scene.statAt(number, 'mesh_rebalance_throttled_ms') > 0)
    scene.call(number, 'CONFIG SET rebalance-rate 0')
  }
  scene.runFor(1000)
  assert.equal(scene.statAt(joined, 'mesh_slots_importing'), 0)
})

test('a primary that drops its keys for another hash secret drops them from its disk too', () => {
  const scene = shardedScene(3, PERSISTENT)
  const number = scene.mesh.nodes.findIndex((_, at) => hostAt(scene, at).shards.at(0)!.primary !== null)
  const other = (number + 1) % 3
  const keyCount = (): number => scene.nodeAt(number).node.space.totalKeyCount()
  setAll(scene, number, keys(100))
  scene.runFor(100)
  // As if the next append came from another history.
  test.mock.method(hostAt(scene, number).store, 'adoptSecret', () => false, { times: 1 })
  scene.connect(other).send(`SET ${keyAt(scene.mesh, other)} 1`)
  scene.runUntil('the keys are dropped', () => keyCount() === 0)
  scene.mesh.isolate(scene.mesh.addresses[number]!, true)
  scene.runFor(100)
  scene.restart(number)
  scene.runFor(1000)
  assert.equal(keyCount(), 0)
})

test('a restarted node that gossip does not admit again holds the placement only for a limited time', () => {
  const scene = shardedScene(5, { ...PERSISTENT, 'split-brain-strategy': 'none' })
  const { members } = scene.nodeAt(0).mesh
  const { id } = scene.nodeAt(3).mesh.settings
  const { directory, links, shards } = hostAt(scene, 0)
  const { readmissionMsMax } = directory.desired.limits
  const ownedSlots = (): number =>
    shards.all
      .filter(({ state }) => state.configuration.voters.map(nodeOf).includes(id))
      .reduce((sum, { descriptor }) => sum + descriptor.slots.size, 0)
  const before = ownedSlots()
  // Gossip admits nobody while a member is unreachable, and this strategy never removes one.
  scene.mesh.crash(4, true)
  scene.restart(3)
  scene.runFor(readmissionMsMax - 1000)
  assert.ok(!members.placement.members.includes(id))
  assert.equal(ownedSlots(), before)
  scene.runFor(readmissionMsMax)
  assert.ok(
    links.memberAt(id) !== undefined && !scene.nodeAt(3).mesh.members.isUp,
    'the node is still waiting',
  )
  assert.ok(ownedSlots() < before, 'its slots have begun to move')
})

test('a restarted voter learns the users and serves, although gossip does not admit it', () => {
  const scene = shardedScene(5, { 'split-brain-strategy': 'none' })
  const key = keys(100).find(
    (name) => ownersOf(scene, name).includes(0) && !ownersOf(scene, name).includes(4),
  )!
  scene.mesh.world.pause(scene.mesh.addresses[4]!)
  scene.restart(0)
  scene.runUntil('it knows the users', () => scene.nodeAt(0).node.state.users.isKnown)
  assert.equal(scene.call(0, `SET ${key} 1`), '+OK')
  assert.ok(!scene.nodeAt(0).mesh.members.isUp)
})

test('doctor notices incomplete groups that could be merged, and a role merges them', () => {
  const roles = new Map<number, string>()
  const directivesOf = (number: number): Directives => ({
    ...SHARDED,
    ...(roles.has(number) && { roles: roles.get(number)! }),
  })
  const scene = shardedScene(6, {}, { directivesOf })
  assert.deepEqual(warningsOf(scene.mesh, 0, 'placement'), [])
  const inGroup = (group: string): number[] =>
    [0, 1, 2, 3, 4, 5].filter((number) => scene.mesh.isUp(number) && groupOf(scene, number) === group)
  for (const group of ['0', '1']) scene.drain(inGroup(group)[0]!)
  runUntilStable(scene.mesh)
  const [moved, staying] = inGroup('1') as [number, number]
  assert.match(
    warningsOf(scene.mesh, staying, 'placement').join(),
    /Several replica groups have fewer than 3 nodes/,
  )

  scene.drain(moved)
  roles.set(moved, `${GROUP_ROLE}0`)
  scene.mesh.start(moved)
  runUntilStable(scene.mesh)
  assert.equal(inGroup('0').length, 3)
  assert.deepEqual(warningsOf(scene.mesh, staying, 'placement'), [])
})

test('doctor names the nodes on which rebalancing is paused', () => {
  const scene = shardedScene(3)
  scene.call(1, 'CONFIG SET rebalance no')
  assert.match(warningsOf(scene.mesh, 0, 'placement').join(), /Rebalancing is paused on n1,/)
  scene.call(1, 'CONFIG SET rebalance yes')
  assert.deepEqual(warningsOf(scene.mesh, 0, 'placement'), [])
})

test('notices that take longer than any deadline are sent once, and open no circuit', () => {
  const scene = new Scene({ size: 4, isLoaded: true })
  const [primary, , , standby] = scene.roles
  scene.writers[standby!]!.isStopped = true
  const [near, far] = [primary, standby!].map((number) => scene.mesh.addresses[number]!)
  for (const latencyMs of [100, 200, 400, 600, 800, 1100]) {
    scene.mesh.world.setLink(near!, far!, { latencyMsMin: latencyMs, latencyMsMax: latencyMs })
    scene.mesh.world.setLink(far!, near!, { latencyMsMin: latencyMs, latencyMsMax: latencyMs })
    scene.runFor(3000)
  }
  scene.runFor(15_000)
  assert.equal(scene.nodeAt(primary).mesh.pool.context.counters.circuitsOpened, 0)
})

test('a slow primary hands over to two fast voters, although they are no majority of all nodes', () => {
  const scene = shardedScene(5)
  const key = keys(100).find((name) => ownersOf(scene, name)[0] === 0)!
  const [slow, ...fast] = ownersOf(scene, key) as [number, number, number]
  const others = [1, 2, 3, 4].filter((number) => !fast.includes(number))
  // Shards without a majority keep these two as voters.
  for (const number of others) scene.mesh.abandon(number)
  for (const latencyMs of [100, 200, 400]) {
    for (const number of fast)
      scene.mesh.world.setLink(scene.mesh.addresses[slow]!, scene.mesh.addresses[number]!, {
        latencyMsMin: 2 * latencyMs,
        latencyMsMax: 2 * latencyMs,
      })
    scene.runFor(2000)
  }
  scene.startWriter(fast[0], key)
  scene.runUntil('a fast voter is the primary', () =>
    fast.some((number) => shardOf(scene, number, key).primary),
  )
  assert.ok(fast.every((number) => !scene.nodeAt(number).mesh.peerStatuses.isLocalSlow))
})

// A node stops being ready if it loses its last vote at a moment when some shard lacks a voter (seed 504007 of `tracking`).
test('a switch to single-primary mode ends although a future standby stopped being ready on the way', () => {
  const scene = shardedScene(5)
  const faults = new PermanentFaults(scene.mesh)
  const ownerIds = scene.nodeAt(0).mesh.members.placementIn('single-primary').members
  const isOwner = (number: number): boolean => ownerIds.includes(scene.nodeAt(number).mesh.settings.id)
  const numbers = [...scene.mesh.nodes.keys()]
  const [standby, frozen] = numbers.filter((number) => !isOwner(number))
  const { replication, members } = scene.nodeAt(standby!).mesh
  // The switch waits for this node.
  faults.freeze(frozen!)
  assert.ok(scene.nodeAt(numbers.find(isOwner)!).mesh.placementController.setMode('single-primary'))
  scene.runUntil(
    'the standby has lost its last vote',
    () => members.ownsNoSlots && !replication.localCopies.isVoter,
  )
  members.markBehind()
  scene.runFor(500)
  faults.heal()
  scene.runUntil('all nodes are ready in single-primary mode', () =>
    scene.mesh.up.every(({ mesh }) => mesh.roles.isSinglePrimary && mesh.readiness.isReady),
  )
})
