/**
 * Holds back the replies to locally executed requests until a quorum has committed their writes or voted for their
 * reads (read-index.ts). All such replies in one turn (the requests that a connection serves in one go) share a
 * barrier.
 */

import { type Args, Spares } from '../../../resp/index.ts'
import { READONLY, SCRIPT_MAY_WRITE } from '../../commands/command.ts'
import type { CommandRow } from '../../commands/command-row.ts'
import { needsWriteQuorum } from '../../commands/scripting/script-lookup.ts'
import { Barrier, type BarrierOwner, isWriteWait, waitOf } from '../../replication/writes/reply-barrier.ts'
import { empty } from '../../scheduling/reused-lists.ts'
import type { Session, SessionConnection } from '../../session/session.ts'
import { clientFlagsOf } from './forward-codec.ts'
import { type ForwardItem, newItem } from './forward-frame.ts'
import { Forwarded } from './forwarded-requests.ts'
import { NOTHING } from './merge-replies.ts'
import { STALE, UNCONFIRMED } from './refusals.ts'
import { RequestKeys } from './request-keys.ts'
import type { RoutingParts } from './routing-parts.ts'

/** Larger requests that changed nothing are not copied for a retry, which is rarely needed. */
const REPEATED_BYTES_MAX = 16_384

const SPARES_MAX = 1024

export interface TurnBarriersParts extends RoutingParts {
  /** Refreshed before each turn. While the lease has expired, even reads at level ONE need votes from other owners. */
  readonly lease: { readonly isOver: boolean; readonly lookedMs: number; look(): void }
}

export class TurnBarriers {
  /** The slot of the current request if it only reads one key, or -1 if its reply may expose any write. */
  readSlot = -1
  readonly #parts: TurnBarriersParts
  readonly #keys: RequestKeys
  /** The turns in progress. There are several when a request unblocks waiting clients. */
  readonly #turns: HeldReplies[] = []
  readonly #spares: Spares<HeldReplies> = new Spares(SPARES_MAX, () => new HeldReplies(this.#spares))
  /** The last request that changed nothing. */
  #unchanged: Args | null = null

  constructor(parts: TurnBarriersParts) {
    this.#parts = parts
    this.#keys = new RequestKeys(parts.call)
  }

  onUnchanged(session: Session, row: CommandRow, args: Args): void {
    if (row.actsAsClient) return
    const isWrite = needsWriteQuorum(this.#parts.call.node.scripting, row, args)
    const level = isWrite ? session.writeLevel : session.readLevel
    const { lease, readIndex, space } = this.#parts
    // A READONLY client accepts the copy of a replica, which has no lease.
    if (level === 'one' && (!lease.isOver || (session.isReadonly && !isWrite))) return
    if (!isWrite && (row.flags & (READONLY | SCRIPT_MAY_WRITE)) === 0) return
    const keys = this.#keys
    keys.read(row, args)
    const database = space.databaseMap[session.database]!
    for (let i = 0; i < keys.count; i++) {
      const at = keys.positions[i]!
      readIndex.note(
        database,
        args.bytes,
        args.starts[at]!,
        args.ends[at]!,
        keys.slots[i]!,
        level === 'all',
        isWrite,
      )
    }
    this.#unchanged = keys.count === 0 ? null : args
  }

  /** Seals the barrier so that it can complete, now that all writes of the turn are known. */
  onTurnEnd(session: Session): void {
    const turn = this.#turnOf(session)
    if (turn === undefined) return
    const last = this.#turns.pop()!
    if (last !== turn) this.#turns[this.#turns.indexOf(turn)] = last
    turn.barrier.seal()
  }

  #turnOf({ connection }: Session): HeldReplies | undefined {
    const turns = this.#turns
    for (let at = turns.length - 1; at >= 0; at--) if (turns[at]!.connection === connection) return turns[at]
    return undefined
  }

  onWritten(session: Session, length: number): void {
    const { batches, leases, readIndex } = this.#parts
    const { connection } = session
    const forwarded = connection instanceof Forwarded ? connection : undefined
    const wantsAll = session.writeLevel === 'all'
    if (session.writeLevel === 'one') batches.forgetTouched()
    const isWrite = batches.hasTouched
    const isVoted = readIndex.hasNoted && !wantsAll && readIndex.joinWithoutRound(isWrite, forwarded?.voterId)
    if (batches.hasTouched || readIndex.hasNoted) {
      const wait = waitOf(wantsAll, isWrite, isVoted)
      const barrier =
        forwarded === undefined
          ? this.#turnFor(session, length, !isWrite).hold(length, wait)
          : forwarded.barrierFor(
              wait,
              wantsAll || readIndex.hasNoted ? 0 : batches.lastSharedWith(forwarded.remoteAddress),
            )
      batches.joinTouched(barrier)
      if (readIndex.hasNoted) readIndex.join(barrier)
    }
    if (forwarded !== undefined) return
    if (isWrite) leases.ownWriteCount++
    if (leases.count > 0) this.#awaitHolders(session, length)
  }

