/**
 * Detects within `failover-timeout` that the peer of a link is frozen, powered off or unreachable.
 *
 * THE PROBLEM. Half a second of silence on a TCP connection proves little. Two lost packets stall it for 600 ms, a long
 * command blocks the peer's event loop, and this node may itself have been too slow to read. Closing the link is not
 * free either, because the writes in flight get an unknown outcome. The link's own timeout is therefore 2 s (link.ts),
 * and this detector acts sooner only when it can rule out those causes.
 *
 * THE RULES.
 *   1. A node that is not idle pings a peer after 100 ms of silence. While the reply is overdue, it also sends a UDP
 *      probe on each tick. Unlike TCP segments, probes do not wait for each other.
 *   2. Any byte on the link, reply to a probe, or notice from the peer's watchdog thread (busy-thread.ts) shows that
 *      the peer is alive.
 *   3. The peer has failed once it has been silent for the whole timeout and has missed a probe on every tick in it.
 *      Late ticks do not count, so a node that is short of CPU time does not blame its peers.
 *   4. The detector is armed only if the peer has a watchdog thread and normally replies to probes.
 *   5. The measured round-trip time is added to the timeout.
 *   6. The reply to a ping grants a grace period: for that long, this detector will not declare the sender failed.
 *      The primary's read lease rests on these grants (primary-lease.ts). Nodes therefore need not
 *      agree on the timeout, and no estimate affects safety.
 *   7. Rule 1 applies only while the node depends on the peer, or has a request in flight to it. Otherwise the peer's heartbeats
 *      are enough. A ping every ten seconds keeps the detector armed, so that the first request gets the same timeout.
 *
 * EXAMPLE. The timeout is 400 ms, and A freezes at time 0, just after B replied to its ping.
 *   100 ms          B pings A.
 *   150 to 350 ms   B sends five probes. If A were only running a long command, its thread would have sent a notice.
 *   384 ms          A's read lease ends.
 *   400 ms          B closes the link. It can replace A as soon as a quorum of the owners has done the same.
 */
import { LINK_SILENCE_MS, TICK_MS } from '../runtime/scheduling/timings.ts'
import type { PeerIdentity } from './link-ports.ts'
import type { RoundTrip } from './round-trip.ts'

/** Implemented by src/mesh/services/failure-detection.ts. */
export interface DetectorPorts {
  /** The timeout for this peer, excluding the round-trip time. */
  timeoutMs(peerId: string): number
  /** Whether the watchdog thread of this node notifies the peer when the event loop is blocked. */
  hasWatchdogFor(peer: PeerIdentity): boolean
  /** False if only the link's own timeout applies to the peer at the moment. */
  shouldWatch(peerId: string): boolean
  /** Whether this node must notice the failure of the peer quickly, even while no request is in flight. */
  dependsOn(peerId: string): boolean
  sendProbe(peer: PeerIdentity, sequence: number): void
  /** Called when the peer is declared failed. */
  onTimeout(peer: PeerIdentity): void
}

export const PING_AFTER_MS = 100
/** A link that is never silent is still pinged this often, to measure its round-trip time. */
const PING_INTERVAL_MS = 250
/** How often a responsive peer is probed to check that UDP gets through, and how many checks it may miss. */
const CHECK_INTERVAL_MS = 1000
const MISSED_CHECKS_MAX = 2
/** Rule 7. Until the link is known to be healthy, CHECK_INTERVAL_MS applies instead. */
const UNUSED_LINK_CHECK_INTERVAL_MS = 10_000

export class FailureDetector {
  /** The end of the grace period that this node has granted to the peer. */
  promisedUntilMs = Number.NEGATIVE_INFINITY
  readonly #ports: DetectorPorts
  readonly #peer: PeerIdentity
  readonly #roundTrip: RoundTrip
  #hasWatchdog = false
  #missedChecks = Number.POSITIVE_INFINITY
  #checkedMs = Number.NEGATIVE_INFINITY
  #aliveMs = Number.NEGATIVE_INFINITY
  #probedMs = Number.NEGATIVE_INFINITY
  #missedProbes = 0
  #lastSent: number
  #lastAcknowledged: number

