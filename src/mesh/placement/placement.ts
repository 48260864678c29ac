/**
 * The table of owners for each of the 16384 slots, in rank order: rank 0 is the primary and the rest are replicas.
 * Members that hold no data are omitted, and liveness is not considered. A member's number is its index in the sorted
 * ids, and is only valid within one placement. Two nodes with equal fingerprints agree on every owner of every key.
 */
import { Buffer } from 'node:buffer'
import { IS_BIG_ENDIAN } from '../../../resp/index.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { fingerprintOf } from '../../store/xxhash.ts'

export interface PlacementMember {
  readonly id: string
  /** Relative share of the data. The default is 1, and a member with weight 0 holds no data. */
  readonly weight: number
  /** The owner with the lowest value ranks first, except that 0 ranks last. Ties share the slots. Defaults to 1. */
  readonly priority?: number
  /** Members of a replica group share their points on the ring (replica-groups.ts). Either all members have one, or none. */
  readonly group?: string
  /** Failure domain within the zone. By default, the member shares its host with no other. */
  readonly host?: string
  /** Failure domain within the data center. Empty if unknown. */
  readonly zone: string
  /** Data center. Empty if unknown. */
  readonly dc: string
}

/** Consecutive slots with the same owners in the same order. */
export interface OwnedRange {
  readonly start: number
  /** The last slot of the range. */
  readonly end: number
  /** Member numbers, the primary first. */
  readonly owners: readonly number[]
}

export class Placement {
  /** Ids in sorted order; the index is the member's number. */
  readonly members: readonly string[]
  /** How many owners every slot has: the replication factor, or fewer when there are fewer members. */
  readonly copies: number
  /** Member numbers: the owner of rank r of slot s is at s * copies + r. */
  readonly owners: Uint16Array
  /**
   * Additional fingerprint input that nodes must agree on: the patterns that map keys to slots (`key-groups`), and the
   * counter of placement mode switches (epoch.ts).
   */
  readonly #rules: string
  #fingerprint: number | undefined
  readonly #numbers: ReadonlyMap<string, number>

  constructor(members: readonly string[], copies: number, owners: Uint16Array, rules = '') {
    if (owners.length !== SLOT_COUNT * copies) throw new Error('a placement must cover every slot')
    this.members = members
    this.copies = copies
    this.owners = owners
    this.#rules = rules
    this.#numbers = new Map(members.map((id, number) => [id, number]))
  }

  /** Hash of the ids, the table and the rules, below 2^53. */
  get fingerprint(): number {
    this.#fingerprint ??= fingerprint(this, this.#rules)
    return this.#fingerprint
  }

  get isEmpty(): boolean {
    return this.copies === 0
  }

  /** Returns the member's number, or -1 if it holds no data. */
  numberOf(id: string): number {
    return this.#numbers.get(id) ?? -1
  }

  /** Member numbers in rank order; a view of the table. */
  ownersOf(slot: number): Uint16Array {
    return this.owners.subarray(slot * this.copies, (slot + 1) * this.copies)
  }

  /** The member number of the owner of rank 0, -1 when no member holds data. */
  primaryOf(slot: number): number {
    return this.copies === 0 ? -1 : this.owners[slot * this.copies]!
  }

  /** The number of slots that the node owns. */
  slotCountOf(id: string): number {
    const member = this.numberOf(id)
    return this.owners.reduce((count, owner) => (owner === member ? count + 1 : count), 0)
  }

  /** 0 for the primary, -1 for a member that does not own the slot. */
  rankOf(slot: number, member: number): number {
    const start = slot * this.copies
    for (let rank = 0; rank < this.copies; rank++) {
      if (this.owners[start + rank] === member) return rank
    }
    return -1
  }

  /** All slots in as few ranges as possible; none when no member holds data. */
  ranges(): OwnedRange[] {
    const ranges: OwnedRange[] = []
    if (this.copies === 0) return ranges
    for (let start = 0, end = 0; start < SLOT_COUNT; start = end) {
      end = rangeEnd(this, start)
      ranges.push({ start, end: end - 1, owners: Array.from(this.ownersOf(start)) })
    }
    return ranges
  }
}

/** Ids are written with their lengths and the table in little-endian order: the same bytes on every machine. */
function fingerprint({ copies, members, owners }: Placement, rules: string): number {
  const parts: Uint8Array[] = [Uint8Array.of(copies)]
  for (const id of members) {
    const bytes = Buffer.from(id, 'utf8')
    parts.push(Uint8Array.of(bytes.length & 255, bytes.length >>> 8), bytes)
  }
  const table = Buffer.from(owners.slice().buffer)
  if (IS_BIG_ENDIAN) table.swap16()
  parts.push(table, Buffer.from(rules, 'latin1'))
  return fingerprintOf(Buffer.concat(parts))
}

interface Table {
  readonly copies: number
  readonly owners: Uint16Array
}

/** A block of slots is compared in one native call. */
const BLOCK_SLOTS = 256

/**
 * Returns the first slot after `start` whose owners or their order differ, capped at `limit`.
 *
 * Small meshes have a few long ranges. Working per range instead of per slot speeds up startup considerably, because V8
 * does not optimize code that runs only once.
 */
export function rangeEnd(table: Table, start: number, limit = SLOT_COUNT): number {
  const { copies, owners } = table
  if (copies === 0) return limit
  let slot = start + 1
  while (slot < limit) {
    for (let at = slot * copies; at < (slot + 1) * copies; at++)
      if (owners[at] !== owners[at - copies]) return slot
    slot += slot % BLOCK_SLOTS === 1 && isBlockUniform(table, slot) ? BLOCK_SLOTS : 1
  }
  return limit
}

/** True if every slot in the block starting at `first` has the same owners as the preceding slot. */
function isBlockUniform({ copies, owners }: Table, first: number): boolean {
  const rowBytes = copies * owners.BYTES_PER_ELEMENT
  const length = Math.min(BLOCK_SLOTS, SLOT_COUNT - first) * rowBytes
  const from = (slot: number) => new Uint8Array(owners.buffer, owners.byteOffset + slot * rowBytes, length)
  return Buffer.compare(from(first), from(first - 1)) === 0
}
