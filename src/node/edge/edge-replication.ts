/** Replication on an edge node, which never becomes a member of a shard. It only follows the primaries' notices. */
import {
  MeshReplication,
  type ReplicationDeps,
  type ReplicationListeners,
} from '../../mesh/replication/mesh-replication.ts'

export class EdgeReplication extends MeshReplication {
  readonly #effects: ReplicationDeps['effects']

  constructor(deps: ReplicationDeps, listeners: ReplicationListeners) {
    super(deps, listeners)
    this.#effects = deps.effects
  }

  override attach(): void {
    super.attach()
    this.#effects.isOn = false
  }

  override get awaitedIds(): string[] {
    return []
  }

  // It sends no notices, and does not introduce itself as a member.

  override onDataLinkUp(): void {}

  override onLinkReplaced(): void {}

  protected override renewMember(): void {}

  // It has no shards to run, or to catch up with.

  protected override tickShards(): void {}

  protected override requestShardTick(): void {}

  protected override updateCaughtUp(): void {}
}
