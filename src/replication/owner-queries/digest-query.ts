/**
 * Queries the other owners of a set of slots for their per-slot checksums, with one request per owner. Reports each
 * reply as it arrives, then completion. The request can also claim slots, that is, ask the owners to elect the
 * requester as their primary.
 *
 *   sent -> replied | failed -> finished, once no reply is outstanding
 *     ^-- after a backoff -- refused, while other replies are outstanding
 *
 * An owner may refuse because it has not seen the ownership change yet, so it is retried without waiting for the
 * slowest reply.
 */
import { assertionFailed } from '../../assertion.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import type { Outcome, PeerReply } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import { DigestReply, PRE_VOTE, writeQuery } from './digest-query-codec.ts'
import type { ExchangeDeps } from './key-pull.ts'
import { applyFlushMarks, writeFlushMarks } from './slot-summary.ts'

export interface DigestQueryEvents {
  /** One owner has replied, but the reply counts only after `done(true)`. */
  prepare?(query: DigestQuery, reply: DigestReply, done: (isDone: boolean) => void): void
  /** One owner has replied. */
  onReply(query: DigestQuery, reply: DigestReply): void
  /** Called when no replies are outstanding. `isComplete` is true if no request failed. */
  onEnd(query: DigestQuery, isComplete: boolean): void
}

/** The slots to query from one owner, as indexes into `slots`. */
interface PeerSlots {
  readonly indexes: Uint16Array
  count: number
}

/** The request to one owner, with its retry state. */
interface PeerRequest {
  readonly peerId: string
  readonly indexes: Uint16Array
  refusals: number
  dueMs: number
}

/** Initial delay before retrying an owner that refused. Doubles with each refusal. */
const RETRY_DELAY_MS = 20
const REFUSALS_MAX = 6

/** Shared by all queries: the bytes are used only while `request` runs. */
const body = new ByteWriter()

export class DigestQuery {
  /** The queried slots. Trimmed to the actual count when the query starts. */
  slots: Uint16Array
  /** In the order they arrived. */
  readonly replies: DigestReply[] = []
  /** Whether an owner has missed the deadline. */
  hasTimedOut = false
  readonly #claimTerms: Uint32Array
  readonly #slotsByPeer = new Map<string, PeerSlots>()
  readonly #deps: ExchangeDeps
  readonly #events: DigestQueryEvents
  readonly #slotsMax: number
  #count = 0
  /** Cached from the last `add`, because adjacent slots usually have the same owners. */
  #lastIds: readonly string[] = []
  #lastPeerSlots: PeerSlots[] = []
  readonly #refusedRequests: PeerRequest[] = []
  #pendingCount = 0
  #failed = 0
  #fingerprint = 0
  #endMs = 0

  /** Preallocates for `slotsMax` slots, because a query covers thousands and growing would require copying. */
  constructor(deps: ExchangeDeps, events: DigestQueryEvents, slotsMax: number) {
    this.#deps = deps
    this.#events = events
    this.#slotsMax = slotsMax
    this.slots = new Uint16Array(slotsMax)
    this.#claimTerms = new Uint32Array(slotsMax)
  }

  get isFull(): boolean {
    return this.#count === this.#slotsMax
  }

  get isFinished(): boolean {
    return this.#pendingCount === 0
  }

  /** The replies to a pre-vote have flags and terms, but no digests. */
  isPreVote(index: number): boolean {
    return this.#claimTerms[index] === PRE_VOTE
  }

  /** Number of owners whose reply about the slot has all of these flags. */
  countOf(index: number, flags: number): number {
    let count = 0
    for (let at = 0; at < this.replies.length; at++)
      if ((this.replies[at]!.flags[index]! & flags) === flags) count++
    return count
  }

  /**
   * Packs every reply's flags for the slot into one number. Only valid for up to six replies, beyond which it is not a
   * safe integer.
   */
  flagsKeyOf(index: number): number {
    let word = 0
    for (let at = 0; at < this.replies.length; at++) word = word * 256 + this.replies[at]!.flags[index]!
    return word
  }

  /** Whether the peer has replied, regardless of flags. */
  hasReplyFrom(peerId: string): boolean {
    return this.#replyOf(peerId) !== undefined
  }

  /** Returns this owner's flags for the slot, or 0 if there is no usable reply. */
  flagsOf(index: number, peerId: string): number {
    return this.#replyOf(peerId)?.flags[index] ?? 0
  }

  hasRepliedAsOwner(index: number, peerId: string): boolean {
    return this.#replyOf(peerId)?.isOwner(index) ?? false
  }

  /** Adds a slot to query from these peers and returns its index. A `claimTerm` of 0 means no claim. */
  add(slot: number, claimTerm: number, peerIds: readonly string[]): number {
    if (this.isFull || !this.isFinished)
      assertionFailed('A slot joins only an unsent query that is not full.', { slot })
    const index = this.#count++
    this.slots[index] = slot
    this.#claimTerms[index] = claimTerm
    if (peerIds !== this.#lastIds) {
      this.#lastIds = peerIds
      this.#lastPeerSlots = peerIds.map(this.#slotsFor, this)
    }
    const peerSlots = this.#lastPeerSlots
    for (let at = 0; at < peerSlots.length; at++) peerSlots[at]!.indexes[peerSlots[at]!.count++] = index
    return index
  }