  /** `firstSequence` must differ widely between links, so that replies recorded on an earlier link are ignored. */
  constructor(ports: DetectorPorts, peer: PeerIdentity, roundTrip: RoundTrip, firstSequence: number) {
    this.#ports = ports
    this.#peer = peer
    this.#roundTrip = roundTrip
    this.#lastSent = firstSequence
    this.#lastAcknowledged = firstSequence
  }

  get timeoutMs(): number {
    const timeoutMs = this.#ports.timeoutMs(this.#peer.id) + this.#roundTrip.timeoutMs
    return Math.min(LINK_SILENCE_MS, Math.floor(timeoutMs))
  }

  get isArmed(): boolean {
    return (
      this.#hasWatchdog &&
      this.#missedChecks <= MISSED_CHECKS_MAX &&
      this.timeoutMs < LINK_SILENCE_MS &&
      this.#ports.shouldWatch(this.#peer.id)
    )
  }

  /** Whether datagrams reach the peer: it has replied to every recent check, except perhaps the one in flight. */
  get repliesToProbes(): boolean {
    return this.#missedChecks <= 1
  }

  get isNeeded(): boolean {
    return this.#ports.dependsOn(this.#peer.id)
  }

  /** Rule 7. A slow round trip is measured again soon, because it counts against this node (symptoms.ts). */
  isCheckDue(sinceLastPingMs: number): boolean {
    const { isSettled, latestMs } = this.#roundTrip
    const isHealthy =
      this.#hasWatchdog && this.#missedChecks === 0 && isSettled && latestMs < PING_INTERVAL_MS
    return sinceLastPingMs >= (isHealthy ? UNUSED_LINK_CHECK_INTERVAL_MS : CHECK_INTERVAL_MS)
  }

  isPingDue(silentMs: number, sinceLastPingMs: number): boolean {
    return silentMs >= PING_AFTER_MS || sinceLastPingMs >= PING_INTERVAL_MS
  }

  /** Returns the fields of the reply. */
  onPing(nowMs: number): [graceMs: number, hasWatchdog: boolean] {
    const graceMs = this.timeoutMs
    this.promisedUntilMs = Math.max(this.promisedUntilMs, nowMs + graceMs)
    return [graceMs, this.#ports.hasWatchdogFor(this.#peer)]
  }

  onPingReply(nowMs: number, hasWatchdog: boolean, isIdle: boolean): void {
    this.#hasWatchdog = hasWatchdog
    if (!hasWatchdog || isIdle || nowMs - this.#checkedMs < CHECK_INTERVAL_MS) return
    this.#checkedMs = nowMs
    this.#missedChecks++
    this.#ports.sendProbe(this.#peer, ++this.#lastSent)
  }

  onProbeReply(nowMs: number, sequence: number): void {
    if (sequence <= this.#lastAcknowledged || sequence > this.#lastSent) return
    this.#lastAcknowledged = sequence
    this.#missedChecks = 0
    this.onAlive(nowMs)
  }

  /** Whether the peer has missed a probe, and has shown no sign of life since. */
  isSuspect(lastReceivedMs: number): boolean {
    return this.#missedProbes > 0 && Math.max(this.#aliveMs, lastReceivedMs) < this.#probedMs
  }

  onAlive(nowMs: number): void {
    this.#aliveMs = nowMs
  }

  /**
   * Call on each tick while the detector is armed and a ping is overdue. Returns true if the peer has failed, and sends
   * a probe otherwise. `lateMs` is the delay of this tick, and `backlogMs` the time to transmit the queued output.
   */
  poll(nowMs: number, lastReceivedMs: number, lateMs: number, backlogMs: number): boolean {
    const aliveMs = Math.max(this.#aliveMs, lastReceivedMs)
    const isOnTime = lateMs < TICK_MS
    if (aliveMs >= this.#probedMs) this.#missedProbes = 0
    else if (isOnTime) this.#missedProbes++
    const { timeoutMs } = this
    const probeCount = Math.round((timeoutMs - PING_AFTER_MS - TICK_MS) / TICK_MS)
    const deadlineMs = Math.max(aliveMs + timeoutMs + backlogMs, this.promisedUntilMs)
    if (isOnTime && this.#missedProbes >= probeCount && nowMs >= deadlineMs) {
      this.#ports.onTimeout(this.#peer)
      return true
    }
    this.#probedMs = nowMs
    this.#ports.sendProbe(this.#peer, ++this.#lastSent)
    return false
  }
}
