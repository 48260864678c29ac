/**
 * Membership timings [Data]: how long a membership waits before it founds a mesh, gives up on one, or cuts a step short.
 */
export interface MembershipTimings {
  readonly tickMs: number
  /** The tick while members join, leave or disagree, so that the result of a probe is used before the next probe. */
  readonly hastyTickMs: number
  /**
   * How long a node listens for a mesh before it founds one together with all other seeds, which are in no mesh either.
   * Longer than the heartbeat interval, so that members that are no seeds are heard too.
   */
  readonly seedsHeardMs: number
  /** How long a node without other seeds listens for the calls of a mesh before it founds one. */
  readonly loneMs: number
  /** Interval at which a member calls the addresses of missing nodes: at least twice within `loneMs`. */
  readonly callMs: number
  /** Time to wait for an existing mesh and for missing seeds. */
  readonly seedTimeoutMs: number
  /** Interval at which a node in no mesh asks the nodes it knows for theirs. */
  readonly seekingMs: number
  /** Time limit for an orderly leave; then the node sends its leave message at once. */
  readonly leaveTimeoutMs: number
  /** Pause between a life that was downed or removed and the next one. */
  readonly rebirthDelayMs: number
  /** How long a majority of removed nodes looks for its mesh before it founds another. */
  readonly refoundAfterMs: number
  /** How long a mesh may be silent, or without any up member, before nodes stop waiting to join it. */
  readonly desertedMsMax: number
}

export const MEMBERSHIP_TIMINGS: MembershipTimings = {
  tickMs: 1000,
  hastyTickMs: 500,
  seedsHeardMs: 1100,
  loneMs: 205,
  callMs: 100,
  seedTimeoutMs: 3000,
  seekingMs: 200,
  leaveTimeoutMs: 10_000,
  rebirthDelayMs: 1000,
  refoundAfterMs: 10_000,
  desertedMsMax: 20_000,
}
