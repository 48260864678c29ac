/**
 * Router [Machine]: decides where a request runs. Dispatch asks it before each request that touches keys, in a mesh:
 *
 *   this node is the primary, slot recovered        -> here
 *   this node is the primary, slot recovering       -> parked until the slot is recovered
 *   another node is the primary                     -> forwarded (or -MOVED, for clients that want redirections)
 *   no primary, or the primary reaches no quorum    -> refused before anything is touched
 *
 * Dispatch also reports each request that wrote, or whose reply depends on a quorum (read-index.ts). The router adds that
 * reply to the turn's barrier.
 */
import type { Args } from '../../resp/index.ts'
import type { Call } from '../commands/call.ts'
import { BLOCKING, PUBSUB, READONLY, WRITE } from '../commands/command.ts'
import type { CommandRow } from '../commands/command-row.ts'
import { ELSEWHERE, NOBODY, SERVING, type SlotRoles } from '../replication/ownership/slot-roles.ts'
import type { ReadIndex } from '../replication/reads/read-index.ts'
import type { Batches } from '../replication/writes/batches.ts'
import type { Barrier } from '../replication/writes/reply-barrier.ts'
import { stricter } from '../session/consistency-level.ts'
import type { ConsistencyPolicy } from '../session/consistency-policy.ts'
import type { RequestRouter } from '../session/request-router.ts'
import type { Session } from '../session/session.ts'
import type { Keyspace } from '../store/keyspace.ts'
import { carriedBytesMax } from '../transport/frame.ts'
import type { BlockingRequests } from './blocking/blocking-requests.ts'
import { clientFlagsOf } from './forwarding/forward-codec.ts'
import type { ForwardItem, ReplyTaker } from './forwarding/forward-frame.ts'
import { Forwarded } from './forwarding/forwarded-requests.ts'
import { HeldReplies, type RunAgain } from './forwarding/held-replies.ts'
import { NO_OWNERS, NO_ROOM, type Parking } from './forwarding/parking.ts'
import {
  DOWN,
  NOT_PRIMARY,
  NOT_SERVED,
  OVERLOADED,
  TOO_FEW_OWNERS,
  TOO_LONG,
  TOO_MANY_WAITING,
} from './forwarding/refusals.ts'
import { RequestKeys } from './forwarding/request-keys.ts'
import type { RouterSettings } from './forwarding/router-settings.ts'
import type { Forwards } from './forwarding.ts'
import { refusesShardChannels } from './pubsub/shard-channels.ts'
import type { ScatterGather } from './scatter-gather.ts'

const ERROR_MARK = 45

/** Longer requests that changed nothing are not kept for a second run, which is rarely needed. */
const REPEATED_BYTES_MAX = 16_384

/** For clients that turned their replies off (CLIENT REPLY). */
const UNHEARD: ReplyTaker = { fillSlot() {} }

export interface FullOwners {
  /** Number of peers that are out of memory and can evict nothing. */
  readonly fullCount: number
  /** Is another owner of this slot out of memory? */
  isFullAt(slot: number): boolean
}

export interface RouterParts {
  readonly selfId: string
  readonly space: Keyspace
  readonly call: Call
  readonly roles: SlotRoles
  readonly batches: Batches
  readonly readIndex: ReadIndex
  /** `isOver`: even reads at level ONE need votes of other owners. `look` checks that before each turn. */
  readonly lease: { readonly isOver: boolean; look(): void }
  readonly eviction: FullOwners
  readonly forwards: Forwards
  readonly parking: Parking
  readonly scatterGather: ScatterGather
  readonly waits: BlockingRequests
}

export class Router implements RequestRouter {
  readonly settings: RouterSettings
  /** True while this node starts: requests that need slot owners are parked until the owners are known. */
  isClosed = false
  readonly #parts: RouterParts
  readonly #keys: RequestKeys
  readonly #turns = new Map<Session, HeldReplies>()
  /** The last request that changed nothing. */
  #unchanged: Args | null = null

  constructor(parts: RouterParts, settings: RouterSettings) {
    this.#parts = parts
    this.#keys = new RequestKeys(parts.call)
    this.settings = settings
  }

  get hasWritten(): boolean {
    return this.#parts.batches.hasTouched || this.#parts.readIndex.hasNoted
  }

  get confirmsReads(): boolean {
    return this.#parts.lease.isOver
  }

