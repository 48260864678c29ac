/**
 * Copies the ordered catalogs between nodes (catalogs/ordered-changes.ts).
 *
 * A data node sends a catalog on every new link, and afterwards only what has changed since it last did. These frames are never
 * shed or refused, so the peer has the catalog before it gets any later frame. A node that has received a change passes it on
 * only to peers that turn out to lack it. Edge nodes only receive.
 *
 *   update   f64 era | f64 epoch | f64 shard | f64 term | f64 index | f64 since index | entries (catalog-sync.ts)
 */

import { isCount, NO_MESH_ID } from '../../../../gossip/index.ts'
import type { CatalogEntry } from '../../../redis/scripting/catalog.ts'
import {
  type CatalogPosition,
  type CatalogUpdate,
  compare,
  type OrderedCatalog,
} from '../../../redis/scripting/ordered-catalog.ts'
import type { Clock } from '../../../runtime/scheduling/clock.ts'
import type { Link } from '../../../transport/link.ts'
import { EMPTY_BODY, type PeerChannel } from '../../../transport/link-ports.ts'
import type { Pool } from '../../../transport/pool.ts'
import { verbs } from '../../../transport/verbs.ts'
import { CONFIRMATION_TIMEOUT_MS, decodeEntries, encodeEntries } from './catalog-sync.ts'

export interface OrderedCatalogPorts {
  readonly pool: Pool
  readonly clock: Clock
  /** Names the catalog in frames. */
  readonly number: number
  meshId(): number
  historyId(): string
  wake(): void
  isValid(entry: CatalogEntry): boolean
  /** Returns the entry as this peer should see it. */
  filterForPeer?(peerId: string, entry: CatalogEntry): CatalogEntry
  /** Called when a peer's update has changed the catalog. */
  onUpdated?(): void
}

const HEADER_BYTES = 6 * 8
const POLL_INTERVAL_MS = 20

export class OrderedCatalogSync {
  readonly catalog: OrderedCatalog
  readonly #ports: OrderedCatalogPorts
  /** What the peer will have at least, once it has read the link. Frames on a link that was replaced may have been lost. */
  readonly #known = new WeakMap<PeerChannel, CatalogPosition>()
  readonly #asked = new WeakSet<PeerChannel>()
  readonly #sentMeshIds = new WeakMap<PeerChannel, number>()

  constructor(catalog: OrderedCatalog, ports: OrderedCatalogPorts) {
    this.catalog = catalog
    this.#ports = ports
  }

  /** Called before every append, so it allocates nothing if the peer is up to date. */
  send(link: Link | undefined): void {
    if (link === undefined) return
    const known = this.#known.get(link)
    if (known !== this.catalog.position) this.#sendUpdate(link, known)
  }

  /** Covers senders that have died in the middle of a broadcast. An unchanged catalog generates no traffic. */
  repair(link: Link | undefined): void {
    if (link === undefined || this.#asked.has(link)) return
    const { position } = this.catalog
    const known = this.#known.get(link)
    if (known === undefined) this.#sendUpdate(link, known)
    if (known === undefined || known === position) return
    this.#asked.add(link)
    this.#ask(link, (reached) => {
      this.#asked.delete(link)
      if (reached === undefined || this.#known.get(link) !== known) return
      if (compare(reached, position) >= 0) this.#known.set(link, position)
      else this.send(link)
    })
  }

  /** An edge node may have connected before this node had a mesh, and still have the catalog of a former one. */
  repairEdge(link: Link | undefined): void {
    if (link === undefined || this.#asked.has(link)) return
    if (this.#sentMeshIds.get(link) !== this.#ports.meshId()) this.#known.delete(link)
    this.repair(link)
  }

  /** Reports whether the peer has stored the present state of the catalog, or a later one. */
  confirm(peerId: string, done: (hasIt: boolean) => void): void {
    const { clock, pool } = this.#ports
    const { position } = this.catalog
    const untilMs = clock.monotonicMs() + CONFIRMATION_TIMEOUT_MS
    const attempt = (): void => {
      const link = pool.upLink(peerId)
      if (link === undefined || clock.monotonicMs() >= untilMs) return done(false)
      this.send(link)
      this.#ask(link, (reached) => {
        if (reached === undefined || compare(reached, position) >= 0) done(reached !== undefined)
        // An edge node cannot send the change, and its question has overtaken the frame of the primary.
        else clock.after(POLL_INTERVAL_MS, attempt)
      })
    }
    attempt()
  }

