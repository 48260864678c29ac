/*
 * Replica groups, assigned one member at a time as the gossip leader does.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { PlacementMember } from '../../../../src/mesh/placement/placement.ts'
import { planOf } from '../../../../src/mesh/placement/plan.ts'
import { chooseGroup, findRegrouping } from '../../../../src/mesh/placement/replica-groups.ts'
import { placementOf } from '../../../../src/mesh/placement/ring.ts'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'
import { countsOf, expectNear, membersOf } from './members.ts'

const COPIES = 3

function assignGroups(members: readonly PlacementMember[]): PlacementMember[] {
  const assigned: PlacementMember[] = []
  for (const member of members) assigned.push({ ...member, group: chooseGroup(member, assigned, [], COPIES) })
  return assigned
}

/** `hosts` and `zones` have one letter for each member, in the order in which they join. */
function membersOn(hosts: string, zones = ''): PlacementMember[] {
  return membersOf(hosts.length, 1).map((member, at) => ({
    ...member,
    host: hosts[at]!,
    zone: zones[at] ?? '',
  }))
}

function place(members: readonly PlacementMember[]) {
  return placementOf(members, { replicationFactor: COPIES })
}

function ownerSetsOf(members: readonly PlacementMember[]): PlacementMember[][] {
  const placement = place(members)
  const byNumber = placement.members.map((id) => members.find((member) => member.id === id)!)
  const sets = new Map(placement.ranges().map(({ owners }) => [owners.toSorted().join(), owners]))
  return Array.from(sets.values(), (owners) => owners.map((owner) => byNumber[owner]!))
}

test('4 to 64 equal nodes are within 10 % of their share of copies and of primaries', () => {
  for (let count = 4; count <= 64; count++) {
    const { copies, primaries } = countsOf(place(assignGroups(membersOf(count, count))))
    const shares = new Float64Array(count).fill(SLOT_COUNT / count)
    const copyShares = shares.map((share) => share * COPIES)
    expectNear(primaries, shares, 0.1, `${count} nodes: primaries`)
    expectNear(copies, copyShares, 0.1, `${count} nodes: copies`)
  }
})

test('nine nodes have three sets of owners, whereas without groups they have dozens', () => {
  assert.equal(ownerSetsOf(assignGroups(membersOf(9, 1))).length, 3)
  assert.ok(ownerSetsOf(membersOf(9, 1)).length > 50)
})

test('nine nodes on one host have three sets of owners too', () => {
  assert.equal(ownerSetsOf(assignGroups(membersOn('aaaaaaaaa'))).length, 3)
})

for (const hosts of ['aaabbbccc', 'abcabcabc', 'abbccacab', 'aaaaaaaabbbbbbbbcccccccc']) {
  test(`no host has two copies of a slot when nodes join in the order ${hosts}`, () => {
    const ownerSets = ownerSetsOf(assignGroups(membersOn(hosts)))
    assert.equal(ownerSets.length, hosts.length / COPIES)
    for (const owners of ownerSets) assert.equal(new Set(owners.map(({ host }) => host)).size, COPIES)
  })
}

test('after the loss of one of three hosts, groups keep their slots, and there are at most three shards per node', () => {
  for (const groupCount of [2, 3, 8, 16]) {
    const members = assignGroups(membersOn('abc'.repeat(groupCount)))
    const survivors = members.filter(({ host }) => host !== 'a')
    const [before, after] = [place(members), place(survivors)]
    const shards = new Set(after.ranges().map(({ owners }) => owners.join()))
    assert.ok(shards.size <= 3 * survivors.length, `${shards.size} shards on ${survivors.length} nodes`)
    const { copies, primaries } = countsOf(after)
    const shares = new Float64Array(survivors.length).fill(SLOT_COUNT / survivors.length)
    const copyShares = shares.map((share) => share * COPIES)
    expectNear(primaries, shares, 0.1, 'primaries')
    expectNear(copies, copyShares, 0.1, 'copies')
    const isKept = (slot: number): boolean =>
      [...after.ownersOf(slot)].filter((at) => before.rankOf(slot, before.numberOf(after.members[at]!)) >= 0)
        .length === 2
    const keptCount = Array.from({ length: SLOT_COUNT }, (_, slot) => slot).filter(isKept).length
    assert.ok(keptCount > 0.98 * SLOT_COUNT, `${keptCount} slots keep both copies`)
  }
})

test('groups that an operator has put on one host do not override the hosts', () => {
  const members = membersOn('aaabbbccc').map((member) => ({ ...member, group: `on-${member.host}` }))
  for (const owners of ownerSetsOf(members))
    assert.equal(new Set(owners.map(({ host }) => host)).size, COPIES)
})

for (const zones of ['xyzxyzxyz', 'xxxyyyzzz']) {
  test(`each slot has a copy in every zone when nodes join in the order ${zones}`, () => {
    for (const owners of ownerSetsOf(assignGroups(membersOn('abcdefghi', zones))))
      assert.equal(new Set(owners.map(({ zone }) => zone)).size, COPIES)
  })
}

test('nodes of equal weight form groups, which get slots by their weight', () => {
  const members = assignGroups(membersOf(12, 1, { weights: [1, 2] }))
  const placement = place(members)
  const weights = placement.members.map((id) => members.find((member) => member.id === id)!.weight)
  const shares = Float64Array.from(weights, (weight) => (SLOT_COUNT * weight) / 18)
  expectNear(countsOf(placement).primaries, shares, 0.1, 'primaries')
  assert.equal(ownerSetsOf(members).length, 4)
})

test('a node returns to its former group, even if another one is fuller', () => {
  const [returning, ...others] = membersOf(4, 1)
  const members = others.map((member, at) => ({ ...member, group: at === 0 ? '0' : '1' }))
  assert.equal(chooseGroup(returning!, members, [], COPIES), '1')
  assert.equal(chooseGroup(returning!, members, [], COPIES, '0'), '0')
})

test('a new group takes little more than its share of the copies', () => {
  const members = assignGroups(membersOf(12, 1))
  const { copiesGained } = planOf(place(members.slice(0, 9)), place(members))
  assert.ok(copiesGained < (1.3 * COPIES * SLOT_COUNT) / 4, `${copiesGained} copies move`)
})

function inGroups(groups: string, hosts = 'abcdefghi'.slice(0, groups.length)): PlacementMember[] {
  return membersOn(hosts).map((member, at) => ({ ...member, group: groups[at]! }))
}

test('following the advice on incomplete groups leaves at most one of them', () => {
  let members = inGroups('00112234')
  for (let step = 0; ; step++) {
    const move = findRegrouping(members, COPIES)
    if (move === undefined) break
    assert.ok(step < members.length, 'the advice ends')
    members = members.map((member) => (member.id === move.id ? { ...member, group: move.group } : member))
  }
  const sizes = [...'01234'].map((name) => members.filter(({ group }) => group === name).length)
  assert.deepEqual(sizes.sort(), [0, 0, 2, 3, 3])
})

test('no advice is given for a single incomplete group, or if a merged group would share a host', () => {
  assert.equal(findRegrouping(inGroups('00011'), COPIES), undefined)
  assert.equal(findRegrouping(inGroups('0011', 'abab'), COPIES), undefined)
})
