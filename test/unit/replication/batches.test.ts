// Tests write batches and reply barriers. A barrier is released once enough replicas acknowledge, and fails as soon as
// that becomes impossible.

import assert from 'node:assert/strict'
import test from 'node:test'
import { emptyLargePool } from '../../../resp/index.ts'
import { Batches, type BatchPorts, type EffectFrame } from '../../../src/replication/writes/batches.ts'
import type { Acknowledgement } from '../../../src/replication/writes/received-batches.ts'
import { Barrier } from '../../../src/replication/writes/reply-barrier.ts'

interface Sent extends EffectFrame {
  readonly peerId: string
}

/** Node `a` with groups of peers; slot n belongs to group n. */
function createFixture(groups: readonly (readonly string[])[]) {
  const sent: Sent[] = []
  const missed: [peerId: string, text: string][] = []
  const refused: string[] = []
  const lost: string[] = []
  /** How many frames had been sent when an urgent flush was requested. */
  const hurried: number[] = []
  const away = new Set<string>()
  let nowMs = 0
  const ports: BatchPorts = {
    monotonicMs: () => nowMs,
    sendEffects(peerId, frame) {
      if (away.has(peerId)) return false
      sent.push({ ...frame, peerId, bytes: Buffer.from(frame.bytes.subarray(0, frame.length)) })
      return true
    },
    onRefused: (peerId, { batch }) => void refused.push(`${peerId} ${batch}`),
    onMissed: (peerId, bytes, length) => void missed.push([peerId, bytes.toString('latin1', 0, length)]),
    onUnconfirmed(barriers) {
      for (const barrier of barriers) barrier.onBatchFailed()
    },
    onLost: (bytes, length) => void lost.push(bytes.toString('latin1', 0, length)),
    wake() {},
    marker: { update() {}, mark() {} },
    expedite: () => void hurried.push(sent.length),
  }
  const batches = new Batches(ports)
  const groupOf = Uint16Array.from({ length: 16384 }, (_, slot) => Math.min(slot, groups.length - 1))
  batches.onGroups(
    groups.map((peerIds) => ({ peerIds, acksForQuorum: Math.floor((peerIds.length + 1) / 2) })),
    groupOf,
  )
  const write = (slot: number, text: string, wantsAll = false) => {
    const outcome = { is: 'waiting' }
    const barrier = new Barrier(wantsAll, {
      onConfirmed: () => void (outcome.is = 'confirmed'),
      onUnconfirmed: () => void (outcome.is = 'unconfirmed'),
    })
    batches.writerFor(slot).raw(Buffer.from(text), 0, text.length)
    batches.joinTouched(barrier)
    return { barrier, outcome }
  }
  const ack = (peerId: string, upTo: number, more: Partial<Acknowledgement> = {}) =>
    batches.onAcknowledged(peerId, { upTo, waiting: [], refusals: [], lost: [], ...more })
  const later = (ms: number) => {
    nowMs += ms
    batches.onTick(nowMs)
  }
  return { batches, hurried, sent, missed, lost, refused, away, write, ack, later }
}

const refusal = (batch: number) => ({
  batch,
  index: 0,
  slot: 0,
  database: 0,
  key: Buffer.from('k'),
  reason: 'ahead' as const,
})

test('writes to one group are sent as one frame per replica at the end of the event loop iteration', () => {
  const { batches, sent, write } = createFixture([['b', 'c']])
  write(0, 'one ')
  write(0, 'two')
  assert.equal(sent.length, 0)
  batches.flush()
  assert.deepEqual(
    sent.map(({ peerId, number, bytes }) => `${peerId} ${number} ${bytes}`),
    ['b 1 one two', 'c 1 one two'],
  )
})

test('with three owners, one ack satisfies QUORUM and two satisfy ALL', () => {
  const { batches, write, ack } = createFixture([['b', 'c']])
  const quorum = write(0, 'x')
  const all = write(0, 'y', true)
  quorum.barrier.seal()
  all.barrier.seal()
  batches.flush()
  ack('b', 1)
  assert.equal(quorum.outcome.is, 'confirmed')
  assert.equal(all.outcome.is, 'waiting')
  ack('c', 1)
  assert.equal(all.outcome.is, 'confirmed')
  assert.equal(batches.waitingCount, 0)
})

test('a barrier over two groups waits for both, and is never released before it is sealed', () => {
  const { batches, write, ack } = createFixture([['b'], ['c']])
  const { barrier, outcome } = write(0, 'x')
  batches.writerFor(1).u8(1)
  batches.joinTouched(barrier)
  batches.flush()
  ack('b', 1)
  ack('c', 2)
  assert.equal(outcome.is, 'waiting')
  barrier.seal()
  assert.equal(outcome.is, 'confirmed')
})

