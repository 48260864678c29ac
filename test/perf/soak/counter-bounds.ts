/*
 * Detects lost and duplicated increments from the values that counters return, without keeping a history.
 *
 * A counter has at most one increment in flight, so its next value is normally known exactly. The exception is an attempt
 * with an unknown outcome, which may take effect at any later time or never. Each of these raises the upper bound by one,
 * until a value shows that it has taken effect. The lower bound follows every value that is seen, so earlier attempts
 * cannot hide a later loss.
 */

const EXAMPLES_MAX = 5

export interface CounterReport {
  readonly count: number
  readonly acknowledgedCount: number
  /** Increments that are missing from a value, although they were acknowledged or seen. */
  readonly lostCount: number
  /** Increments in a value that no attempt explains. */
  readonly excessCount: number
  /** Counters whose final value could not be read. */
  readonly unreadCount: number
  /** The first values that were out of bounds. */
  readonly examples: readonly string[]
}

export class CounterBounds {
  readonly count: number
  readonly #min: Float64Array
  readonly #max: Float64Array
  readonly #examples: string[] = []
  #acknowledgedCount = 0
  #lostCount = 0
  #excessCount = 0
  #readCount = 0

  constructor(count: number, initialValue: number) {
    this.count = count
    this.#min = new Float64Array(count).fill(initialValue)
    this.#max = new Float64Array(count).fill(initialValue)
  }

  get report(): CounterReport {
    return {
      count: this.count,
      acknowledgedCount: this.#acknowledgedCount,
      lostCount: this.#lostCount,
      excessCount: this.#excessCount,
      unreadCount: this.count - this.#readCount,
      examples: this.#examples,
    }
  }

  onUnknownOutcomes(index: number, attemptCount: number): void {
    this.#max[index]! += attemptCount
  }

  /** `value` is the reply to an increment. */
  onAcknowledged(index: number, value: number): void {
    this.#acknowledgedCount++
    this.#min[index]!++
    this.#max[index]!++
    this.#observe(index, value)
  }

  /** Call this once for each counter, after its last increment. */
  onFinalRead(index: number, value: number): void {
    this.#readCount++
    this.#observe(index, value)
  }

  #observe(index: number, value: number): void {
    const [min, max] = [this.#min[index]!, this.#max[index]!]
    this.#min[index] = value
    if (value >= min && value <= max) return
    if (value < min) this.#lostCount += min - value
    else this.#excessCount += value - max
    if (this.#examples.length < EXAMPLES_MAX)
      this.#examples.push(`number ${index} is ${value} instead of ${min === max ? min : `${min} to ${max}`}`)
    // Continuing from the wrong value reports each violation only once.
    this.#max[index] = value < min ? value + (max - min) : value
  }
}
