/**
 * Predicts what the loss of each host, zone or data center would do to a healthy mesh.
 *
 * Spreading the copies is not enough, because split-brain strategies count nodes. With 16, 4 and 4 nodes on three hosts,
 * every slot keeps its quorum when the first host fails, but `keep-majority` then downs the eight survivors. The
 * prediction therefore runs the configured strategy itself. Voters keep serving under the default
 * strategy (`MeshReplication.isDowned`).
 */
import { downedAfterCrash, type SplitBrainSettings, type StateMember } from '../../../gossip/index.ts'
import { locationsOf, type MemberLocation } from '../../mesh/membership/locations.ts'
import type { Placement } from '../../mesh/placement/placement.ts'
import type { Configuration } from '../../raft/descriptor.ts'
import { majorityOf } from '../../raft/majority.ts'
import { nodeOf } from '../../raft/member.ts'
import { hasQuorum } from '../../raft/quorum.ts'
import { DOMAIN_KINDS, type FailureDomain } from '../../redis/session/mesh-interface.ts'

/** Members without a zone or data center may all be in the same one, so they count as one domain. */
const UNNAMED = '(unnamed)'

const NAME_OF: Readonly<Record<FailureDomain['kind'], (location: MemberLocation) => string>> = {
  // Nodes on one host fail together, even if their roles name different zones.
  host: ({ host }) => host,
  zone: ({ dc, zone }) => (dc === '' ? '' : `${dc}/`) + (zone || UNNAMED),
  'data center': ({ dc }) => dc || UNNAMED,
}

/** Lists zones and data centers only if some member names one. */
export function failureDomainsOf(
  members: readonly StateMember[],
  placement: Placement,
  configurations: readonly Configuration[],
  splitBrain: SplitBrainSettings,
): FailureDomain[] {
  const doDownedNodesServe = splitBrain.strategy === 'keep-majority'
  const locations = locationsOf(members)
  return DOMAIN_KINDS.flatMap((kind) => {
    const names = locations.map(NAME_OF[kind])
    if (names.every((name) => name.endsWith(UNNAMED))) return []
    return [...new Set(names)].sort().map((name) => {
      const crashed = new Set(members.filter((_, at) => names[at] === name).map(({ id }) => id))
      const downed = doDownedNodesServe ? new Set<string>() : downedAfterCrash(members, crashed, splitBrain)
      const isDispensableNow = configurations.every(
        (configuration) =>
          configuration.isCommitted && hasQuorum(configuration, (voter) => !crashed.has(nodeOf(voter))),
      )
      return { kind, name, outageCause: outageCauseOf(placement, crashed, downed), isDispensableNow }
    })
  })
}

function outageCauseOf(
  placement: Placement,
  crashed: ReadonlySet<string>,
  downed: ReadonlySet<string>,
): FailureDomain['outageCause'] {
  if (losesQuorum(placement, crashed)) return 'quorum'
  const stopped = new Set([...crashed, ...downed])
  return losesQuorum(placement, stopped) ? 'split-brain' : undefined
}

/** Whether some slot has no quorum without these nodes. */
function losesQuorum({ copies, members, owners }: Placement, lostIds: ReadonlySet<string>): boolean {
  const spareCount = copies - majorityOf(copies)
  if (lostIds.size <= spareCount) return false
  const isLost = Uint8Array.from(members, (id) => Number(lostIds.has(id)))
  for (let start = 0; start < owners.length; start += copies) {
    let lostCount = 0
    for (let at = start; at < start + copies; at++) lostCount += isLost[owners[at]!]!
    if (lostCount > spareCount) return true
  }
  return false
}
