/*
 * Property tests for merging: states, clocks, reachability rows and seen sets converge regardless of merge order or
 * repetition.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import * as fc from 'fast-check'
import { STATUSES, statusRank } from '../../../gossip/agreement/lifecycle.ts'
import {
  expireRemovals,
  limitRemovals,
  mergeContent,
  mergeMember,
  REMOVAL_RETENTION_MS,
} from '../../../gossip/agreement/merge.ts'
import type { MeshState, Removal, StateMember } from '../../../gossip/agreement/mesh-state.ts'
import { makeRow, type Records, rowVersion } from '../../../gossip/agreement/reachability.ts'
import { changeMembers, MembersPool, membersByAddress, sortedIds } from '../../../gossip/agreement/roster.ts'
import { SeenSet } from '../../../gossip/agreement/seen-set.ts'
import { membersDigest, recordsDigest, stateDigest } from '../../../gossip/agreement/state-digest.ts'
import {
  generationKey,
  increment,
  mergeClocks,
  parseGenerationKey,
  prune,
  relation,
} from '../../../gossip/agreement/vector-clock.ts'
import { member, merge, stateOf, subjectStatus } from './agreement-scenarios.ts'

const IDS = ['a1', 'a2', 'b1', 'b2', 'c1']
const RUNS = { numRuns: 400 }

const anyMember = fc.record({
  generation: fc.integer({ min: 1, max: 3 }),
  rank: fc.integer({ min: 0, max: 5 }),
  upNumber: fc.integer({ min: 0, max: 3 }),
  port: fc.integer({ min: 1, max: 2 }),
  roles: fc.constantFrom([], ['dc-east'], ['x', 'y']),
})

const anyState: fc.Arbitrary<MeshState> = fc
  .record({
    members: fc.array(fc.option(anyMember), { minLength: 5, maxLength: 5 }),
    removed: fc.array(fc.option(fc.tuple(fc.integer({ min: 1, max: 3 }), fc.integer({ min: 0, max: 9 }))), {
      minLength: 5,
      maxLength: 5,
    }),
    rows: fc.array(fc.tuple(fc.nat(4), fc.nat(4), fc.integer({ min: 1, max: 3 }), fc.boolean())),
    clock: fc.array(fc.nat(3), { minLength: 5, maxLength: 5 }),
    seen: fc.subarray(IDS),
  })
  .map(({ members, removed, rows, clock, seen }) => build(members, removed, rows, clock, seen))

/**
 * Builds only states a real node could hold: no removed members, and no reachability rows or clock entries for
 * non-members.
 */
function build(
  drawn: readonly ({
    generation: number
    rank: number
    upNumber: number
    port: number
    roles: readonly string[]
  } | null)[],
  removed: readonly ([number, number] | null)[],
  rows: readonly [number, number, number, boolean][],
  clock: readonly number[],
  seen: readonly string[],
): MeshState {
  const removals = new Map<string, Removal>()
  const members = new Map<string, StateMember>()
  const version = new Map<string, number>()
  IDS.forEach((id, at) => {
    const removal = removed[at]
    if (removal)
      removals.set(id, {
        generation: removal[0],
        removedWallMs: removal[1],
        address: 'gone:1',
        hasLeft: false,
      })
    const one = drawn[at]
    if (!one || one.generation <= (removal?.[0] ?? 0)) return
    const { generation, rank, upNumber, port, roles } = one
    members.set(id, { id, generation, address: `h:${port}`, roles, status: STATUSES[rank]!, upNumber })
    if (clock[at]! > 0) version.set(generationKey(id, generation), clock[at]!)
  })
  const statuses = new Map<string, Map<string, 'unreachable' | 'terminated'>>()
  const versions = new Map<string, number>()
  for (const [observer, subject, rowVersionDrawn, isTerminated] of rows) {
    const observerId = IDS[observer]!
    const subjectId = IDS[subject]!
    if (observer === subject || !members.has(observerId) || !members.has(subjectId)) continue
    versions.set(observerId, rowVersionDrawn)
    const row = statuses.get(observerId) ?? new Map()
    statuses.set(observerId, row.set(subjectId, isTerminated ? 'terminated' : 'unreachable'))
  }
  const reachability = [...statuses.keys()]
    .sort()
    .flatMap((id) => [...makeRow(id, versions.get(id)!, statuses.get(id)!)])
  return { members, removals, settings: new Map(), reachability, version, seen: SeenSet.of(members, seen) }
}

