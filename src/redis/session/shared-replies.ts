/**
 * Lets the clients that one write unblocks share a long reply. Every reader of a stream gets the same new entry, and a
 * copy for each would multiply its size by their number.
 */
import { longReplyBytesMin } from '../../../resp/index.ts'
import type { Session } from './session.ts'

/** Bounds the comparisons. Further replies stay in their clients' buffers, where the usual limits apply. */
const DISTINCT_REPLIES_MAX = 8

export class SharedReplies {
  readonly #replies: Buffer[] = []

  /** Call after the reply that begins at `start` is complete, and before it can be sent. */
  share({ connection, isForwarded, writer }: Session, start: number): void {
    if (writer.length - start < longReplyBytesMin || isForwarded || connection.isReplying) return
    const written = writer.bytes.subarray(start, writer.length)
    let reply = this.#replies.find((known) => known.equals(written))
    if (reply === undefined) {
      if (this.#replies.length === DISTINCT_REPLIES_MAX) return
      reply = Buffer.from(written)
      this.#replies.push(reply)
    }
    writer.truncate(start)
    // This returns the large buffer to the pool, for the next client's reply.
    writer.shrink()
    connection.fillChunks(connection.reserveReply(start), [reply])
  }
}
