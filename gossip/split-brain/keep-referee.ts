/**
 * keep-referee [Rule]: the side that reaches one named member survives.
 *
 * An address belongs to one member, so only one side has the referee; without it no side survives. The referee's side also
 * goes down if it is too small. Akka.NET has this strategy and Pekko has not. Under Pekko's rules members are counted as in
 * Pekko, so a referee that is still joining does not count.
 */
import type { AtomrSides } from './atomr-sides.ts'
import type { Outcome } from './decision.ts'
import { hasIndirectlyConnected } from './indirect.ts'
import { downAll, downIndirectlyConnected, downReachable, downSelf, downUnreachable } from './outcomes.ts'
import { AS_KNOWN, isCounted, type Partition, tally } from './partition.ts'
import type { SplitBrainSettings } from './settings.ts'

export function keepReferee(partition: Partition, settings: SplitBrainSettings): Outcome {
  if (hasIndirectlyConnected(partition)) return downIndirectlyConnected()
  const { referee, downAllIfLessThan } = settings
  const { here, there } = tally(partition, AS_KNOWN)
  if (here + there === 0) return downAll('no member counts for the decision')
  const isHere = partition.members.some(
    (member) =>
      member.address === referee &&
      isCounted(member, undefined, AS_KNOWN) &&
      !partition.unreachable.has(member.id),
  )
  if (!isHere) return downReachable(`the referee ${referee} is not reachable`)
  if (here < downAllIfLessThan) return downAll(tooFew(here, downAllIfLessThan))
  return downUnreachable(`the referee ${referee} is on this side`)
}

export function keepRefereeAtomr(sides: AtomrSides, settings: SplitBrainSettings): Outcome {
  const { referee, downAllIfLessThan } = settings
  if (!sides.reachable.some((member) => member.address === referee)) {
    return downSelf(`the referee ${referee} is not reachable`)
  }
  const here = sides.reachable.length
  if (here < downAllIfLessThan) return downAll(tooFew(here, downAllIfLessThan))
  return downUnreachable(`the referee ${referee} is on this side`)
}

function tooFew(here: number, needed: number): string {
  return `the referee is on this side, but with only ${here} of the ${needed} members it needs`
}
