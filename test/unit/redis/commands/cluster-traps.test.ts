/*
 * Guards against CLUSTER replies that made clients reject another server's cluster (Infinispan; peers-and-rules 2.6).
 * Each test checks the correct behavior and notes the original bug.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { placementOf } from '../../../../src/mesh/placement/ring.ts'
import { SlotRoles } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import { SlotRanges } from '../../../../src/mesh/routing/slot-ranges.ts'
import { reachableHost } from '../../../../src/process/mesh-adapters.ts'
import type { SlotRange } from '../../../../src/redis/session/mesh-interface.ts'
import type { Reply } from '../../../support/reply.ts'
import { shardRole } from '../../../support/shard-roles.ts'
import { Harness, idOf, member, meshOf } from './mesh-double.ts'

const SLOTS = 16384

/** The slots covered by ranges, and whether any is covered twice. */
function covered(ranges: readonly SlotRange[]): number {
  let next = 0
  for (const { first, last } of ranges) {
    if (first !== next) return next
    next = last + 1
  }
  return next
}

test('CLUSTER SLOTS covers every slot, for any node count, replication factor and set of failed nodes', () => {
  for (const count of [1, 2, 3, 5, 7, 12, 51]) {
    const ids = Array.from({ length: count }, (_, i) => `n${String(i).padStart(2, '0')}`)
    const members = ids.map((id) => ({ id, weight: 1, zone: '', dc: '' }))
    for (const replicationFactor of [1, 3]) {
      const roles = new SlotRoles(ids[0]!, { mayBePrimary: () => true, mayHold: () => true })
      const placement = placementOf(members, { replicationFactor })
      const ranges = new SlotRanges(roles)
      for (const runningIds of [ids, ids.slice(Math.ceil(count / 2))]) {
        const shards = placement.ranges().map(({ end, owners, start }) => {
          const primaryId = owners.map((at) => placement.members[at]!).find((id) => runningIds.includes(id))
          return shardRole(start, end + 1, primaryId)
        })
        roles.follow(placement, shards, 0)
        assert.equal(covered(ranges.of(ids)), SLOTS, 'slots without a primary keep their owners')
      }
    }
  }
  // The original bug: slots are divided into equal segments, leaving the remainder without an owner.
  const segmentSlots = Math.floor(SLOTS / 255)
  assert.ok(255 * segmentSlots < SLOTS)
})

test('the fourth element of a node in CLUSTER SLOTS is a list, even if it is empty', () => {
  const nodes = ['a', 'b'].map((letter) => member(letter))
  const harness = new Harness({}, meshOf(nodes, [{ first: 0, last: SLOTS - 1, owners: [0, 1] }]))
  const [range] = harness.run('CLUSTER SLOTS').value as readonly Reply[]
  const listed = (range!.value as readonly Reply[]).slice(2)
  assert.equal(listed.length, 2)
  for (const node of listed) {
    const metadata = (node.value as readonly Reply[])[3]
    // The original bug: nil, which clients cannot iterate.
    assert.deepEqual([metadata!.type, metadata!.value], ['array', []])
  }
  assert.equal(((listed[0]!.value as readonly Reply[])[2] as Reply).value, idOf('a'))
})

test('a node bound to the wildcard address advertises a reachable address', () => {
  for (const bound of [['0.0.0.0'], ['::'], ['0.0.0.0', '::']]) {
    const host = reachableHost(bound)
    // The original bug: advertising the bind address.
    assert.ok(!bound.includes(host) && host !== '', host)
  }
  assert.equal(reachableHost(['0.0.0.0', '10.1.2.3']), '10.1.2.3')
})
