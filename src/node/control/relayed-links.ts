/**
 * Reports this node's relayed links (transport/relay/relays.ts) to the operator, because a relay hides the network
 * fault from everyone else. A link is often relayed for a moment while a partition heals, which is not reported.
 */

import type { PeerStatuses } from '../../mesh/membership/peer-status.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import { directAgain, relayed } from '../../runtime/log/relay-messages.ts'
import type { Pool } from '../../transport/pool.ts'

interface RelayedLinksDeps {
  readonly peerStatuses: PeerStatuses
  readonly pool: Pool
  readonly eventLog: MeshEventLog
}

interface RelayedLink {
  readonly sinceMs: number
  isReported: boolean
}

const POLL_INTERVAL_MS = 500
const REPORT_AFTER_MS = 1500

export class RelayedLinks {
  readonly #deps: RelayedLinksDeps
  /** By member ID. An entry outlasts a change of route. */
  readonly #relayedLinks = new Map<string, RelayedLink>()
  #nextPollMs = 0

  constructor(deps: RelayedLinksDeps) {
    this.#deps = deps
  }

  /** The names of the members that this node reaches only through relays, and those of the relays. */
  list(): { to: string; via: string[] }[] {
    return [...this.#relayedLinks]
      .filter(([, { isReported }]) => isReported)
      .map(([id]) => this.#describe(id))
      .filter(({ via }) => via.length > 0)
  }

  onTick(nowMs: number): void {
    if (nowMs < this.#nextPollMs) return
    this.#nextPollMs = nowMs + POLL_INTERVAL_MS
    const { peerStatuses, pool } = this.#deps
    for (const id of this.#relayedLinks.keys())
      if (peerStatuses.get(id) === undefined) this.#relayedLinks.delete(id)
    for (const { id } of peerStatuses.all()) {
      const link = pool.upLink(id)
      // Behind a load balancer, a relay does not indicate a fault.
      if (link?.isRelayed && pool.upLink(link.via[0]!)?.isThroughSeed) continue
      if (link?.isRelayed) this.#onRelayed(id, nowMs)
      else if (link !== undefined) this.#onDirect(id, nowMs)
    }
  }

  #onRelayed(id: string, nowMs: number): void {
    const relayedLink = this.#relayedLinks.getOrInsert(id, { sinceMs: nowMs, isReported: false })
    if (relayedLink.isReported || nowMs - relayedLink.sinceMs < REPORT_AFTER_MS) return
    relayedLink.isReported = true
    const { to, via } = this.#describe(id)
    this.#deps.eventLog.report('warning', 'link-relayed', relayed(to, via), { nodes: [to], via })
  }

  #onDirect(id: string, nowMs: number): void {
    const relayedLink = this.#relayedLinks.get(id)
    this.#relayedLinks.delete(id)
    if (!relayedLink?.isReported) return
    const { to } = this.#describe(id)
    const ms = Math.round(nowMs - relayedLink.sinceMs)
    this.#deps.eventLog.report('notice', 'link-direct', directAgain(to, ms), { nodes: [to], ms })
  }

  #describe(id: string): { to: string; via: string[] } {
    const { eventLog, pool } = this.#deps
    return { to: eventLog.names.of(id), via: pool.viaOf(id).map((relayId) => eventLog.names.of(relayId)) }
  }
}
