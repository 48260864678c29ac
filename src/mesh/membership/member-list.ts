/**
 * The member list that data nodes send to edge nodes, and the choice between conflicting lists. A list is only a
 * routing hint. A wrong one adds latency but cannot break consistency, because each primary checks its own role.
 */
import {
  areFields,
  isAddress,
  isCount,
  isFlag,
  isId,
  isName,
  isRoles,
  isU32,
  type MemberRecord,
  STATUSES,
  type StateMember,
} from '../../../gossip/index.ts'

export interface ListedMember extends StateMember, MemberRecord {
  /** Whether the sender considers the member reachable and able to accept replicated data (peer-status.ts). */
  readonly mayHold: boolean
  readonly mayBePrimary: boolean
  /** The member owns no slots (excluded-nodes.ts). */
  readonly isExcluded: boolean
}

export interface PlacementRules {
  readonly replicationFactor: number
  readonly epoch: number
  readonly placementMode: string
  /** The preferred primary, or empty if there is none. */
  readonly preferredId: string
}

export interface MemberList extends PlacementRules {
  /** Empty if the sender is not in a mesh. */
  readonly members: ReadonlyMap<string, ListedMember>
  /** A comparison key that is equal for lists that yield the same primaries. */
  readonly routing: string
  /** Members that may be primaries. */
  readonly servingCount: number
}

const CHECKS = {
  id: isId,
  generation: isCount,
  incarnation: isCount,
  address: isAddress,
  roles: isRoles,
  status: (value: unknown) => STATUSES.some((status) => status === value),
  upNumber: isU32,
  meta: (value: unknown) => value === '' || isName(1024)(value),
  mayHold: isFlag,
  mayBePrimary: isFlag,
  isExcluded: isFlag,
} satisfies Record<keyof ListedMember, unknown>

/** Encodes as JSON, so that later releases can add fields. */
export function encodeMembers(members: readonly ListedMember[]): Buffer {
  const plain = members.map((member) => ({ ...member, meta: Buffer.from(member.meta).toString('base64') }))
  return Buffer.from(JSON.stringify(plain))
}

/** Returns undefined if the list is malformed. */
export function decodeMemberList(rules: PlacementRules, body: Buffer): MemberList | undefined {
  let plain: unknown
  try {
    plain = JSON.parse(body.toString())
  } catch {
    return undefined
  }
  if (rules.replicationFactor < 1 || !Array.isArray(plain) || !plain.every(isMember)) return undefined
  const members: ListedMember[] = plain.map((encoded) => ({
    ...encoded,
    meta: Buffer.from(encoded.meta, 'base64'),
  }))
  const owners = members.filter(({ isExcluded, status }) => status === 'up' && !isExcluded)
  return {
    ...rules,
    members: new Map(members.map((member) => [member.id, member])),
    routing: String([
      ...Object.values(rules),
      ...owners.map(({ id, mayBePrimary }) => `${id} ${mayBePrimary}`).sort(),
    ]),
    servingCount: owners.filter(({ mayBePrimary }) => mayBePrimary).length,
  }
}

function isMember(value: Record<string, unknown> | null): boolean {
  const values = Object.keys(CHECKS).map((name) => value?.[name])
  return areFields(Object.values(CHECKS), values)
}

/**
 * Picks the list that most senders agree on, which in a partition is the larger side's. Ties go to the first list with
 * the most serving members.
 */
export function bestOf(lists: Iterable<MemberList>): MemberList | undefined {
  const usable = [...lists].filter(({ members }) => members.size > 0)
  const votes = new Map<string, number>()
  for (const { routing } of usable) votes.set(routing, (votes.get(routing) ?? 0) + 1)
  return usable.sort(
    (a, b) => votes.get(b.routing)! - votes.get(a.routing)! || b.servingCount - a.servingCount,
  )[0]
}
