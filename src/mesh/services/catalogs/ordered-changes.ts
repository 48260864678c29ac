/**
 * Lets the primary of slot 0 make all changes of the users and the function libraries, one after the other.
 *
 * PROBLEM. A change such as ACL SETUSER edits what is there, so it must see every change that was acknowledged before, also by
 * an earlier primary. The log would ensure that, but only for the owners of slot 0. Every other node needs the catalogs too,
 * and they outlive the data, for example when all owners are lost.
 *
 * RULES.
 *   1. A primary puts its term into the position of a catalog before it changes it. The copy with the highest position replaces
 *      all others as a whole. So whatever a deposed primary does is void once its successor has made a change.
 *   2. A node sends its catalogs ahead of any entries of the log, on the same link. A member that has an entry of the log thus
 *      has the changes that were made before it, and has written them to its disk no later than the entry.
 *   3. The reply to a change waits for the commit of a later entry. Every future primary has that entry, and so the change.
 *   4. The coordinator then waits for all data nodes that it is linked to, because the client's next request may go to any of
 *      them. Those that reply must be a majority (catalogs.ts), since that is whom a starting node asks for the users.
 *   5. A primary changes nothing while a catalog is ahead of its term, because it has probably been deposed. If a majority
 *      confirms its term all the same, the epochs have gone back, and it begins a new era.
 *   6. Two histories do not exchange their catalogs (held-updates.ts), but an edge node may have those of either. So once the
 *      conflict is over, the primary begins a new era too.
 *
 * EXAMPLE. A is cut off, and grants a command to user u at position 1:5. Its entry cannot commit, so its client gets -TIMEOUT. B
 * is elected in term 2, and disables u at 2:6. When A is back, B's users replace its own.
 */

import { compare, type OrderedCatalog, type PrimaryTerm } from '../../../redis/scripting/ordered-catalog.ts'
import type { CatalogChange, CatalogOrder, NodeState } from '../../../redis/session/node-state.ts'
import type { Session } from '../../../redis/session/session.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { MeshSettings } from '../../membership/settings.ts'
import type { MeshReplication } from '../../replication/mesh-replication.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'
import { SERVING } from '../../replication/roles/slot-roles.ts'
import type { LogWriter } from '../../replication/writes/log-writer.ts'
import { clientFlagsOf } from '../../routing/forwarding/forward-codec.ts'
import { isError } from '../../routing/forwarding/merge-replies.ts'
import { errorReply } from '../../routing/forwarding/refusals.ts'
import { type CatalogRequest, sendCatalogRequest } from '../../routing/internal-commands/catalog-requests.ts'
import type { ScatterGather } from '../../routing/scatter-gather.ts'
import { edgeKeyError, type MeshCatalogs } from './catalogs.ts'

export interface OrderedChangesDeps {
  readonly clock: MeshClock
  readonly logWriter: LogWriter
  readonly node: NodeState
  readonly pool: Pool
  readonly replication: MeshReplication
  readonly roles: SlotRoles
  readonly settings: MeshSettings
  readonly catalogs: MeshCatalogs
  readonly routing: { readonly scatterGather: ScatterGather }
  wake(): void
}

const NO_PRIMARY =
  'CLUSTERDOWN users and functions are changed by the primary, and none is available: nothing was changed. Run hypercache status'
const NOT_HERE =
  'TRYAGAIN users and functions are changed by the primary, which this node is not at the moment: nothing was changed'
const NOT_SPREAD = errorReply(
  'TIMEOUT the primary has made the change, but no majority of all nodes has acknowledged it in time. Run hypercache status',
)

export class OrderedChanges implements CatalogOrder {
  readonly #deps: OrderedChangesDeps
  readonly #catalogs: readonly OrderedCatalog[]
  #isConfirming = false
  /** The catalogs that have yet to begin a new era after a conflict, with the era that they had. */
  readonly #disputed = new Map<OrderedCatalog, number>()

  constructor(deps: OrderedChangesDeps) {
    this.#deps = deps
    this.#catalogs = [deps.node.users.catalog, deps.node.scripting.libraries.catalog]
  }

  /** Until the users are known, a change would be applied to those in this node's files. */
  get isPrimary(): boolean {
    const term = this.#term()
    return (
      term !== undefined &&
      this.#deps.node.users.isKnown &&
      !this.#catalogs.some((catalog) => catalog.isAheadOf(term))
    )
  }

  /** Why this node cannot send a change now. One that does not know the users may have admitted a deleted administrator. */
  get obstacle(): string | undefined {
    const { node, roles } = this.#deps
    return node.users.isKnown && roles.primaryId(0) !== undefined && !roles.isQuorumLost(0)
      ? undefined
      : NO_PRIMARY
  }

