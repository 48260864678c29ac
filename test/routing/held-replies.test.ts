import assert from 'node:assert/strict'
import test from 'node:test'
import { ReplyWriter, SlabPool } from '../../resp/index.ts'
import { ReplySlots } from '../../resp/reply-slots.ts'
import { HeldReplies } from '../../src/routing/forwarding/held-replies.ts'
import type { SessionLink } from '../../src/session/session.ts'

test('a script whose writes are confirmed keeps its reply when the votes on its reads come too late', () => {
  const slabs = new SlabPool()
  const writer = new ReplyWriter(slabs)
  const slots = new ReplySlots(writer, slabs)
  const link: Partial<SessionLink> = {
    openSlot: slots.open.bind(slots),
    distanceFrom: slots.distanceFrom.bind(slots),
    replaceReplies: slots.replace.bind(slots),
    fillSlot: slots.fill.bind(slots),
  }
  writer.integer(1)
  const held = new HeldReplies(link as SessionLink, 0, false, null)
  held.hold(0, true)
  const { barrier } = held
  barrier.expectOneMore()
  barrier.expectOneMore()
  barrier.seal()
  writer.integer(2)
  barrier.onBatchConfirmed()
  barrier.onReadRefused()
  slots.release()
  assert.equal(slots.output.detach().toString(), ':1\r\n:2\r\n')
})
