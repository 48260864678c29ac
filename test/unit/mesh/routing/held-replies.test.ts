import assert from 'node:assert/strict'
import test from 'node:test'
import { ReplyWriter, SlabPool } from '../../../../resp/index.ts'
import { ReplyQueue } from '../../../../resp/reply-queue.ts'
import { waitOf } from '../../../../src/mesh/replication/writes/reply-barrier.ts'
import { HeldReplies } from '../../../../src/mesh/routing/admission/turn-barriers.ts'
import type { SessionConnection } from '../../../../src/redis/session/session.ts'

test('a script whose writes have committed keeps its reply when the votes on its reads arrive too late', () => {
  const slabs = new SlabPool()
  const writer = new ReplyWriter(slabs)
  const pending = new ReplyQueue(writer, slabs)
  const connection: Partial<SessionConnection> = {
    reserveReply: pending.open.bind(pending),
    distanceFrom: pending.distanceFrom.bind(pending),
    replaceReplies: pending.replace.bind(pending),
    fillReply: pending.fill.bind(pending),
  }
  writer.integer(1)
  const held = new HeldReplies()
  held.begin(connection as SessionConnection, 0, null)
  held.hold(0, waitOf(false, true))
  const { barrier } = held
  barrier.expectOneMore()
  barrier.expectOneMore()
  barrier.seal()
  writer.integer(2)
  barrier.completeOne()
  barrier.onReadRefused()
  assert.equal(pending.release().detach().toString(), ':1\r\n:2\r\n')
})
