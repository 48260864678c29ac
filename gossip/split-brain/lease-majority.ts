/**
 * lease-majority [Rule]: the side that gets the lease survives, and the smaller side requests it later.
 *
 * A register outside the mesh decides, so one side survives even if the mesh splits into halves or thirds. The delay lets
 * the larger side win if it can reach the register. A side whose request is denied downs itself instead. atomr uses the
 * lease only to break a tie: it never keeps a minority alive.
 */
import type { AtomrSides } from './atomr-sides.ts'
import type { Outcome } from './decision.ts'
import { hasIndirectlyConnected } from './indirect.ts'
import { keepMajorityAtomr } from './keep-majority.ts'
import { downIndirectlyConnected, downUnreachable } from './outcomes.ts'
import { AS_KNOWN, compareByAddress, firstMember, type Partition, tally } from './partition.ts'
import type { SplitBrainSettings } from './settings.ts'

export function leaseMajority(partition: Partition, settings: SplitBrainSettings): Outcome {
  if (hasIndirectlyConnected(partition)) {
    const lease = { delayMs: 0, whenDenied: 'down-reachable-and-indirectly-connected' } as const
    return { ...downIndirectlyConnected(), lease }
  }
  const { here, there } = tally(partition, AS_KNOWN)
  const isSmaller = isMinority(partition, here, there)
  const delayMs = isSmaller ? settings.minorityDelayMs : 0
  const part = isSmaller ? 'this side is the smaller one' : 'this side is not the smaller one'
  const outcome = downUnreachable(`${part}: ${here} reachable against ${there}`)
  return { ...outcome, lease: { delayMs, whenDenied: 'down-reachable' } }
}

/** Without any counted member no side is the minority. */
function isMinority(partition: Partition, here: number, there: number): boolean {
  if (here !== there) return there > here
  const lowest = firstMember(partition, compareByAddress, AS_KNOWN)
  return lowest !== undefined && partition.unreachable.has(lowest.id)
}

export function leaseMajorityAtomr(sides: AtomrSides, settings: SplitBrainSettings): Outcome {
  const majority = keepMajorityAtomr(sides)
  if (majority.action !== 'down-all' || settings.isLeaseAcquired === false) return majority
  if (settings.isLeaseAcquired) return downUnreachable(`${majority.reason}, and this side has the lease`)
  return { ...downUnreachable(majority.reason), lease: { delayMs: 0, whenDenied: 'down-all' } }
}
