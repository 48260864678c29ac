/**
 * A caching node's state for one primary: its position in that primary's invalidations, and its freshness proof.
 *
 * A proof shows that the invalidations of all writes that were acknowledged before its request have arrived. It is
 * renewed in the background while clients are reading, and on demand when a read finds it too old.
 */
import type { Clock } from '../../../runtime/scheduling/clock.ts'
import { type Instant, instantOf, isWithin } from '../../../runtime/scheduling/instant.ts'
import { ByteWriter } from '../../../store/byte-writer.ts'
import { NO_DEADLINE, type OutcomeOf } from '../../../transport/link-ports.ts'
import type { Pool } from '../../../transport/pool.ts'
import { verbs } from '../../../transport/verbs.ts'
import { HitReport } from './hit-report.ts'

export const NO_SUBSCRIPTION = 0

const RENEWALS_PER_BOUND = 3
const RENEW_MS_MIN = 10
/** Ensures that almost all of a long bound is left when the primary becomes unreachable. */
const RENEW_MS_MAX = 1000
/** Renewals end this long after the last read, so that the mesh can become idle. */
const ACTIVE_MS = 60_000
const IN_FLIGHT_MAX = 4
/** Hits on an entry are reported once in this time. */
const TOUCH_PERIOD_MS = 10_000

export interface SubscriptionDeps {
  readonly clock: Clock
  readonly pool: Pick<Pool, 'isUp' | 'request'>
  random32(): number
  readonly cache: {
    readonly maxStalenessMs: number
    proofStart(requested: Instant): Instant
  }
}

export class Subscription {
  readonly primaryId: string
  /** Chosen by the primary. It changes if the primary forgets which keys this node has read. */
  id = NO_SUBSCRIPTION
  /** The number of the last batch of invalidations. */
  sequence = 0
  /** False if the cache is known to hold no entry or placeholder from this primary. */
  mayHaveEntries = false
  /** When the latest proof was requested. Null if there is none. */
  proof: Instant | null = null
  /** Whether the proof is being renewed. */
  isActive = false
  /** Advances only while the primary wants to know which keys were hit. */
  touchPeriod = 0
  readonly hits: HitReport
  readonly #deps: SubscriptionDeps
  /** The latest proof even if it is suspended, or else the start of the renewals. */
  #lastProof: Instant
  readonly #touched = new ByteWriter()
  #touchPeriodEndMs = 0
  /** A flag instead of a time, so that a hit does not read the clock. */
  #wasRead = false
  #lastReadMs = 0
  /** Proofs that were requested before a suspension or a new link do not count. */
  #suspensions = 0
  #isProofOfFormerLink = false
  #inFlightCount = 0
  /** When the latest request was sent, if it is still in flight and will count. */
  #awaitedMs = Number.NEGATIVE_INFINITY
  #isDemandInFlight = false
  #isDemandQueued = false

  constructor(primaryId: string, deps: SubscriptionDeps) {
    this.primaryId = primaryId
    this.#deps = deps
    this.hits = new HitReport(deps.random32)
    this.#lastProof = instantOf(deps.clock)
  }

