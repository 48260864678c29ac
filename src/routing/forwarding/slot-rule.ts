/**
 * Slot rule [Rule]: when a request that must see all its keys at one moment may run. With `placement together`, or while
 * only one node holds data, it always runs. Otherwise all its keys must lie in one slot. Two slots that have the same
 * primary today are not enough: the application would stop working when a node joins.
 */
import type { Args } from '../../../resp/index.ts'
import type { Call } from '../../commands/call.ts'
import { READONLY } from '../../commands/command.ts'
import type { CommandRow } from '../../commands/command-row.ts'
import type { SlotRoles } from '../../replication/ownership/slot-roles.ts'
import type { RequestKeys } from './request-keys.ts'

/** Only so much of a pattern is read for its slot. */
const LITERAL_BYTES_MAX = 4096

/** All slots have the same owners in the same order, so they have one primary at every moment. */
export function isTogether(roles: SlotRoles): boolean {
  return roles.isTogether || roles.table.members.length <= 1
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
export function readsRelatedKeys(row: CommandRow, { slots }: RequestKeys, roles: SlotRoles): boolean {
  if (row.spread === 'one-slot' || row.namedByValues !== undefined) return true
  return slots.length > 1 && (roles.isTogether || new Set(slots).size < slots.length)
}

/** Do the values of this request name keys that may lie outside the slot? */
export function namesOtherSlots(row: CommandRow, call: Call, args: Args, slot: number): boolean {
  return strayPatternOf(row, call, args, slot) !== 0
}

/** The argument with the first pattern for such keys; 0: there is none. */
export function strayPatternOf(row: CommandRow, call: Call, args: Args, slot: number): number {
  if (row.namedByValues === undefined) return 0
  const patterns: number[] = []
  const kept = call.args
  call.args = args
  row.namedByValues.patterns(call, patterns)
  call.args = kept
  return patterns.find((i) => call.space.groups.slotOfPrefix(args.text(i).split('*')[0]!) !== slot) ?? 0
}

/** The slot of all keys that KEYS or SCAN can find; -1: they may be anywhere, or it is another command. */
export function slotOfScan(call: Call, row: CommandRow, args: Args): number {
  let at = row.name === 'keys' ? 1 : 0
  if (row.name === 'scan')
    for (let i = 2; i + 1 < args.count; i += args.is(i, 'WITHTYPE') ? 1 : 2)
      if (args.is(i, 'MATCH')) at = i + 1
  if (at === 0) return -1
  const { groups } = call.space
  const pattern = args.text(at)
  const escaped = /^(?:[^*?[\\]|\\.)*/s.exec(pattern.slice(0, LITERAL_BYTES_MAX))![0]
  const literal = escaped.replace(/\\(.)/gs, '$1')
  if (escaped !== pattern) return groups.slotOfPrefix(literal)
  return groups.slotOf(Buffer.from(literal, 'latin1'), 0, literal.length)
}

/** Costs little more than its reply. Not so scripts, SORT, and commands that compute over several keys, such as SUNION and LCS. */
export function isPlain({ findKeys, keys, script, spread }: CommandRow): boolean {
  if (script !== undefined) return false
  return spread === 'by-slot' || spread === 'one-slot' || (keys.first === keys.last && findKeys === undefined)
}
