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

/** Scratch space for `reachedByMajority`, which runs for every ack. */
const descending: number[] = []

/** The highest value that a majority of the voters has reached. `reachedBy` must not call this function. */
export function reachedByMajority<Voter>(
  voters: readonly Voter[],
  reachedBy: (voter: Voter) => number,
): number {
  if (voters.length === 0) return Number.NEGATIVE_INFINITY
  // An insertion sort, because `sort` allocates.
  for (let count = 0; count < voters.length; count++) {
    const value = reachedBy(voters[count]!)
    let at = count
    for (; at > 0 && descending[at - 1]! < value; at--) descending[at] = descending[at - 1]!
    descending[at] = value
  }
  return descending[majorityOf(voters.length) - 1]!
}
