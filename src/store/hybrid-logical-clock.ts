/**
 * Hybrid logical clock: generates strictly increasing versions that stay close to the current time. A version is a
 * float64 integer: (milliseconds since 2024) * 4096 + counter. Ties between nodes are broken by the term stored with
 * the version.
 *
 * In a mesh, the physical component is the mesh time, a cluster-wide clock (docs/internals/clocks.md) that is immune to
 * wall clock jumps. To save a clock read, each command approximates it by its own wall time, clamped to a short window
 * that starts at the mesh time of the last timer tick.
 */
export const EPOCH_MS = Date.UTC(2024, 0, 1)
const COUNTER_RANGE = 4096

/**
 * Versions stop being safe integers in 2093. Physical time is clamped to this value, after which only the counter
 * advances.
 */
export const PHYSICAL_MS_MAX = Date.UTC(2090, 0, 1)
const VERSION_MAX = (Date.UTC(2092, 0, 1) - EPOCH_MS) * COUNTER_RANGE

/** How far a version may be ahead of the mesh time. Longer than the interval between the ticks of an idle node. */
export const WINDOW_MS = 1500

export class Hlc {
  last = 0
  #earliestMs = EPOCH_MS
  #latestMs = PHYSICAL_MS_MAX

  /** Returns a version greater than `floor` and than every version generated or observed so far. */
  next(wallMs: number, floor: number): number {
    const physicalMs = Math.min(Math.max(wallMs, this.#earliestMs), this.#latestMs)
    this.last = Math.max(this.last + 1, floor + 1, (physicalMs - EPOCH_MS) * COUNTER_RANGE)
    return this.last
  }

  /** Variant of `next` for the command hot path. Passes no doubles, which V8 would box if it does not inline the call. */
  stamp(change: { readonly nowMs: number; readonly baseVersion: number; newVersion: number }): void {
    let physicalMs = change.nowMs
    if (physicalMs < this.#earliestMs) physicalMs = this.#earliestMs
    else if (physicalMs > this.#latestMs) physicalMs = this.#latestMs
    this.last = Math.max(this.last + 1, change.baseVersion + 1, (physicalMs - EPOCH_MS) * COUNTER_RANGE)
    change.newVersion = this.last
  }

  observe(version: number): void {
    if (version > this.last) this.last = version
  }

  /** Ties new versions to the mesh time, until the next call. */
  follow(meshTimeMs: number): void {
    this.#earliestMs = Math.min(meshTimeMs, PHYSICAL_MS_MAX)
    this.#latestMs = Math.min(meshTimeMs + WINDOW_MS, PHYSICAL_MS_MAX)
  }

  /** The current time according to this clock. Use it, never wall time, to measure the age of versions and tombstones. */
  timeMs(wallMs: number): number {
    return Math.max(Math.min(Math.max(wallMs, this.#earliestMs), this.#latestMs), wallMsOf(this.last))
  }
}

/** The physical part of a version. */
export function wallMsOf(version: number): number {
  return Math.floor(version / COUNTER_RANGE) + EPOCH_MS
}

/** False for a version too large for any clock to have produced. Observing it would exhaust the version range. */
export function isPossibleVersion(version: number): boolean {
  return version <= VERSION_MAX
}
