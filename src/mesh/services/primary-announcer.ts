/**
 * Publishes `+switch-master` when the primary changes in single-primary mode, as Redis Sentinel does. Each node
 * notifies its own subscribers. Nothing is published in sharded mode.
 */

import type { NodeInfo } from '../../redis/session/mesh-interface.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import type { MeshMembers } from '../membership/members.ts'
import type { PeerStatuses } from '../membership/peer-status.ts'
import type { SlotRoles } from '../replication/roles/slot-roles.ts'
import { SERVING } from '../replication/roles/slot-roles.ts'

export interface PrimaryAnnouncerDeps {
  readonly members: MeshMembers
  readonly node: NodeState
  readonly peerStatuses: PeerStatuses
  readonly roles: SlotRoles
  readonly selfId: string
}

const CHANNEL = '+switch-master'
/**
 * Only patterns with this prefix match, because on a standalone Redis `PSUBSCRIBE *` receives only what clients
 * publish.
 */
const PREFIX = '+'

export class PrimaryAnnouncer {
  readonly #deps: PrimaryAnnouncerDeps
  /** Includes the address, because the node may have been removed from the mesh by the time it is needed. */
  #primary: NodeInfo | undefined
  #candidate: { readonly id: string | undefined; readonly sinceMs: number } = { id: undefined, sinceMs: 0 }

  constructor(deps: PrimaryAnnouncerDeps) {
    this.#deps = deps
  }

  onTick(nowMs: number): void {
    const { members, node, peerStatuses, roles, selfId } = this.#deps
    const id = roles.isSinglePrimary ? roles.primaryId(0) : undefined
    if (id !== this.#candidate.id) this.#candidate = { id, sinceMs: nowMs }
    if (id === undefined || id === this.#primary?.id || !(members.hasCaughtUp || members.hasSteppedDown))
      return
    // A partitioned node assumes each owner in turn to be the primary, and must not direct clients to it without
    // evidence.
    const isVerified =
      id === selfId ? roles.roles[0] === SERVING : peerStatuses.lastSeenMs(id) > this.#candidate.sinceMs
    if (!isVerified) return
    const { channels, config, mesh } = node
    const primary = mesh.nodes().find((member) => member.id === id)
    if (primary === undefined) return
    const former = this.#primary
    this.#primary = primary
    if (former === undefined) return
    for (const name of config.list('sentinel-master-names')) {
      for (const kind of ['port', 'tlsPort'] as const) {
        if (primary[kind] === 0) continue
        const text = `${name} ${former.host} ${former[kind]} ${primary.host} ${primary[kind]}`
        channels.publishByKind(kind === 'tlsPort', CHANNEL, Buffer.from(text, 'latin1'), PREFIX)
      }
    }
  }
}