test('a replica may delay acks for writes that no reply is waiting on', () => {
  const { batches, sent, write } = createFixture([['b', 'c']])
  const notify = (): void => {
    batches.flush()
    assert.deepEqual(
      sent.splice(0).map(({ isAwaited }) => isAwaited),
      [isUrgent, isUrgent],
    )
  }
  let isUrgent = false
  write(0, 'one').barrier.isAwaited = false
  notify()
  isUrgent = true
  write(0, 'two').barrier.isAwaited = false
  write(0, 'three')
  notify()
})

test('immediate acks are requested only from enough replicas for a quorum, preferring the most up to date', () => {
  const { ack, batches, sent, write } = createFixture([['b', 'c', 'd', 'e']])
  const hurried = (wantsAll = false): string => {
    write(0, 'text', wantsAll)
    batches.flush()
    const notices = sent.splice(0).filter(({ isUrgent }) => isUrgent)
    return notices.map(({ peerId }) => peerId).join('')
  }
  assert.equal(hurried(), 'bc')
  ack('b', 1)
  ack('d', 1)
  assert.equal(hurried(), 'bd')
  for (const peerId of ['c', 'e']) ack(peerId, 2)
  assert.equal(hurried(), 'ce', 'the others have fallen behind')
  assert.equal(hurried(true), 'bcde')
  write(0, 'text').barrier.isAwaited = false
  batches.flush()
  assert.ok(sent.every(({ isUrgent }) => !isUrgent))
})

test('frames are sent immediately after an urgent flush, and coalesced again after the next flush', () => {
  const { batches, hurried, write } = createFixture([['a', 'b']])
  write(0, 'x')
  batches.expedite()
  assert.deepEqual(hurried, [])
  batches.flush()
  write(0, 'y')
  batches.flush()
  assert.deepEqual(hurried, [2])
})

test('the copies of the primary and one replica are a quorum of three owners, but not of five', () => {
  const { batches, write } = createFixture([
    ['b', 'c'],
    ['c', 'd'],
    ['b', 'c', 'd', 'e'],
  ])
  const touch = (...slots: readonly number[]): void => {
    batches.forgetTouched()
    for (const slot of slots) batches.writerFor(slot)
  }
  write(0, 'earlier')
  touch(0, 1)
  assert.equal(batches.lastSharedWith('c'), 2)
  assert.equal(batches.lastSharedWith('b'), 0)
  touch(0)
  assert.equal(batches.lastSharedWith('b'), 1)
  touch(0, 2)
  assert.equal(batches.lastSharedWith('c'), 0)
})

test('acknowledgements are cumulative', () => {
  const { batches, write, ack } = createFixture([['b', 'c']])
  const writes = Array.from({ length: 5 }, (_, i) => {
    const one = write(0, `${i}`)
    one.barrier.seal()
    batches.flush()
    return one
  })
  ack('c', 4)
  assert.deepEqual(
    writes.map(({ outcome }) => outcome.is),
    ['confirmed', 'confirmed', 'confirmed', 'confirmed', 'waiting'],
  )
})

test('a barrier fails as soon as the outstanding acks cannot reach a quorum', () => {
  const { batches, write, ack, refused } = createFixture([['b', 'c', 'd', 'e']])
  const { barrier, outcome } = write(0, 'x')
  barrier.seal()
  batches.flush()
  ack('b', 1, { refusals: [refusal(1)] })
  ack('c', 1, { refusals: [refusal(1)] })
  assert.equal(outcome.is, 'waiting')
  ack('d', 1, { refusals: [refusal(1)] })
  assert.equal(outcome.is, 'unconfirmed')
  assert.deepEqual(refused, ['b 1', 'c 1', 'd 1'])
})

test('a write flushed away on a replica counts as acked if this node is about to flush, and otherwise has an unknown outcome', () => {
  const { batches, later, refused, write, ack } = createFixture([['b']])
  const writeOne = (number: number) => {
    const { barrier, outcome } = write(0, 'x')
    barrier.seal()
    batches.flush()
    ack('b', number, { refusals: [{ ...refusal(number), reason: 'flushed' }] })
    return outcome.is
  }
  batches.expectFlush(1000)
  assert.equal(writeOne(1), 'confirmed')
  assert.deepEqual(refused, [])
  later(1000)
  assert.equal(writeOne(2), 'unconfirmed')
  assert.deepEqual(refused, ['b 2'])
})

