/**
 * Holds replies until the log has settled what they depend on.
 *
 *   a write   waits until its entry is committed. If the primary is deposed first, the next primary's log decides.
 *   a read    waits until what it saw is committed, and a majority has confirmed the term since (Raft's ReadIndex).
 *
 * At level ALL, both wait for every voter. Each shard has its own queues. They are in log order, so only their heads
 * need to be checked.
 */
import { ObjectPool } from '../../../../resp/index.ts'
import type { Primary } from '../../../raft/primary/primary.ts'
import type { Shard } from '../../../raft/shard.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { retain } from '../../../runtime/scheduling/reused-lists.ts'
import { slowestBytesPerMs } from '../../../transport/frame.ts'
import type { Demand } from './outbox.ts'
import type { Barrier } from './reply-barrier.ts'

class Wait {
  barrier: Barrier | null = null
  shard: Shard | null = null
  primary: Primary | null = null
  term = 0
  /** The first and the last entry that the barrier waits for. */
  firstIndex = 0
  index = 0
  /** The read round, or 0 for writes. */
  sequence = 0
  /** Set by the first tick that sees the wait, which saves reading the clock for each one. */
  sinceMs = Number.NaN
  next: Wait | null = null
}

const POOL_SIZE_MAX = 1024

/** A linked list, oldest first. */
class WaitQueue {
  readonly shard: Shard
  readonly kind: 'writes' | 'reads' | 'all'
  first: Wait | null = null
  last: Wait | null = null
  /** The first wait that `takeDemand` has not seen. */
  firstNew: Wait | null = null

  constructor(shard: Shard, kind: WaitQueue['kind']) {
    this.shard = shard
    this.kind = kind
  }
}

export class PendingReplies {
  readonly limits = { confirmMs: 2000 }
  readonly counters = { expired: 0, discarded: 0, readsRefused: 0 }
  /** The number of waits in all queues. */
  count = 0
  /** The number of waits for reads that a majority has confirmed so far. */
  confirmedReadCount = 0
  readonly #clock: MeshClock
  /** Created on first use. A node is the primary of only a few shards. */
  readonly #queues: WaitQueue[] = []
  readonly #pool = new ObjectPool(POOL_SIZE_MAX, () => new Wait())
  #isSettling = false
  #expiredMs = Number.NEGATIVE_INFINITY

  constructor(clock: MeshClock) {
    this.#clock = clock
  }

  /** Whether a write has recently failed to commit in time. */
  get isStalled(): boolean {
    return this.#clock.pausableMs() - this.#expiredMs < this.limits.confirmMs
  }

  /** `shard` must have a primary. `index` may be that of the batch that is still open. */
  addWrite(barrier: Barrier, shard: Shard, index: number): void {
    this.#add(this.#queueOf(shard, barrier.wantsAll ? 'all' : 'writes'), barrier, shard, index, 0)
  }

