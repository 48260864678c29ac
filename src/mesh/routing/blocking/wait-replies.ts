/**
 * Backpressure for the replies to forwarded blocking requests. One XADD can wake thousands of readers, and each gets its
 * own copy of the entry. While too many reply bytes are unacknowledged, further requests are therefore postponed.
 *
 * A postponed request has not run, so it holds no reply and has popped nothing.
 */
import { assertionFailed } from '../../../runtime/assertion.ts'

export interface PacedWait {
  readonly peerId: string
  readonly isRead: boolean
  /** The size of its unacknowledged reply. Only `WaitReplies` changes it. */
  replyBytes: number
  /** Runs the postponed request. */
  resume(): void
}

/** Every peer may use this fraction of the limit, so that one that does not respond cannot stop the others. */
const PEER_SHARE = 1 / 32
/** Pops may exceed the limit by this factor, so that job queues do not wait behind the readers of a stream. */
const POP_FACTOR = 2

export class WaitReplies {
  readonly limits = { bytesMax: 32 * 2 ** 20 }
  readonly counters = { postponed: 0 }
  bytes = 0
  readonly #soon: (run: () => void) => void
  readonly #bytesByPeer = new Map<string, number>()
  /** Oldest first. */
  readonly #postponed = new Set<PacedWait>()
  #isResumeScheduled = false

  constructor(soon: (run: () => void) => void) {
    this.#soon = soon
  }

  /** Returns true if the request must not run now. Its `resume` is then called later. */
  tryPostpone(wait: PacedWait): boolean {
    if (this.#hasCapacityFor(wait)) {
      this.#postponed.delete(wait)
      return false
    }
    if (!this.#postponed.has(wait)) this.counters.postponed++
    this.#postponed.add(wait)
    return true
  }

  /** Records the size of a reply. It may be called again, because a reply that fails to commit is replaced. */
  onReply(wait: PacedWait, bytes: number): void {
    const change = bytes - wait.replyBytes
    const peerBytes = (this.#bytesByPeer.get(wait.peerId) ?? 0) + change
    if (peerBytes < 0) assertionFailed('A reply is released only once.', { peerBytes })
    if (peerBytes === 0) this.#bytesByPeer.delete(wait.peerId)
    else this.#bytesByPeer.set(wait.peerId, peerBytes)
    this.bytes += change
    wait.replyBytes = bytes
    this.#postponed.delete(wait)
    if (change < 0) this.#scheduleResume()
  }

  /** The reply was delivered, or the wait has ended without one. */
  forget(wait: PacedWait): void {
    this.onReply(wait, 0)
  }

  #hasCapacityFor({ isRead, peerId }: PacedWait): boolean {
    const { bytesMax } = this.limits
    if (this.bytes < bytesMax * (isRead ? 1 : POP_FACTOR)) return true
    return (this.#bytesByPeer.get(peerId) ?? 0) < bytesMax * PEER_SHARE
  }

  #scheduleResume(): void {
    if (this.#isResumeScheduled || this.#postponed.size === 0) return
    this.#isResumeScheduled = true
    this.#soon(() => {
      this.#isResumeScheduled = false
      for (const wait of [...this.#postponed])
        if (this.#hasCapacityFor(wait) && this.#postponed.delete(wait)) wait.resume()
    })
  }
}
