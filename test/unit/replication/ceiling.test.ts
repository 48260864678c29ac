/*
 * Tests a replica that is out of memory. It refuses effects that need memory and reports why, but applies effects that
 * free memory.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  decodeAcknowledgement,
  encodeExceptions,
} from '../../../src/replication/writes/acknowledgement-codec.ts'
import { ByteWriter } from '../../../src/store/byte-writer.ts'
import { dump } from '../commands/effect-pair.ts'
import { type Owner, ReplicaHarness } from './replica-harness.ts'

function fullOwner(): { harness: ReplicaHarness; primary: Owner; replica: Owner } {
  const harness = new ReplicaHarness(2)
  const [primary, replica] = harness.owners as [Owner, Owner]
  for (const [i, request] of ['SET k v', 'RPUSH l a b', 'SET x 1'].entries())
    replica.applyEffects({ number: i + 1, previous: i, bytes: primary.effectsOf(request) })
  replica.isFull = true
  return { harness, primary, replica }
}

test('a replica without free memory refuses effects that need memory, and counts them', () => {
  const { primary, replica } = fullOwner()
  const before = dump(replica.space)
  for (const [i, request] of ['SET new v', 'APPEND k w', 'RPUSH l c'].entries()) {
    const { applied, refusals } = replica.applyEffects({
      number: 4 + i,
      previous: 3 + i,
      bytes: primary.effectsOf(request),
    })
    assert.deepEqual([applied, refusals.map(({ reason }) => reason)], [0, ['full']], request)
  }
  assert.deepEqual(dump(replica.space), before)
  assert.equal(replica.replica.counters.refused.full, 3)
  assert.equal(replica.requests.length, 0, 'no whole entry is fetched for what there is no room for')
})

test('a full replica still accepts removals, expiries and effects that make values shorter', () => {
  const { primary, replica } = fullOwner()
  for (const [i, request] of ['LPOP l', 'PEXPIRE k 100000', 'DEL x'].entries()) {
    const { applied } = replica.applyEffects({
      number: 4 + i,
      previous: 3 + i,
      bytes: primary.effectsOf(request),
    })
    assert.equal(applied, 1, request)
  }
  assert.deepEqual(dump(replica.space), dump(primary.space))
})

test('a full replica still accepts repairs: full entries, and then effects that build on them', () => {
  const { primary, replica, harness } = fullOwner()
  const missed = primary.effectsOf('SET k w')
  replica.applyEffects({ number: 4, previous: 3, bytes: missed })
  replica.replica.onTransfer(primary.entryOf('k'), harness.nowMs)
  replica.isFull = false
  replica.applyEffects({ number: 5, previous: 4, bytes: primary.effectsOf('APPEND k x') })
  assert.deepEqual(dump(replica.space), dump(primary.space))
})

test('a full replica reports the reason to the sender', () => {
  const { primary, replica } = fullOwner()
  replica.applyEffects({ number: 4, previous: 3, bytes: primary.effectsOf('SET new v') })
  const out = new ByteWriter()
  const acknowledgement = replica.replica.acknowledgementFor('owner-0')
  encodeExceptions(acknowledgement, out)
  assert.deepEqual(decodeAcknowledgement(acknowledgement.upTo, out.bytes, 0, out.length), acknowledgement)
  assert.equal(acknowledgement.refusals[0]!.reason, 'full')
})
