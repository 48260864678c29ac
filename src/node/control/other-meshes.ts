/**
 * Handles contact with another mesh that has the same name and secret but a different id (gossip/mesh-identity.ts).
 *
 * Two meshes never establish a link, but the handshake reveals each to the other. If both have data, they remain
 * separate until an operator dissolves one. Meanwhile clients would get different replies from different nodes. A node
 * therefore stops serving if the other mesh is older and lists it as a member, which means that it restarted while
 * partitioned.
 *
 * The older mesh demands `stop` if it has a quorum. Otherwise it demands `stop-if-unknown` if the node is among the
 * data owners recorded on its disk (`disk.holders`), since it has data to recover even if only one of its nodes is
 * running. The receiver ignores that weaker demand from a current or recent member of its own mesh: such a sender was
 * merely started with a stale data directory.
 *
 * With `forget-after`, nobody waits for an operator. A node that has to stop leaves its mesh for the other one. So does a node of the
 * older mesh if that has had no quorum for this long, and so cannot demand anything.
 *
 * All of this applies only to meshes that were meant to be one (seed-check.ts). Any other mesh is logged and ignored.
 */

import { type Address, type MeshIdentity, meshIdText, NO_MESH_ID } from '../../../gossip/index.ts'
import type { Holder } from '../../disk/roster.ts'
import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import type { Forwards } from '../../mesh/routing/forwarding/forwards.ts'
import { OTHER_MESH } from '../../mesh/routing/forwarding/refusals.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import type { OtherMesh } from '../../redis/session/mesh-interface.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { MESH_DISCARDED } from '../../runtime/log/member-texts.ts'
import type { MeshCheck, PeerIdentity, PeerMesh } from '../../transport/link-ports.ts'
import { twoMeshes } from '../management/health.ts'
import { areSameDeployment, mayFollowSeed, mayJoin, SeedCheck, type SeedCheckDeps } from './seed-check.ts'

export interface OtherMeshesDeps extends SeedCheckDeps {
  readonly forwards: Forwards
  readonly node: NodeState
  readonly replication: MeshReplication
  readonly eventLog: MeshEventLog
  readonly disk: { readonly holders: readonly Holder[] } | undefined
  /** Reports that the status of a peer has changed. `canDialChanged`: the peers or their addresses have changed too. */
  onMembers(canDialChanged: boolean): void

  /** True if every slot has a primary and a reachable quorum. */
  hasQuorum(): boolean
  /** Tells the other members to dissolve this mesh too. */
  onDissolving(meshId: string): void
}

type NodeName = Pick<Holder, 'address' | 'id'>

interface ForeignNode extends PeerMesh {
  readonly address: Address
  readonly lastSeenMs: number
}

/** How long a foreign node is remembered. Members try to contact a missing node every two seconds. */
const RETENTION_MS = 30_000
export const FOREIGN_NODES_MAX = 64
/** Gives the other members time to receive the dissolve request before their links are closed. */
const DISSOLVE_DELAY_MS = 1000
const UNRELATED_LOG_INTERVAL_MS = 600_000

export class OtherMeshes implements MeshCheck {
  readonly seedCheck: SeedCheck
  readonly #deps: OtherMeshesDeps
  /** Members of other meshes that will not merge with this one, keyed by node id. */
  readonly #foreignNodes = new Map<string, ForeignNode>()
  /** Another mesh that an operator has dissolved through a node of this one. */
  #meshToDissolve = { meshId: NO_MESH_ID, untilMs: 0 }
  #dissolveAtMs: number | undefined
  /** Since when this node has seen another mesh, while its own has had no quorum. */
  #stalledSinceMs: number | undefined
  #wasStopped = false
  #nextUnrelatedLogMs = Number.NEGATIVE_INFINITY

  constructor(deps: OtherMeshesDeps) {
    this.#deps = deps
    this.seedCheck = new SeedCheck(deps)
  }

  get count(): number {
    return this.#foreignNodes.size
  }

