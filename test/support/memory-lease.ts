/**
 * An in-memory lease service for tests, the simulator and single-process meshes.
 *
 * All nodes of a simulation share one instance. Requests can be dropped and replies dropped or delayed, to test grants
 * whose reply arrives late or never.
 */
import type { Timing } from '../../gossip/ports.ts'
import type { LeaseAnswer, LeasePort } from '../../gossip/split-brain/lease.ts'

/** Network faults between a node and the lease service, evaluated once per request. */
export interface LeaseWeather {
  answerDelayMs(): number
  /** The request does not arrive. */
  isQuestionLost(): boolean
  /** The request takes effect, but the reply is lost. */
  isAnswerLost(): boolean
}

export const FAIR_WEATHER: LeaseWeather = {
  answerDelayMs: () => 0,
  isQuestionLost: () => false,
  isAnswerLost: () => false,
}

export class MemoryLease implements LeasePort {
  readonly counters: { granted: number; denied: number; renewed: number; released: number; expired: number }

  private readonly timing: Pick<Timing, 'monotonicMs' | 'after'>
  private readonly weather: LeaseWeather
  private holderId: string | undefined
  private epoch: number
  private ttlMs: number
  private endsMs: number

  constructor(timing: Pick<Timing, 'monotonicMs' | 'after'>, weather: LeaseWeather = FAIR_WEATHER) {
    this.counters = { granted: 0, denied: 0, renewed: 0, released: 0, expired: 0 }
    this.timing = timing
    this.weather = weather
    this.holderId = undefined
    this.epoch = 0
    this.ttlMs = 0
    this.endsMs = 0
  }

  /** The current holder, if any. */
  currentHolder(): string | undefined {
    if (this.holderId !== undefined && this.timing.monotonicMs() >= this.endsMs) {
      this.holderId = undefined
      this.counters.expired++
    }
    return this.holderId
  }

  acquire(holderId: string, ttlMs: number, callback: (answer: LeaseAnswer) => void): void {
    if (this.weather.isQuestionLost()) return
    const holder = this.currentHolder()
    const isHeld = holder === undefined || holder === holderId
    if (isHeld) {
      if (holder === undefined) this.epoch++
      this.holderId = holderId
      this.ttlMs = ttlMs
      this.endsMs = this.timing.monotonicMs() + ttlMs
      this.counters.granted++
    } else this.counters.denied++
    this.answer({ isHeld, epoch: this.epoch }, callback)
  }

  renew(epoch: number, callback: (answer: LeaseAnswer) => void): void {
    if (this.weather.isQuestionLost()) return
    const isHeld = this.currentHolder() !== undefined && epoch === this.epoch
    if (isHeld) {
      this.endsMs = this.timing.monotonicMs() + this.ttlMs
      this.counters.renewed++
    }
    this.answer({ isHeld, epoch: this.epoch }, callback)
  }

  release(epoch: number): void {
    if (this.weather.isQuestionLost()) return
    if (this.currentHolder() === undefined || epoch !== this.epoch) return
    this.holderId = undefined
    this.counters.released++
  }

  private answer(answer: LeaseAnswer, callback: (answer: LeaseAnswer) => void): void {
    if (this.weather.isAnswerLost()) return
    this.timing.after(this.weather.answerDelayMs(), () => callback(answer))
  }
}
