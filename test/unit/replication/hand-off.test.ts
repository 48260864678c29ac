// Tests slot handoff between nodes: importing and migrating slots without losing data.

import assert from 'node:assert/strict'
import test from 'node:test'
import { NO_MEMBER, type OwnersTable } from '../../../src/replication/ownership/owners-table.ts'
import { dump } from '../commands/effect-pair.ts'
import { keyOf, OwnersSimulation, type SimulatedOwner, slotOfKey, tableOf } from './owners-simulation.ts'

/** Copies the table `from`, assigning the slots of `keys` to `owners` (node indexes). */
function moved(world: OwnersSimulation, keys: readonly string[], owners: readonly number[]): OwnersTable {
  const { copies, members, owners: before } = world.table
  const after = Uint16Array.from(before)
  for (const key of keys) {
    for (let rank = 0; rank < copies; rank++)
      after[slotOfKey(key) * copies + rank] = owners[rank] ?? NO_MEMBER
  }
  return { members, copies, owners: after }
}

function write(by: SimulatedOwner, request: string, ...reached: SimulatedOwner[]): void {
  const bytes = by.effectsOf(request)
  for (const node of reached) assert.deepEqual(node.applyEffects(by.id, bytes).refusals, [], request)
}

/** Keys of different slots whose first owner is the first node. */
function keysOf(world: OwnersSimulation, count: number): string[] {
  const keys = new Map<number, string>()
  for (let i = 0; keys.size < count; i++) {
    const key = keyOf(world, 0, i)
    keys.set(slotOfKey(key), key)
  }
  return [...keys.values()]
}

function countIn(node: SimulatedOwner, keys: readonly string[]): number {
  return keys.filter((key) => node.space.index.countOf(slotOfKey(key)) > 0).length
}

test('newly assigned slots are streamed many per frame, with their tombstones and without a version list', () => {
  const world = OwnersSimulation.recovered(4, 2)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const keys = keysOf(world, 300)
  for (const key of keys) {
    for (const part of ['a', 'b', 'c']) write(first, `SET {${key}}${part} ${part}`, second)
    write(first, `DEL {${key}}c`, second)
  }
  world.replace(moved(world, keys, [1, 2]))
  world.run(400)
  assert.deepEqual([third.countRequests('versions'), third.countRequests('read')], [0, 0])
  assert.equal(third.countRequests('stream') < 60, true, `${third.countRequests('stream')} frames`)
  for (const key of keys) {
    assert.equal(third.recovery.isComplete(slotOfKey(key)), true)
    assert.deepEqual([third.get(`{${key}}a`), third.get(`{${key}}b`)], ['a', 'b'])
    assert.equal(third.lookup(`{${key}}c`).presence, 'tombstone')
  }
})

test('a new owner learns which keys have expired, even in a slot without entries', () => {
  const world = OwnersSimulation.recovered(4, 2)
  const [first, second, third, fourth] = world.nodes as [
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
  ]
  for (const { tombstones } of world.nodes) tombstones.keepsExpired = true
  const [key] = keysOf(world, 1) as [string]
  write(first, `SET ${key} old`, second)
  const old = first.effectsOf(`SET ${key} old`)
  write(first, `SET ${key} new PX 50`, second)
  world.run(100)
  for (const owner of [first, second]) assert.equal(owner.has(key), false, 'it has expired')
  world.replace(moved(world, [key], [2, 3]))
  world.run(400)
  // A former owner of the slot missed the last write, and sends what it has.
  for (const owner of [third, fourth]) {
    owner.applyEffects(first.id, old)
    assert.equal(owner.get(key), '')
  }
})

test('an owner that receives the new placement late is queried again while another owner is unresponsive', () => {
  const world = OwnersSimulation.recovered(4, 3)
  const [first, second, third, fourth] = world.nodes as [
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
  ]
  const keys = keysOf(world, 100)
  for (const key of keys) write(first, `SET ${key} v`, second, third)
  for (const { recovery } of world.nodes) recovery.limits.queriedMax = 16_384
  world.extraDelayMs.set('n3', 1000)
  world.unaware.add('n1')
  world.replace(moved(world, keys, [0, 1, 3]))
  world.run(70)
  assert.equal(
    keys.some((key) => first.serves(key)),
    false,
  )
  world.unaware.delete('n1')
  world.run(80)
  assert.deepEqual(
    keys.filter((key) => !first.serves(key)),
    [],
  )
  assert.equal(fourth.recovery.isComplete(slotOfKey(keys[0]!)), false)
})

