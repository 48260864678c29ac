// Tests assertions on the write path: an invalid internal call fails an assertion, whereas invalid peer input is
// refused.

import assert from 'node:assert/strict'
import test from 'node:test'
import { AssertionFailure } from '../../../src/assertion.ts'
import {
  decodeAcknowledgement,
  encodeExceptions,
} from '../../../src/replication/writes/acknowledgement-codec.ts'
import { Batch } from '../../../src/replication/writes/batch.ts'
import { EffectReader } from '../../../src/replication/writes/effect-reader.ts'
import { ReceivedBatches } from '../../../src/replication/writes/received-batches.ts'
import { Barrier } from '../../../src/replication/writes/reply-barrier.ts'
import { ByteWriter } from '../../../src/store/byte-writer.ts'
import { keyOf, MeshHarness } from '../routing/mesh-harness.ts'
import { type Owner, ReplicaHarness, slotOfKey } from './replica-harness.ts'

test('an effect below the promised term is refused, and fails an assertion only if the check is skipped', () => {
  const [primary, other] = new ReplicaHarness(2).owners as [Owner, Owner]
  const bytes = primary.effectsOf('SET key value')
  other.promisedTerm = 2
  assert.equal(other.applyEffects({ bytes }, () => false).refusals[0]?.reason, 'outranked')
  assert.throws(() => other.applyEffects({ bytes }, () => true), /No effect below a promise/)
  assert.equal(other.lookup('key').presence, 'nothing')
})

test('a router that lets a write run in a recovering slot fails an assertion', () => {
  const harness = new MeshHarness(3)
  const primary = harness.nodes[0]!
  const key = keyOf(0, 'key')
  harness.isRecoveryHeld = true
  primary.roles.demote(slotOfKey(key))
  primary.router.route = () => true
  assert.throws(() => primary.client().send(`SET ${key} value`), /only in slots that it serves/)
})

test('a barrier completes only once', () => {
  for (const call of ['seal', 'expectOneMore', 'onBatchConfirmed', 'onBatchFailed'] as const) {
    const barrier = new Barrier(false, { onConfirmed() {}, onUnconfirmed() {} })
    barrier.seal()
    assert.throws(() => barrier[call](), AssertionFailure, call)
  }
})

test('a peer counts once per batch, and a minority commits nothing', () => {
  const batchOf = (...peerIds: string[]) => new Batch(1, new ByteWriter(), { peerIds, acksForQuorum: 1 })
  const batch = batchOf('b')
  batch.onNack()
  assert.throws(() => batch.onAck(), /A peer must be counted only once/)
  assert.throws(() => batchOf('b', 'c', 'd').onAck(), /only when enough owners hold it/)
})

test('a pending effect is resolved only once', () => {
  const received = new ReceivedBatches(8)
  received.wait(1)
  received.endWait(1)
  assert.throws(() => received.endWait(1), AssertionFailure)
})

test('malformed effects fail an assertion only if this node has recorded them', () => {
  const bytes = Buffer.from('no effect')
  assert.equal(new EffectReader(bytes, bytes.length).read(), false)
  assert.throws(() => new EffectReader(bytes, bytes.length).next(), AssertionFailure)
})

test('an acknowledgement that names an impossible slot or database is malformed', () => {
  const isDecoded = (slot: number, database: number): boolean => {
    const out = new ByteWriter()
    const refusal = { batch: 1, index: 0, slot, database, key: Buffer.from('k'), reason: 'gap' as const }
    encodeExceptions({ upTo: 1, waiting: [], refusals: [refusal], lost: [] }, out)
    return decodeAcknowledgement(1, out.bytes, 0, out.length) !== undefined
  }
  assert.deepEqual([isDecoded(16_383, 15), isDecoded(-1, 0)], [true, true])
  assert.deepEqual([isDecoded(16_384, 0), isDecoded(0, 16)], [false, false])
})
