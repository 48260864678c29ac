/*
 * Guards against ownership bugs in the predecessor project (peers-and-rules 1.1.8, items 3, 5, 7 and 10). Each test
 * checks the correct behavior and shows that the buggy logic fails on the same history.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { SlotSummary } from '../../../src/replication/owner-queries/slot-summary.ts'
import { SlotRoles } from '../../../src/replication/ownership/slot-roles.ts'
import { hashSecret, SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import { Keyspace } from '../../../src/store/keyspace.ts'
import { Tombstones } from '../../../src/store/tombstones.ts'
import { Prng } from '../../support/prng.ts'
import { keyOf, OwnersSimulation, type SimulatedOwner, slotOfKey } from './owners-simulation.ts'

/** Writes a key and waits for all its owners to acknowledge. */
function writeEverywhere(world: OwnersSimulation, by: SimulatedOwner, key: string): void {
  by.space.terms.fill(9)
  const bytes = by.effectsOf(`SET ${key} v`)
  const slot = slotOfKey(key)
  for (const node of world.nodes) {
    if (node === by || node.roles.rankOf(slot, node.id) < 0) continue
    node.replica.onEffects(
      { sender: by.id, number: 1, previous: 0, floor: 0, bytes, start: 0, end: bytes.length },
      () => true,
      node.wallMs(),
    )
  }
}

test('bug 3: owners compare only shared slots, and keys a peer never owned count as neither missing nor deleted', () => {
  const world = OwnersSimulation.recovered(4, 2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  const shared = keyOf(world, 0)
  // This owner has copies of the slots whose first owner is the last node, and the next one has none.
  const foreign = keyOf(world, 3)
  writeEverywhere(world, first, shared)
  writeEverywhere(world, world.nodes[3]!, foreign)
  assert.deepEqual([first.get(foreign), second.get(foreign)], ['v', ''])
  const outcomes: boolean[] = []
  first.repair.antiEntropy.repairPeer(second.id, (isDone) => void outcomes.push(isDone))
  second.repair.antiEntropy.repairPeer(first.id, (isDone) => void outcomes.push(isDone))
  world.run(500)
  assert.deepEqual(outcomes, [true, true])
  assert.deepEqual([first.get(shared), first.get(foreign), second.get(foreign)], ['v', 'v', ''])
  assert.equal(first.tombstones.count + second.tombstones.count, 0)
  const pages = first.requests.filter(({ verb }) => verb === 'offer' || verb === 'transfer')
  assert.deepEqual(pages, [], 'nothing differs where both are owners')
  // The original bug: a single digest over all of a node's keys always differs, and keys the peer does not own are
  // treated as deleted.
  assert.notDeepEqual(
    digestsOf(first, () => true),
    digestsOf(second, () => true),
  )
  const areBothOwners = (slot: number): boolean =>
    world.nodes.slice(0, 2).every((node) => node.roles.owns(slot))
  assert.deepEqual(digestsOf(first, areBothOwners), digestsOf(second, areBothOwners))
  const removed = [shared, foreign].filter((key) => second.get(key) === '')
  assert.deepEqual(removed, [foreign], 'by the defective rule a confirmed key would go')
})

function digestsOf({ space }: SimulatedOwner, isCounted: (slot: number) => boolean): string[] {
  const all = new SlotSummary()
  const empty = new SlotSummary()
  empty.measure(new Keyspace(space.secret), 0)
  const found: string[] = []
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    all.measure(space, slot)
    if (isCounted(slot) && !all.isEqual(empty)) found.push(JSON.stringify([slot, all]))
  }
  return found
}

/** A keyspace with all keys in one slot, and its tombstones. */
function storeWithTombstones(): {
  tombstones: Tombstones
  set: (key: string) => void
  remove: (key: string) => void
} {
  const rng = new Prng(5)
  const space = new Keyspace(hashSecret(() => rng.bits()))
  space.nowMs = 1_800_000_000_000
  const tombstones = new Tombstones(space, () => 0)
  space.tombstones = tombstones
  const bytesOf = (key: string): Buffer => Buffer.from(`{t}${key}`, 'latin1')
  return {
    tombstones,
    set: (key) => {
      const bytes = bytesOf(key)
      space.setString(0, bytes, 0, bytes.length, bytes, 0, bytes.length, false)
    },
    remove: (key) => {
      const bytes = bytesOf(key)
      space.remove(space.peek(0, bytes, 0, bytes.length))
    },
  }
}

