/**
 * All durations of the consensus core. They affect progress only: no safety property depends on a clock.
 *
 * There is no heartbeat interval. A follower trusts its primary for as long as the link to it is up, and the transport
 * decides when a link has failed.
 */

export const TIMINGS = {
  /** How long a voter lets each better-ranked voter stand first. */
  electionStaggerMs: 50,
  /** An election is given up after one to two times this long. Each failure doubles it, to allow for long round trips. */
  electionTimeoutMs: 150,
  electionTimeoutMsMax: 1200,
  /** A primary asks again if a member has left a message unanswered for this long. */
  retryMs: 1000,
  /** The longest that a leadership transfer pauses writes. */
  transferTimeoutMs: 1000,
  /** How long a voter waits for the candidate that it has voted for, unless the link to it fails. */
  candidateWaitMs: 1000,
  /** The shortest time for which a new primary keeps its role, so that nodes which disagree on the placement still serve. */
  tenureMs: 2000,
  /** The longest that a split or transfer waits for the one before it. */
  pauseTurnMsMax: 3000,
  /** The pause after a failed merge or voluntary transfer, which doubles with each failure. */
  voluntaryBackoffMs: 4000,
  voluntaryBackoffMsMax: 300_000,
  /** The longest that a source shard stays frozen while its primary waits for every voter. */
  mergeTimeoutMs: 1000,
  /** A member without progress for this long no longer keeps entries from being trimmed. */
  stallMs: 2000,
  /** The pause after a failed sync, which doubles with each failure. */
  syncBackoffMs: 100,
  syncBackoffMsMax: 10_000,
  /** After a pause, moves may use at once the bytes, and the time, that they are allowed in so long. */
  moveRateBurstMs: 100,
  moveTimeBurstMs: 10,
  /** A voter that falls behind the log twice within this time slows writers instead of syncing again. */
  overrunWindowMs: 600_000,
  /** How long a member that has slowed writers too much must do without that privilege. */
  throttlePenaltyMs: 10_000,
  /** How long anti-entropy waits for the checksums of the members. */
  checkTimeoutMs: 2000,
  /** How long entries are kept after all members have them. */
  retentionMs: 10_000,
} as const

export const NEVER = Number.POSITIVE_INFINITY
