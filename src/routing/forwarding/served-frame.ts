/**
 * Tracks one incoming request frame until its replies have been sent. The object is then reused for another frame,
 * along with its session and arrays.
 */

import type { Spares } from '../../../resp/index.ts'
import type { GrantedLeases } from '../../replication/leases/granted-leases.ts'
import type { MeshContext } from '../../replication/ownership/context.ts'
import type { Arrival, Correspondent } from '../../transport/link-ports.ts'
import type { RefusedClients } from './client-order.ts'
import type { EarlyReplies } from './early-replies.ts'
import { frameNumberOf } from './forward-codec.ts'
import type { ForwardTracer, FrameTracer } from './forward-frame.ts'
import { Forwarded, type ForwardedHost } from './forwarded-requests.ts'
import type { FrameFlowControl, ReplyBacklog } from './reply-backlog.ts'
import { WritePermit } from './write-permit.ts'

export const MALFORMED_FRAME = 'malformed forward frame'
/** The reply fields used while no replica holds a lease. */
export const NO_LEASE = [0, 0]

interface ServedFrameParts extends Pick<MeshContext, 'clock'> {
  readonly host: ForwardedHost
  readonly backlog: ReplyBacklog
  readonly refused: RefusedClients
  readonly early: EarlyReplies
  readonly leases: GrantedLeases
  readonly tracer: ForwardTracer | null
  readonly spares: Spares<ServedFrame>
}

export class ServedFrame {
  readonly #parts: ServedFrameParts
  readonly #forwarded: Forwarded
  #flow: FrameFlowControl | undefined
  #from: Correspondent | null = null
  #correlation = 0
  #traced: FrameTracer | null = null
  /** The number by which the coordinator can query the outcome of early replies, or 0 if none were sent. */
  #earlyNumber = 0
  /** True while requests are running or a call to `replyEarly` is outstanding. */
  #isInUse = false

  constructor(parts: ServedFrameParts) {
    this.#parts = parts
    this.#forwarded = new Forwarded(parts.host, parts.clock.wallMs(), (replies, length) => {
      if (this.#earlyNumber === 0) this.#answer(replies, length)
      else parts.early.complete(this.#earlyNumber, replies, length)
      this.#recycle()
    })
    this.#forwarded.refused = parts.refused
    this.#forwarded.namesLastBatch = true
    this.#forwarded.permit = new WritePermit()
  }

  /** Runs a well-formed frame. If this returns true, call `replyEarly` once this iteration's effects have been sent. */
  run(from: Correspondent, arrival: Arrival): boolean {
    const { bytes, end, fields, start } = arrival
    const { id } = from.peer
    const forwarded = this.#forwarded
    const { session } = forwarded
    this.#from = from
    this.#correlation = arrival.correlation
    this.#earlyNumber = 0
    this.#traced = this.#parts.tracer?.onFrame(id, arrival.body) ?? null
    this.#flow = this.#parts.backlog.flowOf(from.peer, frameNumberOf(bytes, start), this.#flow)
    this.#isInUse = session.maySuspend = true
    session.tracer = this.#traced
    forwarded.permit.set(from.fencing, fields[2] as number, fields[3] as number)
    forwarded.begin(id, bytes, start, end, this.#flow).run()
    session.maySuspend = false
    if (forwarded.sharedBatch !== 0) return true
    this.#isInUse = false
    this.#recycle()
    return false
  }

  replyEarly(): void {
    if (this.#forwarded.sharedBatch !== 0) {
      this.#earlyNumber = this.#parts.early.open()
      this.#forwarded.replyEarly(this.#earlyNumber, this.#answer)
    }
    this.#isInUse = false
    this.#recycle()
  }

  readonly #answer = (replies: Buffer | undefined, length: number): void => {
    this.#traced?.onReplies(replies, length)
    const from = this.#from!
    if (replies === undefined) return from.fail(this.#correlation, MALFORMED_FRAME, true)
    const { leases } = this.#parts
    const { id } = from.peer
    const fields = leases.count === 0 ? NO_LEASE : [leases.lastBatchFor(id), leases.stableFor(id)]
    from.answer(this.#correlation, fields, replies, 0, length)
  }

  #recycle(): void {
    if (this.#isInUse || !this.#forwarded.isReusable) return
    this.#from = this.#traced = null
    this.#parts.spares.give(this)
  }
}
