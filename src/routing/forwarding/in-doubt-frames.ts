/**
 * In-doubt frames [Machine]: finds out which forwarded frames have left no trace, after the process of their primary has ended.
 *
 * WHY. A coordinator cannot tell from a closed link whether a write has run, so it closes the client's connection. But mostly the
 * write has not run: a killed process keeps its sockets for some milliseconds, and every busy client sends it one more request. Some
 * programs do not survive that. A worker of Celery has popped a task by then, and forgets it.
 *
 * THE RULE. A write outlives its primary only in frames that the primary has sent after it took the write.
 *   1. Before any further frame, each link tells its peer the last frame that this node has taken from each coordinator. Only
 *      frames with repeatable writes count (forwarding.ts).
 *   2. When the primary's port refuses a connection, its process has ended. What a node has been told until then is final.
 *   3. The coordinator asks all other members. A frame after the last one that any of them names is lost with the process,
 *      whether it has run there or not. So its writes may go to the next primary.
 * If a member is silent or was told nothing, or a link to the primary is up again, all outcomes stay open.
 *
 * EXAMPLE. A is the primary. C forwards frames 7 and 8 to it, and gets no reply.
 *   A -> B   "I have taken frame 7 of C", and then the effects of frame 7. A is killed.
 *   C -> B   Which of my frames has A taken? C itself was told 6.
 *   B -> C   7. So C closes the connections of the writes in frame 7, and sends those in frame 8 to B, the next primary.
 */
import type { MeshContext } from '../../replication/ownership/context.ts'
import { nothing, type Outcome } from '../../transport/link-ports.ts'
import { isAfter } from '../../transport/pending-requests.ts'
import type { Pool } from '../../transport/pool.ts'
import { verbs } from '../../transport/verbs.ts'

export interface InDoubtParts extends Pick<MeshContext, 'clock' | 'handlers' | 'selfId' | 'wake'> {
  readonly pool: Pick<Pool, 'context' | 'isUp' | 'linkCountTo' | 'request'>
  /** All nodes that the primary may have sent data to. */
  memberIds(): Iterable<string>
}

/** What one process of a primary has told this node, on its latest link. */
interface Report {
  readonly birth: number
  readonly byCoordinator: Map<string, { readonly birth: number; number: number }>
  hasEnded: boolean
}

/** `lastTaken`: the frames after this one have left no trace. Undefined: that is not known of any frame. */
type Decided = (lastTaken: number | undefined) => void

interface Inquiry {
  readonly primaryId: string
  readonly waiting: Decided[]
  lastTaken: number
  /** Members that have not replied; undefined: they have not been asked yet. */
  silentCount: number | undefined
}

/** The other members are busy with the failover meanwhile. */
const INQUIRY_MS = 500
/** Pause before a member is asked again that has not seen the end of the process yet. */
const AGAIN_MS = 5
/** Of further coordinators this node knows nothing, so their outcomes stay open. */
const COORDINATORS_MAX = 1024

export class InDoubtFrames {
  readonly #parts: InDoubtParts
  /** Both by primary. */
  readonly #reports = new Map<string, Report>()
  readonly #inquiries = new Map<string, Inquiry>()

  constructor(parts: InDoubtParts) {
    this.#parts = parts
    parts.handlers.bind('taken', ({ peer }, { bytes, end, fields, start }) => {
      const id = bytes.toString('latin1', start, end)
      if (!peer.isEdge) this.#onTaken(peer.id, peer.birth, id, fields[0] as number, fields[1] as number)
    })
    parts.handlers.bind('last-taken', (from, { correlation, fields }) => {
      const [primaryId, birth] = fields as [string, number]
      const report = this.#reports.get(primaryId)
      if (report?.hasEnded === false) return from.fail(correlation, 'the process may still be running')
      from.answer(correlation, [report?.birth === birth ? lastTakenOf(report, from.peer) : 0])
    })
  }

  isDeciding(primaryId: string): boolean {
    return this.#inquiries.has(primaryId)
  }

