/**
 * Held replies [Machine]: the replies of one turn that depend on other owners, held back until those owners have replied.
 *
 *   replies of the turn   +----+-----------+-----+------+
 *                         | GET|  SET  OK  | GET | SET  |  -> later turns
 *                         +----+^----------+-----+------+
 *                               place: nothing behind it leaves before it is filled
 *
 * Once they are confirmed, the place is filled with nothing and all replies leave in order. Else wrong replies are replaced
 * first: a write gets -TIMEOUT; a command that changed nothing runs again, if its client has sent no request since.
 */
import { Barrier, type BarrierOwner } from '../../replication/writes/reply-barrier.ts'
import type { SessionConnection } from '../../session/session.ts'
import { STALE, UNCONFIRMED } from './refusals.ts'

const NOTHING = Buffer.alloc(0)
/** Runs the turn's only request again; false: that is not possible. */
export type RunAgain = (turn: HeldReplies) => boolean

export class HeldReplies implements BarrierOwner {
  readonly barrier: Barrier
  readonly #connection: SessionConnection
  readonly #place: number
  readonly #distances: number[] = []
  /** Which of these replies report a write. */
  readonly #areWrites: boolean[] = []
  readonly #runAgain: RunAgain | null

  /** `length`: where the first held reply begins in the output. */
  constructor(connection: SessionConnection, length: number, wantsAll: boolean, runAgain: RunAgain | null) {
    this.barrier = new Barrier(wantsAll, this)
    this.#connection = connection
    this.#place = connection.reserveReply(length)
    this.#runAgain = runAgain
  }

  hold(length: number, isWrite: boolean): void {
    this.#distances.push(this.#connection.distanceFrom(this.#place, length))
    this.#areWrites.push(isWrite)
  }

  onConfirmed(): void {
    this.#connection.fillReply(this.#place, NOTHING)
  }

  onUnconfirmed(): void {
    const { hasOpenWrites, hasRefusedReads } = this.barrier
    const isAlone = this.#distances.length === 1 && !hasOpenWrites
    if (isAlone && this.#runAgain?.(this)) return
    const failed = this.#areWrites.map((isWrite) => (isWrite ? hasOpenWrites : hasRefusedReads))
    const errors = this.#areWrites.map((isWrite) => (isWrite ? UNCONFIRMED : STALE))
    this.#replace(
      this.#distances.filter((_, at) => failed[at]),
      errors.filter((_, at) => failed[at]),
    )
  }

  /** The reply of the request that ran again. */
  fillReply(_place: number, reply: Buffer): void {
    this.#replace(this.#distances, [reply])
  }

  #replace(distances: readonly number[], replies: readonly Buffer[]): void {
    this.#connection.replaceReplies(this.#place, distances, replies)
    this.#connection.fillReply(this.#place, NOTHING)
  }
}
