/**
 * Frame order [Machine]: takes a peer's frames of requests only in the order in which they were sent (go-back-N).
 *
 *   1 2 x 4 5   3 is missing: 4 and 5 are not run, and the sender learns that 2 was the last frame taken
 *   3' 4' 5'    so the sender sends 3 and all frames after it again, under new numbers
 *
 * TCP loses no frame, but a frame is missing when its link has broken, or when the receiver had no room for it.
 * So no request overtakes another one of its client, and none is run twice. A frame that comes late, on a link that was
 * given up, is not run any more.
 */
interface Taken {
  readonly birth: number
  last: number
}

export class FrameOrder {
  limits = { peersMax: 4096 }
  readonly #taken = new Map<string, Taken>()
  readonly #isLinked: (peerId: string) => boolean

  /** Is there a link to this peer? Frames of the peer may still be under way on it. */
  constructor(isLinked: (peerId: string) => boolean) {
    this.#isLinked = isLinked
  }

  /** Number of the last frame taken from this peer since its start at `birth`; 0: none. */
  lastOf(peerId: string, birth: number): number {
    const taken = this.#taken.get(peerId)
    return taken?.birth === birth ? taken.last : 0
  }

  /** False: a frame before this one is missing, so this one must not run. */
  takes(peerId: string, birth: number, previous: number, number: number): boolean {
    let taken = this.#taken.get(peerId)
    if (taken?.birth !== birth) {
      // The peer has restarted; `birth` may be lower if its clock was set back. Both lives are never linked at once.
      if (previous !== 0) return false
      taken = this.#open(peerId, birth)
    }
    if (previous !== taken.last) return false
    taken.last = number
    return true
  }

  /** Above the limit, forget the oldest peer that has no link. */
  #open(peerId: string, birth: number): Taken {
    const taken = { birth, last: 0 }
    this.#taken.delete(peerId)
    this.#taken.set(peerId, taken)
    if (this.#taken.size <= this.limits.peersMax) return taken
    for (const id of this.#taken.keys()) {
      if (id === peerId || this.#isLinked(id)) continue
      this.#taken.delete(id)
      break
    }
    return taken
  }
}
