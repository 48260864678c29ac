/**
 * The data nodes that a spread mesh with `placement auto` is expected to have. They tell a planned scale-down from a failure.
 *
 * The number of members cannot: after a failed node is removed, the mesh looks as if that node had been drained. But its replacement
 * may be on its way, and returning to `together` would move the primaries twice. So the leader keeps a list:
 *
 *   a new node joins                    it is added, and takes the place of one failed node, if there is one
 *   a node leaves in good order         it is removed
 *   a node fails, or is forgotten       it stays in the list
 *
 * The list is a setting of the mesh, so it survives changes of leader, and with persistence a restart of all nodes.
 *
 * Example, with three copies: the list is A B C D E. E fails, and D is drained: A B C E, so the mesh stays spread. F joins: A B C F.
 * A is drained: B C F, so the mesh returns to `together`.
 */
import type { MeshState } from '../../gossip/index.ts'
import { weightOf } from './settings.ts'

export interface ExpectedNodes {
  /** Prefixes of node ids. */
  readonly ids: readonly string[]
  /** The last change in the length of the list was a planned departure. */
  readonly hasShrunk: boolean
}

/** A setting has at most 256 characters. The list matters only near the replication factor, so a large mesh keeps a part of it. */
const ID_LENGTH = 6
const IDS_MAX = 32

/** The list belongs to one placement epoch, so a mesh that spreads again starts a new one. */
export function encodeExpectedNodes(epoch: number, { hasShrunk, ids }: ExpectedNodes): string {
  return `${epoch}:${hasShrunk ? 'shrunk' : 'grown'}:${ids.join(',')}`
}

/** Applies the present members to the list in `setting`. */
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
  // A node without a disk leaves and joins when it restarts. That replaces no failed node.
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
