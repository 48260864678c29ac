/**
 * Records when this process learned each stamp (client/wrap/tags.ts). Next.js hands over a result only after rendering it, and the
 * entry needs a stamp from before that began.
 */
import type { Stamp } from '../wrap/tags.ts'

/** A rendering that overlaps more changes of the stamp is not stored. */
const STAMPS_MAX = 4096

export class StampHistory {
  #changes: { readonly atMs: number; readonly stamp: Stamp }[] = []

  add(stamp: Stamp, nowMs: number): void {
    const last = this.#changes.at(-1)?.stamp
    if (stamp.epoch === last?.epoch && stamp.number <= last.number) return
    if (this.#changes.push({ atMs: nowMs, stamp }) > STAMPS_MAX)
      this.#changes = this.#changes.slice(-STAMPS_MAX / 2)
  }

  /** Returns the latest stamp that was known at that time. */
  at(timeMs: number): Stamp | undefined {
    return this.#changes.findLast(({ atMs }) => atMs <= timeMs)?.stamp
  }
}