test('a slot with waiting requests is pushed to its new owner immediately, without another digest query', () => {
  const world = OwnersSimulation.recovered(4, 3)
  const [first, second, third, fourth] = world.nodes as [
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
  ]
  const keys = keysOf(world, 20)
  for (const key of keys) write(first, `SET ${key} v`, second, third)
  // The second node, which remains an owner, does not reply for now.
  world.extraDelayMs.set('n1', 1000)
  fourth.importing.limits = { ...fourth.importing.limits, streamsMax: 0, comparisonsMax: 0 }
  first.waiting.add(slotOfKey(keys[0]!))
  world.replace(moved(world, keys, [0, 3, 1]))
  world.run(290)
  assert.deepEqual(
    keys.filter((key) => first.serves(key)),
    [keys[0]],
  )
  assert.equal(fourth.get(keys[0]!), 'v')
})

test('a slot that a new owner fetches is not pushed to it as well while other holders may still reply', () => {
  for (const isRefused of [false, true]) {
    const world = OwnersSimulation.recovered(4, 3)
    const [first, second, third, fourth] = world.nodes as [
      SimulatedOwner,
      SimulatedOwner,
      SimulatedOwner,
      SimulatedOwner,
    ]
    const keys = keysOf(world, 100)
    for (const key of keys) write(first, `SET ${key} v`, second, third)
    // The second node, which remains an owner, replies last: it is slow, or refuses a few times.
    world.extraDelayMs.set('n1', 20)
    if (isRefused) world.cut(0, 1)
    fourth.importing.limits = { ...fourth.importing.limits, streamsMax: 0, comparisonsMax: 0 }
    world.replace(moved(world, keys, [0, 3, 1]))
    world.run(isRefused ? 60 : 200)
    world.heal()
    world.run(400)
    assert.deepEqual(
      keys.filter((key) => !first.serves(key)),
      [],
    )
    assert.deepEqual([first.countRequests('offer'), first.countRequests('transfer')], [0, 0])
    assert.equal(countIn(fourth, keys), 0)
  }
})

test('a former owner pushes a whole slot to its new owner if no other node has it', () => {
  const world = OwnersSimulation.recovered(4, 3)
  const [first, second, third, fourth] = world.nodes as [
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
  ]
  const keys = keysOf(world, 20)
  for (const key of keys) write(first, `SET ${key} v`, second, third)
  world.cut(0, 1)
  fourth.importing.limits = { ...fourth.importing.limits, streamsMax: 0, comparisonsMax: 0 }
  world.replace(moved(world, keys, [0, 3, 1]))
  world.run(5000)
  assert.equal(countIn(fourth, keys), 20)
  assert.equal(
    keys.every((key) => first.serves(key)),
    true,
  )
})

test('a slot larger than a frame arrives completely, and a slot that is already mostly filled is compared instead', () => {
  const world = OwnersSimulation.recovered(4, 2)
  const [first, second, third, fourth] = world.nodes as [
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
  ]
  const [key] = keysOf(world, 1) as [string]
  for (let i = 0; i < 3000; i++) write(first, `SET {${key}}${i} ${'x'.repeat(200)}`, second)
  world.replace(moved(world, [key], [1, 2]))
  world.run(400)
  assert.equal(third.countRequests('stream') >= 5, true)
  assert.deepEqual(dump(third.space), dump(second.space))
  assert.equal(third.countRequests('read'), 0)
  // The fourth node received nearly everything from another node before it became an owner.
  for (let i = 0; i < 2999; i++) {
    const name = { database: 0, key: Buffer.from(`{${key}}${i}`) }
    second.transfers.send('n3', [name], () => {})
  }
  world.run(50)
  fourth.requests.length = 0
  world.replace(moved(world, [key], [1, 3]))
  world.run(400)
  assert.deepEqual([fourth.countRequests('stream'), fourth.countRequests('read')], [0, 1])
  assert.deepEqual(dump(fourth.space), dump(second.space))
})

