/** Log lines and refusals about moving the primary role. */

export const FAILOVER_REFUSALS = {
  notAMember: 'this node is not a member of the mesh: send the request to a data node',
  sharded:
    'the mesh is sharded, so it has no single primary to move: run hypercache placement single-primary first',
  noReplica: 'no other owner is ready to become the primary: see hypercache status',
  inProgress: 'another failover is in progress: try again when it has finished',
  unknown: (name: string) => `${name} is not a member of the mesh: see hypercache status`,
  standby: (name: string, owners: readonly string[]) =>
    `${name} is a standby and has no copy of the data: choose one of ${owners.join(', ')}`,
  notReady: (name: string) => `${name} is unreachable or not ready: see hypercache status`,
  behind: (name: string) =>
    `${name} is still receiving writes that it missed: try again later, or force the failover`,
  timeoutTooShort: (name: string, ms: number) =>
    `${name} could not take over within ${ms} ms, so the primary is unchanged: try again with a longer timeout`,
  noQuorum: (name: string) => `${name} cannot reach a quorum of the owners: run hypercache doctor`,
  superseded: (name: string) =>
    `another failover or a failure has interrupted the move to ${name}: see hypercache status`,
  timedOut: (name: string) =>
    `${name} has not confirmed the failover in time, but may still become the primary: see hypercache status`,
}

const CAUSES = {
  manual: 'an operator requested a failover',
  slow: 'the former primary was much slower or farther from a quorum',
  stalled: 'the former primary could not commit writes',
  unstable: 'the former primary has failed twice in ten minutes',
}

export function newPreferredPrimary(name: string, reason: keyof typeof CAUSES): string {
  return `${name} is now the preferred primary, because ${CAUSES[reason]}.`
}

interface Comparison {
  readonly reason: 'slow' | 'stalled'
  readonly primaryMs: number
  readonly ownMs: number
}

/** The result of an automatic failover, at the node that attempted it. */
export function takingOver(
  primary: string,
  { ownMs, primaryMs, reason }: Comparison,
  refusal?: string,
): string {
  if (refusal !== undefined) return `this node could not replace the ${reason} primary ${primary}: ${refusal}`
  const cause =
    reason === 'stalled'
      ? 'could not commit writes. Check its log'
      : `needed ${primaryMs} ms for a commit, against ${ownMs} ms here. Check its network, CPU limit and disk`
  return `this node has taken over from ${primary}, which ${cause}.`
}

export function forcedElection(winner: string): string {
  return `most copies of the data are gone, so the mesh continues from the best remaining one, on ${winner}: acknowledged writes may have been lost`
}

export function conflictingHistory(peer: string): string {
  return `${peer} has a different history of the data than this node, so they cannot replicate to each other. One of them may have been restored from a backup, or kept running after it was forgotten. Restart the node with the unwanted history with an empty data directory`
}

export const UNCONFIRMED_WRITES =
  'a primary has failed while clients were writing at level ONE, which does not wait for a replica: acknowledged writes may have been lost. Write at level QUORUM to prevent that'
