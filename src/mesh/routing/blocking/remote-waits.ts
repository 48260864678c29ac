/**
 * The coordinator's side of blocking requests that wait on the primary of their keys.
 *
 * On the primary, a request waits in its key's FIFO queue without a timeout (local-waits.ts). This node enforces the
 * client's timeout. If the link closes or the slots change primary, the request is resent to the current primary for
 * its remaining time. If no node accepts it within WAIT_MS_MAX, the client gets an error.
 *
 *   wait ->  sent ->   wait-result with a reply                                -> the client gets the reply
 *             |  ^---  link closed, keys moved (resent)
 *             '----->  timeout, CLIENT UNBLOCK -> cancel-waits -> wait-result  -> nil, or the reply if it was in flight
 *
 * A closed link does not reveal whether an element was popped: the primary may not have noticed yet, and can commit a
 * pop with the other replica. Such a wait is in doubt, and its client stays blocked, even past its timeout, until one
 * of these happens:
 *
 * - A new link is up: `cancel-waits` fetches the reply.
 * - The primary has been replaced, or has no reply to fetch: the log says whether there was a pop (forwarding/resolver.ts).
 * - WAIT_MS_MAX elapses: the outcome is reported as unknown.
 */

import type { Args } from '../../../../resp/index.ts'
import { readFloat, readInteger } from '../../../redis/commands/arguments.ts'
import { timeoutError } from '../../../redis/commands/blocking.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import { ReplyPlaceholder } from '../../../redis/session/reply-placeholder.ts'
import type { Session } from '../../../redis/session/session.ts'
import { UNBLOCKED_ERROR, type WaitCheck } from '../../../redis/session/waiters.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { ByteReader } from '../../../store/byte-writer.ts'
import { NO_GENERATION } from '../../../transport/link-fencing.ts'
import { EMPTY_BODY, type OutcomeOf } from '../../../transport/link-ports.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { type VerbFields, verbs } from '../../../transport/verbs.ts'
import type { PeerPort } from '../../replication/peer-port.ts'
import type { ReplicaView } from '../../replication/reads/replica-view.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'
import type { LogMark } from '../../replication/writes/logged-receipts.ts'
import type { Fencing } from '../forwarding/fencing.ts'
import { clientFlagsOf, clientOf, headOf, writeLevelOf } from '../forwarding/forward-codec.ts'
import { newMark } from '../forwarding/forward-frame.ts'
import type { Forwards } from '../forwarding/forwards.ts'
import {
  DISCARDED,
  errorReply,
  isOutageReply,
  OUTCOME_UNKNOWN,
  UNCOMMITTED,
  UNREACHABLE,
} from '../forwarding/refusals.ts'
import type { RequestWriter } from '../forwarding/request-writer.ts'
import type { Resolver } from '../forwarding/resolver.ts'
import { isNotPrimary } from '../forwarding/signals.ts'
import { parseRequest } from '../forwarding/sub-request-sender.ts'
import { LOCAL_PERMIT } from '../forwarding/write-permit.ts'
import { EVERY_WAIT, type LocalWaits } from './local-waits.ts'

export interface RemoteWaitsDeps {
  readonly clock: MeshClock
  readonly fencing: Fencing
  readonly forwards: Forwards
  readonly handlers: Verbs
  readonly peers: PeerPort
  readonly replicaView: ReplicaView
  readonly resolver: Resolver
  readonly roles: SlotRoles
  readonly selfId: string
  readonly writer: RequestWriter
  readonly served: LocalWaits
  /** Called before a client gets the result of a request that was blocked at this peer. */
  onWaitResult(peerId: string): void
  soon(run: () => void): void
}

