/**
 * Active defragmentation: decides when to compact memory and how much time to spend. As in Redis, it starts when wasted
 * memory (committed memory minus live cells) exceeds both a byte threshold and a percentage of used memory. Its duty
 * cycle grows with the waste. evacuation.ts moves the data.
 */
import type { HashIndex } from '../index/hash-index.ts'
import type { Keyspace } from '../keyspace.ts'
import { Evacuation, type EvacuationStats } from './evacuation.ts'
import { PAGE_BYTES } from './pages.ts'

export interface DefragmentationSettings {
  isOn: boolean
  ignoreBytes: number
  thresholdLowerPercent: number
  thresholdUpperPercent: number
  cycleMinPercent: number
  cycleMaxPercent: number
}

export interface DefragmentationStats extends EvacuationStats {
  /** Total elapsed time of all completed rounds. */
  totalUs: number
}

export function createDefragmentationStats(): DefragmentationStats {
  return { moved: 0, stuck: 0, pages: 0, totalUs: 0 }
}

/** Interval between runs while there is work. Many short runs keep client latency low. */
export const DEFRAGMENTATION_MS = 10
/** Caps the elapsed time from which a run's budget is computed. */
const CATCH_UP_US_MAX = 20_000
/** Pause after a round. Doubles after each round that frees nothing, up to COOLDOWN_US_MAX. */
const COOLDOWN_US = 1_000_000
const COOLDOWN_US_MAX = 16 * COOLDOWN_US
/** An urgent run takes as long as the work since the last one, within these limits. */
const URGENT_SLICE_US_MIN = 10_000
const URGENT_SLICE_US_MAX = 200_000
/** Index tables checked between clock reads. */
const TABLES_PER_STEP = 16

export class Defragmentation {
  readonly settings: DefragmentationSettings = {
    isOn: false,
    ignoreBytes: 1,
    thresholdLowerPercent: 10,
    thresholdUpperPercent: 100,
    cycleMinPercent: 1,
    cycleMaxPercent: 25,
  }
  readonly stats = createDefragmentationStats()
  /** Current duty cycle in percent; 0 = idle. */
  effortPercent = 0
  readonly #space: Keyspace
  readonly #monotonicUs: () => number
  readonly #evacuations: readonly Pick<Evacuation, 'resume' | 'step' | 'end'>[]
  /** Index of the evacuation in progress. */
  #current = 0
  #lastRunUs = 0
  /** Undefined unless the current round has had an urgent run. */
  #urgentRunEndUs: number | undefined
  #startUs = 0
  #cooldownUs = COOLDOWN_US
  #cooldownUntilUs = 0
  /** Pages emptied before this round. */
  #pagesBefore = 0
  /** The waste that the last round left. */
  #remainingWasteBytes = 0

