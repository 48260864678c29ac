/**
 * Requests heartbeats from monitored peers and feeds the replies to a phi accrual failure detector.
 *
 * Each peer gets one request per interval and has its own detector. The sender reports when a peer's phi crosses the
 * threshold in either direction. For a peer that has never replied, the time is measured from the first request.
 */
import { PHI_DEFAULTS, type PhiConfig, PhiDetector } from './phi.ts'

export interface HeartbeatSenderPorts {
  /** Requests a heartbeat; the reply comes as `onReply` with the same sequence. */
  requestBeat(id: string, sequence: number): void
  onUnavailable(id: string): void
  onAvailable(id: string): void
}

/** Heartbeat state of one peer. */
export interface PeerHeartbeat {
  readonly id: string
  readonly detector: PhiDetector
  readonly requestCount: number
  readonly replyCount: number
  /** The last status that was reported. */
  readonly isAvailable: boolean
}

export class HeartbeatSender {
  readonly counters = { requests: 0, replies: 0, repliesIgnored: 0, unavailable: 0, available: 0 }
  private readonly config: PhiConfig
  private readonly ports: HeartbeatSenderPorts
  private readonly watched = new Map<string, Watched>()

  constructor(ports: HeartbeatSenderPorts, config: PhiConfig = PHI_DEFAULTS) {
    this.ports = ports
    this.config = config
  }

  /** Sets the watched peers (see watch-ring.ts); peers that stay keep their history. */
  watch(ids: readonly string[]): void {
    const wanted = new Set(ids)
    for (const id of this.watched.keys()) if (!wanted.has(id)) this.watched.delete(id)
    for (const id of ids) if (!this.watched.has(id)) this.watched.set(id, new Watched(id, this.config))
  }

  peer(id: string): PeerHeartbeat | undefined {
    return this.watched.get(id)
  }

  peers(): IterableIterator<PeerHeartbeat> {
    return this.watched.values()
  }

  /** Call once per heartbeat interval. Reports status changes, then sends the next requests. */
  onTick(nowMs: number): void {
    // Callbacks may change the watched peers, so iterate over a copy.
    for (const peer of [...this.watched.values()]) {
      if (this.watched.get(peer.id) !== peer) continue
      if (peer.isAvailable && !peer.detector.isAvailable(nowMs)) {
        peer.isAvailable = false
        this.counters.unavailable++
        this.ports.onUnavailable(peer.id)
      }
    }
    for (const peer of this.watched.values()) {
      peer.detector.expect(nowMs)
      peer.requestCount++
      this.counters.requests++
      this.ports.requestBeat(peer.id, peer.requestCount)
    }
  }

  /** Replies from unwatched peers, and replies without a request, are ignored and counted. */
  onReply(id: string, sequence: number, nowMs: number): void {
    const peer = this.watched.get(id)
    // Count each request at most once, and ignore a late reply once a newer one has arrived.
    if (peer === undefined || sequence <= peer.replySequence || sequence > peer.requestCount) {
      this.counters.repliesIgnored++
      return
    }
    this.counters.replies++
    peer.replyCount++
    peer.replySequence = sequence
    peer.detector.onBeat(nowMs)
    if (peer.isAvailable) return
    peer.isAvailable = true
    this.counters.available++
    this.ports.onAvailable(id)
  }
}

class Watched implements PeerHeartbeat {
  readonly id: string
  readonly detector: PhiDetector
  requestCount = 0
  replyCount = 0
  replySequence = 0
  isAvailable = true

  constructor(id: string, config: PhiConfig) {
    this.id = id
    this.detector = new PhiDetector(config)
  }
}
