/**
 * Replicates the ACL users to all nodes (users/users.ts). Their changes are ordered (ordered-changes.ts), and
 * they are sent on every new link before any data.
 *
 * A starting node considers its users up to date once a majority (catalogs.ts) has sent its catalogs. Some of those nodes
 * may have missed a change, so it briefly waits for the remaining live nodes too.
 */

import type { Dispatch } from '../../../redis/commands/dispatch.ts'
import type { Catalog, CatalogEntry } from '../../../redis/scripting/catalog.ts'
import type { OrderedCatalog } from '../../../redis/scripting/ordered-catalog.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import type { Pool } from '../../../transport/pool.ts'
import { verbs } from '../../../transport/verbs.ts'
import type { MemberSource } from '../../membership/member-source.ts'
import type { PeerStatuses } from '../../membership/peer-status.ts'
import type { MeshSettings } from '../../membership/settings.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'
import type { MeshCatalogs } from './catalogs.ts'

export interface UsersDeps {
  readonly clock: MeshClock
  readonly memberSource: MemberSource
  readonly node: NodeState
  readonly peerStatuses: PeerStatuses
  readonly pool: Pool
  readonly roles: SlotRoles
  readonly settings: MeshSettings
  /** If false, the users in this node's files never replace those of the mesh. */
  readonly sharesConfiguration: boolean
  readonly catalogs: MeshCatalogs
  readonly dispatch: Dispatch
}

const STRAGGLER_WAIT_MS = 2000

export class MeshUsers {
  readonly #deps: UsersDeps
  readonly #receivedFrom = new Set<string>()
  #majorityMs = Number.POSITIVE_INFINITY

  constructor(deps: UsersDeps) {
    const { catalogs, node, pool, settings } = deps
    const { users } = node
    this.#deps = deps
    users.isKnown = false
    users.edgeUser = settings.edgeUser
    users.restart(node.startedMs, deps.sharesConfiguration)
    const common = {
      isValid: (entry: CatalogEntry) => users.isValid(entry),
      filterForPeer: (peerId: string, entry: CatalogEntry) =>
        pool.isTrusted(peerId) ? entry : users.redactedFor(pool.edgeUserOf(peerId), entry),
    }
    const onChanged = (catalog: Catalog | OrderedCatalog): void => {
      users.refresh()
      // A caching node checks permissions itself, and may not reach the node that made the change. It must get the
      // change before its next freshness proof.
      for (const peerId of node.tracking.caches?.peerIds() ?? []) catalogs.sendChanges(catalog, peerId)
    }
    catalogs.addOrdered(users.catalog, { ...common, onUpdated: () => onChanged(users.catalog) })
    catalogs.add(users.file, {
      ...common,
      verb: verbs.userFile,
      onMerged: () => onChanged(users.file),
      onReceived: (peerId) => {
        if (!users.isKnown) this.#receivedFrom.add(peerId)
        this.checkSynced()
      },
    })
  }

  /** Called at each tick, and when members or links have changed. */
  checkSynced(): void {
    const { catalogs, clock, dispatch, memberSource, node, peerStatuses, roles, settings } = this.#deps
    const { users } = node
    if (users.isKnown) return
    const owners = roles.table.members
    if (!memberSource.hasJoined(owners) || !catalogs.isMajority(this.#receivedFrom)) return
    this.#majorityMs = Math.min(this.#majorityMs, clock.monotonicMs())
    const isAwaited = (id: string): boolean =>
      id !== settings.id && !this.#receivedFrom.has(id) && peerStatuses.mayHold(id)
    if (owners.some(isAwaited) && clock.monotonicMs() < this.#majorityMs + STRAGGLER_WAIT_MS) return
    this.#receivedFrom.clear()
    users.isKnown = true
    const entries = users.supersedeFutureFile(clock.wallMs())
    users.refresh()
    clock.after(0, () => {
      if (entries.length > 0) catalogs.share(users.file, entries, () => {})
      dispatch.retryHeld()
    })
  }

  /** The users of the former mesh must not reach the new one. */
  onMeshChanged(nowMs: number): void {
    this.#deps.node.users.restart(nowMs, false)
  }
}