  addRead(barrier: Barrier, shard: Shard, index: number, wantsAll: boolean): void {
    this.#add(
      this.#queueOf(shard, wantsAll ? 'all' : 'reads'),
      barrier,
      shard,
      index,
      shard.primary!.readIndex().sequence,
    )
  }

  /** Whose acks the waits need that were added since the last call. */
  takeDemand(): Demand {
    let demand: Demand = 'nobody'
    for (const queue of this.#queues) {
      if (!hasNewAwaited(queue)) continue
      if (demand !== 'all') demand = queue.kind === 'all' ? 'all' : 'majority'
      // The entries have left with nobody waiting for them, so the members are holding back their acks.
      if (queue.kind !== 'reads' && queue.shard.primary?.hasSentAll === true) queue.shard.primary.readIndex()
    }
    return demand
  }

  /** Releases the replies that are settled. Their clients may continue within this call. */
  settle(): void {
    if (this.count === 0 || this.#isSettling) return
    this.#isSettling = true
    for (const queue of this.#queues) while (queue.first !== null && this.#trySettle(queue, queue.first));
    this.#isSettling = false
  }

  onTick(): void {
    const nowMs = this.#clock.pausableMs()
    for (const queue of this.#queues) {
      for (let wait = queue.first; wait !== null; wait = wait.next)
        if (Number.isNaN(wait.sinceMs)) wait.sinceMs = nowMs
      while (queue.first !== null && nowMs >= this.#deadlineOf(queue, queue.first)) {
        const isRead = queue.first.sequence !== 0
        this.counters.expired++
        if (queue.kind === 'writes') this.#expiredMs = nowMs
        if (isRead) this.#take(queue).onReadRefused()
        else this.#take(queue).onOutcomeUnknown()
      }
    }
    this.settle()
    retain(this.#queues, ({ first, shard }) => first !== null || shard.primary !== null)
  }

  #queueOf(shard: Shard, kind: WaitQueue['kind']): WaitQueue {
    for (const queue of this.#queues) if (queue.shard === shard && queue.kind === kind) return queue
    const queue = new WaitQueue(shard, kind)
    this.#queues.push(queue)
    return queue
  }

  #add(queue: WaitQueue, barrier: Barrier, shard: Shard, index: number, sequence: number): void {
    const { last } = queue
    if (last?.barrier === barrier && last.primary === shard.primary && last.sequence === sequence) {
      last.index = index
      return
    }
    barrier.expectOneMore()
    const wait = this.#pool.take()
    wait.barrier = barrier
    wait.shard = shard
    wait.primary = shard.primary
    wait.term = shard.state.term
    wait.firstIndex = wait.index = index
    wait.sequence = sequence
    wait.sinceMs = Number.NaN
    if (last === null) queue.first = wait
    else last.next = wait
    queue.last = wait
    queue.firstNew ??= wait
    this.count++
  }

  #trySettle(queue: WaitQueue, wait: Wait): boolean {
    const shard = wait.shard!
    const isDeposed = shard.primary !== wait.primary
    const lacksVoter = queue.kind === 'all' && (isDeposed || !wait.primary!.isConfirmedByAll(wait))
    if (wait.sequence !== 0) {
      const isConfirmed =
        !lacksVoter && (isDeposed ? isFollowedByCommit(wait) : wait.primary!.isConfirmed(wait))
      if (!isConfirmed && !isDeposed) return false
      if (isConfirmed && queue.kind === 'reads') this.confirmedReadCount++
      if (isConfirmed) this.#take(queue).completeOne()
      else {
        this.counters.readsRefused++
        this.#take(queue).onReadRefused()
      }
      return true
    }
    const outcome = shard.outcomeOf(wait)
    if (outcome === 'pending' || (lacksVoter && !isDeposed)) return false
    if (outcome === 'committed' && !lacksVoter) this.#take(queue).onWritesCommitted()
    else if (shard.outcomeOf({ term: wait.term, index: wait.firstIndex }) === 'lost') {
      this.counters.discarded++
      this.#take(queue).onWritesDiscarded()
    } else this.#take(queue).onOutcomeUnknown()
    return true
  }

  /** Large entries get extra time for their transfer. */
  #deadlineOf(queue: WaitQueue, { firstIndex, shard, sinceMs }: Wait): number {
    const { log } = shard!.state
    const pendingBytes = log.bytesAfter(queue.kind === 'all' ? firstIndex - 1 : log.commitIndex)
    return sinceMs + this.limits.confirmMs + pendingBytes / slowestBytesPerMs
  }

  #take(queue: WaitQueue): Barrier {
    const wait = queue.first!
    queue.first = wait.next
    if (queue.last === wait) queue.last = null
    if (queue.firstNew === wait) queue.firstNew = wait.next
    this.count--
    const barrier = wait.barrier!
    wait.barrier = wait.shard = wait.primary = wait.next = null
    this.#pool.release(wait)
    return barrier
  }
}

/**
 * Whether an entry that the primary appended after this read is committed. That confirms the term as a read round does. The ack
 * that commits a split or merge also ends the primary's role, before the reads that it confirms have been released.
 */
function isFollowedByCommit({ index, shard, term }: Wait): boolean {
  return shard!.outcomeOf({ term, index: index + 1 }) === 'committed'
}

function hasNewAwaited(queue: WaitQueue): boolean {
  const { firstNew } = queue
  queue.firstNew = null
  for (let wait = firstNew; wait !== null; wait = wait.next) if (wait.barrier!.isAwaited) return true
  return false
}
