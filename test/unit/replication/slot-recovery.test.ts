// Tests slot recovery: the state an owner must have before it is authoritative for a slot.

import assert from 'node:assert/strict'
import test from 'node:test'
import { QueryReader } from '../../../src/replication/owner-queries/digest-query-codec.ts'
import { SERVING } from '../../../src/replication/ownership/slot-roles.ts'
import { READ_AUTHORITATIVE, READ_ENTRIES, writeKeyName } from '../../../src/replication/peer-port.ts'
import { ByteReader, ByteWriter } from '../../../src/store/byte-writer.ts'
import { verbs } from '../../../src/transport/verbs.ts'
import { dump } from '../commands/effect-pair.ts'
import { type ThreeNodes, threeOwners, write } from './owners-scenarios.ts'
import { keyOf, OwnersSimulation, slotOfKey, tableOf } from './owners-simulation.ts'

test('empty nodes that start together recover every slot and become ready, a single node without any query', () => {
  for (const count of [1, 2, 3, 4]) {
    const world = new OwnersSimulation(count)
    world.settle()
    let served = 0
    for (const node of world.nodes) {
      assert.equal(node.isReady, true)
      assert.deepEqual([node.recovery.pendingCount, node.recovery.missingCount], [0, 0])
      if (count === 1) assert.deepEqual(node.requests, [])
      served += node.recoveredSlots.length
    }
    assert.equal(served, 16384)
  }
})

test('a new primary has every write it missed before it serves the slot', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  write(first, `SET ${key} confirmed`, third)
  world.kill(0)
  assert.equal(second.serves(key), false)
  assert.equal(second.has(key), false)
  world.run(50)
  assert.equal(second.serves(key), true)
  assert.equal(second.get(key), 'confirmed')
  assert.equal(second.recoveredSlots.includes(slotOfKey(key)), true)
})

test('a new primary learns of a removal it missed, even if the entries of the slot are the same', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  write(first, `SET ${key} old`, second, third)
  const other = keyOf(world, 0, 1000)
  write(first, `SET ${other} old`, third)
  write(first, `DEL ${key} ${other}`, third)
  world.kill(0)
  world.run(50)
  assert.equal(second.serves(key), true)
  assert.deepEqual([second.lookup(key).presence, second.lookup(other).presence], ['tombstone', 'tombstone'])
})

test('a new primary learns of an expiry it missed before it serves, even if no other owner has the key any more', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  for (const { tombstones } of nodes) tombstones.keepsExpired = true
  write(first, `SET ${key} old`, second, third)
  write(first, `PEXPIRE ${key} 20`, third)
  world.run(50)
  assert.deepEqual([second.has(key), third.has(key)], [true, false])
  world.kill(0)
  world.run(50)
  assert.equal(second.serves(key), true)
  assert.equal(second.has(key), false)
})

test('a new primary applies a flush it missed before it serves the slot', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  write(first, `SET ${key} old`, second, third)
  first.run('FLUSHALL')
  assert.equal(third.replica.onFlush(-1, first.tombstones.flushVersion[0]!, third.wallMs()), true)
  world.kill(0)
  world.run(50)
  assert.equal(second.serves(key), true)
  assert.equal(second.has(key), false)
  assert.equal(third.has(key), false)
})

test('an empty slot recovers with one query and without a list of versions', () => {
  const { simulation: world, nodes, key } = threeOwners()
  world.kill(0)
  world.run(50)
  const [, second] = nodes
  assert.equal(second.serves(key), true)
  assert.deepEqual([second.countRequests('versions'), second.countRequests('read')], [0, 0])
})

test('no slot recovers without a quorum, and all do as soon as there is one', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [, second, third] = nodes
  write(second, `SET ${key} newer`)
  world.kill(0)
  world.cut(1, 2)
  world.run(2000)
  assert.equal(second.serves(key), false)
  assert.deepEqual(second.recoveredSlots, [])
  assert.equal(second.counters.retries > 0, true)
  world.heal()
  world.run(1000)
  assert.equal(second.serves(key), true)
  assert.equal(second.recovery.pendingCount, 0)
  assert.equal(third.get(key), 'newer', 'what the others lack is pushed to them')
})

