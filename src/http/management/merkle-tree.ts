/**
 * A Merkle tree over the slots that two owners share, with which an operator can compare their copies. Equal tree nodes imply
 * equal contents in all slots below them. The leaves are the incrementally maintained slot digests, so a level is computed in
 * one pass over 16384 values and the tree is never stored:
 *
 *   level 0: all shared slots   1: groups of 512 slots   2: groups of 16
 *
 * Slots owned by only one of the two nodes are excluded, or the trees would always differ. So are tombstones, which only the
 * primary has.
 */

import type { SlotRoles } from '../../mesh/replication/roles/slot-roles.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Keyspace } from '../../store/keyspace.ts'

/** The simulator may run with fewer slots. */
const SLOT_BITS = Math.log2(SLOT_COUNT)
/** For each level, log2 of the number of slots below a tree node. */
const SHIFTS = [SLOT_BITS, Math.min(9, SLOT_BITS), 4] as const
export const LEVEL_MAX = SHIFTS.length - 1

export function nodeCount(level: number): number {
  return SLOT_COUNT >>> SHIFTS[level]!
}

export class MerkleTree {
  /** 1 for each slot that both nodes own. */
  readonly isShared = new Uint8Array(SLOT_COUNT)
  sharedCount = 0
  /** Two adjacent checksum words per tree node, for the most recently computed level. */
  readonly sums = new Int32Array(2 * nodeCount(LEVEL_MAX))

  /** Determines the slots that this node shares with the peer. */
  findSharedSlots(roles: SlotRoles, peerId: string): void {
    this.sharedCount = 0
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const shares = roles.peersOf(slot).includes(peerId) ? 1 : 0
      this.isShared[slot] = shares
      this.sharedCount += shares
    }
  }

  /** Computes the sums of all nodes of a level. */
  computeLevel(space: Keyspace, level: number): void {
    const { isShared, sums } = this
    const digests = space.digest.sums
    const shift = SHIFTS[level]!
    sums.fill(0, 0, 2 * nodeCount(level))
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (isShared[slot] === 0) continue
      const at = (slot >>> shift) << 1
      let word = Math.imul(digests[slot << 1]! ^ Math.imul(slot + 1, 0x9e3779b1), 0x85ebca6b)
      word = Math.imul(word ^ (word >>> 13), 0xc2b2ae35)
      word ^= word >>> 16
      sums[at] = (sums[at]! + word) | 0
      const second = Math.imul(digests[(slot << 1) + 1]! ^ word, 0x27d4eb2f)
      sums[at + 1] = (sums[at + 1]! + (second ^ (second >>> 15))) | 0
    }
  }
}
