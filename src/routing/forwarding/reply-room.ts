/**
 * Reply room [Machine]: counts what fetched replies take at this node, from the fetch of their first piece until their clients have
 * read them. Without it, many readers of one large value would each have a copy here at the same moment.
 *
 * A client that reads nothing must not keep the room from others for ever: while it is needed, such a client is closed.
 */
import type { SessionConnection } from '../../session/session.ts'

const STUCK_MS = 10_000

interface Reader {
  unsentBytes: number
  /** When `unsentBytes` last changed. */
  movedMs: number
}

export class ReplyRoom {
  /** For replies that are asked for or have come in part. */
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

  /** The client has got a fetched reply. */
  addReader(client: number): void {
    this.#readers.set(client, { unsentBytes: 0, movedMs: this.#monotonicMs() })
  }

  /** Replies that wait behind earlier ones leave only when those have come. So they never keep out the last fetch. */
  isBelow(bytesMax: number): boolean {
    return this.bytes < bytesMax || (this.reservedBytes === 0 && this.#sum('unsentBytes') < bytesMax)
  }

  closeStuck(): void {
    const nowMs = this.#monotonicMs()
    for (const [client, reader] of this.#readers) {
      const connection = this.#connectionOf(client)
      if (connection === undefined) continue
      const { unsentBytes } = connection
      if (unsentBytes !== reader.unsentBytes || unsentBytes === 0) reader.movedMs = nowMs
      reader.unsentBytes = unsentBytes
      if (nowMs - reader.movedMs < STUCK_MS) continue
      this.#readers.delete(client)
      connection.destroy('output-buffer-limit')
    }
  }

  #sum(what: 'queuedBytes' | 'unsentBytes'): number {
    let bytes = 0
    for (const client of this.#readers.keys()) {
      const connection = this.#connectionOf(client)
      if (connection === undefined || connection.queuedBytes === 0) this.#readers.delete(client)
      else bytes += connection[what]
    }
    return bytes
  }
}
