/**
 * Notices when writes that were acknowledged at level ONE, before their commit, may have been lost.
 *
 * PROBLEM. Only the primary knows of a write that has reached no replica, and the write is lost precisely when the primary fails.
 *
 * RULES.
 *   1. A primary that has acknowledged such a write in its term, or whose default level is ONE, says so in every append.
 *   2. A member that was told so, and is then elected without a `take-over`, reports a possible loss.
 *   3. A deposed primary reports one unless its last such write turns out to be committed.
 *
 * A loss thus goes unreported only if ONE is not the default, and the primary dies before its successor has heard of any write
 * at that level.
 *
 * EXAMPLE. A acknowledges `SET x` at level ONE, and is killed. B is elected. It may well have x, but cannot know that x was the
 * last write, so it reports a possible loss.
 */
import type { MeshContext } from '../replication/ownership/context.ts'
import type { Body } from '../shard/messages.ts'
import type { Shard } from '../shard/shard.ts'

interface LastWrite {
  term: number
  index: number
  isCommitted: boolean
}

export class UnconfirmedWrites {
  readonly #node: MeshContext['node']
  readonly #onPossibleLoss: () => void
  /** For the shards that this node leads, or has led until recently. */
  readonly #lastWrites = new Map<Shard, LastWrite>()
  /** The shards whose primary has said so in its last append. */
  readonly #announced = new WeakSet<Shard>()
  /** Whether ONE is the default level, as of the last tick. */
  #isDefault = false

  constructor(node: MeshContext['node'], onPossibleLoss: () => void) {
    this.#node = node
    this.#onPossibleLoss = onPossibleLoss
  }

  /** This node replies to a write in this entry without waiting for its commit. */
  onAcknowledged(shard: Shard, index: number): void {
    const { term } = shard.state
    const last = this.#lastWrites.get(shard)
    if (last?.term === term) {
      last.index = index
      last.isCommitted = false
      return
    }
    if (last !== undefined) this.#review(shard, last)
    this.#lastWrites.set(shard, { term, index, isCommitted: false })
  }

  /** Rule 1. */
  mustAnnounce(shard: Shard): boolean {
    return this.#lastWrites.get(shard)?.term === shard.state.term || this.#isDefault
  }

  /** Call before the core sees a message, unless that is from an earlier term. */
  onMessage(shard: Shard, type: Body['type'], isAnnounced: boolean): void {
    // The message may make this node drop its log, and with it the proof of the commit.
    const last = type === 'ack' ? undefined : this.#lastWrites.get(shard)
    if (last !== undefined) this.#review(shard, last)
    if (type === 'append' && isAnnounced) this.#announced.add(shard)
    else if (type === 'append' || type === 'take-over') this.#announced.delete(shard)
  }

  /** Rule 2. */
  onElected(shard: Shard): void {
    if (this.#announced.delete(shard)) this.#onPossibleLoss()
  }

  onTick(): void {
    this.#isDefault = this.#node.config.text('write-consistency') === 'one'
    for (const [shard, last] of this.#lastWrites) this.#review(shard, last)
  }

  /** Rule 3. */
  #review(shard: Shard, last: LastWrite): void {
    const outcome = last.isCommitted ? 'committed' : shard.outcomeOf(last)
    last.isCommitted = outcome === 'committed'
    if (outcome === 'pending' || (shard.primary !== null && shard.state.term === last.term)) return
    this.#lastWrites.delete(shard)
    if (!last.isCommitted) this.#onPossibleLoss()
  }
}
