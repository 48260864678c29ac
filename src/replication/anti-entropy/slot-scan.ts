/**
 * Visits every entry and tombstone in a set of slots without blocking the node for long. A scan runs immediately while
 * the tick's budget lasts and continues on later ticks. An entry that changes between steps may be visited before the
 * change, after it, or not at all. That is acceptable, because comparisons exclude recently changed entries anyway.
 */
import { assertionFailed } from '../../assertion.ts'
import type { Entries } from '../../store/entries.ts'
import type { Keyspace } from '../../store/keyspace.ts'

export interface SlotScanLimits {
  /** Keys visited per tick across all scans, which takes about 10 ms if they are not in the CPU caches. */
  keysPerTick: number
  keysPerStep: number
  /** Maximum number of queued scans. */
  scansMax: number
}

export interface SlotScan {
  readonly slots: readonly number[]
  /** `at` is the slot's index in `slots`. The visitor must not modify the keyspace. */
  visit(at: number, entries: Entries, ref: number, isEntry: boolean): void
  done(): void
}

interface Position {
  readonly scan: SlotScan
  at: number
  isScanningTombstones: boolean
  hash: number
}

export class SlotScans {
  limits: SlotScanLimits = { keysPerTick: 16_384, keysPerStep: 1024, scansMax: 256 }
  readonly #space: Keyspace
  readonly #waiting: Position[] = []
  readonly #refs: number[] = []
  #keysLeft = 0

  constructor(space: Keyspace) {
    this.#space = space
    this.#keysLeft = this.limits.keysPerTick
  }

  get waitingCount(): number {
    return this.#waiting.length
  }

  /** Starts or queues a scan, whose `done` may be called synchronously. Returns false if the queue is full. */
  start(scan: SlotScan): boolean {
    if (this.#waiting.length >= this.limits.scansMax) return false
    this.#waiting.push({ scan, at: 0, isScanningTombstones: false, hash: 0 })
    if (this.#waiting.length === 1) this.#run()
    return true
  }

  onTick(): void {
    this.#keysLeft = this.limits.keysPerTick
    this.#run()
  }

  #run(): void {
    while (this.#waiting.length > 0 && this.#keysLeft > 0) {
      const position = this.#waiting[0]!
      if (position.at < position.scan.slots.length) {
        this.#step(position)
        continue
      }
      this.#waiting.shift()
      position.scan.done()
    }
  }

  #step(position: Position): void {
    const { at, hash, isScanningTombstones, scan } = position
    const { entries, index, tombstones } = this.#space
    const refs = this.#refs
    refs.length = 0
    const slot = scan.slots[at]!
    const { keysPerStep } = this.limits
    if (!isScanningTombstones) position.hash = index.walk(slot, hash, keysPerStep, refs)
    else position.hash = tombstones === null ? 0 : tombstones.walk(slot, hash, keysPerStep, refs)
    const source = isScanningTombstones && tombstones !== null ? tombstones.entries : entries
    for (const ref of refs) scan.visit(at, source, ref, !isScanningTombstones)
    // A slot costs some time even if it is empty.
    this.#keysLeft -= refs.length + 1
    if (position.hash !== 0 && position.hash <= hash) assertionFailed('A scan moves forward.', { slot })
    if (position.hash !== 0) return
    if (isScanningTombstones) position.at++
    position.isScanningTombstones = !isScanningTombstones
  }
}
