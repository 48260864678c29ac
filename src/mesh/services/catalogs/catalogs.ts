/**
 * Keeps this node's catalogs in sync with its peers, and reports whether a change has reached a majority. Each
 * component registers its catalog in its constructor. Edge nodes get the catalogs too. Any node may change a
 * last-writer-wins catalog, but only one primary changes an ordered one (ordered-changes.ts).
 *
 * In this majority, each node is weighted by the slots that it stores. If nodes counted equally, the loss of a host that
 * runs most of them would stop changes, and logins at restarted nodes, although every key still has its quorum.
 */

import type { Membership } from '../../../../gossip/index.ts'
import { historyIdOf } from '../../../raft/lineage.ts'
import { Catalog, type CatalogEntry } from '../../../redis/scripting/catalog.ts'
import type { OrderedCatalog } from '../../../redis/scripting/ordered-catalog.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import { ReplyPlaceholder } from '../../../redis/session/reply-placeholder.ts'
import type { Session } from '../../../redis/session/session.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { isPossibleVersion, wallMsOf } from '../../../store/hybrid-logical-clock.ts'
import type { Link } from '../../../transport/link.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import type { MeshTime } from '../../membership/mesh-time.ts'
import type { MeshSettings } from '../../membership/settings.ts'
import type { MeshReplication } from '../../replication/mesh-replication.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'
import type { Forwards } from '../../routing/forwarding/forwards.ts'
import { errorReply } from '../../routing/forwarding/refusals.ts'
import { CatalogSync, type CatalogSyncPorts } from './catalog-sync.ts'
import { HeldUpdates } from './held-updates.ts'
import type { OrderedCatalogPorts, OrderedCatalogSync } from './ordered-catalog-sync.ts'

export interface CatalogsDeps {
  readonly clock: MeshClock
  readonly forwards: Forwards
  readonly handlers: Verbs
  readonly membership: Membership
  readonly meshTime: MeshTime
  readonly node: NodeState
  readonly pool: Pool
  readonly replication: MeshReplication
  readonly roles: SlotRoles
  readonly settings: MeshSettings
  readonly catalogFrameBytes: number
  readonly OrderedSync: typeof OrderedCatalogSync
  wake(): void
}

/** A client's request that changes a catalog. */
export interface ChangeRequest {
  readonly session: Session
  /** The command, for errors. */
  readonly name: string
  /** False inside a transaction, where a reply cannot wait for other nodes. */
  readonly mayWait: boolean
  /** Returns an error while something other than the lack of a majority prevents the change. */
  obstacle?(): string | undefined
}

interface Change {
  readonly entries: readonly CatalogEntry[]
  readonly reply: Buffer
  /** A further step, which follows when the other nodes have the entries. Its error replaces the reply. */
  readonly next?: ((done: (error: Buffer | undefined) => void) => void) | undefined
}

/** Changes the catalog of this node, or returns an error reply. */
type MakeChange = () => Change | Buffer

/** Wait for a majority as long as a key request would, because the node may have just started. */
const [WAIT_MS, POLL_INTERVAL_MS] = [3000, 100]

/**
 * How far a version's timestamp may be ahead of the cluster-wide clock (mesh time) if its sender has only an edge key,
 * the restricted credential for edge nodes.
 */
const EDGE_LEAD_MS_MAX = 120_000

export class MeshCatalogs {
  readonly #deps: CatalogsDeps
  readonly #syncs = new Map<Catalog, CatalogSync>()
  /** Indexed by the number that names the catalog in frames. */
  readonly #ordered: OrderedCatalogSync[] = []
  readonly #held: HeldUpdates
  /** Linked data nodes. */
  readonly linkedDataNodes = new Set<string>()
  /** Linked edge nodes: they get every change, but no reply waits for them. */
  readonly #edges = new Set<string>()

