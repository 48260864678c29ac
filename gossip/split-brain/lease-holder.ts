/**
 * Lease holder [Machine]: requests, renews and releases the lease for one node.
 *
 * A grant is valid from the time of the request until its TTL ends, by this node's own clock. So neither a late reply nor a
 * long sleep makes two holders. If a grant arrives after this node stopped waiting, it is released at once. The lease is
 * kept until the downed members are removed, and some time longer, because the other side may still be about to request it.
 */
import type { LeaseAnswer, LeasePort } from './lease.ts'

export interface LeaseCounters {
  leaseRequests: number
  leasesHeld: number
  leasesDenied: number
  /** Also counted as denied. */
  leaseTimeouts: number
  /** Granted after this node had stopped waiting, and released. */
  leasesLate: number
  leasesLost: number
  leasesReleased: number
}

export type LeaseOutcome = 'waiting' | 'held' | 'denied'

interface Question {
  readonly sentMs: number
  readonly ttlMs: number
  answer: LeaseAnswer | undefined
}

interface Holding {
  readonly epoch: number
  readonly ttlMs: number
  endsMs: number
  renewAtMs: number
  /** Lives that were downed under this lease and are still members, by id. */
  awaited: Map<string, number>
  releaseAfterMs: number
  /** Set once all of these lives are removed. */
  releaseAtMs: number | undefined
}

/** A lease is renewed after this part of its TTL: two renewals may fail. */
const RENEW_PART = 1 / 3

export class LeaseHolder {
  private readonly port: LeasePort
  private readonly counters: LeaseCounters
  private question: Question | undefined
  private holding: Holding | undefined

  constructor(port: LeasePort, counters: LeaseCounters) {
    this.port = port
    this.counters = counters
    this.question = undefined
    this.holding = undefined
  }

  /** The epoch of the lease while it is held. */
  heldEpoch(nowMs: number): number | undefined {
    return this.holding !== undefined && nowMs < this.holding.endsMs ? this.holding.epoch : undefined
  }

  request(holderId: string, nowMs: number, ttlMs: number): void {
    if (this.question !== undefined) throw new Error('the lease has already been requested')
    const question: Question = { sentMs: nowMs, ttlMs, answer: undefined }
    this.question = question
    this.counters.leaseRequests++
    this.port.acquire(holderId, ttlMs, (answer) => {
      if (this.question === question) question.answer = answer
      else this.onLateAnswer(answer)
    })
  }

  /** The result of the request; any result but `waiting` ends it. */
  outcome(nowMs: number, answerMsMax: number): LeaseOutcome {
    const { question } = this
    if (question === undefined) throw new Error('the lease has not been requested')
    const { sentMs, ttlMs, answer } = question
    if (answer === undefined) {
      if (nowMs - sentMs < answerMsMax) return 'waiting'
      this.question = undefined
      this.counters.leaseTimeouts++
      this.counters.leasesDenied++
      return 'denied'
    }
    this.question = undefined
    if (!answer.isHeld || nowMs >= sentMs + ttlMs) {
      if (answer.isHeld) this.port.release(answer.epoch)
      this.counters.leasesDenied++
      return 'denied'
    }
    this.counters.leasesHeld++
    this.holding = {
      epoch: answer.epoch,
      ttlMs,
      endsMs: sentMs + ttlMs,
      renewAtMs: sentMs + ttlMs * RENEW_PART,
      awaited: new Map(),
      releaseAfterMs: 0,
      releaseAtMs: undefined,
    }
    return 'held'
  }

  /** Stops waiting for the reply: a grant that still arrives is released at once. */
  forgetQuestion(): void {
    this.question = undefined
  }

  /** Keeps the lease until these lives (births by id) are no longer members, and `releaseAfterMs` longer. */
  keepFor(lives: ReadonlyMap<string, number>, releaseAfterMs: number): void {
    if (this.holding === undefined) throw new Error('the lease is not held')
    for (const [id, birth] of lives) this.holding.awaited.set(id, birth)
    this.holding.releaseAfterMs = releaseAfterMs
    this.holding.releaseAtMs = undefined
  }

  onTick(nowMs: number, isMember: (id: string, birth: number) => boolean): void {
    const { holding } = this
    if (holding === undefined) return
    if (nowMs >= holding.endsMs) {
      this.lose(holding)
      return
    }
    for (const [id, birth] of holding.awaited) if (!isMember(id, birth)) holding.awaited.delete(id)
    if (holding.awaited.size === 0) {
      holding.releaseAtMs ??= nowMs + holding.releaseAfterMs
      if (nowMs >= holding.releaseAtMs) {
        this.release()
        return
      }
    }
    if (nowMs >= holding.renewAtMs) this.renew(holding, nowMs)
  }

  release(): void {
    if (this.holding === undefined) return
    this.counters.leasesReleased++
    this.port.release(this.holding.epoch)
    this.holding = undefined
  }

  /** Does not release the grant if a later request got, or will get, the same one. */
  private onLateAnswer(answer: LeaseAnswer): void {
    if (!answer.isHeld) return
    this.counters.leasesLate++
    if (this.question === undefined && this.holding?.epoch !== answer.epoch) this.port.release(answer.epoch)
  }

  private renew(holding: Holding, nowMs: number): void {
    holding.renewAtMs = nowMs + holding.ttlMs * RENEW_PART
    this.port.renew(holding.epoch, (answer) => {
      if (this.holding !== holding) return
      if (!answer.isHeld || answer.epoch !== holding.epoch) this.lose(holding)
      else holding.endsMs = Math.max(holding.endsMs, nowMs + holding.ttlMs)
    })
  }

  private lose(holding: Holding): void {
    if (this.holding !== holding) return
    this.counters.leasesLost++
    this.holding = undefined
  }
}
