/**
 * Accounts for the memory that fetched replies use on this node, from fetching their first chunk until the client has
 * read them. Without this, many readers of one large value would each hold a copy here at the same time.
 *
 * A client that stops reading must not hold the budget indefinitely, so it is disconnected when other clients need the
 * memory.
 */
import type { SessionConnection } from '../../../redis/session/session.ts'

const STUCK_MS = 10_000

interface Reader {
  unsentBytes: number
  /** When `unsentBytes` last changed. */
  lastProgressMs: number
}

export class ReplyBudget {
  /** Reserved for replies that have been requested or partially received. */
  reservedBytes = 0
  readonly #connectionOf: (client: number) => SessionConnection | undefined
  readonly #monotonicMs: () => number
  readonly #readers = new Map<number, Reader>()

  constructor(connectionOf: (client: number) => SessionConnection | undefined, monotonicMs: () => number) {
    this.#connectionOf = connectionOf
    this.#monotonicMs = monotonicMs
  }

  get bytes(): number {
    return this.reservedBytes + this.#sum('queuedBytes')
  }

  /** Starts tracking a client that has been given a fetched reply. */
  addReader(client: number): void {
    this.#readers.set(client, { unsentBytes: 0, lastProgressMs: this.#monotonicMs() })
  }

  /**
   * Replies queued behind earlier ones cannot drain until those arrive. To avoid deadlock, they never block the only
   * remaining fetch.
   */
  isBelow(bytesMax: number): boolean {
    return this.bytes < bytesMax || (this.reservedBytes === 0 && this.#sum('unsentBytes') < bytesMax)
  }

  closeStuck(): void {
    const nowMs = this.#monotonicMs()
    for (const [client, reader] of this.#readers) {
      const connection = this.#connectionOf(client)
      if (connection === undefined) continue
      const { unsentBytes } = connection
      if (unsentBytes !== reader.unsentBytes || unsentBytes === 0) reader.lastProgressMs = nowMs
      reader.unsentBytes = unsentBytes
      if (nowMs - reader.lastProgressMs < STUCK_MS) continue
      this.#readers.delete(client)
      connection.destroy('output-buffer-limit')
    }
  }

  #sum(field: 'queuedBytes' | 'unsentBytes'): number {
    let bytes = 0
    for (const client of this.#readers.keys()) {
      const connection = this.#connectionOf(client)
      if (connection === undefined || connection.queuedBytes === 0) this.#readers.delete(client)
      else bytes += connection[field]
    }
    return bytes
  }
}
