/**
 * Mesh catalogs [Machine]: keeps all catalogs of this node (scripting/catalog.ts) equal to those of its peers, and tells whether a
 * majority has a change. A part that has a catalog adds it in its constructor, with a verb of its own.
 */
import { CatalogSync, type CatalogSyncPorts } from '../replication/catalog-sync.ts'
import type { Catalog, CatalogEntry } from '../scripting/catalog.ts'
import { wallMsOf } from '../store/hybrid-logical-clock.ts'
import type { MeshParts } from './parts.ts'

export class MeshCatalogs {
  readonly #parts: MeshParts
  readonly #syncs = new Map<Catalog, CatalogSync>()
  readonly #linked = new Set<string>()
  /** Linked edge nodes: they get every change, but no reply waits for them. */
  readonly #edges = new Set<string>()

  constructor(parts: MeshParts) {
    this.#parts = parts
  }

  /** True if a change could reach a majority now. */
  get hasMajority(): boolean {
    return this.#isMajority(this.#linked)
  }

  add(catalog: Catalog, ports: Omit<CatalogSyncPorts, 'peers' | 'handlers'>): void {
    const { handlers, pool: peers } = this.#parts
    const isTooNew = (version: number): boolean =>
      wallMsOf(version) >
      this.#parts.clock.wallMs() + this.#parts.replication.writes.replica.limits.driftMsMax
    this.#syncs.set(catalog, new CatalogSync(catalog, { ...ports, peers, handlers, isTooNew }))
  }

  onLinkUp(peerId: string, isEdge: boolean): void {
    if (isEdge) this.#edges.add(peerId)
    else this.#linked.add(peerId)
    for (const sync of this.#syncs.values()) sync.onLinkUp(peerId)
  }

  onLinkDown(peerId: string): void {
    this.#linked.delete(peerId)
    this.#edges.delete(peerId)
    for (const sync of this.#syncs.values()) sync.onLinkDown(peerId)
  }

  repair(): void {
    for (const sync of this.#syncs.values()) sync.repair()
  }

  /**
   * Sends changes of this node to all peers. `done` waits for all linked data nodes and not only for a majority, because the
   * client's next request may run at any of them. Without such peers it is called within the call.
   */
  share(catalog: Catalog, entries: readonly CatalogEntry[], done: (isConfirmed: boolean) => void): void {
    const sync = this.#syncs.get(catalog)!
    for (const peerId of this.#edges) sync.send(peerId, entries, () => {})
    if (this.#linked.size === 0) return done(this.hasMajority)
    // Earlier requests of a pipeline must reach their primary before the change does.
    this.#parts.forwards.flush()
    const confirmed = new Set<string>()
    let pendingCount = this.#linked.size
    for (const peerId of this.#linked) {
      sync.send(peerId, entries, (digest) => {
        if (digest !== undefined) confirmed.add(peerId)
        if (--pendingCount === 0) done(this.#isMajority(confirmed))
      })
    }
  }

  /** True if this node and these peers are more than half of the nodes that own slots. */
  #isMajority(peerIds: ReadonlySet<string>): boolean {
    const { members } = this.#parts.members.placement
    return (
      2 * members.filter((id) => id === this.#parts.settings.id || peerIds.has(id)).length > members.length
    )
  }
}
