// Tests the encoding of digest queries and replies, which owners use to compare many slots in one request.

import assert from 'node:assert/strict'
import test from 'node:test'
import {
  DigestReply,
  DigestReplyWriter,
  QueryReader,
  writeQuery,
} from '../../../src/replication/owner-queries/digest-query-codec.ts'
import {
  COMPLETE,
  EMPTY,
  GRANTED,
  OWNED,
  SlotSummary,
} from '../../../src/replication/owner-queries/slot-summary.ts'
import { ByteReader, ByteWriter } from '../../../src/store/byte-writer.ts'
import { Prng } from '../../support/prng.ts'

function readerOf(out: ByteWriter): ByteReader {
  return new ByteReader(out.bytes, 0, out.length)
}

function summaryOf(low: number, high: number, removals: number): SlotSummary {
  return Object.assign(new SlotSummary(), { low, high, removals })
}

test('digest queries and replies round-trip for any set of slots', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const prng = new Prng(seed)
    const slots: number[] = []
    for (let slot = prng.below(50); slot < 16_384 && slots.length < 300; slot += prng.chance(0.8) ? 1 : 60)
      slots.push(slot)
    const terms = slots.map((_, at) => (at % 40 < 20 ? 0 : (at >> 4) + 1))
    const places = slots.map((_, place) => place).filter(() => prng.chance(0.9))
    const question = new ByteWriter()
    writeQuery(slots, terms, places, question)
    const reader = new QueryReader(readerOf(question))
    const out = new ByteWriter()
    const reply = new DigestReplyWriter(out)
    const reported: [number, number, SlotSummary][] = []
    for (const place of places) {
      assert.equal(reader.next(), true)
      assert.deepEqual([reader.slot, reader.claimTerm], [slots[place], terms[place]])
      const isEmpty = prng.chance(0.7)
      const summary = isEmpty
        ? new SlotSummary()
        : summaryOf(prng.bits() | 0, prng.bits() | 0, prng.bits() >>> 0)
      const flags = prng.chance(0.9) ? OWNED | COMPLETE : OWNED | GRANTED
      const term = prng.chance(0.9) ? 3 : prng.below(1000)
      reported.push([isEmpty ? flags | EMPTY : flags, term, summary])
      reply.add(flags, term, summary, 0)
    }
    reply.end()
    assert.deepEqual([reader.next(), reader.isBroken], [false, false])
    const received = new DigestReply('b', slots.length)
    assert.equal(received.read(readerOf(out), places), true, `seed ${seed}`)
    for (const [at, place] of places.entries()) {
      const [flags, term, summary] = reported[at]!
      assert.deepEqual([received.flags[place], received.promisedTerms[place]], [flags, term])
      assert.equal(received.isEqual(place, summary), true)
    }
  }
})

test('any number of adjacent empty slots is encoded as a single run', () => {
  const slots = Array.from({ length: 16_384 }, (_, slot) => slot)
  const question = new ByteWriter()
  writeQuery(slots, new Uint32Array(16_384), slots, question)
  assert.equal(question.length, 4)
  const out = new ByteWriter()
  const reply = new DigestReplyWriter(out)
  for (const _ of slots) reply.add(OWNED, 0, new SlotSummary(), 0)
  reply.end()
  assert.equal(out.length, 23)
})

test('malformed queries and replies are detected', () => {
  const out = new ByteWriter()
  out.u16(16_383)
  out.u16(2)
  const reader = new QueryReader(readerOf(out))
  assert.deepEqual([reader.next(), reader.isBroken], [false, true])
  const reply = new ByteWriter()
  const writer = new DigestReplyWriter(reply)
  for (let i = 0; i < 3; i++) writer.add(OWNED, 0, summaryOf(1, 2, 3), 0)
  writer.end()
  assert.equal(new DigestReply('b', 4).read(readerOf(reply), [0, 1]), false)
  assert.equal(new DigestReply('b', 4).read(readerOf(reply), [0, 1, 2, 3]), false)
  const cut = new ByteReader(reply.bytes, 0, reply.length - 1)
  assert.equal(new DigestReply('b', 4).read(cut, [0, 1, 2]), false)
})
