/**
 * State shared by all components of a Swim instance: the member list, broadcast queue, ports and config.
 */
import type { RandomSource } from '../ports.ts'
import type { Broadcasts } from './broadcasts.ts'
import type { SwimConfig } from './config.ts'
import type { SwimCounters, SwimEvents } from './events.ts'
import type { Awareness } from './lifeguard.ts'
import type { Members } from './members.ts'
import type { PackingMessenger } from './messages.ts'
import type { Timers } from './timers.ts'
import type { UdpPaths } from './udp-paths.ts'

export interface SwimContext {
  /** Replaced by `configure`, so do not cache it. */
  config: SwimConfig
  readonly members: Members
  readonly broadcasts: Broadcasts
  readonly awareness: Awareness
  readonly udpPaths: UdpPaths
  readonly timers: Timers
  readonly rng: RandomSource
  readonly messenger: PackingMessenger
  readonly events: SwimEvents
  readonly counters: SwimCounters
}