test('a repeated refusal counts once', () => {
  const { batches, write, ack, refused } = createFixture([['b', 'c']])
  const first = write(0, 'x')
  first.barrier.seal()
  batches.flush()
  const second = write(0, 'y')
  second.barrier.seal()
  batches.flush()
  ack('b', 1, { refusals: [refusal(1)] })
  ack('b', 2, { refusals: [refusal(1)] })
  assert.deepEqual(refused, ['b 1'])
  assert.equal(second.outcome.is, 'confirmed')
  assert.equal(first.outcome.is, 'waiting')
})

test('a batch with effects deferred on the replica is acked only once they are applied', () => {
  const { batches, write, ack } = createFixture([['b', 'c']])
  const { barrier, outcome } = write(0, 'x')
  barrier.seal()
  batches.flush()
  ack('b', 1, { waiting: [1] })
  assert.equal(outcome.is, 'waiting')
  ack('b', 1)
  assert.equal(outcome.is, 'confirmed')
})

test('writes that were lost, unsent, or unacked when the link closed become hints for that replica', () => {
  const { batches, write, ack, missed, away } = createFixture([['b', 'c']])
  away.add('c')
  write(0, 'one')
  batches.flush()
  away.delete('c')
  write(0, 'two')
  batches.flush()
  ack('b', 2, { lost: [{ after: 0, upTo: 1 }] })
  batches.onPeerGone('c')
  assert.deepEqual(missed, [
    ['c', 'one'],
    ['b', 'one'],
    ['c', 'two'],
  ])
})

test('each frame references the previous frame and the oldest unacked one, and a new link resets the sequence', () => {
  const { batches, sent, write, ack } = createFixture([['b'], ['b', 'c']])
  const round = (slot: number) => {
    write(slot, 'x')
    batches.flush()
  }
  round(0)
  round(1)
  round(1)
  ack('b', 1)
  round(1)
  batches.onPeerGone('b')
  round(0)
  const notices = (peerId: string) =>
    sent
      .filter((one) => one.peerId === peerId)
      .map(({ number, previous, floor }) => [number, previous, floor])
  assert.deepEqual(notices('b'), [
    [1, 0, 1],
    [2, 1, 1],
    [3, 2, 1],
    [4, 3, 2],
    [5, 0, 5],
  ])
  assert.deepEqual(
    notices('c').map(([number, previous]) => [number, previous]),
    [
      [2, 0],
      [3, 2],
      [4, 3],
    ],
  )
})

test('a client that waits too long for a quorum gets -TIMEOUT: the outcome is unknown', () => {
  const { batches, write, later } = createFixture([['b', 'c']])
  const { barrier, outcome } = write(0, 'x')
  barrier.seal()
  batches.flush()
  later(1999)
  assert.equal(outcome.is, 'waiting')
  later(1)
  assert.equal(outcome.is, 'unconfirmed')
  assert.equal(batches.waitingCount, 1)
})

test('a long frame gets a longer deadline, which does not delay the timeouts of other clients', () => {
  const { batches, write, later } = createFixture([
    ['b', 'c'],
    ['d', 'e'],
  ])
  const long = write(0, 'x'.repeat(5_000_000))
  const short = write(1, 'x')
  for (const { barrier } of [long, short]) barrier.seal()
  batches.flush()
  later(2000)
  assert.deepEqual([long.outcome.is, short.outcome.is], ['waiting', 'unconfirmed'])
  later(499)
  assert.equal(long.outcome.is, 'waiting', '10 MB take a second')
  later(1)
  assert.equal(long.outcome.is, 'unconfirmed')
})

test('batches that a slow peer has missed are freed while it still owes an earlier ack', () => {
  const { ack, batches, later, write } = createFixture([['b', 'c']])
  batches.limits = { confirmMs: 1000, unconfirmedBytesMax: 10 }
  for (let number = 1; number <= 100; number++) {
    write(0, 'ten bytes.')
    batches.flush()
    ack('b', number)
  }
  later(1)
  assert.equal(batches.waitingCount, 1)
  ack('c', 1)
  assert.equal(batches.waitingCount, 0)
})

test('a frame larger than the unacked byte limit is sent once the preceding frames are within the limit', () => {
  const { batches, missed, sent, write } = createFixture([['b', 'c']])
  batches.limits = { confirmMs: 1000, unconfirmedBytesMax: 10 }
  for (const text of ['12345', 'longer than ten', 'next']) {
    write(0, text)
    batches.flush()
  }
  assert.deepEqual(
    sent.map(({ peerId, bytes }) => `${peerId} ${bytes}`),
    ['b 12345', 'c 12345', 'b longer than ten', 'c longer than ten'],
  )
  assert.equal(missed.length, 2, 'behind it the limit counts')
})

