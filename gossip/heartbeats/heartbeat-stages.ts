/**
 * Heartbeat monitor configuration, and the mapping from the time since a peer's last heartbeat to its stage: alive,
 * suspect, dead or evicted. The three timeouts default to 3, 5 and 10 heartbeat intervals.
 */
import { CROSS_DC_DEFAULTS } from '../datacenter.ts'

export type Stage = 'alive' | 'suspect' | 'dead' | 'evicted'

/** In order of increasing severity. */
export const STAGES: readonly Stage[] = ['alive', 'suspect', 'dead', 'evicted']

export interface MonitorConfig {
  /** Interval of this node's heartbeats, and of its scans. */
  readonly heartbeatMs: number
  /** Must exceed heartbeatMs, preferably by two intervals: one lost heartbeat is not suspicious. */
  readonly suspectMs: number
  /** At least suspectMs. */
  readonly deadMs: number
  /** At least deadMs. The peer is forgotten: a later heartbeat is a new join. */
  readonly evictMs: number
  /**
   * Number of recipients per heartbeat, or 0 for all peers. With sampling, each peer's heartbeat arrives once per
   * round, so all three timeouts are multiplied by the number of heartbeats in a round. Must be the same on every node.
   */
  readonly sampleCount: number
  /**
   * Heartbeat interval for peers in other data centers, whose links are slow and shared. Used only if above
   * heartbeatMs.
   */
  readonly crossDcHeartbeatMs: number
  /**
   * How long a peer in another data center may be silent before it is suspected. Its other timeouts scale by the same
   * factor.
   */
  readonly crossDcPauseMs: number
  /** Beyond this limit heartbeats of unknown peers are refused and counted. */
  readonly peersCountMax: number
}

export const MONITOR_DEFAULTS: MonitorConfig = {
  heartbeatMs: 1000,
  suspectMs: 3000,
  deadMs: 5000,
  evictMs: 10_000,
  sampleCount: 0,
  crossDcHeartbeatMs: CROSS_DC_DEFAULTS.heartbeatMs,
  crossDcPauseMs: CROSS_DC_DEFAULTS.acceptablePauseMs,
  peersCountMax: 16_384,
}

/** One day. */
const TIMEOUT_MS_MAX = 86_400_000

/** Returns an error message, or undefined if the config is valid. */
export function validateMonitorConfig(config: MonitorConfig): string | undefined {
  for (const name of ['heartbeatMs', 'suspectMs', 'deadMs', 'evictMs'] as const) {
    const valueMs = config[name]
    if (!(valueMs > 0 && valueMs <= TIMEOUT_MS_MAX)) return `${name} must be above 0 and at most a day`
  }
  if (config.suspectMs <= config.heartbeatMs) return 'suspectMs must be above heartbeatMs'
  if (config.deadMs < config.suspectMs) return 'deadMs must not be below suspectMs'
  if (config.evictMs < config.deadMs) return 'evictMs must not be below deadMs'
  if (config.crossDcPauseMs <= config.crossDcHeartbeatMs)
    return 'crossDcPauseMs must be above crossDcHeartbeatMs'
  if (!Number.isSafeInteger(config.sampleCount) || config.sampleCount < 0)
    return 'sampleCount must be an integer of at least 0'
  if (!Number.isSafeInteger(config.peersCountMax) || config.peersCountMax < 1)
    return 'peersCountMax must be an integer of at least 1'
  return undefined
}

/** Returns the stage of a peer last seen `ageMs` ago. Thresholds are inclusive. */
export function stageOf(
  ageMs: number,
  config: Pick<MonitorConfig, 'suspectMs' | 'deadMs' | 'evictMs'>,
): Stage {
  if (ageMs >= config.evictMs) return 'evicted'
  if (ageMs >= config.deadMs) return 'dead'
  if (ageMs >= config.suspectMs) return 'suspect'
  return 'alive'
}

/** Returns the stage after `from`, or undefined if `to` is not more severe than `from`. */
export function nextStage(from: Stage, to: Stage): Stage | undefined {
  const at = STAGES.indexOf(from)
  return STAGES.indexOf(to) > at ? STAGES[at + 1] : undefined
}

/** Number of heartbeats needed to reach every peer once. */
export function beatsInRound(peersCount: number, sampleCount: number): number {
  return sampleCount === 0 ? 1 : Math.max(1, Math.ceil(peersCount / sampleCount))
}