  /** The error to return for all requests with keys, or undefined if this node may serve. */
  get refusal(): string | undefined {
    if (this.#dissolveAtMs !== undefined) return OTHER_MESH
    if (this.#foreignNodes.size === 0) return undefined
    const ownMeshId = this.#deps.membership.identity.meshId
    const mustStop = ({ demand, meshId }: ForeignNode): boolean => demand === 'stop' && meshId < ownMeshId
    return this.#foreignNodes.values().some(mustStop) ? OTHER_MESH : undefined
  }

  /** One of the other meshes, with the bus addresses of its known nodes. */
  get first(): OtherMesh | null {
    const all = [...this.#foreignNodes.values()]
    if (all.length === 0) return null
    const { meshId } = all[0]!
    const addresses = all.filter((node) => node.meshId === meshId).map(({ address }) => address)
    return { meshId: meshIdText(meshId), addresses }
  }

  describeTo(peer: PeerIdentity, dialedAddress?: Address): PeerMesh {
    const { membership } = this.#deps
    if (dialedAddress !== undefined) this.seedCheck.onDialAnswered(dialedAddress, peer)
    const summary = this.seedCheck.summaryFor(peer)
    return { ...membership.identity, demand: this.#demandOf(peer), summary }
  }

  #demandOf(peer: PeerIdentity): PeerMesh['demand'] {
    const { clock, disk, hasQuorum } = this.#deps
    const shouldDissolve = this.#foreignNodes.get(peer.id)?.meshId === this.#meshToDissolve.meshId
    if (shouldDissolve && clock.monotonicMs() < this.#meshToDissolve.untilMs) return 'dissolve'
    if (hasQuorum() && (this.#forgetAfterMs() > 0 || this.#isRecentMember(peer))) return 'stop'
    return disk !== undefined && isAmong(peer, disk.holders) ? 'stop-if-unknown' : 'none'
  }

  #forgetAfterMs(): number {
    return 1000 * this.#deps.node.config.number('forget-after')
  }

  /** True if the node is a current or recent member of this mesh. */
  #isRecentMember(node: NodeName): boolean {
    const { formerMembers, state } = this.#deps.membership.generation.agreement
    return isAmong(node, [...state.members.values(), ...formerMembers])
  }

  admits(peer: PeerIdentity, mesh: PeerMesh): boolean {
    const { membership, soon } = this.#deps
    if (membership.isOtherMesh(mesh)) {
      // Deferred, because switching to another mesh closes all links.
      soon(() => this.#onOtherMesh(peer, mesh))
      return false
    }
    if (!this.#mayLink(peer, mesh)) return false
    if (this.#foreignNodes.delete(peer.id)) soon(() => this.#deps.onMembers(false))
    return membership.onMeshDiscovered(peer.address, mesh)
  }

  /** For two data nodes that are not in different meshes. One that has no mesh yet must be allowed to join the other. */
  #mayLink(peer: PeerIdentity, mesh: PeerMesh): boolean {
    const hasMesh = this.#deps.membership.identity.meshId !== NO_MESH_ID
    if (mesh.meshId !== NO_MESH_ID) return hasMesh || this.#verify(peer, mesh)
    const own = this.seedCheck.summaryFor(peer)
    return mayJoin(mesh.summary, own) || (!hasMesh && mayJoin(own, mesh.summary))
  }

  /** Returns whether this node may join the peer's mesh, and records that for gossip. */
  #verify(peer: PeerIdentity, mesh: PeerMesh): boolean {
    const isAllowed = mayJoin(this.seedCheck.summaryFor(peer), mesh.summary)
    // The two may only have different DNS results for a moment. Gossip sees the first refusal as `pending`, which
    // postpones the bootstrap of a second mesh.
    if (!isAllowed) this.#deps.membership.onMeshDiscovered(peer.address, mesh)
    this.seedCheck.record(mesh.meshId, isAllowed ? 'allowed' : 'refused')
    return isAllowed
  }

  /** Discards the data of this mesh or another one at an operator's request. Returns false if the mesh id is unknown. */
  dissolve(targetMeshId: string): boolean {
    const { clock, membership } = this.#deps
    const isTarget = ({ meshId }: MeshIdentity): boolean => meshIdText(meshId) === targetMeshId
    if (isTarget(membership.identity)) {
      this.#dissolveAtMs ??= clock.monotonicMs() + DISSOLVE_DELAY_MS
      this.#deps.onMembers(false)
      return true
    }
    const meshId = this.#foreignNodes.values().find(isTarget)?.meshId
    if (meshId !== undefined) this.#meshToDissolve = { meshId, untilMs: clock.monotonicMs() + RETENTION_MS }
    return meshId !== undefined
  }

  onTick(nowMs: number): void {
    if (this.#foreignNodes.size === 0 && this.#dissolveAtMs === undefined) return
    const { replication, forwards, membership } = this.#deps
    for (const [id, { lastSeenMs }] of this.#foreignNodes) {
      if (nowMs - lastSeenMs > RETENTION_MS && this.#foreignNodes.delete(id)) this.#deps.onMembers(false)
    }
    this.#dissolveIfUnattended(nowMs)
    // Wait for in-flight writes, which would otherwise carry over into the next mesh.
    const isIdle = !replication.hasUnsettledWrites && forwards.count === 0
    if (!isIdle || nowMs < (this.#dissolveAtMs ?? Number.POSITIVE_INFINITY)) return
    const addresses = [...this.#foreignNodes.values()].map(({ address }) => address)
    this.#dissolveAtMs = undefined
    membership.dissolve()
    for (const address of addresses) {
      this.seedCheck.invite(address)
      membership.meet(address)
    }
  }

  #dissolveIfUnattended(nowMs: number): void {
    const { eventLog, hasQuorum, membership } = this.#deps
    if (this.#forgetAfterMs() === 0 || this.#dissolveAtMs !== undefined) return
    const { meshId } = membership.identity
    const isStalled = !hasQuorum() && this.#foreignNodes.values().some((node) => node.meshId > meshId)
    this.#stalledSinceMs = isStalled ? (this.#stalledSinceMs ?? nowMs) : undefined
    if (this.refusal === undefined && nowMs - (this.#stalledSinceMs ?? nowMs) < this.#forgetAfterMs()) return
    eventLog.report('warning', 'mesh-discarded', MESH_DISCARDED)
    this.dissolve(meshIdText(meshId))
  }

  /** Also cancels a pending dissolve, which applied to the previous mesh. */
  onMeshChanged(): void {
    this.#foreignNodes.clear()
    this.#dissolveAtMs = this.#stalledSinceMs = undefined
  }

  #onOtherMesh(peer: PeerIdentity, mesh: PeerMesh): void {
    const { membership } = this.#deps
    const { address } = peer
    if (mesh.meshId === membership.identity.meshId) return
    const self = { address: membership.self.address, summary: this.seedCheck.summaryFor(peer) }
    const other = { address, summary: mesh.summary }
    const isFollowingSeed = membership.identity.stage !== 'joining' && mayFollowSeed(self.summary, other)
    if (isFollowingSeed) this.seedCheck.record(mesh.meshId, 'allowed')
    const isAllowed = isFollowingSeed || this.#verify(peer, mesh)
    if (isAllowed && membership.onMeshDiscovered(address, mesh)) return

    // This node stays in its own mesh.
    const ownStage = membership.identity.stage
    if (mesh.stage === 'joining' || ownStage === 'joining') return
    if (!areSameDeployment(self, other)) this.#onUnrelatedMesh(address, mesh)
    else if (mesh.stage === 'written' && ownStage === 'written') this.#onConflict(peer, mesh)
    else if (mesh.stage === 'written' && !isAllowed) this.#logUnrelated(address)
  }

  #onUnrelatedMesh(address: Address, mesh: PeerMesh): void {
    if (mesh.stage === 'written') this.seedCheck.onUnrelatedMesh(mesh.summary)
    this.#logUnrelated(address)
  }

  /** The two meshes were meant to be one, but both have data, so neither may join the other. */
  #onConflict({ address, id }: PeerIdentity, mesh: PeerMesh): void {
    const { clock, eventLog, membership } = this.#deps
    const isFirstContact = this.#foreignNodes.size === 0
    const demand =
      mesh.demand === 'stop-if-unknown' && !this.#isRecentMember({ address, id }) ? 'stop' : mesh.demand
    if (this.#foreignNodes.size < FOREIGN_NODES_MAX || this.#foreignNodes.has(id))
      this.#foreignNodes.set(id, { ...mesh, demand, address, lastSeenMs: clock.monotonicMs() })
    const ownMeshId = meshIdText(membership.identity.meshId)
    const isStopped = this.refusal !== undefined
    if (isFirstContact || isStopped !== this.#wasStopped) {
      const { advice, text } = twoMeshes(ownMeshId, this.first!)
      const consequence = isStopped ? ' This node has stopped serving.' : ''
      eventLog.report('warning', 'other-mesh', `${text}${consequence} ${advice}`, { address })
      this.#wasStopped = isStopped
      this.#deps.onMembers(false)
    }
    if (mesh.demand !== 'dissolve' || this.#dissolveAtMs !== undefined) return
    this.#deps.onDissolving(ownMeshId)
  }

  #logUnrelated(address: Address): void {
    const { clock, eventLog } = this.#deps
    if (clock.monotonicMs() < this.#nextUnrelatedLogMs) return
    this.#nextUnrelatedLogMs = clock.monotonicMs() + UNRELATED_LOG_INTERVAL_MS
    const message = `${address} belongs to a mesh with different seeds, and is ignored. An address was probably reused: give each mesh its own --mesh-name. If the two should be one mesh, give all nodes the same --seeds.`
    eventLog.report('warning', 'unrelated-mesh', message, { address })
  }
}

function isAmong(node: NodeName, nodes: readonly NodeName[]): boolean {
  return nodes.some(({ address, id }) => id === node.id || address === node.address)
}
