/**
 * Reply flow control [Machine]: decides for each request of a frame whether it runs at once, and for each reply whether it leaves
 * with the reply to the frame. The rest is kept in the backlog of its client (reply-backlog.ts).
 */
import type { Args } from '../../../resp/index.ts'
import type { Clock } from '../../scheduling/clock.ts'
import { clientFlagsAt, clientOf, headAt, isRead } from './forward-codec.ts'
import type { ReplyFlowControl } from './forwarded-requests.ts'

const REQUESTS_PER_GLANCE = 8
const CHEAP_MS = 0.05

export interface BacklogLimits {
  /** Bytes of replies for one client in one frame, above which the client's next requests wait. */
  replyBytes: number
  /** Bytes of all long replies in one reply frame, and the length above which a reply is long. */
  answerBytes: number
  longBytes: number
  /** How long costly requests of one frame may run before other frames get their turn. */
  runMs: number
  /** With more bytes than this queued for a peer, long replies wait. */
  queuedBytes: number
  /** With more bytes of replies than this waiting for peers, a read's reply is dropped, and the read runs again later. */
  heldBytes: number
  /** What was not fetched for this long is dropped: a client that stops reading is closed well before. */
  restMs: number
}

/** A buffer that holds replies, until all of them have been sent. */
export class Source {
  readonly buffer: Buffer
  repliesCount = 0

  constructor(buffer: Buffer) {
    this.buffer = buffer
  }
}

export interface DeferredRequest {
  /** Frame number and place in the frame: they identify the reply. */
  readonly frame: number
  readonly place: number
  readonly head: number
  readonly clientFlags: number
  readonly raw: Buffer
}

export interface DeferredReply {
  readonly frame: number
  readonly place: number
  readonly source: Source
  /** The part not sent yet is source.buffer[start, end). */
  start: number
  readonly end: number
  readonly length: number
}

/** All deferred requests and replies of one client. */
export class Backlog {
  requests: DeferredRequest[] = []
  replies: DeferredReply[] = []
  isRunning = false
  /** The client has left: its writes still run, its reads do not. */
  isGone = false
  /** The link to the client's node is down, so nothing will be fetched. */
  isForgotten = false
  /** When something was last added or fetched. */
  usedMs = 0
}

/** Where flow control keeps what does not leave with the reply to the frame (reply-backlog.ts). */
export interface DeferredReplies {
  readonly counters: { takenBack: number }
  readonly heldBytes: number
  readonly limits: BacklogLimits
  readonly clock: Clock
  isBehind(peerId: string): boolean
  isFull(peerId: string): boolean
  isReachable(peerId: string): boolean
  of(peerId: string, client: number): Backlog | undefined
  keepRequest(peerId: string, request: DeferredRequest): void
  keepReply(peerId: string, client: number, reply: DeferredReply): void
  hold(backlog: Backlog, reply: DeferredReply): void
}

/** Measures how long requests have run in one go. The clock is read every 8 requests, and cheap requests always run on. */
class Turn {
  isEnded = false
  readonly #backlog: DeferredReplies
  readonly #startMs: number
  #requestsCount = 0

  constructor(backlog: DeferredReplies) {
    this.#backlog = backlog
    this.#startMs = backlog.clock.monotonicMs()
  }

  /** Called before each request. */
  isOver(): boolean {
    if (++this.#requestsCount % REQUESTS_PER_GLANCE !== 0 || this.isEnded) return this.isEnded
    const tookMs = this.#backlog.clock.monotonicMs() - this.#startMs
    this.isEnded = tookMs > this.#backlog.limits.runMs && tookMs > this.#requestsCount * CHEAP_MS
    return this.isEnded
  }
}

/** For a frame of a peer: each client gets a limited number of reply bytes, and a client with a backlog stays in the backlog. */
export class FrameFlowControl implements ReplyFlowControl {
  readonly replyBytes: number
  readonly #backlog: DeferredReplies
  readonly #peerId: string
  readonly #frame: number
  /** The client whose requests are being checked, and where its replies begin. */
  #client = -1
  #from = 0
  /** Bytes of long replies that leave with the reply to the frame. */
  #longBytes = 0
  readonly #turn: Turn
  #source: Source | null = null

