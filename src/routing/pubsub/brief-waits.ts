/**
 * Brief waits [Machine]: waits for the replies of several peers, but not for long. A silent peer delays one wait. After that it is
 * not waited for until one of its requests has ended.
 */
import type { Clock } from '../../scheduling/clock.ts'

export class BriefWaits {
  readonly #after: Clock['after']
  readonly #overdue = new Set<string>()

  constructor(after: Clock['after']) {
    this.#after = after
  }

  /** For a reply that nobody waits for any longer. */
  onHeard(peerId: string): void {
    this.#overdue.delete(peerId)
  }

  /** Calls `done` once, perhaps within the call. Call the returned function for each peer whose request has ended. */
  begin(peerIds: readonly string[], waitMs: number, done: () => void): (peerId: string) => void {
    const awaited = new Set(peerIds.filter((id) => !this.#overdue.has(id)))
    if (awaited.size === 0) done()
    else {
      this.#after(waitMs, () => {
        if (awaited.size === 0) return
        for (const id of awaited) this.#overdue.add(id)
        awaited.clear()
        done()
      })
    }
    return (peerId) => {
      this.#overdue.delete(peerId)
      if (awaited.delete(peerId) && awaited.size === 0) done()
    }
  }
}
