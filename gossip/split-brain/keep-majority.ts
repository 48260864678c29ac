/**
 * keep-majority [Rule]: the side with more members survives.
 *
 * Both sides know the same members, so at most one side counts more reachable than unreachable ones. In a tie Pekko keeps
 * the side with the lowest address. It trusts its own majority only if it would still be one after a last act of the leader
 * that only the other side knows. With atomr a tie downs the whole mesh.
 */
import { type AtomrSides, countUp } from './atomr-sides.ts'
import type { Outcome } from './decision.ts'
import { hasIndirectlyConnected } from './indirect.ts'
import { downAll, downIndirectlyConnected, downReachable, downSelf, downUnreachable } from './outcomes.ts'
import {
  AFTER_ACT,
  AS_KNOWN,
  type Assumption,
  AT_LEAST,
  AT_MOST,
  compareByAddress,
  firstMember,
  type Partition,
  type Tally,
  tally,
} from './partition.ts'

export function keepMajority(partition: Partition): Outcome {
  if (hasIndirectlyConnected(partition)) return downIndirectlyConnected()
  const counts = tally(partition, AS_KNOWN)
  if (counts.here + counts.there === 0) return downAll('no member counts for the decision')
  const known = majority(partition, counts, AS_KNOWN, AS_KNOWN)
  if (known.action !== 'down-unreachable') return known
  // The other side may know a later act of the leader. So count again: the fewest possible members here against the most
  // possible there. In a tie, joining members there count too: the one with the lowest address may be up by now and win the
  // tie. (Pekko leaves them out. With a role that the leader does not have, two sides could then survive.)
  const worstCase = majority(partition, tally(partition, AT_LEAST, AT_MOST), AT_LEAST, AFTER_ACT)
  if (worstCase.action === 'down-unreachable') return known
  return downAll(`${known.reason}, but if members join or leave on the other side now, ${worstCase.reason}`)
}

/** A tie is decided by the lowest address among the members counted. */
function majority(
  partition: Partition,
  { here, there }: Tally,
  assumedHere: Assumption,
  assumedThere: Assumption,
): Outcome {
  const count = `${here} reachable against ${there}`
  if (here > there) return downUnreachable(`the majority is on this side: ${count}`)
  if (here < there) return downReachable(`the majority is on the other side: ${count}`)
  const lowest = firstMember(partition, compareByAddress, assumedHere, assumedThere)
  if (lowest === undefined) return downReachable('no member is left that counts')
  return partition.unreachable.has(lowest.id)
    ? downReachable(`a tie, and ${lowest.address}, the lowest address, is on the other side: ${count}`)
    : downUnreachable(`a tie, and ${lowest.address}, the lowest address, is on this side: ${count}`)
}

export function keepMajorityAtomr(sides: AtomrSides): Outcome {
  const here = countUp(sides.reachable)
  const there = countUp(sides.unreachable)
  const count = `${here} up and reachable against ${there}`
  if (here > there) return downUnreachable(`the majority is on this side: ${count}`)
  if (here < there) return downSelf(`the majority is on the other side: ${count}`)
  return downAll(`a tie: ${count}`)
}
