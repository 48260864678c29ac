/**
 * Exchanges clock reports. Each data node sends its peers its wall time, its mesh time, and the slots for which it is
 * the acting primary. A report is sent when a link comes up, when the wall clock steps or the slots change, and every
 * ten seconds. The receiver uses it for three things (docs/internals/clocks.md):
 *
 * - Mesh time never lags behind a peer's (mesh-time.ts).
 * - A replica expires keys by their acting primary's clock, and not at all while it knows of no acting primary.
 * - A wall clock that differs from the others is logged, and shown in the health status and a metric.
 *
 * Reports are delayed by link latency, so the estimate of a peer's clock is a lower bound. A peer that appears ahead
 * really is, but one that appears behind may not be. So each report also carries the receiver's lead as measured by the
 * sender.
 *
 *   body: { u16 first slot | u16 end slot }*
 */

import { CLOCK_ADVICE, SKEW_MS_MAX, skewText } from '../../log/clock-messages.ts'
import { formatDuration, type OperatorLog } from '../../log/operator-log.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { PHYSICAL_MS_MAX } from '../../store/hybrid-logical-clock.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { addSlots, BITMAP_BYTES, hasSlot } from '../../store/index/slot-bitmap.ts'
import type { ExpiryClock } from '../../store/keyspace.ts'
import type { FrameOf, PeerChannel } from '../../transport/link-ports.ts'
import type { Pool } from '../../transport/pool.ts'
import { verbs } from '../../transport/verbs.ts'
import type { MeshContext } from '../ownership/context.ts'
import { PAUSE_MS } from '../ownership/failover-timing.ts'
import { SERVING } from '../ownership/slot-roles.ts'
import type { ServingLease } from '../ports.ts'
import type { MeshTime } from './mesh-time.ts'

export interface ClockReportsDeps extends Pick<MeshContext, 'clock' | 'handlers' | 'roles'> {
  readonly eventLog: OperatorLog
  readonly lease: ServingLease
  readonly meshTime: MeshTime
  readonly pool: Pool
}

const REPORT_INTERVAL_MS = 10_000
/** Clocks within this tolerance count as equal, and smaller steps do not trigger a report. */
const TOLERANCE_MS = 100
/** A replica uses this time while it knows of no acting primary: nothing expires. */
const NO_TIME = Number.NEGATIVE_INFINITY

interface PeerClock {
  /** The peer's wall time minus this node's monotonic time. */
  readonly offsetMs: number
  /** How far this node's wall clock is ahead, as the peer has measured it. */
  readonly ownLeadMs: number
  /** One bit per slot, set where the peer is the acting primary. Undefined if there is no such slot. */
  readonly actingSlots: Uint8Array | undefined
}

/** A tick that is this late, added to the usual silence of a link, can reach the lowest `failover-timeout`. */
const STALL_MS = 150

export class ClockReports implements ExpiryClock {
  /** This node's wall clock minus the median of all linked data nodes, as of the last tick. */
  skewMs = 0
  readonly #deps: ClockReportsDeps
  readonly #peers = new Map<string, PeerClock>()
  /** Each linked node's clock lead, as last reported to it. Undefined if a report is due. */
  readonly #reportedLeads = new Map<string, number | undefined>()
  /** The wall time minus the monotonic time, as last reported. */
  #offsetMs: number
  #stalledMs = Number.NEGATIVE_INFINITY
  #reportedRoles = ''
  #dueMs = 0