  /** Returns an error if the frame is invalid. The link must then be closed, because later frames rely on this one. */
  onUpdate(from: PeerChannel, meshId: number, body: Buffer): string | undefined {
    const { catalog } = this
    const { isValid, onUpdated } = this.#ports
    const update = decodeUpdate(body)
    if (!update?.entries.every(isValid)) return 'malformed catalog entries'
    const { position } = catalog
    if (!this.apply(update, meshId)) return 'a catalog update that does not follow the last one'
    if (catalog.position === position) return undefined
    if (this.#known.has(from)) this.#known.set(from, catalog.position)
    onUpdated?.()
    return undefined
  }

  /** Returns false if the update does not follow the last one. */
  protected apply(update: CatalogUpdate, _meshId: number): boolean {
    return this.catalog.apply(update)
  }

  #sendUpdate(link: Link, known: CatalogPosition | undefined): void {
    const { filterForPeer, historyId, meshId, number, wake } = this.#ports
    if (!link.isUsable) return
    const update = this.catalog.updateFrom(known)
    const entries = update.entries.map((entry) => filterForPeer?.(link.peer.id, entry) ?? entry)
    const body = encodeUpdate({ ...update, entries })
    this.#known.set(link, update.position)
    if (update.sinceIndex === 0) this.#sentMeshIds.set(link, meshId())
    link.forceSend(verbs.catalog, [number, meshId(), historyId()], body, body.length)
    wake()
  }

  #ask(link: Link, done: (reached: CatalogPosition | undefined) => void): void {
    link.request(
      verbs.catalogPosition,
      [this.#ports.number],
      EMPTY_BODY,
      CONFIRMATION_TIMEOUT_MS,
      (outcome) => done(outcome.kind === 'reply' ? outcome.fields : undefined),
    )
    this.#ports.wake()
  }
}

/** The variant for edge nodes, which only receive. */
export class CatalogFollower extends OrderedCatalogSync {
  /** The mesh that the catalog belongs to. */
  #meshId = NO_MESH_ID

  override send(): void {}

  override repair(): void {}

  /** An edge node outlives a mesh whose data nodes all restart, and the positions of two meshes are not comparable. */
  protected override apply(update: CatalogUpdate, meshId: number): boolean {
    const isNewMesh = meshId !== NO_MESH_ID && meshId !== this.#meshId && update.sinceIndex === 0
    if (!isNewMesh) return super.apply(update, meshId)
    this.#meshId = meshId
    this.catalog.replace(update.position, update.entries)
    return true
  }
}

export function encodeUpdate({ entries, position, sinceIndex }: CatalogUpdate): Buffer {
  const header = Buffer.alloc(HEADER_BYTES)
  for (const [at, number] of [...position, sinceIndex].entries()) header.writeDoubleLE(number, 8 * at)
  return Buffer.concat([header, encodeEntries(entries)])
}

export function decodeUpdate(body: Buffer): CatalogUpdate | undefined {
  if (body.length < HEADER_BYTES) return undefined
  const at = (index: number): number => body.readDoubleLE(8 * index)
  const position: CatalogPosition = [at(0), at(1), at(2), at(3), at(4)]
  const entries = decodeEntries(body.subarray(HEADER_BYTES))
  // Leaves room for later changes to count on.
  const isValid = [...position, at(5)].every((number) => isCount(number) && number < 2 ** 52)
  return isValid && entries !== undefined ? { position, sinceIndex: at(5), entries } : undefined
}
