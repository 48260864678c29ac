/**
 * Sends a sub-request to its target node. For a peer, it is forwarded like any other request. Locally, it runs
 * immediately as if a peer had forwarded it. Slot recovery, commit and refusal therefore work the same everywhere, and
 * the client's next request cannot overtake it.
 */
import { Args, defaultParserLimits, READY, RequestParser } from '../../../resp/index.ts'
import type { KeyGroups } from '../../store/index/key-groups.ts'
import { clientOf, headOf, rawsAt, replyOf, requestBody } from './forward-codec.ts'
import { type ForwardItem, isFailover, NO_TRIES, type ReplyTaker, type Tries } from './forward-frame.ts'
import { Forwarded, type ForwardedHost, withSmallBuffers } from './forwarded-requests.ts'
import { OUTCOME_OPEN, UNREACHABLE } from './refusals.ts'
import type { RequestWriter } from './request-writer.ts'
import type { RoutingParts } from './routing-parts.ts'
import { isNotPrimary, takeSignal } from './signals.ts'

export interface SubRequest {
  /** Copied when it is sent. */
  readonly raw: Buffer
  /** Any slot of the sub-request. */
  readonly slot: number
  readonly isWrite: boolean
  readonly isPlain?: boolean
  /** All its keys are in `slot`. */
  readonly isOneSlot?: boolean
  readonly database: number
  readonly clientFlags: number
}

export interface SubRequestParts extends RoutingParts {
  readonly groups: KeyGroups
  readonly sender: SubRequestSender
  readonly writer: RequestWriter
}

/** Receives the reply of a sub-request, and chooses a new node when the first one did not run it. */
export interface SubRequestTaker extends ReplyTaker {
  /** `raw` is the encoded sub-request. */
  reroute(place: number, tries: Tries, raw: Buffer): void
}

/** The client on whose behalf the request is sent. */
export interface Caller {
  readonly database: number
  readonly clientFlags: number
}

export type Replied = (reply: Buffer) => void

export class SubRequestSender {
  readonly #parts: RoutingParts
  readonly #host: ForwardedHost

  constructor(parts: RoutingParts) {
    this.#parts = parts
    this.#host = withSmallBuffers(parts.host)
  }

  /**
   * Returns false if the sub-request was parked locally, in which case the client's next requests must wait for it. The
   * reply may be delivered synchronously.
   */
  send(nodeId: string, request: SubRequest, taker: SubRequestTaker, place: number, tries: Tries): boolean {
    const { forwards, selfId } = this.#parts
    // A paused client may still have earlier requests queued in a frame for this node.
    if (nodeId === selfId && !forwards.order.holds(clientOf(request.clientFlags)))
      return this.#runHere(request, taker, place, tries)
    forwards.forwardRaw(nodeId, request.raw, this.#itemOf(request, taker, place, tries))
    return true
  }

  #itemOf(request: SubRequest, taker: ReplyTaker, place: number, tries: Tries): ForwardItem {
    const item = this.#parts.forwards.items.take()
    item.taker = taker
    item.place = place
    item.slot = request.slot
    item.isWrite = request.isWrite
    item.isPlain = request.isPlain === true
    item.isOneSlot = request.isOneSlot === true
    item.database = request.database
    item.clientFlags = request.clientFlags
    item.tries = tries
    return item
  }

  #runHere(request: SubRequest, taker: SubRequestTaker, place: number, tries: Tries): boolean {
    const { clock, forwards, selfId } = this.#parts
    const head = headOf(request.database, request.isWrite, isFailover(tries, this.#parts.selfId))
    const body = requestBody(head, request.clientFlags, request.raw)
    const forwarded = new Forwarded(this.#host, clock.wallMs(), (answer, length) => {
      const reply = answer === undefined ? undefined : replyOf(answer, length)
      if (reply === undefined) taker.fillReply(place, request.isWrite ? OUTCOME_OPEN : UNREACHABLE)
      else if (!takeSignal(reply) || !isNotPrimary(reply)) taker.fillReply(place, reply)
      else forwards.retry(this.#itemOf(request, taker, place, tries), selfId, body.subarray(rawsAt(body)))
    })
    forwarded.begin(selfId, body).run()
    return forwarded.hasRun
  }
}

/**
 * Sends an internally generated single-key request to the key's primary, following primary changes. `argv` is the whole
 * request, including the key. `onReply` is called once, possibly synchronously.
 */
export function sendSubRequest(
  parts: SubRequestParts,
  caller: Caller,
  isWrite: boolean,
  key: Buffer,
  words: readonly (string | Buffer)[],
  replied: Replied,
): void {
  const { roles, sender, writer } = parts
  writer.begin(words.length)
  for (const word of words) {
    if (typeof word === 'string') writer.text(word)
    else writer.bytes(word, 0, word.length)
  }
  const slot = parts.groups.slotOf(key, 0, key.length)
  const request = { raw: writer.end(), slot, isWrite, isOneSlot: true, ...caller }
  const send = (tries: Tries): void => {
    const nodeId = roles.primaryId(slot)
    if (nodeId === undefined) replied(UNREACHABLE)
    else sender.send(nodeId, request, taker, 0, tries)
  }
  const taker: SubRequestTaker = {
    fillReply: (_place, reply) => replied(reply),
    reroute: (_place, tries) => send(tries),
  }
  send(NO_TRIES)
}

/** Parses an internally generated request. */
export function wordsOf(raw: Buffer): Args {
  const args = requestIn(raw)
  if (args === undefined) throw new Error('a generated request does not parse')
  return args
}

/** Parses the first request in `raw`. Returns undefined if it is malformed. */
export function requestIn(raw: Buffer): Args | undefined {
  const parser = new RequestParser(defaultParserLimits())
  const args = new Args()
  parser.feed(raw)
  return parser.next(args, true) === READY ? args : undefined
}
