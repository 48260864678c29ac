/**
 * Finds out what became of forwarded requests whose replies were lost with a link or a primary.
 *
 * PROBLEM. The coordinator cannot tell whether such a write has run. Sending it again could run it twice, and reporting an
 * unknown outcome closes the client's connection, which some applications do not survive.
 *
 * RULES.
 *   1. The primary logs a receipt with each forwarded write (receipts.ts).
 *   2. The coordinator notes a commit index of each shard when it sends a frame. Any entry for that frame comes after it, in every history.
 *   3. After the frame has been fenced (fencing.ts), the coordinator asks the current primary for its receipts after that index.
 *   4. The primary replies once it has confirmed its term and committed its log. A write without a receipt then never takes effect,
 *      because one that is parked or held checks its permit again before it runs.
 *   5. If the log has been trimmed past the index, the search hits a limit (receipt-searches.ts), or no primary replies in
 *      time, the outcome stays unknown.
 *   6. A write without a receipt is sent again, unless it may have had effects outside the log. It may be what has killed the
 *      primary, so it is not sent to a third one.
 *   7. The same holds for a blocking pop (blocking/remote-waits.ts). It may wait for longer than the log reaches back, so the
 *      primary regularly tells the coordinator a later index at which it was still waiting.
 *   8. Each shard is resolved by itself. Requests to different shards have no order, like those to different primaries.
 *   9. If the outcome stays unknown, the reads of a client with writes in flight are refused. Sent again, they could see a
 *      later write.
 *  10. A plain PUBLISH is not in the log, so its outcome is unknown unless it has a receipt. The receipt is added to the next entry.
 *      Without it, the connection would be closed before the replies to later writes are sent, and the client would repeat those.
 *
 * EXAMPLE. C forwards INCR a and INCR b in frames 7 and 8. A replicates the first to B, and is killed. B is elected, and has a
 * receipt for frame 7 only. C delivers the reply in it, and sends INCR b to B. Neither client notices the failover.
 */

import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { PRIMARY_WAIT_MS } from '../../../runtime/scheduling/timings.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import { EMPTY_BODY, type PeerIdentity } from '../../../transport/link-ports.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { type VerbFields, verbs } from '../../../transport/verbs.ts'
import type { GrantedLeases } from '../../replication/leases/granted-leases.ts'
import type { ReadRounds } from '../../replication/reads/read-rounds.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'
import type { LoggedReceipts, LogMark } from '../../replication/writes/logged-receipts.ts'
import {
  IS_BLOCKED,
  type Receipt,
  readReceipts,
  requestOfWait,
  UNKNOWN_FRAME,
} from '../../replication/writes/receipts.ts'
import type { Frame } from './forward-frame.ts'
import { ReceiptSearches, SEARCH_TIMEOUT_MS } from './receipt-searches.ts'

export interface ResolverDeps {
  readonly clock: MeshClock
  readonly handlers: Verbs
  readonly roles: SlotRoles
  readonly selfId: string
  readonly pool: Pick<Pool, 'context' | 'isUp' | 'request'>
  readonly readRounds: Pick<ReadRounds, 'confirm'>
  readonly grantedLeases: Pick<GrantedLeases, 'isHolding' | 'whenVisible'>
  readonly receipts: LoggedReceipts
  wake(): void
  /** Called before replies are delivered that have bypassed the invalidations of the reply cache. */
  onResolved(): void
}

/** The receipts of one coordinator, from the oldest frame in doubt on. */
export class Resolution {
  readonly #byRequest = new Map<string, Receipt>()
  readonly #byWait = new Map<number, Receipt>()
  readonly #lastByClient = new Map<number, Receipt>()

  constructor(receipts: Iterable<Receipt>) {
    for (const receipt of receipts) {
      const { client, frame, request } = receipt
      if (client >= IS_BLOCKED) this.#byWait.set(request, receipt)
      else {
        this.#byRequest.set(`${frame} ${request}`, receipt)
        if (!this.hasLaterWrite(client, frame, request)) this.#lastByClient.set(client, receipt)
      }
    }
  }

  receiptOf(frame: number, request: number): Receipt | undefined {
    return this.#byRequest.get(`${frame} ${request}`)
  }

  receiptOfWait(waitId: number): Receipt | undefined {
    return this.#byWait.get(requestOfWait(waitId))
  }

  hasLaterWrite(client: number, frame: number, request: number): boolean {
    const last = this.#lastByClient.get(client)
    return last !== undefined && (last.frame === frame ? last.request > request : last.frame > frame)
  }
}

type ResolutionCallback = (resolution: Resolution | undefined) => void

interface Query {
  /** UNKNOWN_FRAME for a blocking request. */
  readonly frame: number
  readonly mark: LogMark
  readonly deadlineMs: number
  readonly done: ResolutionCallback
}

const RETRY_MS = 10

export class Resolver {
  readonly counters = { delivered: 0, resent: 0, unknown: 0 }
  readonly #deps: ResolverDeps
  readonly #searches: ReceiptSearches
  /** For each peer, the number of its frames that are in doubt. */
  readonly #openCounts = new Map<string, number>()
  /** The queries for the next request, by shard. Blocking requests have their own, because their older marks could spoil the others. */
  readonly #queries = { frames: new Map<string, Query[]>(), waits: new Map<string, Query[]>() }

