/**
 * Exchanges clock reports. Each data node announces its wall time and its mesh time when a link comes up, when the wall clock
 * steps, and every ten seconds. The receiver uses a report for two things (docs/internals/clocks.md):
 *
 * - Mesh time never lags behind a peer's (mesh-time.ts).
 * - A wall clock that differs from the others is logged, and shown in the health status and a metric.
 *
 * Reports are delayed by link latency, so the estimate of a peer's clock is a lower bound. A peer that appears ahead
 * really is, but one that appears behind may not be. So each report also carries the receiver's lead as measured by the
 * sender.
 */

import { CLOCK_ADVICE, SKEW_MS_MAX, skewText } from '../../runtime/log/clock-messages.ts'
import { formatDuration, type OperatorLog } from '../../runtime/log/operator-log.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import { PHYSICAL_MS_MAX } from '../../store/hybrid-logical-clock.ts'
import type { Announcements, Topic, TopicFields } from '../../transport/announcements.ts'
import type { MeshTime } from '../membership/mesh-time.ts'

export interface ClockReportsDeps {
  readonly announcements: Announcements
  readonly clock: MeshClock
  /** If false, the reports serve only the mesh time. */
  readonly comparesClocks: boolean
  readonly eventLog: OperatorLog
  readonly meshTime: MeshTime
}

const REPORT_INTERVAL_MS = 10_000
/** Clocks within this tolerance count as equal, and smaller steps do not trigger a report. */
const TOLERANCE_MS = 100

interface PeerClock {
  /** The peer's wall time minus this node's monotonic time. */
  readonly offsetMs: number
  /** How far this node's wall clock is ahead, as the peer has measured it. */
  readonly ownLeadMs: number
}

export class ClockReports {
  /** This node's wall clock minus the median of all linked data nodes, as of the last tick. */
  skewMs = 0
  readonly #deps: ClockReportsDeps
  readonly #topic: Topic<'clock'>
  readonly #peers = new Map<string, PeerClock>()
  /** The wall time minus the monotonic time, as last reported. */
  #offsetMs: number
  #wasMeshTimeKnown = false
  #dueMs = 0

  constructor(deps: ClockReportsDeps) {
    const { announcements, clock, meshTime } = deps
    this.#deps = deps
    this.#offsetMs = clock.wallMs() - clock.monotonicMs()
    this.#topic = announcements.register('clock', {
      describe: (peerId) => [
        Math.max(0, Math.floor(clock.wallMs())),
        meshTime.nowMs() ?? 0,
        this.#leadOf(peerId),
      ],
      onChange: (peerId, report) => this.#onReport(peerId, report),
    })
  }

  onTick(nowMs: number): void {
    const { meshTime } = this.#deps
    meshTime.advance()
    const hasStepped = this.#detectStep()
    if (hasStepped || meshTime.isKnown !== this.#wasMeshTimeKnown || nowMs >= this.#dueMs) {
      this.#wasMeshTimeKnown = meshTime.isKnown
      this.#dueMs = nowMs + REPORT_INTERVAL_MS
      this.#topic.announce()
    }
    for (const peerId of this.#peers.keys()) {
      const reportedLeadMs = this.#topic.sentTo(peerId)?.[2] ?? 0
      if (Math.abs(this.#leadOf(peerId) - reportedLeadMs) > TOLERANCE_MS) this.#topic.announceTo(peerId)
    }
    this.#measureSkew()
  }

  #detectStep(): boolean {
    const { clock, eventLog } = this.#deps
    const offsetMs = clock.wallMs() - clock.monotonicMs()
    if (Math.abs(offsetMs - this.#offsetMs) <= TOLERANCE_MS) return false
    // The process may have been suspended between the two readings. A real step shows in a second pair too.
    const stepMs = clock.wallMs() - clock.monotonicMs() - this.#offsetMs
    if (Math.abs(stepMs) <= TOLERANCE_MS) return false
    this.#offsetMs += stepMs
    if (Math.abs(stepMs) <= SKEW_MS_MAX) return true
    const step = `${stepMs > 0 ? 'forward' : 'back'} by ${formatDuration(Math.abs(stepMs))}`
    eventLog.report(
      'warning',
      'clock-step',
      `the wall clock of this node has stepped ${step}: keys of which it is the primary may expire ${stepMs > 0 ? 'early' : 'late'}`,
    )
    return true
  }

  #onReport(peerId: string, report: TopicFields<'clock'> | undefined): void {
    const { clock, comparesClocks, meshTime } = this.#deps
    if (report === undefined) return void this.#peers.delete(peerId)
    const [wallMs, meshTimeMs, ownLeadMs] = report
    if (meshTimeMs !== 0) meshTime.observe(Math.min(meshTimeMs, PHYSICAL_MS_MAX))
    if (comparesClocks) this.#peers.set(peerId, { offsetMs: wallMs - clock.monotonicMs(), ownLeadMs })
  }

  /** A lower bound on how far the peer's wall clock is ahead of this node's, or 0 if it is not known to be ahead. */
  #leadOf(peerId: string): number {
    const peer = this.#peers.get(peerId)
    return peer === undefined ? 0 : Math.max(0, Math.floor(peer.offsetMs - this.#offsetMs))
  }

  #measureSkew(): void {
    const leads = [0]
    for (const [peerId, { ownLeadMs }] of this.#peers) leads.push(this.#leadOf(peerId) || -ownLeadMs)
    const wasSkewed = Math.abs(this.skewMs) > SKEW_MS_MAX
    this.skewMs = 0 - leads.sort((a, b) => a - b)[leads.length >> 1]!
    const isSkewed = Math.abs(this.skewMs) > SKEW_MS_MAX
    const { eventLog } = this.#deps
    if (isSkewed && !wasSkewed)
      eventLog.report(
        'warning',
        'clock-skew',
        `the clock of this node ${skewText(this.skewMs)}. ${CLOCK_ADVICE}`,
      )
    else if (wasSkewed && !isSkewed && this.#peers.size > 0)
      eventLog.report(
        'notice',
        'clock-skew-ended',
        'the clock of this node agrees with the other nodes again',
      )
  }
}
