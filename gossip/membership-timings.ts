/**
 * Intervals and timeouts for discovering, bootstrapping, leaving and abandoning a mesh.
 */
export interface MembershipTimings {
  readonly tickMs: number
  /**
   * Shorter tick used while members are joining, leaving or unconverged, so that a probe result is used before the next
   * probe.
   */
  readonly fastTickMs: number
  /**
   * How long to listen for an existing mesh before bootstrapping, when all seeds are present and none is in a mesh.
   * Longer than the heartbeat interval, so that non-seed members are detected too.
   */
  readonly seedsSeenMs: number
  /**
   * How long a node with no other seeds listens for beacons (periodic announcements) from an existing mesh before
   * bootstrapping.
   */
  readonly soloBootstrapMs: number
  /** Interval between beacons to missing nodes. At most half of `soloBootstrapMs`. */
  readonly beaconIntervalMs: number
  /** Time to wait for an existing mesh and for missing seeds. */
  readonly seedTimeoutMs: number
  /** Interval at which a node without a mesh queries known nodes for theirs. */
  readonly discoveryMs: number
  /** Timeout for a graceful leave, after which the node sends its leave message without waiting to be removed. */
  readonly leaveTimeoutMs: number
  /** Delay before a downed or removed node starts a new generation. */
  readonly rejoinDelayMs: number
  /** How long a running node stays out after an operator has forgotten it. Redis Cluster bans it as long. */
  readonly forgottenMs: number
  /** How long a majority of removed nodes searches for its mesh before bootstrapping it again. */
  readonly rebootstrapAfterMs: number
  /** How long a mesh may be silent, or without any up member, before nodes stop waiting to join it. */
  readonly abandonedMsMax: number
  /** How long a removed node that leads the mesh (`MembershipOptions.leadsMesh`) waits before bootstrapping it again. */
  readonly leaderWaitMs: number
}

export const MEMBERSHIP_TIMINGS: MembershipTimings = {
  tickMs: 1000,
  fastTickMs: 500,
  seedsSeenMs: 1100,
  soloBootstrapMs: 205,
  beaconIntervalMs: 100,
  seedTimeoutMs: 3000,
  discoveryMs: 200,
  leaveTimeoutMs: 10_000,
  rejoinDelayMs: 1000,
  forgottenMs: 60_000,
  rebootstrapAfterMs: 10_000,
  abandonedMsMax: 20_000,
  leaderWaitMs: 3000,
}
