/**
 * Keeps this node's catalogs in sync with its peers, and reports whether a change has reached a majority. Each
 * component registers its catalog in its constructor, with its own message type (verb). Edge nodes get the catalogs
 * too.
 *
 * In this majority, each node is weighted by the slots that it stores. If nodes counted equally, the loss of a host that
 * runs most of them would stop changes, and logins at restarted nodes, although every key still has its quorum.
 */

import type { MeshServices } from '../membership/services.ts'
import { CatalogSync, type CatalogSyncPorts } from '../replication/catalog-sync.ts'
import { errorReply } from '../routing/forwarding/refusals.ts'
import type { Catalog, CatalogEntry } from '../scripting/catalog.ts'
import { ReplyPlaceholder } from '../session/reply-placeholder.ts'
import type { Session } from '../session/session.ts'
import { isPossibleVersion, wallMsOf } from '../store/hybrid-logical-clock.ts'

export type CatalogsDeps = Pick<
  MeshServices,
  'roles' | 'clock' | 'forwards' | 'handlers' | 'members' | 'meshTime' | 'node' | 'pool' | 'settings' | 'wake'
>

/** A client's request that changes a catalog. */
export interface ChangeRequest {
  readonly session: Session
  /** The command, for errors. */
  readonly name: string
  /** False inside a transaction, where a reply cannot wait for other nodes. */
  readonly mayWait: boolean
  /** An extra precondition that the change waits for, along with the majority. */
  isReady?(): boolean
}

/** Changes the catalog of this node. Returns the entries and the reply, or only an error reply. */
type MakeChange = () => { readonly entries: readonly CatalogEntry[]; readonly reply: Buffer } | Buffer

/** Wait for a majority as long as a key request would, because the node may have just started. */
const [WAIT_MS, POLL_INTERVAL_MS] = [3000, 100]

/** The whole script catalog may exceed the frame limit for edge nodes (edge/edge-policy.ts). */
const EDGE_FRAME_BYTES = 2 ** 20
/**
 * How far a version's timestamp may be ahead of the cluster-wide clock (mesh time) if its sender has only an edge key,
 * the restricted credential for edge nodes.
 */
const EDGE_LEAD_MS_MAX = 120_000

export class MeshCatalogs {
  readonly #deps: CatalogsDeps
  readonly #syncs = new Map<Catalog, CatalogSync>()
  /** Linked data nodes. */
  readonly linkedDataNodes = new Set<string>()
  /** Linked edge nodes: they get every change, but no reply waits for them. */
  readonly #edges = new Set<string>()

  constructor(deps: CatalogsDeps) {
    this.#deps = deps
  }

  /** True if a change could reach a majority now. */
  get hasMajority(): boolean {
    return this.isMajority(this.linkedDataNodes)
  }

  add(
    catalog: Catalog,
    ports: Omit<CatalogSyncPorts, 'peers' | 'handlers' | 'frameBytes' | 'isTooNew'>,
  ): void {
    const { clock, handlers, meshTime, pool: peers } = this.#deps
    catalog.meshTimeMs = () => meshTime.nowMs()
    const isTooNew = (version: number, isTrusted: boolean): boolean => {
      if (isTrusted) return !isPossibleVersion(version)
      const latestMs = (meshTime.nowMs() ?? clock.wallMs()) + EDGE_LEAD_MS_MAX
      return wallMsOf(version) > Math.max(latestMs, wallMsOf(catalog.lastVersion) + 1)
    }
    const frameBytes = this.#deps.settings.isEdge ? EDGE_FRAME_BYTES : Number.POSITIVE_INFINITY
    this.#syncs.set(catalog, new CatalogSync(catalog, { ...ports, frameBytes, peers, handlers, isTooNew }))
  }

