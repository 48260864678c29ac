/** Large value [Data]: the interface of collections too large for a cell, for entries, MEMORY USAGE and lazy free. */
import type { ElementTable } from './element-table.ts'

export interface LargeValue {
  /** Bytes outside the arena (buffers, and an estimate of its JS objects), always current. */
  readonly bytes: number
  /** The table of its elements by name; null for lists and streams. */
  readonly elements: ElementTable | null
  /** Bytes of its cells in the arena, which accounts for them itself (MEMORY USAGE adds both). */
  readonly arenaBytes: number
  /** Of hashes: when the first field ends; 0: never. */
  readonly firstExpiryMs?: number
  /** Frees every cell and table, or about `countMax` cells; true if none is left. */
  release(countMax?: number): boolean
  /**
   * Moves cells out of pages set aside: checks some cells from `place` on (0: from the beginning) and returns the place
   * to continue from, 0 at the end.
   */
  vacate(place: number): number
}