  constructor(backlog: DeferredReplies, peerId: string, frame: number) {
    this.replyBytes = backlog.limits.replyBytes
    this.#backlog = backlog
    this.#peerId = peerId
    this.#frame = frame
    this.#turn = new Turn(backlog)
  }

  get isBehind(): boolean {
    return this.#turn.isOver() || this.#backlog.isBehind(this.#peerId)
  }

  get isFull(): boolean {
    return this.#backlog.isFull(this.#peerId)
  }

  defers(at: number, frameHeads: Buffer, ends: readonly number[], args: Args): boolean {
    const client = clientAt(frameHeads, at)
    const hasTurn = !this.#turn.isEnded || !this.#backlog.isReachable(this.#peerId)
    if (hasTurn && this.#backlog.of(this.#peerId, client) === undefined) {
      if (client !== this.#client) {
        this.#client = client
        let first = at
        while (first > 0 && clientAt(frameHeads, first - 1) === client) first--
        this.#from = first === 0 ? 0 : ends[first - 1]!
      }
      const end = at === 0 ? 0 : ends[at - 1]!
      if (end - this.#from <= this.replyBytes || !this.#backlog.isReachable(this.#peerId)) return false
    }
    this.#keep(at, frameHeads, args)
    return true
  }

  takesBack(at: number, frameHeads: Buffer, args: Args, frameBytes: number): boolean {
    const { counters, heldBytes, limits } = this.#backlog
    if (heldBytes + frameBytes <= limits.heldBytes || !isRead(headAt(frameHeads, at))) return false
    if (!this.#backlog.isReachable(this.#peerId)) return false
    counters.takenBack++
    this.#keep(at, frameHeads, args)
    return true
  }

  holds(at: number, frameHeads: Buffer, replies: Buffer, start: number, end: number): boolean {
    const { answerBytes, longBytes } = this.#backlog.limits
    const length = end - start
    if (length <= longBytes || !this.#backlog.isReachable(this.#peerId)) return false
    if (!this.isFull && this.#longBytes + length <= answerBytes) {
      this.#longBytes += length
      return false
    }
    this.#source ??= new Source(replies)
    const reply = { frame: this.#frame, place: at, source: this.#source, start, end, length }
    this.#backlog.keepReply(this.#peerId, clientAt(frameHeads, at), reply)
    return true
  }

  #keep(place: number, frameHeads: Buffer, args: Args): void {
    this.#backlog.keepRequest(this.#peerId, {
      frame: this.#frame,
      place,
      head: headAt(frameHeads, place),
      clientFlags: clientFlagsAt(frameHeads, place),
      raw: Buffer.from(args.bytes.subarray(args.requestStart, args.requestEnd)),
    })
  }
}

/** For requests of a backlog: they run until there are enough bytes to send, and every reply is fetched. */
export class BatchFlowControl implements ReplyFlowControl {
  readonly replyBytes = 0
  readonly isBehind = true
  readonly isFull = true
  /** Number of requests that have run; the others still wait. */
  runCount = 0
  readonly #owner: DeferredReplies
  readonly #backlog: Backlog
  readonly #batch: readonly DeferredRequest[]
  readonly #bytes: number
  #source: Source | null = null
  readonly #turn: Turn

  constructor(owner: DeferredReplies, backlog: Backlog, batch: readonly DeferredRequest[], bytes: number) {
    this.#owner = owner
    this.#backlog = backlog
    this.#batch = batch
    this.#bytes = bytes
    this.#turn = new Turn(owner)
  }

  defers(at: number, _heads: Buffer, ends: readonly number[]): boolean {
    const isEnough = at > 0 && (ends[at - 1]! >= this.#bytes || this.#turn.isOver())
    if (!isEnough) this.runCount = at + 1
    return isEnough
  }

  takesBack(): boolean {
    return false
  }

  holds(at: number, _heads: Buffer, replies: Buffer, start: number, end: number): boolean {
    const { frame, place } = this.#batch[at]!
    this.#source ??= new Source(replies)
    this.#owner.hold(this.#backlog, { frame, place, source: this.#source, start, end, length: end - start })
    return true
  }
}

function clientAt(heads: Buffer, place: number): number {
  return clientOf(clientFlagsAt(heads, place))
}
