/**
 * Tracks which mesh this node belongs to, and decides what to do on contact with a node from another mesh.
 *
 * Two meshes can share a name, secret and seeds, for example when a node restarts while partitioned and bootstraps its
 * own. Each mesh has its own quorums, so merging them could overwrite acknowledged writes in one with older writes from
 * the other. Every bootstrap therefore generates a new mesh id, like the cluster id in etcd and Kafka. Every packet
 * carries it, and nodes with different ids ignore each other as if partitioned.
 *
 * The application may restrict which meshes a node joins (`verifyMesh`). Among those, a node without an id adopts the
 * first one it sees. A node changes its id only if no data can be lost:
 *
 *   this node is                   it joins the other mesh
 *   a member of an empty mesh      if the other mesh has data or is older
 *   a member of a mesh with data   never: an operator must dissolve one of the two
 *   not yet a member               also if both have data and the other is older, or its own is unresponsive
 *
 * Example: A, B and C form mesh 17. A has no seeds, restarts while partitioned, and bootstraps mesh 58. When the
 * partition heals, B's beacon (a periodic announcement to missing nodes) reaches A. If no client has written to A in
 * the meantime, A joins mesh 17. Otherwise the meshes stay separate.
 */

export const NO_MESH_ID = 0

/**
 * `joining`: the node has never been up in its mesh. `member`: it has. `written`: it has, and some member has held
 * data.
 */
export const STAGES = ['joining', 'member', 'written'] as const

/** What a node advertises about its mesh. */
export interface MeshIdentity {
  readonly meshId: number
  readonly stage: (typeof STAGES)[number]
}

export const NO_IDENTITY: MeshIdentity = { meshId: NO_MESH_ID, stage: 'joining' }

/** Whether a node may join a mesh. While that is `pending`, the node neither joins it nor bootstraps its own. */
export type JoinVerdict = 'allowed' | 'refused' | 'pending'

const RANDOM_IDS = 2 ** 21
/** Long enough to receive several packets from any live member. */
const SILENCE_MS = 3000

/** The bootstrap time in seconds followed by random bits, so an older mesh has a lower id. */
export function newMeshId(wallMs: number, random: number): number {
  return (Math.floor(wallMs / 1000) >>> 0) * RANDOM_IDS + 1 + Math.floor(random * (RANDOM_IDS - 1))
}

export function meshIdText(meshId: number): string {
  return meshId.toString(16).padStart(14, '0')
}

export class LocalMesh {
  meshId = NO_MESH_ID
  /** True if any generation of this process has been up in the mesh. */
  isMember = false
  /** When a member was last seen. */
  lastSeenMs = Number.NEGATIVE_INFINITY
  #enteredMs = 0
  #isWritten = false
  /** The mesh that an operator has dissolved: some of its members may not know that yet. */
  #dissolvedId = NO_MESH_ID
  readonly #holdsData: () => boolean

  readonly #isAlive: () => boolean

  constructor(holdsData: () => boolean, isAlive = () => false) {
    this.#isAlive = isAlive
    this.#holdsData = holdsData
  }

  get identity(): MeshIdentity {
    const { meshId } = this
    if (!this.isMember) return { meshId, stage: 'joining' }
    this.#isWritten ||= this.#holdsData()
    return { meshId, stage: this.#isWritten ? 'written' : 'member' }
  }

  enter(meshId: number, nowMs: number): void {
    this.meshId = meshId
    this.isMember = false
    this.#isWritten = false
    this.#enteredMs = nowMs
    this.lastSeenMs = nowMs
  }

  dissolve(nowMs: number): void {
    this.#dissolvedId = this.meshId
    this.enter(NO_MESH_ID, nowMs)
  }

  /** True if packets of a node with this identity must be ignored, unless this node joins that mesh. */
  isOther({ meshId }: MeshIdentity): boolean {
    if (meshId === NO_MESH_ID || meshId === this.meshId) return false
    return this.meshId !== NO_MESH_ID || meshId === this.#dissolvedId
  }

  /** Records a packet from a node of this mesh. */
  onPeerSeen({ stage }: MeshIdentity, nowMs: number): void {
    if (stage !== 'joining') this.lastSeenMs = nowMs
    if (stage === 'written') this.#isWritten = true
  }

  /** Returns true if this node may join. A mesh that may turn out to be its own postpones its bootstrap. */
  onVerdict({ stage }: MeshIdentity, nowMs: number, verdict: JoinVerdict = 'allowed'): boolean {
    if (verdict === 'pending' && stage !== 'joining' && this.meshId === NO_MESH_ID) this.lastSeenMs = nowMs
    return verdict === 'allowed'
  }

  /** True if this node should switch to the other mesh. */
  prefers({ meshId, stage }: MeshIdentity, nowMs: number): boolean {
    if (stage === 'joining' || meshId === this.#dissolvedId) return false
    // A node that was never admitted may still have the last copy of the data.
    const isAbandoned = nowMs - this.lastSeenMs > SILENCE_MS && !(this.#holdsData() && this.#isAlive())
    if (!this.isMember && isAbandoned) return true
    const isOlder = meshId < this.meshId
    if (this.identity.stage !== 'written' && !this.#isWritten) return stage === 'written' || isOlder
    // Both meshes send beacons to a restarted node, and the younger mesh may admit it first.
    const isNew = !this.isMember || (nowMs - this.#enteredMs < SILENCE_MS && !this.#holdsData())
    return isNew && stage === 'written' && isOlder
  }
}
