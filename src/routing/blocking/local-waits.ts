/**
 * Local waits [Machine]: blocking requests of other nodes' clients that wait here, at the primary of their keys.
 *
 *   wait n  ->  runs, or joins the line of its key   ->  (woken n: being confirmed)  ->  woken n: reply
 *               (woken n: the request as it waits, if the command has rewritten it: XREAD with `$`)
 *   unwait  ->  leaves the line, with a nil reply
 *
 * The notice that a wait is being served leaves before the effects do. If the link ends without it, no other owner knows of
 * anything popped for the client, so its node may wait elsewhere. Waits end with the link of the client's node. If the reply
 * does not reach that node, the element is put back when it is certain that no client has it (undelivered-pops.ts).
 *
 * If the client's node is an owner, it also gets the reply right behind the effects (early-replies.ts). So the death of this
 * node does not leave it with the pop and without the element: a job queue would lose that job.
 */
import type { Args } from '../../../resp/index.ts'
import type { Barrier } from '../../replication/writes/reply-barrier.ts'
import type { PeerIdentity } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import { databaseOf, rawsAt, replyOf, requestBody, withoutClient } from '../forwarding/forward-codec.ts'
import { Forwarded, type ForwardedHost, withSmallBuffers } from '../forwarding/forwarded-requests.ts'
import { NOTHING } from '../forwarding/merge-replies.ts'
import { errorReply, NOT_PRIMARY, OUTCOME_OPEN } from '../forwarding/refusals.ts'
import type { RoutingParts } from '../forwarding/routing-parts.ts'
import { takeSignal } from '../forwarding/signals.ts'
import { WritePermit } from '../forwarding/write-permit.ts'
import type { UndeliveredPops } from './undelivered-pops.ts'

/**
 * Called when a wait is being served, and when it is over; `isOver`: with this reply. Earlier bytes are its rewritten request.
 */
export type Woken = (number: number, isOver: boolean, reply: Buffer) => void

/** In place of a number: all waits that were begun before. */
export const EVERY_WAIT = 0

const DEADLINE_MS = 4000
const RETRY_DELAY_MS = 200
const TRIES_MAX = 20
/** An early reply is sent twice, so a long one is left out. */
const EARLY_BYTES_MAX = 2 ** 20

/** One wait. Like all forwarded requests, it takes the place of a client's connection. */
class ServedWait extends Forwarded {
  /** The client's node has acknowledged the early reply. */
  isDelivered = false
  onServing: () => void = () => {}
  onBlocked: () => void = () => {}

  override block(): void {
    super.block()
    this.onBlocked()
  }

  override barrierFor(wait: number, batch: number): Barrier {
    this.onServing()
    const barrier = super.barrierFor(wait, batch)
    // The client's node may fail to apply the batch, and then waits for the confirmed reply.
    barrier.isAwaited = true
    return barrier
  }
}

export class LocalWaits {
  readonly limits = { perPeerMax: 16_384 }
  readonly counters = { refused: 0 }
  readonly #parts: RoutingParts
  readonly #host: ForwardedHost
  readonly #undelivered: UndeliveredPops
  readonly #byPeer = new Map<string, Map<number, ServedWait>>()
  /** Peers whose waits ended with a link. They may not have noticed that. */
  readonly #unheard = new Set<string>()
  /** The waits that were served in this round. */
  readonly #served: (readonly [ServedWait, number: number])[] = []
  /** For waits of this node's own clients. */
  #woken: Woken = () => {}

  constructor(parts: RoutingParts, undelivered: UndeliveredPops) {
    this.#undelivered = undelivered
    this.#parts = parts
    this.#host = withSmallBuffers(parts.host)
    parts.handlers.bind('wait', (from, { body, correlation, fields }) => {
      const [number, head, clientFlags] = fields as [number, number, number]
      const permit = new WritePermit().set(from.fencing, fields[3] as number, fields[4] as number)
      const isTaken = this.begin(from.peer, number, head, clientFlags, body, permit)
      from.answer(correlation, [isTaken])
    })
    parts.handlers.bind('unwait', (from, { correlation, fields }) => {
      const [first, last] = fields as [number, number]
      this.end(from.peer.id, first, last)
      from.answer(correlation, [])
    })
  }

