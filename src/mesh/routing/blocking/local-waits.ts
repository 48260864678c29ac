/**
 * The primary's side of blocking requests forwarded by other nodes.
 *
 *   wait n  ->  runs, or joins its key's wait queue  ->  (wait-result n: committing)  ->  wait-result n: reply
 *               (wait-result n: the rewritten request, if the command rewrote it, as XREAD does with `$`)
 *   cancel-waits  ->  leaves the queue with a nil reply
 *
 * The notice that a wait is being served is sent before the pop is replicated. If this process dies without sending it,
 * no other owner has the pop, so the coordinator can safely retry elsewhere. Unserved waits end when their link closes.
 * A reply is retained until acknowledged, so that `cancel-waits` on a later link can fetch it again
 * (undelivered-pops.ts).
 *
 * If the coordinator is an owner, it also gets the reply directly after the replicated pop (early-replies.ts).
 * Otherwise a crash of this node could leave it with the pop applied but the element undelivered, and a job queue would
 * lose that job.
 *
 * A pop is logged with a receipt, from which any later primary can tell its outcome (forwarding/resolver.ts).
 *
 * While too many replies are unacknowledged, waits neither start nor wake (wait-replies.ts).
 */

import type { Args } from '../../../../resp/index.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import { NOTHING } from '../../../redis/session/reply-placeholder.ts'
import type { Session } from '../../../redis/session/session.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { ByteWriter } from '../../../store/byte-writer.ts'
import { EMPTY_BODY, type FailReason, type PeerIdentity } from '../../../transport/link-ports.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { verbs } from '../../../transport/verbs.ts'
import type { PeerPort } from '../../replication/peer-port.ts'
import type { LoggedReceipts, LogMark } from '../../replication/writes/logged-receipts.ts'
import { IS_BLOCKED, type ReceiptWriter, requestOfWait } from '../../replication/writes/receipts.ts'
import type { Barrier } from '../../replication/writes/reply-barrier.ts'
import {
  databaseOf,
  isRead,
  rawRequestsOf,
  replyOf,
  requestBody,
  withoutClient,
} from '../forwarding/forward-codec.ts'
import { Forwarded, type ForwardedHost, withSmallBuffers } from '../forwarding/forwarded-requests.ts'
import type { Parking } from '../forwarding/parking.ts'
import { errorReply, NOT_PRIMARY, OUTCOME_UNKNOWN } from '../forwarding/refusals.ts'
import { takeSignal } from '../forwarding/signals.ts'
import { WritePermit } from '../forwarding/write-permit.ts'
import type { UndeliveredPops } from './undelivered-pops.ts'
import { type PacedWait, WaitReplies } from './wait-replies.ts'

export interface LocalWaitsDeps {
  readonly clock: MeshClock
  readonly handlers: Verbs
  /** Runs sub-requests here as if another node had forwarded them. */
  readonly host: ForwardedHost
  readonly node: NodeState
  readonly parking: Parking
  readonly peers: PeerPort
  readonly receipts: LoggedReceipts
  readonly selfId: string
  /** The relay next to the peer, if the link to it was relayed and is down. */
  formerRelayTo(peerId: string): string | undefined
  /** Runs a request that had to wait, with the hooks that normally surround a connection's batch of requests. */
  run(session: Session, args: Args): void
  soon(run: () => void): void
  wake(): void
}

/**
 * Reports progress of a wait. If `isFinal`, `reply` is the final reply. Otherwise it is the rewritten request, or empty
 * when the wait is being served.
 */
export type WakeListener = (waitId: number, isFinal: boolean, reply: Buffer) => void

/** Special wait ID that stands for all earlier waits. */
export const EVERY_WAIT = 0

const DEADLINE_MS = 4000
const RETRY_DELAY_MS = 200
const TRIES_MAX = 20
/** How often a reply is sent again because the link was overloaded. It may hold a popped element. */
const OVERLOADED_TRIES_MAX = 100
/** An early reply is a duplicate of the final one, so it is skipped if large. */
const EARLY_BYTES_MAX = 2 ** 20
/** How often coordinators are told which waits are still queued, if the log grows slowly. It keeps an entry for ten seconds. */
const REPORT_INTERVAL_MS = 1000

/** A single wait. Like all forwarded requests, it stands in for a client connection. */
class ServedWait extends Forwarded implements PacedWait {
  waitId = 0
  isRead = false
  replyBytes = 0
  /** False while the request is postponed before its first run. */
  hasStarted = false
  /** The coordinator has acknowledged the early reply or a resent one. */
  isDelivered = false
  /** The final reply, once it has been sent. */
  reply: Buffer | undefined
  onServing: () => void = () => {}
  onBlocked: () => void = () => {}
  tryPostponeWake: () => boolean = () => false
  resume: () => void = () => {}

