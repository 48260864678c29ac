/*
 * Describes shards for tests of `SlotRoles` and of the code that reads it.
 */
import { ELSEWHERE, NO_PRIMARY, type ShardRole } from '../../src/mesh/replication/roles/slot-roles.ts'
import { SlotSet } from '../../src/raft/slot-set.ts'

/** A healthy shard with the slots from `start` up to `end`. Unless `state` names a role, another node is its primary. */
export function shardRole(
  start: number,
  end: number,
  primaryId: string | undefined,
  state: Partial<ShardRole> = {},
): ShardRole {
  return {
    id: `shard-${start}`,
    slots: SlotSet.of({ start, end }),
    primaryId,
    role: primaryId === undefined ? NO_PRIMARY : ELSEWHERE,
    isQuorumLost: false,
    isWritePaused: false,
    lacksWriteQuorum: false,
    lacksVoter: false,
    ...state,
  }
}