  /** Adds all remaining slots with the same claim term and peers as slot 0. */
  copyFirst(): void {
    if (this.#count !== 1 || this.slots[0] !== 0) assertionFailed('A query of all slots begins with slot 0.')
    this.#count = this.#slotsMax
    for (let slot = 0; slot < this.#count; slot++) this.slots[slot] = slot
    this.#claimTerms.fill(this.#claimTerms[0]!)
    for (const peerSlots of this.#lastPeerSlots) {
      peerSlots.indexes.set(this.slots)
      peerSlots.count = this.#count
    }
  }

  /**
   * Completes synchronously if there is no owner to query. If `retry` is used, `nowMs` must come from the same clock.
   * The owners must agree on the placement fingerprint.
   */
  start(fingerprint: number, nowMs = 0): void {
    if (!this.isFinished) assertionFailed('A digest query starts once.')
    this.slots = this.slots.subarray(0, this.#count)
    this.#fingerprint = fingerprint
    this.#endMs = nowMs + this.#deps.deadlineMs()
    this.#pendingCount = this.#slotsByPeer.size
    if (this.#pendingCount === 0) return this.#events.onEnd(this, true)
    for (const [peerId, { count, indexes }] of this.#slotsByPeer)
      this.#request({ peerId, indexes: indexes.subarray(0, count), refusals: 0, dueMs: nowMs }, nowMs)
  }

  /** Retries owners that refused once their backoff has elapsed, until the query's deadline. */
  retry(nowMs: number): void {
    if (this.isFinished) return
    for (const refused of this.#refusedRequests) {
      if (refused.dueMs > nowMs || nowMs >= this.#endMs) continue
      refused.dueMs = Number.POSITIVE_INFINITY
      this.#pendingCount++
      if (--this.#failed < 0) assertionFailed('Only an owner that refused is queried again.')
      this.#request(refused, nowMs)
    }
  }

  #request(owner: PeerRequest, nowMs: number): void {
    const { peers, space } = this.#deps
    body.clear()
    writeFlushMarks(space, body)
    writeQuery(this.slots, this.#claimTerms, owner.indexes, body)
    const done = (outcome: Outcome) => this.#onOutcome(owner, nowMs, outcome)
    const deadlineMs = this.#endMs - nowMs
    const fields = [this.#fingerprint] as const
    peers.request(owner.peerId, verbs.digests, fields, body.bytes, deadlineMs, done, 0, body.length)
  }

  #replyOf(peerId: string): DigestReply | undefined {
    for (const reply of this.replies) if (reply.peerId === peerId) return reply
    return undefined
  }

  #slotsFor(peerId: string): PeerSlots {
    let peerSlots = this.#slotsByPeer.get(peerId)
    if (peerSlots === undefined) {
      peerSlots = { indexes: new Uint16Array(this.#slotsMax), count: 0 }
      this.#slotsByPeer.set(peerId, peerSlots)
    }
    return peerSlots
  }

  #onOutcome(owner: PeerRequest, sentMs: number, outcome: Outcome): void {
    const { peerId, indexes } = owner
    const reply = outcome.kind === 'reply' ? this.#read(peerId, indexes, outcome) : undefined
    if (outcome.kind === 'failed' && outcome.reason === 'refused') this.#onRefusal(owner, sentMs)
    if (outcome.kind === 'failed' && outcome.reason === 'deadline') this.hasTimedOut = true
    if (reply === undefined || this.#events.prepare === undefined) this.#finishRequest(reply)
    else this.#events.prepare(this, reply, (isDone) => this.#finishRequest(isDone ? reply : undefined))
  }

  #finishRequest(reply: DigestReply | undefined): void {
    if (--this.#pendingCount < 0) assertionFailed('Each request of a digest query has one result.')
    if (reply === undefined) this.#failed++
    else {
      if (this.hasReplyFrom(reply.peerId))
        assertionFailed('An owner must be counted only once.', { peerId: reply.peerId })
      this.replies.push(reply)
      this.#events.onReply(this, reply)
    }
    if (this.#pendingCount === 0) this.#events.onEnd(this, this.#failed === 0)
  }

  #onRefusal(owner: PeerRequest, sentMs: number): void {
    if (++owner.refusals > REFUSALS_MAX) return
    if (owner.refusals === 1) this.#refusedRequests.push(owner)
    owner.dueMs = sentMs + RETRY_DELAY_MS * 2 ** (owner.refusals - 1)
  }

  #read(peerId: string, indexes: Uint16Array, { bytes, start, end }: PeerReply): DigestReply | undefined {
    const { replica, space, wallMs } = this.#deps
    const input = new ByteReader(bytes, start, end)
    const nowMs = wallMs()
    if (!applyFlushMarks(input, space, (database, version) => replica.onFlush(database, version, nowMs)))
      return undefined
    const reply = new DigestReply(peerId, this.slots.length)
    reply.meanSlotBytes = input.f64()
    if (!(reply.meanSlotBytes >= 0 && reply.meanSlotBytes < Number.MAX_SAFE_INTEGER)) return undefined
    return reply.read(input, indexes) ? reply : undefined
  }
}