  isEdgeKey({ connection, isForwarded }: Session): boolean {
    const { pool, settings } = this.#deps
    return (
      isForwarded && connection.remoteAddress !== settings.id && !pool.isTrusted(connection.remoteAddress)
    )
  }

  change({ apply, catalog, mayWait, name, onAcknowledged, request, session }: CatalogChange): void {
    const { catalogs, node, settings } = this.#deps
    if (catalog === node.users.catalog && settings.edgeUser !== undefined)
      return session.writer.error(edgeKeyError(name))
    // The router has taken a transaction to the primary already.
    if (session.isForwarded || !mayWait || this.#isAlone()) return this.changeHere(session, catalog, apply)
    const copy = [request[0], Buffer.from(request[1])] as const
    const clientFlags = clientFlagsOf(session)
    catalogs.whenPossible({ session, name, mayWait, obstacle: () => this.obstacle }, (reply) =>
      this.#send(catalog, clientFlags, copy, (bytes) => {
        if (!isError(bytes)) onAcknowledged?.()
        reply(bytes)
      }),
    )
  }

  changeHere(session: Session, catalog: OrderedCatalog, apply: () => void): void {
    if (catalog === this.#deps.node.users.catalog && this.isEdgeKey(session))
      session.writer.error(edgeKeyError('ACL'))
    else if (this.isPrimary) this.#apply(catalog, apply)
    else session.writer.error(NOT_HERE)
  }

  /** Gives this node's `requirepass` to a default user that has rules of its own. Only the primary knows for sure if it has. */
  followRequirepass(done: (isDone: boolean) => void): void {
    const { users } = this.#deps.node
    const rule = users.requirepassRule
    if (this.#isAlone()) {
      this.#apply(users.catalog, () => users.setDefaultPassword(rule))
      done(true)
    } else if (this.obstacle !== undefined) done(!users.hasOwnDefault)
    else
      this.#send(users.catalog, 0, ['password', Buffer.from(rule)], (reply) =>
        done(!isError(reply) || !users.hasOwnDefault),
      )
  }

  onConflictingHistory(): void {
    for (const catalog of this.#catalogs) this.#disputed.set(catalog, catalog.era)
  }

  /** Rules 5 and 6. */
  onTick(): void {
    const term = this.#term()
    if (term === undefined || this.#isConfirming) return
    const catalog = this.#catalogs.find((other) => other.isAheadOf(term) || this.#hasOutlastedConflict(other))
    if (catalog === undefined) return
    const { position } = catalog
    this.#isConfirming = true
    this.#deps.replication.readRounds.confirm([0], (isConfirmed) => {
      this.#isConfirming = false
      const currentTerm = this.#term()
      const isSameTerm = currentTerm !== undefined && compare(currentTerm, term) === 0
      if (isConfirmed && isSameTerm && catalog.position === position) catalog.beginEra(term)
    })
  }

  #hasOutlastedConflict(catalog: OrderedCatalog): boolean {
    return this.#disputed.get(catalog) === catalog.era && this.#deps.replication.historyConflict === null
  }

  #term(): PrimaryTerm | undefined {
    const { logWriter, roles } = this.#deps
    return roles.roles[0] === SERVING ? logWriter.termAt(0) : undefined
  }

  /** A single node without a disk has no log. */
  #isAlone(): boolean {
    return this.#deps.node.router === null && this.isPrimary
  }

  /** A request that changes nothing is committed too, because its reply reveals the catalog. */
  #apply(catalog: OrderedCatalog, apply: () => void): void {
    const { logWriter, catalogs, replication, node } = this.#deps
    catalog.claim(this.#term()!)
    apply()
    catalogs.broadcast(catalog)
    if (node.router === null) return
    logWriter.requireEntry(0)
    // Makes the reply wait at level ONE too.
    replication.readRounds.noteSlot(0)
  }

  /** Deferred, because the primary may be this node, which cannot run one request in the middle of another. */
  #send(
    catalog: OrderedCatalog,
    clientFlags: number,
    request: CatalogRequest,
    done: (reply: Buffer) => void,
  ): void {
    const { catalogs, clock, routing, wake } = this.#deps
    clock.after(0, () => {
      sendCatalogRequest(routing.scatterGather.subRequestDeps, clientFlags, request, (borrowed) => {
        const reply = Buffer.from(borrowed)
        if (isError(reply)) done(reply)
        else catalogs.confirm(catalog, (isMajority) => done(isMajority ? reply : NOT_SPREAD))
      })
      wake()
    })
  }
}
