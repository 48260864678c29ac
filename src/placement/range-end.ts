/**
 * Range end [Rule]: finds how far adjacent slots have the same owners. Small meshes have few long ranges, so work that is done
 * by range instead of by slot lets their nodes start much sooner: code that runs only once is not optimised.
 */
import { Buffer } from 'node:buffer'
import { SLOT_COUNT } from '../store/index/hash-slot.ts'

interface Table {
  readonly copies: number
  readonly owners: Uint16Array
}

/** A block of slots is compared in one native call. */
const BLOCK_SLOTS = 256

/** The first slot after `start` with other owners or another order of them; `limit` at most. */
export function rangeEnd(table: Table, start: number, limit = SLOT_COUNT): number {
  const { copies, owners } = table
  if (copies === 0) return limit
  let slot = start + 1
  while (slot < limit) {
    for (let at = slot * copies; at < (slot + 1) * copies; at++)
      if (owners[at] !== owners[at - copies]) return slot
    slot += slot % BLOCK_SLOTS === 1 && isBlockAlike(table, slot) ? BLOCK_SLOTS : 1
  }
  return limit
}

/** Does each slot of the block that begins at `first` have the owners of the slot before it? */
function isBlockAlike({ copies, owners }: Table, first: number): boolean {
  const rowBytes = copies * owners.BYTES_PER_ELEMENT
  const length = Math.min(BLOCK_SLOTS, SLOT_COUNT - first) * rowBytes
  const from = (slot: number) => new Uint8Array(owners.buffer, owners.byteOffset + slot * rowBytes, length)
  return Buffer.compare(from(first), from(first - 1)) === 0
}
