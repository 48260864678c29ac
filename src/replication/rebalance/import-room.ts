/**
 * Import room [Machine]: whether a node has memory left for copies of more slots. At its ceiling it stops fetching, so a node
 * that is too small for its share stays not ready, instead of being killed again and again.
 */
import type { Log } from '../../log/log.ts'
import type { Eviction } from '../../store/eviction/eviction.ts'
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

  constructor(parts: ImportRoomParts) {
    this.#parts = parts
  }

  /** By about how much `maxmemory` is too small, judged by the slots that are here. 0: no import waits for memory. */
  get missingBytes(): number {
    const { completeSlots, eviction, space } = this.#parts
    const { missing, ownedCount } = completeSlots
    if (missing === 0 || !eviction.isOverCeiling()) return 0
    const shareBytes = (space.usedBytes() * ownedCount) / Math.max(1, ownedCount - missing)
    return Math.ceil(shareBytes) - eviction.settings.maxmemoryBytes
  }

  /** False: nothing more may be fetched. The first time, the log says why. */
  admit(): boolean {
    const { missingBytes } = this
    if (missingBytes === 0) return true
    const maxmemory = this.#parts.eviction.settings.maxmemoryBytes
    if (!this.#hasWarned)
      this.#parts.log.warning(NO_ROOM_FOR_SHARE, { maxmemory, needed: maxmemory + missingBytes })
    this.#hasWarned = true
    return false
  }

  /** Once all slots are here, the next shortage is news. */
  onTick(): void {
    if (this.#parts.completeSlots.missing === 0) this.#hasWarned = false
  }
}
