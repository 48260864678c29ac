/**
 * Decides which voters of a configuration are enough to elect a primary, commit an entry or confirm a read.
 *
 * That is a majority of them, except while one voter replaces another. The configuration is then *joint*, and a quorum is a
 * majority of the old voters that is also a majority of the new ones (the Raft paper, section 6).
 *
 * EXAMPLE. D replaces C among A B C. The quorums are A B, A C D and B C D. Unlike with three of four, C and D may fail together.
 */

import type { Configuration } from './descriptor.ts'
import { hasMajority, reachedByMajority } from './majority.ts'
import { type Member, without } from './member.ts'

type Voters = Pick<Configuration, 'replacement' | 'voters'>

export function hasQuorum({ replacement, voters }: Voters, counts: (voter: Member) => boolean): boolean {
  if (replacement === null) return hasMajority(voters, counts)
  const hasOldMajority = hasMajority(without(voters, replacement.incoming), counts)
  const hasNewMajority = hasMajority(without(voters, replacement.outgoing), counts)
  return hasOldMajority && hasNewMajority
}

/** The highest value that a quorum has reached. */
export function reachedByQuorum(
  { replacement, voters }: Voters,
  reachedBy: (voter: Member) => number,
): number {
  if (replacement === null) return reachedByMajority(voters, reachedBy)
  return Math.min(
    reachedByMajority(without(voters, replacement.incoming), reachedBy),
    reachedByMajority(without(voters, replacement.outgoing), reachedBy),
  )
}
