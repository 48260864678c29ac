/**
 * Durations that routing and leases share. The read lease keeps a stalled or partitioned primary from serving stale reads after it
 * has been replaced (primary-lease.ts).
 */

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