// With one thread nothing runs during a step of a scan. Between the steps anything may run.
test('bug 5: a tombstone scan returns every tombstone present throughout, despite inserts and purges between steps', () => {
  const { remove, set, tombstones } = storeWithTombstones()
  const names = Array.from({ length: 600 }, (_, i) => `k${i}`)
  for (const name of names) set(name)
  for (const name of names) remove(name)
  const inOrder = [...names]
  const slot = slotOfKey('{t}')
  const { entries } = tombstones
  const walked = new Set<string>()
  const walkedByPlace = new Set<string>()
  let hash = 0
  let place = 0
  for (let step = 0; ; step++) {
    const refs: number[] = []
    hash = tombstones.walk(slot, hash, 20, refs)
    for (const ref of refs) {
      const start = entries.keyStart(ref)
      walked.add(entries.keyBuffer(ref).toString('latin1', start + 3, start + entries.keyLength(ref)))
    }
    for (const name of inOrder.slice(place, place + 20)) walkedByPlace.add(name)
    place += 20
    if (hash === 0) break
    // Meanwhile ten of the keys are written again, and ten others are removed.
    for (let i = step * 10; i < step * 10 + 10 && i < 300; i++) {
      set(`k${i}`)
      inOrder.splice(inOrder.indexOf(`k${i}`), 1)
      set(`late${i}`)
      remove(`late${i}`)
      inOrder.push(`late${i}`)
    }
  }
  const stood = names.slice(300)
  assert.deepEqual(
    stood.filter((name) => !walked.has(name)),
    [],
  )
  // The original bug, reproduced without threads: scanning a list by index while it is modified misses entries.
  assert.notDeepEqual(
    stood.filter((name) => !walkedByPlace.has(name)),
    [],
  )
})

test('bug 7: a node considered dead is no longer primary, but stays an owner until the mesh agrees to remove it', () => {
  const dead = new Set<string>()
  const belief = {
    mayBePrimary: (id: string) => !dead.has(id),
    mayHold: (id: string) => !dead.has(id),
    lastSeenMs: () => 0,
  }
  const recovering: number[] = []
  const events = { onRecovering: (slots: readonly number[]) => void recovering.push(...slots), onLost() {} }
  const roles = new SlotRoles('a', belief, events, () => 3000)
  const owners = new Uint16Array(SLOT_COUNT * 2)
  for (let slot = 0; slot < SLOT_COUNT; slot++) owners.set([1, 0], slot * 2)
  const table = { members: ['a', 'b'], copies: 2, owners }
  roles.update(table, 0)
  assert.equal(roles.primaryId(7), 'b')
  dead.add('b')
  // The original bug: the ring is recomputed only when a member joins or leaves. Until then all requests go to the dead
  // node.
  assert.equal(roles.primaryId(7), 'b')
  roles.update(table, 1)
  assert.equal(roles.primaryId(7), 'a')
  assert.deepEqual([roles.ownersOf(7), recovering.length], [['b', 'a'], SLOT_COUNT])
})

test('bug 10: a quorum read of a missing key returns nil, not a quorum error', () => {
  const world = OwnersSimulation.recovered(3)
  const [first] = world.nodes as [SimulatedOwner]
  const key = Buffer.from(keyOf(world, 0))
  const outcomes = first.read(key.toString())
  world.run(50)
  assert.deepEqual(outcomes, ['confirmed'])
  // The original bug: a miss does not count as a reply, so a read of a missing key never reaches quorum.
  const replies = world.nodes.map((node) => node.get(key.toString()))
  const acknowledged = replies.filter((value) => value !== '').length
  assert.ok(acknowledged < Math.floor(world.nodes.length / 2) + 1)
})
