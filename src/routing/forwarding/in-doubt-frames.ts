/**
 * After a primary crashes, determines which forwarded frames had no effect on any surviving node and can safely be
 * retried.
 *
 * THE PROBLEM. A closed link does not reveal whether a write has run, so the coordinator closes the client's
 * connection. Usually the write has not run: a killed process keeps its sockets open for a few milliseconds, and every
 * busy client sends it one more request. Some applications cannot cope with the disconnect. A Celery worker, for
 * example, loses the task that it has already popped.
 *
 * THE RULES. A write can only survive its primary through frames that the primary sent after accepting the write.
 * 1. Before sending any further frame, each link reports the last frame that this node has accepted from each
 *    coordinator. Only frames with repeatable writes count (forwarding.ts).
 * 2. When the primary's port refuses a connection, its process has exited. The reports received by then are final.
 * 3. The coordinator queries all other members. Any frame after the highest one reported was lost with the process,
 *    whether or not it ran there, so its writes may be sent to the next primary.
 *
 * If a member does not reply or has no report, or a link to the primary comes back up, all outcomes remain unknown.
 *
 * EXAMPLE. A is the primary. C forwards frames 7 and 8 to it and gets no reply.
 *   A -> B   "accepted frame 7 from C", followed by the writes of frame 7. A is killed.
 *   C -> B   "which of my frames did A accept?" The last report that C itself received was 6.
 *   B -> C   "7". C disconnects the clients with writes in frame 7, and sends the writes in frame 8 to B,
 *            the next primary.
 */
import type { MeshContext } from '../../replication/ownership/context.ts'
import { EMPTY_BODY, type OutcomeOf } from '../../transport/link-ports.ts'
import { isAfter } from '../../transport/pending-requests.ts'
import type { Pool } from '../../transport/pool.ts'
import { verbs } from '../../transport/verbs.ts'

export interface InDoubtDeps extends Pick<MeshContext, 'clock' | 'handlers' | 'selfId' | 'wake'> {
  readonly pool: Pick<Pool, 'context' | 'isUp' | 'linkCountTo' | 'request'>
  /** All nodes that the primary may have sent data to. */
  memberIds(): Iterable<string>
}

/** What one generation (process lifetime) of a primary has reported to this node on its latest link. */
interface Report {
  readonly generation: number
  readonly byCoordinator: Map<string, { readonly generation: number; number: number }>
  hasExited: boolean
  /** The link timed out, so the primary is frozen or unreachable, and no refused connection will follow. */
  isSilent: boolean
}

/** Frames after `lastAccepted` had no surviving effect. Undefined if that could not be established for any frame. */
type DecisionCallback = (lastAccepted: number | undefined) => void

interface Inquiry {
  readonly primaryId: string
  readonly waiting: DecisionCallback[]
  lastAccepted: number
  /** Number of members that have not replied. Undefined until the queries are sent. */
  pendingCount: number | undefined
}

/** Allows for the other members being busy with the failover. */
const INQUIRY_TIMEOUT_MS = 500
/** Delay before re-querying a member that has not yet detected the crash. */
const RETRY_INTERVAL_MS = 5
/** Coordinators beyond this limit are not tracked, so the outcomes of their writes remain unknown. */
const COORDINATORS_MAX = 1024

export class InDoubtFrames {
  readonly #deps: InDoubtDeps
  /** Both maps are keyed by primary id. */
  readonly #reports = new Map<string, Report>()
  readonly #inquiries = new Map<string, Inquiry>()

  constructor(deps: InDoubtDeps) {
    this.#deps = deps
    deps.handlers.bind('frame-accepted', ({ peer }, { bytes, end, fields, start }) => {
      const { 0: generation, 1: frameNumber } = fields
      const id = bytes.toString('latin1', start, end)
      if (!peer.isEdge) this.#onAccepted(peer.id, peer.generation, id, generation, frameNumber)
    })
    deps.handlers.bind('last-accepted', (from, { correlation, fields }) => {
      const [primaryId, generation] = fields
      const report = this.#reports.get(primaryId)
      if (report?.hasExited === false) return from.fail(correlation, 'the process may still be running')
      from.reply(correlation, [report?.generation === generation ? lastAcceptedOf(report, from.peer) : 0])
    })
  }

  isDeciding(primaryId: string): boolean {
    return this.#inquiries.has(primaryId)
  }