  constructor(space: Keyspace, monotonicUs: () => number) {
    this.#space = space
    this.#monotonicUs = monotonicUs
    const { arena, entries, index } = space
    const keys = { relocate: (ref: number) => space.relocate(ref), vacate: () => entries.large.vacate() }
    this.#evacuations = [
      new Evacuation(arena, keys, this.stats),
      new Evacuation(index.arena, tablesOf(index), this.stats),
      {
        resume() {},
        step: () => entries.outOfLine.evacuate(this.stats),
        end: () => entries.outOfLine.endEvacuation(),
      },
    ]
  }

  /** Committed bytes that hold no data. */
  get wasteBytes(): number {
    const { arena, entries, index } = this.#space
    const { pages } = entries.outOfLine
    const freeBytes = (pages.touchedCount - pages.allocatedCount) * pages.pageBytes
    const cells = (arena.pages.touchedCount + index.arena.pages.touchedCount) * PAGE_BYTES
    return cells - arena.usedBytes - index.arena.usedBytes + freeBytes
  }

  /** Duration of the current round so far. */
  get currentUs(): number {
    return this.effortPercent === 0 ? 0 : this.#lastRunUs - this.#startUs
  }

  /** Runs for `effortPercent` of the time since the last call. Invalidates all refs. */
  run(): void {
    const nowUs = this.#monotonicUs()
    const sinceUs = Math.min(nowUs - this.#lastRunUs, CATCH_UP_US_MAX)
    this.#lastRunUs = nowUs
    this.#updateEffort(nowUs)
    if (this.effortPercent !== 0) this.#evacuate(nowUs, nowUs + (sinceUs * this.effortPercent) / 100)
  }

  /**
   * Runs regardless of the duty cycle, because the process is about to run out of memory. One large write can evict thousands of
   * small keys, so a slice of fixed length would fall behind.
   */
  runUrgently(): void {
    const nowUs = this.#monotonicUs()
    // More can be gained than at the end of the last round.
    if (this.wasteBytes - this.#remainingWasteBytes >= this.settings.ignoreBytes) this.#cooldownUntilUs = 0
    const sinceUs = nowUs - (this.#urgentRunEndUs ?? nowUs)
    const sliceUs = Math.max(URGENT_SLICE_US_MIN, Math.min(sinceUs, URGENT_SLICE_US_MAX))
    this.#lastRunUs = nowUs
    this.#updateEffort(nowUs)
    if (this.effortPercent !== 0) this.#evacuate(nowUs, nowUs + sliceUs)
    this.#urgentRunEndUs = this.effortPercent === 0 ? undefined : this.#monotonicUs()
  }

  #evacuate(nowUs: number, untilUs: number): void {
    this.#evacuations[this.#current]!.resume()
    do {
      if (this.#evacuations[this.#current]!.step()) continue
      this.#evacuations[this.#current]!.end()
      if (++this.#current < this.#evacuations.length) continue
      this.#end(nowUs)
      return
    } while (this.#monotonicUs() < untilUs)
  }

  #usedBytes(): number {
    const { arena, entries, index } = this.#space
    return arena.usedBytes + index.arena.usedBytes + entries.outsideBytes
  }

  #updateEffort(nowUs: number): void {
    const { isOn, ignoreBytes, thresholdLowerPercent, thresholdUpperPercent } = this.settings
    if (!isOn) {
      if (this.effortPercent !== 0) this.#end(nowUs)
      return
    }
    const wastePercent = (this.wasteBytes * 100) / Math.max(1, this.#usedBytes())
    if (this.effortPercent === 0) {
      if (nowUs < this.#cooldownUntilUs) return
      if (wastePercent < thresholdLowerPercent || this.wasteBytes < ignoreBytes) return
      this.#startUs = nowUs
      this.#pagesBefore = this.stats.pages
    }
    const { cycleMinPercent, cycleMaxPercent } = this.settings
    const range = Math.max(1, thresholdUpperPercent - thresholdLowerPercent)
    const fraction = Math.max(0, Math.min(1, (wastePercent - thresholdLowerPercent) / range))
    this.effortPercent = cycleMinPercent + Math.max(0, cycleMaxPercent - cycleMinPercent) * fraction
  }

  #end(nowUs: number): void {
    this.#evacuations[this.#current]?.end()
    this.#current = 0
    this.stats.totalUs += nowUs - this.#startUs
    const freedNothing = this.stats.pages <= this.#pagesBefore
    this.#cooldownUs = freedNothing ? Math.min(this.#cooldownUs * 2, COOLDOWN_US_MAX) : COOLDOWN_US
    this.#cooldownUntilUs = nowUs + this.#cooldownUs
    this.#remainingWasteBytes = this.wasteBytes
    this.#urgentRunEndUs = undefined
    this.effortPercent = 0
  }
}

/** Cells of the index are regions of its tables, and are found through the tables. */
function tablesOf(index: HashIndex) {
  let table = 0
  return {
    relocate: null,
    vacate(): boolean {
      for (let i = 0; i < TABLES_PER_STEP; i++) {
        if (index.vacate(table++)) continue
        table = 0
        return false
      }
      return true
    },
  }
}
