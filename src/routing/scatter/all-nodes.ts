/**
 * Implements the mesh-wide reads DBSIZE, KEYS, RANDOMKEY and SCAN. Each primary replies for its own slots once they are
 * all recovered, so a count during a failover is late rather than wrong.
 */
import type { Args } from '../../../resp/index.ts'
import type { CommandRow } from '../../commands/command-row.ts'
import { readCursor } from '../../commands/element-scan.ts'
import { CURSORS_PER_SLOT, slotOfCursor } from '../../commands/keys/walk-keys.ts'
import { NO_MEMBER } from '../../replication/ownership/owners-table.ts'
import { NOBODY, RECOVERING, SERVING, type SlotRoles } from '../../replication/ownership/slot-roles.ts'
import { ReplyPlaceholder } from '../../session/reply-placeholder.ts'
import { refuse, type Session } from '../../session/session.ts'
import { randomIndex } from '../../store/collections/random-choice.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { clientFlagsOf } from '../forwarding/forward-codec.ts'
import { NO_TRIES, type Tries } from '../forwarding/forward-frame.ts'
import { concatOf, errorAmong, integerOf, isNil, sumOf, tooLong } from '../forwarding/merge-replies.ts'
import {
  DOWN,
  errorReply,
  NOT_PRIMARY,
  NOT_SERVED,
  TOO_MANY_WAITING,
  UNREACHABLE,
} from '../forwarding/refusals.ts'
import { refuseOrSignal } from '../forwarding/signals.ts'
import type { SubRequestParts, SubRequestTaker } from '../forwarding/sub-request-sender.ts'
import { ScanWalk } from './scan.ts'

const COUNT = Buffer.from('*1\r\n$6\r\ndbsize\r\n', 'latin1')
const DRAW = Buffer.from('*1\r\n$9\r\nrandomkey\r\n', 'latin1')
const NIL_2 = Buffer.from('$-1\r\n', 'latin1')
const NIL_3 = Buffer.from('_\r\n', 'latin1')

export interface AllNodesParts extends SubRequestParts {
  readonly primaries: Primaries
}

export class AllNodes {
  readonly #parts: AllNodesParts

  constructor(parts: AllNodesParts) {
    this.#parts = parts
  }

  /** Returns true if the command should run locally, over the slots that this node serves. */
  route(session: Session, row: CommandRow, args: Args): boolean {
    const { gather } = row
    const cursor = gather === 'cursor' ? readCursor(args.bytes, args.starts[1]!, args.ends[1]!) : -1
    // An invalid cursor: the command itself replies with the error.
    if (gather === 'cursor' && !(cursor < SLOT_COUNT * CURSORS_PER_SLOT)) return true
    if (session.isProxied || this.#isAlone()) {
      return gather === 'cursor' ? this.#routeScan(session, args, cursor) : this.#routeWhole(session, args)
    }
    if (gather === 'cursor') this.#scan(session, args, cursor)
    else if (gather === 'any') this.#draw(session)
    else this.#sendRequest(session, row, args)
    return false
  }

  #isAlone(): boolean {
    const nodes = this.#parts.primaries.all()
    return nodes.length === 1 && nodes[0]!.id === this.#parts.selfId && this.#parts.primaries.isComplete
  }

  #routeWhole(session: Session, args: Args): boolean {
    const { roles, settings } = this.#parts
    const slot = roles.recoveringSlot
    if (slot >= 0) return this.#park(session, args, slot)
    return !roles.hasLapses || settings.allowsStaleReads || refuse(session, DOWN)
  }

  #routeScan(session: Session, args: Args, cursor: number): boolean {
    const { roles, settings } = this.#parts
    const slot = slotOfCursor(cursor)
    const role = roles.roles[slot]!
    if (role === RECOVERING) return this.#park(session, args, slot)
    if (role !== SERVING) return refuseOrSignal(session, NOT_PRIMARY)
    const isLapsed = roles.hasLapses && roles.isLapsed(slot)
    return !isLapsed || settings.allowsStaleReads || refuse(session, DOWN)
  }

  #park(session: Session, args: Args, slot: number): false {
    return this.#parts.parking.park(session, args, slot) ? false : refuse(session, TOO_MANY_WAITING)
  }

  #sendRequest(session: Session, row: CommandRow, args: Args): void {
    const place = new ReplyPlaceholder(session)
    const raw = Buffer.from(args.bytes.subarray(args.requestStart, args.requestEnd))
    const request = { raw, database: session.database, clientFlags: clientFlagsOf(session) }
    const join = row.gather === 'concat' ? concatOf : sumOf
    const round = new NodeRound(this.#parts, request, (_nodes, replies) => {
      const { replyBytesMax } = this.#parts.settings
      place.fill(errorAmong(replies, false) ?? tooLong(replies, replyBytesMax) ?? join(replies))
    })
    if (round.isWaiting) place.hold()
  }

  #draw(session: Session): void {
    const place = new ReplyPlaceholder(session)
    const { database, protocol } = session
    const request = { database, protocol, clientFlags: clientFlagsOf(session) }
    new RandomKey(this.#parts, request, (reply) => place.fill(reply))
    // Pause the client, or a later request could run between the two round trips.
    place.hold()
  }

  #scan(session: Session, args: Args, cursor: number): void {
    if (this.#parts.roles.roles[slotOfCursor(cursor)] === NOBODY) {
      refuse(session, NOT_SERVED)
      return
    }
    const place = new ReplyPlaceholder(session)
    const request = { args, cursor, database: session.database, clientFlags: clientFlagsOf(session) }
    new ScanWalk(this.#parts, request, (reply) => place.fill(reply))
  }
}

