/**
 * Switches between single-primary and sharded mode.
 *
 * On the Raft core, the mode is only another desired placement, which the primaries reach by splits and merges. So the epoch is an
 * ordinary mesh-wide setting, and no request waits for it. A node that has not heard of a switch yet stays correct, because it runs
 * a request across slots only if one shard has them all.
 */
import type { PlacementMode } from '../config/placement-mode.ts'
import type { MeshMembers } from '../membership/members.ts'
import type { ModeSwitch } from '../membership/replication-core.ts'
import { type Epoch, FIRST_EPOCH, FIRST_SHARDED_EPOCH, phaseOf } from '../placement/epoch.ts'
import type { ShardMap } from './shard-map.ts'

const PLACEMENT_EPOCH = 'placement-epoch'
/** The odd epochs are those in which the legacy core is sealed. */
const EPOCHS_PER_SWITCH = 2

export class ShardModeSwitch implements ModeSwitch {
  epoch = FIRST_EPOCH
  readonly isSealed = false
  /** Copies move in the background, so all nodes can join the ring at once. */
  readonly growsRingInSteps = false
  readonly #members: MeshMembers
  readonly #shards: ShardMap

  constructor(members: MeshMembers, shards: ShardMap) {
    this.#members = members
    this.#shards = shards
  }

  /**
   * A mesh is back in single-primary mode only when its last two shards have been merged. The other direction must not wait for
   * that: after a power loss, the disks may have a split but not the epoch that caused it, and a merge needs every voter.
   */
  begin(): void {
    const { agreement } = this.#members.membership.generation
    if (phaseOf(this.epoch) === 'single-primary' || this.#shards.sole !== undefined)
      agreement.set(PLACEMENT_EPOCH, String(this.epoch.number + EPOCHS_PER_SWITCH))
  }

  /** A node that gossip has removed has no settings, and keeps its epoch. */
  onSettings(bootstrapMode: PlacementMode | undefined): void {
    if (bootstrapMode === undefined) return
    const stored = Number(this.#members.setting(PLACEMENT_EPOCH)) >>> 0
    const first = bootstrapMode === 'sharded' ? FIRST_SHARDED_EPOCH : FIRST_EPOCH
    this.follow(stored > 0 && stored % EPOCHS_PER_SWITCH === 0 ? { number: stored, term: stored } : first)
  }

  follow(epoch: Epoch): void {
    this.epoch = epoch
  }
}
