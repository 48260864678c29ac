/**
 * Other meshes [Machine]: what a node does about a mesh that has its name and secret, but another id (gossip/mesh-identity.ts).
 *
 * No link comes up between two meshes, but each handshake tells both sides of the other. If both have data, they stay apart
 * until an operator dissolves one. Meanwhile clients would get different replies from different nodes. So a node stops serving
 * if the other mesh is older and counts that node as its own: it has restarted out of reach. The older mesh needs a quorum for
 * that, or a disk that names the node: then it has data to return to, even if only one of its nodes is running. But a disk alone
 * does not stop a mesh of which its node has been a member: that node has merely been started with an old folder.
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

/** Members call a missing node every two seconds. */
const REMEMBERED_MS = 30_000
export const STRANGERS_MAX = 64
/** Time for the other members to hear of the order, before the links to them close. */
const DISSOLVING_MS = 1000

export class OtherMeshes implements MeshCheck {
  readonly #parts: OtherMeshesParts
  /** By node id: members of other meshes that stay apart from this one. */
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

  /** The error for all requests with keys; undefined: this node may serve. */
  get refusal(): string | undefined {
    if (this.#dissolveAtMs !== undefined) return OTHER_MESH
    if (this.#strangers.size === 0) return undefined
    const own = this.#parts.membership.identity.meshId
    const mustStop = ({ demand, meshId }: Stranger): boolean => demand === 'stop' && meshId < own
    return [...this.#strangers.values()].some(mustStop) ? OTHER_MESH : undefined
  }

  /** One of the other meshes, with the bus addresses of its nodes that were heard. */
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

  /** Is the node a member of this mesh, or has it been one lately? */
  #knows(node: NodeName): boolean {
    const { formerMembers, state } = this.#parts.membership.life.agreement
    return isAmong(node, [...state.members.values(), ...formerMembers])
  }

  admits(peer: PeerIdentity, mesh: PeerMesh): boolean {
    const { membership, settings, soon } = this.#parts
    if (settings.isEdge || peer.isEdge) return true
    if (membership.isOtherMesh(mesh)) {
      // Later, because a change of the mesh closes all links.
      soon(() => this.#onOther(peer, mesh))
      return false
    }
    if (this.#strangers.delete(peer.id)) soon(() => this.#parts.onMembers(false))
    return membership.onMeshHeard(peer.address, mesh)
  }

  /** An operator gives up the data of this mesh or of another one. False: no such mesh is known here. */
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
    // A write that is still under way would go on in the next mesh.
    const isQuiet = batches.waitingCount + forwards.count + replication.unconfirmed.size === 0
    if (!isQuiet || nowMs < (this.#dissolveAtMs ?? Number.POSITIVE_INFINITY)) return
    const addresses = [...this.#strangers.values()].map(({ address }) => address)
    this.#dissolveAtMs = undefined
    membership.dissolve()
    for (const address of addresses) membership.meet(address)
  }

  /** An order to dissolve was meant for the former mesh. */
  onMeshChanged(): void {
    this.#strangers.clear()
    this.#dissolveAtMs = undefined
  }

  #onOther({ address, id }: PeerIdentity, mesh: PeerMesh): void {
    const { clock, eventLog, membership } = this.#parts
    if (membership.onMeshHeard(address, mesh)) return
    // In all other cases one of the two is about to join the other.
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
