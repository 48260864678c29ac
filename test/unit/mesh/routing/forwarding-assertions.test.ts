// Tests assertions in forwarding: an invalid internal call fails an assertion, whereas a malformed peer reply becomes a
// client error.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import { EarlyReplies } from '../../../../src/mesh/routing/forwarding/early-replies.ts'
import { FlowControl } from '../../../../src/mesh/routing/forwarding/flow-control.ts'
import { concatOf } from '../../../../src/mesh/routing/forwarding/merge-replies.ts'
import { Parking } from '../../../../src/mesh/routing/forwarding/parking.ts'
import { MALFORMED } from '../../../../src/mesh/routing/forwarding/refusals.ts'
import { RequestWriter } from '../../../../src/mesh/routing/forwarding/request-writer.ts'
import { SplitRequest } from '../../../../src/mesh/routing/forwarding/split-request.ts'
import type { SubRequestDeps } from '../../../../src/mesh/routing/forwarding/sub-request-sender.ts'
import { createInternalSession } from '../../../../src/redis/session/internal-session.ts'
import { ReplyPlaceholder } from '../../../../src/redis/session/reply-placeholder.ts'
import { AssertionFailure } from '../../../../src/runtime/assertion.ts'

const OK = Buffer.from('+OK\r\n')
const ignore = (): void => {}
const nowMs = (): number => 0

/** An MGET of two keys whose only part has this reply. */
function splitWith(reply: string): SplitRequest {
  const parts = {
    groups: { slotOf: () => 0 },
    roles: { primaryId: () => 'p', areTogether: () => true },
    sender: { send: () => true },
    writer: new RequestWriter(),
  } as unknown as SubRequestDeps
  const nature = { name: 'mget', step: 1, isWrite: false, database: 0, clientFlags: 0 }
  const request = new SplitRequest(parts, nature, Args.from('MGET', 'a', 'b'), ignore)
  request.fillReply(0, Buffer.from(reply))
  return request
}

test('a second reply, outcome or parked request fails an assertion', () => {
  const place = new ReplyPlaceholder(createInternalSession())
  const early = new EarlyReplies(1000)
  const number = early.open()
  const parking = new Parking(
    ignore,
    ignore,
    nowMs,
    () => [],
    () => {},
  )
  const session = createInternalSession()
  const flow = new FlowControl({ connectionOf: () => undefined, monotonicMs: nowMs, distanceMs: () => 0 })
  flow.add('peer', 1, 8192)
  for (const call of [
    () => place.fill(OK),
    () => early.complete(number, OK, OK.length),
    () => parking.park(session, Args.from('GET', 'key'), 0),
    () => flow.remove(1, 8192),
  ]) {
    call()
    assert.throws(call, AssertionFailure)
  }
  assert.throws(() => splitWith('*2\r\n_\r\n_\r\n').fillReply(0, OK), AssertionFailure)
})

test('a sub-request reply that is too short or not an array becomes an error', () => {
  assert.equal(`${splitWith('*2\r\n_\r\n_\r\n').joined()}`, '*2\r\n_\r\n_\r\n')
  for (const reply of ['', '+OK\r\n', '*2\r\n_\r\n', '*2\r\n_\r\n$9\r\nab\r\n'])
    assert.equal(splitWith(reply).joined(), MALFORMED)
  assert.deepEqual(concatOf([Buffer.from('*0\r\n'), OK]), [MALFORMED])
})
