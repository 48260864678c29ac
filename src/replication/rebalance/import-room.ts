/**
 * Import room [Machine]: whether a node has memory left for copies of more slots. At its ceiling it stops fetching, so a node
 * that is too small for its share stays not ready, instead of being killed again and again. It says so before it fetches, by what
 * the slots take at other owners. That is an estimate, so only the ceiling stops the import.
 */
import type { Log } from '../../log/log.ts'
import { CEILING_SHARE, type Eviction } from '../../store/eviction/eviction.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { CompleteSlots } from '../ownership/complete-slots.ts'

export const NO_ROOM_FOR_SHARE =
  'this node cannot hold its share of the keys: raise its maxmemory, or add nodes'

export interface ImportRoomParts {
  readonly eviction: Pick<Eviction, 'isOverCeiling' | 'settings'>
  readonly space: Pick<Keyspace, 'usedBytes'>
  readonly completeSlots: Pick<CompleteSlots, 'missing' | 'ownedCount'>
  readonly log: Pick<Log, 'warning'>
}

export class ImportRoom {
  readonly #parts: ImportRoomParts
  #hasWarned = false
  #meanSlotBytes = 0

  constructor(parts: ImportRoomParts) {
    this.#parts = parts
  }

  /** By about how much `maxmemory` is too small for all slots of this node. 0: they fit, or are all here. */
  get missingBytes(): number {
    const { completeSlots, eviction, space } = this.#parts
    const { missing, ownedCount } = completeSlots
    const { maxmemoryBytes } = eviction.settings
    if (missing === 0 || maxmemoryBytes === 0) return 0
    const expectedBytes = this.#meanSlotBytes * ownedCount
    if (expectedBytes > maxmemoryBytes * CEILING_SHARE) return Math.ceil(expectedBytes) - maxmemoryBytes
    if (!eviction.isOverCeiling()) return 0
    return Math.ceil((space.usedBytes() * ownedCount) / Math.max(1, ownedCount - missing)) - maxmemoryBytes
  }

  /** `meanSlotBytes`: of another owner; 0 if it does not know. */
  expect(meanSlotBytes: number): void {
    if (meanSlotBytes > 0) this.#meanSlotBytes = meanSlotBytes
    this.#warn()
  }

  /** False: nothing more may be fetched. */
  admit(): boolean {
    this.#warn()
    return !this.#parts.eviction.isOverCeiling()
  }

  /** Once all slots are here, the next shortage is news. */
  onTick(): void {
    if (this.#parts.completeSlots.missing > 0) return
    this.#hasWarned = false
    this.#meanSlotBytes = 0
  }

  #warn(): void {
    if (this.#hasWarned || this.missingBytes === 0) return
    this.#hasWarned = true
    const maxmemory = this.#parts.eviction.settings.maxmemoryBytes
    this.#parts.log.warning(NO_ROOM_FOR_SHARE, { maxmemory, needed: maxmemory + this.missingBytes })
  }
}
