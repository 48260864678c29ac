/**
 * Tracks whether other nodes may hold orphaned writes: writes of a deposed primary that were never acknowledged, and
 * that the recovery of this primary has not seen. Such a write takes effect when the node that has it returns, unless
 * the key has a later version.
 *
 * So every acknowledged write must leave a version under the current term, even if it changes nothing. The read index
 * does that for keys that exist. An absent key needs a tombstone:
 *
 *   client -> A   SET k v. A applies it, but is cut off, and replies -TIMEOUT.
 *   client -> B   DEL k. B is the new primary, has never seen k, and replies 0.
 *   A returns     with k. Only a tombstone from B's term keeps the key deleted.
 *
 * Caches delete absent keys all the time, so these tombstones are written only while orphans may exist: from a recovery
 * until no node is missing and every other owner has been compared with this one.
 */
import { SERVING, type SlotRoles } from '../ownership/slot-roles.ts'

export interface OrphanedWritesDeps {
  readonly roles: SlotRoles
  /** Current time on the clock used by `isRepairedSince`. */
  timeMs(): number
  /** Has any client written to this mesh? */
  isWritten(): boolean
  /** Whether a member is unreachable or excluded, or a removed member may still return with its data. */
  isAnyMissing(): boolean
  /** Whether the slot has been verified or repaired against every other owner since `ms`. */
  isRepairedSince(slot: number, ms: number): boolean
}

const CHECK_INTERVAL_MS = 5000

export class OrphanedWrites {
  mayExist = false
  readonly #deps: OrphanedWritesDeps
  /** Only comparisons after this time can have found all orphans. */
  #sinceMs = 0
  #checkDueMs = 0

  constructor(deps: OrphanedWritesDeps) {
    this.#deps = deps
  }

  /** Called when this node starts serving slots under a new term. */
  onRecovered(): void {
    const { isAnyMissing, isWritten, timeMs } = this.#deps
    // The missing node may be the only one that knows of the first write.
    if (!isWritten() && !isAnyMissing()) return
    this.mayExist = true
    this.#sinceMs = timeMs()
  }

  onTick(nowMs: number): void {
    if (!this.mayExist || nowMs < this.#checkDueMs) return
    this.#checkDueMs = nowMs + CHECK_INTERVAL_MS
    const { isAnyMissing, isRepairedSince, roles, timeMs } = this.#deps
    if (isAnyMissing()) this.#sinceMs = timeMs()
    else
      this.mayExist = roles.roles.some(
        (role, slot) => role === SERVING && !isRepairedSince(slot, this.#sinceMs),
      )
  }
}
