/**
 * Confirms requests that have changed nothing: reads above level ONE, writes without an effect, and errors that depend on data.
 *
 * The primary runs such a request at once, and holds its reply (pending-replies.ts). All requests of one event loop iteration
 * share one round of appends, and some need none.
 */
import { hasMajority } from '../placement/majority.ts'
import type { MeshContext } from '../replication/ownership/context.ts'
import { nameOf } from '../replication/peer-port.ts'
import type { ReadConfirmations } from '../replication/ports.ts'
import { Barrier } from '../replication/writes/reply-barrier.ts'
import type { LogWriter, LogWriterDeps } from './log-writer.ts'

export interface ReadRoundsDeps
  extends Pick<LogWriterDeps, 'linkedMember' | 'replies' | 'shard' | 'wake'>,
    Pick<MeshContext, 'node'> {
  readonly writer: LogWriter
}

export class ReadRounds implements ReadConfirmations {
  hasNoted = false
  readonly confirmsAllReplies = true
  /** An entry that the primary lacks once it serves can never take effect. */
  readonly mayHaveOrphans = false
  readonly #deps: ReadRoundsDeps
  #wantsAll = false

  constructor(deps: ReadRoundsDeps) {
    this.#deps = deps
  }

  note(database: number, key: Buffer, start: number, end: number, _slot: number, wantsAll: boolean): void {
    this.hasNoted = true
    this.#wantsAll ||= wantsAll
    if (wantsAll && this.#deps.node.config.is('read-repair'))
      this.#deps.shard()?.primary?.antiEntropy.checkKey(nameOf(database, key, start, end))
  }

  noteSlot(): void {
    this.hasNoted = true
  }

  forget(): void {
    this.hasNoted = this.#wantsAll = false
  }

  join(barrier: Barrier): void {
    this.#join(barrier, this.#wantsAll)
    this.forget()
  }

  /**
   * The commit of the request's own write confirms the term. So does a coordinator that followed this primary when it sent the
   * request, if the two are a majority: no later primary can have been elected by then.
   */
  joinWithoutRound(isWrite: boolean, voterId: string | undefined): boolean {
    const { linkedMember, writer } = this.#deps
    const shard = this.#deps.shard()
    if (!shard?.primary?.mayPropose || this.#wantsAll) return false
    const { configuration, host } = shard.state
    const coordinator = voterId === undefined ? undefined : linkedMember(voterId)
    if (
      !isWrite &&
      !hasMajority(configuration.voters, (voter) => voter === host.self || voter === coordinator)
    )
      return false
    writer.touchUncommitted()
    this.forget()
    return true
  }

  confirm(_slots: readonly number[], done: (isConfirmed: boolean) => void): void {
    const barrier = new Barrier(false, { onConfirmed: () => done(true), onUnconfirmed: () => done(false) })
    this.#join(barrier, false)
    barrier.seal()
  }

  #join(barrier: Barrier, wantsAll: boolean): void {
    const { replies, wake, writer } = this.#deps
    const shard = this.#deps.shard()
    if (shard?.primary?.mayPropose) replies.addRead(barrier, shard, writer.lastNumber, wantsAll)
    else {
      barrier.expectOneMore()
      barrier.onReadRefused()
    }
    wake()
  }
}