interface Wait {
  readonly session: Session
  readonly placeholder: ReplyPlaceholder
  readonly spec: CommandSpec
  /** The request. The first primary at which it waits may rewrite it. */
  raw: Buffer
  /** A read-only request pops nothing, so its outcome is never unknown. */
  readonly isWrite: boolean
  readonly slots: readonly number[]
  readonly database: number
  readonly clientFlags: number
  /** When the client's timeout expires, or when the reply to a cancellation is due. */
  dueMs: number
  /** The reply to send if nothing was popped. Null unless the wait is being canceled. */
  cancelReply: Buffer | null
  /** The wait's ID on the primary, or 0 if it is not currently registered anywhere. */
  waitId: number
  peerId: string
  /** An element was popped for the client, but the pop is not committed yet. */
  isServed: boolean
  /** The request is a write, and was sent with a fencing token that the primary may accept. */
  mayPop: boolean
  /** State after the link closes: first probing for the primary or its successor, then fetching the outcome or searching the log. */
  doubt: 'none' | 'probing' | 'fetching' | 'resolving'
  /** Any pop for this wait comes after this entry of the log. */
  mark: LogMark
  /** A node has dropped this wait, possibly by crashing while running the request. */
  hasFailedOver: boolean
  /** When the primary accepted the wait, or 0 if it has not. */
  acceptedMs: number
  /** When the current series of retries began, or 0 if the wait was never refused. */
  retryingSinceMs: number
  /** The last node that returned the wait because it is not the primary. */
  formerPrimaryId: string
}

const DEADLINE_MS = 4000
const RETRY_DELAY_MS = 50
const TRIES_MAX = 100
/** A wait fails if no node accepts it within this time. */
const WAIT_MS_MAX = 10_000
/**
 * An accepted wait that lasts this long must be in the key's queue, because parking for a pending slot times out
 * sooner.
 */
const QUEUED_AFTER_MS = 5000
/** Timeout for a cancellation. It is then retried, unless the primary has already popped. */
const CANCEL_TIMEOUT_MS = 5000
/** IDs start at the wall clock time * 1000, so that they differ from those used before a restart. */
const IDS_PER_MS = 1000

export class RemoteWaits {
  readonly limits = { countMax: 65_536 }
  readonly counters = { refused: 0, retries: 0 }
  readonly #deps: RemoteWaitsDeps
  readonly #bySession = new Map<Session, Wait>()
  readonly #byId = new Map<number, Wait>()
  /** By peer: the number of waits in `#byId`. */
  readonly #counts = new Map<string, number>()
  /** By peer: the highest wait ID that it may still hold from a closed link. */
  readonly #lastStaleIds = new Map<string, number>()
  readonly #firstId: number
  #lastId: number
  #nextDueMs = Number.POSITIVE_INFINITY