  constructor(deps: ClockReportsDeps) {
    this.#deps = deps
    this.#offsetMs = deps.clock.wallMs() - deps.clock.monotonicMs()
    deps.handlers.bind('clock', (from, frame) => this.#onReport(from, frame))
  }

  onLinkUp(peerId: string): void {
    this.#reportedLeads.set(peerId, undefined)
    this.#sendDue()
  }

  onLinkDown(peerId: string): void {
    this.#reportedLeads.delete(peerId)
    this.#peers.delete(peerId)
  }

  /**
   * Called before replicating writes: a replica must learn of a clock step before it receives expiry times set after
   * the step.
   */
  reportStep(): void {
    const { clock, eventLog } = this.#deps
    const offsetMs = clock.wallMs() - clock.monotonicMs()
    if (Math.abs(offsetMs - this.#offsetMs) <= TOLERANCE_MS) return
    // The process may have been suspended between the two readings. A real step shows in a second pair too.
    const stepMs = clock.wallMs() - clock.monotonicMs() - this.#offsetMs
    if (Math.abs(stepMs) <= TOLERANCE_MS) return
    this.#offsetMs += stepMs
    this.#reportToAll()
    if (Math.abs(stepMs) <= SKEW_MS_MAX) return
    const step = `${stepMs > 0 ? 'forward' : 'back'} by ${formatDuration(Math.abs(stepMs))}`
    eventLog.report(
      'warning',
      'clock-step',
      `the wall clock of this node has stepped ${step}: keys of which it is the primary may expire ${stepMs > 0 ? 'early' : 'late'}`,
    )
  }

  onTick(nowMs: number): void {
    const { lease, meshTime, roles } = this.#deps
    if (this.#isTickOverdue(nowMs)) this.#stalledMs = nowMs
    meshTime.advance()
    this.reportStep()
    const { changes, recoveries } = roles.counters
    const state = `${changes} ${recoveries} ${lease.isExpired} ${meshTime.isKnown}`
    if (state !== this.#reportedRoles || nowMs >= this.#dueMs) {
      this.#reportedRoles = state
      this.#dueMs = nowMs + REPORT_INTERVAL_MS
      this.#reportToAll()
    }
    for (const [peerId, reportedMs] of this.#reportedLeads) {
      const hasChanged = Math.abs(this.#leadOf(peerId) - (reportedMs ?? 0)) > TOLERANCE_MS
      if (hasChanged) this.#reportedLeads.set(peerId, undefined)
    }
    this.#sendDue()
    this.#measureSkew()
  }

  // Expiry

  timeIn(slot: number, wallMs: number, isCommand: boolean): number {
    const { clock, roles } = this.#deps
    // Before a command runs, the router has checked that this node is still the primary.
    if (roles.roles[slot] === SERVING)
      return isCommand || (this.#isActing(slot) && !this.#mayHaveMissedFailover()) ? wallMs : NO_TIME
    const primary = this.#peers.get(roles.primaryId(slot) ?? '')
    if (primary?.actingSlots === undefined || !hasSlot(primary.actingSlots, slot)) return NO_TIME
    const primaryMs = primary.offsetMs + clock.monotonicMs()
    return Math.abs(primaryMs - wallMs) <= TOLERANCE_MS ? wallMs : primaryMs
  }

  latestMs(wallMs: number): number {
    const monotonicMs = this.#deps.clock.monotonicMs()
    let latestMs = wallMs
    for (const { actingSlots, offsetMs } of this.#peers.values())
      if (actingSlots !== undefined) latestMs = Math.max(latestMs, offsetMs + monotonicMs)
    return latestMs
  }

  /** False for a primary that may have been replaced, because it has lost contact with a quorum or was just paused. */
  #isActing(slot: number): boolean {
    const { roles } = this.#deps
    return !roles.isQuorumLost(slot) && (roles.peersOf(slot).length === 0 || !this.#wasPaused())
  }

  /** True after a stall that was shorter than PAUSE_MS but outlasted the read lease, until the lease is renewed. */
  #mayHaveMissedFailover(): boolean {
    const { clock, lease } = this.#deps
    const nowMs = clock.monotonicMs()
    return !lease.holdsAt(nowMs) && (this.#isTickOverdue(nowMs) || nowMs - this.#stalledMs < PAUSE_MS)
  }

  #isTickOverdue(nowMs: number): boolean {
    return nowMs - this.#deps.pool.context.tickDueMs > STALL_MS
  }

  #wasPaused(): boolean {
    const { clock, lease } = this.#deps
    return lease.isExpired || clock.monotonicMs() - lease.lastCheckMs > PAUSE_MS
  }

  // Reports

  #reportToAll(): void {
    for (const peerId of this.#reportedLeads.keys()) this.#reportedLeads.set(peerId, undefined)
    this.#sendDue()
  }

  #sendDue(): void {
    const { clock, meshTime, pool } = this.#deps
    let body: Buffer | undefined
    for (const [peerId, reportedMs] of this.#reportedLeads) {
      if (reportedMs !== undefined) continue
      body ??= this.#encodeActingSlots()
      const leadMs = this.#leadOf(peerId)
      const fields = [Math.max(0, Math.floor(clock.wallMs())), meshTime.nowMs() ?? 0, leadMs] as const
      if (pool.send(peerId, verbs.clock, fields, body)) this.#reportedLeads.set(peerId, leadMs)
    }
  }

  #encodeActingSlots(): Buffer {
    const { roles } = this.#deps
    const out = new ByteWriter()
    let first = this.#wasPaused() ? -1 : roles.roles.indexOf(SERVING)
    while (first !== -1) {
      let end = first
      while (roles.roles[end] === SERVING && !roles.isQuorumLost(end)) end++
      if (end > first) {
        out.u16(first)
        out.u16(end)
      }
      first = roles.roles.indexOf(SERVING, end + 1)
    }
    return out.copy()
  }

  #onReport({ peer }: PeerChannel, { bytes, end, fields, start }: FrameOf<'clock'>): void {
    const { clock, meshTime } = this.#deps
    const [wallMs, meshTimeMs, ownLeadMs] = fields
    if (peer.isEdge) return
    if (meshTimeMs !== 0) meshTime.observe(Math.min(meshTimeMs, PHYSICAL_MS_MAX))
    // An edge node stores no keys and sends no reports, so it needs only the mesh time.
    if (!this.#reportedLeads.has(peer.id)) return
    const actingSlots = start === end ? undefined : decodeSlots(new ByteReader(bytes, start, end))
    this.#peers.set(peer.id, { offsetMs: wallMs - clock.monotonicMs(), ownLeadMs, actingSlots })
  }

  // Skew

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

function decodeSlots(input: ByteReader): Uint8Array {
  const bits = new Uint8Array(BITMAP_BYTES)
  // Ranges ascend, so a malformed body costs no more than one pass over the slots.
  let end = 0
  while (!input.isAtEnd && !input.isBroken) {
    const start = Math.max(end, input.u16())
    end = Math.max(start, Math.min(input.u16(), SLOT_COUNT))
    addSlots(bits, start, end)
  }
  return bits
}