  onUnchanged(session: Session, row: CommandRow, args: Args): void {
    const isWrite = (row.flags & WRITE) !== 0
    const level = isWrite ? session.writeLevel : session.readLevel
    const { lease, readIndex, space } = this.#parts
    if ((level === 'one' && !lease.isOver) || (!isWrite && (row.flags & READONLY) === 0)) return
    const keys = this.#keys
    keys.read(row, args)
    const database = space.databaseMap[session.database]!
    for (let i = 0; i < keys.count; i++) {
      const at = keys.positions[i]!
      readIndex.note(database, args.bytes, args.starts[at]!, args.ends[at]!, keys.slots[i]!, level === 'all')
    }
    this.#unchanged = args
  }

  route(session: Session, row: CommandRow, args: Args): boolean {
    if (args.requestEnd - args.requestStart > carriedBytesMax) return this.#refuse(session, TOO_LONG)
    if (this.isClosed && needsOwners(row) && !session.isProxied) return this.#park(session, args, NO_OWNERS)
    if (this.settings.policy !== null) this.#obey(this.settings.policy, session, row, args)
    const { first, last } = row.keys
    if (first !== 0 && first === last && row.findKeys === undefined) {
      const { ahead } = this.#parts.space
      ahead.place(args.bytes, args.starts[first]!, args.ends[first]!)
      const { slot } = ahead
      const { roles } = this.#parts
      const isPlain = session.readLevel !== 'all' && session.writeLevel !== 'all'
      if (isPlain && roles.roles[slot] === SERVING && !roles.hasLapses) return true
      return this.#admitSlot(session, row, args, slot)
    }
    if (first === 0 && row.findKeys === undefined) return this.#admitKeyless(session, row, args)
    return this.#admitKeys(session, row, args)
  }

  hasTakenOver(session: Session, replyPlace: number): boolean {
    const { writer } = session
    const isRefused = writer.length > replyPlace && writer.bytes[replyPlace] === ERROR_MARK
    return !isRefused && !this.#parts.parking.has(session)
  }

  hasKeysElsewhere(row: CommandRow, args: Args): boolean {
    const { roles } = this.#parts.roles
    this.#keys.read(row, args)
    return this.#keys.slots.some((slot) => roles[slot] === ELSEWHERE)
  }

  growsFullOwner(row: CommandRow, args: Args): boolean {
    const { eviction } = this.#parts
    if (eviction.fullCount === 0) return false
    this.#keys.read(row, args)
    return this.#keys.slots.some((slot) => this.isFullAt(slot))
  }

  isFullAt(slot: number): boolean {
    const { eviction, roles } = this.#parts
    return roles.roles[slot] === SERVING && eviction.isFullAt(slot)
  }

  refusesQueued(session: Session, row: CommandRow, args: Args): string | undefined {
    const { policy } = this.settings
    if (policy !== null) {
      const transaction = session.transaction!
      this.#obey(policy, session, row, args)
      transaction.readLevel = stricter(transaction.readLevel, session.readLevel)
      transaction.writeLevel = stricter(transaction.writeLevel, session.writeLevel)
    }
    return this.#parts.scatterGather.refusesQueued(session, row, args)
  }

  onTurnStart(): void {
    this.#parts.lease.look()
    this.forgetWritten()
  }

  /** All writes of the turn are known: seal the barrier, so that it can be confirmed. */
  onTurnEnd(session: Session): void {
    const turn = this.#turns.get(session)
    if (turn === undefined) return
    this.#turns.delete(session)
    turn.barrier.seal()
  }

  onWritten(session: Session, length: number): void {
    const { batches, readIndex } = this.#parts
    if (session.writeLevel === 'one') batches.forgetTouched()
    const isWrite = batches.hasTouched
    if (!isWrite && !readIndex.hasNoted) return
    const barrier = this.#barrierOf(session, length, isWrite)
    if (isWrite) batches.joinTouched(barrier)
    if (readIndex.hasNoted) readIndex.join(barrier)
  }

