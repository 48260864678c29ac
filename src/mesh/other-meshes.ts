/**
 * Handles contact with another mesh that has the same name and secret but a different id (gossip/mesh-identity.ts).
 *
 * Two meshes never establish a link, but the handshake reveals each to the other. If both have data, they remain
 * separate until an operator dissolves one. Meanwhile clients would get different replies from different nodes. A node
 * therefore stops serving if the other mesh is older and lists it as a member, which means that it restarted while
 * partitioned.
 *
 * To stop a node, the older mesh needs either a quorum or a disk that lists the node. In the latter case it has data to
 * recover even if only one of its nodes is running. However, a disk alone cannot stop a mesh that the disk's node has
 * been a member of: that node was merely started with a stale data directory.
 */
import { type Address, type MeshIdentity, meshIdText, NO_IDENTITY, NO_MESH_ID } from '../../gossip/index.ts'
import type { Holder } from '../disk/roll.ts'
import { OTHER_MESH } from '../routing/forwarding/refusals.ts'
import type { OtherMesh } from '../session/mesh-interface.ts'
import type { MeshCheck, PeerIdentity, PeerMesh } from '../transport/link-ports.ts'
import type { MeshEventLog } from './event-log.ts'
import { twoMeshes } from './management/verdict.ts'
import type { MeshParts } from './parts.ts'

export interface OtherMeshesParts extends MeshParts {
  readonly eventLog: MeshEventLog
  readonly readiness: { readonly hasQuorum: boolean }
  readonly disk: { readonly holders: readonly Holder[] } | undefined
  soon(run: () => void): void
  /** Tells the other members to dissolve this mesh too. */
  onDissolving(meshId: string): void
}

type NodeName = Pick<Holder, 'address' | 'id'>

interface Stranger extends PeerMesh {
  readonly address: Address
  readonly heardMs: number
}

/** How long a foreign node is remembered. Members try to contact a missing node every two seconds. */
const REMEMBERED_MS = 30_000
export const STRANGERS_MAX = 64
/** Gives the other members time to receive the dissolve request before their links are closed. */
const DISSOLVING_MS = 1000

export class OtherMeshes implements MeshCheck {
  readonly #parts: OtherMeshesParts
  /** Members of other meshes that will not merge with this one, keyed by node id. */
  readonly #strangers = new Map<string, Stranger>()
  /** Another mesh that an operator has dissolved through a node of this one. */
  #doomed = { meshId: NO_MESH_ID, untilMs: 0 }
  #dissolveAtMs: number | undefined
  #wasStopped = false

  constructor(parts: OtherMeshesParts) {
    this.#parts = parts
  }

  get count(): number {
    return this.#strangers.size
  }