test('a restarted node has all its entries again before it becomes ready and serves', () => {
  const { simulation: world, nodes } = threeOwners()
  const [first, second, third] = nodes
  for (let i = 0; i < 300; i++) {
    const key = keyOf(world, 0, i * 3)
    // Either of the others may be the only one left that has it.
    write(first, `SET ${key} ${i}`, i % 2 === 0 ? second : third)
  }
  world.kill(0)
  world.run(100)
  const again = world.restart(0)
  assert.equal(again.isReady, false)
  world.run(1)
  assert.equal(again.roles.roles.includes(1), false)
  world.run(500)
  assert.equal(again.isReady, true)
  assert.deepEqual(dump(again.space), dump(second.space))
  assert.deepEqual(again.space.digest.sums, second.space.digest.sums)
  assert.equal(again.serves(keyOf(world, 0)), true)
})

test('a restarted node needs both other owners, because either may hold a write it had acknowledged', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, , third] = nodes
  write(first, `SET ${key} confirmed`, third)
  world.kill(0)
  world.cut(0, 2)
  const again = world.restart(0)
  world.run(2000)
  assert.equal(again.isReady, false)
  assert.equal(again.recovery.missingCount, 16384)
  world.heal()
  world.run(1000)
  assert.equal(again.isReady, true)
  assert.equal(again.get(key), 'confirmed')
})

test('the reply of an owner without data for a slot does not count', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, , third] = nodes
  write(first, `SET ${key} confirmed`, third)
  world.kill(1)
  world.cut(1, 2)
  world.cut(0, 1)
  const again = world.restart(1)
  world.heal()
  world.cut(1, 2)
  world.cut(0, 2)
  // The second node is up but has no data, and only the first can reach it.
  first.roles.demote(slotOfKey(key))
  world.run(1000)
  assert.equal(again.recovery.isComplete(slotOfKey(key)), false)
  assert.equal(first.serves(key), false)
  world.heal()
  world.run(1000)
  assert.equal(first.serves(key), true)
  // The restarted node's yield requests were lost, and must time out first.
  world.run(1000)
  assert.equal(again.get(key), 'confirmed')
})

test('a new owner fetches the slot first, and keeps the effects that arrive meanwhile', () => {
  const world = OwnersSimulation.recovered(4, 2)
  const key = keyOf(world, 0)
  const [first, second, third] = world.nodes as ThreeNodes
  write(first, `SET ${key} v`, second)
  const table = tableOf(world.nodes, 2)
  const slot = slotOfKey(key)
  table.owners[slot * 2] = 1
  table.owners[slot * 2 + 1] = 2
  const { limits } = third.importing
  third.importing.limits = { ...limits, streamsMax: 0, comparisonsMax: 0 }
  world.replace(table)
  world.run(50)
  assert.equal(third.recovery.isComplete(slot), false)
  assert.deepEqual([third.isReady, second.serves(key)], [true, true])
  write(second, `APPEND ${key} w`)
  third.importing.limits = limits
  world.run(200)
  assert.equal(third.recovery.isComplete(slot), true)
  assert.equal(first.recovery.isComplete(slot), false)
  assert.deepEqual([second.serves(key), second.get(key), third.get(key)], [true, 'vw', 'vw'])
})

test("nodes with different placements refuse each other's queries", () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [, second] = nodes
  const own = world.fingerprint
  const request = second.request.bind(second)
  second.request = (id, verb, fields, ...rest) =>
    request(id, verb, verb.name === 'digests' ? [own + 1] : fields, ...rest)
  world.kill(0)
  world.run(600)
  const before = second.serves(key)
  second.request = request
  world.run(600)
  assert.deepEqual([before, second.serves(key)], [false, true])
})

