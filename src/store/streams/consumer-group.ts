/**
 * A stream consumer group: its read position, its consumers, and its pending entries (delivered but not acknowledged).
 * The group's table holds the delivery metadata; each consumer's table holds only IDs.
 */
import { IdTable } from './id-table.ts'
import { LOWEST_ID, StreamId } from './stream-id.ts'
import type { StreamMemory } from './stream-nodes.ts'

/** Sentinel for an entry count that cannot be determined because of deletions. */
export const UNKNOWN_COUNT = -1
export const NEVER_ACTIVE = -1
/** Names of groups and consumers are strings on the heap. */
export const NAME_BYTES_MAX = 65_536

// The columns of a group's pending entries.
export const DELIVERED_MS = 0
export const DELIVERY_COUNT = 1
const OWNER = 2

/** Heap cost without the name. */
const GROUP_OVERHEAD_BYTES = 800
const CONSUMER_OVERHEAD_BYTES = 400

export interface Consumer {
  readonly name: string
  /** Node-local identifier of the consumer in the pending entries table. */
  readonly number: number
  readonly pending: IdTable
  /** The last attempt to read or claim. */
  seenMs: number
  /** The last read or claim that made an entry pending, or NEVER_ACTIVE. */
  activeMs: number
}

const scratchId = new StreamId()

export class ConsumerGroup {
  readonly name: string
  readonly lastId = new StreamId()
  entriesRead = UNKNOWN_COUNT
  readonly pending: IdTable
  readonly consumers = new Map<string, Consumer>()
  readonly #byNumber = new Map<number, Consumer>()
  readonly #memory: StreamMemory
  #nextNumber = 0

  constructor(memory: StreamMemory, name: string) {
    this.name = name
    this.pending = new IdTable(memory, OWNER + 1)
    this.#memory = memory
    memory.bytes += GROUP_OVERHEAD_BYTES + name.length
  }

  /** The consumer of the current row of `pending`. */
  get owner(): Consumer {
    return this.#byNumber.get(this.pending.get(OWNER))!
  }

  /** Updates the consumer's last-seen time, creating the consumer if necessary. */
  touchConsumer(name: string, seenMs: number): Consumer {
    let consumer = this.consumers.get(name)
    if (consumer === undefined) {
      consumer = {
        name,
        number: this.#nextNumber++,
        pending: new IdTable(this.#memory, 0),
        seenMs,
        activeMs: NEVER_ACTIVE,
      }
      this.consumers.set(name, consumer)
      this.#byNumber.set(consumer.number, consumer)
      this.#memory.bytes += CONSUMER_OVERHEAD_BYTES + name.length
    }
    consumer.seenMs = seenMs
    return consumer
  }

  /** Removes the consumer with its pending entries. */
  removeConsumer(consumer: Consumer): void {
    const consumerPending = consumer.pending
    for (let has = consumerPending.seek(LOWEST_ID); has; has = consumerPending.next()) {
      if (this.pending.find(consumerPending.readId(scratchId))) this.pending.remove()
    }
    this.#forget(consumer)
  }

  /** Makes the entry pending for this consumer, taking it from any previous owner. */
  assign(id: StreamId, consumer: Consumer, deliveredMs: number, deliveryCount: number): void {
    const { pending } = this
    const former = pending.insert(id) ? null : this.owner
    if (former !== consumer) {
      if (former?.pending.find(id)) former.pending.remove()
      consumer.pending.insert(id)
    }
    pending.set(DELIVERED_MS, deliveredMs)
    pending.set(DELIVERY_COUNT, deliveryCount)
    pending.set(OWNER, consumer.number)
  }

  /** Returns false if the entry was not pending. */
  acknowledge(id: StreamId): boolean {
    if (!this.pending.find(id)) return false
    const consumerPending = this.owner.pending
    if (consumerPending.find(id)) consumerPending.remove()
    this.pending.remove()
    return true
  }

  /** Frees all memory of the group. */
  release(): void {
    for (const consumer of this.consumers.values()) this.#forget(consumer)
    while (this.pending.size > 0) this.pending.dropBlock()
    this.#memory.bytes -= GROUP_OVERHEAD_BYTES + this.name.length
  }

  #forget({ name, number, pending }: Consumer): void {
    while (pending.size > 0) pending.dropBlock()
    this.consumers.delete(name)
    this.#byNumber.delete(number)
    this.#memory.bytes -= CONSUMER_OVERHEAD_BYTES + name.length
  }
}

/** Returns groups or consumers sorted bytewise by name. */
export function byName<Named>(named: ReadonlyMap<string, Named>): Named[] {
  return [...named.keys()].sort().map((name) => named.get(name)!)
}
