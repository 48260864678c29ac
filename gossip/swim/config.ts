/**
 * SWIM settings, with memberlist's presets for a LAN, a WAN and a single machine.
 *
 * Each spec holds a setting's presets, bounds and description, so validation and documentation share one source.
 * Configs are immutable: pass a new one to change a setting at runtime.
 */
import { CROSS_DC_DEFAULTS } from '../datacenter.ts'

export interface SwimConfig {
  readonly probeIntervalMs: number
  readonly pingTimeoutMs: number
  readonly probeTimeoutMs: number
  readonly crossDcProbeIntervalMs: number
  readonly relayCount: number
  readonly suspicionMult: number
  readonly suspicionMs: number
  readonly suspicionMaxMult: number
  readonly suspicionMinMsMax: number
  readonly retransmitMult: number
  readonly gossipIntervalMs: number
  readonly gossipFanOut: number
  readonly gossipToDeadMs: number
  readonly gossipBytes: number
  readonly pushPullIntervalMs: number
  readonly joinRetryMs: number
  readonly awarenessMax: number
  readonly pauseMs: number
  readonly udpMissesMax: number
  readonly udpRetryEvery: number
  readonly evictAfterMs: number
  readonly membersMax: number
  readonly departedMax: number
  readonly broadcastsMax: number
  readonly probesMax: number
  readonly relaysMax: number
  readonly syncRepliesPerSecond: number
}

export interface SwimConfigSpec {
  readonly name: keyof SwimConfig
  /** For a local network, a wide area network, and several nodes on one machine. */
  readonly lan: number
  readonly wan: number
  readonly local: number
  readonly min: number
  readonly max: number
  readonly why: string
}

const DAY_MS = 86_400_000

function setting(
  name: keyof SwimConfig,
  [lan, wan, local]: readonly [number, number, number],
  [min, max]: readonly [number, number],
  why: string,
): SwimConfigSpec {
  return { name, lan, wan, local, min, max, why }
}

