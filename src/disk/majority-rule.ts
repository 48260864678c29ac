/**
 * The majority rule: decides whether the disks that are present hold every committed write, so that the mesh can resume
 * without the others. docs/internals/disk-majority.md has the full safety argument.
 *
 * PROBLEM. A majority of the owners that one disk lists proves nothing, because the mesh may have moved on to other
 * owners since. Membership is gossiped rather than logged, so there is no single last configuration to look up.
 *
 * RULES.
 *   1. A node records a configuration before it recovers a slot under it, and before it answers another owner that is
 *      trying to (owner-history.ts). Recovery needs a reply from every majority of the previous owners. So in any
 *      majority of a configuration's owners, some disk names its successor, if there is one.
 *   2. A configuration becomes a CHECKPOINT once all its owners have durably recovered their slots. Older ones are then
 *      dropped (history-checkpoints.ts).
 *   3. A disk is INTACT if it has a history, which requires `appendfsync always`, and no history names a generation of
 *      its node that the disk does not know.
 *   4. Starting from any checkpoint, the intact disks must be a majority of each slot's owners. The same must hold for
 *      every configuration that these disks name, and so on. The disks visited are the WITNESSES.
 *   5. Recovery does not wait for a node that leaves, so rule 1 does not cover its disk. Instead, the node syncs its
 *      DEPARTURE before announcing it. If all intact owners of a slot were leaving, one of them must name a successor
 *      that contains none of them.
 *
 * By 1 and 5, the search reaches every configuration that has committed a write since the checkpoint. By 3 and 4, a
 * witness has that write. The missing nodes cannot resume separately, because they would need one of the witnesses.
 *
 * EXAMPLE. A, B and C are the owners. A fails and is replaced by D. Then B fails and is replaced by E. The checkpoints
 * are A: ABC; B: BCD; C, D and E: CDE. After a power loss:
 *   - A and B are a majority of ABC, but B names BCD, where it is alone. They wait.
 *   - C starts. B and C are a majority of BCD, but C names CDE. They wait.
 *   - D starts. C and D are a majority of CDE and name nothing else. The mesh resumes without E.
 */
import { type Configuration, hasMajorities, type Owner } from './owner-configuration.ts'
import { coversGeneration, type History } from './owner-history.ts'

/** By node id. */
type Histories = ReadonlyMap<string, History>

/**
 * Returns the ids of nodes that together hold every committed write, or undefined if that cannot be proven from the
 * histories of the nodes that are present.
 */
export function findWitnesses(present: ReadonlyMap<string, History | null>): string[] | undefined {
  const intact = intactHistories(present)
  const checkpoints = new Map<number, Configuration>()
  for (const { checkpoint } of intact.values())
    if (checkpoint !== null) checkpoints.set(checkpoint.configuration.hash, checkpoint.configuration)
  for (const checkpoint of checkpoints.values()) {
    const witnesses = searchFrom(checkpoint, intact)
    if (witnesses !== undefined) return witnesses
  }
  return undefined
}

function intactHistories(present: ReadonlyMap<string, History | null>): Histories {
  const intact = new Map<string, History>()
  for (const [id, history] of present) if (history !== null) intact.set(id, history)
  const records = [...intact.values()].flatMap(({ checkpoint, entries }) => [checkpoint, ...entries])
  for (const { generation, id } of records.flatMap((record) => record?.configuration.owners ?? [])) {
    const history = intact.get(id)
    if (history !== undefined && !coversGeneration(history, generation)) intact.delete(id)
  }
  return intact
}

function searchFrom(checkpoint: Configuration, intact: Histories): string[] | undefined {
  const witnesses = new Set<string>()
  // The loop also visits the configurations that are added while it runs.
  const required = new Map([[checkpoint.hash, checkpoint]])
  for (const configuration of required.values()) {
    if (!hasMajorities(configuration, (id) => intact.has(id))) return undefined
    if (mayHaveUnknownSuccessor(configuration, intact)) return undefined
    for (const { generation, id } of configuration.owners) {
      const history = intact.get(id)
      if (history === undefined) continue
      witnesses.add(id)
      for (const next of possibleSuccessors(history, generation, intact)) required.set(next.hash, next)
    }
  }
  return [...witnesses]
}

/** Rule 5. */
function mayHaveUnknownSuccessor({ copies, ownerSets, owners }: Configuration, intact: Histories): boolean {
  const isMissing = ({ id }: Owner): boolean => !intact.has(id)
  const wasLeaving = ({ generation, id }: Owner): boolean =>
    generation <= (intact.get(id)?.departure?.generation ?? -1)
  const sets = ownerSets?.map((set) => owners.filter((_, index) => set.includes(index))) ?? [owners]
  return sets.some((set) => {
    const leavingIds = set.filter(wasLeaving).map(({ id }) => id)
    if (leavingIds.length + set.filter(isMissing).length < copies) return false
    const namesSuccessor = (id: string): boolean =>
      intact.get(id)!.departure!.successorIds?.every((other) => !leavingIds.includes(other)) === true
    return !leavingIds.some(namesSuccessor)
  })
}

/**
 * The configurations in a history that may have been used since the node's generation `sinceGeneration` began. Skipping
 * earlier generations keeps a node that has just returned from a long absence from naming owners that are long gone.
 */
function possibleSuccessors(history: History, sinceGeneration: number, intact: Histories): Configuration[] {
  const { checkpoint, entries } = history
  const used = entries.filter(
    ({ configuration, isUsed, queriedBy }) =>
      isUsed || queriedBy.some((id) => mayHaveUsed(id, configuration, intact)),
  )
  return [...(checkpoint === null ? [] : [checkpoint]), ...used]
    .filter(({ generation }) => generation >= sinceGeneration)
    .map(({ configuration }) => configuration)
}

/**
 * While members fail and restart, gossip passes through configurations in which no recovery can succeed. Requiring
 * their majorities would block the mesh needlessly, so the history of an intact owner may show that its attempt failed.
 */
function mayHaveUsed(id: string, { hash }: Configuration, intact: Histories): boolean {
  const entries = intact.get(id)?.entries.filter(({ configuration }) => configuration.hash === hash) ?? []
  // Without an entry, a checkpoint may have replaced it.
  return entries.length === 0 || entries.some(({ isUsed }) => isUsed)
}