  get peerId(): string {
    return this.remoteAddress
  }

  override block(): void {
    super.block()
    this.onBlocked()
  }

  /** A request that has written and then blocked, as XREADGROUP does for a new consumer, has no reply yet. */
  override addReceipt(receipts: ReceiptWriter, start: number): void {
    const { bytes, length } = this.session.writer
    if (this.origin.coordinatorId !== '' && length > start)
      receipts.add(
        this.origin,
        requestOfWait(this.waitId),
        IS_BLOCKED + this.session.clientNumber,
        bytes,
        start,
        length,
      )
  }

  override barrierFor(wait: number, mayReplyEarly: boolean): Barrier {
    this.onServing()
    return super.barrierFor(wait, mayReplyEarly)
  }
}

export class LocalWaits {
  readonly limits = { perPeerMax: 16_384 }
  readonly counters = { refused: 0 }
  readonly replies: WaitReplies
  readonly #deps: LocalWaitsDeps
  readonly #host: ForwardedHost
  readonly #undelivered: UndeliveredPops
  readonly #byPeer = new Map<string, Map<number, ServedWait>>()
  /** Peers whose waits ended when a link closed, which they may not have noticed. */
  readonly #peersToNotify = new Set<string>()
  /** The waits served in this event loop iteration. */
  readonly #served: (readonly [ServedWait, waitId: number])[] = []
  /** Listener for the waits of local clients. */
  #localListener: WakeListener = () => {}
  /** The last report of the queued waits, and whether it was lost or a wait has begun since. */
  #report = { marks: [] as LogMark[], atMs: 0, isIncomplete: false }

  constructor(deps: LocalWaitsDeps, undelivered: UndeliveredPops) {
    this.#undelivered = undelivered
    this.#deps = deps
    this.replies = new WaitReplies((run) => deps.soon(run))
    this.#host = withSmallBuffers(deps.host)
    deps.handlers.bind('wait', (from, { body, correlation, fields }) => {
      const [waitId, head, clientFlags, permitGeneration, permitDeadlineMs] = fields
      const permit = new WritePermit().set(from.fencing, permitGeneration, permitDeadlineMs)
      const isAccepted = this.begin(from.peer, waitId, head, clientFlags, body, permit)
      from.reply(correlation, [isAccepted])
    })
    deps.handlers.bind('cancel-waits', (from, { correlation, fields }) => {
      const [first, last] = fields
      this.end(from.peer.id, first, last)
      from.reply(correlation, [])
    })
  }

