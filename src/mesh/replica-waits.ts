/**
 * Implements WAIT and WAITAOF across the mesh. As in Redis, a replica counts once it has everything that its primary
 * had written when the command arrived. In sharded mode every primary is queried, and the result is the minimum over
 * all slots.
 *
 * - The coordinator waits for the client's earlier requests to complete (router.ts), then requests one more replica
 *   than it has counted so far.
 * - The primary queries its replicas after sending its latest effects. It replies once it reaches the requested count
 *   or all replicas have responded.
 * - Each replica acknowledges those effects and reports whether its copies are complete.
 *
 * Counting incrementally means that a timeout returns the count reached so far, even if a replica hangs. WAITAOF works
 * the same way, except that each node fsyncs before replying and the primary counts as the first copy.
 */

import { errorReply } from '../routing/forwarding/refusals.ts'
import { Primaries } from '../routing/scatter/all-nodes.ts'
import { ReplyPlaceholder } from '../session/reply-placeholder.ts'
import type { ReplicaCounter } from '../session/request-router.ts'
import type { Session } from '../session/session.ts'
import { UNBLOCKED_ERROR } from '../session/waiters.ts'
import { nothing } from '../transport/link-ports.ts'
import { verbs } from '../transport/verbs.ts'
import type { MeshParts } from './parts.ts'

interface Wait {
  readonly session: Session
  readonly place: ReplyPlaceholder
  readonly wanted: number
  readonly isSynced: boolean
  readonly untilMs: number
  /** Time of the next retry, or Infinity while a request is in flight. */
  dueMs: number
  count: number
}

const REPLICA_DEADLINE_MS = 1500
const PRIMARY_DEADLINE_MS = 2000
const TICK_MS = 10
const AGAIN_MS = 100
const NEVER = Number.POSITIVE_INFINITY

export class ReplicaWaits implements ReplicaCounter {
  readonly #parts: MeshParts
  readonly #primaries: Primaries
  readonly #waits = new Map<Session, Wait>()
  /** Clients that have completed a WAIT since the last primary change. */
  #waitedSinceChange = new WeakSet<Session>()
  /** Clients with ids up to this one connected before that change. */
  #lastIdBeforeChange = 0
  #isTicking = false
  /** Cached, because every write needs the count and computing it scans all slot ranges. */
  #inStep = { countedMs: -NEVER, count: 0 }

  constructor(parts: MeshParts) {
    const { handlers, replication, roles } = parts
    this.#parts = parts
    this.#primaries = new Primaries(roles)
    handlers.bind('count-replicas', (from, { correlation, fields }) => {
      const answer = (count: number): void => {
        from.answer(correlation, [count])
        parts.wake()
      }
      if (fields[0] === this.#fingerprint) this.#count(fields[1] as number, fields[2] === true, answer)
      else answer(0)
    })
    handlers.bind('is-complete', (from, { correlation, fields }) => {
      replication.writes.acknowledge(from.peer.id)
      const { disk } = parts.node.state
      const counts = fields[0] === this.#fingerprint && replication.recovery.missingCount === 0
      if (disk === null) from.answer(correlation, [counts && fields[1] === false])
      else if (fields[1] === true) disk.whenSynced(() => from.answer(correlation, [counts]))
      else disk.whenConfirmed(() => from.answer(correlation, [counts]))
    })
  }

  get #fingerprint(): number {
    return this.#parts.members.placement.fingerprint
  }

  onPrimariesChanged(): void {
    this.#waitedSinceChange = new WeakSet()
    this.#lastIdBeforeChange = this.#parts.node.state.clients.latestId
  }

  countNow(): number {
    const { batches, roles, settings } = this.#parts
    const isOnlyPrimary = this.#primaries.all().every(({ id }) => id === settings.id)
    const { lastSent } = batches
    return isOnlyPrimary ? this.#fewest((id) => roles.mayBePrimary(id) && this.#holds(id, lastSent)) : 0
  }

