/**
 * Hybrid logical clock [Rule + one number of state]: versions that are close to wall time, never repeat and never go
 * back. One version is a float64 integer: (wallMs - epoch 2024) * 4096 + counter, safe until 2093. Ties between nodes are
 * broken by the term that is stored beside the version.
 */
const EPOCH_MS = Date.UTC(2024, 0, 1)
const COUNTER_RANGE = 4096

export class Hlc {
  last = 0

  /** A version above every one returned or observed before, and above `floor`. */
  next(wallMs: number, floor: number): number {
    this.last = Math.max(this.last + 1, floor + 1, (wallMs - EPOCH_MS) * COUNTER_RANGE)
    return this.last
  }

  /** The same for the path of a command: no number is passed, which V8 would allocate if it does not inline the call. */
  stamp(change: { readonly nowMs: number; readonly baseVersion: number; newVersion: number }): void {
    this.last = Math.max(this.last + 1, change.baseVersion + 1, (change.nowMs - EPOCH_MS) * COUNTER_RANGE)
    change.newVersion = this.last
  }

  observe(version: number): void {
    if (version > this.last) this.last = version
  }
}

export function wallMsOf(version: number): number {
  return Math.floor(version / COUNTER_RANGE) + EPOCH_MS
}
