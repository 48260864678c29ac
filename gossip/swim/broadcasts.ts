/**
 * The SWIM broadcast queue. Each rumor (gossip update) is sent a limited number of times and then dropped (SWIM 4.1).
 *
 * The least-transmitted rumors go first, so retransmissions do not delay new ones. Only the newest rumor about each
 * member is kept, which bounds the queue by the member count. Rumors are bucketed by transmit count to avoid sorting.
 */
import type { Message } from '../messages.ts'
import { bytesOf } from './messages.ts'

interface Broadcast {
  readonly subjectId: string
  readonly message: Message
  readonly bytes: number
  transmits: number
}

/** Size of the smallest broadcast. The search stops when less space remains. */
const BYTES_MIN = 9
/** A datagram counts as full after this many rumors have failed to fit. */
const MISSES_MAX = 8

const NO_MESSAGES: readonly Message[] = []

export class Broadcasts {
  readonly #onAdded: () => void
  readonly #bySubject = new Map<string, Broadcast>()
  readonly #tiers: Set<Broadcast>[] = []
  readonly #taken: Broadcast[] = []

  constructor(onAdded: () => void) {
    this.#onAdded = onAdded
  }

  get size(): number {
    return this.#bySubject.size
  }

  has(subjectId: string): boolean {
    return this.#bySubject.has(subjectId)
  }

  /**
   * Queues a rumor, replacing any about the same subject. Returns false if the queue was full and another rumor was
   * dropped.
   */
  add(subjectId: string, message: Message, countMax: number): boolean {
    this.drop(subjectId)
    const isFull = this.#bySubject.size >= countMax
    if (isFull) this.#dropMostSent()
    const broadcast: Broadcast = { subjectId, message, bytes: bytesOf(message), transmits: 0 }
    this.#bySubject.set(subjectId, broadcast)
    this.#tier(0).add(broadcast)
    this.#onAdded()
    return !isFull
  }

  drop(subjectId: string): void {
    const broadcast = this.#bySubject.get(subjectId)
    if (broadcast === undefined) return
    this.#bySubject.delete(subjectId)
    this.#tiers[broadcast.transmits]!.delete(broadcast)
  }

  /** Returns the rumors that fit, least transmitted first. A rumor is dropped after `transmitsMax` transmissions. */
  take(bytesLeft: number, transmitsMax: number): readonly Message[] {
    if (this.#bySubject.size === 0) return NO_MESSAGES
    this.#choose(bytesLeft)
    if (this.#taken.length === 0) return NO_MESSAGES
    const messages: Message[] = []
    for (const broadcast of this.#taken) {
      messages.push(broadcast.message)
      this.#tiers[broadcast.transmits]!.delete(broadcast)
      broadcast.transmits++
      if (broadcast.transmits < transmitsMax) this.#tier(broadcast.transmits).add(broadcast)
      else this.#bySubject.delete(broadcast.subjectId)
    }
    this.#taken.length = 0
    return messages
  }

  #choose(bytesLeft: number): void {
    let left = bytesLeft
    let misses = 0
    for (const tier of this.#tiers) {
      for (const broadcast of tier) {
        if (left < BYTES_MIN || misses > MISSES_MAX) return
        if (broadcast.bytes > left) {
          misses++
          continue
        }
        left -= broadcast.bytes
        this.#taken.push(broadcast)
      }
    }
  }

  #dropMostSent(): void {
    for (let transmits = this.#tiers.length - 1; transmits >= 0; transmits--) {
      const [oldest] = this.#tiers[transmits]!
      if (oldest !== undefined) return this.drop(oldest.subjectId)
    }
  }

  #tier(transmits: number): Set<Broadcast> {
    while (this.#tiers.length <= transmits) this.#tiers.push(new Set())
    return this.#tiers[transmits]!
  }
}
