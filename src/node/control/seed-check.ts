/**
 * Decides whether a mesh is the one that this node's seeds name.
 *
 * THE PROBLEM. A mesh keeps contacting the addresses of its lost members, so that they find it after a restart. By then
 * an address may belong to a node of another deployment, with the same secret and even the same node id. Trusting only
 * the seed addresses is not enough: the seeds may be down, and one of them may be such a reused address.
 *
 * THE RULES. Each side of a handshake sends a summary of its seeds and of the nodes that it knows. Both can then tell
 * whether either may join the other, so a link that one of them refuses never comes up. A node may join a mesh if:
 *   1. The peer knows most of the node's other seeds: as live nodes, as its own seeds or as lost members. A seed with a
 *      DNS name never matches a lost member, and matches a seed only with the same name and address.
 *   2. Both have the same seeds with the same DNS results, or have been in the same mesh.
 *   3. The node has no seeds, or an operator has told one of the two to meet the other.
 *   4. The peer is one of its seeds, and the others have had a second to present a mesh that satisfies rule 1. This
 *      does not apply if the peer has met an unrelated mesh with the node's seeds.
 *   5. The peer is one of its seeds, and may itself join the node's mesh. Nodes that were added while their mesh was
 *      unreachable bootstrap one of their own, whose members the older mesh does not know.
 * Gossip packets carry no summary. They move a node only into a mesh that a handshake has verified.
 *
 * EXAMPLE. Mesh A has the seeds a1, a2 and x. The node at x dies, and one with the seeds b1, b2 and x starts there. A
 * knows neither b1 nor b2, so that node refuses A. If a2 restarts, it may reach x first. But x knows only one of a2's
 * two other seeds, so a2 waits for a1. It waits for more than a second, because x remembers having refused A.
 */

import type { Membership } from '../../../gossip/index.ts'
import { type Address, type JoinVerdict, NO_MESH_ID } from '../../../gossip/index.ts'
import type { PeerStatuses } from '../../mesh/membership/peer-status.ts'
import { setBounded } from '../../runtime/scheduling/bounded-map.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import { hashText } from '../../store/xxhash.ts'
import type { PeerIdentity, SeedSummary } from '../../transport/link-ports.ts'
import { SUMMARY_KNOWN_MAX, SUMMARY_SEEDS_MAX } from '../../transport/link-verbs.ts'
import type { Pool } from '../../transport/pool.ts'
import type { SeedNames } from '../../transport/seed-names.ts'

export interface SeedCheckDeps {
  readonly clock: MeshClock
  readonly membership: Membership
  readonly peerStatuses: PeerStatuses
  readonly pool: Pool
  readonly edge: { readonly seeds: readonly Address[]; readonly silentSeeds: readonly Address[] } | undefined
  readonly disk: { readonly holders: readonly { readonly address: Address }[] } | undefined
  soon(run: () => void): void
}

/** Rule 4. */
const OTHER_SEEDS_WAIT_MS = 1000
/** As long as gossip repeats an invitation. */
const INVITATION_MS = 60_000
const VERIFY_INTERVAL_MS = 500
/** For each of the maps below. The oldest entry is dropped. */
export const SEED_CHECK_ENTRIES_MAX = 256

export class SeedCheck {
  /** Undefined if the seeds were given as addresses. */
  names: Pick<SeedNames, 'nameOf' | 'isResolved'> | undefined
  readonly #deps: SeedCheckDeps
  /** By mesh id. */
  readonly #verdicts = new Map<number, JoinVerdict>()
  /** The advertised address of the node that last answered at a dialed address, such as that of a load balancer. */
  readonly #advertised = new Map<Address, Address>()
  readonly #invitedUntilMs = new Map<Address, number>()
  /** Rule 4. The most recent come first. */
  #unrelatedOrigins: readonly number[] = []
  #formerMeshId = NO_MESH_ID
  #firstSeedReplyMs: number | undefined
  #nextVerifyMs = Number.NEGATIVE_INFINITY

