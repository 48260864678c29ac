/**
 * Concurrency limits, retry counts and delays of slot recovery.
 */
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { CLAIMS_FIRST_MS } from '../ownership/failover-timing.ts'

export interface RecoveryLimits {
  /** Maximum digest queries in flight. A reply for 512 slots costs each side about a millisecond. */
  queriesMax: number
  /**
   * Once this many slots await replies, new queries include only slots that block requests, to keep their round trips
   * short. An owner may be unresponsive, so the restriction lifts `queriedMs` after the last query.
   */
  queriedMax: number
  queriedMs: number
  slotsPerQuery: number
  /** Replaces `queriedMax` and `slotsPerQuery` while requests are blocked or this node is serving clients. */
  queriedWhileServingMax: number
  /** Slots being pulled or pushed at the same time. Within this limit, `ImportingSlots` and `PushQueue` queue them. */
  pullsMax: number
  /** Attempts after which a slot stops waiting for an unresponsive former owner that is considered alive. */
  formerAttemptsMax: number
  /** Replaces `formerAttemptsMax` if the query timed out. Such attempts are slow, and both limits allow about 5 s. */
  formerTimeoutsMax: number
  /**
   * Attempts to wait for an unresponsive owner that probably has the whole slot, before pushing it to an owner that is
   * still importing it.
   */
  copyAttemptsMax: number
  /** Bounds of the exponential backoff after a failure. */
  backoffMsMin: number
  backoffMsMax: number
  /**
   * Minimum time between two claims of a slot (attempts to be elected its primary). Two owners that consider each other
   * dead keep preempting each other. The delay lets each serve for a while until they regain contact.
   */
  reclaimMs: number
  /** How long queries that block no request are deferred after an ownership change. */
  claimsFirstMs: number
}

export const RECOVERY_LIMITS: RecoveryLimits = {
  queriesMax: 16,
  queriedMax: 1024,
  queriedMs: 100,
  slotsPerQuery: 512,
  queriedWhileServingMax: 128,
  pullsMax: SLOT_COUNT,
  formerAttemptsMax: 14,
  formerTimeoutsMax: 2,
  copyAttemptsMax: 2,
  backoffMsMin: 20,
  backoffMsMax: 500,
  reclaimMs: 100,
  claimsFirstMs: CLAIMS_FIRST_MS,
}