  #barrierOf(session: Session, length: number, isWrite: boolean): Barrier {
    const { link } = session
    const wantsAll = session.writeLevel === 'all'
    if (link instanceof Forwarded) {
      const { batches, readIndex } = this.#parts
      const batch = wantsAll || readIndex.hasNoted ? 0 : batches.lastSharedWith(link.remoteAddress)
      return link.barrierFor(wantsAll, isWrite, batch)
    }
    let turn = this.#turns.get(session)
    if (turn === undefined) {
      turn = new HeldReplies(link, length, wantsAll, isWrite ? null : this.#repeat(session))
      this.#turns.set(session, turn)
    }
    turn.hold(length, isWrite)
    return turn.barrier
  }

  /** Keeps the request that has just run and changed nothing, so that it can run again at the slot's new primary. */
  #repeat(session: Session): RunAgain | null {
    const { call, forwards } = this.#parts
    const args = this.#unchanged
    // A command of a transaction cannot run again without the transaction.
    if (args === null || args !== call.args || args.requestEnd - args.requestStart > REPEATED_BYTES_MAX)
      return null
    const raw = Buffer.from(args.bytes.subarray(args.requestStart, args.requestEnd))
    const item = itemOf(session, this.#keys.slots[0]!, call.row.mayWrite(args), UNHEARD, 0)
    return (turn) => {
      if (session.requestCount !== item.request) return false
      forwards.retry({ ...item, link: turn }, raw, 0, raw.length)
      return true
    }
  }

  forget(session: Session): void {
    this.onTurnEnd(session)
    this.#parts.parking.forget(session)
    this.#parts.scatterGather.forget(session)
    this.#parts.waits.forget(session)
  }

  unblock(session: Session, withError: boolean): boolean {
    return this.#parts.waits.unblock(session, withError)
  }

  acknowledgements(session: Session): number {
    if (session.writeLevel === 'one') return 0
    const { copies, members } = this.#parts.roles.table
    const others = Math.max(0, Math.min(copies, members.length) - 1)
    return session.writeLevel === 'all' ? others : Math.floor((others + 1) / 2)
  }

  forgetWritten(): void {
    this.#parts.batches.forgetTouched()
    this.#parts.readIndex.forget()
  }

  /** A forwarded request keeps the consistency levels that its coordinator has determined. */
  #obey(policy: ConsistencyPolicy, session: Session, row: CommandRow, args: Args): void {
    if (session.isProxied || session.hasOwnLevels) return
    this.#keys.read(row, args)
    policy.use(session, args, this.#keys.positions)
    if (row.name !== 'exec' || session.transaction === null) return
    session.readLevel = session.transaction.readLevel ?? session.readLevel
    session.writeLevel = session.transaction.writeLevel ?? session.writeLevel
  }

