/**
 * Releases memory that was allocated for large values and is no longer used. V8 only collects garbage on allocation, so
 * a node that goes idle after a few large requests would otherwise never shrink.
 *
 * Every CHECK_INTERVAL_MS, pooled buffers and store segments that were unused since the last check are released. If the
 * remaining off-heap memory (excluding the store, the log and the pool) has grown by GARBAGE_BYTES, it is probably garbage. A
 * collection is then forced, provided that this memory is stable and the event loop is not lagging. The growth
 * threshold decreases with the time since the last collection.
 *
 * Stable means unchanged since the last check. While the memory is changing, V8 collects on its own in increments of 5
 * to 20 ms, whereas a forced collection blocks the node for most of its duration.
 *
 * Memory that survives a collection is in use and becomes the new baseline.
 */
import { dropIdleLarge } from '../../../resp/index.ts'
import type { Pressure } from '../../runtime/scheduling/pressure.ts'

const CHECK_INTERVAL_MS = 5000
const GARBAGE_BYTES = 64 * 2 ** 20
const GARBAGE_BYTES_MIN = 8 * 2 ** 20
/** Largest change between two checks that still counts as stable. Small requests stay below it. */
const STABLE_DELTA_BYTES = 2 ** 20

export interface IdleMemoryPorts {
  /** All memory of the process outside the V8 heap. */
  externalBytes(): number
  /** The part of `externalBytes` that the store holds. */
  storeBytes(): number
  /** The memory of the replication log, which grows for minutes on a node with few writes. An estimate is enough. */
  logBytes(): number
  /** Releases store segments that were not used since the last call. */
  dropIdleSegments(): void
  collectGarbage(done: () => void): void
}

export class IdleMemory {
  readonly #ports: IdleMemoryPorts
  readonly #pressure: Pressure
  #nextMs = 0
  #baselineBytes = Number.POSITIVE_INFINITY
  #lastBytes = 0
  /** Checks since the last collection. */
  #checkCount = 0

  constructor(ports: IdleMemoryPorts, pressure: Pressure) {
    this.#ports = ports
    this.#pressure = pressure
  }

  onCycle(nowMs: number): void {
    if (nowMs < this.#nextMs) return
    this.#nextMs = nowMs + CHECK_INTERVAL_MS
    this.#checkCount++
    this.#ports.dropIdleSegments()
    const pooledBytes = dropIdleLarge()
    const bytes = this.#otherBytes(pooledBytes)
    if (bytes < this.#baselineBytes) this.#baselineBytes = bytes
    const thresholdBytes = Math.max(GARBAGE_BYTES / this.#checkCount, GARBAGE_BYTES_MIN)
    const isStable = Math.abs(bytes - this.#lastBytes) <= STABLE_DELTA_BYTES
    this.#lastBytes = bytes
    if (!isStable || bytes - this.#baselineBytes < thresholdBytes || this.#pressure.isHigh) return
    this.#checkCount = 0
    this.#ports.collectGarbage(() => {
      this.#baselineBytes = this.#otherBytes(pooledBytes)
    })
  }

  #otherBytes(pooledBytes: number): number {
    return this.#ports.externalBytes() - this.#ports.storeBytes() - this.#ports.logBytes() - pooledBytes
  }
}