  constructor(deps: RemoteWaitsDeps) {
    this.#deps = deps
    this.#firstId = Math.floor(deps.clock.wallMs()) * IDS_PER_MS
    this.#lastId = this.#firstId
    deps.served.listen((waitId, isFinal, reply) => this.#onResult(deps.selfId, waitId, isFinal, reply))
    deps.handlers.bind('wait-result', (from, { body, correlation, fields }) => {
      const [waitId, isFinal, index] = fields
      if (index !== 0 && !deps.replicaView.hasApplied(from.peer.id, index))
        return from.fail(correlation, 'the log entry of this early reply was not applied')
      from.reply(correlation, [])
      // The ack must be sent before the client gets the reply. See undelivered-pops.ts.
      if (isFinal && this.#byId.has(waitId)) from.flush()
      this.#onResult(from.peer.id, waitId, isFinal, Buffer.from(body), from.holdsOutput)
    })
    deps.handlers.bind(
      'waits-queued',
      (from, { bytes, correlation, end, fields: [shardId, index], start }) => {
        from.reply(correlation, [])
        for (const ids = new ByteReader(bytes, start, end); !ids.isAtEnd && !ids.isBroken;) {
          const wait = this.#byId.get(ids.f64())
          const shard = wait?.peerId === from.peer.id ? deps.roles.shardAt(wait.slots[0]!) : undefined
          if (shard?.id === shardId) wait!.mark = { shardId, slots: shard.slots, index }
        }
      },
    )
  }

  get count(): number {
    return this.#bySession.size
  }

  hasWaitsAt(peerId: string): boolean {
    return this.#counts.has(peerId)
  }

  get isFull(): boolean {
    return this.count >= this.limits.countMax
  }

  /** `waitMs` is relative to now. Infinity blocks forever. */
  begin(session: Session, spec: CommandSpec, args: Args, slots: readonly number[], waitMs: number): void {
    const { clock, writer } = this.#deps
    const placeholder = new ReplyPlaceholder(session)
    placeholder.hold()
    const wait: Wait = {
      session,
      placeholder,
      spec,
      raw: withoutTimeout(writer, spec, args),
      isWrite: spec.mayWrite(args),
      slots: [...slots],
      database: session.database,
      clientFlags: clientFlagsOf(session),
      dueMs: clock.monotonicMs() + waitMs,
      cancelReply: null,
      waitId: 0,
      peerId: '',
      isServed: false,
      mayPop: false,
      doubt: 'none',
      mark: newMark(),
      hasFailedOver: false,
      acceptedMs: 0,
      retryingSinceMs: 0,
      formerPrimaryId: '',
    }
    this.#bySession.set(session, wait)
    this.#scheduleCheck(wait.dueMs)
    this.#request(wait)
  }

  /** Implements CLIENT UNBLOCK. Returns false if the session is not blocked or its wait is already being canceled. */
  unblock(session: Session, withError: boolean): boolean {
    const wait = this.#bySession.get(session)
    if (wait === undefined || wait.cancelReply !== null) return false
    this.#cancel(wait, withError ? errorReply(UNBLOCKED_ERROR) : nilFor(session.protocol))
    return true
  }

  /** Cancels the session's wait if `check` returns an error. An element that was already popped is still delivered. */
  recheck(session: Session, check: WaitCheck): void {
    const wait = this.#bySession.get(session)
    if (wait === undefined || wait.cancelReply !== null) return
    const error = check(wait.spec, parseRequest(wait.raw))
    if (error !== undefined) this.#cancel(wait, errorReply(error))
  }

  /** The client has disconnected. */
  forget(session: Session): void {
    const wait = this.#bySession.get(session)
    if (wait === undefined) return
    this.#bySession.delete(session)
    const { waitId, peerId } = wait
    this.#unregister(wait)
    if (waitId !== 0) this.#sendCancel(peerId, waitId)
  }

  onTick(nowMs: number): void {
    if (nowMs < this.#nextDueMs) return
    this.#nextDueMs = Number.POSITIVE_INFINITY
    for (const wait of [...this.#bySession.values()]) {
      if (wait.dueMs > nowMs) this.#scheduleCheck(wait.dueMs)
      else if (wait.cancelReply === null) this.#cancel(wait, nilFor(wait.session.protocol))
      else if (wait.isServed || !wait.isWrite) this.#onUnknownOutcome(wait)
      // The primary may still pop for this client, so no outcome can be reported yet. If the primary is dead, its link
      // will close.
      else this.#cancel(wait, wait.cancelReply)
    }
  }

  onLinkDown(peerId: string): void {
    this.#lastStaleIds.set(peerId, this.#lastId)
    for (const wait of [...this.#byId.values()]) if (wait.peerId === peerId) this.#onLinkLost(wait)
  }

  /** Cancels waits that the peer still holds from closed links or from before this node restarted. */
  onLinkUp(peerId: string): void {
    const last = this.#lastStaleIds.get(peerId) ?? this.#firstId
    const cancel = (range: VerbFields<'cancel-waits'>): void =>
      this.#deps.peers.request(peerId, verbs.cancelWaits, range, EMPTY_BODY, DEADLINE_MS, () => {})
    cancel([0, last])
    // If the wall clock was set back, the previous process used higher IDs.
    if (!this.#lastStaleIds.delete(peerId)) cancel([this.#lastId + 1, Number.MAX_SAFE_INTEGER])
  }

  #request(wait: Wait): void {
    const { peers, roles, selfId, served } = this.#deps
    const [first] = wait.slots
    const peerId = roles.primaryId(first!)
    if (peerId === undefined) return this.#retryLater(wait)
    const { clientFlags, raw } = wait
    const head = headOf(wait.database, wait.isWrite, wait.hasFailedOver)
    const waitId = ++this.#lastId
    wait.waitId = waitId
    wait.peerId = peerId
    wait.isServed = false
    wait.doubt = 'none'
    this.#deps.resolver.markCommit(wait.mark, first!)
    this.#byId.set(waitId, wait)
    this.#addToCount(peerId, 1)
    if (peerId !== selfId) {
      const { deadlineMs, generation } = this.#deps.fencing.issue(peerId)
      const fields = [waitId, head, clientFlags, generation, deadlineMs] as const
      wait.mayPop = wait.isWrite && generation !== NO_GENERATION
      const done = (outcome: OutcomeOf<'wait'>): void => {
        if (this.#byId.get(waitId) !== wait) return
        if (outcome.kind === 'reply') this.#onRegistered(wait, outcome.fields[0])
        // The wait may still start on the primary. Cancel it and let the primary report the outcome.
        else if (outcome.reason === 'deadline') this.#sendCancel(peerId, waitId)
        else if (outcome.reason === 'closed') this.#onLinkLost(wait)
        else this.#onRefused(wait)
      }
      peers.request(peerId, verbs.wait, fields, raw, DEADLINE_MS, done)
    } else {
      wait.acceptedMs = this.#deps.clock.monotonicMs()
      if (!served.begin({ id: selfId, generation: 0 }, waitId, head, clientFlags, raw, LOCAL_PERMIT))
        this.#onRefused(wait)
    }
  }

  #onRegistered(wait: Wait, isAccepted: boolean): void {
    if (isAccepted) wait.acceptedMs = this.#deps.clock.monotonicMs()
    else this.#onRefused(wait)
  }

  #onLinkLost(wait: Wait): void {
    if (!wait.mayPop) return this.#onRefused(wait)
    if (wait.doubt === 'probing' || wait.doubt === 'resolving') return
    wait.doubt = 'probing'
    const { clock, fencing } = this.#deps
    const { waitId, peerId, slots } = wait
    fencing.whenReachedOrReplaced(peerId, clock.monotonicMs() + WAIT_MS_MAX, slots, (reason) => {
      if (this.#byId.get(waitId) !== wait || wait.doubt === 'resolving') return
      if (reason === 'byTerm') return this.#resolve(wait)
      if (reason === 'byDeadline') return this.#onUnknownOutcome(wait)
      wait.doubt = 'fetching'
      this.#sendCancel(peerId, waitId)
    })
  }

  /** The wait's node must be unable to serve it any more. */
  #resolve(wait: Wait): void {
    const { resolver } = this.#deps
    if (wait.doubt === 'resolving') return
    wait.doubt = 'resolving'
    const { waitId } = wait
    resolver.resolveWait({ ...wait.mark }, WAIT_MS_MAX, (resolution) => {
      if (this.#byId.get(waitId) !== wait) return
      const receipt = resolution?.receiptOfWait(waitId)
      if (resolution !== undefined && receipt === undefined) {
        resolver.counters.resent++
        wait.isServed = false
        // A primary has replied, so an earlier outage is over.
        wait.retryingSinceMs = 0
        this.#onRefused(wait)
      } else if (receipt?.reply === undefined || writeLevelOf(wait.clientFlags) === 'all') {
        resolver.counters.unknown++
        this.#onUnknownOutcome(wait)
      } else {
        resolver.counters.delivered++
        this.#unregister(wait)
        this.#reply(wait, Buffer.from(receipt.reply))
      }
    })
  }

  /** Handles a wait that the primary did not accept or no longer holds. */
  #onRefused(wait: Wait): void {
    this.#unregister(wait)
    wait.hasFailedOver = true
    if (wait.isServed) this.#onUnknownOutcome(wait)
    else if (wait.cancelReply !== null) this.#reply(wait, wait.cancelReply)
    else this.#retryLater(wait)
  }

  #retryLater(wait: Wait): void {
    const { clock } = this.#deps
    const nowMs = clock.monotonicMs()
    const wasQueued = wait.acceptedMs !== 0 && nowMs - wait.acceptedMs >= QUEUED_AFTER_MS
    if (wasQueued || wait.retryingSinceMs === 0) wait.retryingSinceMs = nowMs
    wait.acceptedMs = 0
    if (nowMs - wait.retryingSinceMs >= WAIT_MS_MAX) return this.#reply(wait, UNREACHABLE)
    this.counters.retries++
    clock.after(RETRY_DELAY_MS, () => {
      if (this.#bySession.get(wait.session) === wait && wait.waitId === 0) this.#request(wait)
    })
  }

  #onResult(peerId: string, waitId: number, isFinal: boolean, reply: Buffer, isAckHeld = false): void {
    if (waitId === EVERY_WAIT) return this.#onForgotten(peerId)
    const wait = this.#byId.get(waitId)
    if (wait === undefined || wait.peerId !== peerId) return
    if (!isFinal) {
      if (reply.length > 0) wait.raw = reply
      else wait.isServed = wait.isWrite
      return
    }
    if (wait.doubt !== 'none' && (hasNoResult(reply) || UNCOMMITTED.equals(reply))) return this.#resolve(wait)
    this.#unregister(wait)
    // Each failover starts a new series of retries, or a few in a row would add up to WAIT_MS_MAX.
    if (isNotPrimary(reply) && peerId !== wait.formerPrimaryId) {
      wait.formerPrimaryId = peerId
      wait.retryingSinceMs = 0
    }
    if (!hasNoResult(reply)) {
      if (!isOutageReply(reply)) this.#deps.onWaitResult(peerId)
      this.#reply(wait, reply, isAckHeld)
    } else if (wait.doubt !== 'none') this.#onRefused(wait)
    else if (wait.cancelReply !== null) this.#reply(wait, wait.cancelReply)
    else this.#retryLater(wait)
  }

  /** The peer has lost a link, possibly unnoticed by this node. Requests the outcome of each wait on that peer. */
  #onForgotten(peerId: string): void {
    for (const wait of [...this.#byId.values()]) {
      if (wait.peerId !== peerId) continue
      if (wait.mayPop && wait.doubt === 'none') wait.doubt = 'fetching'
      this.#sendCancel(peerId, wait.waitId)
    }
  }

  /** Cancels the wait. The client gets `cancelReply` once it is certain that nothing was popped for it. */
  #cancel(wait: Wait, cancelReply: Buffer): void {
    if (wait.waitId === 0) return this.#reply(wait, cancelReply)
    wait.cancelReply = cancelReply
    wait.dueMs = this.#deps.clock.monotonicMs() + CANCEL_TIMEOUT_MS
    this.#scheduleCheck(wait.dueMs)
    this.#sendCancel(wait.peerId, wait.waitId)
  }

  /** Asks the primary to cancel the wait. The outcome arrives as a normal `wait-result` message. */
  #sendCancel(peerId: string, waitId: number, tries = 0): void {
    const { clock, peers, selfId, served } = this.#deps
    if (peerId === selfId) return served.end(selfId, waitId, waitId)
    peers.request(peerId, verbs.cancelWaits, [waitId, waitId], EMPTY_BODY, DEADLINE_MS, (outcome) => {
      const reason = outcome.kind === 'failed' ? outcome.reason : ''
      const wait = this.#byId.get(waitId)
      if (reason === 'overload' && tries < TRIES_MAX) {
        clock.after(RETRY_DELAY_MS, () => this.#sendCancel(peerId, waitId, tries + 1))
      } else if (wait !== undefined && reason === 'closed') this.#onLinkLost(wait)
      else if (wait !== undefined && reason !== '' && (wait.isServed || !wait.isWrite))
        this.#onUnknownOutcome(wait)
    })
  }

  #onUnknownOutcome(wait: Wait): void {
    if (!wait.isWrite) return this.#onRefused(wait)
    this.#unregister(wait)
    this.#bySession.delete(wait.session)
    this.#deps.forwards.reportUnknownOutcome(clientOf(wait.clientFlags), () =>
      wait.placeholder.fill(OUTCOME_UNKNOWN),
    )
  }

  /** Unregisters the wait, so that later messages about it are ignored. */
  #unregister(wait: Wait): void {
    if (this.#byId.delete(wait.waitId)) this.#addToCount(wait.peerId, -1)
    wait.waitId = 0
    wait.peerId = ''
  }

  #addToCount(peerId: string, change: number): void {
    const count = (this.#counts.get(peerId) ?? 0) + change
    if (count === 0) this.#counts.delete(peerId)
    else this.#counts.set(peerId, count)
  }

  #reply(wait: Wait, reply: Buffer, isAckHeld = false): void {
    if (this.#bySession.get(wait.session) !== wait) return
    this.#bySession.delete(wait.session)
    if (isAckHeld) this.#deps.soon(() => wait.placeholder.fill(reply))
    else wait.placeholder.fill(reply)
  }

  #scheduleCheck(dueMs: number): void {
    if (dueMs < this.#nextDueMs) this.#nextDueMs = dueMs
  }
}

// A blocking request is forwarded without its timeout, because the coordinator enforces it and the request may move
// between nodes.

const NIL_2 = Buffer.from('*-1\r\n', 'latin1')
const NIL_3 = Buffer.from('_\r\n', 'latin1')
/** Errors meaning that no node ran the request, so it can be resent. */
const NOT_RUN = [Buffer.from('-NOTPRIMARY ', 'latin1'), Buffer.from('-CLUSTERDOWN ', 'latin1')]

/**
 * Returns the client's timeout, Infinity for none, or undefined if it is invalid (the command itself then reports the
 * error).
 */
export function readWaitMs(spec: CommandSpec, args: Args, nowMs: number): number | undefined {
  const at = timeoutAt(spec, args)
  if (spec.findTimeoutMs !== undefined)
    return readInteger(args.bytes, args.starts[at]!, args.ends[at]!) || Number.POSITIVE_INFINITY
  const waitMs = Math.ceil(readFloat(args.bytes, args.starts[at]!, args.ends[at]!) * 1000)
  if (timeoutError(waitMs, nowMs) !== undefined) return undefined
  return waitMs === 0 ? Number.POSITIVE_INFINITY : waitMs
}

/** Re-encodes the request with a timeout of 0. */
function withoutTimeout(writer: RequestWriter, spec: CommandSpec, args: Args): Buffer {
  const at = timeoutAt(spec, args)
  writer.begin(args.count)
  for (let i = 0; i < args.count; i++) {
    if (i === at) writer.text('0')
    else writer.bytes(args.bytes, args.starts[i]!, args.ends[i]!)
  }
  return writer.end()
}

/** The reply to a client whose timeout has expired. */
function nilFor(protocol: 2 | 3): Buffer {
  return protocol === 3 ? NIL_3 : NIL_2
}

/** Whether the reply carries no result, because the wait was canceled, never started, or was rolled back. */
function hasNoResult(reply: Buffer): boolean {
  if (reply.equals(NIL_2) || reply.equals(NIL_3) || reply.equals(DISCARDED)) return true
  return NOT_RUN.some((start) => reply.subarray(0, start.length).equals(start))
}

function timeoutAt(spec: CommandSpec, args: Args): number {
  if (spec.findTimeoutMs !== undefined) return spec.findTimeoutMs(args)
  return spec.timeout > 0 ? spec.timeout : args.count + spec.timeout
}
