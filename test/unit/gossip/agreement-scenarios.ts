/*
 * Shorthand builders for members and states in the agreement tests.
 *
 * A test specifies only what it needs (ID, status, up-number), and the rest is derived from the ID: `a3` has the
 * address a:1003. States are not validated.
 */
import { EMPTY_STATE } from '../../../gossip/agreement/merge.ts'
import type {
  MemberStatus,
  MeshState,
  ReachabilityRecord,
  Removal,
  StateMember,
} from '../../../gossip/agreement/mesh-state.ts'
import { observe } from '../../../gossip/agreement/reachability.ts'
import { SeenSet } from '../../../gossip/agreement/seen-set.ts'
import { generationKey } from '../../../gossip/agreement/vector-clock.ts'
import type { MemberRecord } from '../../../gossip/member.ts'

export function addressOf(id: string): string {
  return `${id[0]}:${1000 + Number(id.slice(1))}`
}

export function member(
  id: string,
  status: MemberStatus = 'up',
  overrides: Partial<StateMember> = {},
): StateMember {
  return { id, birth: 1, address: addressOf(id), roles: [], status, upNumber: 0, ...overrides }
}

export function recordOf(id: string, birth = 1, overrides: Partial<MemberRecord> = {}): MemberRecord {
  const address = addressOf(id)
  return { id, birth, incarnation: 0, address, roles: [], meta: new Uint8Array(0), ...overrides }
}

export interface Scenario {
  /** `observer>subject` pairs. A trailing `!` marks the subject as terminated rather than unreachable. */
  readonly unreachable?: readonly string[]
  /** All members by default. */
  readonly seen?: readonly string[]
  readonly removals?: Readonly<Record<string, Removal>>
  readonly clock?: Readonly<Record<string, number>>
}

export function stateOf(members: readonly StateMember[], scenario: Scenario = {}): MeshState {
  const byId = new Map(members.map((one) => [one.id, one]))
  let reachability: readonly ReachabilityRecord[] = []
  for (const pair of scenario.unreachable ?? []) {
    const [observer, subject] = pair.replace('!', '').split('>') as [string, string]
    reachability = observe(reachability, observer, subject, pair.endsWith('!') ? 'terminated' : 'unreachable')
  }
  const clock = new Map<string, number>()
  for (const [id, counter] of Object.entries(scenario.clock ?? {})) {
    clock.set(generationKey(id, byId.get(id)?.birth ?? 1), counter)
  }
  return {
    ...EMPTY_STATE,
    members: byId,
    removals: new Map(Object.entries(scenario.removals ?? {})),
    reachability,
    version: clock,
    seen: SeenSet.of(byId, scenario.seen ?? byId.keys()),
  }
}