test('an owner that has voted for a new primary refuses writes from other nodes, so they cannot commit', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  // The first node is only slow, but the others consider it dead.
  second.presumedDead.add('n0')
  third.presumedDead.add('n0')
  world.refresh()
  world.run(50)
  assert.equal(second.serves(key), true)
  assert.equal(third.claims.holderOf(slotOfKey(key)), 'n1')
  const bytes = first.effectsOf(`SET ${key} late`)
  assert.deepEqual(
    [second, third].map((node) => node.applyEffects('n0', bytes).refusals.map(({ reason }) => reason)),
    [['outranked'], ['outranked']],
  )
  write(second, `SET ${key} v`, third)
})

test('a deposed primary stops serving, and has all committed writes before it serves again', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  const slot = slotOfKey(key)
  second.presumedDead.add('n0')
  world.refresh()
  world.run(10)
  assert.equal(second.serves(key), false, 'the third still believes in the first')
  third.presumedDead.add('n0')
  world.refresh()
  world.run(600)
  assert.equal(second.serves(key), true)
  write(second, `SET ${key} confirmed`, third)
  second.presumedDead.clear()
  third.presumedDead.clear()
  world.refresh()
  // A refusal has shown the first node that it is behind.
  first.roles.demote(slot)
  assert.equal(first.serves(key), false)
  world.run(600)
  assert.deepEqual([first.serves(key), first.get(key)], [true, 'confirmed'])
  assert.deepEqual([second.serves(key), second.claims.holderOf(slot)], [false, 'n0'])
})

/** The other nodes consider the first dead and the second takes over as primary. The first is unaware of this. */
function contested(): { simulation: OwnersSimulation; nodes: ThreeNodes; key: string } {
  const all = threeOwners()
  const [, second, third] = all.nodes
  second.presumedDead.add('n0')
  third.presumedDead.add('n0')
  all.simulation.refresh()
  all.simulation.run(600)
  assert.equal(second.serves(all.key), true)
  return all
}

// Guards src/store/conflict-rule.ts: the higher term wins, whichever version is later.
test('an uncommitted write from a deposed primary loses to an earlier committed write from its successor', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  world.kill(0)
  world.run(600)
  write(second, `INCRBY ${key} 10`, third)
  world.run(100)
  // The first was only cut off, and does not know that it is deposed.
  write(first, `INCRBY ${key} 1`)
  assert.ok(first.lookup(key).version > second.lookup(key).version)
  world.revive(0)
  first.roles.demote(slotOfKey(key))
  world.run(600)
  assert.equal(first.serves(key), true)
  for (const node of nodes) assert.equal(node.get(key), '10', node.id)
})

test('a primary that grants a claim stops serving the slot', () => {
  const { simulation: world, nodes, key } = contested()
  const [first, second] = nodes
  first.roles.demote(slotOfKey(key))
  world.run(50)
  assert.deepEqual([first.serves(key), second.serves(key)], [true, false])
  assert.equal(second.replies.counters.outclaimed, 1)
})

test('two nodes that both believe they are primary claim alternately, with pauses', () => {
  const { simulation: world, nodes, key } = contested()
  const [first, second] = nodes
  const slot = slotOfKey(key)
  let turns = 0
  for (let at = 0; at < 1000; at++) {
    // Whatever the first sends is refused.
    if (second.claims.holderOf(slot) === 'n1') first.roles.demote(slot)
    const before = second.serves(key)
    world.run(1)
    if (before !== second.serves(key)) turns++
  }
  assert.equal(turns > 2 && turns <= 22, true, `${turns}`)
  assert.equal(second.replies.counters.outclaimed <= 11, true)
  second.presumedDead.clear()
  nodes[2].presumedDead.clear()
  world.refresh()
  world.run(600)
  assert.deepEqual([first.serves(key), second.serves(key)], [true, false])
})

test('a claim is granted only when no effect waits for a full entry', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [, second, third] = nodes
  const pull = third.replica.pulls.open('n0', slotOfKey(key), 0, Buffer.from(key), 0, key.length)!
  world.kill(0)
  world.run(300)
  assert.equal(second.serves(key), false)
  third.replica.pulls.close(pull)
  world.run(600)
  assert.equal(second.serves(key), true)
})

