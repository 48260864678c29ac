/**
 * Implements MULTI, WATCH and EXEC in a mesh. Commands are queued on the coordinator. EXEC runs as a single command on
 * the primary of all its keys:
 *
 *   this node       -> EXEC runs locally, as on a standalone node
 *   another node    -> the whole queue is forwarded as one request, whose reply is the EXEC reply
 *   several slots   -> -CROSSSLOT at queue time, except in single-primary mode (slot-rule.ts)
 *
 * If a watched key has another primary, WATCH fetches the key's version from it. The version is sent with EXEC and
 * compared by the node that runs it. Session commands are forwarded only if their definition allows it. Subscription
 * and admin commands run on the coordinator after the primary has run the rest, and their replies are inserted at the
 * right positions.
 */

import { type Args, replyEnd } from '../../../resp/index.ts'
import { readInteger } from '../../commands/arguments.ts'
import type { CommandRow } from '../../commands/command-row.ts'
import { recycleTransaction } from '../../commands/transactions/transactions.ts'
import { NO_MEMBER } from '../../replication/ownership/owners-table.ts'
import { ELSEWHERE, SERVING } from '../../replication/ownership/slot-roles.ts'
import { ReplyPlaceholder } from '../../session/reply-placeholder.ts'
import { refuse, type Session } from '../../session/session.ts'
import type { Transaction } from '../../session/transaction.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import { clientFlagsOf } from '../forwarding/forward-codec.ts'
import { NO_TRIES, type Tries } from '../forwarding/forward-frame.ts'
import { arrayHead, elementsOf, isError, isNil, OK } from '../forwarding/merge-replies.ts'
import { awaitsPrimary } from '../forwarding/parking.ts'
import { allNodes, crossSlot, MALFORMED, NOT_SERVED, UNREACHABLE } from '../forwarding/refusals.ts'
import type { RequestKeys } from '../forwarding/request-keys.ts'
import type { RequestWriter } from '../forwarding/request-writer.ts'
import { isOneSlot, isPlain, isTogether, namesOtherSlots } from '../forwarding/slot-rule.ts'
import type { SubRequest, SubRequestParts, SubRequestTaker } from '../forwarding/sub-request-sender.ts'
import { wrapped } from '../forwarding/user-wrapper.ts'
import { queryKeys } from '../internal-commands/fetch-keys.ts'
import {
  type InternalCommands,
  type QueuedKeys,
  refusalOfExec,
  TRANSACTION,
  VERSIONS,
} from '../internal-commands/internal-commands.ts'
import { isMessage, isSubscribing } from '../pubsub/shard-channels.ts'

export interface TransactionsParts extends SubRequestParts {
  readonly queued: QueuedKeys
  readonly keys: RequestKeys
  readonly remote: InternalCommands
}

export class Transactions {
  readonly #parts: TransactionsParts

  constructor(parts: TransactionsParts) {
    this.#parts = parts
  }

  /** Returns an error if the request cannot be queued in the transaction. */
  refusesQueued(session: Session, row: CommandRow, args: Args): string | undefined {
    const { call, keys, queued, roles, settings } = this.#parts
    if (session.isProxied || isSubscribing(row)) return undefined
    const isSpread = !isTogether(roles)
    const transaction = session.transaction!
    if (row.spread === 'all-nodes')
      return isSpread ? remembered(transaction, allNodes(row.upperName)) : undefined
    if (!isSpread && transaction.slot !== -1 && !settings.redirects) return undefined
    keys.read(row, args)
    if (keys.count === 0) return undefined
    const first = transaction.slot === -1 ? keys.slots[0]! : transaction.slot
    if (isSpread && (!isOneSlot(keys.slots, first) || namesOtherSlots(row, call, args, first)))
      return remembered(transaction, crossSlot(queued.strayKeys(transaction, { row, args })))
    transaction.slot = first
    return settings.redirects && !session.isHttp && !keys.hasGrouped(args)
      ? this.#redirection(session, first)
      : undefined
  }

