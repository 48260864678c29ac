/**
 * Implements WAIT and WAITAOF across the mesh. As in Redis, a replica counts once it has everything that its primary
 * had written when the command arrived. In sharded mode every primary is queried, and the result is the minimum over
 * all slots.
 *
 * - The coordinator waits for the client's earlier requests to complete (router.ts), then requests one more replica
 *   than it has counted so far. Clients that need the same count at the same time share one query.
 * - The primary queries its replicas after sending its latest writes. It replies once it reaches the requested count
 *   or all replicas have responded.
 * - Each replica acknowledges those writes and reports whether it has fully synced all its slots.
 *
 * Counting incrementally means that a timeout returns the count reached so far, even if a replica hangs. WAITAOF works
 * the same way, except that each node fsyncs before replying and the primary counts as the first copy. A node counts
 * only if it agrees on the slot placement, which is compared by hash.
 */

import type { NodeState } from '../../redis/session/node-state.ts'
import { ReplyPlaceholder } from '../../redis/session/reply-placeholder.ts'
import type { ReplicaCounter } from '../../redis/session/request-router.ts'
import type { Session } from '../../redis/session/session.ts'
import { UNBLOCKED_ERROR } from '../../redis/session/waiters.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import { EMPTY_BODY } from '../../transport/link-ports.ts'
import type { Pool } from '../../transport/pool.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import { verbs } from '../../transport/verbs.ts'
import type { MeshMembers } from '../membership/members.ts'
import type { PeerStatuses } from '../membership/peer-status.ts'
import type { MeshReplication } from '../replication/mesh-replication.ts'
import type { SlotRoles } from '../replication/roles/slot-roles.ts'
import type { LogWriter } from '../replication/writes/log-writer.ts'
import { errorReply } from '../routing/forwarding/refusals.ts'

export interface ReplicaWaitsDeps {
  readonly clock: MeshClock
  readonly handlers: Verbs
  readonly logWriter: LogWriter
  readonly members: MeshMembers
  readonly node: NodeState
  readonly peerStatuses: PeerStatuses
  readonly pool: Pool
  readonly replication: MeshReplication
  readonly roles: SlotRoles
  readonly selfId: string
  soon(run: () => void): void
  wake(): void
}

interface Wait {
  readonly session: Session
  readonly placeholder: ReplyPlaceholder
  readonly wanted: number
  readonly needsFsync: boolean
  readonly noDiskError: string | undefined
  readonly untilMs: number
  /** Time of the next retry, or Infinity while a request is in flight. */
  dueMs: number
  count: number
}

const REPLICA_DEADLINE_MS = 1500
const PRIMARY_DEADLINE_MS = 2000
const TICK_MS = 10
const RETRY_INTERVAL_MS = 100
const NEVER = Number.POSITIVE_INFINITY

export class ReplicaWaits implements ReplicaCounter {
  readonly #deps: ReplicaWaitsDeps
  readonly #waits = new Map<Session, Wait>()
  /** The waits for the next queries, grouped by what they ask for. */
  readonly #nextQueries = new Map<string, Wait[]>()
  /** Clients that have completed a WAIT since the last primary change. */
  #waitedSinceChange = new WeakSet<Session>()
  /** Clients with ids up to this one connected before that change. */
  #lastIdBeforeChange = 0
  #isTicking = false
  /** Cached, because every write needs the count and computing it scans all slot ranges. */
  #inSyncCache = { countedMs: -NEVER, count: 0 }

  constructor(deps: ReplicaWaitsDeps) {
    const { replication, handlers } = deps
    this.#deps = deps
    handlers.bind('count-replicas', (from, { correlation, fields }) => {
      const [fingerprint, requiredCount, isAof] = fields
      const sendCount = (count: number): void => {
        from.reply(correlation, [count, deps.node.disk !== null])
        deps.wake()
      }
      if (fingerprint === this.#fingerprint()) this.#count(requiredCount, isAof, sendCount)
      else sendCount(0)
    })
    handlers.bind('is-complete', (from, { correlation, fields }) => {
      const [fingerprint, isAof] = fields
      replication.acknowledge(from.peer.id)
      const { disk } = deps.node
      const qualifies = fingerprint === this.#fingerprint() && replication.missingCount === 0
      const replyAfterAck = (): void => {
        replication.acknowledge(from.peer.id)
        from.reply(correlation, [qualifies])
      }
      if (disk === null) from.reply(correlation, [qualifies && !isAof])
      else if (disk.isWithdrawn) from.reply(correlation, [false])
      else if (isAof) disk.whenSynced(replyAfterAck)
      else disk.whenCommitted(replyAfterAck)
    })
  }

  #fingerprint(): number {
    return this.#deps.members.placement.fingerprint
  }