test('slots with waiting requests recover first', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  for (let i = 0; i < 200; i++) write(first, `SET ${keyOf(world, 0, i * 3)} v`, third)
  write(first, `SET ${key} v`, third)
  second.recovery.limits = { ...second.recovery.limits, slotsPerQuery: 16, queriesMax: 1, pullsMax: 1 }
  const last = slotOfKey(keyOf(world, 0, 1000))
  second.waiting.add(last)
  world.kill(0)
  world.run(8)
  assert.equal(second.recoveredSlots.length < 400, true)
  assert.equal(second.recoveredSlots[0], last)
})

/** Counts the slots in a query body, skipping the leading marks. */
function slotsQueried(body: Buffer): number {
  const question = new QueryReader(new ByteReader(body, 128, body.length))
  let count = 0
  while (question.next()) count++
  return count
}

test('recovery never exceeds its limits of parallel transfers', () => {
  const { simulation: world, nodes } = threeOwners()
  const [first, second, third] = nodes
  for (let i = 0; i < 400; i++) write(first, `SET ${keyOf(world, 0, i * 3)} v`, third)
  Object.assign(second.recovery.limits, { queriesMax: 2, slotsPerQuery: 100, pullsMax: 3 })
  const sizes: number[] = []
  const open = { digests: 0, lists: 0 }
  let listsMax = 0
  const request = second.request.bind(second)
  second.request = (id, verb, fields, body, deadlineMs, callback, ...range) => {
    const kind = verb.name === 'digests' ? 'digests' : 'lists'
    if (verb.name === 'digests') sizes.push(slotsQueried(body.subarray(range[0] ?? 0, range[1])))
    if (verb.name !== 'offer' && verb.name !== 'transfer') open[kind]++
    listsMax = Math.max(listsMax, open.lists)
    assert.equal(open.digests <= 4, true)
    request(
      id,
      verb,
      fields,
      body,
      deadlineMs,
      (outcome) => {
        if (verb.name !== 'offer' && verb.name !== 'transfer') open[kind]--
        callback(outcome)
      },
      ...range,
    )
  }
  world.kill(0)
  world.run(2000)
  assert.equal(second.recovery.pendingCount, 0)
  assert.equal(Math.max(...sizes), 100)
  assert.equal(listsMax, 3)
  assert.deepEqual(second.space.digest.sums, third.space.digest.sums)
})

test('a slot with many pages and large values is transferred in full', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  // A slot that already has local data is compared page by page.
  write(first, `SET {${key}}known v`, second, third)
  for (let i = 0; i < 3000; i++) write(first, `SET {${key}}${i} v${i}`, third)
  for (let i = 0; i < 3000; i += 2) write(first, `DEL {${key}}${i}`, third)
  for (let i = 0; i < 40; i++) write(first, `SET {${key}}long${i} ${'x'.repeat(100_000)}`, third)
  world.kill(0)
  world.run(500)
  assert.equal(second.serves(key), true)
  assert.equal(second.countRequests('read') > 4, true)
  assert.deepEqual(dump(second.space), dump(third.space))
  assert.equal(second.tombstones.count, third.tombstones.count)
})

