/**
 * Failover timeouts. Peers replace a primary that has been silent for too long, and the primary stops serving before
 * that can happen. Terms keep writes correct regardless of clocks (claims.ts). These inequalities additionally keep a
 * stalled or partitioned primary from serving stale reads after it has been replaced:
 *
 *   stalled primary       PAUSE_MS                             <  link silence timeout - ping interval
 *   partitioned primary   PRESENCE_MS + PRESENCE_INTERVAL_MS   <  link silence timeout - ping interval
 *
 * The right-hand side comes from `silenceMs` and `pingIdleMs` in transport/link-ports.ts. Peers usually detect a
 * failure sooner (transport/failure-detector.ts). The read lease covers the time in between (leases/read-lease.ts).
 */

/** An owner not seen for this long may be dead. A primary that needs it for a quorum stops serving. */
export const PRESENCE_MS = 1500
/** Interval between checks that a quorum is still reachable. */
export const PRESENCE_INTERVAL_MS = 100
/**
 * For this long after a node joins, leaves or becomes unreachable, requests for slots without a primary wait for a new
 * one.
 */
export const TRANSITION_MS = 3000
/** A node that stalled for this long may have been replaced. Longer than any stall of a healthy node. */
export const PAUSE_MS = 1500
/** If the wall clock gains this much on the monotonic clock, the machine may have been suspended. */
export const SUSPENSION_MS = 20

/**
 * Duration of a replica read lease (leases/granted-leases.ts), and so the longest a write waits for a stalled lease
 * holder.
 */
export const LEASE_MS = 90

/**
 * After an ownership change, requests are blocked on primary elections (claims), so other slot comparisons are deferred
 * for this long.
 */
export const CLAIMS_FIRST_MS = 300
