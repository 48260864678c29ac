/**
 * The data node's side of its links to edge nodes (edge-node.ts). Edge nodes do not gossip, so it sends them the member
 * list, and notices that a peer is busy with a long command.
 *
 * An edge node's process may be frozen at any time, so nothing here waits for one, and its state is dropped with its
 * link.
 */

import { encodeMembers } from '../../mesh/membership/member-list.ts'
import type { MeshMembers } from '../../mesh/membership/members.ts'
import { INITIAL_ORDER } from '../../mesh/replication/store/database-order.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { edgesChanged } from '../../runtime/log/edge-messages.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { BusyNotice } from '../../transport/busy-notice.ts'
import type { Link } from '../../transport/link.ts'
import { EMPTY_BODY } from '../../transport/link-ports.ts'
import { type VerbFields, verbs } from '../../transport/verbs.ts'

export interface EdgeLinksDeps {
  readonly clock: MeshClock
  readonly members: MeshMembers
  readonly node: NodeState
  readonly space: Keyspace
}

/** Minimum interval between log lines, because edge nodes may connect and disconnect constantly. */
const LOG_INTERVAL_MS = 10_000

export class EdgeLinks {
  readonly #deps: EdgeLinksDeps
  /** The SWAPDB mapping, and when it last changed here. An edge node follows the data node with the latest change. */
  #databaseOrder = { bytes: Buffer.from(INITIAL_ORDER), version: 0 }
  readonly #links = new Map<string, Link>()
  /** Links that do not have the current member list yet. */
  readonly #staleLinks = new Set<Link>()
  #list = EMPTY_BODY
  #fields = ''
  #listed: unknown
  #unadmittedCount = 0
  #unlogged = { connected: 0, disconnected: 0 }
  #loggedMs = Number.NEGATIVE_INFINITY

  constructor(deps: EdgeLinksDeps) {
    this.#deps = deps
  }

  get count(): number {
    return this.#links.size
  }

  has(id: string): boolean {
    return this.#links.has(id)
  }

  all(): Iterable<Link> {
    return this.#links.values()
  }

  onLinkUp(link: Link): void {
    this.#links.set(link.peer.id, link)
    this.#staleLinks.add(link)
    this.#unlogged.connected++
    this.onMembers()
  }

  onLinkReplaced(link: Link): void {
    this.#staleLinks.delete(this.#links.get(link.peer.id)!)
    this.#links.set(link.peer.id, link)
    this.#staleLinks.add(link)
  }

  onLinkDown(id: string): void {
    this.#links.delete(id)
    this.#unlogged.disconnected++
  }

  /** Sends the member list if it has changed. */
  onMembers(): void {
    if (this.count === 0) return this.#staleLinks.clear()
    const { members } = this.#deps
    const fields: VerbFields<'members'> = [
      members.replicationFactor,
      this.#databaseOrder.version,
      this.#databaseOrder.bytes,
      members.epoch,
      members.placementMode,
      members.preferredId,
    ]
    const list = encodeMembers(members.listMembers())
    if (!list.equals(this.#list) || String(fields) !== this.#fields)
      for (const link of this.#links.values()) this.#staleLinks.add(link)
    this.#list = list
    this.#fields = String(fields)
    this.#listed = members.listed
    this.#unadmittedCount = members.unadmitted.length
    for (const link of this.#staleLinks) {
      link.request(verbs.members, fields, list, Number.POSITIVE_INFINITY, (outcome) => {
        if (outcome.kind === 'failed' && outcome.reason !== 'refused' && link.isUp && link.isUsable)
          this.#staleLinks.add(link)
      })
    }
    this.#staleLinks.clear()
  }

  #followDatabaseOrder(): void {
    const { clock, space } = this.#deps
    const { bytes, version } = this.#databaseOrder
    if (bytes.equals(space.databaseMap)) return
    this.#databaseOrder = {
      bytes: Buffer.from(space.databaseMap),
      version: space.hlc.next(clock.wallMs(), version),
    }
    this.onMembers()
  }

  onTick(nowMs: number): void {
    this.#followDatabaseOrder()
    if (this.#staleLinks.size > 0 || (this.count > 0 && this.#haveMembersChanged())) this.onMembers()
    const { connected, disconnected } = this.#unlogged
    if (connected + disconnected === 0 || nowMs - this.#loggedMs < LOG_INTERVAL_MS) return
    const fields = { connected, disconnected, count: this.count }
    this.#deps.node.log.report('notice', 'edge-nodes', edgesChanged(fields), fields)
    this.#unlogged = { connected: 0, disconnected: 0 }
    this.#loggedMs = nowMs
  }

  /** Not every change to the members emits an event. */
  #haveMembersChanged(): boolean {
    const { members } = this.#deps
    return this.#listed !== members.listed || this.#unadmittedCount !== members.unadmitted.length
  }

  forwardBusyNotice({ generation, id, sentMs }: BusyNotice): void {
    for (const link of this.#links.values()) link.send(verbs.busyNotice, [id, generation, sentMs])
  }
}