  onPrimariesChanged(): void {
    this.#waitedSinceChange = new WeakSet()
    this.#lastIdBeforeChange = this.#deps.node.clients.latestId
  }

  countNow(): number {
    const { replication, roles, selfId } = this.#deps
    const isOnlyPrimary = roles.primaryIds.every((id) => id === selfId)
    if (!isOnlyPrimary) return 0
    const hasWrites = replication.markWrites()
    return this.#minReplicaCount((id, slot) => roles.mayBePrimary(id) && hasWrites(id, slot))
  }

  countInSync(lagMs: number): number {
    const { clock, peerStatuses, roles } = this.#deps
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#inSyncCache.countedMs >= TICK_MS)
      this.#inSyncCache = {
        countedMs: nowMs,
        count: this.#minReplicaCount(
          (id) => roles.mayBePrimary(id) && nowMs - peerStatuses.lastSeenMs(id) <= lagMs,
        ),
      }
    return this.#inSyncCache.count
  }

  wait(session: Session, wanted: number, timeoutMs: number, needsFsync = false, noDiskError?: string): void {
    const { clock } = this.#deps
    const placeholder = new ReplyPlaceholder(session)
    const untilMs = timeoutMs > 0 ? clock.monotonicMs() + timeoutMs : NEVER
    const wait = { session, placeholder, wanted, needsFsync, noDiskError, untilMs, dueMs: NEVER, count: 0 }
    placeholder.hold()
    this.#waits.set(session, wait)
    this.#scheduleTick()
    this.#request(wait)
  }

  unblock(session: Session, withError: boolean): boolean {
    const wait = this.#waits.get(session)
    if (wait !== undefined) this.#end(wait, withError ? errorReply(UNBLOCKED_ERROR) : undefined)
    return wait !== undefined
  }

  #request(wait: Wait): void {
    const { node, soon } = this.#deps
    wait.dueMs = NEVER
    // Deferred, because the current batch must stay open for the connection's replies that are yet to be attached to
    // it.
    if (this.#nextQueries.size === 0) soon(() => node.pause.run('data', () => this.#sendQueries()))
    this.#nextQueries.getOrInsert(`${wait.count} ${wait.needsFsync}`, []).push(wait)
  }

  #sendQueries(): void {
    const queries = [...this.#nextQueries.values()]
    this.#nextQueries.clear()
    for (const waits of queries) this.#query(waits)
  }

  #query(waits: readonly Wait[]): void {
    const { pool, roles, selfId, wake } = this.#deps
    const primaryIds = roles.hasAllPrimaries ? roles.primaryIds : []
    const { count: knownCount, needsFsync } = waits[0]!
    const next = knownCount + 1
    let [remaining, minCount] = [primaryIds.length, NEVER]
    const onCount = (count: number): void => {
      minCount = Math.min(minCount, count)
      if (--remaining <= 0) for (const wait of waits) this.#onCount(wait, minCount)
    }
    if (remaining === 0) onCount(0)
    for (const id of primaryIds) {
      if (id === selfId) this.#count(next, needsFsync, onCount)
      else {
        pool.request(
          id,
          verbs.countReplicas,
          [this.#fingerprint(), next, needsFsync],
          EMPTY_BODY,
          PRIMARY_DEADLINE_MS,
          (outcome) => {
            if (outcome.kind !== 'reply') return onCount(0)
            const [count, hasDisk] = outcome.fields
            if (!hasDisk) for (const wait of waits) this.#failWithoutDisk(wait)
            onCount(count)
          },
        )
      }
    }
    wake()
  }

  #failWithoutDisk(wait: Wait): void {
    if (wait.noDiskError !== undefined && this.#waits.get(wait.session) === wait)
      this.#end(wait, errorReply(wait.noDiskError))
  }

  #onCount(wait: Wait, count: number): void {
    const { session } = wait
    if (this.#waits.get(session) !== wait) return
    // A write at level ONE was not committed by a quorum, so the new primary may not have it.
    const hasSeenChange = session.id <= this.#lastIdBeforeChange && !this.#waitedSinceChange.has(session)
    if (session.writeLevel === 'one' && hasSeenChange) return this.#end(wait)
    const hasGrown = count > wait.count
    if (hasGrown) wait.count = count
    if (wait.count >= wait.wanted) this.#end(wait)
    else if (hasGrown) this.#request(wait)
    else wait.dueMs = this.#deps.clock.monotonicMs() + RETRY_INTERVAL_MS
  }

  #end({ count, needsFsync, placeholder, session }: Wait, error?: Buffer): void {
    this.#waits.delete(session)
    this.#waitedSinceChange.add(session)
    const reply = needsFsync
      ? `*2\r\n:${Math.min(count, 1)}\r\n:${Math.max(count - 1, 0)}\r\n`
      : `:${count}\r\n`
    placeholder.fill(error ?? Buffer.from(reply, 'latin1'))
  }

  /** Uses a dedicated timer, because an idle single node rarely ticks. */
  #scheduleTick(): void {
    if (this.#isTicking || this.#waits.size === 0) return
    const { clock, node } = this.#deps
    this.#isTicking = true
    clock.after(TICK_MS, () => {
      const nowMs = clock.monotonicMs()
      for (const [session, wait] of this.#waits) {
        if (nowMs >= wait.untilMs || node.clients.get(session.id) !== session) this.#end(wait)
        else if (nowMs >= wait.dueMs) this.#request(wait)
      }
      this.#isTicking = false
      this.#scheduleTick()
    })
  }

  /** Calls `done` exactly once, possibly synchronously. */
  #count(wanted: number, needsFsync: boolean, done: (count: number) => void): void {
    const { disk } = this.#deps.node
    if (!needsFsync) this.#countReplicas(wanted, false, done)
    else if (disk === null || disk.isWithdrawn) done(0)
    else disk.whenSynced(() => this.#countReplicas(wanted - 1, true, (count) => done(count + 1)))
  }

  #countReplicas(wanted: number, needsFsync: boolean, done: (count: number) => void): void {
    const { logWriter, replication, pool, roles } = this.#deps
    const { peerIds } = roles
    if (peerIds.length === 0 || wanted <= 0) return done(0)
    logWriter.flush()
    const hasWrites = replication.markWrites()
    const fingerprint = this.#fingerprint()
    const completeIds = new Set<string>()
    let remaining = peerIds.length
    for (const id of peerIds) {
      pool.request(
        id,
        verbs.isComplete,
        [fingerprint, needsFsync],
        EMPTY_BODY,
        REPLICA_DEADLINE_MS,
        (outcome) => {
          if (remaining === 0) return
          if (outcome.kind === 'reply' && outcome.fields[0]) completeIds.add(id)
          const count =
            fingerprint === this.#fingerprint()
              ? this.#minReplicaCount((peerId, slot) => completeIds.has(peerId) && hasWrites(peerId, slot))
              : 0
          remaining = count >= wanted ? 0 : remaining - 1
          if (remaining === 0) done(count)
        },
      )
    }
  }

  /** Returns the minimum number of matching replicas over all slots for which this node is the primary. */
  #minReplicaCount(qualifies: (peerId: string, slot: number) => boolean): number {
    const { roles, selfId } = this.#deps
    let minCount = NEVER
    if (roles.pendingSlot !== -1) return 0
    roles.lists.forEachRange((slot) => {
      if (roles.primaryId(slot) === selfId)
        minCount = Math.min(minCount, roles.peersOf(slot).filter((id) => qualifies(id, slot)).length)
    })
    return minCount === NEVER ? 0 : minCount
  }
}
