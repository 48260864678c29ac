/**
 * Decides to which data nodes an edge node links: those of a mesh that its seeds lead to (control/seed-check.ts). An edge node
 * belongs to no mesh, so it has no conflicts with other meshes, and demands nothing of them.
 */
import { type Address, NO_IDENTITY } from '../../../gossip/index.ts'
import type { MeshCheck, PeerIdentity, PeerMesh } from '../../transport/link-ports.ts'
import { mayJoin, type SeedCheck } from '../control/seed-check.ts'

export class EdgeMeshCheck implements MeshCheck {
  readonly #seedCheck: SeedCheck

  constructor(seedCheck: SeedCheck) {
    this.#seedCheck = seedCheck
  }

  describeTo(peer: PeerIdentity, dialedAddress?: Address): PeerMesh {
    if (dialedAddress !== undefined) this.#seedCheck.onDialAnswered(dialedAddress, peer)
    return { ...NO_IDENTITY, demand: 'none', summary: this.#seedCheck.summaryFor(peer) }
  }

  admits(peer: PeerIdentity, { meshId, summary }: PeerMesh): boolean {
    const seedCheck = this.#seedCheck
    const isAllowed = mayJoin(seedCheck.summaryFor(peer), summary)
    seedCheck.record(meshId, isAllowed ? 'allowed' : 'refused')
    return isAllowed || seedCheck.isAllowed(meshId)
  }
}
