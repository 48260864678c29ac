/** Majority arithmetic for quorums of owners and of members. */

/** The smallest number that is more than half of `total`. */
export function majorityOf(total: number): number {
  return (total >> 1) + 1
}

/** How many of its peers a node needs to form a majority together with them. */
export function peersForMajority(peerCount: number): number {
  return majorityOf(peerCount + 1) - 1
}

/** How many of the voters that count can be lost without losing the majority. Negative if they are not a majority. */
export function majorityMargin<Voter>(voters: readonly Voter[], counts: (voter: Voter) => boolean): number {
  let count = 0
  for (const voter of voters) if (counts(voter)) count++
  return count - majorityOf(voters.length)
}

export function hasMajority<Voter>(voters: readonly Voter[], counts: (voter: Voter) => boolean): boolean {
  return majorityMargin(voters, counts) >= 0
}

/** The highest value that a majority of the voters has reached. */
export function reachedByMajority<Voter>(
  voters: readonly Voter[],
  reachedBy: (voter: Voter) => number,
): number {
  let highest = Number.NEGATIVE_INFINITY
  for (const candidate of voters) {
    const value = reachedBy(candidate)
    if (value > highest && hasMajority(voters, (voter) => reachedBy(voter) >= value)) highest = value
  }
  return highest
}
