/**
 * First state [Rule]: the state with which a new mesh begins.
 *
 * The founder admits all nodes it knows to be alive, and moves them up at once. So nodes that start together are members
 * from the first version on, and clients never see a mesh of one node that still has to grow.
 */
import type { MemberRecord } from '../member.ts'
import { admit, type LeaderSettings, leaderActions } from './leader-actions.ts'
import { type Merged, withMembers } from './merge.ts'
import type { MeshState, StateMember } from './mesh-state.ts'
import { SeenSet } from './seen-set.ts'

export interface FoundingSettings extends LeaderSettings {
  readonly membersCountMax: number
}

/** `before` has no members; its removal records are kept. */
export function firstState(
  before: MeshState,
  self: MemberRecord,
  candidates: ReadonlyMap<string, MemberRecord>,
  settings: FoundingSettings,
  nowWallMs: number,
): Merged {
  const { id, birth, address, roles } = self
  const founder: StateMember = { id, birth, address, roles, status: 'joining', upNumber: 0 }
  // No other node holds this state yet, so the founder alone counts as convergence.
  const seenHere = (state: MeshState): MeshState => ({ ...state, seen: SeenSet.of(state.members, [id]) })
  const led = (state: MeshState): MeshState =>
    seenHere(leaderActions(state, id, settings, nowWallMs)?.state ?? state)
  const alone = led(seenHere(withMembers(before, [founder], []).state))
  const all = admit(alone, id, candidates, settings.membersCountMax)?.state ?? alone
  const state = led(seenHere(all))
  return { state, touched: { members: [...state.members.keys()], removals: [], observers: [] } }
}