  /** Whether the proof is within the bound, and was requested after the monotonic time `afterMs`. */
  isFresh(now: Instant, afterMs: number): boolean {
    const { proof } = this
    return (
      proof !== null && proof.monotonicMs > afterMs && isWithin(this.#deps.cache.maxStalenessMs, proof, now)
    )
  }

  /** Whether the renewals have failed for longer than the bound. */
  hasLapsed(now: Instant): boolean {
    return this.isActive && !isWithin(this.#deps.cache.maxStalenessMs, this.#lastProof, now)
  }

  /** Prevents hits until a proof arrives that is requested from now on. The entries are kept. */
  suspend(): void {
    this.proof = null
    this.#ignorePendingProofs()
  }

  /** Keeps the proof, but only until `discardProofOfFormerLink`. */
  onLinkUp(): void {
    this.#isProofOfFormerLink = true
    this.#ignorePendingProofs()
    if (this.isActive) this.demandProof(this.#deps.clock.monotonicMs())
  }

  discardProofOfFormerLink(): void {
    if (this.#isProofOfFormerLink) this.proof = null
  }

  #ignorePendingProofs(): void {
    this.#suspensions++
    this.#awaitedMs = Number.NEGATIVE_INFINITY
  }

  onRead(): void {
    this.#wasRead = true
    if (this.isActive) return
    this.isActive = true
    this.#lastProof = instantOf(this.#deps.clock)
    this.#scheduleRenewal()
  }

  /** Requests a proof for `isFresh(now, afterMs)`. However many reads do so, it costs one request per round trip. */
  demandProof(afterMs: number): void {
    if (this.#awaitedMs > afterMs) return
    if (this.#isDemandInFlight) {
      this.#isDemandQueued = true
      return
    }
    const { clock } = this.#deps
    this.#isDemandInFlight = true
    if (clock.monotonicMs() > afterMs) this.#sendDemand()
    else clock.after(1, () => this.#sendDemand())
  }

  /** Reports a hit with the next proof request. Returns false if that request is full. */
  tryTouch(database: number, key: Buffer, start: number, end: number): boolean {
    const touched = this.#touched
    const { length } = touched
    touched.u8(database)
    touched.sized(key, start, end)
    if (touched.length <= verbs.freshnessProof.bodyBytesMax) return true
    touched.length = length
    return false
  }

  #sendDemand(): void {
    this.#isDemandQueued = false
    this.#request(() => {
      if (this.#isDemandQueued) this.#sendDemand()
      else this.#isDemandInFlight = false
    })
  }

  #scheduleRenewal(): void {
    const { cache, clock } = this.#deps
    const delayMs = Math.floor(cache.maxStalenessMs / RENEWALS_PER_BOUND)
    clock.after(Math.min(Math.max(delayMs, RENEW_MS_MIN), RENEW_MS_MAX), () => this.#renew())
  }

  #renew(): void {
    const nowMs = this.#deps.clock.monotonicMs()
    if (this.#wasRead) this.#lastReadMs = nowMs
    this.#wasRead = false
    this.isActive = this.mayHaveEntries && nowMs - this.#lastReadMs < ACTIVE_MS
    if (!this.isActive) return
    if (this.#inFlightCount < IN_FLIGHT_MAX) this.#request()
    this.#scheduleRenewal()
  }

  #request(done?: () => void): void {
    const { clock, pool } = this.#deps
    if (!pool.isUp(this.primaryId)) return done?.()
    const requested = instantOf(clock)
    const suspensions = this.#suspensions
    const onOutcome = (outcome: OutcomeOf<'freshness-proof'>): void => {
      this.#inFlightCount--
      if (this.#awaitedMs === requested.monotonicMs) this.#awaitedMs = Number.NEGATIVE_INFINITY
      if (outcome.kind === 'reply' && suspensions === this.#suspensions) {
        const [wantsTouches, wantsSamples] = outcome.fields
        this.hits.isSampling = wantsSamples
        this.#onProof(requested, wantsTouches)
      }
      done?.()
    }
    this.#inFlightCount++
    this.#awaitedMs = requested.monotonicMs
    const { bytes, length } = this.#touched
    // A late proof is harmless, whereas a missed deadline would count toward the circuit breaker of client requests.
    pool.request(
      this.primaryId,
      verbs.freshnessProof,
      this.hits.take(),
      bytes,
      NO_DEADLINE,
      onOutcome,
      0,
      length,
    )
    this.#touched.release()
  }

  #onProof(requested: Instant, wantsTouches: boolean): void {
    const start = this.#deps.cache.proofStart(requested)
    if (this.proof === null || start.monotonicMs >= this.proof.monotonicMs)
      this.proof = this.#lastProof = start
    this.#isProofOfFormerLink = false
    if (!wantsTouches || start.monotonicMs < this.#touchPeriodEndMs) return
    this.touchPeriod++
    this.#touchPeriodEndMs = start.monotonicMs + TOUCH_PERIOD_MS
  }
}
