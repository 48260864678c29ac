/**
 * Exchanges the reports in which each data node states what it serves (served-slots.ts).
 *
 * A report is sent at the tick after it changes (readiness.ts) and on each new link, so an idle mesh sends none. It travels
 * on the link that requests use, rather than by gossip, and is dropped when that link closes. Having a peer's report
 * therefore also shows that requests can reach the peer.
 */
import type { MeshServices } from '../../membership/services.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Link } from '../../transport/link.ts'
import { verbs } from '../../transport/verbs.ts'

export interface ServiceReport {
  /** A bitmap of the slots that the node serves as their primary. */
  readonly primarySlots: Buffer
  /** The number of slots for which its clients' requests succeed, locally or by forwarding. */
  readonly availableCount: number
  readonly isReady: boolean
}

export type ServiceReportsDeps = Pick<MeshServices, 'handlers' | 'isEdge' | 'pool' | 'wake'>

export class ServiceReports {
  /** Increases whenever a peer's report arrives or is dropped. */
  changeCount = 0
  readonly #deps: ServiceReportsDeps
  readonly #received = new Map<string, ServiceReport>()
  /** For each linked peer, the link on which it was sent the current report, if it was. */
  readonly #sentOn = new Map<string, Link | undefined>()
  #own: ServiceReport | undefined

  constructor(deps: ServiceReportsDeps, onReport: () => void) {
    this.#deps = deps
    deps.handlers.bind('service-report', (from, { body, fields: [availableCount, isReady] }) => {
      if (availableCount > SLOT_COUNT || !this.#sentOn.has(from.peer.id)) return
      const primarySlots = Buffer.from(body)
      this.#received.set(from.peer.id, { primarySlots, availableCount, isReady })
      this.changeCount++
      onReport()
    })
  }

  of(peerId: string): ServiceReport | undefined {
    return this.#received.get(peerId)
  }

  /** The largest number of slots that are available through any linked peer. */
  get availableCountMax(): number {
    let max = 0
    for (const { availableCount } of this.#received.values()) max = Math.max(max, availableCount)
    return max
  }

  onLinkUp(peerId: string): void {
    this.#send(peerId)
  }

  onLinkDown(peerId: string): void {
    this.#sentOn.delete(peerId)
    if (this.#received.delete(peerId)) this.changeCount++
  }

  /** Sends this node's report to the peers that do not have it. The next call retries a send that failed. */
  publish(report: ServiceReport): void {
    const { isEdge, pool } = this.#deps
    if (isEdge) return
    const hasChanged = this.#own === undefined || !areEqual(report, this.#own)
    this.#own = report
    for (const [peerId, link] of this.#sentOn) if (hasChanged || link !== pool.to(peerId)) this.#send(peerId)
  }

  #send(peerId: string): void {
    this.#sentOn.set(peerId, undefined)
    if (this.#own === undefined) return
    const { availableCount, isReady, primarySlots } = this.#own
    const link = this.#deps.pool.to(peerId)
    if (!link?.send(verbs.serviceReport, [availableCount, isReady], primarySlots)) return
    this.#sentOn.set(peerId, link)
    this.#deps.wake()
  }
}

function areEqual(a: ServiceReport, b: ServiceReport): boolean {
  return (
    a.availableCount === b.availableCount && a.isReady === b.isReady && a.primarySlots.equals(b.primarySlots)
  )
}