  /** Rule 1 of granted-leases.ts. A forwarded frame waits as a whole. */
  #awaitHolders(session: Session, length: number): void {
    const { leases } = this.#parts
    const number = this.readSlot === -1 ? leases.lastNumber : leases.batchOf[this.readSlot]!
    this.readSlot = -1
    if (!leases.isStable(number)) leases.join(this.#turnFor(session, length, false).barrier, number)
  }

  /** `length` is the output offset at which the reply begins. */
  #turnFor(session: Session, length: number, mayRepeat: boolean): HeldReplies {
    let turn = this.#turnOf(session)
    if (turn !== undefined) return turn
    turn = this.#spares.take()
    turn.begin(session.connection, length, mayRepeat ? this.#repeat(session) : null)
    this.#turns.push(turn)
    return turn
  }

  /** Keeps the request that has just run and changed nothing, so that it can run again at the slot's new primary. */
  #repeat(session: Session): RunAgain | null {
    const { call, forwards } = this.#parts
    const args = this.#unchanged
    // A command inside a transaction cannot be retried on its own.
    if (args === null || args !== call.args || args.requestEnd - args.requestStart > REPEATED_BYTES_MAX)
      return null
    // A forwarded request that blocks would hold up all others in its frame.
    if (call.row.mayWait(args)) return null
    const raw = Buffer.from(args.bytes.subarray(args.requestStart, args.requestEnd))
    const item = describe(newItem(), session, this.#keys.slots[0]!, call.row.mayWrite(args))
    return (turn) => {
      if (session.requestCount !== item.request) return false
      forwards.retry({ ...item, taker: turn }, this.#parts.selfId, raw)
      return true
    }
  }
}

/** Populates an item from the client's current request. The caller sets the reply's destination. */
export function describe(item: ForwardItem, session: Session, slot: number, isWrite: boolean): ForwardItem {
  item.slot = slot
  item.isWrite = isWrite
  item.database = session.database
  item.clientFlags = clientFlagsOf(session)
  item.origin = session
  item.request = session.requestCount
  return item
}

/** Retries the turn's only request. Returns false if that is not possible. */
type RunAgain = (turn: HeldReplies) => boolean

/**
 * The replies of one turn that depend on other owners, held back until those owners have replied.
 *
 *   replies of the turn   +----+-----------+-----+------+
 *                         | GET|  SET  OK  | GET | SET  |  -> later turns
 *                         +----+^----------+-----+------+
 *                               placeholder: nothing after it is sent until it is filled
 *
 * On commit, the placeholder is filled with zero bytes and all replies are sent in order. On failure, the invalid
 * replies are replaced first: a write gets -TIMEOUT, and a command that changed nothing is retried if its client has
 * sent no request since.
 */
export class HeldReplies implements BarrierOwner {
  readonly barrier = new Barrier(false, this)
  /** Null while this object is in the pool. */
  connection: SessionConnection | null = null
  #place = 0
  readonly #distances: number[] = []
  /** What each of these replies waits for. */
  readonly #waits: number[] = []
  #runAgain: RunAgain | null = null
  readonly #spares: Spares<HeldReplies> | null

  /** The object returns itself to `pool` when its barrier succeeds. */
  constructor(spares: Spares<HeldReplies> | null = null) {
    this.#spares = spares
  }

  /** `length` is the output offset of the first held reply. */
  begin(connection: SessionConnection, length: number, runAgain: RunAgain | null): void {
    this.connection = connection
    this.#place = connection.reserveReply(length)
    this.#runAgain = runAgain
  }

  /** Returns the barrier that the writes and reads of this reply join. */
  hold(length: number, wait: number): Barrier {
    this.#distances.push(this.connection!.distanceFrom(this.#place, length))
    this.#waits.push(wait)
    return this.barrier.at(wait)
  }

  onConfirmed(): void {
    this.connection!.fillReply(this.#place, NOTHING)
    this.connection = null
    this.#runAgain = null
    empty(this.#distances)
    empty(this.#waits)
    this.barrier.reset()
    this.#spares?.give(this)
  }

  onUnconfirmed(): void {
    const waits = this.#waits
    if (waits.length === 1 && this.#runAgain?.(this)) return
    const failed = waits.map((wait) => this.barrier.hasFailed(wait))
    const errors = waits.map((wait) => (isWriteWait(wait) ? UNCONFIRMED : STALE))
    this.#replace(
      this.#distances.filter((_, at) => failed[at]),
      errors.filter((_, at) => failed[at]),
    )
  }

  /** Receives the reply to the retried request. */
  fillReply(_place: number, reply: Buffer): void {
    this.#replace(this.#distances, [reply])
  }

  #replace(distances: readonly number[], replies: readonly Buffer[]): void {
    this.connection!.replaceReplies(this.#place, distances, replies)
    this.connection!.fillReply(this.#place, NOTHING)
  }
}