/** The whole content of a state, independent of the order in which it was built. */
function plain(state: MeshState): unknown {
  return { ...content(state), seen: [...state.seen] }
}

function content(state: MeshState): object {
  const sorted = <V>(map: ReadonlyMap<string, V>) => [...map].sort((a, b) => (a[0] < b[0] ? -1 : 1))
  return {
    members: sorted(state.members),
    removals: sorted(state.removals),
    reachability: state.reachability,
    version: sorted(state.version),
  }
}

test('merging is commutative', async () => {
  await fc.assert(
    fc.property(anyState, anyState, (a, b) => {
      assert.deepEqual(plain(merge(a, b)), plain(merge(b, a)))
    }),
    RUNS,
  )
})

test('merging is associative', async () => {
  await fc.assert(
    fc.property(anyState, anyState, anyState, (a, b, c) => {
      assert.deepEqual(content(merge(merge(a, b), c)), content(merge(a, merge(b, c))))
    }),
    RUNS,
  )
})

test('a member counts as having seen a merged state only if it had seen exactly that state before', async () => {
  await fc.assert(
    fc.property(anyState, anyState, anyState, (a, b, c) => {
      const merged = merge(merge(a, b), c)
      const digest = stateDigest(merged)
      const recoveryQuorum = [a, b, c, merge(a, b)].filter((one) => stateDigest(one) === digest)
      for (const id of merged.seen) assert.ok(recoveryQuorum.some((one) => one.seen.has(id)))
    }),
    RUNS,
  )
})

test('merging is idempotent', async () => {
  await fc.assert(
    fc.property(anyState, anyState, (a, b) => {
      assert.deepEqual(plain(merge(a, a)), plain(a))
      const both = merge(a, b)
      assert.deepEqual(plain(merge(both, b)), plain(both))
    }),
    RUNS,
  )
})

test('equal contents have equal digests, whether updated incrementally or recomputed', async () => {
  await fc.assert(
    fc.property(anyState, anyState, (a, b) => {
      const merged = merge(a, b)
      assert.equal(stateDigest(merged), stateDigest(merge(b, a)))
      assert.equal(membersDigest(merged.members), membersDigest(new Map(merged.members)))
      assert.equal(recordsDigest(merged.reachability), recordsDigest([...merged.reachability]))
    }),
    RUNS,
  )
})

test('only the parts reported by a merge differ', async () => {
  await fc.assert(
    fc.property(anyState, anyState, (a, b) => {
      const { state, touched } = mergeContent(a, b)
      for (const id of IDS) {
        if (!touched.members.includes(id)) assert.equal(state.members.get(id), a.members.get(id))
        if (!touched.removals.includes(id)) assert.equal(state.removals.get(id), a.removals.get(id))
        if (touched.observers.includes(id)) continue
        const rowIn = (records: Records) => records.filter((one) => one.observerId === id)
        assert.deepEqual(rowIn(state.reachability), rowIn(a.reachability))
      }
    }),
    RUNS,
  )
})

test('no member of a merged state has a removal record in it, and no record refers to unknown members', async () => {
  await fc.assert(
    fc.property(anyState, anyState, (a, b) => {
      const { members, removals, reachability, version } = merge(a, b)
      for (const one of members.values()) assert.ok((removals.get(one.id)?.generation ?? 0) < one.generation)
      for (const one of reachability) assert.ok(members.has(one.observerId) && members.has(one.subjectId))
      for (const key of version.keys())
        assert.equal(members.get(parseGenerationKey(key).id)?.generation, parseGenerationKey(key).generation)
    }),
    RUNS,
  )
})

