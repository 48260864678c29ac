/**
 * The interface of collections too large for one arena allocation (cell), used by entries, MEMORY USAGE and lazy free.
 */
import type { ElementTable } from './element-table.ts'

export interface LargeValue {
  /** Bytes outside the arena (buffers, and an estimate of its JS objects), always current. */
  readonly bytes: number
  /** The table of its elements by name; null for lists and streams. */
  readonly elements: ElementTable | null
  /** Bytes of its cells in the arena, which accounts for them itself (MEMORY USAGE adds both). */
  readonly arenaBytes: number
  /** For hashes, a lower bound on the first field expiry, or 0 if there is none. */
  readonly firstExpiryMs?: number
  /** The database under which `LargeValues.withFieldExpiry` counts this hash. */
  countedDatabase?: number | undefined
  /** Frees every cell and table, or about `countMax` cells; true if none is left. */
  release(countMax?: number): boolean
  /**
   * Moves a batch of cells out of pages being evacuated, starting at `cursor` (initially 0). Returns the next cursor,
   * or 0 when done.
   */
  vacate(cursor: number): number
}
