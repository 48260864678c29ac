/**
 * Queries the other owners of a set of slots for their summaries, with one request per owner. Reports each reply as it
 * arrives, then completion. The request also claims the slots for which the requester is becoming primary.
 *
 *   sent -> replied | failed -> finished, once no reply is outstanding
 *     ^-- after a backoff -- refused, while other replies are outstanding
 *
 * An owner may refuse because it has not seen the ownership change yet, so it is retried without waiting for the
 * slowest reply.
 */
import { assertionFailed } from '../../assertion.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import type { Answer, Outcome } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import { DigestReply, writeQuery } from './digest-query-codec.ts'
import type { ExchangeParts } from './key-pull.ts'
import { takeMarks, writeMarks } from './slot-summary.ts'

export interface DigestQueryEvents {
  /** One owner has replied, but the reply counts only after `done(true)`. */
  prepare?(query: DigestQuery, answer: DigestReply, done: (isDone: boolean) => void): void
  /** One owner has replied. */
  onAnswer(query: DigestQuery, answer: DigestReply): void
  /** Called when no replies are outstanding. `isComplete` is true if no request failed. */
  onEnd(query: DigestQuery, isComplete: boolean): void
}

/** The slots to query from one owner, as indexes into `slots`. */
interface Part {
  readonly places: Uint16Array
  count: number
}

/** The request to one owner, with its retry state. */
interface Refuser {
  readonly peerId: string
  readonly places: Uint16Array
  refusals: number
  dueMs: number
}

/** Initial delay before retrying an owner that refused. Doubles with each refusal. */
const AGAIN_MS = 20
const REFUSALS_MAX = 6

/** Shared by all queries: the bytes are used only while `request` runs. */
const body = new ByteWriter()

export class DigestQuery {
  /** The queried slots. Trimmed to the actual count when the query starts. */
  slots: Uint16Array
  /** In the order they arrived. */
  readonly answers: DigestReply[] = []
  readonly #claimTerms: Uint32Array
  readonly #partOf = new Map<string, Part>()
  readonly #parts: ExchangeParts
  readonly #events: DigestQueryEvents
  readonly #slotsMax: number
  #count = 0
  /** Cached from the last `add`, because adjacent slots usually have the same owners. */
  #lastIds: readonly string[] = []
  #lastParts: Part[] = []
  readonly #refusers: Refuser[] = []
  #pendingCount = 0
  #failed = 0
  #fingerprint = 0
  #endMs = 0

  /** Preallocates for `slotsMax` slots, because a query covers thousands and growing would require copying. */
  constructor(parts: ExchangeParts, events: DigestQueryEvents, slotsMax: number) {
    this.#parts = parts
    this.#events = events
    this.#slotsMax = slotsMax
    this.slots = new Uint16Array(slotsMax)
    this.#claimTerms = new Uint32Array(slotsMax)
  }

  get isFull(): boolean {
    return this.#count === this.#slotsMax
  }

  get isOver(): boolean {
    return this.#pendingCount === 0
  }

  /** Number of owners whose reply about the slot has all of these flags. */
  countOf(place: number, flags: number): number {
    let count = 0
    for (let at = 0; at < this.answers.length; at++)
      if ((this.answers[at]!.flags[place]! & flags) === flags) count++
    return count
  }

  /**
   * Packs every reply's flags for the slot into one number. Only valid for up to six replies, beyond which it is not a
   * safe integer.
   */
  flagsKeyOf(place: number): number {
    let word = 0
    for (let at = 0; at < this.answers.length; at++) word = word * 256 + this.answers[at]!.flags[place]!
    return word
  }

  /** Whether the peer has replied, regardless of flags. */
  hasHeard(peerId: string): boolean {
    return this.#answerOf(peerId) !== undefined
  }

  /** Returns this owner's flags for the slot, or 0 if there is no usable reply. */
  flagsOf(place: number, peerId: string): number {
    return this.#answerOf(peerId)?.flags[place] ?? 0
  }

  hasReplied(place: number, peerId: string): boolean {
    return this.#answerOf(peerId)?.isOwner(place) ?? false
  }

  /** Adds a slot to query from these peers and returns its index. A `claimTerm` of 0 means no claim. */
  add(slot: number, claimTerm: number, peerIds: readonly string[]): number {
    if (this.isFull || !this.isOver)
      assertionFailed('A slot joins only an unsent query that is not full.', { slot })
    const place = this.#count++
    this.slots[place] = slot
    this.#claimTerms[place] = claimTerm
    if (peerIds !== this.#lastIds) {
      this.#lastIds = peerIds
      this.#lastParts = peerIds.map(this.#partFor, this)
    }
    const parts = this.#lastParts
    for (let at = 0; at < parts.length; at++) parts[at]!.places[parts[at]!.count++] = place
    return place
  }

