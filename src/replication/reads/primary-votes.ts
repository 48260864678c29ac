/**
 * Primary votes [Rule]: an owner's reply when a node asks whether it is still the primary of some slots
 * (read-index.ts): the slots for which the owner does not vote, each with the term promised there.
 */
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import { takeMarks } from '../owner-queries/slot-summary.ts'

export interface VotePorts {
  readonly space: Keyspace
  /**
   * Promises the slot to this primary. False: this node does not own the slot, does not know what it has promised there, or has
   * promised a higher term.
   */
  vote(slot: number, primaryId: string, term: number): boolean
  promisedTermOf(slot: number): number
  onFlush(database: number, version: number): boolean
}

export function bindVotes(table: Verbs, ports: VotePorts): void {
  const refused = new ByteWriter()
  table.bind('read-index', (from, { bytes, correlation, end, fields, start }) => {
    const input = new ByteReader(bytes, start, end)
    const isSound = fields[0] !== true || takeMarks(input, ports.space, (...mark) => ports.onFlush(...mark))
    refused.clear()
    for (let index = 0; !input.isAtEnd && !input.isBroken; index++) {
      const slot = input.u16()
      const term = input.u32()
      if (slot >= SLOT_COUNT || index >= SLOT_COUNT) input.isBroken = true
      if (input.isBroken || ports.vote(slot, from.peer.id, term)) continue
      refused.u16(index)
      refused.u32(ports.promisedTermOf(slot))
    }
    if (!isSound || input.isBroken) from.fail(correlation, 'not a list of slots')
    else from.answer(correlation, [], refused.bytes, 0, refused.length)
  })
}
