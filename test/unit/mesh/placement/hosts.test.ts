/*
 * Tests the host as a failure domain, in both placement modes.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import * as fc from 'fast-check'
import { locationsOf } from '../../../../src/mesh/membership/locations.ts'
import { fairShares } from '../../../../src/mesh/placement/fair-share.ts'
import type { PlacementMember } from '../../../../src/mesh/placement/placement.ts'
import { placementOf, REPLICATION_MAX } from '../../../../src/mesh/placement/ring.ts'
import { topologyOf } from '../../../../src/mesh/placement/topology.ts'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'
import { sized } from '../../../support/thorough.ts'
import { countsOf, expectNear, membersOf } from './members.ts'

/** `hosts` and `zones` have one letter for each member. */
function membersOn(hosts: string, zones = ''): PlacementMember[] {
  return membersOf(hosts.length, 1).map((member, at) => ({
    ...member,
    host: hosts[at]!,
    zone: zones[at] ?? '',
  }))
}

function ownerSetsOf(
  members: readonly PlacementMember[],
  replicationFactor: number,
  isSinglePrimary: boolean,
): PlacementMember[][] {
  const placement = placementOf(members, { replicationFactor, isSinglePrimary })
  const byNumber = placement.members.map((id) => members.find((member) => member.id === id)!)
  return placement.ranges().map(({ owners }) => owners.map((owner) => byNumber[owner]!))
}

const LAYOUTS = [
  membersOn('aaabbbccc'),
  membersOn('aaabbbccc', 'zzzzzzzzz'),
  membersOn('aaabbbccc', 'yyyzzzzzz'),
  membersOn('aaabbbcccddd'),
  membersOn('aabcde'),
  membersOn(`${'a'.repeat(16)}bbbbcccc`),
]

test('the host is the advertised address, unless a role names it', () => {
  const members = [[], ['host-'], ['host-a']].map((roles) => ({ address: '[fd00::1]:16379', roles }))
  assert.deepEqual(
    locationsOf(members).map(({ host }) => host),
    ['fd00::1', 'fd00::1', 'a'],
  )
})

test('a development machine is one host under all its addresses', () => {
  const hostCount = (...hosts: string[]): number => {
    const locations = locationsOf(hosts.map((host) => ({ address: `${host}:16379`, roles: [] })))
    return new Set(locations.map(({ host }) => host)).size
  }
  assert.equal(hostCount('127.0.0.1', 'localhost', '192.168.1.5'), 1)
  assert.equal(hostCount('127.0.0.1', '127.0.0.2'), 2)
  assert.equal(hostCount('127.0.0.1', '10.0.0.1', '10.0.0.2'), 3)
})

test('three copies go to three hosts', () => {
  for (const members of LAYOUTS)
    for (const isSinglePrimary of [true, false])
      for (const owners of ownerSetsOf(members, 3, isSinglePrimary))
        assert.equal(new Set(owners.map(({ host }) => host)).size, 3)
})

test('copies are within 6 % of the share that the hosts allow', () => {
  for (const members of LAYOUTS) {
    const shares = fairShares(topologyOf(members), 3).map((share) => share * SLOT_COUNT)
    expectNear(countsOf(placementOf(members, { replicationFactor: 3 })).copies, shares, 0.06, 'copies')
  }
})

test('hosts change nothing if each has one member, or one has all', () => {
  for (const isSinglePrimary of [true, false]) {
    const members = membersOf(10, 2, { zones: 2, weights: [1, 2, 1] })
    const variants = [
      members,
      members.map((member) => ({ ...member, host: member.id })),
      members.map((member) => ({ ...member, host: 'shared' })),
    ]
    const fingerprints = variants.map(
      (variant) => placementOf(variant, { replicationFactor: 3, isSinglePrimary }).fingerprint,
    )
    assert.equal(new Set(fingerprints).size, 1)
  }
})

test('no copy could move to a less crowded host of its zone', async () => {
  const location = fc.tuple(fc.nat(1), fc.nat(1), fc.constantFrom(0, 0, 0, 1, 2))
  const property = fc.property(
    fc.array(location, { minLength: 2, maxLength: 30, size: 'max' }),
    fc.integer({ min: 1, max: REPLICATION_MAX }),
    fc.boolean(),
    (locations, replicationFactor, isSinglePrimary) => {
      const members = locations.map(([dc, zone, host], at) => ({
        id: `m${at}`,
        weight: 1,
        dc: `${dc}`,
        zone: `${dc}/${zone}`,
        host: `${dc}/${zone}/${host}`,
      }))
      for (const owners of ownerSetsOf(members, replicationFactor, isSinglePrimary)) {
        assert.equal(new Set(owners).size, Math.min(replicationFactor, members.length))
        const copiesAt = ({ host }: PlacementMember): number =>
          owners.filter((owner) => owner.host === host).length
        for (const owner of owners.filter((each) => copiesAt(each) > 1))
          for (const other of members)
            if (other.zone === owner.zone && !owners.includes(other))
              assert.ok(copiesAt(other) >= copiesAt(owner) - 1)
      }
    },
  )
  await fc.assert(property, { numRuns: sized(8, 200) })
})
