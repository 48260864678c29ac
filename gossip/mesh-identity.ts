/**
 * Mesh identity [Machine]: which mesh this node belongs to, and what it does when it hears a node of another one.
 *
 * WHY. Two meshes may have the same name, secret and seeds: a node restarts out of reach of the others, and founds one of
 * its own. Each mesh has its own quorums. If they merged, writes that one has confirmed would be replaced by older ones of
 * the other. So each founding makes a new id, every packet carries it, and nodes with different ids ignore each other, as
 * if the network between them were split (the cluster id of etcd and Kafka).
 *
 * THE RULE. A node without an id takes the first one that it hears. A node changes its id only if nothing can be lost:
 *
 *   this node                         hears a member of another mesh, and joins it
 *   is a member of an empty mesh      if the other mesh has data, or is older
 *   is a member of a mesh with data   never: an operator dissolves one of the two
 *   is not yet a member               also if both have data and the other is older, or if its own mesh has fallen silent
 *
 * EXAMPLE. A, B and C are mesh 17. A has no seeds, and restarts while it is cut off. It founds mesh 58. When the network is
 * back, B calls the address of A. If no client has written at A meanwhile, A joins 17. Otherwise both meshes stay as they are.
 */

export const NO_MESH_ID = 0

/** `joining`: the node has not been up in its mesh yet. `written`: it has, and some member has held data. */
export const STAGES = ['joining', 'member', 'written'] as const

/** What a node tells others about its mesh. */
export interface MeshIdentity {
  readonly meshId: number
  readonly stage: (typeof STAGES)[number]
}

export const NO_IDENTITY: MeshIdentity = { meshId: NO_MESH_ID, stage: 'joining' }

const RANDOM_IDS = 2 ** 21
/** A member is heard several times in this time. */
const SILENCE_MS = 3000

/** The second of the founding, then random bits: the older mesh has the lower id. */
export function newMeshId(wallMs: number, random: number): number {
  return (Math.floor(wallMs / 1000) >>> 0) * RANDOM_IDS + 1 + Math.floor(random * (RANDOM_IDS - 1))
}

export function meshIdText(meshId: number): string {
  return meshId.toString(16).padStart(14, '0')
}

export class OwnMesh {
  meshId = NO_MESH_ID
  /** This node has been up in the mesh, in this life or an earlier one of its process. */
  isMember = false
  /** When a member was last heard. */
  heardMs = Number.NEGATIVE_INFINITY
  #enteredMs = 0
  #isWritten = false
  /** The mesh that an operator has dissolved: some of its members may not know that yet. */
  #dissolvedId = NO_MESH_ID
  readonly #holdsData: () => boolean

  constructor(holdsData: () => boolean) {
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
    this.heardMs = nowMs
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

  /** A node of this mesh was heard. */
  onHeard({ stage }: MeshIdentity, nowMs: number): void {
    if (stage !== 'joining') this.heardMs = nowMs
    if (stage === 'written') this.#isWritten = true
  }

  /** Should this node leave its mesh for the other one? */
  prefers({ meshId, stage }: MeshIdentity, nowMs: number): boolean {
    if (stage === 'joining' || meshId === this.#dissolvedId) return false
    if (!this.isMember && nowMs - this.heardMs > SILENCE_MS) return true
    const isOlder = meshId < this.meshId
    if (this.identity.stage !== 'written' && !this.#isWritten) return stage === 'written' || isOlder
    // Both meshes call a node that restarts, and the younger one may be quicker to admit it.
    const isNew = !this.isMember || (nowMs - this.#enteredMs < SILENCE_MS && !this.#holdsData())
    return isNew && stage === 'written' && isOlder
  }
}
