/**
 * Token bucket rate limits for incoming datagrams: per source address, for all unknown sources together, and in total.
 *
 * A single flooding source exhausts only its own bucket. A flood from ever-changing addresses exhausts the bucket for
 * unknown sources, which is smaller than the total, so known members still get through. A full bucket is the same as a
 * new one, so a source is tracked only until its bucket has refilled.
 */
import { GenerationalCache } from './generational-cache.ts'

export interface RateLimits {
  readonly perSourcePerSecond: number
  /** Bucket capacity per source. */
  readonly perSourceBurst: number
  readonly perSecond: number
  /** Must be below `perSecond`, or a flood from unknown sources leaves no capacity for members. */
  readonly unknownPeerPacketsPerSecond: number
  /** Beyond this limit, the least recently seen half of the sources is evicted and starts over with full buckets. */
  readonly sourcesCountMax: number
}

export const RATE_LIMITS: RateLimits = {
  perSourcePerSecond: 200,
  perSourceBurst: 400,
  perSecond: 20_000,
  unknownPeerPacketsPerSecond: 15_000,
  sourcesCountMax: 16_384,
}

class Bucket {
  readonly #perSecond: number
  readonly #burst: number
  #tokens: number
  #atMs: number

  constructor(perSecond: number, burst: number, nowMs: number) {
    this.#perSecond = perSecond
    this.#burst = burst
    this.#tokens = burst
    this.#atMs = nowMs
  }

  hasToken(nowMs: number): boolean {
    if (nowMs > this.#atMs) {
      this.#tokens = Math.min(this.#burst, this.#tokens + ((nowMs - this.#atMs) * this.#perSecond) / 1000)
      this.#atMs = nowMs
    }
    return this.#tokens >= 1
  }

  take(): void {
    this.#tokens--
  }
}

export class RateLimit {
  readonly #limits: RateLimits
  readonly #all: Bucket
  readonly #unknownSources: Bucket
  readonly #sources: GenerationalCache<Bucket>
  readonly counters: { refusedAll: number; refusedUnknown: number; refusedSource: number }

  constructor(limits: RateLimits, nowMs: number) {
    this.#limits = limits
    this.#all = new Bucket(limits.perSecond, limits.perSecond, nowMs)
    this.#unknownSources = new Bucket(
      limits.unknownPeerPacketsPerSecond,
      limits.unknownPeerPacketsPerSecond,
      nowMs,
    )
    const refillMs = (limits.perSourceBurst / limits.perSourcePerSecond) * 1000
    this.#sources = new GenerationalCache(refillMs, limits.sourcesCountMax)
    this.counters = { refusedAll: 0, refusedUnknown: 0, refusedSource: 0 }
  }

  get sourcesCount(): number {
    return this.#sources.count
  }

  get sourcesForgottenEarlyCount(): number {
    return this.#sources.forgottenEarlyCount
  }

  admit(source: string, isKnown: boolean, nowMs: number): boolean {
    if (!this.#all.hasToken(nowMs)) {
      this.counters.refusedAll++
      return false
    }
    if (!isKnown && !this.#unknownSources.hasToken(nowMs)) {
      this.counters.refusedUnknown++
      return false
    }
    let bucket = this.#sources.get(source, nowMs)
    if (bucket === undefined) {
      bucket = new Bucket(this.#limits.perSourcePerSecond, this.#limits.perSourceBurst, nowMs)
      this.#sources.set(source, bucket, nowMs)
    }
    if (!bucket.hasToken(nowMs)) {
      this.counters.refusedSource++
      return false
    }
    bucket.take()
    this.#all.take()
    if (!isKnown) this.#unknownSources.take()
    return true
  }
}
