// Importing slots: slots that are no longer needed, and slots that are queued again.

import assert from 'node:assert/strict'
import test from 'node:test'
import type { ExchangeParts } from '../../src/replication/owner-queries/key-pull.ts'
import { ImportingSlots } from '../../src/replication/rebalance/importing-slots.ts'
import type { Callback } from '../../src/transport/link-ports.ts'
import type { VerbRow } from '../../src/transport/verbs.ts'

const SLOTS = 16_384

/** The import queue of an empty node. The test supplies the reply to each request. */
class Stage {
  readonly requests: Callback[] = []
  readonly verbs: string[] = []
  readonly peers: string[] = []
  /** The outcomes by slot. */
  readonly keys = new Map<number, number>()
  readonly ended = new Map<string, boolean[]>()
  readonly importing: ImportingSlots
  nowMs = 0
  waiting: number[] = []
  readonly later: { delayMs: number; run: () => void }[] = []

  constructor() {
    const request = (...words: readonly unknown[]): void => {
      this.peers.push(words[0] as string)
      this.verbs.push((words[1] as VerbRow).name)
      this.requests.push(words[5] as Callback)
    }
    const parts = {
      space: { index: { countOf: (slot: number) => this.keys.get(slot) ?? 0 } },
      peers: { request },
      wallMs: () => 0,
      deadlineMs: () => 1000,
      counters: { pages: 0, keysPulled: 0, keysPushed: 0, bytesPulled: 0 },
      replica: { onTransfer: () => ({ applied: 0, refusals: [] }) },
    }
    this.importing = new ImportingSlots(parts as unknown as ExchangeParts, {
      monotonicMs: () => this.nowMs,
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
    this.importing.want({ slot, peerId, isClaim: false, isNew, isNeeded, done })
  }
}

const yes = (): boolean => true
const no = (): boolean => false

test('slots that are no longer needed leave the import queue, however many there are', () => {
  const stage = new Stage()
  for (let slot = 0; slot < SLOTS; slot++) stage.want(slot, `${slot}`, no, () => stage.importing.pump())
  stage.importing.pump()
  assert.equal(stage.ended.size, SLOTS)
  assert.ok([...stage.ended.values()].every((ends) => ends.length === 1 && ends[0] === false))
  assert.deepEqual(
    [stage.importing.queuedCount, stage.importing.underWayCount, stage.requests.length],
    [0, 0, 0],
  )
})

test('a slot that is queued again while others leave the queue is neither lost nor reported twice', () => {
  const stage = new Stage()
  stage.want(1, 'first', no, () => stage.want(2, 'second, anew', yes))
  stage.want(2, 'second', yes)
  stage.importing.pump()
  stage.importing.pump()
  for (const callback of stage.requests) callback({ kind: 'failed', reason: 'closed', detail: '' })
  assert.deepEqual(
    [...stage.ended],
    [
      ['first', [false]],
      ['second', [false]],
      ['second, anew', [false]],
    ],
  )
  assert.deepEqual([stage.importing.queuedCount, stage.importing.underWayCount], [0, 0])
})

test('an empty slot is streamed, even on a retry; a partially filled slot is compared', () => {
  for (const [keys, isNew, verb] of [
    [0, true, 'stream'],
    [0, false, 'stream'],
    [1, true, 'stream'],
    [1, false, 'versions'],
    [300, true, 'versions'],
  ] as const) {
    const stage = new Stage()
    stage.keys.set(1, keys)
    stage.want(1, 'it', yes, () => {}, isNew)
    stage.importing.pump()
    assert.deepEqual(stage.verbs, [verb], `${keys} keys, ${isNew ? 'new' : 'tried before'}`)
  }
})

test('all sources send their slots in parallel, in whatever order the slots were queued', () => {
  const stage = new Stage()
  stage.importing.limits.slotsPerStream = 8
  for (let slot = 0; slot < 300; slot++) stage.want(slot, `${slot}`, yes, undefined, true, `n${slot >> 6}`)
  stage.importing.pump()
  assert.deepEqual(stage.peers, ['n0', 'n1', 'n2', 'n3'])
  stage.requests[1]!({ kind: 'failed', reason: 'closed', detail: '' })
  assert.deepEqual(stage.peers.slice(4), ['n1'], 'the one that gives nothing just now, and was first to wait')
})

/** Delivers a frame with one slot after `tookMs`; `isServing`: the source has clients to serve. */
function answerAfter(stage: Stage, tookMs: number, isServing: boolean): void {
  stage.nowMs += tookMs
  const body = Buffer.alloc(1)
  const fields = [1, 0, isServing]
  stage.requests.at(-1)!({ kind: 'answer', fields, body, bytes: body, start: 0, end: 1 } as never)
}

test('a stream pauses between frames when client latency rises at its source, except for slots with waiting requests', () => {
  for (const [isServing, isHot, isYielding, rests] of [
    [true, false, true, true],
    [false, false, true, false],
    [true, true, true, false],
    [true, false, false, false],
  ] as const) {
    const stage = new Stage()
    stage.importing.limits.isYielding = isYielding
    const slots = Array.from({ length: 64 }, (_, slot) => slot)
    if (isHot) stage.waiting = slots
    for (const slot of slots) stage.want(slot, `${slot}`, yes)
    stage.importing.pump()
    answerAfter(stage, 1, isServing)
    for (let frame = 0; frame < 8 && stage.later.length === 0; frame++) answerAfter(stage, 40, isServing)
    assert.equal(stage.later.length > 0, rests, `${isServing} ${isHot} ${isYielding}`)
    const requestCount = stage.requests.length
    for (const { delayMs, run } of stage.later) {
      assert.ok(delayMs > 0 && stage.importing.yieldedMs >= delayMs)
      run()
    }
    assert.equal(stage.requests.length, requestCount + stage.later.length, 'then it goes on')
  }
})

test('a throttled stream resumes immediately when a request waits for one of its slots', () => {
  const stage = new Stage()
  for (let slot = 0; slot < 64; slot++) stage.want(slot, `${slot}`, yes)
  stage.importing.pump()
  answerAfter(stage, 1, true)
  while (stage.later.length === 0) answerAfter(stage, 40, true)
  const requestCount = stage.requests.length
  stage.waiting = [0, 64]
  stage.importing.onTick()
  assert.equal(
    stage.requests.length,
    requestCount,
    'one slot has arrived, and the other is not in the stream',
  )
  stage.waiting = [63]
  stage.importing.onTick()
  assert.equal(stage.requests.length, requestCount + 1)
  for (let frame = 0; frame < 8; frame++) answerAfter(stage, 40, true)
  assert.deepEqual([stage.requests.length, stage.later.length], [requestCount + 9, 1])
})
