/**
 * Implements Hayashibara's phi accrual failure detector, with Akka's approximation of the normal distribution.
 *
 * Past inter-arrival times predict the next heartbeat. Phi is -log10 of the probability that the heartbeat will still
 * arrive, so phi = 8 means one false positive in 10^8, and one threshold fits every link. The caller supplies the
 * current time.
 */

export interface PhiConfig {
  /** Phi at which a peer counts as unavailable. Lower values detect failures faster but give more false positives. */
  readonly threshold: number
  /** Number of inter-arrival times kept. */
  readonly samplesCountMax: number
  /** Lower limit, so that after very regular heartbeats a slightly late one is not suspicious. */
  readonly stdDeviationMsMin: number
  /** Extra delay to tolerate, for a GC pause or one or two lost heartbeats. */
  readonly acceptablePauseMs: number
  /** Expected inter-arrival time until one has been measured, normally the heartbeat interval. */
  readonly firstEstimateMs: number
}

export const PHI_DEFAULTS: PhiConfig = {
  threshold: 8,
  samplesCountMax: 1000,
  stdDeviationMsMin: 100,
  acceptablePauseMs: 3000,
  firstEstimateMs: 1000,
}

/** Standard deviation of the first estimate, as a fraction of it. */
const FIRST_DEVIATION_SHARE = 0.25

/** Returns an error message, or undefined if the config is valid. */
export function validatePhiConfig(config: PhiConfig): string | undefined {
  if (!(config.threshold > 0)) return 'threshold must be above 0'
  if (!Number.isSafeInteger(config.samplesCountMax) || config.samplesCountMax < 1)
    return 'samplesCountMax must be an integer of at least 1'
  if (!(config.stdDeviationMsMin > 0)) return 'stdDeviationMsMin must be above 0'
  if (!(config.acceptablePauseMs >= 0)) return 'acceptablePauseMs must not be below 0'
  if (!(config.firstEstimateMs > 0)) return 'firstEstimateMs must be above 0'
  return undefined
}

/**
 * `meanMs` includes the acceptable pause. A logistic curve approximates the normal distribution (error below 0.01 %). Both
 * branches are the same formula, each written so that it stays precise in its range.
 */
export function phi(elapsedMs: number, meanMs: number, stdDeviationMs: number): number {
  const y = (elapsedMs - meanMs) / stdDeviationMs
  const e = Math.exp(-y * (1.5976 + 0.070566 * y * y))
  return elapsedMs > meanMs ? -Math.log10(e / (1 + e)) : -Math.log10(1 - 1 / (1 + e))
}

/** A sliding window of inter-arrival times with an incrementally updated mean and standard deviation. */
export class GapHistory {
  private readonly gaps: number[] = []
  private readonly countMax: number
  private oldestAt = 0
  private sum = 0
  private sumOfSquares = 0

  constructor(countMax: number) {
    this.countMax = countMax
  }

  get count(): number {
    return this.gaps.length
  }

  get meanMs(): number {
    return this.sum / this.gaps.length
  }

  get stdDeviationMs(): number {
    const mean = this.meanMs
    // Rounding may give a value slightly below zero.
    return Math.sqrt(Math.max(0, this.sumOfSquares / this.gaps.length - mean * mean))
  }

  add(gapMs: number): void {
    if (this.gaps.length < this.countMax) this.gaps.push(gapMs)
    else {
      const oldest = this.gaps[this.oldestAt]!
      this.sum -= oldest
      this.sumOfSquares -= oldest * oldest
      this.gaps[this.oldestAt] = gapMs
      this.oldestAt = (this.oldestAt + 1) % this.countMax
    }
    this.sum += gapMs
    this.sumOfSquares += gapMs * gapMs
  }
}

/** The detector for one peer. */
export class PhiDetector {
  private readonly config: PhiConfig
  private readonly history: GapHistory
  /** Time of the last heartbeat, or the start of monitoring if none has arrived. */
  private sinceMs: number | undefined = undefined
  private hasHeartbeat = false

  /** Throws if `config` is invalid. */
  constructor(config: PhiConfig = PHI_DEFAULTS) {
    const problem = validatePhiConfig(config)
    if (problem !== undefined) throw new Error(problem)
    this.config = config
    this.history = new GapHistory(config.samplesCountMax)
  }

  get samplesCount(): number {
    return this.history.count
  }

  /** Starts monitoring, so that a peer that never sends a heartbeat is detected too. */
  expect(nowMs: number): void {
    this.sinceMs ??= nowMs
  }

  onBeat(nowMs: number): void {
    // An interval that spans a failure is an outlier, so keep it out of the history.
    if (this.hasHeartbeat && this.isAvailable(nowMs)) this.history.add(Math.max(0, nowMs - this.sinceMs!))
    this.hasHeartbeat = true
    this.sinceMs = nowMs
  }

  /** 0 while no heartbeat is expected. */
  phi(nowMs: number): number {
    if (this.sinceMs === undefined) return 0
    const { firstEstimateMs, acceptablePauseMs, stdDeviationMsMin } = this.config
    const isUnknown = this.history.count === 0
    const meanMs = isUnknown ? firstEstimateMs : this.history.meanMs
    const deviationMs = isUnknown ? FIRST_DEVIATION_SHARE * firstEstimateMs : this.history.stdDeviationMs
    const elapsedMs = Math.max(0, nowMs - this.sinceMs)
    return phi(elapsedMs, meanMs + acceptablePauseMs, Math.max(deviationMs, stdDeviationMsMin))
  }

  isAvailable(nowMs: number): boolean {
    return this.phi(nowMs) < this.config.threshold
  }
}