test('a later generation wins outright; within a generation, each field takes the more advanced value', () => {
  const old = member('a1', 'down', { generation: 1, upNumber: 9 })
  const young = member('a1', 'joining', { generation: 2 })
  assert.equal(mergeMember(old, young), young)
  assert.equal(mergeMember(young, old), young)
  const merged = mergeMember(member('a1', 'up', { upNumber: 4 }), member('a1', 'leaving', { upNumber: 2 }))
  assert.deepEqual([merged.status, merged.upNumber], ['leaving', 4])
})

test('down takes precedence over all outdated reports about that process', () => {
  for (const status of STATUSES.filter((one) => statusRank(one) < statusRank('down'))) {
    assert.equal(mergeMember(member('a1', 'down'), member('a1', status)).status, 'down')
  }
})

test("an observer's newer reachability row wins outright, even if it withdraws reports", () => {
  const members = [member('a1'), member('b1'), member('c1')]
  const old = stateOf(members, { unreachable: ['a1>b1'] })
  const takenBack = { ...old, reachability: makeRow('a1', 2, new Map([['c1', 'unreachable' as const]])) }
  for (const state of [merge(old, takenBack), merge(takenBack, old)]) {
    assert.equal(subjectStatus(state.reachability, 'b1'), 'reachable')
    assert.equal(subjectStatus(state.reachability, 'c1'), 'unreachable')
    assert.equal(rowVersion(state.reachability, 'a1'), 2)
  }
})

test('observations by and about earlier generations are dropped', () => {
  const former = stateOf([member('a1'), member('b1'), member('c1')], {
    unreachable: ['a1>b1', 'b1>c1', 'c1>b1'],
  })
  const restarted = stateOf([member('a1'), member('b1', 'joining', { generation: 2 }), member('c1')])
  const merged = merge(former, restarted)
  assert.equal(
    merged.reachability.every((one) => one.status === 'reachable'),
    true,
  )
  assert.equal(rowVersion(merged.reachability, 'b1'), 0)
})

test('only members that saw exactly the merged state stay in the seen set', () => {
  const a = stateOf([member('a1'), member('b1')], { clock: { a1: 2 }, seen: ['a1'] })
  const same = { ...a, seen: SeenSet.of(a.members, ['b1']) }
  assert.deepEqual([...merge(a, same).seen], ['a1', 'b1'])
  const older = stateOf([member('a1'), member('b1')], { clock: { a1: 1 }, seen: ['b1'] })
  assert.deepEqual([...merge(a, older).seen], ['a1'])
  const apart = stateOf([member('a1'), member('b1')], { clock: { b1: 1 }, seen: ['b1'] })
  assert.deepEqual([...merge(a, apart).seen], [])
})

test('removal records expire, and above their limit the oldest are removed first', () => {
  const removed = new Map(
    Array.from({ length: 5 }, (_, at) => [
      `a${at}`,
      { generation: 1, removedWallMs: at, address: 'gone:1', hasLeft: false },
    ]),
  )
  assert.deepEqual([...limitRemovals(removed, 2).keys()].sort(), ['a3', 'a4'])
  assert.equal(limitRemovals(removed, 5), removed)
  assert.deepEqual([...expireRemovals(removed, REMOVAL_RETENTION_MS + 3).keys()], ['a3', 'a4'])
  assert.equal(expireRemovals(removed, REMOVAL_RETENTION_MS), removed)
})

// Clocks

const anyClock = fc
  .dictionary(fc.constantFrom('a 1', 'b 1', 'c 2'), fc.integer({ min: 1, max: 3 }))
  .map((entries) => new Map(Object.entries(entries)))