  /** Returns true if EXEC should run locally now. */
  routeExec(session: Session, args: Args): boolean {
    const { groups, remote, node, queued, roles, selfId } = this.#parts
    const { transaction } = session
    if (transaction === null || transaction.hasError || session.isProxied) return true
    if (node.watches.isTouched(session)) return true
    queued.read(transaction, roles)
    const { slots } = queued
    for (const [, key] of node.watches.keysOf(session)) queued.addSlot(groups.slotOf(key, 0, key.length))
    const watched = session.watches?.remote ?? []
    for (const { key } of watched) queued.addSlot(groups.slotOf(key, 0, key.length))
    // Such a command runs only where all slots have one primary, so any slot leads to it.
    if (queued.overAllNodes !== undefined || (queued.hasUnnamedKeys && isTogether(roles))) queued.addSlot(0)
    if (queued.followsWrites && roles.isTogether && roles.roles[0] === ELSEWHERE) queued.addSlot(0)
    const refusal = remote.refusesSlots(session, slots, () => [
      ...node.watches.keysOf(session).map(([, key]) => key),
      ...watched.map(({ key }) => key),
    ])
    if (refusal !== undefined) return this.#discard(session, refusal)
    const first = slots[0]
    if (first === undefined) return true
    if (roles.primaries[first] === NO_MEMBER)
      return (
        !awaitsPrimary(this.#parts, session, args, first, NOT_SERVED) && this.#discard(session, NOT_SERVED)
      )
    if (roles.primaryId(first) !== selfId) return this.#sendOn(session, transaction, first)
    const obstacle = remote.obstacleOfExec(session, args, slots)
    if (obstacle === 'parked') return false
    if (obstacle !== undefined) return this.#discard(session, refusalOfExec(obstacle))
    const isTouched = watched.some(({ database, key, token }) => remote.isTouched(database, key, token))
    return !isTouched || this.#abort(session)
  }

  /** Returns true if all keys can be watched locally. */
  routeWatch(session: Session, row: CommandRow, args: Args): boolean {
    const { keys, node, roles } = this.#parts
    if (session.transaction !== null || session.isProxied) return true
    keys.read(row, args)
    if (keys.slots.every((slot) => roles.roles[slot] === SERVING)) return true
    const unserved = keys.slots.find((slot) => roles.primaries[slot] === NO_MEMBER)
    if (unserved !== undefined)
      return !awaitsPrimary(this.#parts, session, args, unserved, NOT_SERVED) && refuse(session, NOT_SERVED)
    const bytes = args.ends[args.count - 1]! - args.starts[1]!
    const refusal = node.watches.refusal(session, args.count - 1, bytes)
    if (refusal !== undefined) return refuse(session, refusal)
    watchRemote(this.#parts, session, args)
    return false
  }

  /** Clients that follow redirections are sent to the node where they should queue. */
  #redirection(session: Session, slot: number): string | undefined {
    const { roles, selfId, settings } = this.#parts
    const id = roles.primaryId(slot)
    if (id === undefined || id === selfId) return undefined
    const address = settings.clientAddressOf(id, session)
    return address === undefined ? undefined : `MOVED ${slot} ${address}`
  }

  #sendOn(session: Session, transaction: Transaction, slot: number): boolean {
    const { node, queued } = this.#parts
    // These keys were watched here until their slots moved: it is unknown whether they have changed since.
    if (node.watches.keysOf(session).length > 0) return this.#abort(session)
    const { needsSession } = queued
    new ForwardedTransaction(this.#parts, session, transaction, slot, needsSession)
    this.#drop(session)
    // Dispatch shows the queue to monitors, and tracks its keys, when the router has taken it.
    if (!needsSession && !node.monitors.isWatched && session.tracker === null) recycleTransaction(transaction)
    return false
  }

  #abort(session: Session): false {
    this.#drop(session)
    session.writer.nilArray()
    return false
  }

  #discard(session: Session, error: string): false {
    this.#drop(session)
    return refuse(session, error)
  }

  #drop(session: Session): void {
    session.transaction = null
    this.#parts.node.watches.unwatch(session)
  }
}

/**
 * Handles a WATCH that includes keys with other primaries by fetching their versions. The client gets OK and resumes
 * once all primaries have replied. Local keys are watched as usual at that point.
 */
function watchRemote(parts: TransactionsParts, session: Session, args: Args): void {
  const place = new ReplyPlaceholder(session)
  const { database } = session
  const own: Buffer[] = []
  const keys: Buffer[] = []
  for (let i = 1; i < args.count; i++) {
    const isOwn =
      parts.roles.roles[parts.groups.slotOf(args.bytes, args.starts[i]!, args.ends[i]!)] === SERVING
    if (isOwn) own.push(args.copy(i))
    else keys.push(args.copy(i))
  }
  place.hold()
  const question = { name: VERSIONS, keys, database, clientFlags: clientFlagsOf(session) }
  queryKeys(parts, question, (error, answers) => {
    if (error !== undefined) return place.fill(error)
    const { watches } = parts.node
    for (const key of own) watches.watch(session, key, 0, key.length)
    for (const [i, key] of keys.entries()) {
      watches.watchRemote(session, { database, key, token: answers[i]!.toString('latin1') })
    }
    place.fill(OK)
  })
}