test('a newly assigned slot includes writes that only the former owners had acknowledged', () => {
  const world = OwnersSimulation.recovered(6, 3)
  const [first, second, third, fourth, fifth] = world.nodes as SimulatedOwner[]
  const [key] = keysOf(world, 1) as [string]
  // This write is on a quorum of the current owners, none of which remains an owner. The first node missed it.
  write(first!, `SET ${key} confirmed`, second!, third!)
  first!.space.removeUnstamped(first!.lookup(key).ref, 'moved')
  world.replace(moved(world, [key], [0, 3, 4]))
  world.run(600)
  assert.equal(first!.serves(key), true)
  for (const node of [first!, fourth!, fifth!]) assert.equal(node.get(key), 'confirmed', node.id)
})

test('when an owner dies during a hand-off, the former owners supply its writes', () => {
  const world = OwnersSimulation.recovered(4, 3)
  const [first, second, third, fourth] = world.nodes as [
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
  ]
  const [key] = keysOf(world, 1) as [string]
  // The second node has missed the write: only the first, which dies, and the third, which loses the slot, have it.
  write(first, `SET ${key} confirmed`, third)
  world.kill(0)
  fourth.importing.limits = { ...fourth.importing.limits, streamsMax: 0, comparisonsMax: 0 }
  world.replace(moved(world, [key], [0, 1, 3]))
  world.run(400)
  assert.equal(fourth.recovery.isComplete(slotOfKey(key)), false)
  assert.deepEqual([second.serves(key), second.get(key)], [true, 'confirmed'])
})

test('remaining owners acknowledge writes from a former primary until they have sent their state to the new owners', () => {
  const world = OwnersSimulation.recovered(4, 3)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const [key] = keysOf(world, 1) as [string]
  write(first, `SET ${key} old`, second, third)
  const reasonsAt = (node: SimulatedOwner, bytes: Buffer): string[] =>
    node.applyEffects('n0', bytes).refusals.map(({ reason }) => reason)
  const early = first.effectsOf(`SET ${key} early`)
  world.replace(moved(world, [key], [1, 2, 3]))
  for (const node of [second, third]) assert.deepEqual(reasonsAt(node, early), [])
  world.run(200)
  const late = first.effectsOf(`SET ${key} late`)
  for (const node of [second, third]) assert.deepEqual(reasonsAt(node, late), ['outranked'])
  assert.equal(world.nodes[3]!.get(key), 'early')
})

test('a migrating slot is dropped and its memory freed once every new owner has it', () => {
  const world = OwnersSimulation.recovered(4, 2)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const keys = keysOf(world, 100)
  for (const key of keys) write(first, `SET ${key} ${'x'.repeat(1000)}`, second)
  write(first, `DEL ${keys[0]}`, second)
  const before = first.space.usedBytes()
  world.cut(2, 1)
  world.cut(2, 0)
  world.replace(moved(world, keys, [1, 2]))
  world.run(3000)
  assert.equal(countIn(first, keys), 99, 'one of the new owners knows nothing yet')
  assert.equal(first.migrating.pendingCount, 100)
  world.heal()
  world.run(6000)
  assert.deepEqual([countIn(first, keys), countIn(second, keys), countIn(third, keys)], [0, 99, 99])
  assert.equal(first.migrating.pendingCount + first.migrating.droppingCount, 0)
  assert.equal(first.migrating.counters.keysDropped, 99)
  assert.equal(first.lookup(keys[0]!).presence, 'nothing', 'nor is it remembered as removed')
  assert.equal(before - first.space.usedBytes() > 99_000, true)
  assert.equal(first.migrating.isHeld(slotOfKey(keys[1]!)), false)
})

/**
 * Moves 100 keys from the first node to the second, which already has them, and to the third, which also has other
 * slots to import.
 */
