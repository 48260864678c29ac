/**
 * Slot rule [Rule]: when a request that must see all its keys at one moment may run. With `placement together`, or while
 * only one node holds data, it always runs. Otherwise all its keys must lie in one slot. Two slots that have the same
 * primary today are not enough: the application would stop working when a node joins.
 */
import { READONLY } from '../../commands/command.ts'
import type { CommandRow } from '../../commands/command-row.ts'
import type { SlotRoles } from '../../replication/ownership/slot-roles.ts'
import type { RequestKeys } from './request-keys.ts'
import type { RouterSettings } from './router-settings.ts'

/** All slots have the same owners in the same order, so they have one primary at every moment. */
export function isTogether(roles: SlotRoles, settings: RouterSettings): boolean {
  return settings.isTogether || roles.table.members.length <= 1
}

export function isOneSlot(slots: readonly number[], slot: number): boolean {
  for (let i = 0; i < slots.length; i++) if (slots[i] !== slot) return false
  return true
}

/** True: the request can neither be split by node nor run in steps. */
export function needsOneSlot(row: CommandRow, keys: RequestKeys): boolean {
  return row.spread === 'one-slot' || (row.spread === undefined && !isReadOf(row, keys))
}

/** SORT without STORE has one key argument, beside the keys that values name. */
export function isReadOf(row: CommandRow, keys: RequestKeys): boolean {
  return (row.flags & READONLY) !== 0 || (row.namedByValues !== undefined && keys.count === 1)
}

export interface ReplicaCopies {
  /** Is this replica's copy of the slot in a state that the primary once had? */
  admitRead(slot: number): boolean
}

/** Could this read see half of a transaction? A script and SORT may read more keys than they name. */
export function readsRelatedKeys(row: CommandRow, { slots }: RequestKeys, settings: RouterSettings): boolean {
  if (row.spread === 'one-slot' || row.namedByValues !== undefined) return true
  return slots.length > 1 && (settings.isTogether || new Set(slots).size < slots.length)
}
