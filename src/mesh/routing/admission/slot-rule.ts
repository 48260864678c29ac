/**
 * Decides whether a request that needs an atomic view of its keys may run. In single-primary mode, or while only one
 * node holds data, it always may. Otherwise all its keys must be in one slot. It is not enough for two slots to
 * currently share a primary, because the application would break when a node joins.
 */
import type { Args } from '../../../../resp/index.ts'
import type { Call } from '../../../redis/commands/call.ts'
import { READONLY } from '../../../redis/commands/command.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'
import type { RequestKeys } from '../forwarding/request-keys.ts'

/** Length of the pattern prefix that is examined to determine its slot. */
const LITERAL_BYTES_MAX = 4096

/** Whether all slots have the same owners in the same order, and therefore always share one primary. */
export function isSinglePrimary(roles: SlotRoles): boolean {
  return roles.isSinglePrimary || (roles.table.members.length <= 1 && roles.shards.length <= 1)
}

export function isOneSlot(slots: readonly number[], slot: number): boolean {
  for (let i = 0; i < slots.length; i++) if (slots[i] !== slot) return false
  return true
}

/**
 * Whether sharded mode refuses the request if it spans slots. 'by-slot' commands such as MSET are split by node, and reads
 * fetch their values, unless they are marked 'one-slot'. Any other write would not be atomic across shards.
 */
export function needsOneSlot(spec: CommandSpec, keys: RequestKeys): boolean {
  if (spec.crossNode === 'by-slot') return false
  return spec.crossNode === 'one-slot' || !isReadOnlyRequest(spec, keys)
}

/** Counts a refusal under the slot rule, so that `hypercache doctor` can explain it. Returns `error`. */
export function countedRefusal({ node }: { readonly node: NodeState }, error: string): string {
  node.statistics.crossSlotRefusals++
  return error
}

/** Whether the request is read-only. This includes SORT without STORE, recognized by having only one key argument. */
export function isReadOnlyRequest(spec: CommandSpec, keys: RequestKeys): boolean {
  return (spec.flags & READONLY) !== 0 || (spec.indirectKeys !== undefined && keys.count === 1)
}

/** Whether this read could observe a partial transaction. Scripts and SORT may read undeclared keys. */
export function readsRelatedKeys(spec: CommandSpec, { slots }: RequestKeys, roles: SlotRoles): boolean {
  if (spec.crossNode === 'one-slot' || spec.indirectKeys !== undefined) return true
  return slots.length > 1 && (roles.isSinglePrimary || new Set(slots).size < slots.length)
}

/** Whether the request's patterns (SORT BY and GET) can reference keys outside the slot. */
export function referencesOtherSlots(spec: CommandSpec, call: Call, args: Args, slot: number): boolean {
  return findCrossSlotPattern(spec, call, args, slot) !== 0
}

/** Returns the argument index of the first pattern that can reference keys outside the slot, or 0. */
export function findCrossSlotPattern(spec: CommandSpec, call: Call, args: Args, slot: number): number {
  if (spec.indirectKeys === undefined) return 0
  const patterns: number[] = []
  const savedArgs = call.args
  call.args = args
  spec.indirectKeys.patterns(call, patterns)
  call.args = savedArgs
  return patterns.find((i) => call.space.groups.slotOfPrefix(args.text(i).split('*')[0]!) !== slot) ?? 0
}

/**
 * Returns the one slot that holds all keys a KEYS or SCAN pattern can match. Returns -1 if there is none, and for other
 * commands.
 */
export function slotOfScan(call: Call, spec: CommandSpec, args: Args): number {
  let at = spec.name === 'keys' ? 1 : 0
  if (spec.name === 'scan')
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