  /** A frame for this primary has got no reply. `done` is called once, perhaps within the call. */
  decide(primaryId: string, done: Decided): void {
    const known = this.#inquiries.get(primaryId)
    if (known !== undefined) return void known.waiting.push(done)
    const { clock, pool } = this.#parts
    const report = this.#reports.get(primaryId)
    if (report === undefined || pool.isUp(primaryId)) return done(undefined)
    const inquiry: Inquiry = { primaryId, waiting: [done], lastTaken: 0, silentCount: undefined }
    this.#inquiries.set(primaryId, inquiry)
    clock.after(INQUIRY_MS, () => this.#end(inquiry, undefined))
    if (report.hasEnded) this.#queryAll(inquiry, report)
  }

  onRefused(primaryId: string): void {
    const report = this.#reports.get(primaryId)
    // A node that leaves closes its port before its links.
    if (report === undefined || this.#parts.pool.linkCountTo(primaryId) > 0) return
    report.hasEnded = true
    const inquiry = this.#inquiries.get(primaryId)
    if (inquiry !== undefined && inquiry.silentCount === undefined) this.#queryAll(inquiry, report)
  }

  /** The new link tells everything again, perhaps of another process. */
  onLinkUp(peerId: string): void {
    this.#reports.delete(peerId)
    const inquiry = this.#inquiries.get(peerId)
    if (inquiry !== undefined) this.#end(inquiry, undefined)
  }

  /** The member was removed for good. */
  forget(id: string): void {
    this.#parts.pool.context.taken.delete(id)
    this.#reports.delete(id)
    for (const { byCoordinator } of this.#reports.values()) byCoordinator.delete(id)
  }

  #onTaken(primaryId: string, primaryBirth: number, id: string, birth: number, number: number): void {
    let report = this.#reports.get(primaryId)
    if (report?.birth !== primaryBirth) {
      report = { birth: primaryBirth, byCoordinator: new Map(), hasEnded: false }
      this.#reports.set(primaryId, report)
    }
    const { byCoordinator } = report
    const last = byCoordinator.get(id)
    // Two links to one peer overlap for a moment.
    if (last?.birth === birth) last.number = laterOf(last.number, number)
    else if (last !== undefined || byCoordinator.size < COORDINATORS_MAX)
      byCoordinator.set(id, { birth, number })
  }

  #queryAll(inquiry: Inquiry, report: Report): void {
    const { memberIds, pool, selfId } = this.#parts
    const ids = [...new Set(memberIds())].filter((id) => id !== selfId && id !== inquiry.primaryId)
    inquiry.silentCount = ids.length
    inquiry.lastTaken = lastTakenOf(report, pool.context.identity)
    // Alone this node elects no next primary.
    if (ids.length === 0 || inquiry.lastTaken === 0) this.#end(inquiry, undefined)
    for (const id of ids) this.#query(inquiry, id, report.birth)
  }

  #query(inquiry: Inquiry, id: string, birth: number): void {
    if (this.#inquiries.get(inquiry.primaryId) !== inquiry) return
    const { clock, pool } = this.#parts
    const onOutcome = (outcome: Outcome): void => {
      if (outcome.kind === 'failed' && outcome.reason === 'refused')
        return void clock.after(AGAIN_MS, () => this.#query(inquiry, id, birth))
      const number = outcome.kind === 'answer' ? (outcome.fields[0] as number) : 0
      if (number === 0) return this.#end(inquiry, undefined)
      inquiry.lastTaken = laterOf(inquiry.lastTaken, number)
      if (--inquiry.silentCount! === 0) this.#end(inquiry, inquiry.lastTaken)
    }
    pool.request(id, verbs.lastTaken, [inquiry.primaryId, birth], nothing, INQUIRY_MS, onOutcome)
  }

  #end(inquiry: Inquiry, lastTaken: number | undefined): void {
    if (this.#inquiries.get(inquiry.primaryId) !== inquiry) return
    this.#inquiries.delete(inquiry.primaryId)
    for (const done of inquiry.waiting) done(lastTaken)
    this.#parts.wake()
  }
}

/** 0: the primary has told nothing of this process of the coordinator. */
function lastTakenOf({ byCoordinator }: Report, { birth, id }: { id: string; birth: number }): number {
  const last = byCoordinator.get(id)
  return last?.birth === birth ? last.number : 0
}

function laterOf(one: number, other: number): number {
  return isAfter(one, other) ? one : other
}