  #admitKeyless(session: Session, row: CommandRow, args: Args): boolean {
    if (row.name === 'exec') return this.#parts.scatterGather.routeExec(session, row, args)
    if (row.spread !== 'all-nodes') return true
    return this.#parts.scatterGather.onAllNodes(session, row, args)
  }

  /** Several keys: their primary is this node, or one other node, or they have several primaries. */
  #admitKeys(session: Session, row: CommandRow, args: Args): boolean {
    if (row.name === 'watch') return this.#parts.scatterGather.routeWatch(session, row, args)
    if ((row.flags & PUBSUB) !== 0) return this.#admitChannels(session, row, args)
    const keys = this.#keys
    keys.read(row, args)
    if (keys.count === 0) return true
    const { roles } = this.#parts
    const first = keys.slots[0]!
    let hasOnePrimary = true
    for (let i = 1; i < keys.count; i++) {
      const slot = keys.slots[i]!
      if (slot === first) continue
      hasOnePrimary &&= roles.primaries[slot] === roles.primaries[first]
    }
    if (!hasOnePrimary || this.#parts.scatterGather.namesKeysElsewhere(row, args, first)) {
      if (session.isProxied) return this.#refuse(session, NOT_PRIMARY)
      return this.#parts.scatterGather.onManyNodes(session, row, args, keys)
    }
    for (let i = 0; i < keys.count; i++) {
      const slot = keys.slots[i]!
      if (i > 0 && slot === keys.slots[i - 1]) continue
      if (!this.#admitSlot(session, row, args, slot)) return false
    }
    return true
  }

  #admitSlot(session: Session, row: CommandRow, args: Args, slot: number): boolean {
    const { roles } = this.#parts
    const role = roles.roles[slot]!
    const isWrite = (row.flags & WRITE) !== 0
    if ((row.flags & PUBSUB) !== 0) return this.#admitChannels(session, row, args)
    if (role === SERVING) return this.#admitServed(session, args, slot, isWrite)
    if (session.isReadonly && !isWrite && (row.flags & READONLY) !== 0 && !session.isProxied) {
      if (roles.rankOf(slot, this.#parts.selfId) >= 0) return true
    }
    if (role === ELSEWHERE) {
      if (session.isProxied) return this.#refuse(session, NOT_PRIMARY)
      return this.#sendOn(session, row, args, slot)
    }
    if (role === NOBODY) return this.#hold(session, args, slot, NOT_SERVED)
    return this.#park(session, args, slot)
  }

  #admitChannels(session: Session, row: CommandRow, args: Args): boolean {
    this.#keys.read(row, args)
    const refusal = refusesShardChannels(row, this.#keys.slots, this.#parts.roles, this.settings, session)
    return refusal === undefined || this.#refuse(session, refusal)
  }

  #admitServed(session: Session, args: Args, slot: number, isWrite: boolean): boolean {
    const { roles } = this.#parts
    if (roles.hasLapses && roles.isLapsed(slot)) {
      const isRead = !isWrite && this.settings.allowsStaleReads
      return isRead || this.#hold(session, args, slot, isWrite ? TOO_FEW_OWNERS : DOWN)
    }
    if (isWrite) {
      const isAllMissing = session.writeLevel === 'all' && !roles.hasAll(slot)
      return isAllMissing ? this.#refuse(session, TOO_FEW_OWNERS) : true
    }
    return session.readLevel !== 'all' || roles.hasAll(slot) || this.#refuse(session, DOWN)
  }

  /** While membership changes, the slot will soon have a primary: park the request, or let its coordinator route it again. */
  #hold(session: Session, args: Args, slot: number, refusal: string): false {
    const { parking, roles } = this.#parts
    if (roles.isInFlux && !session.isProxied && parking.park(session, args, slot, refusal)) return false
    return this.#refuse(session, roles.isInFlux && session.isProxied ? NOT_PRIMARY : refusal)
  }

  /** There is room for forwards again: resume the requests that were parked for it. */
  onRoom(): void {
    const { forwards, parking } = this.#parts
    parking.releaseRoom(() => forwards.hasRoom(forwards.flow.limits.longBytes))
  }

  #sendOn(session: Session, row: CommandRow, args: Args, slot: number): boolean {
    const { forwards, parking, roles, waits } = this.#parts
    const peerId = roles.primaryId(slot)!
    if (this.settings.redirects) {
      const address = this.settings.clientAddressOf(peerId, session)
      if (address !== undefined) return this.#refuse(session, `MOVED ${slot} ${address}`)
    }
    if (!forwards.hasRoom(args.requestEnd - args.requestStart)) {
      return parking.park(session, args, NO_ROOM) ? false : this.#refuse(session, OVERLOADED)
    }
    const isWaiting = (row.flags & BLOCKING) !== 0
    if (isWaiting && waits.beginElsewhere(session, row, args, this.#keys.slots)) return false
    const isMuted = session.replyMode !== 'on'
    const isWrite = row.mayWrite(args)
    const place = isMuted ? 0 : session.link.openSlot()
    forwards.forward(peerId, args, itemOf(session, slot, isWrite, isMuted ? UNHEARD : session.link, place))
    return false
  }

  #park(session: Session, args: Args, slot: number): false {
    return this.#parts.parking.park(session, args, slot) ? false : this.#refuse(session, TOO_MANY_WAITING)
  }

  #refuse(session: Session, error: string): false {
    session.writer.error(error)
    return false
  }
}

/** False for commands without keys, such as PING, INFO and CONFIG. */
function needsOwners({ findKeys, keys, name, spread }: CommandRow): boolean {
  return keys.first !== 0 || findKeys !== undefined || name === 'exec' || spread === 'all-nodes'
}

function itemOf(
  session: Session,
  slot: number,
  isWrite: boolean,
  link: ReplyTaker,
  place: number,
): ForwardItem {
  return {
    link,
    place,
    slot,
    isWrite,
    database: session.database,
    clientFlags: clientFlagsOf(session),
    tries: 0,
    asker: session,
    request: session.requestCount,
    order: 0,
    isDone: false,
    start: 0,
    end: 0,
  }
}
