/**
 * Log-linear latency histograms, one per event kind. They use typed arrays, so only the first sample of a kind
 * allocates. A duration's bucket is determined by its highest set bit and the next three bits.
 */
/** 248 buckets from 8 ns to 1 s. */
const LATENCY_BUCKETS = 256
const BUCKETS_PER_DOUBLING = 8
const UNITS_MIN = 8
const UNITS_MAX = 2 ** 30
/** Slightly less than 1000, so that each doubling ends at the microsecond that Redis prints for it. */
const UNITS_PER_US = 992
const ROUNDING = 0.5
/** Shared by all kinds without samples, since an application uses few of the hundreds of commands. */
const NO_EVENTS = new Float64Array(LATENCY_BUCKETS)

/** `calls` calls took at most `upToUs`. */
export interface HistogramStep {
  readonly upToUs: number
  readonly calls: number
}

/** Returns a bucket boundary. Boundaries start at 1 us, with two per power of two. */
export function boundUs(step: number): number {
  const units = 2 ** (10 + Math.floor(step / 2))
  return (step % 2 === 0 ? units : units * 1.5) / UNITS_PER_US
}

export class LatencyBuckets {
  /** Number of durations, by kind. */
  readonly counts: Float64Array
  readonly #buckets: Float64Array[]
  readonly #lastBuckets: Uint8Array

  constructor(kindCount: number) {
    this.counts = new Float64Array(kindCount)
    this.#lastBuckets = new Uint8Array(kindCount)
    this.#buckets = Array.from({ length: kindCount }, () => NO_EVENTS)
  }

  /** Counts `count` events of a kind that took this long each. */
  add(kind: number, count: number, microseconds: number): void {
    this.counts[kind]! += count
    const bucket = bucketOf(microseconds)
    this.#lastBuckets[kind] = bucket
    this.#writable(kind)[bucket]! += count
  }

  /** Counts one more event like the last one of its kind. */
  repeat(kind: number): void {
    this.counts[kind]!++
    this.#writable(kind)[this.#lastBuckets[kind]!]!++
  }

  /** Returns an upper bound in microseconds for the quantile (0..1), slightly above the exact value. */
  percentileUs(kind: number, quantile: number): number {
    const buckets = this.#buckets[kind]!
    const wanted = Math.max(1, Math.ceil(this.counts[kind]! * quantile))
    let seen = 0
    for (let bucket = 0; bucket < LATENCY_BUCKETS; bucket++) {
      seen += buckets[bucket]!
      if (seen >= wanted) return upperBoundUnits(bucket) / UNITS_PER_US
    }
    return 0
  }

  /** Returns a kind's cumulative histogram in power-of-two steps, omitting empty steps. */
  histogram(kind: number): HistogramStep[] {
    const buckets = this.#buckets[kind]!
    const steps: HistogramStep[] = []
    let calls = 0
    for (let bucket = 0; bucket < LATENCY_BUCKETS; bucket++) {
      if (buckets[bucket] === 0) continue
      calls += buckets[bucket]!
      const exponent = Math.max(0, Math.floor(bucket / BUCKETS_PER_DOUBLING) - 9)
      const upToUs = Math.floor((1032 * 2 ** exponent - 1) / 1000)
      if (steps.at(-1)?.upToUs === upToUs) steps.pop()
      steps.push({ upToUs, calls })
    }
    return steps
  }

  /** How many events of a kind took at most this long; exact at the boundaries that `boundUs` returns. */
  countUpTo(kind: number, microseconds: number): number {
    const buckets = this.#buckets[kind]!
    let count = 0
    for (let bucket = 0; bucket < LATENCY_BUCKETS; bucket++) {
      if (upperBoundUnits(bucket) > microseconds * UNITS_PER_US + ROUNDING) break
      count += buckets[bucket]!
    }
    return count
  }

  /** Merges all kinds into kind 0 of a new histogram and subtracts `earlier`, a previous result of this method. */
  merged(earlier = new LatencyBuckets(1)): LatencyBuckets {
    const total = new LatencyBuckets(1)
    const used = this.#buckets.filter((buckets) => buckets !== NO_EVENTS)
    for (let bucket = 0; bucket < LATENCY_BUCKETS; bucket++) {
      let count = -earlier.#buckets[0]![bucket]!
      for (const buckets of used) count += buckets[bucket]!
      // This histogram was reset meanwhile.
      if (count < 0) return this.merged()
      total.#writable(0)[bucket] = count
      total.counts[0]! += count
    }
    return total
  }

  reset(): void {
    this.counts.fill(0)
    this.#buckets.fill(NO_EVENTS)
  }

  #writable(kind: number): Float64Array {
    if (this.#buckets[kind] === NO_EVENTS) this.#buckets[kind] = new Float64Array(LATENCY_BUCKETS)
    return this.#buckets[kind]!
  }
}

function bucketOf(microseconds: number): number {
  const units = Math.min(UNITS_MAX, Math.max(UNITS_MIN, microseconds * UNITS_PER_US)) | 0
  const exponent = 31 - Math.clz32(units)
  return exponent * BUCKETS_PER_DOUBLING + ((units >>> (exponent - 3)) & (BUCKETS_PER_DOUBLING - 1))
}

/** Where the next bucket begins. */
function upperBoundUnits(bucket: number): number {
  const exponent = Math.floor(bucket / BUCKETS_PER_DOUBLING)
  return 2 ** (exponent - 3) * (BUCKETS_PER_DOUBLING + (bucket % BUCKETS_PER_DOUBLING) + 1)
}
