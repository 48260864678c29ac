/**
 * Tracks the data nodes that a sharded mesh with `placement auto` is expected to have, to distinguish a planned
 * scale-down from a failure.
 *
 * The member count is not enough: once a failed node is removed, it looks as if it had been drained. But a replacement
 * may be coming, and returning to single-primary mode would move the primaries twice. So the leader keeps a list:
 *
 *   a new node joins                 it is added, replacing one failed node if there is any
 *   a node leaves gracefully         it is removed
 *   a node fails or is forgotten     it stays in the list
 *
 * The list is a mesh setting, so it survives leader changes and, with persistence, a restart of all nodes.
 *
 * Example with replication factor 3: the list is A B C D E. E fails and D is drained: A B C E, so the mesh stays
 * sharded. F joins: A B C F. A is drained: B C F, so the mesh returns to single-primary mode.
 */
import type { MeshState } from '../../../gossip/index.ts'
import { weightOf } from './settings.ts'

export interface ExpectedNodes {
  /** Prefixes of node ids. */
  readonly ids: readonly string[]
  /** The last change in the length of the list was a planned departure. */
  readonly hasShrunk: boolean
}

/**
 * A setting is limited to 256 characters. The list matters only near the replication factor, so a large mesh truncates
 * it.
 */
const ID_LENGTH = 6
const IDS_MAX = 32

/** `epoch` advances with every placement mode switch, so each switch to sharded mode starts a new list. */
export function encodeExpectedNodes(epoch: number, { hasShrunk, ids }: ExpectedNodes): string {
  return `${epoch}:${hasShrunk ? 'shrunk' : 'grown'}:${ids.join(',')}`
}

/** Updates the list in `setting` from the current members. */
export function updateExpectedNodes(
  setting: string | undefined,
  epoch: number,
  state: MeshState,
): ExpectedNodes {
  const [storedEpoch, trend, list] = setting?.split(':') ?? []
  const former = storedEpoch === String(epoch) && list ? list.split(',') : []
  const present = [...state.members.values()]
    .filter(({ roles, status }) => status === 'up' && weightOf(roles) > 0)
    .map(({ id }) => id.slice(0, ID_LENGTH))
    .sort()
  // A diskless node leaves and rejoins when it restarts, which does not count as replacing a failed node.
  const joinedCount = present.filter((id) => !former.includes(id) && !hasLeftBefore(id, state)).length
  const failed = former.filter((id) => !present.includes(id) && !hasLeft(id, state)).slice(joinedCount)
  const ids = [...present, ...failed].slice(0, IDS_MAX)
  const hasShrunk = ids.length === former.length ? trend === 'shrunk' : ids.length < former.length
  return { ids, hasShrunk }
}

function hasLeft(prefix: string, state: MeshState): boolean {
  for (const { id, status } of state.members.values())
    if (id.startsWith(prefix)) return status === 'leaving' || status === 'exiting'
  return hasLeftBefore(prefix, state)
}

function hasLeftBefore(prefix: string, { removals }: MeshState): boolean {
  for (const [id, removal] of removals)
    if (id.startsWith(prefix)) return removal.hasLeft && removal.address !== ''
  return false
}