  get count(): number {
    let count = 0
    for (const waits of this.#byPeer.values()) count += waits.size
    return count
  }

  /** Number of waits of the peer that has most. */
  get countOfBusiest(): number {
    let count = 0
    for (const waits of this.#byPeer.values()) count = Math.max(count, waits.size)
    return count
  }

  /** Sets the listener for waits of this node's own clients. */
  listen(woken: Woken): void {
    this.#woken = woken
  }

  /** False: there is no room. The bytes are used during the call only. */
  begin(
    { birth, id: peerId }: Pick<PeerIdentity, 'birth' | 'id'>,
    number: number,
    head: number,
    clientFlags: number,
    raw: Buffer,
    permit: WritePermit,
  ): boolean {
    const waits = this.#waitsOf(peerId)
    if (waits.size >= this.limits.perPeerMax || waits.has(number)) {
      this.counters.refused++
      return false
    }
    const body = requestBody(head, clientFlags, raw)
    const wait: ServedWait = new ServedWait(this.#host, this.#parts.clock.wallMs(), (bytes, length) => {
      const reply = bytes === undefined ? undefined : replyOf(bytes, length)
      const onClosed = (): void => {
        if (reply === undefined || wait.isDelivered) return
        const caller = { database: databaseOf(head), clientFlags: withoutClient(clientFlags) }
        this.#undelivered.keep(peerId, { birth, caller, request: body.subarray(rawsAt(body)), reply })
      }
      if (!waits.delete(number)) return onClosed()
      // No script waits, so here the text of an error can be trusted.
      if (reply !== undefined) takeSignal(reply)
      this.#sendReply(peerId, number, reply ?? errorReply(NOT_PRIMARY), 0, onClosed)
    })
    wait.onServing = () => {
      this.#served.push([wait, number])
      this.#sendServing(peerId, number)
    }
    wait.onBlocked = () =>
      this.#sendRewritten(peerId, number, this.#parts.node.waiters.rewrittenOf(wait.session), 0)
    wait.permit = permit
    waits.set(number, wait)
    wait.begin(peerId, body).run()
    return true
  }

  /**
   * Ends those of the peer's waits from `first` to `last` that have not been served. If a single wait is unknown here, the
   * peer is told so: the outcome was sent before, or the wait ended with a link.
   */
  end(peerId: string, first: number, last: number): void {
    const { node, parking } = this.#parts
    const waits = this.#waitsOf(peerId)
    if (first === last && !waits.has(first)) return this.#sendReply(peerId, first, errorReply(NOT_PRIMARY), 0)
    const ended = first === last ? [first] : [...waits.keys()]
    for (const number of ended) {
      const wait = waits.get(number)
      if (wait === undefined || wait.hasRun || number < first || number > last) continue
      if (node.clients.dropHeld(wait.session) || parking.dropPostponed(wait.session)) this.#endHeld(wait)
      else if (!node.waiters.unblock(wait.session, false)) parking.expire(wait.session)
    }
  }

  /** CLIENT PAUSE or a postponed script has kept the request from joining the line. */
  #endHeld({ session }: ServedWait): void {
    session.isBlocked = false
    session.connection.unblock()
    session.writer.nilArray()
    session.connection.markDirty()
  }

  /** Called after the effects of this round were sent. */
  flush(): void {
    if (this.#served.length === 0) return
    for (const [wait, number] of this.#served.splice(0)) {
      const { remoteAddress, session, sharedBatch } = wait
      const { bytes, length } = session.writer
      if (sharedBatch === 0 || length > EARLY_BYTES_MAX) continue
      this.#parts.peers.request(
        remoteAddress,
        verbs.woken,
        [number, true, sharedBatch],
        bytes,
        DEADLINE_MS,
        (outcome) => {
          wait.isDelivered = outcome.kind === 'answer'
        },
        0,
        length,
      )
    }
  }

  /** The peer cannot be told any more: its waits end. */
  onLinkDown(peerId: string): void {
    const { node, parking } = this.#parts
    const waits = this.#waitsOf(peerId)
    for (const { session } of waits.values()) {
      node.waiters.forget(session)
      node.clients.dropHeld(session)
      parking.forget(session)
    }
    if (waits.size > 0) this.#unheard.add(peerId)
    waits.clear()
    this.#byPeer.delete(peerId)
  }

  /** The same for an edge node, which may never return, and which knows that its link has ended if it does. */
  forget(peerId: string): void {
    this.onLinkDown(peerId)
    this.#unheard.delete(peerId)
  }

  onLinkUp(peerId: string): void {
    if (!this.#unheard.delete(peerId)) return
    this.#parts.peers.request(peerId, verbs.woken, [EVERY_WAIT, true, 0], NOTHING, DEADLINE_MS, () => {})
  }

  #waitsOf(peerId: string): Map<number, ServedWait> {
    let waits = this.#byPeer.get(peerId)
    if (waits === undefined) {
      waits = new Map()
      this.#byPeer.set(peerId, waits)
    }
    return waits
  }

  /** The client's node needs the rewritten request if it has to send the wait to another primary. */
  #sendRewritten(peerId: string, number: number, request: Args | null, tries: number): void {
    const { clock, peers, selfId } = this.#parts
    if (request === null) return
    if (peerId === selfId) return this.#woken(number, false, request.bytes)
    peers.request(peerId, verbs.woken, [number, false, 0], request.bytes, DEADLINE_MS, (outcome) => {
      if (outcome.kind === 'answer' || outcome.reason === 'closed' || tries === TRIES_MAX) return
      clock.after(RETRY_DELAY_MS, () => this.#sendRewritten(peerId, number, request, tries + 1))
    })
  }

  #sendServing(peerId: string, number: number): void {
    const { peers, selfId } = this.#parts
    if (peerId === selfId) this.#woken(number, false, NOTHING)
    else peers.request(peerId, verbs.woken, [number, false, 0], NOTHING, DEADLINE_MS, () => {})
  }

  /** If the reply itself cannot be delivered, the peer is told at least that the outcome is open. */
  #sendReply(peerId: string, number: number, reply: Buffer, tries: number, onClosed?: () => void): void {
    const { clock, peers, selfId } = this.#parts
    if (peerId === selfId) return this.#woken(number, true, reply)
    peers.request(peerId, verbs.woken, [number, true, 0], reply, DEADLINE_MS, (outcome) => {
      if (outcome.kind === 'answer') return
      if (outcome.reason === 'closed') onClosed?.()
      else if (tries < TRIES_MAX)
        clock.after(RETRY_DELAY_MS, () => this.#sendReply(peerId, number, OUTCOME_OPEN, tries + 1))
    })
  }
}
