/**
 * Tracks one incoming request frame until its replies have been sent. The object is then reused for another frame,
 * along with its session and arrays.
 */

import type { ObjectPool } from '../../../../resp/index.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import type { Correlation, FrameOf, PeerChannel } from '../../../transport/link-ports.ts'
import type { ReplyFields } from '../../../transport/verbs.ts'
import type { GrantedLeases } from '../../replication/leases/granted-leases.ts'
import type { RefusedClients } from './client-order.ts'
import type { EarlyReplies } from './early-replies.ts'
import type { ForwardTracer, FrameTracer } from './forward-frame.ts'
import { Forwarded, type ForwardedHost } from './forwarded-requests.ts'
import { FrameFlowControl, type ReplyBacklog } from './reply-backlog.ts'
import { WritePermit } from './write-permit.ts'

export const MALFORMED_FRAME = 'malformed forward frame'
/** The reply fields used while no replica holds a read lease. */
export const NO_LEASE: ReplyFields<'forward'> = [0, 0]

interface ServedFrameDeps {
  readonly clock: MeshClock
  readonly host: ForwardedHost
  readonly backlog: ReplyBacklog
  readonly refused: RefusedClients
  readonly early: EarlyReplies
  readonly grantedLeases: GrantedLeases
  readonly tracer: ForwardTracer | null
  readonly framePool: ObjectPool<ServedFrame>
}

export class ServedFrame {
  readonly #deps: ServedFrameDeps
  readonly #forwarded: Forwarded
  readonly #flow: FrameFlowControl
  #from: PeerChannel | null = null
  #correlation: Correlation<ReplyFields<'forward'>> = 0
  #traced: FrameTracer | null = null
  /**
   * The number by which the coordinator can query the outcome of early replies (sent before the commit), or 0 if none
   * were sent.
   */
  #earlyNumber = 0
  /** True while requests are running or a call to `replyEarly` is outstanding. */
  #isInUse = false

  constructor(deps: ServedFrameDeps) {
    this.#deps = deps
    this.#flow = new FrameFlowControl(deps.backlog)
    this.#forwarded = new Forwarded(deps.host, deps.clock.wallMs(), (replies, length) => {
      if (this.#earlyNumber === 0) this.#reply(replies, length)
      else deps.early.complete(this.#earlyNumber, replies, length)
      this.#recycle()
    })
    this.#forwarded.refused = deps.refused
    this.#forwarded.includesRequiredIndex = true
    this.#forwarded.permit = new WritePermit()
  }

  /**
   * Runs a well-formed frame. If this returns true, call `replyEarly` once this iteration's writes have been sent to
   * the replicas.
   */
  run(from: PeerChannel, arrival: FrameOf<'forward'>, number: number): boolean {
    const { bytes, end, fields, start } = arrival
    const { 1: permitGeneration, 2: permitDeadlineMs } = fields
    const { id } = from.peer
    const forwarded = this.#forwarded
    const { session } = forwarded
    this.#from = from
    this.#correlation = arrival.correlation
    this.#earlyNumber = 0
    this.#traced = this.#deps.tracer?.onFrame(id, arrival.body) ?? null
    this.#isInUse = session.maySuspend = true
    session.tracer = this.#traced
    forwarded.origin.coordinatorId = id
    forwarded.origin.generation = from.peer.generation
    forwarded.origin.frame = number
    forwarded.permit.set(from.fencing, permitGeneration, permitDeadlineMs)
    forwarded.begin(id, bytes, start, end, this.#flow.begin(from, number)).run()
    session.maySuspend = false
    if (forwarded.tryPrepareEarlyReply()) return true
    this.#isInUse = false
    this.#recycle()
    return false
  }

  replyEarly(): void {
    if (this.#forwarded.sharedIndex !== 0) {
      this.#earlyNumber = this.#deps.early.open()
      this.#forwarded.replyEarly(this.#earlyNumber, this.#reply)
    }
    this.#isInUse = false
    this.#recycle()
  }

  readonly #reply = (replies: Buffer | undefined, length: number): void => {
    this.#traced?.onReplies(replies, length)
    const from = this.#from!
    if (replies === undefined) return from.fail(this.#correlation, MALFORMED_FRAME, true)
    const { grantedLeases } = this.#deps
    const { id } = from.peer
    const fields: ReplyFields<'forward'> =
      grantedLeases.count === 0
        ? NO_LEASE
        : [grantedLeases.requiredIndexFor(id), grantedLeases.visibleIndexFor(id)]
    from.reply(this.#correlation, fields, replies, 0, length)
  }

  #recycle(): void {
    if (this.#isInUse || !this.#forwarded.isReusable) return
    this.#from = this.#traced = null
    this.#flow.end()
    this.#deps.framePool.release(this)
  }
}
