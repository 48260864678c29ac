/**
 * Abandoned mesh [Rule]: what happens to a mesh without any living member.
 *
 * If all members restart before one of their new lives was admitted, the state is still passed on, but no node may change
 * it. This is provable: every life in the state is down, exiting, or was followed by a later one. Then the first alive node
 * by address enters the mesh and admits the others. If two nodes enter at once, their states merge as usual. A life that is
 * merely silent proves nothing: it may be on the right side of a partition.
 */
import { compareAddresses, type MemberRecord } from '../member.ts'
import { mayBeSilent } from './convergence.ts'
import type { MeshState } from './mesh-state.ts'

/** Is every member that is not down or exiting known to have started a later life? */
export function isAbandoned(
  state: MeshState,
  self: MemberRecord,
  candidates: ReadonlyMap<string, MemberRecord>,
): boolean {
  if (state.members.size === 0) return false
  for (const member of state.members.values()) {
    if (mayBeSilent(member.status)) continue
    const next = member.id === self.id ? self : candidates.get(member.id)
    if (next === undefined || next.birth <= member.birth) return false
  }
  return true
}

/** True for the first node by address among the alive non-members. */
export function isFirstToEnter(self: MemberRecord, candidates: ReadonlyMap<string, MemberRecord>): boolean {
  for (const candidate of candidates.values()) {
    if (compareAddresses(candidate.address, self.address) < 0) return false
  }
  return true
}
