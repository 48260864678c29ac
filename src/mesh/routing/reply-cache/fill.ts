/** Receives the reply to a miss, stores it in the read's placeholders, and passes it on without its trailer. */
import { ERROR_PREFIX, replyEnd } from '../../../../resp/index.ts'
import type { SessionConnection } from '../../../redis/session/session.ts'
import type { Instant } from '../../../runtime/scheduling/instant.ts'
import type { ReplyReceiver } from '../forwarding/forward-frame.ts'
import type { SplitRequest } from '../forwarding/split-request.ts'
import { LIFETIME_MS_MAX, lifetimeAt, NO_KEY, trailerStartOf, UNCACHEABLE } from './fill-trailer.ts'
import type { Entry, ReplyTable } from './reply-table.ts'
import { NO_SUBSCRIPTION } from './subscription.ts'

const LINE_FEED = 10

export class Fill implements ReplyReceiver {
  readonly connection: SessionConnection
  /** One for each key, in the order of the request. */
  readonly entries: readonly Entry[]
  /** The reply is an array with one element for each entry. */
  readonly isPerKey: boolean
  /** Whether the client has its reply. A hedge sets this before the primary's reply arrives. */
  hasReplied = false
  /** Lets a hedge reply from the cache if the forwarded read has failed. */
  beforeError: ((connection: SessionConnection) => void) | undefined = undefined
  readonly #table: ReplyTable
  readonly #requested: Instant

  constructor(
    table: ReplyTable,
    connection: SessionConnection,
    entries: readonly Entry[],
    isPerKey: boolean,
    requested: Instant,
  ) {
    this.#table = table
    this.connection = connection
    this.entries = entries
    this.isPerKey = isPerKey
    this.#requested = requested
  }

  fillReply(placeholder: number, reply: Buffer): void {
    this.fillSpan(placeholder, reply, 0, reply.length)
  }

  fillSpan(placeholder: number, bytes: Buffer, start: number, end: number): void {
    if (bytes[start] === ERROR_PREFIX && !this.hasReplied) this.beforeError?.(this.connection)
    if (this.hasReplied) return
    this.hasReplied = true
    const trailerStart = trailerStartOf(bytes, start, end)
    this.#storeReply(bytes, start, trailerStart, end)
    this.connection.fillSpan(placeholder, bytes, start, trailerStart)
  }

  sendSpan(placeholder: number, bytes: Buffer, start: number, end: number): boolean {
    if (this.hasReplied) return true
    const trailerStart = trailerStartOf(bytes, start, end)
    if (this.connection.sendSpan?.(placeholder, bytes, start, trailerStart) !== true) return false
    this.hasReplied = true
    this.#storeReply(bytes, start, trailerStart, end)
    return true
  }

  /** Stores the elements of an MGET that several primaries have served. Each of their replies has its own trailer. */
  storeSplit(request: SplitRequest): void {
    const visitedCounts = new Map<Buffer, number>()
    let key = 0
    request.eachElement((reply, start, end) => {
      const index = visitedCounts.get(reply) ?? 0
      visitedCounts.set(reply, index + 1)
      const lifetimeMs = lifetimeAt(reply, trailerStartOf(reply, 0, reply.length), reply.length, index)
      this.#store(this.entries[key++]!, reply, start, end, lifetimeMs)
    })
  }

  #storeReply(bytes: Buffer, start: number, trailerStart: number, end: number): void {
    for (const entry of this.entries) entry.hasReply = true
    if (trailerStart === end) return
    let at = this.isPerKey ? bytes.indexOf(LINE_FEED, start) + 1 : start
    for (const [index, entry] of this.entries.entries()) {
      const elementEnd = this.isPerKey ? elementEndOf(bytes, at) : trailerStart
      if (at < start || elementEnd > trailerStart) return
      this.#store(entry, bytes, at, elementEnd, lifetimeAt(bytes, trailerStart, end, index))
      at = elementEnd
    }
  }

  #store(entry: Entry, bytes: Buffer, start: number, end: number, lifetimeMs: number): void {
    if (lifetimeMs === UNCACHEABLE || entry.subscription.id === NO_SUBSCRIPTION) return
    // The primary measured the lifetime at some point after the request was sent.
    const expiry = lifetimeMs > LIFETIME_MS_MAX ? null : { since: this.#requested, lifetimeMs }
    entry.isKeyMissing = lifetimeMs === NO_KEY
    this.#table.fill(entry, bytes, start, end, expiry)
  }
}

/** Returns infinity if the element is malformed. */
function elementEndOf(bytes: Buffer, start: number): number {
  try {
    return replyEnd(bytes, start)
  } catch {
    return Number.POSITIVE_INFINITY
  }
}
