/**
 * Waits for replies from several peers with a short timeout. An unresponsive peer delays only one wait, and is then
 * skipped until one of its requests completes.
 */
import type { Clock } from '../../../runtime/scheduling/clock.ts'

export class BriefWaits {
  readonly #after: Clock['after']
  readonly #overdue = new Set<string>()

  constructor(after: Clock['after']) {
    this.#after = after
  }

  /** Marks a peer as responsive after a reply that is no longer being waited for. */
  onLateReply(peerId: string): void {
    this.#overdue.delete(peerId)
  }

  /** Calls `done` once, possibly synchronously. Call the returned function for each peer whose request has completed. */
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