interface RoundRequest {
  readonly raw: Buffer
  readonly database: number
  readonly clientFlags: number
}

/** The reply of each node, or an error. */
type RoundDone = (nodes: readonly Primary[], replies: readonly Buffer[]) => void

/**
 * Sends the same read to every primary. If one does not reply or has lost its slots, the other replies no longer cover
 * all keys, so the fan-out restarts with the current primaries.
 */
class NodeRound implements SubRequestTaker {
  readonly #parts: AllNodesParts
  readonly #request: RoundRequest
  readonly #done: RoundDone
  readonly #nodes: readonly Primary[]
  readonly #replies: Buffer[] = []
  #pendingCount: number
  #isOver = false
  /** This node's own part has yet to run. */
  isWaiting = false

  constructor(parts: AllNodesParts, request: RoundRequest, done: RoundDone, tries = NO_TRIES) {
    this.#parts = parts
    this.#request = request
    this.#done = done
    this.#nodes = parts.primaries.all()
    this.#pendingCount = this.#nodes.length
    if (!parts.primaries.isComplete) this.#end([errorReply(NOT_SERVED)])
    for (const [place, { id, slot }] of this.#nodes.entries()) {
      if (this.#isOver) return
      const hasRun = parts.sender.send(id, { ...request, slot, isWrite: false }, this, place, tries)
      this.isWaiting ||= !hasRun
    }
  }

  fillReply(place: number, reply: Buffer): void {
    if (this.#isOver) return
    this.#replies[place] = reply
    this.#pendingCount--
    if (this.#pendingCount === 0) this.#end(this.#replies)
  }

  reroute(_place: number, tries: Tries): void {
    if (this.#isOver) return
    this.#isOver = true
    new NodeRound(this.#parts, this.#request, this.#done, tries)
  }

  #end(replies: readonly Buffer[]): void {
    this.#isOver = true
    this.#done(this.#nodes, replies)
  }
}

interface RandomKeyRequest {
  readonly database: number
  readonly clientFlags: number
  readonly protocol: 2 | 3
}

/**
 * Implements RANDOMKEY across all nodes. Each node reports its key count. One node is picked at random, weighted by
 * those counts, and returns a random key, so every key is equally likely. If its keys have expired in the meantime,
 * another node is picked.
 */
class RandomKey implements SubRequestTaker {
  readonly #parts: AllNodesParts
  readonly #request: RandomKeyRequest
  readonly #done: (reply: Buffer) => void
  #nodes: readonly Primary[] = []
  #counts: number[] = []

  constructor(parts: AllNodesParts, request: RandomKeyRequest, done: (reply: Buffer) => void) {
    this.#parts = parts
    this.#request = request
    this.#done = done
    const { database, clientFlags } = request
    new NodeRound(parts, { raw: COUNT, database, clientFlags }, (nodes, replies) =>
      this.#onCounts(nodes, replies),
    )
  }

  fillReply(place: number, reply: Buffer): void {
    if (!isNil(reply)) return this.#done(reply)
    this.#counts[place] = 0
    this.#draw(NO_TRIES)
  }

  reroute(place: number, tries: Tries): void {
    this.#counts[place] = 0
    this.#draw(tries)
  }

  #onCounts(nodes: readonly Primary[], replies: readonly Buffer[]): void {
    const error = errorAmong(replies, false)
    if (error !== undefined) return this.#done(error)
    this.#nodes = nodes
    this.#counts = replies.map(integerOf)
    this.#draw(NO_TRIES)
  }

  #draw(tries: Tries): void {
    const total = this.#counts.reduce((sum, count) => sum + count, 0)
    if (total === 0) return this.#done(this.#nothing(tries))
    let left = randomIndex(this.#parts.node.ports.random32, total)
    let place = 0
    for (; left >= this.#counts[place]!; place++) left -= this.#counts[place]!
    const { id, slot } = this.#nodes[place]!
    const { database, clientFlags } = this.#request
    this.#parts.sender.send(
      id,
      { raw: DRAW, slot, isWrite: false, database, clientFlags },
      this,
      place,
      tries,
    )
  }

  /** The reply when there are no keys or their nodes are unreachable. */
  #nothing(tries: Tries): Buffer {
    if (tries.count > 0) return UNREACHABLE
    return this.#request.protocol === 3 ? NIL_3 : NIL_2
  }
}

interface Primary {
  readonly id: string
  readonly slot: number
}

/**
 * Lists the nodes that are the primary of at least one slot, each with one of its slots. The list is cached until the
 * roles change.
 */
export class Primaries {
  readonly #roles: SlotRoles
  #nodes: readonly Primary[] = []
  #madeAt = -1

  constructor(roles: SlotRoles) {
    this.#roles = roles
  }

  all(): readonly Primary[] {
    const roles = this.#roles
    if (this.#madeAt === roles.counters.updates) return this.#nodes
    this.#madeAt = roles.counters.updates
    const slots = new Map<number, number>()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const primary = roles.primaries[slot]!
      if (primary !== NO_MEMBER && !slots.has(primary)) slots.set(primary, slot)
    }
    this.#nodes = [...slots.values()].map((slot) => ({ id: roles.primaryId(slot)!, slot }))
    return this.#nodes
  }

  /** Does every slot have a primary? */
  get isComplete(): boolean {
    return this.#roles.roles.indexOf(NOBODY) === -1
  }
}
