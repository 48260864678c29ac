/**
 * Confirms requests that have changed nothing: reads above level ONE, writes without an effect, and errors that depend on data.
 *
 * The primary runs such a request at once, and holds its reply (pending-replies.ts). All requests of one event loop iteration
 * share one round of appends in each shard, and some need none.
 */

import { hasQuorum } from '../../../raft/quorum.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import { empty } from '../../../runtime/scheduling/reused-lists.ts'
import { nameOf } from '../peer-port.ts'
import type { LogWriter, LogWriterDeps } from '../writes/log-writer.ts'
import { Barrier } from '../writes/reply-barrier.ts'

export interface ReadRoundsDeps extends Pick<LogWriterDeps, 'linkedMember' | 'replies' | 'shards' | 'wake'> {
  readonly node: NodeState
  readonly writer: LogWriter
}

export class ReadRounds {
  /** Whether the current request needs a confirmation. */
  hasNoted = false
  readonly #deps: ReadRoundsDeps
  /** One slot of each shard that the current request has read. */
  readonly #slots: number[] = []
  #wantsAll = false

  constructor(deps: ReadRoundsDeps) {
    this.#deps = deps
  }

  note(database: number, key: Buffer, start: number, end: number, slot: number, wantsAll: boolean): void {
    this.noteSlot(slot)
    this.#wantsAll ||= wantsAll
    if (wantsAll && this.#deps.node.config.is('read-repair'))
      this.#deps.shards.at(slot)?.primary?.antiEntropy.checkKey(nameOf(database, key, start, end))
  }

  noteSlot(slot: number): void {
    this.hasNoted = true
    this.#addOncePerShard(this.#slots, slot)
  }

  forget(): void {
    this.hasNoted = this.#wantsAll = false
    empty(this.#slots)
  }

  join(barrier: Barrier): void {
    for (const slot of this.#slots) this.#join(barrier, slot, this.#wantsAll)
    this.forget()
  }

  /**
   * Returns true if the commit of the touched writes is confirmation enough. `voterId` is a coordinator that follows this node.
   *
   * The commit of the request's own write confirms the term. So does a coordinator that followed this primary when it sent the
   * request, if the two are a majority: no later primary can have been elected by then.
   */
  joinWithoutRound(isWrite: boolean, voterId: string | undefined): boolean {
    const { linkedMember, writer } = this.#deps
    const batch = this.#slots.length === 1 ? writer.batchAt(this.#slots[0]!) : undefined
    if (!batch?.shard.primary?.mayPropose || this.#wantsAll) return false
    const { configuration, host } = batch.shard.state
    const coordinator = voterId === undefined ? undefined : linkedMember(voterId)
    if (!isWrite && !hasQuorum(configuration, (voter) => voter === host.self || voter === coordinator))
      return false
    writer.touchUncommitted(batch)
    this.forget()
    return true
  }

  /**
   * Checks with a quorum that this node is still the primary of the slots. `done` may be called synchronously.
   *
   * Callers leave out the slots that have no replicas. A sole shard is confirmed anyway, because its writes may be
   * waiting for the disk.
   */
  confirm(slots: readonly number[], done: (isConfirmed: boolean) => void): void {
    const barrier = new Barrier(false, { onConfirmed: () => done(true), onUnconfirmed: () => done(false) })
    const distinct = this.#deps.shards.all.length > 1 ? [] : [0]
    for (const slot of slots) this.#addOncePerShard(distinct, slot)
    for (const slot of distinct) this.#join(barrier, slot, false)
    barrier.seal()
  }

  #addOncePerShard(slots: number[], slot: number): void {
    const { shards } = this.#deps
    for (const other of slots) if (shards.indexAt(other) === shards.indexAt(slot)) return
    slots.push(slot)
  }

  #join(barrier: Barrier, slot: number, wantsAll: boolean): void {
    const { replies, wake, writer } = this.#deps
    const batch = writer.batchAt(slot)
    if (batch?.shard.primary?.mayPropose) replies.addRead(barrier, batch.shard, batch.lastIndex, wantsAll)
    else {
      barrier.expectOneMore()
      barrier.onReadRefused()
    }
    wake()
  }
}
