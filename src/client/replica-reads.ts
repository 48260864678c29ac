/**
 * Replica reads [Machine]: keeps the reads that go to replicas in order with the writes of the same client, which take another
 * connection. A read stays at the primary while a write of its slot is unanswered. A write never waits for a replica: it recalls
 * the unanswered reads of its slot, which then go to the primary ahead of it.
 */
import type { Request } from './request.ts'

/** Stands for the slots of a request that may use several keys. */
const ANY_SLOT = -1

export class ReplicaReads {
  /** The unanswered requests by slot. No set is empty. */
  readonly #reads = new Map<number, Set<Request>>()
  readonly #writes = new Map<number, Set<Request>>()
  readonly #recall: (read: Request) => void

  constructor(recall: (read: Request) => void) {
    this.#recall = recall
  }

  /** Call before the request is sent. A blocking write has a connection of its own, so it has no order to keep. */
  onSubmit(request: Request): void {
    if (request.access === 'read' || request.blockMs > 0) return
    addTo(this.#writes, request)
    for (const slot of request.isOneKey ? [request.slot, ANY_SLOT] : this.#reads.keys())
      for (const read of this.#reads.get(slot) ?? []) this.#recall(read)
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
