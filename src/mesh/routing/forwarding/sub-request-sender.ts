/**
 * Sends a sub-request to its target node. For a peer, it is forwarded like any other request. Locally, it runs
 * immediately as if a peer had forwarded it. Parking, commit and refusal therefore work the same everywhere, and
 * the client's next request cannot overtake it.
 */

import { Args, defaultParserLimits, READY, RequestParser } from '../../../../resp/index.ts'
import type { Call } from '../../../redis/commands/call.ts'
import type { Dispatch } from '../../../redis/commands/dispatch.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import type { KeyGroups } from '../../../store/index/key-groups.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import type { PeerPort } from '../../replication/peer-port.ts'
import type { ReplicaView } from '../../replication/reads/replica-view.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'
import type { LogWriter } from '../../replication/writes/log-writer.ts'
import { clientOf, headOf, rawRequestsOf, replyOf, requestBody } from './forward-codec.ts'
import { type ForwardItem, isFailover, NO_TRIES, type ReplyReceiver, type Tries } from './forward-frame.ts'
import { Forwarded, type ForwardedHost, withSmallBuffers } from './forwarded-requests.ts'
import type { Forwards } from './forwards.ts'
import type { Parking } from './parking.ts'
import { OUTCOME_UNKNOWN, UNREACHABLE } from './refusals.ts'
import type { RequestWriter } from './request-writer.ts'
import type { RouterSettings } from './router-settings.ts'
import { isNotPrimary, takeSignal } from './signals.ts'

export interface SubRequestSenderDeps {
  readonly clock: MeshClock
  readonly forwards: Forwards
  /** Runs sub-requests here as if another node had forwarded them. */
  readonly host: ForwardedHost
  readonly selfId: string
}

export interface SubRequest {
  /** Copied when it is sent. */
  readonly raw: Buffer
  /** Any slot of the sub-request. */
  readonly slot: number
  readonly isWrite: boolean
  readonly isFullyLogged?: boolean
  readonly isFill?: boolean
  /** All its keys are in `slot`. */
  readonly isOneSlot?: boolean
  readonly database: number
  readonly clientFlags: number
}

export interface SubRequestDeps {
  readonly call: Call
  readonly clock: MeshClock
  readonly dispatch: Dispatch
  readonly handlers: Verbs
  readonly logWriter: LogWriter
  readonly node: NodeState
  readonly parking: Parking
  readonly peers: PeerPort
  /** If false, whatever may publish a message is forwarded to a primary. */
  readonly broadcastsMessages: boolean
  readonly replicaView: ReplicaView
  readonly roles: SlotRoles
  readonly selfId: string
  readonly settings: RouterSettings
  readonly groups: KeyGroups
  readonly sender: SubRequestSender
  readonly writer: RequestWriter
  /** The relay next to the peer, if the link to it was relayed and is down. */
  formerRelayTo(peerId: string): string | undefined
  /** Called before a client gets the reply to a flush or swap that another node ran on its behalf. */
  onDatabasesChanged(): void
  wake(): void
}

/** Receives the reply of a sub-request, and chooses a new node when the first one did not run it. */
export interface SubRequestReceiver extends ReplyReceiver {
  /** `raw` is the encoded sub-request. */
  reroute(index: number, tries: Tries, raw: Buffer): void
}

/** The client on whose behalf the request is sent. */
export interface Caller {
  readonly database: number
  readonly clientFlags: number
}

export type ReplyCallback = (reply: Buffer) => void

export class SubRequestSender {
  readonly #deps: SubRequestSenderDeps
  readonly #host: ForwardedHost

  constructor(deps: SubRequestSenderDeps) {
    this.#deps = deps
    this.#host = withSmallBuffers(deps.host)
  }

  /**
   * Returns false if the sub-request was parked locally, in which case the client's next requests must wait for it. The
   * reply may be delivered synchronously.
   */
  send(
    nodeId: string,
    request: SubRequest,
    receiver: SubRequestReceiver,
    index: number,
    tries: Tries,
  ): boolean {
    const { forwards, selfId } = this.#deps
    // A paused client may still have earlier requests queued in a frame for this node.
    if (nodeId === selfId && !forwards.order.holds(clientOf(request.clientFlags)))
      return this.#runLocally(request, receiver, index, tries)
    forwards.forwardRaw(nodeId, request.raw, this.#itemOf(request, receiver, index, tries))
    return true
  }

  #itemOf(request: SubRequest, receiver: ReplyReceiver, index: number, tries: Tries): ForwardItem {
    const item = this.#deps.forwards.items.take()
    item.receiver = receiver
    item.placeholder = index
    item.slot = request.slot
    item.isWrite = request.isWrite
    item.isFullyLogged = request.isFullyLogged === true
    item.isFill = request.isFill === true
    item.isOneSlot = request.isOneSlot === true
    item.database = request.database
    item.clientFlags = request.clientFlags
    item.tries = tries
    return item
  }

  #runLocally(request: SubRequest, receiver: SubRequestReceiver, index: number, tries: Tries): boolean {
    const { clock, forwards, selfId } = this.#deps
    const head = headOf(request.database, request.isWrite, isFailover(tries, this.#deps.selfId))
    const body = requestBody(head, request.clientFlags, request.raw)
    const forwarded = new Forwarded(this.#host, clock.wallMs(), (response, length) => {
      const reply = response === undefined ? undefined : replyOf(response, length)
      if (reply === undefined) receiver.fillReply(index, request.isWrite ? OUTCOME_UNKNOWN : UNREACHABLE)
      else if (!takeSignal(reply) || !isNotPrimary(reply)) receiver.fillReply(index, reply)
      else forwards.retry(this.#itemOf(request, receiver, index, tries), selfId, rawRequestsOf(body))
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
  deps: SubRequestDeps,
  caller: Caller,
  isWrite: boolean,
  key: Buffer,
  argv: readonly (string | Buffer)[],
  onReply: ReplyCallback,
): void {
  const { roles, sender, writer } = deps
  writer.begin(argv.length)
  for (const arg of argv) {
    if (typeof arg === 'string') writer.text(arg)
    else writer.bytes(arg, 0, arg.length)
  }
  const slot = deps.groups.slotOf(key, 0, key.length)
  const request = { raw: writer.end(), slot, isWrite, isOneSlot: true, isFullyLogged: true, ...caller }
  const send = (tries: Tries): void => {
    const nodeId = roles.primaryId(slot)
    if (nodeId === undefined) onReply(UNREACHABLE)
    else sender.send(nodeId, request, receiver, 0, tries)
  }
  const receiver: SubRequestReceiver = {
    fillReply: (_index, reply) => onReply(reply),
    reroute: (_index, tries) => send(tries),
  }
  send(NO_TRIES)
}

/** Parses an internally generated request. */
export function parseRequest(raw: Buffer): Args {
  const args = tryParseRequest(raw)
  if (args === undefined) throw new Error('a generated request does not parse')
  return args
}

/** Parses the first request in `raw`. Returns undefined if it is malformed. */
export function tryParseRequest(raw: Buffer): Args | undefined {
  const parser = new RequestParser(defaultParserLimits())
  const args = new Args()
  parser.feed(raw)
  return parser.next(args, true) === READY ? args : undefined
}
