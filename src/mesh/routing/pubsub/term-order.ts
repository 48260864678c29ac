/**
 * Keeps each publisher's messages in order when its relay changes, which happens with the primary.
 *
 * Every frame has the term of slot 0's shard, as its relay knew it. The first frames of a new term are held until all frames of
 * lower terms have arrived, which broadcaster-watcher.ts finds out. In steady state nothing is held.
 */
import { type MessageFrame, memoryBytesOf } from '../../replication/writes/message-codec.ts'

interface HeldFrame extends MessageFrame {
  readonly relayId: string
  readonly heldMs: number
}

export class TermOrder {
  readonly limits = { bytesMax: 64 * 2 ** 20 }
  /** Frames up to this term are delivered at once. */
  settledTerm = 0
  bytes = 0
  overflowCount = 0
  readonly #deliver: (relayId: string, frame: MessageFrame) => void
  /** In order of arrival. */
  #held: HeldFrame[] = []
  /** The term of the last held frame of each relay. */
  readonly #heldTerms = new Map<string, number>()

  constructor(deliver: (relayId: string, frame: MessageFrame) => void) {
    this.#deliver = deliver
  }

  /** Undefined if nothing is held. */
  get heldSinceMs(): number | undefined {
    return this.#held[0]?.heldMs
  }

  get highestTerm(): number {
    return Math.max(this.settledTerm, ...this.#heldTerms.values())
  }

  mustHold(relayId: string, term: number): boolean {
    return term > this.settledTerm || this.#heldTerms.has(relayId)
  }

  /** Returns false if that has exceeded the limit, which a single frame may do. */
  hold(relayId: string, { messages, position, term }: MessageFrame, nowMs: number): boolean {
    // A merge of shards can lower the term, and a frame must not overtake those of its own relay.
    const orderedTerm = Math.max(term, this.#heldTerms.get(relayId) ?? 0)
    this.#add({ relayId, term: orderedTerm, messages: Buffer.from(messages), position, heldMs: nowMs })
    if (this.#held.length === 1 || this.bytes <= this.limits.bytesMax) return true
    this.overflowCount++
    return false
  }

  /** All frames of lower terms have arrived, or are no longer waited for. */
  settle(term: number): void {
    if (term <= this.settledTerm) return
    this.settledTerm = term
    const frames = this.#held
    this.#held = []
    this.#heldTerms.clear()
    this.bytes = 0
    for (const frame of frames) if (frame.term > term) this.#add(frame)
    for (const frame of frames.filter((held) => held.term <= term).sort((a, b) => a.term - b.term))
      this.#deliver(frame.relayId, frame)
  }

  #add(frame: HeldFrame): void {
    this.#held.push(frame)
    this.#heldTerms.set(frame.relayId, frame.term)
    this.bytes += memoryBytesOf(frame)
  }
}
