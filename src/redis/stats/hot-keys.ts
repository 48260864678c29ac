/**
 * Finds the keys that cost this node the most. Sampling is active only while an operator is polling the results.
 *
 * A key is hot if it is accessed often or its commands are slow. About 1000 calls per second are sampled, regardless of
 * load. Slow commands may be too rare to be sampled, so all of them are recorded: they are timed anyway, and recording
 * one costs far less than running it.
 */
/** Key names in reports are truncated to this length. */
export const NAME_BYTES_MAX = 256
/** Commands slower than this are recorded with their duration. */
export const SLOW_US = 100
export const HOT_KEYS_MAX = 1024
const SAMPLES_PER_SECOND = 1000
/** A key with fewer samples may have been sampled by chance. */
const SAMPLES_MIN = 3
/** Assumed cost of a fast call. Used only for ranking. */
const CALL_US = 5
/** How long sampling continues after the last poll. */
const SAMPLING_DURATION_MS = 10_000
/** When the counts span this much time, they are halved so that old calls decay. */
const WINDOW_MS = 20_000

export interface HotKey {
  readonly database: number
  /** The key as latin1, truncated if long. */
  readonly key: string
  readonly keyBytes: number
  /** The last slow command, or else the last sampled one. */
  readonly command: string
  readonly callsPerSecond: number
  readonly slowMsPerSecond: number
}

export type KeyUse = Omit<HotKey, 'callsPerSecond' | 'slowMsPerSecond'>

interface Tally {
  use: KeyUse
  samples: number
  calls: number
  slowUs: number
}

/** Including the length distinguishes most truncated names that share a prefix. */
export function identityOf({ database, key, keyBytes }: KeyUse): string {
  return `${database} ${keyBytes} ${key}`
}

export function costOf({ callsPerSecond, slowMsPerSecond }: HotKey): number {
  return callsPerSecond * CALL_US + slowMsPerSecond * 1000
}

export class HotKeys {
  isOn = false
  readonly #random32: () => number
  readonly #tallies = new Map<string, Tally>()
  /** On average, one call in this many is sampled. */
  #stride = 1
  #callsLeft = 1
  #sinceMs = 0
  #untilMs = 0

  constructor(random32: () => number) {
    this.#random32 = random32
  }

  /**
   * Call for each command. The gaps between samples are random, because a client may repeat its commands in a fixed
   * order.
   */
  shouldSample(): boolean {
    if (--this.#callsLeft > 0) return false
    this.#callsLeft = 1 + ((this.#random32() >>> 0) % (2 * this.#stride - 1))
    return true
  }

  /** `slowUs` is the duration of a slow command, or 0 for a sampled call. */
  add(use: KeyUse, slowUs: number): void {
    const tally = this.#tallyOf(use)
    if (slowUs > 0 || tally.slowUs === 0) tally.use = use
    if (slowUs === 0) tally.calls += this.#stride
    tally.slowUs += slowUs
    tally.samples += this.#stride === 1 || slowUs >= 10 * SLOW_US ? SAMPLES_MIN : 1
  }

  /** Adds a sample that another node has taken, and which stands for this many calls. */
  addSample(use: KeyUse, calls: number): void {
    const tally = this.#tallyOf(use)
    tally.calls += calls
    tally.samples += calls <= 1 ? SAMPLES_MIN : 1
  }

  /** Returns the hottest keys first. The first call starts sampling and returns nothing. */
  poll(nowMs: number, opsPerSecond: number, countMax: number): HotKey[] {
    if (!this.isOn) this.#sinceMs = nowMs
    this.isOn = true
    this.#untilMs = nowMs + SAMPLING_DURATION_MS
    this.onCycle(nowMs, opsPerSecond)
    const seconds = Math.max(1, (nowMs - this.#sinceMs) / 1000)
    return [...this.#tallies.values()]
      .filter(({ samples }) => samples >= SAMPLES_MIN)
      .map(({ calls, slowUs, use }) => {
        return { ...use, callsPerSecond: calls / seconds, slowMsPerSecond: slowUs / 1000 / seconds }
      })
      .sort((a, b) => costOf(b) - costOf(a))
      .slice(0, countMax)
  }

  onCycle(nowMs: number, opsPerSecond: number): void {
    this.#stride = Math.max(1, Math.round(opsPerSecond / SAMPLES_PER_SECOND))
    this.isOn = nowMs < this.#untilMs
    if (!this.isOn) this.#tallies.clear()
    if (nowMs - this.#sinceMs < WINDOW_MS) return
    this.#sinceMs += (nowMs - this.#sinceMs) / 2
    for (const tally of this.#tallies.values()) {
      tally.samples /= 2
      tally.calls /= 2
      tally.slowUs /= 2
    }
  }

  #tallyOf(use: KeyUse): Tally {
    const name = identityOf(use)
    let tally = this.#tallies.get(name)
    if (tally === undefined) {
      if (this.#tallies.size >= HOT_KEYS_MAX) this.#dropColderHalf()
      this.#tallies.set(name, (tally = { use, samples: 0, calls: 0, slowUs: 0 }))
    }
    return tally
  }

  #dropColderHalf(): void {
    const weightOf = ([, { calls, slowUs }]: [string, Tally]): number => calls * CALL_US + slowUs
    const coldestFirst = [...this.#tallies].sort((a, b) => weightOf(a) - weightOf(b))
    for (const [name] of coldestFirst.slice(0, HOT_KEYS_MAX / 2)) this.#tallies.delete(name)
  }
}