test('despite message loss, all owners eventually recover and converge', () => {
  for (let seed = 1; seed <= 3; seed++) {
    const world = new OwnersSimulation(3, 3, seed)
    world.lossRate = 0.1
    world.run(5000)
    const [first, second, third] = world.nodes as ThreeNodes
    let confirmed = 0
    assert.deepEqual([first.isReady, second.isReady, third.isReady], [true, true, true], `seed ${seed}`)
    for (let i = 0; i < 100; i++) {
      const key = keyOf(world, 0, i * 7)
      if (!first.serves(key)) continue
      const [refusal] = (i % 2 === 0 ? second : third).applyEffects(
        'n0',
        first.effectsOf(`SET ${key} ${i}`),
      ).refusals
      if (refusal === undefined) confirmed++
      else first.roles.demote(refusal.slot)
    }
    assert.equal(confirmed > 50, true)
    world.kill(0)
    world.run(5000)
    const again = world.restart(0)
    world.run(20_000)
    assert.equal(again.isReady, true, `seed ${seed}`)
    // The primaries have every entry that any owner had, however few pushes arrived.
    for (let i = 0; i < 100; i++) {
      const key = keyOf(world, 0, i * 7)
      const serving = world.nodes.filter((node) => node.serves(key))
      assert.deepEqual([serving.length, serving[0]!.get(key)], [1, again.get(key)], `seed ${seed} ${key}`)
      assert.equal(again.has(key), second.has(key) || third.has(key))
    }
    world.lossRate = 0
    let repaired = 0
    for (const peer of ['n1', 'n2'])
      again.repair.antiEntropy.repairPeer(peer, (isDone) => void (repaired += isDone ? 1 : 0))
    world.run(2000)
    assert.equal(repaired, 2)
    for (const node of world.nodes) {
      assert.equal(node.recovery.pendingCount, 0, `seed ${seed}`)
      assert.deepEqual(dump(node.space), dump(second.space), `seed ${seed}`)
    }
  }
})

test('repair of an unreachable owner reports failure, and the next repair delivers everything, including the latest write', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, , third] = nodes
  write(first, `SET ${key} v`)
  const outcomes: boolean[] = []
  const repair = (): void => first.repair.antiEntropy.repairPeer('n2', (isDone) => void outcomes.push(isDone))
  world.cut(0, 2)
  repair()
  world.run(500)
  assert.deepEqual(outcomes, [false])
  world.heal()
  write(first, `SET ${key} latest`)
  repair()
  world.run(500)
  assert.deepEqual(outcomes, [false, true])
  assert.equal(third.get(key), 'latest')
})

test('the push queue is bounded, and a rejected push succeeds when retried', () => {
  const { simulation: world, nodes } = threeOwners()
  const [first, , third] = nodes
  const keys = Array.from({ length: 60 }, (_, i) => keyOf(world, 0, i * 5))
  for (const key of keys) write(first, `SET ${key} v`)
  first.repairs.limits = { awaitedMax: 1, pushesMax: 2, queuedMax: 10 }
  const offerAll = (): void => {
    for (const key of keys) first.repairs.offer('n2', slotOfKey(key))
  }
  offerAll()
  for (let at = 0; at < 100; at++) {
    world.run(1)
    assert.equal(first.repairs.inFlightCount <= 2 && first.repairs.queuedCount <= 10, true)
  }
  assert.equal(first.repairs.counters.pushesDropped > 0, true)
  assert.equal(first.repairs.inFlightCount + first.repairs.queuedCount, 0)
  assert.notDeepEqual(dump(third.space), dump(first.space))
  first.repairs.limits.queuedMax = 60
  offerAll()
  world.run(500)
  assert.deepEqual(dump(third.space), dump(first.space))
})

test('a node that was evicted from the mesh recovers all its slots again', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  first.isReady = false
  world.refresh()
  world.run(50)
  write(second, `SET ${key} meanwhile`, third)
  first.recovery.forgetAll()
  assert.equal(first.recovery.missingCount, 16384)
  assert.equal(first.recovery.isComplete(slotOfKey(key)), false)
  world.run(300)
  assert.deepEqual([first.isReady, first.serves(key), first.get(key)], [true, true, 'meanwhile'])
})

test('a node is not ready before it owns anything', () => {
  const world = OwnersSimulation.recovered(3, 2)
  const [, , third] = world.nodes as ThreeNodes
  third.isReady = false
  world.replace(tableOf(world.nodes.slice(0, 2), 2))
  world.run(100)
  assert.equal(third.isReady, false)
  world.replace(tableOf(world.nodes, 2))
  assert.equal(third.recovery.missingCount > 0, true)
  world.run(100)
  assert.equal(third.isReady, true)
})

