/**
 * Keeps a client's replica reads ordered with its writes, which use a different connection. A read goes to the primary
 * while a write to its slot is in flight. A write never waits for a replica: in-flight replica reads of its slot are
 * rerouted to the primary ahead of it.
 */
import type { Request } from './request.ts'

/** Wildcard slot for requests that may use several keys. */
const ANY_SLOT = -1

export class ReplicaReads {
  /** In-flight requests by slot. Empty sets are removed. */
  readonly #reads = new Map<number, Set<Request>>()
  readonly #writes = new Map<number, Set<Request>>()
  readonly #rerouteToPrimary: (read: Request) => void

  constructor(rerouteToPrimary: (read: Request) => void) {
    this.#rerouteToPrimary = rerouteToPrimary
  }

  /** Call before sending the request. Blocking writes use dedicated connections and have no ordering guarantee. */
  onSubmit(request: Request): void {
    if (request.access === 'read' || request.blockMs > 0) return
    addTo(this.#writes, request)
    for (const slot of request.isOneKey ? [request.slot, ANY_SLOT] : this.#reads.keys())
      for (const read of this.#reads.get(slot) ?? []) this.#rerouteToPrimary(read)
  }

  allows({ isOneKey, slot }: Request): boolean {
    return isOneKey ? !this.#writes.has(slot) && !this.#writes.has(ANY_SLOT) : this.#writes.size === 0
  }

  add(read: Request): void {
    addTo(this.#reads, read)
  }

  has(request: Request): boolean {
    return this.#reads.get(slotOf(request))?.has(request) === true
  }

  onSettled(request: Request): void {
    const bySlot = request.access === 'read' ? this.#reads : this.#writes
    const requests = bySlot.get(slotOf(request))
    if (requests?.delete(request) && requests.size === 0) bySlot.delete(slotOf(request))
  }
}

function slotOf({ isOneKey, slot }: Request): number {
  return isOneKey ? slot : ANY_SLOT
}

function addTo(bySlot: Map<number, Set<Request>>, request: Request): void {
  const slot = slotOf(request)
  bySlot.set(slot, (bySlot.get(slot) ?? new Set<Request>()).add(request))
}