  constructor(deps: CatalogsDeps) {
    const { replication, handlers, pool } = deps
    this.#deps = deps
    this.#held = new HeldUpdates({
      hasHistory: (historyId) => (replication.historyId ?? historyId) === historyId,
      closeLink: (peerId) => pool.upLink(peerId)?.close('dropped'),
    })
    handlers.bind('catalog', (from, { body, fields: [number, meshId, historyId] }) => {
      this.#held.add(from, historyId, body, (bytes) => {
        const error = this.#ordered[number]!.onUpdate(from, meshId, bytes)
        if (error !== undefined) from.onProtocolError(error)
      })
    })
    handlers.bind('catalog-position', (from, { correlation, fields }) =>
      from.reply(correlation, this.#ordered[fields[0]]!.catalog.position),
    )
    replication.beforeEntries(this.#sendOrdered)
  }

  /** True if a change could reach a majority now. */
  get hasMajority(): boolean {
    return this.isMajority(this.linkedDataNodes)
  }

  add(
    catalog: Catalog,
    ports: Omit<CatalogSyncPorts, 'peers' | 'handlers' | 'frameBytes' | 'isTooNew'>,
  ): void {
    const { catalogFrameBytes: frameBytes, clock, handlers, meshTime, pool: peers } = this.#deps
    catalog.meshTimeMs = () => meshTime.nowMs()
    const isTooNew = (version: number, isTrusted: boolean): boolean => {
      if (isTrusted) return !isPossibleVersion(version)
      const latestMs = (meshTime.nowMs() ?? clock.wallMs()) + EDGE_LEAD_MS_MAX
      return wallMsOf(version) > Math.max(latestMs, wallMsOf(catalog.lastVersion) + 1)
    }
    this.#syncs.set(catalog, new CatalogSync(catalog, { ...ports, frameBytes, peers, handlers, isTooNew }))
  }

  addOrdered(
    catalog: OrderedCatalog,
    ports: Pick<OrderedCatalogPorts, 'filterForPeer' | 'isValid' | 'onUpdated'>,
  ): void {
    const { clock, replication, membership, OrderedSync, pool, wake } = this.#deps
    const common = {
      clock,
      pool,
      wake,
      meshId: () => membership.identity.meshId,
      historyId: () => replication.historyId ?? historyIdOf([]),
    }
    this.#ordered.push(new OrderedSync(catalog, { ...ports, ...common, number: this.#ordered.length }))
  }

  onDataLinkUp(peerId: string): void {
    this.linkedDataNodes.add(peerId)
    this.#sendAll(peerId)
  }

  onEdgeLinkUp(peerId: string): void {
    this.#edges.add(peerId)
    this.#sendAll(peerId)
  }

  /** The ordered catalogs come first, so that a peer has the users when it gets their file (users.ts). */
  #sendAll(peerId: string): void {
    this.#sendOrdered(this.#deps.pool.upLink(peerId))
    for (const sync of this.#syncs.values()) sync.onLinkUp(peerId)
  }

  onLinkDown(peerId: string): void {
    this.linkedDataNodes.delete(peerId)
    this.#edges.delete(peerId)
    this.#held.onLinkDown(peerId)
    for (const sync of this.#syncs.values()) sync.onLinkDown(peerId)
  }

  onCompatibleHistory(peerId: string): void {
    this.#held.onCompatible(peerId)
  }

  repair(): void {
    const { pool } = this.#deps
    for (const sync of this.#syncs.values()) sync.repair()
    for (const peerId of this.linkedDataNodes)
      for (const sync of this.#ordered) sync.repair(pool.upLink(peerId))
    for (const peerId of this.#edges) for (const sync of this.#ordered) sync.repairEdge(pool.upLink(peerId))
  }

  sendChanges(catalog: Catalog | OrderedCatalog, peerId: string): void {
    if (catalog instanceof Catalog) this.#syncs.get(catalog)!.sendChanges(peerId)
    else this.#syncOf(catalog).send(this.#deps.pool.upLink(peerId))
  }

  broadcast(catalog: OrderedCatalog): void {
    for (const peerId of this.#linkedPeerIds()) this.sendChanges(catalog, peerId)
  }

  /** Like `share`, for a change that the primary has made and sent to this node. */
  confirm(catalog: OrderedCatalog, done: (isCommitted: boolean) => void): void {
    this.#awaitDataNodes((peerId, onOutcome) => {
      if (this.#deps.replication.conflictsWith(peerId)) onOutcome(false)
      else this.#syncOf(catalog).confirm(peerId, onOutcome)
    }, done)
  }

  /**
   * Sends local changes to all peers. `done` waits for all linked data nodes rather than just a majority, because the
   * client's next request may run on any of them. If there are none, it waits only for this node's disk, as a write does.
   */
  share(catalog: Catalog, entries: readonly CatalogEntry[], done: (isCommitted: boolean) => void): void {
    const sync = this.#syncs.get(catalog)!
    for (const peerId of this.#edges) sync.send(peerId, entries, () => {})
    // Earlier requests of a pipeline must reach their primary before the change does.
    if (this.linkedDataNodes.size > 0) this.#deps.forwards.flush()
    this.#awaitDataNodes(
      (peerId, onOutcome) => sync.send(peerId, entries, (digest) => onOutcome(digest !== undefined)),
      done,
    )
  }

  /** Makes a change once a majority is reachable, and replies when the other nodes have it. */
  change(request: ChangeRequest, catalog: Catalog, make: MakeChange): void {
    const { mayWait, name, session } = request
    if (this.#deps.settings.edgeUser !== undefined) return session.writer.error(edgeKeyError(name))
    this.whenPossible(request, (reply) => {
      const result = make()
      if (Buffer.isBuffer(result)) return reply(result)
      const { entries, next = (done) => done(undefined) } = result
      const timeoutError = `TIMEOUT ${name} has changed this node, but no majority has acknowledged it in time: send it again`
      this.share(catalog, entries, (isCommitted) =>
        next((error) => reply(isCommitted ? (error ?? result.reply) : errorReply(timeoutError))),
      )
      this.#deps.wake()
      if (!mayWait) reply(result.reply)
    })
  }

  /** Calls `start` once a majority is reachable, and holds the client until that has replied. Only the first reply counts. */
  whenPossible(
    { mayWait, name, obstacle, session }: ChangeRequest,
    start: (reply: (bytes: Buffer) => void) => void,
  ): void {
    const { clock, node } = this.#deps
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
      const error = this.hasMajority
        ? obstacle?.()
        : `NOREPLICAS ${name} changes all nodes, and no majority of them is reachable: nothing was changed. Run hypercache status`
      if (error === undefined) start(reply)
      else if (clock.monotonicMs() >= untilMs) reply(errorReply(error))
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

  #awaitDataNodes(
    ask: (peerId: string, onOutcome: (hasIt: boolean) => void) => void,
    done: (isCommitted: boolean) => void,
  ): void {
    const { disk, pause } = this.#deps.node
    if (this.linkedDataNodes.size === 0) {
      if (disk === null || disk.isWithdrawn || pause.isOn) return done(this.hasMajority)
      return disk.whenCommitted(() => done(this.hasMajority))
    }
    const acked = new Set<string>()
    let pendingCount = this.linkedDataNodes.size
    for (const peerId of this.linkedDataNodes) {
      ask(peerId, (hasIt) => {
        if (hasIt) acked.add(peerId)
        if (--pendingCount > 0) return
        if (disk?.isWithdrawn) done(this.isMajority(acked, false))
        else if (disk === null || pause.isOn) done(this.isMajority(acked))
        else disk.whenSynced(() => done(this.isMajority(acked)))
      })
    }
  }

  #linkedPeerIds(): string[] {
    return [...this.linkedDataNodes, ...this.#edges]
  }

  readonly #sendOrdered = (link: Link | undefined): void => {
    for (let at = 0; at < this.#ordered.length; at++) this.#ordered[at]!.send(link)
  }

  #syncOf(catalog: OrderedCatalog): OrderedCatalogSync {
    return this.#ordered.find((sync) => sync.catalog === catalog)!
  }
}

export function edgeKeyError(command: string): string {
  return `NOPERM this node has only an edge key, so it cannot change users or settings of the mesh: send ${command} to a data node`
}
