// Importing slots: slots that are no longer needed, and slots that are queued again.

import assert from 'node:assert/strict'
import test from 'node:test'
import type { ExchangeDeps } from '../../../src/replication/owner-queries/key-pull.ts'
import type { ImportCapacity } from '../../../src/replication/rebalance/import-capacity.ts'
import { ImportingSlots } from '../../../src/replication/rebalance/importing-slots.ts'
import type { Callback } from '../../../src/transport/link-ports.ts'
import type { VerbSpec } from '../../../src/transport/verbs.ts'

const SLOTS = 16_384

/** The import queue of an empty node. The test supplies the reply to each request. */
class Harness {
  readonly requests: Callback[] = []
  readonly verbs: string[] = []
  readonly peers: string[] = []
  /** The outcomes by slot. */
  readonly keys = new Map<number, number>()
  readonly ended = new Map<string, boolean[]>()
  readonly importing: ImportingSlots
  nowMs = 0
  usedBytes = 0
  waiting: number[] = []
  readonly later: { delayMs: number; run: () => void }[] = []

  constructor() {
    const request = (...args: readonly unknown[]): void => {
      this.peers.push(args[0] as string)
      this.verbs.push((args[1] as VerbSpec).name)
      this.requests.push(args[5] as Callback)
    }
    const parts = {
      space: {
        usedBytes: () => this.usedBytes,
        index: { countOf: (slot: number) => this.keys.get(slot) ?? 0 },
      },
      peers: { request },
      wallMs: () => 0,
      deadlineMs: () => 1000,
      counters: { pages: 0, keysPulled: 0, keysPushed: 0, bytesPulled: 0 },
      replica: {
        tails: { isClaimingAllSlots: () => false },
        onTransfer: () => ({ applied: 0, refusals: [] }),
      },
    }
    this.importing = new ImportingSlots(parts as unknown as ExchangeDeps, {
      monotonicMs: () => this.nowMs,
      capacity: { missingBytes: 0, admit: () => true, expect() {}, onTick() {} } as unknown as ImportCapacity,
      distanceMs: (peerId) => (peerId === 'distant' ? 80 : 0),
      waitingSlots: () => this.waiting,
      after: (delayMs, run) => void this.later.push({ delayMs, run }),
    })
  }

  want(
    slot: number,
    name: string,
    isNeeded: () => boolean,
    onDone: () => void = () => {},
    isNew = true,
    peerId = 'other',
  ): void {
    const done = (isDone: boolean): void => {
      this.ended.set(name, [...(this.ended.get(name) ?? []), isDone])
      onDone()
    }
    this.importing.enqueue({ slot, peerId, isClaim: false, isNew, isNeeded, done })
  }
}

const yes = (): boolean => true
const no = (): boolean => false

test('slots that are no longer needed leave the import queue, however many there are', () => {
  const harness = new Harness()
  for (let slot = 0; slot < SLOTS; slot++) harness.want(slot, `${slot}`, no, () => harness.importing.pump())
  harness.importing.pump()
  assert.equal(harness.ended.size, SLOTS)
  assert.ok([...harness.ended.values()].every((ends) => ends.length === 1 && ends[0] === false))
  assert.deepEqual(
    [harness.importing.queuedCount, harness.importing.inFlightCount, harness.requests.length],
    [0, 0, 0],
  )
})

test('a slot that is queued again while others leave the queue is neither lost nor reported twice', () => {
  const harness = new Harness()
  harness.want(1, 'first', no, () => harness.want(2, 'second, anew', yes))
  harness.want(2, 'second', yes)
  harness.importing.pump()
  harness.importing.pump()
  for (const callback of harness.requests) callback({ kind: 'failed', reason: 'closed', detail: '' })
  assert.deepEqual(
    [...harness.ended],
    [
      ['first', [false]],
      ['second', [false]],
      ['second, anew', [false]],
    ],
  )
  assert.deepEqual([harness.importing.queuedCount, harness.importing.inFlightCount], [0, 0])
})

test('an empty slot is streamed, even on a retry; a partially filled slot is compared', () => {
  for (const [keys, isNew, verb] of [
    [0, true, 'stream'],
    [0, false, 'stream'],
    [1, true, 'stream'],
    [1, false, 'versions'],
    [300, true, 'versions'],
  ] as const) {
    const harness = new Harness()
    harness.keys.set(1, keys)
    harness.want(1, 'it', yes, () => {}, isNew)
    harness.importing.pump()
    assert.deepEqual(harness.verbs, [verb], `${keys} keys, ${isNew ? 'new' : 'tried before'}`)
  }
})

test('all sources send their slots in parallel, in whatever order the slots were queued', () => {
  const harness = new Harness()
  harness.importing.limits.slotsPerStream = 8
  for (let slot = 0; slot < 300; slot++) harness.want(slot, `${slot}`, yes, undefined, true, `n${slot >> 6}`)
  harness.importing.pump()
  assert.deepEqual(harness.peers, ['n0', 'n1', 'n2', 'n3'])
  harness.requests[1]!({ kind: 'failed', reason: 'closed', detail: '' })
  assert.deepEqual(
    harness.peers.slice(4),
    ['n1'],
    'the one that gives nothing just now, and was first to wait',
  )
})

