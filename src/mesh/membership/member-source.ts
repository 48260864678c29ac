/**
 * Where a node's knowledge of the members comes from. A data node takes part in gossip. An edge node follows the member lists that
 * data nodes send it (src/node/edge/edge-node.ts).
 */
import { type Address, isDeadOrLeft } from '../../../gossip/index.ts'
import type { Config } from '../../config/index.ts'
import type { Discovery } from '../../redis/session/mesh-interface.ts'
import type { MeshMembers } from './members.ts'
import type { PeerStatus } from './peer-status.ts'

export interface MemberSource {
  /** What this node adds to a count of the members. */
  readonly selfCount: 0 | 1
  /** Seed addresses at which no node is known to be alive. */
  readonly silentSeeds: readonly Address[]
  /** What this node is waiting for while it has found no mesh. */
  readonly discovery: Discovery
  /** The members' `split-brain-strategy`, if this node knows it. */
  readonly splitBrainStrategy: string | undefined
  /** The peers that would declare this node failed if it stopped responding. */
  readonly watchingPeers: readonly PeerStatus[]
  start(seeds: readonly Address[]): void
  /** Whether this node has found its place in a mesh whose slots have these owners. */
  hasJoined(ownerIds: readonly string[]): boolean
  /** The process generation of a member, unless it is dead or gone. */
  liveGenerationOf(id: string): number | undefined
}

export interface GossipSourceDeps {
  readonly config: Config
  readonly members: MeshMembers
  isStandby(): boolean
}

export class GossipSource implements MemberSource {
  readonly selfCount = 1
  readonly #deps: GossipSourceDeps

  constructor(deps: GossipSourceDeps) {
    this.#deps = deps
  }

  get silentSeeds(): readonly Address[] {
    return this.#deps.members.membership.silentSeeds
  }

  get discovery(): Discovery {
    const { count, needsAllSeeds, seeds } = this.#deps.members.membership.awaited
    return { count, seeds, requiredSeeds: needsAllSeeds ? 'all' : 'majority' }
  }

  get splitBrainStrategy(): string {
    return this.#deps.config.text('split-brain-strategy')
  }

  get watchingPeers(): PeerStatus[] {
    return [...this.#deps.members.peerStatuses.all()].filter(({ isAlive }) => isAlive)
  }

  start(seeds: readonly Address[]): void {
    this.#deps.members.membership.start(seeds)
  }

  /** A restarted node may be a voter long before gossip admits it again. */
  hasJoined(ownerIds: readonly string[]): boolean {
    const { isStandby, members } = this.#deps
    return members.isUp || ownerIds.includes(members.membership.self.id) || isStandby()
  }

  liveGenerationOf(id: string): number | undefined {
    const member = this.#deps.members.membership.generation.swim.get(id)
    return member === undefined || isDeadOrLeft(member.liveness) ? undefined : member.record.generation
  }
}