test('a node that recovers before it joins announces readiness once it is a member', () => {
  const { simulation: world, nodes } = threeOwners()
  Object.assign(nodes[0], { isReady: false, isMember: false })
  nodes[0].recovery.forgetAll()
  world.run(300)
  nodes[0].isMember = true
  world.run(100)
  assert.equal(nodes[0].isReady, true)
})

test('malformed requests are refused without effect', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second] = nodes
  write(first, `SET ${key} v`, second)
  const before = dump(second.space)
  const random = world.random
  const outcomes: string[] = []
  const rows = [verbs.digests, verbs.versions, verbs.offer, verbs.read, verbs.transfer]
  for (let i = 0; i < 2000; i++) {
    const verb = random.pick(rows)
    const body = random.bytes(random.below(verb.name === 'digests' ? 300 : 60))
    const fields: unknown[] = verb.fields.map(() => random.below(20_000))
    if (verb.name === 'digests') fields[0] = world.fingerprint
    if (verb.name === 'offer') fields[0] = random.pick(['wanted', 'deleted'])
    first.request('n1', verb, fields, body, 200, ({ kind }) => void outcomes.push(kind))
  }
  world.run(300)
  assert.equal(outcomes.length, 2000)
  assert.equal(outcomes.includes('failed') && outcomes.includes('reply'), true)
  assert.deepEqual(dump(second.space), before)
})

test('only a recovered owner serves an authoritative read', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first] = nodes
  const body = new ByteWriter()
  writeKeyName({ database: 0, key: Buffer.from(key) }, body)
  const outcomes: string[] = []
  const request = (flags: number) =>
    first.request('n1', verbs.read, [flags], body.copy(), 200, ({ kind }) => void outcomes.push(kind))
  request(READ_AUTHORITATIVE | READ_ENTRIES)
  world.run(10)
  world.kill(1)
  world.cut(1, 2)
  world.restart(1)
  request(READ_AUTHORITATIVE | READ_ENTRIES)
  request(READ_ENTRIES)
  world.run(100)
  assert.deepEqual(outcomes, ['reply', 'failed', 'reply'])
})

test('a primary that receives an entry of a higher term claims the slot again before it writes', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  const slot = slotOfKey(key)
  const term = first.space.terms[slot]!
  write(first, `SET ${key} old`, second, third)
  second.space.terms[slot] = term + 5
  second.run(`SET ${key} new`)
  second.transfers.send(first.id, [{ database: 0, key: Buffer.from(key) }], () => {})
  world.run(1)
  assert.equal(first.serves(key), false)
  world.run(300)
  assert.deepEqual([first.serves(key), first.get(key), third.get(key)], [true, 'new', 'new'])
  assert.ok(first.space.terms[slot]! > term + 5)
})

test('a claim below a promised term is retried with a higher term, and all owners then accept the effects', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const slot = slotOfKey(key)
  world.run(10)
  nodes[2].claims.promise(slot, 'n2', 23)
  nodes[0].roles.demote(slot)
  world.run(400)
  assert.equal(nodes[0].roles.roles[slot], SERVING)
  assert.equal(nodes[0].space.terms[slot], 24)
  for (const { claims } of nodes) assert.deepEqual([claims.holderOf(slot), claims.termOf(slot)], ['n0', 24])
})

test('a node that imports a slot learns that a key has expired, even if another owner has an older value without expiry', () => {
  const world = OwnersSimulation.recovered(3)
  const [first, second, third] = world.nodes as ThreeNodes
  const key = keyOf(world, 0)
  for (const { tombstones } of world.nodes) tombstones.keepsExpired = true
  const old = first.effectsOf(`SET ${key} old`)
  for (const node of [second, third]) node.applyEffects(first.id, old)
  first.effectsOf(`SET ${key} new PX 5`)
  world.run(20)
  assert.deepEqual([first.has(key), second.get(key)], [false, 'old'])
  world.kill(2)
  // The first node replies first. By then, neither it nor the importing node has an entry for the key.
  world.extraDelayMs.set(second.id, 10)
  const again = world.restart(2)
  world.run(500)
  assert.deepEqual([again.recovery.isComplete(slotOfKey(key)), again.has(key)], [true, false])
})
