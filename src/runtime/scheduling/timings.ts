/**
 * The durations on which failure detection, elections, leases and the handling of requests during a failover depend. They are in one
 * place because they depend on each other, as the table at the end asserts. A timeout that matters to only one component stays
 * with it.
 *
 * Writes and QUORUM reads are safe whatever these values are. Only reads at level ONE and fencing by deadline rely on a clock.
 */
import { assertionFailed } from '../assertion.ts'

// Links

/** The tick interval of an active node. */
export const TICK_MS = 50
/** The tick interval of a node in idle mode, at which it also sends heartbeats. */
export const IDLE_INTERVAL_MS = 1000
/** The interval of an idle node's own periodic work. */
export const IDLE_CYCLE_MS = 5000
/** In idle mode, a peer that was seen within this time counts as alive. */
export const IDLE_PEER_TIMEOUT_MS = 1500
/** The longest time for which a silent link stays open. It also bounds `failover-timeout`, and so every promise not to vote. */
export const LINK_SILENCE_MS = 2000

// Pauses of this process (pause-detector.ts)

/** A node that stalled for this long may have been replaced. Longer than any stall of a healthy node. */
export const PAUSE_MS = 1500
/** If the wall clock gains this much on the monotonic clock, the machine may have been suspended. */
export const SUSPENSION_MS = 20

// Requests

/** The duration of a replica's read lease (granted-leases.ts), and so the longest that a write waits for a stalled holder. */
export const LEASE_MS = 90
/** For this long after a node joins, leaves or becomes unreachable, requests for slots without a primary wait for a new one. */
export const TRANSITION_MS = 3000
/** The longest that one request waits for a primary, and that a coordinator waits to learn what became of a forwarded write. */
export const PRIMARY_WAIT_MS = 3000
/** How long a forwarded write may take to start (fencing.ts). */
export const PERMIT_WINDOW_MS = 3500
/** How long a coordinator waits for the replies to a frame of forwarded requests. */
export const FORWARD_DEADLINE_MS = 4000
/** How long slots may be unavailable before the health checks fail (served-slots.ts). */
export const HEALTH_GRACE_MS = 2000

// Pub/sub (pubsub-broadcaster.ts)

/** How long a node may acknowledge published messages after it has told the witnesses that it broadcasts some. */
export const REGISTRATION_MS = 10_000
/** How long subscribers wait for an unreachable broadcaster: an outage of ten seconds, and the time to dial again. */
export const MESSAGE_GAP_MS = 15_000
/** How long a broadcaster keeps messages for replay. */
export const MESSAGE_BACKLOG_MS = 20_000
/** How long a witness remembers a broadcaster. */
export const WITNESS_MEMORY_MS = 30_000

// Raft. There is no heartbeat interval: a follower trusts its primary for as long as the link to it is up.

export const TIMINGS = {
  /** How long a voter lets each better-ranked voter stand first. */
  electionStaggerMs: 50,
  /** An election is given up after one to two times this long. Each failure doubles it, to allow for long round trips. */
  electionTimeoutMs: 150,
  electionTimeoutMsMax: 1200,
  /** A primary asks again if a member has left a message unanswered for this long. */
  retryMs: 1000,
  /** The longest that a leadership transfer pauses writes, beyond the primary's round trip to a quorum. */
  transferTimeoutMs: 1000,
  /** How long a voter waits for the candidate that it has voted for, unless the link to it fails. */
  candidateWaitMs: 1000,
  /** The shortest time for which a new primary keeps its role, so that nodes which disagree on the placement still serve. */
  tenureMs: 2000,
  /** How long a primary that should hand over may commit nothing before it steps down instead. */
  stuckPrimaryMs: 5000,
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

const INEQUALITIES: readonly (readonly [shorter: number, longer: number, why: string])[] = [
  [IDLE_INTERVAL_MS, IDLE_PEER_TIMEOUT_MS, 'the gap between two idle heartbeats must not count as a failure'],
  [IDLE_INTERVAL_MS, PAUSE_MS, 'the gap between two idle ticks must not count as a pause'],
  [PAUSE_MS, LINK_SILENCE_MS, 'a node must notice a pause that has cost it its links'],
  [SUSPENSION_MS, LEASE_MS, 'a suspension that outlasts a lease must be noticed'],
  [
    TIMINGS.electionStaggerMs,
    TIMINGS.electionTimeoutMs,
    'a voter must not give up before the next one has stood',
  ],
  [TIMINGS.retryMs, TIMINGS.stallMs, 'a member must be asked again before it counts as stalled'],
  [LINK_SILENCE_MS, TIMINGS.stuckPrimaryMs, 'a primary that has only lost its links must not count as stuck'],
  [TIMINGS.transferTimeoutMs, TIMINGS.tenureMs, 'a primary must serve for longer than a transfer pauses it'],
  [TIMINGS.transferTimeoutMs, HEALTH_GRACE_MS, 'a transfer that fails must not fail a health check'],
  [TIMINGS.mergeTimeoutMs, HEALTH_GRACE_MS, 'a merge that fails must not fail a health check'],
  [
    LINK_SILENCE_MS + 2 * TIMINGS.electionTimeoutMs,
    PRIMARY_WAIT_MS,
    'a request must outlast the slowest detection and an election',
  ],
  [HEALTH_GRACE_MS, PRIMARY_WAIT_MS, 'a health check must fail before the requests do'],
  [
    PRIMARY_WAIT_MS,
    PERMIT_WINDOW_MS,
    'a write that has waited for its primary must still be allowed to start',
  ],
  [
    PERMIT_WINDOW_MS,
    FORWARD_DEADLINE_MS,
    'a write must be unable to start by the time that its frame is given up',
  ],
  [
    REGISTRATION_MS,
    MESSAGE_GAP_MS,
    'a broadcaster that is cut off must stop before the subscribers give it up',
  ],
  [
    MESSAGE_GAP_MS + LINK_SILENCE_MS,
    MESSAGE_BACKLOG_MS,
    'the backlog must cover the longest wait for a broadcaster',
  ],
  [
    REGISTRATION_MS + MESSAGE_GAP_MS + 2 * LINK_SILENCE_MS,
    WITNESS_MEMORY_MS,
    'a node that was cut off must still learn who has broadcast meanwhile',
  ],
]

for (const [shorter, longer, why] of INEQUALITIES)
  if (shorter >= longer) assertionFailed(`The timings are inconsistent: ${why}.`, { shorter, longer })