  constructor(deps: ResolverDeps) {
    this.#deps = deps
    this.#searches = new ReceiptSearches(deps.clock)
    deps.handlers.bind('resolve', (from, { correlation, fields: [shardId, slot, index, firstFrame] }) =>
      this.#search(from.peer, [shardId, slot % SLOT_COUNT, index, firstFrame], (found) => {
        if (found === 'not-primary') from.fail(correlation, 'this node is not the primary')
        else from.reply(correlation, [found !== undefined], found)
        deps.wake()
      }),
    )
  }

  markCommit(mark: LogMark, slot: number): void {
    this.#deps.receipts.markCommit(mark, slot)
  }

  /** Rule 2. */
  markCommits(frame: Frame): void {
    const { receipts, roles } = this.#deps
    frame.markCount = 0
    if (roles.shards.length <= 1) return receipts.markCommit(frame.nextMark(), 0)
    for (const { slot } of frame.items) {
      const { slots } = roles.shardAt(slot)!
      let at = 0
      while (at < frame.markCount && frame.marks[at]!.slots !== slots) at++
      if (at === frame.markCount) receipts.markCommit(frame.nextMark(), slot)
    }
  }

  /** While this holds, a new frame to the peer could overtake a request that is about to be sent again. */
  isResolving(peerId: string): boolean {
    return this.#openCounts.has(peerId)
  }

  /** Call when a frame has got no reply. Call the result once the frame is fenced. `done` is called asynchronously. */
  open(peerId: string, frame: number, mark: LogMark, done: ResolutionCallback): () => void {
    const { clock } = this.#deps
    const deadlineMs = clock.pausableMs() + PRIMARY_WAIT_MS
    this.#openCounts.set(peerId, (this.#openCounts.get(peerId) ?? 0) + 1)
    const close: ResolutionCallback = (resolution) => {
      const count = this.#openCounts.get(peerId)! - 1
      if (count === 0) this.#openCounts.delete(peerId)
      else this.#openCounts.set(peerId, count)
      done(resolution)
    }
    return () => this.#enqueue([{ frame, mark, deadlineMs, done: close }], 0)
  }

  /**
   * Call once a request that the primary has deferred (reply-backlog.ts) is fenced. Its client is paused, so other frames need not
   * wait. `done` is called asynchronously.
   */
  resolveDeferred(frame: number, mark: LogMark, done: ResolutionCallback): void {
    this.#enqueue([{ frame, mark, deadlineMs: this.#deps.clock.pausableMs() + PRIMARY_WAIT_MS, done }], 0)
  }

  /** Call once the blocking request can no longer be served. `done` is called asynchronously. */
  resolveWait(mark: LogMark, timeoutMs: number, done: ResolutionCallback): void {
    const deadlineMs = this.#deps.clock.pausableMs() + timeoutMs
    this.#enqueue([{ frame: UNKNOWN_FRAME, mark, deadlineMs, done }], 0)
  }

  #enqueue(queries: readonly Query[], delayMs: number): void {
    const { frame, mark } = queries[0]!
    const queues = frame === UNKNOWN_FRAME ? this.#queries.waits : this.#queries.frames
    const queue = queues.get(mark.shardId) ?? []
    for (const query of queries) queue.push(query)
    if (queues.has(mark.shardId)) return
    queues.set(mark.shardId, queue)
    this.#deps.clock.after(delayMs, () => {
      queues.delete(mark.shardId)
      this.#ask(queue)
    })
  }

  #ask(queries: readonly Query[]): void {
    const { pool, roles, selfId, wake } = this.#deps
    const oldest = queries.reduce((a, b) => (a.frame > b.frame ? b : a))
    const index = queries.reduce((lowest, { mark }) => Math.min(lowest, mark.index), oldest.mark.index)
    const { shardId, slots } = oldest.mark
    const fields = [shardId, slots.first, index, oldest.frame] as const
    const primaryId = roles.primaryId(slots.first)
    if (shardId === '') this.#onFound(queries, undefined)
    else if (primaryId === selfId)
      this.#search(pool.context.identity, fields, (found) => this.#onFound(queries, found))
    else if (primaryId === undefined || !pool.isUp(primaryId)) this.#onFound(queries, 'not-primary')
    else {
      pool.request(primaryId, verbs.resolve, fields, EMPTY_BODY, SEARCH_TIMEOUT_MS, (outcome) => {
        if (outcome.kind === 'failed') this.#onFound(queries, 'not-primary')
        else this.#onFound(queries, outcome.fields[0] ? Buffer.from(outcome.body) : undefined)
      })
    }
    wake()
  }

  #onFound(queries: readonly Query[], found: Buffer | 'not-primary' | undefined): void {
    const { clock, onResolved, wake } = this.#deps
    if (found === 'not-primary' && clock.pausableMs() < queries[0]!.deadlineMs)
      return this.#enqueue(queries, RETRY_MS)
    const resolution =
      found instanceof Buffer ? new Resolution(readReceipts(found, 0, found.length)) : undefined
    // The confirmation may arrive in the middle of a group commit, when clients must not be resumed.
    clock.after(0, () => {
      if (resolution !== undefined) onResolved()
      for (const { done } of queries) done(resolution)
      wake()
    })
  }

  #search(
    { generation, id }: Pick<PeerIdentity, 'generation' | 'id'>,
    [shardId, slot, index, firstFrame]: VerbFields<'resolve'>,
    done: (found: Buffer | 'not-primary' | undefined) => void,
  ): void {
    const { grantedLeases, readRounds, receipts, roles, selfId } = this.#deps
    readRounds.confirm([slot], (isConfirmed) => {
      if (!isConfirmed) return done('not-primary')
      const entries = receipts.after(shardId, index)
      if (entries === undefined) return done(undefined)
      const first = { coordinatorId: id, generation, frame: firstFrame }
      this.#searches.add(entries, first, (found) => {
        // This node was deposed during the search, but its successor may have the receipts.
        if (found === undefined && roles.primaryId(slot) !== selfId) done('not-primary')
        else grantedLeases.whenVisible(() => done(found))
      })
    })
  }
}
