/**
 * Accepts a peer's request frames only in the order they were sent (go-back-N).
 *
 *   1 2 x 4 5   3 is missing: 4 and 5 are not run, and the reply says that 2 was the last frame accepted
 *   3' 4' 5'    the sender resends 3 and all later frames under new numbers
 *
 * TCP does not drop frames, but one can still go missing when its link fails or the receiver is overloaded. Sequencing
 * ensures that a client's requests are neither reordered nor run twice. A frame that arrives late on an abandoned link
 * is not run.
 */
interface PeerSequence {
  readonly generation: number
  last: number
}

export class FrameOrder {
  limits = { peersMax: 4096 }
  readonly #sequences = new Map<string, PeerSequence>()
  readonly #isLinked: (peerId: string) => boolean

  /** `isLinked` reports whether there is a link to the peer, on which frames may still be in flight. */
  constructor(isLinked: (peerId: string) => boolean) {
    this.#isLinked = isLinked
  }

  /** Returns the number of the last frame accepted from this generation (process lifetime) of the peer, or 0. */
  lastOf(peerId: string, generation: number): number {
    const sequence = this.#sequences.get(peerId)
    return sequence?.generation === generation ? sequence.last : 0
  }

  /** Accepts the frame if it is next in sequence. If this returns false, the frame must not run. */
  tryAccept(peerId: string, generation: number, previous: number, number: number): boolean {
    let sequence = this.#sequences.get(peerId)
    if (sequence?.generation !== generation) {
      // The peer has restarted. Its generation may be lower if its clock was set back. Two generations are never linked
      // at the same time.
      if (previous !== 0) return false
      sequence = this.#open(peerId, generation)
    }
    if (previous !== sequence.last) return false
    sequence.last = number
    return true
  }

  /** Starts tracking a peer. If that exceeds the limit, evicts the oldest peer without a link. */
  #open(peerId: string, generation: number): PeerSequence {
    const sequence = { generation, last: 0 }
    this.#sequences.delete(peerId)
    this.#sequences.set(peerId, sequence)
    if (this.#sequences.size <= this.limits.peersMax) return sequence
    for (const id of this.#sequences.keys()) {
      if (id === peerId || this.#isLinked(id)) continue
      this.#sequences.delete(id)
      break
    }
    return sequence
  }
}