test('a replica that acks nothing gets hints instead of more data', () => {
  const { batches, write, missed } = createFixture([['b', 'c']])
  batches.limits = { confirmMs: 1000, unconfirmedBytesMax: 10 }
  for (let i = 0; i < 3; i++) {
    write(0, '12345')
    batches.flush()
  }
  assert.equal(missed.length, 2)
  assert.equal(batches.counters.missed, 2)
})

test('a single owner commits immediately', () => {
  const { batches, write } = createFixture([[]])
  const { barrier, outcome } = write(0, 'x')
  barrier.seal()
  batches.flush()
  assert.equal(outcome.is, 'confirmed')
})

test('a write that waits for a full entry at the replica counts against the limit until it is applied', () => {
  const { batches, sent, missed, write, ack } = createFixture([['b', 'c']])
  batches.limits = { confirmMs: 1000, unconfirmedBytesMax: 10 }
  write(0, 'eight!!!')
  batches.flush()
  ack('b', 1, { waiting: [1] })
  ack('c', 1)
  write(0, 'seven!!')
  batches.flush()
  assert.deepEqual(missed, [['b', 'seven!!']])
  ack('b', 1)
  write(0, 'again!!')
  batches.flush()
  assert.equal(sent.at(-1)?.peerId, 'b')
  assert.equal(missed.filter(([peerId]) => peerId === 'b').length, 1)
})

test('an empty frame reveals the loss of the last batch, and a slow replica gets only a few of these', () => {
  const { ack, batches, later, missed, sent, write } = createFixture([['b', 'c']])
  const { barrier, outcome } = write(0, 'x')
  barrier.seal()
  batches.flush()
  later(90)
  assert.equal(sent.length, 2)
  later(20)
  const [toB, toC] = sent.slice(2) as [Sent, Sent]
  assert.deepEqual([toB.peerId, toB.previous, toB.length, toB.isAwaited], ['b', 1, 0, true])
  ack('c', toC.number)
  assert.equal(outcome.is, 'confirmed')
  ack('b', toB.number, { lost: [{ after: 0, upTo: 1 }] })
  assert.deepEqual(missed, [['b', 'x']])
  later(1000)
  assert.equal(sent.length, 4, 'nothing is awaited any more')
  write(0, 'y')
  batches.flush()
  for (let ms = 0; ms < 2000; ms += 50) later(50)
  assert.ok(sent.length - 6 <= 8, `${sent.length - 6} empty frames to two peers in two seconds`)
})

test('a reminder frame never overtakes an open batch, which its ack would wrongly cover', () => {
  const { batches, later, sent, write } = createFixture([['b']])
  write(0, 'x').barrier.seal()
  batches.flush()
  write(0, 'y').barrier.seal()
  later(100)
  batches.flush()
  later(100)
  assert.deepEqual(
    sent.map(({ number, bytes }) => `${number} ${bytes}`),
    ['1 x', '2 y', '3 '],
  )
})

test('an ALL barrier fails immediately if it joins a batch that an owner has refused', () => {
  const { ack, batches, write } = createFixture([['b', 'c']])
  write(0, 'x').barrier.seal()
  batches.flush()
  ack('b', 1, { refusals: [refusal(1)] })
  const ends: string[] = []
  const barrier = new Barrier(true, {
    onConfirmed: () => void ends.push('confirmed'),
    onUnconfirmed: () => void ends.push('unconfirmed'),
  })
  batches.joinWaiting(barrier)
  barrier.seal()
  ack('c', 1)
  assert.deepEqual(ends, ['unconfirmed'])
})

test('alternating bursts of small batches and single large batches need only one large buffer', () => {
  // Test files share a process, and therefore the pool.
  emptyLargePool()
  const { ack, batches, sent, write } = createFixture([['b']])
  const long = 'x'.repeat(40_000)
  const buffers = new Set<Buffer>()
  for (let peak = 20; peak > 1; peak--) {
    for (let i = 0; i < peak; i++) {
      write(0, 'short')
      batches.flush()
    }
    ack('b', batches.lastNumber)
    write(0, `${peak}`)
    write(0, long)
    buffers.add(batches.writerFor(0).bytes)
    batches.flush()
    assert.equal(`${sent.at(-1)!.bytes}`, `${peak}${long}`)
    ack('b', batches.lastNumber)
  }
  assert.equal(buffers.size, 1)
})
