/**
 * The reports in which each data node announces what it serves (served-slots.ts).
 *
 * A report is sent at the tick after it changes (readiness.ts), so an idle mesh sends none. It travels on the link that requests
 * use, rather than by gossip. Having a peer's report therefore also shows that requests can reach the peer.
 */

import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Announcements, Topic } from '../../transport/announcements.ts'

export interface ServiceReport {
  /** A bitmap of the slots that the node serves as their primary. */
  readonly primarySlots: Uint8Array
  /** The number of slots for which its clients' requests succeed, locally or by forwarding. */
  readonly availableCount: number
  readonly isReady: boolean
}

export interface ServiceReportsDeps {
  readonly announcements: Announcements
}

export class ServiceReports {
  /** Increases whenever a peer's report arrives or is dropped. */
  changeCount = 0
  readonly #topic: Topic<'service'>
  readonly #received = new Map<string, ServiceReport>()
  #own: ServiceReport | undefined

  constructor({ announcements }: ServiceReportsDeps, onChange: () => void) {
    this.#topic = announcements.register('service', {
      describe: () => this.#own && [this.#own.availableCount, this.#own.isReady, this.#own.primarySlots],
      onChange: (peerId, report) => {
        if (report === undefined) this.#received.delete(peerId)
        else {
          const [count, isReady, bitmap] = report
          const availableCount = Math.min(count, SLOT_COUNT)
          this.#received.set(peerId, { availableCount, isReady, primarySlots: Uint8Array.from(bitmap) })
        }
        this.changeCount++
        onChange()
      },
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

  publish(report: ServiceReport): void {
    this.#own = report
    this.#topic.announce()
  }
}
