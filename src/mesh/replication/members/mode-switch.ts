/**
 * Switches between single-primary and sharded mode.
 *
 * The mode is only another desired placement, which the primaries reach by splits and merges. So the epoch is an
 * ordinary mesh-wide setting, and no request waits for it. A node that has not heard of a switch yet stays correct, because it runs
 * a request across slots only if one shard has them all.
 */
import type { PlacementMode } from '../../../config/placement-mode.ts'
import type { MeshMembers } from '../../membership/members.ts'
import { FIRST_EPOCH, FIRST_SHARDED_EPOCH, isShardedEpoch } from '../../placement/epoch.ts'
import type { ShardMap } from '../shard-map.ts'

const PLACEMENT_EPOCH = 'placement-epoch'

export class ModeSwitch {
  epoch = FIRST_EPOCH
  readonly #members: MeshMembers
  readonly #shards: ShardMap

  constructor(members: MeshMembers, shards: ShardMap) {
    this.#members = members
    this.#shards = shards
  }

  /**
   * Switches to the other mode. This node must be serving all slots.
   *
   * A mesh is back in single-primary mode only when its last two shards have been merged. The other direction must not wait for
   * that: after a power loss, the disks may have a split but not the epoch that caused it, and a merge needs every voter.
   */
  begin(): void {
    const { agreement } = this.#members.membership.generation
    if (!isShardedEpoch(this.epoch) || this.#shards.sole !== undefined)
      agreement.set(PLACEMENT_EPOCH, String(this.epoch + 1))
  }

  /**
   * Called when the mesh-wide settings first become known, and when they change.
   * A node that gossip has removed has no settings, and keeps its epoch.
   */
  onSettings(bootstrapMode: PlacementMode | undefined): void {
    if (bootstrapMode === undefined) return
    const stored = Number(this.#members.setting(PLACEMENT_EPOCH)) >>> 0
    const first = bootstrapMode === 'sharded' ? FIRST_SHARDED_EPOCH : FIRST_EPOCH
    this.follow(stored > 0 ? stored : first)
  }

  follow(epoch: number): void {
    this.epoch = epoch
  }
}