export const SWIM_CONFIG_SPECS: readonly SwimConfigSpec[] = [
  setting(
    'probeIntervalMs',
    [1000, 5000, 1000],
    [10, DAY_MS],
    'One member is probed per interval, each once per round; a poor local health score s scales it to interval x (s + 1).',
  ),
  setting(
    'pingTimeoutMs',
    [500, 3000, 200],
    [5, DAY_MS],
    'Timeout of a direct ping: above the 99th percentile of the round trip, below the probe interval. Never scaled.',
  ),
  setting(
    'probeTimeoutMs',
    [0, 0, 0],
    [0, DAY_MS],
    'A member whose probe is unanswered for this long becomes suspect; 0: the probe interval. Also scaled by the health score.',
  ),
  setting(
    'crossDcProbeIntervalMs',
    [CROSS_DC_DEFAULTS.heartbeatMs, 15_000, CROSS_DC_DEFAULTS.heartbeatMs],
    [0, DAY_MS],
    'Probe interval for members of other data centers; never shorter than the normal one.',
  ),
  setting(
    'relayCount',
    [3, 3, 1],
    [0, 16],
    'Number of members that ping indirectly after a direct ping times out (SWIM 3.1); a TCP ping is sent in parallel.',
  ),
  setting(
    'suspicionMult',
    [4, 6, 3],
    [1, 100],
    'Shortest suspicion = mult x max(1, log10 n) x probe interval; mult - 2 confirmations shorten it to that.',
  ),
  setting(
    'suspicionMs',
    [0, 0, 0],
    [0, DAY_MS],
    'Fixed time in place of mult x probe interval; 0: that product.',
  ),
  setting(
    'suspicionMaxMult',
    [6, 6, 6],
    [1, 100],
    'Longest suspicion = shortest x this. It applies while no other member confirms the suspicion, as the fault may be ours.',
  ),
  setting(
    'suspicionMinMsMax',
    [9000, 90_000, 9000],
    [10, DAY_MS],
    'The shortest suspicion is never above this (memberlist has no such limit): a refutation reaches a thousand members in a second, and a crash among them must be known within 15.',
  ),
  setting(
    'retransmitMult',
    [4, 4, 2],
    [1, 100],
    'Each broadcast is sent mult x ceil(log10(n + 1)) times by each member.',
  ),
  setting(
    'gossipIntervalMs',
    [200, 500, 100],
    [10, DAY_MS],
    'Time between two gossip messages while broadcasts are queued; they also travel on every ping and ack.',
  ),
  setting('gossipFanOut', [3, 4, 3], [1, 64], 'Members that receive each gossip message.'),
  setting(
    'gossipToDeadMs',
    [30_000, 60_000, 15_000],
    [0, DAY_MS],
    'Dead members still receive gossip for this long, so that a member declared dead by mistake can refute it.',
  ),
  setting(
    'gossipBytes',
    [1200, 1200, 1200],
    [600, 1400],
    'Broadcasts in one gossip datagram; the rest of the 1400 bytes is for the header and encryption overhead.',
  ),
  setting(
    'pushPullIntervalMs',
    [30_000, 60_000, 15_000],
    [100, DAY_MS],
    'Digests are compared with a random member; when nothing changes, above 32 members, every ceil(log2 n - log2 32) + 1 times.',
  ),
  setting(
    'joinRetryMs',
    [1000, 5000, 500],
    [10, DAY_MS],
    'A member without peers contacts its seeds again, first after this time, doubling up to the push/pull interval.',
  ),
  setting(
    'awarenessMax',
    [8, 8, 8],
    [1, 64],
    'The local health score stays below this (Lifeguard); 0 is healthy.',
  ),
  setting(
    'pauseMs',
    [3000, 10_000, 3000],
    [50, DAY_MS],
    'A timer this late means that this process was paused: that time does not count against other members. Several probe intervals.',
  ),
  setting(
    'udpMissesMax',
    [3, 3, 3],
    [1, 1000],
    'Consecutive probes answered over a stream only, before datagrams count as blocked.',
  ),
  setting(
    'udpRetryEvery',
    [10, 10, 10],
    [1, 1000],
    'Every n-th probe of a member with blocked datagrams tries a datagram again.',
  ),
  setting(
    'evictAfterMs',
    [0, 0, 0],
    [0, DAY_MS * 365],
    'Members that died or left are forgotten after this; 0: only when the application removes them.',
  ),
  setting(
    'membersMax',
    [16_384, 16_384, 16_384],
    [1, 1_000_000],
    'Maximum number of members, including this one; more are refused.',
  ),
  setting(
    'departedMax',
    [16_384, 16_384, 16_384],
    [1, 1_000_000],
    'Incarnations of evicted members that are remembered; the oldest is forgotten.',
  ),
  setting(
    'broadcastsMax',
    [16_384, 16_384, 16_384],
    [1, 1_000_000],
    'Queued broadcasts; above that, the most often sent one is dropped.',
  ),
  setting('probesMax', [64, 64, 64], [1, 10_000], 'Probes in flight; above that, none is started.'),
  setting(
    'relaysMax',
    [1024, 1024, 1024],
    [1, 100_000],
    'Pings in flight on behalf of other members; above that, requests are refused.',
  ),
  setting(
    'syncRepliesPerSecond',
    [128, 128, 128],
    [1, 1_000_000],
    'Maximum concurrent replies to mismatched digests; a member that gets no reply retries later.',
  ),
]

function presetOf(column: 'lan' | 'wan' | 'local'): SwimConfig {
  return Object.fromEntries(
    SWIM_CONFIG_SPECS.map((spec) => [spec.name, spec[column]]),
  ) as unknown as SwimConfig
}

export const LAN_CONFIG: SwimConfig = presetOf('lan')
export const WAN_CONFIG: SwimConfig = presetOf('wan')
export const LOCAL_CONFIG: SwimConfig = presetOf('local')

/** Returns an error message for each invalid value. */
export function validateSwimConfig(config: SwimConfig): string[] {
  const problems: string[] = []
  for (const { name, min, max } of SWIM_CONFIG_SPECS) {
    const value = config[name]
    if (!Number.isInteger(value) || value < min || value > max) {
      problems.push(`${name} must be an integer from ${min} to ${max}`)
    }
  }
  if (config.pingTimeoutMs >= config.probeIntervalMs)
    problems.push('pingTimeoutMs must be below probeIntervalMs')
  if (config.probeTimeoutMs > 0 && config.pingTimeoutMs >= config.probeTimeoutMs)
    problems.push('pingTimeoutMs must be below probeTimeoutMs')
  if (config.pauseMs <= config.pingTimeoutMs) problems.push('pauseMs must be above pingTimeoutMs')
  return problems
}