  onLinkUp(peerId: string, isEdge: boolean): void {
    if (isEdge) this.#edges.add(peerId)
    else this.linkedDataNodes.add(peerId)
    for (const sync of this.#syncs.values()) sync.onLinkUp(peerId)
  }

  onLinkDown(peerId: string): void {
    this.linkedDataNodes.delete(peerId)
    this.#edges.delete(peerId)
    for (const sync of this.#syncs.values()) sync.onLinkDown(peerId)
  }

  repair(): void {
    for (const sync of this.#syncs.values()) sync.repair()
  }

  sendChanges(catalog: Catalog, peerId: string): void {
    this.#syncs.get(catalog)!.sendChanges(peerId)
  }

  /**
   * Sends local changes to all peers. `done` waits for all linked data nodes rather than just a majority, because the
   * client's next request may run on any of them. If there are none, it waits only for this node's disk, as a write does.
   */
  share(catalog: Catalog, entries: readonly CatalogEntry[], done: (isCommitted: boolean) => void): void {
    const sync = this.#syncs.get(catalog)!
    for (const peerId of this.#edges) sync.send(peerId, entries, () => {})
    const { disk, pause } = this.#deps.node
    if (this.linkedDataNodes.size === 0) {
      if (disk === null || disk.isWithdrawn || pause.isOn) return done(this.hasMajority)
      return disk.whenCommitted(() => done(this.hasMajority))
    }
    // Earlier requests of a pipeline must reach their primary before the change does.
    this.#deps.forwards.flush()
    const acked = new Set<string>()
    let pendingCount = this.linkedDataNodes.size
    for (const peerId of this.linkedDataNodes) {
      sync.send(peerId, entries, (digest) => {
        if (digest !== undefined) acked.add(peerId)
        if (--pendingCount > 0) return
        if (disk?.isWithdrawn) done(this.isMajority(acked, false))
        else if (disk === null || pause.isOn) done(this.isMajority(acked))
        else disk.whenSynced(() => done(this.isMajority(acked)))
      })
    }
  }

  /** Makes a change once a majority is reachable, and replies when the other nodes have it. */
  change({ isReady, mayWait, name, session }: ChangeRequest, catalog: Catalog, make: MakeChange): void {
    const { clock, node, settings, wake } = this.#deps
    if (settings.edgeUser !== undefined)
      return session.writer.error(
        `NOPERM this node has only an edge key, so it cannot change users or settings of the mesh: send ${name} to a data node`,
      )
    const untilMs = clock.monotonicMs() + (mayWait ? WAIT_MS : 0)
    let placeholder: ReplyPlaceholder | undefined
    let hasReplied = false
    const reply = (bytes: Buffer): void => {
      if (hasReplied) return
      hasReplied = true
      if (placeholder === undefined) session.writer.raw(bytes, 0, bytes.length)
      else placeholder.fill(bytes)
    }
    const attempt = (): void => {
      if (this.hasMajority && isReady?.() !== false) {
        const result = make()
        if (Buffer.isBuffer(result)) return reply(result)
        const timeoutError = `TIMEOUT ${name} has changed this node, but no majority has acknowledged it in time: send it again`
        this.share(catalog, result.entries, (isCommitted) =>
          reply(isCommitted ? result.reply : errorReply(timeoutError)),
        )
        wake()
        if (!mayWait) reply(result.reply)
      } else if (clock.monotonicMs() >= untilMs)
        reply(
          errorReply(
            `NOREPLICAS ${name} changes all nodes, and no majority of them is reachable: nothing was changed. Run hypercache status`,
          ),
        )
      // Stop if the client has disconnected: it may have sent a newer change on another connection.
      else clock.after(POLL_INTERVAL_MS, () => node.clients.get(session.id) === session && attempt())
    }
    attempt()
    if (hasReplied) return
    placeholder = new ReplyPlaceholder(session)
    placeholder.hold()
  }

  /** True if this node and these peers store more than half of all copies. */
  isMajority(peerIds: ReadonlySet<string>, countsSelf = true): boolean {
    const { roles, settings } = this.#deps
    return roles.lists.hasMostCopies((id) => (countsSelf && id === settings.id) || peerIds.has(id))
  }
}
