// Tests early replies. A coordinator that also owns the slot gets replies before the writes commit, because it can
// check locally whether it has applied them.

import assert from 'node:assert/strict'
import test from 'node:test'
import { SlabPool } from '../../../../resp/index.ts'
import type { Barrier } from '../../../../src/mesh/replication/writes/reply-barrier.ts'
import { waitOf } from '../../../../src/mesh/replication/writes/reply-barrier.ts'
import { EarlyReplies } from '../../../../src/mesh/routing/forwarding/early-replies.ts'
import {
  EARLY_BYTES,
  parseEarlyPrefix,
  requestBody,
} from '../../../../src/mesh/routing/forwarding/forward-codec.ts'
import { Forwarded, type ForwardedHost } from '../../../../src/mesh/routing/forwarding/forwarded-requests.ts'
import { TRUSTED } from '../../../../src/redis/users/user.ts'
import { NO_LEASES } from '../../../support/no-leases.ts'

const TRUTH = Buffer.from('the true replies')
const UNCHANGED = ''
const NOBODY_KNOWS = 'nobody knows'

function requesters(early: EarlyReplies) {
  const received = new Map<number, string>()
  const request = (number: number): void =>
    early.awaitOutcome(number, (body, length) => {
      received.set(number, body === undefined ? NOBODY_KNOWS : body.toString('latin1', 0, length))
    })
  return { received, request }
}

test('the coordinator can query whether early replies committed, both before and after the commit', () => {
  const early = new EarlyReplies(1000)
  const { request, received } = requesters(early)
  const [confirmed, failed, broken, awaited, awaitedAndFailed] = Array.from({ length: 5 }, () => early.open())
  request(awaited!)
  request(awaitedAndFailed!)
  assert.equal(received.size, 0, 'nothing is known yet')
  for (const number of [confirmed!, awaited!]) early.complete(number, Buffer.alloc(0), 0)
  for (const number of [failed!, awaitedAndFailed!]) early.complete(number, TRUTH, TRUTH.length)
  early.complete(broken!, undefined, 0)
  for (const number of [confirmed!, failed!, broken!]) request(number)
  const texts = [confirmed, failed, broken, awaited, awaitedAndFailed].map((number) => received.get(number!))
  assert.deepEqual(texts, [UNCHANGED, `${TRUTH}`, NOBODY_KNOWS, UNCHANGED, `${TRUTH}`])
})

test('early replies from a previous process, or for frames whose uncommitted writes are no longer tracked, are not confirmed', () => {
  const former = new EarlyReplies(1000).open()
  const early = new EarlyReplies(2000)
  early.limits.uncommittedMax = 1
  const { request, received } = requesters(early)
  const numbers = Array.from({ length: 4 }, () => early.open())
  early.complete(numbers[0]!, Buffer.alloc(0), 0)
  for (const number of numbers.slice(1, 3)) early.complete(number, TRUTH, TRUTH.length)
  early.complete(numbers[3]!, Buffer.alloc(0), 0)
  for (const number of [former, ...numbers, numbers[3]! + 1]) request(number)
  const forgotten = [NOBODY_KNOWS, NOBODY_KNOWS, NOBODY_KNOWS]
  assert.deepEqual([...received.values()], [...forgotten, `${TRUTH}`, UNCHANGED, NOBODY_KNOWS])
})

/**
 * Runs a request with a write for each element of `mayReplyEarly`, and sends early replies if that is allowed. `sharedIndex`
 * is the entry of the writes, or 0 if the copy of the requesting node is not enough.
 */
function serve(
  sharedIndex: number,
  mayReplyEarly: readonly boolean[],
  { wantsAll = false, isWrite = true } = {},
) {
  const reported: string[] = []
  const replies: (string | undefined)[] = []
  let barrier: Barrier | undefined
  const host: ForwardedHost = {
    monotonicMs: () => 0,
    slabs: new SlabPool(),
    grantedLeases: NO_LEASES,
    sharedIndexWith: () => sharedIndex,
    followsParkedFrame: () => false,
    shouldScan: () => false,
    onLookAhead: () => {},
    userOf: () => TRUSTED,
    onRequest: ({ writer }) => {
      for (const isAllowed of mayReplyEarly) {
        barrier = forwarded.barrierFor(waitOf(wantsAll, isWrite), isAllowed)
        barrier.expectOneMore()
      }
      writer.ok()
    },
    onTurnStart: () => {},
    onTurnEnd: () => {},
  }
  const body = requestBody(0, 0, Buffer.from('*1\r\n$4\r\nPING\r\n'))
  const forwarded = new Forwarded(host, 0, (bytes, length) => {
    replies.push(bytes?.toString('latin1', 0, length))
  }).begin('p', body)
  forwarded.run()
  if (forwarded.tryPrepareEarlyReply())
    forwarded.replyEarly(4, (bytes, length) => {
      const { index, number } = parseEarlyPrefix(bytes, 0, length)!
      reported.push(`${index} ${number} ${bytes.toString('latin1', EARLY_BYTES + 8, length)}`)
    })
  return { answers: replies, barrier: barrier!, reported }
}

test('a frame gets an early reply up to its last batch, and needs no second message if that batch commits', () => {
  const { answers: replies, barrier, reported } = serve(9, [true, true, true])
  assert.deepEqual(reported, ['9 4 +OK\r\n'])
  assert.equal(barrier.isAwaited, false, 'no owner has to hurry')
  for (let i = 0; i < 3; i++) barrier.completeOne()
  assert.deepEqual(replies, [''])
})

test('an early reply is corrected if its write does not commit', () => {
  const { answers: replies, barrier } = serve(7, [true])
  barrier.onOutcomeUnknown()
  assert.match(replies[0]!, /-TIMEOUT the write was run but not acknowledged/)
})

test("a frame gets no early reply if one of its writes needs more than the coordinator's copy", () => {
  for (const [sharedIndex, mayReplyEarly] of [
    [7, [false, true]],
    [7, [true, false]],
    [0, [true, true]],
  ] as const) {
    const { answers: replies, barrier, reported } = serve(sharedIndex, mayReplyEarly)
    assert.deepEqual(reported, [])
    assert.equal(barrier.isAwaited, true)
    for (let i = 0; i < 2; i++) barrier.completeOne()
    assert.deepEqual(
      replies.map((reply) => reply!.slice(8)),
      ['+OK\r\n'],
    )
  }
})