test('clocks are ordered by their entries, and a merge is their least upper bound', async () => {
  await fc.assert(
    fc.property(anyClock, anyClock, anyClock, (a, b, c) => {
      const mirrored = { same: 'same', before: 'after', after: 'before', concurrent: 'concurrent' }
      assert.equal(relation(b, a), mirrored[relation(a, b)])
      const both = mergeClocks(a, b)
      assert.ok(['same', 'after'].includes(relation(both, a)))
      assert.ok(['same', 'after'].includes(relation(both, b)))
      assert.equal(relation(mergeClocks(both, c), mergeClocks(a, mergeClocks(b, c))), 'same')
      assert.equal(relation(both, mergeClocks(b, a)), 'same')
      assert.equal(relation(increment(a, 'b 1'), a), 'after')
    }),
    RUNS,
  )
})

test('a restarted process has its own clock entry, and entries of ended processes are pruned', () => {
  const clock = new Map([
    [generationKey('a', 1), 7],
    [generationKey('a', 2), 1],
    [generationKey('b', 1), 2],
  ])
  assert.deepEqual(Object.fromEntries(prune(clock, (node) => node.id === 'a' && node.generation === 1)), {
    'a 2': 1,
    'b 1': 2,
  })
  assert.equal(
    prune(clock, () => false),
    clock,
  )
})

// Rosters and seen sets

test('a seen set behaves like a set of names', async () => {
  await fc.assert(
    fc.property(
      fc.uniqueArray(fc.nat(60), { maxLength: 40 }),
      fc.array(fc.nat(60)),
      fc.array(fc.nat(60)),
      (n, a, b) => {
        const members = new Map(n.map((at) => [`a${at}`, member(`a${at}`)]))
        const within = (picks: number[]) =>
          new Set(picks.map((at) => `a${at}`).filter((id) => members.has(id)))
        const left = SeenSet.of(members, within(a))
        const right = SeenSet.of(members, within(b))
        const union = left.union(right)
        const wanted = new Set([...within(a), ...within(b)])
        assert.equal(union.size, wanted.size)
        assert.deepEqual([...union], [...wanted].sort())
        for (const id of members.keys()) assert.equal(union.has(id), wanted.has(id))
        assert.equal(union.has('nobody'), false)
        assert.deepEqual([...SeenSet.ofBits(members, union.bits)!], [...union])
        assert.equal(right.union(left).digest, union.digest)
        assert.equal(union.union(left), union)
      },
    ),
    RUNS,
  )
})

test('a seen set with the wrong number of bits is refused', () => {
  const members = new Map(['a1', 'a2', 'a3'].map((id) => [id, member(id)]))
  assert.equal(SeenSet.ofBits(members, new Uint8Array(0)), undefined)
  assert.equal(SeenSet.ofBits(members, new Uint8Array(2)), undefined)
  assert.equal(SeenSet.ofBits(members, Uint8Array.of(8)), undefined)
  assert.equal(SeenSet.ofBits(members, Uint8Array.of(7))?.size, 3)
})

test('changing a member list creates a new list with new orderings, leaving the original unchanged', () => {
  const before = new Map(['b1', 'a1'].map((id) => [id, member(id)]))
  assert.deepEqual(sortedIds(before), ['a1', 'b1'])
  const after = changeMembers(before, [member('c1'), member('a1', 'down')], ['b1'])
  assert.deepEqual([...before.keys()], ['b1', 'a1'])
  assert.deepEqual(sortedIds(after), ['a1', 'c1'])
  assert.deepEqual(
    membersByAddress(after).map((one) => `${one.id} ${one.status}`),
    ['a1 down', 'c1 up'],
  )
  assert.equal(changeMembers(before, []), before)
})

test('a pool interns equal lists, up to its limit', () => {
  const pool = new MembersPool(2)
  const list = (...ids: string[]) => new Map(ids.map((id) => [id, member(id)]))
  const first = pool.intern(list('a1', 'b1'))
  assert.equal(pool.intern(list('b1', 'a1')), first)
  assert.equal(changeMembers(list('a1'), [member('b1')], [], pool), first)
  for (const id of ['c1', 'c2', 'c3']) pool.intern(list(id))
  assert.equal(pool.size, 2)
  assert.notEqual(pool.intern(list('a1', 'b1')), first)
})