function lostToNewcomer(): {
  world: OwnersSimulation
  first: SimulatedOwner
  third: SimulatedOwner
  keys: string[]
} {
  const world = OwnersSimulation.recovered(4, 2)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const keys = keysOf(world, 100)
  for (const key of keys) write(first, `SET ${key} v`, second)
  third.isReady = false
  world.busy.add(third.id)
  world.replace(moved(world, keys, [1, 2]))
  return { world, first, third, keys }
}

test('a new owner is polled about a migrating slot rarely while it recovers, and immediately afterwards', () => {
  const { first, keys, third, world } = lostToNewcomer()
  const { counters, limits } = first.migrating
  world.run(limits.newcomerMs - 1000)
  assert.deepEqual([counters.queries, countIn(first, keys)], [0, 100])
  third.isReady = true
  world.run(2000)
  assert.equal(countIn(first, keys), 0)
})

test('a leaving node without slots polls new owners as often as other nodes do', () => {
  const world = OwnersSimulation.recovered(3, 1)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  const keys = keysOf(world, 20)
  for (const key of keys) write(first, `SET ${key} v`)
  second.isReady = false
  world.busy.add(second.id)
  const { table } = world
  world.replace({ ...table, owners: table.owners.map((owner) => (owner === 0 ? 1 : owner)) })
  world.run(3000)
  assert.deepEqual([countIn(first, keys), countIn(second, keys)], [0, 20])
})

test('a new owner that never recovers all its slots does not block the former owners from dropping those it has', () => {
  const { first, keys, world } = lostToNewcomer()
  world.run(first.migrating.limits.newcomerMs + 5000)
  assert.equal(countIn(first, keys), 0)
})

