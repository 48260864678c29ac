/**
 * Idle memory [Machine]: releases memory that this process holds for long values and no longer uses. V8 collects garbage when
 * something is allocated, so a node that is idle after a few large requests would stay as large as it was.
 *
 *   every LOOK_MS: release buffers and store segments that were not used since the last check. Memory outside the heap that has
 *   grown by GARBAGE_BYTES, and is neither the store's nor kept buffers, is probably garbage: collect it while this memory is
 *   idle and the event loop is not behind. The longer ago the last collection was, the less growth is enough.
 *
 * Idle means that this memory has not changed since the last check. While it changes V8 collects by itself, in steps of 5 to
 * 20 ms; a collection from here stops the node for most of its duration.
 *
 * Memory that remains after a collection is in use, and does not count as garbage again.
 */
import { dropIdleLarge } from '../../resp/index.ts'
import type { Pressure } from '../scheduling/pressure.ts'

const LOOK_MS = 5000
const GARBAGE_BYTES = 64 * 2 ** 20
const GARBAGE_BYTES_MIN = 8 * 2 ** 20
/** Small requests change no more than this between two checks. */
const CHANGE_BYTES_AT_REST = 2 ** 20

export interface IdleMemoryPorts {
  /** All memory of the process outside the V8 heap. */
  externalBytes(): number
  /** The part of `externalBytes` that the store holds. */
  storeBytes(): number
  /** Releases store segments that were not used since the last call. */
  dropIdleSegments(): void
  collectGarbage(done: () => void): void
}

export class IdleMemory {
  readonly #ports: IdleMemoryPorts
  readonly #pressure: Pressure
  #nextMs = 0
  #usedBytes = Number.POSITIVE_INFINITY
  #lastBytes = 0
  /** Checks since the last collection. */
  #looks = 0

  constructor(ports: IdleMemoryPorts, pressure: Pressure) {
    this.#ports = ports
    this.#pressure = pressure
  }

  onCycle(nowMs: number): void {
    if (nowMs < this.#nextMs) return
    this.#nextMs = nowMs + LOOK_MS
    this.#looks++
    this.#ports.dropIdleSegments()
    const keptBytes = dropIdleLarge()
    const bytes = this.#otherBytes(keptBytes)
    if (bytes < this.#usedBytes) this.#usedBytes = bytes
    const worthyBytes = Math.max(GARBAGE_BYTES / this.#looks, GARBAGE_BYTES_MIN)
    const isAtRest = Math.abs(bytes - this.#lastBytes) <= CHANGE_BYTES_AT_REST
    this.#lastBytes = bytes
    if (!isAtRest || bytes - this.#usedBytes < worthyBytes || this.#pressure.isHigh) return
    this.#looks = 0
    this.#ports.collectGarbage(() => {
      this.#usedBytes = this.#otherBytes(keptBytes)
    })
  }

  #otherBytes(keptBytes: number): number {
    return this.#ports.externalBytes() - this.#ports.storeBytes() - keptBytes
  }
}
