/**
 * Heartbeat sender [Machine]: requests heartbeats along the watch ring and evaluates the replies with phi.
 *
 * In every interval this node requests a heartbeat from each watched peer. Each reply feeds the detector of that peer. The
 * sender reports when a peer's phi crosses the threshold, in both directions. A peer that never replied is judged from the
 * first request on.
 */
import { PHI_DEFAULTS, type PhiConfig, PhiDetector } from './phi.ts'

export interface HeartbeatSenderPorts {
  /** Requests a heartbeat; the reply comes as `onAnswer` with the same sequence. */
  requestBeat(id: string, sequence: number): void
  onUnavailable(id: string): void
  onAvailable(id: string): void
}

/** State of the heartbeats of one peer. */
export interface PeerHeartbeat {
  readonly id: string
  readonly detector: PhiDetector
  readonly requestCount: number
  readonly replyCount: number
  /** The last status that was reported. */
  readonly isAvailable: boolean
}

export class HeartbeatSender {
  readonly counters = { requests: 0, replies: 0, answersIgnored: 0, unavailable: 0, available: 0 }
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

  /** Called once per heartbeat interval: first the status changes, then the next requests. */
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
  onAnswer(id: string, sequence: number, nowMs: number): void {
    const peer = this.watched.get(id)
    // Each request is answered at most once. A late reply to an earlier request adds nothing to a newer reply.
    if (peer === undefined || sequence <= peer.replySequence || sequence > peer.requestCount) {
      this.counters.answersIgnored++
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