  /**
   * Starts or joins an inquiry after a frame to this primary got no reply. `done` is called once, possibly
   * synchronously.
   */
  decide(primaryId: string, done: DecisionCallback): void {
    const known = this.#inquiries.get(primaryId)
    if (known !== undefined) return void known.waiting.push(done)
    const { clock, pool } = this.#deps
    const report = this.#reports.get(primaryId)
    if (report === undefined || report.isSilent || pool.isUp(primaryId)) return done(undefined)
    const inquiry: Inquiry = { primaryId, waiting: [done], lastAccepted: 0, pendingCount: undefined }
    this.#inquiries.set(primaryId, inquiry)
    clock.after(this.#timeoutMs, () => this.#end(inquiry, undefined))
    if (report.hasExited) this.#queryAll(inquiry, report)
  }

  /** An inquiry takes two round trips: the refused connection and the query. */
  get #timeoutMs(): number {
    return INQUIRY_TIMEOUT_MS + 2 * this.#deps.pool.context.slowestRoundTripMs
  }

  onSilent(primaryId: string): void {
    const report = this.#reports.get(primaryId)
    if (report !== undefined) report.isSilent = true
  }

  onRefused(primaryId: string): void {
    const report = this.#reports.get(primaryId)
    // A node that shuts down gracefully closes its port before its links.
    if (report === undefined || this.#deps.pool.linkCountTo(primaryId) > 0) return
    report.hasExited = true
    const inquiry = this.#inquiries.get(primaryId)
    if (inquiry !== undefined && inquiry.pendingCount === undefined) this.#queryAll(inquiry, report)
  }

  /** Discards the peer's report. The new link resends it, possibly from a restarted process. */
  onLinkUp(peerId: string): void {
    this.#reports.delete(peerId)
    const inquiry = this.#inquiries.get(peerId)
    if (inquiry !== undefined) this.#end(inquiry, undefined)
  }

  /** Drops all state for a permanently removed member. */
  forget(id: string): void {
    this.#deps.pool.context.acceptedFrames.delete(id)
    this.#reports.delete(id)
    for (const { byCoordinator } of this.#reports.values()) byCoordinator.delete(id)
  }

  #onAccepted(
    primaryId: string,
    primaryGeneration: number,
    id: string,
    generation: number,
    number: number,
  ): void {
    let report = this.#reports.get(primaryId)
    if (report?.generation !== primaryGeneration) {
      report = { generation: primaryGeneration, byCoordinator: new Map(), hasExited: false, isSilent: false }
      this.#reports.set(primaryId, report)
    }
    const { byCoordinator } = report
    const last = byCoordinator.get(id)
    // Two links to the same peer can briefly overlap, so reports may arrive out of order.
    if (last?.generation === generation) last.number = laterOf(last.number, number)
    else if (last !== undefined || byCoordinator.size < COORDINATORS_MAX)
      byCoordinator.set(id, { generation, number })
  }

  #queryAll(inquiry: Inquiry, report: Report): void {
    const { memberIds, pool, selfId } = this.#deps
    const ids = [...new Set(memberIds())].filter((id) => id !== selfId && id !== inquiry.primaryId)
    inquiry.pendingCount = ids.length
    inquiry.lastAccepted = lastAcceptedOf(report, pool.context.identity)
    // Without other members, this node cannot elect a new primary.
    if (ids.length === 0 || inquiry.lastAccepted === 0) this.#end(inquiry, undefined)
    for (const id of ids) this.#query(inquiry, id, report.generation)
  }

  #query(inquiry: Inquiry, id: string, generation: number): void {
    if (this.#inquiries.get(inquiry.primaryId) !== inquiry) return
    const { clock, pool } = this.#deps
    const onOutcome = (outcome: OutcomeOf<'last-accepted'>): void => {
      if (outcome.kind === 'failed' && outcome.reason === 'refused')
        return void clock.after(RETRY_INTERVAL_MS, () => this.#query(inquiry, id, generation))
      const number = outcome.kind === 'reply' ? outcome.fields[0] : 0
      if (number === 0) return this.#end(inquiry, undefined)
      inquiry.lastAccepted = laterOf(inquiry.lastAccepted, number)
      if (--inquiry.pendingCount! === 0) this.#end(inquiry, inquiry.lastAccepted)
    }
    pool.request(
      id,
      verbs.lastAccepted,
      [inquiry.primaryId, generation],
      EMPTY_BODY,
      this.#timeoutMs,
      onOutcome,
    )
  }

  #end(inquiry: Inquiry, lastAccepted: number | undefined): void {
    if (this.#inquiries.get(inquiry.primaryId) !== inquiry) return
    this.#inquiries.delete(inquiry.primaryId)
    for (const done of inquiry.waiting) done(lastAccepted)
    this.#deps.wake()
  }
}

/** Returns 0 if the primary has reported nothing about this generation of the coordinator. */
function lastAcceptedOf(
  { byCoordinator }: Report,
  { generation, id }: { id: string; generation: number },
): number {
  const last = byCoordinator.get(id)
  return last?.generation === generation ? last.number : 0
}

function laterOf(a: number, b: number): number {
  return isAfter(a, b) ? a : b
}
