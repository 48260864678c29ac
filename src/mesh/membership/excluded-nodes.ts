/**
 * The mesh-wide setting that lists the members that own no slots because their disks have stalled
 * (disk/disk-failover.ts).
 *
 * Each node adds and removes its own entry. Concurrent changes overwrite each other, so a node repeats its change until
 * the setting agrees. An entry names a process, not a node: a restart or a removal ends the exclusion.
 */
import type { StateMember } from '../../../gossip/index.ts'
import { fingerprintOf } from '../../store/xxhash.ts'

export const EXCLUDED_NODES = 'excluded-nodes'

/** A setting holds 256 bytes. Further nodes remain owners. */
export const EXCLUDED_NODES_MAX = 20

/** A setting cannot be empty. */
const NONE = '-'

type Process = Pick<StateMember, 'generation' | 'id'>

function entryOf({ generation, id }: Process): string {
  return fingerprintOf(Buffer.from(`${id},${generation}`)).toString(36)
}

export function isProcessExcluded(setting: string | undefined, member: Process): boolean {
  return setting !== undefined && setting !== NONE && setting.split(',').includes(entryOf(member))
}

/** Returns undefined if there are too many. */
export function encodeExcludedNodes(members: readonly Process[]): string | undefined {
  if (members.length > EXCLUDED_NODES_MAX) return undefined
  return members.map(entryOf).join() || NONE
}