  constructor(deps: SeedCheckDeps) {
    this.#deps = deps
    deps.membership.events.subscribe((event) => {
      if (event.type !== 'mesh_changed') return
      if (event.formerMeshId !== NO_MESH_ID) this.#formerMeshId = event.formerMeshId
      this.#firstSeedReplyMs = undefined
      this.#verdicts.clear()
      this.#unrelatedOrigins = []
    })
  }

  invite(address: Address): void {
    setBounded(
      this.#invitedUntilMs,
      address,
      this.#deps.clock.monotonicMs() + INVITATION_MS,
      SEED_CHECK_ENTRIES_MAX,
    )
  }

  onDialAnswered(dialed: Address, peer: PeerIdentity): void {
    if (dialed === peer.address) this.#advertised.delete(dialed)
    else setBounded(this.#advertised, dialed, peer.address, SEED_CHECK_ENTRIES_MAX)
  }

  /** Remembers the seeds of another deployment's mesh, whose nodes must not mistake this one for theirs. */
  onUnrelatedMesh({ origins, seedKeys }: SeedSummary): void {
    // All nodes without seeds have the same origin.
    if (seedKeys.length === 0) return
    const all = new Set([...origins.slice(0, 1), ...this.#unrelatedOrigins])
    this.#unrelatedOrigins = [...all].slice(0, SUMMARY_SEEDS_MAX)
  }

  isAllowed(meshId: number): boolean {
    return this.#verdicts.get(meshId) === 'allowed'
  }

  /** Records the result of a handshake. One peer that knows the seeds is enough, because others may have just joined. */
  record(meshId: number, verdict: JoinVerdict): void {
    if (meshId !== NO_MESH_ID && !this.isAllowed(meshId))
      setBounded(this.#verdicts, meshId, verdict, SEED_CHECK_ENTRIES_MAX)
  }

  /** Whether gossip from this address may move this node into the mesh. Starts a handshake if there has been none. */
  verify(meshId: number, address: Address): JoinVerdict {
    const { clock, pool, soon } = this.#deps
    const verdict = this.#isSeedless() ? 'allowed' : (this.#verdicts.get(meshId) ?? 'pending')
    if (verdict === 'pending' && clock.monotonicMs() >= this.#nextVerifyMs) {
      this.#nextVerifyMs = clock.monotonicMs() + VERIFY_INTERVAL_MS
      soon(() => pool.linkToAddress(address))
    }
    return verdict
  }

  summaryFor(peer: PeerIdentity): SeedSummary {
    const { clock, edge, membership } = this.#deps
    const { all, others } = edge === undefined ? membership.seeds : { all: edge.seeds, others: edge.seeds }
    const { silentSeeds } = edge ?? membership
    // A name that no longer resolves keeps its last address, which any node may have by now.
    const isCurrent = (seed: Address): boolean =>
      this.names?.isResolved(seed) !== false || !silentSeeds.includes(seed)
    const keyOf = (seed: Address): string => {
      const name = this.names?.nameOf(seed)
      return name === undefined ? seed : `${name}=${isCurrent(seed) ? seed : ''}`
    }
    const advertisedAt = (address: Address): Address => this.#advertised.get(address) ?? address
    const isPeer = (address: Address): boolean => advertisedAt(address) === peer.address
    const seeds = others.filter(isCurrent).slice(0, SUMMARY_SEEDS_MAX)
    const meshIds = [membership.identity.meshId, this.#formerMeshId].filter((id) => id !== NO_MESH_ID)
    return {
      acceptsAnyMesh:
        this.#isSeedless() || this.#hasWaitedForOtherSeeds(others.filter(isCurrent).some(isPeer)),
      isInviting: [...this.#invitedUntilMs].some(
        ([address, untilMs]) => isPeer(address) && clock.monotonicMs() < untilMs,
      ),
      origins: [[...new Set(all.map(keyOf))].sort().join(), ...meshIds.map(String)].map(hashOf),
      seedKeys: seeds.map(keyOf).map(hashOf),
      seedLiveKeys: seeds.map(advertisedAt).map(liveKeyOf).map(hashOf),
      knownKeys: this.#knownKeys(all.slice(0, SUMMARY_SEEDS_MAX).map(keyOf)).map(hashOf),
      unrelatedOrigins: this.#unrelatedOrigins,
    }
  }

  /** The seeds are unknown until gossip starts, which waits for DNS. */
  #isSeedless(): boolean {
    const { membership } = this.#deps
    return membership.isRunning && !membership.hasSeeds
  }

  /** Rule 4. The wait begins when the first seed replies, and applies only while this node is looking for a mesh. */
  #hasWaitedForOtherSeeds(isSeed: boolean): boolean {
    const { clock, membership, pool } = this.#deps
    const { meshId, stage } = membership.identity
    // An edge node never has a mesh id.
    const hasMesh = meshId !== NO_MESH_ID || [...this.#verdicts.values()].includes('allowed')
    if (stage !== 'joining' || (hasMesh && pool.neighbors().length > 0)) {
      this.#firstSeedReplyMs = undefined
      return false
    }
    if (!isSeed) return false
    this.#firstSeedReplyMs ??= clock.monotonicMs()
    return clock.monotonicMs() - this.#firstSeedReplyMs >= OTHER_SEEDS_WAIT_MS
  }

  #knownKeys(seedKeys: readonly string[]): string[] {
    const { disk, edge, membership, peerStatuses } = this.#deps
    if (edge !== undefined) return []
    const { formerMembers, state } = membership.generation.agreement
    const linked = [...peerStatuses.all()].filter(({ isLinkUp }) => isLinkUp)
    const live = [membership.self, ...linked.map(({ record }) => record)].map(({ address }) => address)
    const lost = [...state.members.values(), ...formerMembers, ...(disk?.holders ?? [])]
      .map(({ address }) => address)
      .filter((address) => !live.includes(address))
    return [...new Set([...seedKeys, ...live.map(liveKeyOf), ...lost])].slice(0, SUMMARY_KNOWN_MAX)
  }
}

/** Whether `node` may join the mesh of `peer`. */
export function mayJoin(node: SeedSummary, peer: SeedSummary): boolean {
  if (node.isInviting || peer.isInviting) return true
  if (node.acceptsAnyMesh && !node.origins.some((origin) => peer.unrelatedOrigins.includes(origin)))
    return true
  if (node.origins.some((origin) => peer.origins.includes(origin))) return true
  const known = new Set<number | undefined>(peer.knownKeys)
  const knownSeeds = node.seedKeys.filter((key, at) => known.has(key) || known.has(node.seedLiveKeys[at]))
  return 2 * knownSeeds.length > node.seedKeys.length
}

interface SummarizedNode {
  readonly address: Address
  readonly summary: SeedSummary
}

/** Rule 5. Unlike `mayJoin`, it is only for nodes that both have a mesh. */
export function mayFollowSeed(node: SeedSummary, peer: SummarizedNode): boolean {
  return node.seedLiveKeys.includes(hashOf(liveKeyOf(peer.address))) && mayJoin(peer.summary, node)
}

/**
 * Whether the meshes of these nodes were meant to be one. It is not enough that one may join the other, because its only
 * seed may be a reused address. The other must agree, or be missing that node.
 */
export function areSameDeployment(a: SummarizedNode, b: SummarizedNode): boolean {
  const belongsTo = (node: SummarizedNode, { summary }: SummarizedNode): boolean =>
    mayJoin(node.summary, summary) &&
    (mayJoin(summary, node.summary) || summary.knownKeys.includes(hashOf(node.address)))
  return belongsTo(a, b) || belongsTo(b, a)
}

function liveKeyOf(address: Address): string {
  return `live ${address}`
}

function hashOf(key: string): number {
  return hashText(key, 0)
}
