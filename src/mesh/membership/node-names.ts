/**
 * Maps node ids to display names: the name set with `--id`, or else the client address. Every node announces its own
 * name, so names are consistent across the mesh. They are retained after a node has left, because later messages may
 * still refer to it.
 */
import { splitAddress } from '../../../gossip/index.ts'
import type { PeerStatuses } from './peer-status.ts'
import type { MeshSettings } from './settings.ts'

/** Limit on cached names of current and former nodes. The least recently updated name is evicted first. */
export const NAMES_MAX = 1024
const ID = /\b[0-9a-f]{40}\b/g

export class NodeNames {
  readonly #settings: MeshSettings
  readonly #peerStatuses: PeerStatuses
  readonly #names = new Map<string, string>()

  constructor(settings: MeshSettings, peerStatuses: PeerStatuses) {
    this.#settings = settings
    this.#peerStatuses = peerStatuses
  }

  get count(): number {
    return this.#names.size
  }

  /** Returns the node's name, falling back to `address` if the node is unknown. */
  of(id: string, address?: string): string {
    if (id === this.#settings.id) return this.#settings.name
    const peerStatus = this.#peerStatuses.get(id)
    if (peerStatus === undefined) return this.#names.get(id) ?? address ?? id.slice(0, 8)
    const { record, nodeMeta } = peerStatus
    if (nodeMeta.name !== '') return nodeMeta.name
    if (nodeMeta.host !== '') return `${nodeMeta.host}:${nodeMeta.clientPort || nodeMeta.tlsPort}`
    return splitAddress(record.address).host
  }

  /** Caches the node's name. Called when it announces its member record. */
  learn(id: string): void {
    this.remember(id, this.of(id))
  }

  remember(id: string, name: string): void {
    this.#names.delete(id)
    this.#names.set(id, name)
    for (const oldest of this.#names.keys()) {
      if (this.#names.size > NAMES_MAX) this.#names.delete(oldest)
      break
    }
  }

  /** Replaces node ids in the text by names. */
  replaceIds(text: string): string {
    return text.replace(ID, (id) => this.of(id))
  }
}
