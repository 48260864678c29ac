// The status of a peer, derived from gossip and from the state of its links.

import assert from 'node:assert/strict'
import test from 'node:test'
import type { MemberRecord } from '../../../../gossip/index.ts'
import { encodeNodeMeta, PeerStatuses } from '../../../../src/mesh/membership/peer-status.ts'

const NODE_META = { clientPort: 6379, httpPort: 8379, hasCaughtUp: true, host: 'b', name: 'b' }

function recordOf(generation: number): MemberRecord {
  const record = {
    id: 'b',
    address: 'b:7000',
    roles: [],
    meta: encodeNodeMeta(NODE_META),
    generation,
    incarnation: 0,
  }
  return record as unknown as MemberRecord
}

function known(): PeerStatuses {
  const peerStatuses = new PeerStatuses(
    'a',
    () => true,
    () => undefined,
  )
  peerStatuses.onGossip(recordOf(1), true)
  peerStatuses.onLinkUp('b', 0)
  return peerStatuses
}

test('a lost peer is neither primary nor replica until its link is up again, even if gossip has not noticed', () => {
  const peerStatuses = known()
  assert.deepEqual([peerStatuses.mayBePrimary('b'), peerStatuses.mayHold('b')], [true, true])
  peerStatuses.onLinkDown('b', true)
  peerStatuses.onGossip(recordOf(1), true)
  assert.deepEqual([peerStatuses.mayBePrimary('b'), peerStatuses.mayHold('b')], [false, false])
  peerStatuses.onLinkUp('b', 10)
  assert.deepEqual([peerStatuses.mayBePrimary('b'), peerStatuses.mayHold('b')], [true, true])
})

test('a closed link alone does not make a peer lost, and a restarted peer is not lost', () => {
  const peerStatuses = known()
  peerStatuses.onLinkDown('b', false)
  assert.equal(peerStatuses.mayBePrimary('b'), true)
  peerStatuses.onLinkDown('b', true)
  peerStatuses.onGossip(recordOf(2), true)
  assert.equal(peerStatuses.mayBePrimary('b'), true)
})