  /** Adds all remaining slots with the same claim term and peers as slot 0. */
  copyFirst(): void {
    if (this.#count !== 1 || this.slots[0] !== 0) assertionFailed('A query of all slots begins with slot 0.')
    this.#count = this.#slotsMax
    for (let slot = 0; slot < this.#count; slot++) this.slots[slot] = slot
    this.#claimTerms.fill(this.#claimTerms[0]!)
    for (const part of this.#lastParts) {
      part.places.set(this.slots)
      part.count = this.#count
    }
  }

  /** Completes synchronously if there is no owner to query. If `retry` is used, `nowMs` must come from the same clock. */
  start(fingerprint: number, nowMs = 0): void {
    if (!this.isOver) assertionFailed('A digest query starts once.')
    this.slots = this.slots.subarray(0, this.#count)
    this.#fingerprint = fingerprint
    this.#endMs = nowMs + this.#parts.deadlineMs()
    this.#pendingCount = this.#partOf.size
    if (this.#pendingCount === 0) return this.#events.onEnd(this, true)
    for (const [peerId, { count, places }] of this.#partOf)
      this.#request({ peerId, places: places.subarray(0, count), refusals: 0, dueMs: nowMs }, nowMs)
  }

  /** Retries owners that refused once their backoff has elapsed, until the query's deadline. */
  retry(nowMs: number): void {
    if (this.isOver) return
    for (const refuser of this.#refusers) {
      if (refuser.dueMs > nowMs || nowMs >= this.#endMs) continue
      refuser.dueMs = Number.POSITIVE_INFINITY
      this.#pendingCount++
      if (--this.#failed < 0) assertionFailed('Only an owner that refused is queried again.')
      this.#request(refuser, nowMs)
    }
  }

  #request(owner: Refuser, nowMs: number): void {
    const { peers, space } = this.#parts
    body.clear()
    writeMarks(space, body)
    writeQuery(this.slots, this.#claimTerms, owner.places, body)
    const done = (outcome: Outcome) => this.#onOutcome(owner, nowMs, outcome)
    const deadlineMs = this.#endMs - nowMs
    const fields = [this.#fingerprint]
    peers.request(owner.peerId, verbs.digests, fields, body.bytes, deadlineMs, done, 0, body.length)
  }

  #answerOf(peerId: string): DigestReply | undefined {
    for (const answer of this.answers) if (answer.peerId === peerId) return answer
    return undefined
  }

  #partFor(peerId: string): Part {
    let part = this.#partOf.get(peerId)
    if (part === undefined) {
      part = { places: new Uint16Array(this.#slotsMax), count: 0 }
      this.#partOf.set(peerId, part)
    }
    return part
  }

  #onOutcome(owner: Refuser, sentMs: number, outcome: Outcome): void {
    const { peerId, places } = owner
    const answer = outcome.kind === 'answer' ? this.#read(peerId, places, outcome) : undefined
    if (outcome.kind === 'failed' && outcome.reason === 'refused') this.#onRefusal(owner, sentMs)
    if (answer === undefined || this.#events.prepare === undefined) this.#conclude(answer)
    else this.#events.prepare(this, answer, (isDone) => this.#conclude(isDone ? answer : undefined))
  }

  #conclude(answer: DigestReply | undefined): void {
    if (--this.#pendingCount < 0) assertionFailed('Each request of a digest query has one result.')
    if (answer === undefined) this.#failed++
    else {
      if (this.hasHeard(answer.peerId))
        assertionFailed('An owner must be counted only once.', { peerId: answer.peerId })
      this.answers.push(answer)
      this.#events.onAnswer(this, answer)
    }
    if (this.#pendingCount === 0) this.#events.onEnd(this, this.#failed === 0)
  }

  #onRefusal(owner: Refuser, sentMs: number): void {
    if (++owner.refusals > REFUSALS_MAX) return
    if (owner.refusals === 1) this.#refusers.push(owner)
    owner.dueMs = sentMs + AGAIN_MS * 2 ** (owner.refusals - 1)
  }

  #read(peerId: string, places: Uint16Array, { bytes, start, end }: Answer): DigestReply | undefined {
    const { replica, space, wallMs } = this.#parts
    const input = new ByteReader(bytes, start, end)
    const nowMs = wallMs()
    if (!takeMarks(input, space, (database, version) => replica.onFlush(database, version, nowMs)))
      return undefined
    const answer = new DigestReply(peerId, this.slots.length)
    answer.meanSlotBytes = input.f64()
    if (!(answer.meanSlotBytes >= 0 && answer.meanSlotBytes < Number.MAX_SAFE_INTEGER)) return undefined
    return answer.read(input, places) ? answer : undefined
  }
}