  hasWaitsOf(peerId: string): boolean {
    return (this.#byPeer.get(peerId)?.size ?? 0) > 0
  }

  get count(): number {
    let count = 0
    for (const waits of this.#byPeer.values()) count += waits.size
    return count
  }

  /** The largest number of waits from any one peer. */
  get countOfBusiest(): number {
    let count = 0
    for (const waits of this.#byPeer.values()) count = Math.max(count, waits.size)
    return count
  }

  /** Sets the listener for waits of this node's own clients. */
  listen(listener: WakeListener): void {
    this.#localListener = listener
  }

  /**
   * Returns false if the peer is at its limit or the ID is in use. Does not retain `raw`. `permit` holds the deadline
   * and fencing token under which the write may start.
   */
  begin(
    { generation, id: peerId }: Pick<PeerIdentity, 'generation' | 'id'>,
    waitId: number,
    head: number,
    clientFlags: number,
    raw: Buffer,
    permit: WritePermit,
  ): boolean {
    const waits = this.#waitsOf(peerId)
    if (waits.size >= this.limits.perPeerMax || waits.has(waitId)) {
      this.counters.refused++
      return false
    }
    const body = requestBody(head, clientFlags, raw)
    const wait: ServedWait = new ServedWait(this.#host, this.#deps.clock.wallMs(), (bytes, length) => {
      const reply = (bytes && replyOf(bytes, length)) ?? errorReply(NOT_PRIMARY)
      // Scripts never block, so the error text cannot come from one and can be trusted.
      takeSignal(reply)
      wait.reply = reply
      this.replies.onReply(wait, reply.length)
      this.#sendReply(peerId, waitId, reply, (failure) => {
        this.#remove(peerId, waitId)
        if (failure !== 'closed' || wait.isDelivered || isRead(head)) return
        const caller = { database: databaseOf(head), clientFlags: withoutClient(clientFlags) }
        this.#undelivered.keep(peerId, {
          generation,
          waitId,
          caller,
          request: rawRequestsOf(body),
          reply,
        })
      })
    })
    wait.onServing = () => {
      // The reply occupies memory while it waits for the commit.
      this.replies.onReply(wait, wait.session.writer.length)
      this.#served.push([wait, waitId])
      this.#deps.wake()
      this.#sendServing(peerId, waitId)
    }
    wait.onBlocked = () =>
      this.#sendRewritten(peerId, waitId, this.#deps.node.waiters.rewrittenOf(wait.session), 0)
    wait.tryPostponeWake = () => this.replies.tryPostpone(wait)
    wait.resume = () => this.#resume(wait)
    wait.waitId = waitId
    if (peerId !== this.#deps.selfId) {
      wait.origin.coordinatorId = peerId
      wait.origin.generation = generation
    }
    this.#report.isIncomplete = true
    wait.isRead = isRead(head)
    wait.permit = permit
    waits.set(waitId, wait)
    if (!this.replies.tryPostpone(wait.begin(peerId, body))) this.#start(wait)
    return true
  }

  #start(wait: ServedWait): void {
    wait.hasStarted = true
    wait.run()
  }

  /** A woken request is routed again, because its slot may have moved or writes may have been paused since. */
  #resume(wait: ServedWait): void {
    const { node, run, wake } = this.#deps
    wake()
    if (!wait.hasStarted) return this.#start(wait)
    const args = node.waiters.take(wait.session)
    if (args === undefined) return
    wait.unblock()
    run(wait.session, args)
    wait.markDirty()
  }

  /**
   * Cancels the peer's unserved waits with IDs from `first` to `last`. A request for a single wait always gets an
   * outcome: the unacknowledged reply is resent, or the wait is reported as unknown to this node.
   */
  end(peerId: string, first: number, last: number): void {
    const { node, parking } = this.#deps
    if (first === last && this.#repeatOutcome(peerId, first)) return
    const waits = this.#byPeer.get(peerId)
    if (waits === undefined) return
    const ended = first === last ? [first] : [...waits.keys()]
    for (const waitId of ended) {
      const wait = waits.get(waitId)
      if (wait === undefined || wait.hasRun || waitId < first || waitId > last) continue
      if (!wait.hasStarted) wait.destroy()
      else if (node.clients.dropHeld(wait.session) || parking.dropPostponed(wait.session)) this.#endHeld(wait)
      else if (!node.waiters.unblock(wait.session, false)) parking.expire(wait.session)
    }
  }

  /** Returns false if the wait has no outcome yet. */
  #repeatOutcome(peerId: string, waitId: number): boolean {
    const wait = this.#byPeer.get(peerId)?.get(waitId)
    if (wait === undefined) {
      this.#sendReply(peerId, waitId, this.#undelivered.redeliver(peerId, waitId) ?? errorReply(NOT_PRIMARY))
      return true
    }
    if (wait.reply === undefined) return false
    this.#sendReply(peerId, waitId, wait.reply, (failure) => {
      wait.isDelivered ||= failure === undefined
    })
    return true
  }

  /** Cancels a request that CLIENT PAUSE or a postponed script kept from joining the wait queue. */
  #endHeld({ session }: ServedWait): void {
    session.isBlocked = false
    session.connection.unblock()
    session.writer.nilArray()
    session.connection.markDirty()
  }

  /** Rule 7 of forwarding/resolver.ts. */
  onTick(nowMs: number): void {
    const { receipts } = this.#deps
    const last = this.#report
    if (this.#byPeer.size === 0) return
    const isOutdated = last.marks.some(({ index, shardId }) => receipts.isOutdated(shardId, index))
    if (nowMs < last.atMs + REPORT_INTERVAL_MS && !isOutdated) return
    this.#report = { marks: receipts.ownMarks, atMs: nowMs, isIncomplete: false }
    const isReported = ({ index, shardId }: LogMark): boolean =>
      !last.isIncomplete && last.marks.some((other) => other.shardId === shardId && other.index === index)
    for (const mark of this.#report.marks) if (!isReported(mark)) this.#reportQueued(mark)
  }

  /** The coordinators know which of their waits are in this shard. */
  #reportQueued({ index, shardId }: LogMark): void {
    const { peers, selfId, wake } = this.#deps
    for (const [peerId, waits] of this.#byPeer) {
      const ids = new ByteWriter()
      for (const [waitId, { hasRun, isRead }] of waits) if (!hasRun && !isRead) ids.f64(waitId)
      if (ids.length === 0 || peerId === selfId) continue
      peers.request(peerId, verbs.waitsQueued, [shardId, index], ids.copy(), DEADLINE_MS, (outcome) => {
        this.#report.isIncomplete ||= outcome.kind === 'failed'
      })
      wake()
    }
  }

  /**
   * Sends early replies. Called after this event loop iteration's writes have been sent to the replicas. Their acks stay urgent,
   * because a coordinator that fails to apply the entry waits for the committed reply.
   */
  flush(): void {
    if (this.#served.length === 0) return
    for (const [wait, waitId] of this.#served.splice(0)) {
      const { remoteAddress, session, sharedIndex } = wait
      const { bytes, length } = session.writer
      if (sharedIndex === 0 || length > EARLY_BYTES_MAX) continue
      this.#deps.peers.request(
        remoteAddress,
        verbs.waitResult,
        [waitId, true, sharedIndex],
        bytes,
        DEADLINE_MS,
        (outcome) => {
          wait.isDelivered ||= outcome.kind === 'reply'
        },
        0,
        length,
      )
    }
  }

  /** Cancels the peer's unserved waits, since it can no longer be notified. */
  onLinkDown(peerId: string): void {
    const { node, parking } = this.#deps
    const waits = this.#byPeer.get(peerId)
    if (waits === undefined) return
    this.#peersToNotify.add(peerId)
    for (const [waitId, { hasRun, session }] of waits) {
      if (hasRun) continue
      this.#remove(peerId, waitId)
      node.waiters.forget(session)
      node.clients.dropHeld(session)
      parking.forget(session)
    }
  }

  /** Like `onLinkDown`, for an edge node. It may never return, and needs no notice of the closed link if it does. */
  forget(peerId: string): void {
    this.onLinkDown(peerId)
    this.#peersToNotify.delete(peerId)
  }

  onLinkUp(peerId: string): void {
    if (!this.#peersToNotify.delete(peerId)) return
    this.#deps.peers.request(
      peerId,
      verbs.waitResult,
      [EVERY_WAIT, true, 0],
      EMPTY_BODY,
      DEADLINE_MS,
      () => {},
    )
  }

  #waitsOf(peerId: string): Map<number, ServedWait> {
    let waits = this.#byPeer.get(peerId)
    if (waits === undefined) {
      waits = new Map()
      this.#byPeer.set(peerId, waits)
    }
    return waits
  }

  #remove(peerId: string, waitId: number): void {
    const waits = this.#byPeer.get(peerId)
    const wait = waits?.get(waitId)
    if (wait !== undefined) this.replies.forget(wait)
    waits?.delete(waitId)
    if (waits?.size === 0) this.#byPeer.delete(peerId)
  }

  /** The coordinator needs the rewritten request in case it has to resend the wait to another primary. */
  #sendRewritten(peerId: string, waitId: number, request: Args | null, tries: number): void {
    const { clock, peers, selfId } = this.#deps
    if (request === null) return
    if (peerId === selfId) return this.#localListener(waitId, false, request.bytes)
    peers.request(peerId, verbs.waitResult, [waitId, false, 0], request.bytes, DEADLINE_MS, (outcome) => {
      if (outcome.kind === 'reply' || outcome.reason === 'closed' || tries === TRIES_MAX) return
      clock.after(RETRY_DELAY_MS, () => this.#sendRewritten(peerId, waitId, request, tries + 1))
    })
  }

  #sendServing(peerId: string, waitId: number): void {
    const { peers, selfId } = this.#deps
    if (peerId === selfId) this.#localListener(waitId, false, NOTHING)
    else peers.request(peerId, verbs.waitResult, [waitId, false, 0], EMPTY_BODY, DEADLINE_MS, () => {})
  }

  /** If the reply cannot be delivered but the link stays open, falls back to reporting an unknown outcome. */
  #sendReply(
    peerId: string,
    waitId: number,
    reply: Buffer,
    done: (failure?: FailReason) => void = () => {},
    tries = 0,
    overloadedTries = 0,
  ): void {
    const { clock, peers, selfId } = this.#deps
    if (peerId === selfId) {
      done()
      return this.#localListener(waitId, true, reply)
    }
    // The reply would be queued behind a dial on the broken direct path, and could reach a restarted process.
    if (this.#deps.formerRelayTo(peerId) !== undefined) return done('closed')
    peers.request(peerId, verbs.waitResult, [waitId, true, 0], reply, DEADLINE_MS, (outcome) => {
      if (outcome.kind === 'reply') done()
      else if (outcome.reason === 'overload' && overloadedTries < OVERLOADED_TRIES_MAX)
        clock.after(RETRY_DELAY_MS, () =>
          this.#sendReply(peerId, waitId, reply, done, tries, overloadedTries + 1),
        )
      else if (outcome.reason === 'closed' || tries === TRIES_MAX) done(outcome.reason)
      else
        clock.after(RETRY_DELAY_MS, () =>
          this.#sendReply(peerId, waitId, OUTCOME_UNKNOWN, done, tries + 1, overloadedTries),
        )
    })
  }
}