/** Delivers a frame with one slot after `tookMs`; `isServing`: the source has clients to serve. */
function replyAfter(harness: Harness, tookMs: number, isServing: boolean): void {
  harness.nowMs += tookMs
  const body = Buffer.alloc(1)
  const fields = [1, 0, isServing]
  harness.requests.at(-1)!({ kind: 'reply', fields, body, bytes: body, start: 0, end: 1 } as never)
}

test('a stream pauses between frames when client latency rises at its source, except for slots with waiting requests', () => {
  for (const [isServing, isHot, isYielding, rests] of [
    [true, false, true, true],
    [false, false, true, false],
    [true, true, true, false],
    [true, false, false, false],
  ] as const) {
    const harness = new Harness()
    harness.importing.limits.isYielding = isYielding
    const slots = Array.from({ length: 64 }, (_, slot) => slot)
    if (isHot) harness.waiting = slots
    for (const slot of slots) harness.want(slot, `${slot}`, yes)
    harness.importing.pump()
    replyAfter(harness, 1, isServing)
    for (let frame = 0; frame < 8 && harness.later.length === 0; frame++) replyAfter(harness, 40, isServing)
    assert.equal(harness.later.length > 0, rests, `${isServing} ${isHot} ${isYielding}`)
    const requestCount = harness.requests.length
    for (const { delayMs, run } of harness.later) {
      assert.ok(delayMs > 0 && harness.importing.yieldedMs >= delayMs)
      run()
    }
    assert.equal(harness.requests.length, requestCount + harness.later.length, 'then it goes on')
  }
})

test('a throttled stream resumes immediately when a request waits for one of its slots', () => {
  const harness = new Harness()
  for (let slot = 0; slot < 64; slot++) harness.want(slot, `${slot}`, yes)
  harness.importing.pump()
  replyAfter(harness, 1, true)
  while (harness.later.length === 0) replyAfter(harness, 40, true)
  const requestCount = harness.requests.length
  harness.waiting = [0, 64]
  harness.importing.onTick()
  assert.equal(
    harness.requests.length,
    requestCount,
    'one slot has arrived, and the other is not in the stream',
  )
  harness.waiting = [63]
  harness.importing.onTick()
  assert.equal(harness.requests.length, requestCount + 1)
  for (let frame = 0; frame < 8; frame++) replyAfter(harness, 40, true)
  assert.deepEqual([harness.requests.length, harness.later.length], [requestCount + 9, 1])
})

function importFromDistantSource(): Harness {
  const harness = new Harness()
  harness.importing.limits.slotsPerStream = 1
  for (let slot = 0; slot < 1000; slot++) harness.want(slot, `${slot}`, yes, undefined, true, 'distant')
  harness.importing.pump()
  return harness
}

/** Replies to all requests once for each duration, and returns the number of streams after each round. */
function streamCounts(harness: Harness, durationsMs: readonly number[], isServing = false): number[] {
  const body = Buffer.alloc(1)
  return durationsMs.map((tookMs) => {
    harness.nowMs += tookMs
    for (const callback of harness.requests.splice(0))
      callback({ kind: 'reply', fields: [1, 0, isServing], body, bytes: body, start: 0, end: 1 } as never)
    return harness.importing.inFlightCount
  })
}

test('streams from a distant source double with each round trip up to a limit, and fall back when replies queue', () => {
  assert.deepEqual(streamCounts(importFromDistantSource(), [80, 80, 80, 80, 200]), [8, 16, 32, 32, 4])
  assert.deepEqual(streamCounts(importFromDistantSource(), [80, 80, 80], true), [8, 16, 16])
})

test('a nearby source does not inherit the window of a distant one', () => {
  const harness = importFromDistantSource()
  streamCounts(harness, [80, 80, 80])
  for (let slot = 1000; slot < 1100; slot++) harness.want(slot, `${slot}`, yes)
  streamCounts(harness, [80])
  assert.equal(harness.peers.filter((peerId) => peerId === 'other').length, 4)
})

test('more slots are compared with a distant source at a time, unless they are large', () => {
  for (const [peerId, usedBytes, expected] of [
    ['other', 2 ** 20, 32],
    ['distant', 2 ** 20, 256],
    ['distant', 2 ** 32, 32],
  ] as const) {
    const harness = new Harness()
    harness.usedBytes = usedBytes
    for (let slot = 0; slot < 1000; slot++) {
      harness.keys.set(slot, 1)
      harness.want(slot, `${slot}`, yes, undefined, false, peerId)
    }
    harness.importing.pump()
    assert.equal(harness.importing.inFlightCount, expected)
  }
})
