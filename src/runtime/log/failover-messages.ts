/** Log lines and refusals about moving the primary role. */
import { formatList } from './operator-log.ts'

export const NOT_A_MEMBER = 'this node is not a member of the mesh: send the request to a data node'

export const FAILOVER_REFUSALS = {
  notAMember: NOT_A_MEMBER,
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

interface HistoryIds {
  readonly historyId: string
  readonly otherId: string
}

/** `namesWith` returns the nodes that are known to have a history. */
export function conflictingHistories(
  { historyId, otherId }: HistoryIds,
  namesWith: (id: string) => readonly string[],
): { text: string; advice: string } {
  if (historyId === otherId)
    return {
      text: 'Some nodes have shards that contradict each other, as after backups from different times were restored.',
      advice: 'Restart the nodes with the unwanted data with empty data directories.',
    }
  const describe = (id: string): string =>
    namesWith(id).length === 0 ? id : `${id} on ${formatList(namesWith(id))}`
  return {
    text: `There are two histories of the data: ${describe(historyId)}, and ${describe(otherId)}. Nodes were forgotten that still had writes, or an old disk was restored. A side that the other has gone on without serves nothing, but keeps its data.`,
    advice: `Choose the history to give up. Its nodes drop their keys, and copy those of the other: hypercache dissolve ${historyId}, or hypercache dissolve ${otherId}`,
  }
}

export const FIXED_RULE = 'Because of forget-after, one of them is discarded now.'

export const HISTORY_DISCARDED =
  'this node drops its keys, users and functions, and continues with the other history of the data: acknowledged writes may have been lost'

export const UNCONFIRMED_WRITES =
  'a primary has failed while clients were writing at level ONE, which does not wait for a replica: acknowledged writes may have been lost. Write at level QUORUM to prevent that'
