/**
 * Primary votes [Rule]: an owner's reply when a node asks whether it is still the primary of some slots
 * (read-index.ts): the slots for which the owner does not vote, each with the term promised there.
 */
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { takeMarks } from '../owner-queries/slot-summary.ts'
import type { Claims } from '../ownership/claims.ts'
import type { MeshContext, OwnerContext } from '../ownership/context.ts'
import type { Replica } from '../writes/replica.ts'

export interface VoteParts extends MeshContext, Pick<OwnerContext, 'admitEffects'> {
  readonly claims: Pick<Claims, 'isInformed' | 'termOf'>
  readonly replica: Replica
}

export function bindVotes({ admitEffects, claims, clock, handlers, replica, roles, space }: VoteParts): void {
  const onFlush = (database: number, version: number) => replica.onFlush(database, version, clock.wallMs())
  const refused = new ByteWriter()
  handlers.bind('read-index', (from, { bytes, correlation, end, fields, start }) => {
    const input = new ByteReader(bytes, start, end)
    const isSound = fields[0] !== true || takeMarks(input, space, onFlush)
    refused.clear()
    for (let index = 0; !input.isAtEnd && !input.isBroken; index++) {
      const slot = input.u16()
      const term = input.u32()
      if (slot >= SLOT_COUNT || index >= SLOT_COUNT) input.isBroken = true
      if (input.isBroken) break
      // A vote is a promise, so an owner votes only if it knows what it has promised before.
      if (roles.owns(slot) && claims.isInformed(slot) && admitEffects(slot, from.peer.id, term)) continue
      refused.u16(index)
      refused.u32(claims.termOf(slot))
    }
    if (!isSound || input.isBroken) from.fail(correlation, 'not a list of slots')
    else from.answer(correlation, [], refused.bytes, 0, refused.length)
  })
}
