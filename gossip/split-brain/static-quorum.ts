/**
 * static-quorum [Rule]: a side with at least a fixed number of members survives.
 *
 * Two sides cannot both reach the quorum while the mesh has at most 2 x quorum - 1 members. Pekko checks this and downs the
 * whole mesh if there are more. atomr does not check it, and counts every member that is not down.
 */
import type { AtomrSides } from './atomr-sides.ts'
import type { Outcome } from './decision.ts'
import { hasIndirectlyConnected } from './indirect.ts'
import { downAll, downIndirectlyConnected, downReachable, downSelf, downUnreachable } from './outcomes.ts'
import { AS_KNOWN, type Partition, tally } from './partition.ts'
import type { SplitBrainSettings } from './settings.ts'

export function staticQuorum(partition: Partition, settings: SplitBrainSettings): Outcome {
  const { quorumSize } = settings
  const { here, there } = tally(partition, AS_KNOWN)
  const countMax = quorumSize * 2 - 1
  if (here + there > countMax) {
    return downAll(`${here + there} members are more than ${countMax}: two sides could have a quorum`)
  }
  if (hasIndirectlyConnected(partition)) return downIndirectlyConnected()
  return here >= quorumSize
    ? downUnreachable(`${here} reachable members reach the quorum of ${quorumSize}`)
    : downReachable(`${here} reachable members are below the quorum of ${quorumSize}`)
}

export function staticQuorumAtomr(sides: AtomrSides, settings: SplitBrainSettings): Outcome {
  const { quorumSize } = settings
  const here = sides.reachable.length
  return here >= quorumSize
    ? downUnreachable(`${here} reachable members reach the quorum of ${quorumSize}`)
    : downSelf(`${here} reachable members are below the quorum of ${quorumSize}`)
}
