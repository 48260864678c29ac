/*
 * Tests single-primary placement: which members own all slots, and in what order.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { PlacementMember } from '../../../../src/mesh/placement/placement.ts'
import { placementOf } from '../../../../src/mesh/placement/ring.ts'

type Traits = Readonly<Record<string, Partial<PlacementMember>>>

/** `ids`: one letter for each member, the oldest first. */
function placed(ids: string, traits: Traits = {}, keyGroups: string[] = []) {
  const members = [...ids].map((id) => ({ id, weight: 1, priority: 100, zone: '', dc: '', ...traits[id] }))
  return placementOf(members, { replicationFactor: 3, isSinglePrimary: true, keyGroups })
}

/** Returns the owners as one token per slot range. */
function ownersOf(ids: string, traits: Traits = {}): string {
  const placement = placed(ids, traits)
  return placement
    .ranges()
    .map(({ owners }) => owners.map((owner) => placement.members[owner]).join(''))
    .join(' ')
}

test('the oldest members own all slots, and an additional member changes nothing, whatever its weight', () => {
  assert.deepEqual(
    ['', 'd', 'db', 'dbc', 'dbca', 'bcad'].map((ids) => ownersOf(ids)),
    ['', 'd', 'db', 'dbc', 'dbc', 'bca'],
  )
  assert.equal(placed('dbca', { a: { weight: 8 } }).fingerprint, placed('dbc').fingerprint)
})

test('a member without data owns nothing, and replica-priority comes before age', () => {
  assert.equal(ownersOf('abc', { a: { weight: 0 } }), 'bc')
  assert.equal(ownersOf('abcd', { d: { priority: 1 } }), 'dab')
  assert.equal(ownersOf('abc', { a: { priority: 0 } }), 'bca')
})

test('copies are spread across data centers first, then across zones', () => {
  assert.equal(ownersOf('abcde', { e: { zone: 'x' } }), 'abe')
  assert.equal(ownersOf('abcde', { c: { zone: 'x' }, d: { zone: 'y' }, e: { dc: 'far' } }), 'ace')
})

test('the key groups are part of the fingerprint', () => {
  assert.notEqual(placed('abc', {}, ['a:*']).fingerprint, placed('abc', {}, ['b:*']).fingerprint)
})
