/**
 * Decides whether this node has enough memory to import more slots. Imports stop at the memory ceiling, so a node too
 * small for its share stays unready instead of being repeatedly OOM-killed. A warning is logged in advance, based on
 * slot sizes at other owners. Since that is only an estimate, it does not stop the import.
 */
import type { Log } from '../../log/log.ts'
import { CEILING_RATIO, type Eviction } from '../../store/eviction/eviction.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { CompleteSlots } from '../ownership/complete-slots.ts'

export const INSUFFICIENT_CAPACITY_MESSAGE =
  'this node cannot hold its share of the keys: raise its maxmemory, or add nodes'

export interface ImportCapacityDeps {
  readonly eviction: Pick<Eviction, 'isOverCeiling' | 'settings'>
  readonly space: Pick<Keyspace, 'usedBytes'>
  readonly completeSlots: Pick<CompleteSlots, 'missing' | 'ownedCount'>
  readonly log: Pick<Log, 'warning'>
}

export class ImportCapacity {
  readonly #deps: ImportCapacityDeps
  #hasWarned = false
  #meanSlotBytes = 0

  constructor(deps: ImportCapacityDeps) {
    this.#deps = deps
  }

  /** Estimated `maxmemory` shortfall for this node's slots. 0 if they fit or have all been imported. */
  get missingBytes(): number {
    const { completeSlots, eviction, space } = this.#deps
    const { missing, ownedCount } = completeSlots
    const { maxmemoryBytes } = eviction.settings
    if (missing === 0 || maxmemoryBytes === 0) return 0
    const expectedBytes = this.#meanSlotBytes * ownedCount
    if (expectedBytes > maxmemoryBytes * CEILING_RATIO) return Math.ceil(expectedBytes) - maxmemoryBytes
    if (!eviction.isOverCeiling()) return 0
    return Math.ceil((space.usedBytes() * ownedCount) / Math.max(1, ownedCount - missing)) - maxmemoryBytes
  }

  /** Records another owner's mean slot size, which is 0 if unknown. */
  expect(meanSlotBytes: number): void {
    if (meanSlotBytes > 0) this.#meanSlotBytes = meanSlotBytes
    this.#warn()
  }

  /** Returns false if nothing more may be fetched. */
  admit(): boolean {
    this.#warn()
    return !this.#deps.eviction.isOverCeiling()
  }

  /** Re-arms the warning once all slots have been imported. */
  onTick(): void {
    if (this.#deps.completeSlots.missing > 0) return
    this.#hasWarned = false
    this.#meanSlotBytes = 0
  }

  #warn(): void {
    if (this.#hasWarned || this.missingBytes === 0) return
    this.#hasWarned = true
    const maxmemory = this.#deps.eviction.settings.maxmemoryBytes
    this.#deps.log.warning(INSUFFICIENT_CAPACITY_MESSAGE, {
      maxmemory,
      needed: maxmemory + this.missingBytes,
    })
  }
}