  /** The error to return for all requests with keys, or undefined if this node may serve. */
  get refusal(): string | undefined {
    if (this.#dissolveAtMs !== undefined) return OTHER_MESH
    if (this.#strangers.size === 0) return undefined
    const own = this.#parts.membership.identity.meshId
    const mustStop = ({ demand, meshId }: Stranger): boolean => demand === 'stop' && meshId < own
    return [...this.#strangers.values()].some(mustStop) ? OTHER_MESH : undefined
  }

  /** One of the other meshes, with the bus addresses of its known nodes. */
  get first(): OtherMesh | null {
    const all = [...this.#strangers.values()]
    if (all.length === 0) return null
    const { meshId } = all[0]!
    const addresses = all.filter((one) => one.meshId === meshId).map(({ address }) => address)
    return { meshId: meshIdText(meshId), addresses }
  }

  describeTo(peer: PeerIdentity): PeerMesh {
    const { clock, disk, membership, readiness, settings } = this.#parts
    if (settings.isEdge) return { ...NO_IDENTITY, demand: 'none' }
    const { identity } = membership
    const isDoomed = this.#strangers.get(peer.id)?.meshId === this.#doomed.meshId
    if (isDoomed && clock.monotonicMs() < this.#doomed.untilMs) return { ...identity, demand: 'dissolve' }
    if (readiness.hasQuorum && this.#knows(peer)) return { ...identity, demand: 'stop' }
    return {
      ...identity,
      demand: disk !== undefined && isAmong(peer, disk.holders) ? 'stop-if-unknown' : 'none',
    }
  }

  /** True if the node is a current or recent member of this mesh. */
  #knows(node: NodeName): boolean {
    const { formerMembers, state } = this.#parts.membership.life.agreement
    return isAmong(node, [...state.members.values(), ...formerMembers])
  }

  admits(peer: PeerIdentity, mesh: PeerMesh): boolean {
    const { membership, settings, soon } = this.#parts
    if (settings.isEdge || peer.isEdge) return true
    if (membership.isOtherMesh(mesh)) {
      // Deferred, because switching to another mesh closes all links.
      soon(() => this.#onOther(peer, mesh))
      return false
    }
    if (this.#strangers.delete(peer.id)) soon(() => this.#parts.onMembers(false))
    return membership.onMeshHeard(peer.address, mesh)
  }

  /** Discards the data of this mesh or another one at an operator's request. Returns false if the mesh id is unknown. */
  dissolve(meshIdWord: string): boolean {
    const { clock, membership } = this.#parts
    const isNamed = ({ meshId }: MeshIdentity): boolean => meshIdText(meshId) === meshIdWord
    if (isNamed(membership.identity)) {
      this.#dissolveAtMs ??= clock.monotonicMs() + DISSOLVING_MS
      this.#parts.onMembers(false)
      return true
    }
    const meshId = [...this.#strangers.values()].find(isNamed)?.meshId
    if (meshId !== undefined) this.#doomed = { meshId, untilMs: clock.monotonicMs() + REMEMBERED_MS }
    return meshId !== undefined
  }

  onTick(nowMs: number): void {
    if (this.#strangers.size === 0 && this.#dissolveAtMs === undefined) return
    const { batches, forwards, membership, replication } = this.#parts
    for (const [id, { heardMs }] of this.#strangers) {
      if (nowMs - heardMs > REMEMBERED_MS && this.#strangers.delete(id)) this.#parts.onMembers(false)
    }
    // Wait for in-flight writes, which would otherwise carry over into the next mesh.
    const isQuiet = batches.waitingCount + forwards.count + replication.unconfirmed.size === 0
    if (!isQuiet || nowMs < (this.#dissolveAtMs ?? Number.POSITIVE_INFINITY)) return
    const addresses = [...this.#strangers.values()].map(({ address }) => address)
    this.#dissolveAtMs = undefined
    membership.dissolve()
    for (const address of addresses) membership.meet(address)
  }

  /** Also cancels a pending dissolve, which applied to the previous mesh. */
  onMeshChanged(): void {
    this.#strangers.clear()
    this.#dissolveAtMs = undefined
  }

  #onOther({ address, id }: PeerIdentity, mesh: PeerMesh): void {
    const { clock, eventLog, membership } = this.#parts
    if (membership.onMeshHeard(address, mesh)) return
    // Unless both meshes have data, one is about to join the other.
    if (mesh.stage !== 'written' || membership.identity.stage !== 'written') return
    const isNews = this.#strangers.size === 0
    const demand = mesh.demand === 'stop-if-unknown' && !this.#knows({ address, id }) ? 'stop' : mesh.demand
    if (this.#strangers.size < STRANGERS_MAX || this.#strangers.has(id))
      this.#strangers.set(id, { ...mesh, demand, address, heardMs: clock.monotonicMs() })
    const own = meshIdText(membership.identity.meshId)
    const isStopped = this.refusal !== undefined
    if (isNews || isStopped !== this.#wasStopped) {
      const { advice, text } = twoMeshes(own, this.first!)
      const consequence = isStopped ? ' This node has stopped serving.' : ''
      eventLog.report('warning', 'other-mesh', `${text}${consequence} ${advice}`, { address })
      this.#wasStopped = isStopped
      this.#parts.onMembers(false)
    }
    if (mesh.demand !== 'dissolve' || this.#dissolveAtMs !== undefined) return
    this.#parts.onDissolving(own)
  }
}

function isAmong(node: NodeName, nodes: readonly NodeName[]): boolean {
  return nodes.some(({ address, id }) => id === node.id || address === node.address)
}
