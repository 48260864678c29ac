/**
 * An in-memory lease service for tests, the simulator and single-process meshes.
 *
 * All nodes of a simulation share one instance. Requests can be dropped and replies dropped or delayed, to test grants
 * whose reply arrives late or never.
 */
import type { Timing } from '../../gossip/ports.ts'
import type { LeasePort, LeaseResult } from '../../gossip/split-brain/lease.ts'

/** Network faults between a node and the lease service, evaluated once per request. */
export interface LeaseFaults {
  replyDelayMs(): number
  /** The request does not arrive. */
  isRequestLost(): boolean
  /** The request takes effect, but the reply is lost. */
  isReplyLost(): boolean
}

export const NO_LEASE_FAULTS: LeaseFaults = {
  replyDelayMs: () => 0,
  isRequestLost: () => false,
  isReplyLost: () => false,
}

export class MemoryLease implements LeasePort {
  readonly counters: { granted: number; denied: number; renewed: number; released: number; expired: number }

  private readonly timing: Pick<Timing, 'monotonicMs' | 'after'>
  private readonly faults: LeaseFaults
  private holderId: string | undefined
  private epoch: number
  private ttlMs: number
  private expiresMs: number

  constructor(timing: Pick<Timing, 'monotonicMs' | 'after'>, faults: LeaseFaults = NO_LEASE_FAULTS) {
    this.counters = { granted: 0, denied: 0, renewed: 0, released: 0, expired: 0 }
    this.timing = timing
    this.faults = faults
    this.holderId = undefined
    this.epoch = 0
    this.ttlMs = 0
    this.expiresMs = 0
  }

  /** The current holder, if any. */
  currentHolder(): string | undefined {
    if (this.holderId !== undefined && this.timing.monotonicMs() >= this.expiresMs) {
      this.holderId = undefined
      this.counters.expired++
    }
    return this.holderId
  }

  acquire(holderId: string, ttlMs: number, callback: (reply: LeaseResult) => void): void {
    if (this.faults.isRequestLost()) return
    const holder = this.currentHolder()
    const isHeld = holder === undefined || holder === holderId
    if (isHeld) {
      if (holder === undefined) this.epoch++
      this.holderId = holderId
      this.ttlMs = ttlMs
      this.expiresMs = this.timing.monotonicMs() + ttlMs
      this.counters.granted++
    } else this.counters.denied++
    this.respond({ isHeld, epoch: this.epoch }, callback)
  }

  renew(epoch: number, callback: (reply: LeaseResult) => void): void {
    if (this.faults.isRequestLost()) return
    const isHeld = this.currentHolder() !== undefined && epoch === this.epoch
    if (isHeld) {
      this.expiresMs = this.timing.monotonicMs() + this.ttlMs
      this.counters.renewed++
    }
    this.respond({ isHeld, epoch: this.epoch }, callback)
  }

  release(epoch: number): void {
    if (this.faults.isRequestLost()) return
    if (this.currentHolder() === undefined || epoch !== this.epoch) return
    this.holderId = undefined
    this.counters.released++
  }

  private respond(reply: LeaseResult, callback: (reply: LeaseResult) => void): void {
    if (this.faults.isReplyLost()) return
    this.timing.after(this.faults.replyDelayMs(), () => callback(reply))
  }
}
