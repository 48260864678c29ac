/**
 * Connects the heartbeat monitor to SWIM: heartbeats carry the sender's generation, and missed ones trigger a probe.
 */
import type { Generation } from '../generation.ts'
import type { MembershipOptions } from '../membership-options.ts'
import type { Sender } from '../messages.ts'
import type { Address, GossipPorts } from '../ports.ts'
import type { WireMessenger } from '../wire/messenger.ts'
import { BEAT, type Beat, HeartbeatMonitor } from './heartbeat-monitor.ts'
import { MONITOR_DEFAULTS, type MonitorConfig } from './heartbeat-stages.ts'

/**
 * Minimum interval between heartbeat replies to unknown nodes. Two mutually unknown nodes would otherwise reply
 * forever.
 */
const UNKNOWN_PEER_REPLY_GAP_MS = 100

export interface MemberHeartbeatsDeps {
  readonly messenger: Pick<WireMessenger, 'send'>
  readonly options: Pick<MembershipOptions, 'cluster' | 'onHeartbeatMissed'>
  readonly ports: GossipPorts
  /** Each generation has its own, whereas the monitor outlives them. */
  swim(): Generation['swim']
}

export class MemberHeartbeats {
  readonly monitor: HeartbeatMonitor
  readonly #deps: MemberHeartbeatsDeps
  #unknownPeerReplyMs = Number.NEGATIVE_INFINITY

  constructor(deps: MemberHeartbeatsDeps, config: Partial<MonitorConfig>) {
    const { options, ports, swim } = deps
    this.#deps = deps
    this.monitor = new HeartbeatMonitor(
      { clusterName: options.cluster, nodeId: swim().self.id },
      { ...MONITOR_DEFAULTS, ...config },
      {
        monotonicMs: () => ports.monotonicMs(),
        wallMs: () => ports.wallMs(),
        after: (delayMs, run) => ports.after(delayMs, run),
        random: () => ports.random(),
        beat: (_channel, to) => {
          for (const peer of to) this.#sendBeat(peer.endpoint)
        },
        memberOf: (id) => swim().get(id)?.record ?? swim().self,
        onMissed: (id) => options.onHeartbeatMissed?.(id),
      },
    )
    // Missed heartbeats only trigger a probe, so that SWIM can probe indirectly before suspecting the peer.
    this.monitor.events.subscribe((event) => {
      if (event.type === 'peer_suspect') swim().onLinkDown(event.id)
    })
  }

  onBeat(sender: Sender, [, generation, incarnation]: Beat): void {
    const { options, swim } = this.#deps
    const member = swim().get(sender.id)
    if (member === undefined) this.#onUnknownPeerBeat(sender)
    else swim().onBeat(sender, generation, incarnation)
    this.monitor.onHeartbeat(options.cluster, sender.id, member?.record.address ?? sender.address)
  }

  /**
   * Handles a heartbeat from an unknown node, which is a member that knows a previous generation of this node. We do
   * not open streams to unknown peers, but a heartbeat reply causes no amplification. From it the sender learns of the
   * new generation and starts a sync.
   */
  #onUnknownPeerBeat(sender: Sender): void {
    this.#deps.swim().onUnknownSender(sender)
    const nowMs = this.#deps.ports.monotonicMs()
    if (nowMs - this.#unknownPeerReplyMs < UNKNOWN_PEER_REPLY_GAP_MS) return
    this.#unknownPeerReplyMs = nowMs
    this.#sendBeat(sender.address)
  }

  #sendBeat(to: Address): void {
    const { generation, incarnation } = this.#deps.swim().self
    this.#deps.messenger.send(to, [BEAT, generation, incarnation])
  }
}