test('small and large slots are dropped completely, and clients that watch their keys are notified', () => {
  const world = OwnersSimulation.recovered(4, 2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  const [small, large] = keysOf(world, 2) as [string, string]
  for (let i = 0; i < 100; i++) write(first, `SET {${small}}${i} v`, second)
  for (let i = 0; i < 400; i++) write(first, `SET {${large}}${i} v`, second)
  const reasons: string[] = []
  first.space.observer = {
    onCreated: null,
    onChanged: () => {},
    onRemoved: (_database, _ref, reason) => reasons.push(reason),
  }
  world.replace(moved(world, [small, large], [1, 2]))
  world.run(6000)
  assert.equal(countIn(first, [small, large]), 0)
  assert.deepEqual([first.migrating.counters.keysDropped, first.migrating.counters.dropped], [500, 2])
  assert.deepEqual([reasons.length, new Set(reasons)], [500, new Set(['moved'])])
})

test('dropping many small slots delays requests only briefly', () => {
  const world = OwnersSimulation.recovered(4, 2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  const keys = keysOf(world, 100)
  for (const key of keys) write(first, `SET ${key} v`, second)
  const { limits } = first.migrating
  first.clockStepUs = limits.dropBudgetUs / 4
  world.replace(moved(world, keys, [1, 2]))
  let most = 0
  for (let left = 100, rounds = 0; left > 0 && rounds < 6000; rounds++) {
    world.run(1)
    const now = countIn(first, keys)
    most = Math.max(most, left - now)
    left = now
  }
  assert.equal(countIn(first, keys), 0)
  assert.ok(most <= 4, `${most} slots at once`)
})

test('entries that a new owner lacks are sent to it before the slot is dropped, however late they arrived', () => {
  const world = OwnersSimulation.recovered(4, 2)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const [key] = keysOf(world, 1) as [string]
  world.replace(moved(world, [key], [1, 2]))
  world.run(600)
  const stray = `{${key}}stray`
  // A hint for the former owner, from a node that did not know of the change yet; no other node has the key.
  third.run(`SET ${stray} v`)
  third.transfers.send('n0', [{ database: 0, key: Buffer.from(stray) }], () => {})
  world.run(3)
  third.space.removeUnstamped(third.lookup(stray).ref, 'moved')
  assert.deepEqual([first.has(stray), second.has(stray), third.has(stray)], [true, false, false])
  world.run(10_000)
  assert.deepEqual([second.get(stray), third.get(stray)], ['v', 'v'])
  assert.equal(first.has(stray), false)
})

test('a dead owner does not delay the drop of a slot that a quorum has completely', () => {
  const world = OwnersSimulation.recovered(5, 3)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const keys = keysOf(world, 20)
  for (const key of keys) write(first, `SET ${key} v`, second, third)
  world.kill(2)
  world.replace(moved(world, keys, [1, 2, 3]))
  world.run(8000)
  assert.equal(countIn(first, keys), 0)
  const [, , , fourth] = world.nodes
  assert.equal(countIn(fourth!, keys), 20)
})

test('no slot is dropped while too few of its new owners have it', () => {
  const world = OwnersSimulation.recovered(5, 3)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const keys = keysOf(world, 20)
  for (const key of keys) write(first, `SET ${key} v`, second, third)
  world.kill(2)
  world.kill(3)
  world.replace(moved(world, keys, [1, 2, 3]))
  world.run(8000)
  assert.equal(countIn(first, keys), 20)
})

test('a slot that is reassigned to its former owner before the drop is kept', () => {
  const world = OwnersSimulation.recovered(4, 2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  const keys = keysOf(world, 20)
  for (const key of keys) write(first, `SET ${key} v`, second)
  const before = world.table
  world.replace(moved(world, keys, [1, 2]))
  world.run(5)
  world.replace(before)
  world.run(6000)
  assert.equal(countIn(first, keys), 20)
  assert.equal(first.serves(keys[0]!), true)
})

test('imports respect the rate limit, except for slots with waiting requests', () => {
  const world = OwnersSimulation.recovered(4, 2)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const keys = keysOf(world, 400)
  for (const key of keys) write(first, `SET ${key} ${'x'.repeat(5000)}`, second)
  third.importing.throttle.tokensPerSecond = 500_000
  const hot = keys[399]!
  third.waiting.add(slotOfKey(hot))
  world.replace(moved(world, keys, [2, 1]))
  world.run(60)
  assert.equal(third.serves(hot), true)
  world.run(940)
  const seconds = 1
  const { bytesPulled } = third.exchange.counters
  assert.equal(bytesPulled > 300_000 * seconds && bytesPulled < 1_100_000 * seconds, true, `${bytesPulled}`)
  world.run(3500)
  assert.equal(third.recovery.missingCount, 0)
  assert.equal(third.importing.throttle.waitedMs > 1000, true)
  assert.deepEqual([countIn(third, keys), third.exchange.counters.bytesPulled > 2_000_000], [400, true])
})

test('when a source dies, its slots are fetched from another owner, and no slot is fetched twice', () => {
  const world = OwnersSimulation.recovered(5, 3)
  const [first, second, third, fourth] = world.nodes as [
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
    SimulatedOwner,
  ]
  const keys = keysOf(world, 300)
  for (const key of keys) write(first, `SET ${key} ${'x'.repeat(2000)}`, second, third)
  fourth.importing.limits = { ...fourth.importing.limits, streamsMax: 1, slotsPerStream: 16 }
  world.replace(moved(world, keys, [0, 1, 3]))
  world.run(12)
  const early = countIn(fourth, keys)
  assert.equal(early > 0 && early < 300, true, `${early} of 300`)
  world.kill(0)
  world.run(3000)
  assert.equal(countIn(fourth, keys), 300)
  for (const key of keys) assert.equal(fourth.recovery.isComplete(slotOfKey(key)), true)
  assert.equal(fourth.exchange.counters.keysPulled <= 330, true, `${fourth.exchange.counters.keysPulled}`)
  assert.equal(fourth.importing.counters.failed > 0, true)
})

test('with one copy, the new owner has all keys before it serves, and the former owner has none afterwards', () => {
  const world = OwnersSimulation.recovered(2, 1)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  const keys = keysOf(world, 200)
  for (const key of keys) write(first, `SET ${key} v`)
  world.replace(moved(world, keys, [1]))
  assert.equal(second.serves(keys[0]!), false)
  world.run(6000)
  assert.deepEqual([countIn(first, keys), countIn(second, keys)], [0, 200])
  assert.equal(
    keys.every((key) => second.serves(key)),
    true,
  )
})

test('despite message loss, a joining node ends up with all its slots and the other nodes keep only their own', () => {
  for (let seed = 1; seed <= 3; seed++) {
    const world = new OwnersSimulation(4, 3, seed)
    world.run(300)
    const keys = keysOf(world, 200)
    const [first, second, third, fourth] = world.nodes as [
      SimulatedOwner,
      SimulatedOwner,
      SimulatedOwner,
      SimulatedOwner,
    ]
    for (const key of keys) write(first, `SET ${key} v`, second, third)
    world.lossRate = 0.1
    world.replace(moved(world, keys, [3, 0, 1]))
    world.run(20_000)
    world.lossRate = 0
    world.run(10_000)
    assert.deepEqual(
      [countIn(first, keys), countIn(second, keys), countIn(third, keys), countIn(fourth, keys)],
      [200, 200, 0, 200],
      `seed ${seed}`,
    )
    assert.equal(
      keys.every((key) => fourth.serves(key)),
      true,
    )
  }
})

test('an evicted node does not count toward the recovery quorum for writes committed without it', () => {
  const world = OwnersSimulation.recovered(3)
  const { migrating } = world.nodes[1] as SimulatedOwner
  const key = keyOf(world, 0)
  const slot = slotOfKey(key)
  world.replace(moved(world, [key], [0, 2]))
  assert.deepEqual([migrating.isHeld(slot), migrating.neededPastOwners(slot)], [true, false])
  migrating.onOut()
  assert.deepEqual([migrating.isHeld(slot), migrating.neededPastOwners(slot)], [true, true])
})

test('until all old primaries have yielded, only slots with waiting requests are queried', () => {
  const world = OwnersSimulation.recovered(4, 2)
  const [first] = world.nodes as [SimulatedOwner]
  const takenOver = first.recovery.onTakenOver.bind(first.recovery)
  const late: number[] = []
  first.recovery.onTakenOver = (slots) => {
    late.push(slots[0]!)
    takenOver(slots.filter((slot) => slot !== slots[0]))
  }
  world.replace(moved(world, [], []))
  const slot = slotOfKey(keyOf(world, 0, 5))
  first.waiting.add(slot)
  world.run(100)
  assert.deepEqual(first.recoveredSlots, [slot])
  first.waiting.clear()
  takenOver(late)
  world.run(100)
  assert.equal(first.recovery.pendingCount, 0)
})

test('a leaving node with clients queries the new owners a few slots at a time, and pauses while they import', () => {
  const world = OwnersSimulation.recovered(4, 2)
  const leaving = world.nodes[3]!
  leaving.isServing = true
  const { queriesMax } = leaving.recovery.limits
  for (const { recovery } of world.nodes) recovery.limits.queriesMax = 0
  world.replace(tableOf(world.nodes.slice(0, 3), 2))
  world.run(250)
  assert.equal(leaving.migrating.counters.queries, 0)
  world.run(500)
  const { retries } = leaving.migrating.counters
  assert.ok(retries > 0 && retries <= 10 * 128, `${retries} slots were queried in vain`)
  for (const { recovery } of world.nodes) recovery.limits.queriesMax = queriesMax
  world.run(3000)
  assert.equal(leaving.migrating.pendingCount, 0)
})

test('a node that loses all slots at once keeps each of them until the new owners have it', () => {
  const world = OwnersSimulation.recovered(3, 3)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const keys = keysOf(world, 20)
  for (const key of keys) write(first, `SET ${key} v`, second)
  world.replace(tableOf([third], 1))
  assert.equal(first.migrating.pendingCount, 16_384)
  assert.ok(keys.every((key) => first.migrating.isHeld(slotOfKey(key))))
  world.run(3000)
  assert.deepEqual([countIn(first, keys), countIn(third, keys)], [0, keys.length])
  assert.equal(first.migrating.pendingCount, 0)
})
