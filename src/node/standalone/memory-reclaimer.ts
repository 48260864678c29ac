/**
 * Returns unused memory to the operating system before the process reaches its limit.
 *
 * The memory budget bounds what is in use. But a freed buffer stays resident until V8 collects it, and V8 does not know
 * the limit. So, like Go's soft memory limit, this forces collections more often as resident memory approaches it.
 * A timer makes the checks, and so does the executor, because no timer fires during a transaction, script or pipeline.
 * idle-memory.ts does the same for a node that is idle, whatever its size.
 */
import { NEAR_LIMIT_SHARE } from '../../config/container-memory.ts'

/** An upper bound on how fast a process can fault in new pages. It determines when the next check is due. */
const GROWTH_BYTES_PER_MS = 2 * 2 ** 20
const INTERVAL_MS_MIN = 5
/** A limit that CONFIG SET lowers must be noticed, however much room the last check found. */
const INTERVAL_MS_MAX = 1000
/** As a share of the limit. Keeps a node whose memory is all in use from collecting constantly. */
const GROWTH_SHARE_MIN = 1 / 32

export interface MemoryReclaimerPorts {
  limitBytes(): number
  residentBytes(): number
  /** Releases what is kept only for reuse: the store's empty segments, and the pool of large buffers. */
  dropSpareMemory(): void
  collectGarbage(done: () => void): void
}

export class MemoryReclaimer {
  /** When `check` should be called again. */
  intervalMs = Number.POSITIVE_INFINITY
  isNearLimit = false
  readonly #ports: MemoryReclaimerPorts
  /** The lowest resident size since the last collection. */
  #liveBytes = 0
  #dueUs = 0

  constructor(ports: MemoryReclaimerPorts) {
    this.#ports = ports
  }

  /** Call only between commands. */
  check(nowUs: number): void {
    this.#collectIfNeeded()
    this.#dueUs = nowUs + Math.min(this.intervalMs, INTERVAL_MS_MAX) * 1000
  }

  /** Like `check`, but cheap enough to call before every command that is timed. */
  checkIfDue(nowUs: number): void {
    if (nowUs >= this.#dueUs) this.check(nowUs)
  }

  #collectIfNeeded(): void {
    const limitBytes = this.#ports.limitBytes()
    this.intervalMs = Number.POSITIVE_INFINITY
    this.isNearLimit = false
    if (!Number.isFinite(limitBytes)) return
    const residentBytes = this.#ports.residentBytes()
    this.#liveBytes = Math.min(this.#liveBytes, residentBytes)
    // The limit is evidently not enforced, as in a large application that embeds a small node.
    if (this.#liveBytes > limitBytes) return
    const nearLimitBytes = limitBytes * NEAR_LIMIT_SHARE
    const growthBytes = Math.max((limitBytes - this.#liveBytes) / 4, limitBytes * GROWTH_SHARE_MIN)
    const collectAtBytes = Math.max(nearLimitBytes, this.#liveBytes + growthBytes)
    this.isNearLimit = residentBytes >= nearLimitBytes
    this.intervalMs = Math.max(
      INTERVAL_MS_MIN,
      Math.floor((collectAtBytes - residentBytes) / GROWTH_BYTES_PER_MS),
    )
    if (residentBytes >= collectAtBytes) this.collect()
  }

  collect(): void {
    this.#ports.dropSpareMemory()
    this.#ports.collectGarbage(() => {
      this.#liveBytes = this.#ports.residentBytes()
    })
  }
}
