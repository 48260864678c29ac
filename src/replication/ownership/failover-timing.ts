/**
 * Failover timing [Data]: how long a node may be silent. Peers replace a primary that has been silent for too long. A
 * primary that may have been replaced stops serving before that. Terms keep writes correct whatever the clocks do
 * (claims.ts). This order keeps a frozen or partitioned primary from serving stale reads after its replacement:
 *
 *   a frozen node stops trusting itself (PAUSE)  <  its peers declare it dead (silence of a link), less one ping
 *   a partitioned primary stops serving (PRESENCE, checked every interval)  <  the same
 *
 * `pingIdleMs` and `silenceMs` of a link (transport/link-ports.ts) are the other half.
 */

/** An owner not heard for this long may be dead: a primary that needs it for a quorum stops serving. */
export const PRESENCE_MS = 1500
/** Presence is checked again after this long, or at once after the process was paused. */
export const PRESENCE_INTERVAL_MS = 100
/** For this long after nodes came, went or fell silent, requests for slots without a primary wait for a new one. */
export const FLUX_MS = 3000
/** A node whose process stood still for this long may have been replaced. Above any stall of a healthy node. */
export const PAUSE_MS = 1500

/** How long a replica may answer reads (leases/granted-leases.ts). A write waits so long for one that freezes. */
export const LEASE_MS = 90

/** After a change of owners, requests wait for the claims of the new primaries. Other digest queries are put off for this long. */
export const CLAIMS_FIRST_MS = 300
