/**
 * Majority arithmetic.
 */
import type { Member } from './member.ts'

export function majorityOf(count: number): number {
  return Math.floor(count / 2) + 1
}

export function hasMajority(voters: readonly Member[], isCounted: (voter: Member) => boolean): boolean {
  let count = 0
  for (const voter of voters) if (isCounted(voter)) count++
  return count >= majorityOf(voters.length)
}

/** The highest value that a majority of the voters has reached. */
export function reachedByMajority(voters: readonly Member[], reachedBy: (voter: Member) => number): number {
  let highest = 0
  for (const candidate of voters) {
    const value = reachedBy(candidate)
    if (value > highest && hasMajority(voters, (voter) => reachedBy(voter) >= value)) highest = value
  }
  return highest
}
