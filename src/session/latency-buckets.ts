/**
 * Latency buckets [Machine]: histograms of durations, one for each kind of event, in typed arrays: to count
 * a duration allocates nothing. The bucket of a duration is its power of two and the three bits below it.
 */
/** 248 buckets from 8 ns to 1 s. */
const LATENCY_BUCKETS = 256
const BUCKETS_PER_DOUBLING = 8
const UNITS_MIN = 8
const UNITS_MAX = 2 ** 30
/** Slightly less than 1000, so that each doubling ends at the microsecond that Redis prints for it. */
const UNITS_PER_US = 992
const ROUNDING = 0.5

/** `calls` calls took at most `upToUs`. */
export interface HistogramStep {
  readonly upToUs: number
  readonly calls: number
}

/** Bucket boundaries from 1 us on: two in each doubling. */
export function boundUs(step: number): number {
  const units = 2 ** (10 + Math.floor(step / 2))
  return (step % 2 === 0 ? units : units * 1.5) / UNITS_PER_US
}

export class LatencyBuckets {
  /** Number of durations, by kind. */
  readonly counts: Float64Array
  readonly #buckets: Float64Array
  readonly #lastBuckets: Uint8Array

  constructor(kindCount: number) {
    this.counts = new Float64Array(kindCount)
    this.#lastBuckets = new Uint8Array(kindCount)
    this.#buckets = new Float64Array(kindCount * LATENCY_BUCKETS)
  }

  /** Counts `count` events of a kind that took this long each. */
  add(kind: number, count: number, microseconds: number): void {
    this.counts[kind]! += count
    const bucket = bucketOf(microseconds)
    this.#lastBuckets[kind] = bucket
    this.#buckets[kind * LATENCY_BUCKETS + bucket]! += count
  }

  /** Counts one more event like the last one of its kind. */
  repeat(kind: number): void {
    this.counts[kind]!++
    this.#buckets[kind * LATENCY_BUCKETS + this.#lastBuckets[kind]!]!++
  }

  /** Upper bound in microseconds for the given share (0..1) of a kind; slightly above the exact value. */
  percentileUs(kind: number, share: number): number {
    const first = kind * LATENCY_BUCKETS
    const wanted = Math.max(1, Math.ceil(this.counts[kind]! * share))
    let seen = 0
    for (let bucket = 0; bucket < LATENCY_BUCKETS; bucket++) {
      seen += this.#buckets[first + bucket]!
      if (seen >= wanted) return unitsBelow(bucket) / UNITS_PER_US
    }
    return 0
  }

  /** Cumulative histogram of a kind in steps of doubled time; steps without calls are left out. */
  histogram(kind: number): HistogramStep[] {
    const first = kind * LATENCY_BUCKETS
    const steps: HistogramStep[] = []
    let calls = 0
    for (let bucket = 0; bucket < LATENCY_BUCKETS; bucket++) {
      if (this.#buckets[first + bucket] === 0) continue
      calls += this.#buckets[first + bucket]!
      const exponent = Math.max(0, Math.floor(bucket / BUCKETS_PER_DOUBLING) - 9)
      const upToUs = Math.floor((1032 * 2 ** exponent - 1) / 1000)
      if (steps.at(-1)?.upToUs === upToUs) steps.pop()
      steps.push({ upToUs, calls })
    }
    return steps
  }

  /** How many events of a kind took at most this long; exact at the boundaries that `boundUs` returns. */
  countUpTo(kind: number, microseconds: number): number {
    const first = kind * LATENCY_BUCKETS
    let count = 0
    for (let bucket = 0; bucket < LATENCY_BUCKETS; bucket++) {
      if (unitsBelow(bucket) > microseconds * UNITS_PER_US + ROUNDING) break
      count += this.#buckets[first + bucket]!
    }
    return count
  }

  /** All kinds as kind 0 of a new histogram, without the events of `earlier`, which is a former result. */
  merged(earlier = new LatencyBuckets(1)): LatencyBuckets {
    const total = new LatencyBuckets(1)
    for (let bucket = 0; bucket < LATENCY_BUCKETS; bucket++) {
      let count = -earlier.#buckets[bucket]!
      for (let at = bucket; at < this.#buckets.length; at += LATENCY_BUCKETS) count += this.#buckets[at]!
      // This histogram was reset meanwhile.
      if (count < 0) return this.merged()
      total.#buckets[bucket] = count
      total.counts[0]! += count
    }
    return total
  }

  reset(): void {
    this.counts.fill(0)
    this.#buckets.fill(0)
  }
}

function bucketOf(microseconds: number): number {
  const units = Math.min(UNITS_MAX, Math.max(UNITS_MIN, microseconds * UNITS_PER_US)) | 0
  const exponent = 31 - Math.clz32(units)
  return exponent * BUCKETS_PER_DOUBLING + ((units >>> (exponent - 3)) & (BUCKETS_PER_DOUBLING - 1))
}

/** Where the next bucket begins. */
function unitsBelow(bucket: number): number {
  const exponent = Math.floor(bucket / BUCKETS_PER_DOUBLING)
  return 2 ** (exponent - 3) * (BUCKETS_PER_DOUBLING + (bucket % BUCKETS_PER_DOUBLING) + 1)
}