/** Saves the error so that EXEC can repeat it, because most libraries surface only the EXEC error. */
function remembered(transaction: Transaction, refusal: string): string {
  transaction.refusal ??= refusal
  return refusal
}

/**
 * An EXEC forwarded to the primary of its keys, as one request with the queued commands and the versions of the watched
 * keys. If the slots move, the request follows the first slot. Its primary refuses a cross-slot transaction if the mesh
 * has since become sharded.
 */
class ForwardedTransaction implements SubRequestTaker {
  readonly #parts: SubRequestParts
  readonly #session: Session
  readonly #place: ReplyPlaceholder
  readonly #request: SubRequest
  /** The queue, if some of its requests need the session at this node. */
  readonly #kept: Transaction | null

  constructor(
    parts: SubRequestParts,
    session: Session,
    transaction: Transaction,
    slot: number,
    needsSession: boolean,
  ) {
    this.#parts = parts
    this.#session = session
    this.#place = new ReplyPlaceholder(session)
    this.#kept = needsSession ? transaction : null
    // The client's next request must see the session changes that the transaction makes.
    if (needsSession) this.#place.hold()
    this.#request = {
      raw: wrapped(session.user, rawOf(parts.writer, session, transaction)),
      slot,
      isWrite: mayWrite(transaction),
      isOneSlot: !isTogether(parts.roles),
      isPlain: (transaction.rows as CommandRow[]).every((row) => isPlain(row) && !isMessage(row)),
      database: session.database,
      clientFlags: clientFlagsOf(session),
    }
    this.reroute(0, NO_TRIES)
  }

  fillReply(_place: number, reply: Buffer): void {
    const hasRun = !isError(reply) && !isNil(reply)
    this.#place.fill(hasRun && this.#kept !== null ? this.#complete(this.#kept, reply) : reply)
  }

  /**
   * Runs the requests that were not forwarded, applies each successful SELECT, and merges the results with the
   * primary's `reply`.
   */
  #complete(transaction: Transaction, reply: Buffer): Buffer {
    const theirs = splitArray(reply)
    if (theirs?.length !== transaction.rows.filter((row) => (row as CommandRow).travels).length)
      return MALFORMED
    const pieces = [arrayHead(transaction.count)]
    let next = 0
    transaction.rewind()
    for (let queued = transaction.next(); queued !== undefined; queued = transaction.next()) {
      const row = queued.row as CommandRow
      const { args } = queued
      if (row.name === 'select' && !isError(theirs[next]!))
        this.#session.database = readInteger(args.bytes, args.starts[1]!, args.ends[1]!)
      if (row.travels) pieces.push(theirs[next++]!)
      // A subscription for a disconnected client would never be cleaned up.
      else if (!isSubscribing(row) || this.#parts.node.clients.get(this.#session.id) === this.#session)
        pieces.push(this.#parts.dispatch.runQueued(this.#session, row, args))
    }
    return Buffer.concat(pieces)
  }

  reroute(_place: number, tries: Tries): void {
    const { roles, sender } = this.#parts
    const id = roles.primaryId(this.#request.slot)
    if (id === undefined) return this.#place.fill(UNREACHABLE)
    if (!sender.send(id, this.#request, this, 0, tries)) this.#place.hold()
  }
}

/** Returns the elements of an array reply, or undefined if it is malformed. */
function splitArray(reply: Buffer): Buffer[] | undefined {
  const elements: Buffer[] = []
  let { at } = elementsOf(reply)
  try {
    while (at < reply.length) elements.push(reply.subarray(at, (at = replyEnd(reply, at))))
  } catch {
    return undefined
  }
  return at === reply.length ? elements : undefined
}

function mayWrite(transaction: Transaction): boolean {
  transaction.rewind()
  for (let queued = transaction.next(); queued !== undefined; queued = transaction.next()) {
    const row = queued.row as CommandRow
    // Treat a publish as a write, so that retries cannot deliver it twice.
    if (row.mayWrite(queued.args) || isMessage(row)) return true
  }
  return false
}

const requests = new ByteWriter()

function rawOf(writer: RequestWriter, session: Session, transaction: Transaction): Buffer {
  const watched = session.watches?.remote ?? []
  transaction.rewind()
  for (let queued = transaction.next(); queued !== undefined; queued = transaction.next()) {
    const { bytes, requestEnd, requestStart } = queued.args
    if ((queued.row as CommandRow).travels) requests.raw(bytes, requestStart, requestEnd)
  }
  writer.begin(2 + watched.length * 3).text(TRANSACTION)
  for (const { database, key, token } of watched) {
    writer.text(String(database)).bytes(key, 0, key.length).text(token)
  }
  const raw = writer.bytes(requests.bytes, 0, requests.length).end()
  requests.clear()
  return raw
}
