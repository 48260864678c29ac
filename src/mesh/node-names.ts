/**
 * Node names [Machine]: the names under which operators see nodes: the name given by the operator (`--id`), or else the
 * client address. Every node announces its own name, so it is the same everywhere. Names are kept after a node is gone,
 * because later messages still mention the node.
 */
import { splitAddress } from '../../gossip/index.ts'
import type { PeerStatuses } from '../routing/peer-status.ts'
import type { MeshSettings } from './settings.ts'

/** Names of present and former nodes; the name that was updated longest ago is dropped first. */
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

  /** `address`: the name of a node that this one has never met. */
  of(id: string, address?: string): string {
    if (id === this.#settings.id) return this.#settings.name
    const belief = this.#peerStatuses.get(id)
    if (belief === undefined) return this.#names.get(id) ?? address ?? id.slice(0, 8)
    const { record, nodeMeta } = belief
    if (nodeMeta.name !== '') return nodeMeta.name
    if (nodeMeta.host !== '') return `${nodeMeta.host}:${nodeMeta.clientPort || nodeMeta.tlsPort}`
    return splitAddress(record.address).host
  }

  /** The node has announced its record: remember its name. */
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
  in(text: string): string {
    return text.replace(ID, (id) => this.of(id))
  }
}