  countInStep(lagMs: number): number {
    const { clock, peerStatuses, roles } = this.#parts
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#inStep.countedMs >= TICK_MS)
      this.#inStep = {
        countedMs: nowMs,
        count: this.#fewest((id) => roles.mayBePrimary(id) && nowMs - peerStatuses.heardMs(id) <= lagMs),
      }
    return this.#inStep.count
  }

  wait(session: Session, wanted: number, timeoutMs: number, isSynced = false): void {
    const { clock, node, soon } = this.#parts
    const place = new ReplyPlaceholder(session)
    const untilMs = timeoutMs > 0 ? clock.monotonicMs() + timeoutMs : NEVER
    const wait = { session, place, wanted, isSynced, untilMs, dueMs: NEVER, count: 0 }
    place.hold()
    this.#waits.set(session, wait)
    this.#expectTick()
    // Deferred, because the current batch must stay open for the connection's replies that are yet to be attached to
    // it.
    soon(() => node.state.pause.run('data', () => this.#request(wait)))
  }

  unblock(session: Session, withError: boolean): boolean {
    const wait = this.#waits.get(session)
    if (wait !== undefined) this.#end(wait, withError ? errorReply(UNBLOCKED_ERROR) : undefined)
    return wait !== undefined
  }

  #request(wait: Wait): void {
    const { pool, settings, wake } = this.#parts
    const primaries = this.#primaries.isComplete ? this.#primaries.all() : []
    const next = wait.count + 1
    let [left, fewest] = [primaries.length, NEVER]
    const onCount = (count: number): void => {
      fewest = Math.min(fewest, count)
      if (--left <= 0) this.#onCount(wait, fewest)
    }
    wait.dueMs = NEVER
    if (left === 0) onCount(0)
    for (const { id } of primaries) {
      if (id === settings.id) this.#count(next, wait.isSynced, onCount)
      else {
        pool.request(
          id,
          verbs.countReplicas,
          [this.#fingerprint, next, wait.isSynced],
          nothing,
          PRIMARY_DEADLINE_MS,
          (outcome) => onCount(outcome.kind === 'answer' ? (outcome.fields[0] as number) : 0),
        )
      }
    }
    wake()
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
    else wait.dueMs = this.#parts.clock.monotonicMs() + AGAIN_MS
  }

  #end({ count, isSynced, place, session }: Wait, error?: Buffer): void {
    this.#waits.delete(session)
    this.#waitedSinceChange.add(session)
    const reply = isSynced
      ? `*2\r\n:${Math.min(count, 1)}\r\n:${Math.max(count - 1, 0)}\r\n`
      : `:${count}\r\n`
    place.fill(error ?? Buffer.from(reply, 'latin1'))
  }

  /** Uses a dedicated timer, because an idle single node rarely ticks. */
  #expectTick(): void {
    if (this.#isTicking || this.#waits.size === 0) return
    const { clock, node } = this.#parts
    this.#isTicking = true
    clock.after(TICK_MS, () => {
      const nowMs = clock.monotonicMs()
      for (const [session, wait] of this.#waits) {
        if (nowMs >= wait.untilMs || node.state.clients.get(session.id) !== session) this.#end(wait)
        else if (nowMs >= wait.dueMs) this.#request(wait)
      }
      this.#isTicking = false
      this.#expectTick()
    })
  }

  /** Calls `done` exactly once, possibly synchronously. */
  #count(wanted: number, isSynced: boolean, done: (count: number) => void): void {
    const { disk } = this.#parts.node.state
    if (!isSynced) this.#countReplicas(wanted, false, done)
    else if (disk === null) done(0)
    else disk.whenSynced(() => this.#countReplicas(wanted - 1, true, (count) => done(count + 1)))
  }

  #countReplicas(wanted: number, isSynced: boolean, done: (count: number) => void): void {
    const { batches, pool, roles } = this.#parts
    const peerIds = new Set(roles.groups.flatMap((group) => group.peerIds))
    if (peerIds.size === 0 || wanted <= 0) return done(0)
    batches.flush()
    const { lastSent } = batches
    const fingerprint = this.#fingerprint
    const holders = new Set<string>()
    let left = peerIds.size
    for (const id of peerIds) {
      pool.request(id, verbs.isComplete, [fingerprint, isSynced], nothing, REPLICA_DEADLINE_MS, (outcome) => {
        if (left === 0) return
        if (outcome.kind === 'answer' && outcome.fields[0] === true && this.#holds(id, lastSent))
          holders.add(id)
        const count = fingerprint === this.#fingerprint ? this.#fewest((one) => holders.has(one)) : 0
        left = count >= wanted ? 0 : left - 1
        if (left === 0) done(count)
      })
    }
  }

  /** True if the peer has all writes up to `batch`. Writes that it refused or missed remain as hints until delivered. */
  #holds(peerId: string, batch: number): boolean {
    const { batches, replication } = this.#parts
    return !batches.awaits(peerId, batch) && !replication.hints.isBehind(peerId)
  }

  /** Returns the minimum number of matching replicas over all slots for which this node is the primary. */
  #fewest(counts: (peerId: string) => boolean): number {
    const { roles, settings } = this.#parts
    let fewest = NEVER
    if (roles.recoveringSlot !== -1) return 0
    roles.lists.forEachRange((slot) => {
      if (roles.primaryId(slot) === settings.id)
        fewest = Math.min(fewest, roles.peersOf(slot).filter(counts).length)
    })
    return fewest === NEVER ? 0 : fewest
  }
}
