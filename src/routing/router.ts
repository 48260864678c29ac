/**
 * Decides where a request runs. In a mesh, dispatch consults the router before each request that accesses keys:
 *
 *   this node is the primary, slot recovered     -> run locally
 *   this node is the primary, slot recovering    -> park until the slot is recovered
 *   another node is the primary                  -> forward (or -MOVED, if redirects are enabled)
 *   a read on a replica that holds a lease       -> run locally (lease-reads.ts)
 *   no primary, or the primary has no quorum     -> refuse without side effects
 *
 * Dispatch also reports each request that wrote, or whose reply depends on a quorum (read-index.ts). The router holds
 * that reply behind a barrier (turn-barriers.ts).
 */

import type { Args } from '../../resp/index.ts'
import { assertionFailed } from '../assertion.ts'
import { ADMIN, ALLOW_BUSY, PUBSUB, READONLY, WRITE } from '../commands/command.ts'
import type { CommandRow } from '../commands/command-row.ts'
import { hasExpiredFields } from '../commands/hashes/expired-fields.ts'
import { needsWriteQuorum } from '../commands/scripting/script-lookup.ts'
import type { Claims } from '../replication/ownership/claims.ts'
import { ELSEWHERE, NOBODY, SERVING } from '../replication/ownership/slot-roles.ts'
import { stricter } from '../session/consistency-level.ts'
import type { ConsistencyPolicy } from '../session/consistency-policy.ts'
import type { RequestRouter, ScriptScope } from '../session/request-router.ts'
import { acceptsStaleReads, type Session } from '../session/session.ts'
import type { BlockingRequests } from './blocking/blocking-requests.ts'
import { clientFlagsOf, clientOf } from './forwarding/forward-codec.ts'
import { writePermitOf } from './forwarding/forwarded-requests.ts'
import { LeaseReads, type LeaseReadsParts } from './forwarding/lease-reads.ts'
import { awaitsPrimary, EARLIER, NO_OWNERS, NO_ROOM, POSTPONED } from './forwarding/parking.ts'
import {
  crossSlot,
  DOWN,
  FENCED,
  NOT_PRIMARY,
  NOT_REPEATED,
  NOT_SERVED,
  OVERLOADED,
  TOO_FEW_OWNERS,
  TOO_MANY_WAITING,
} from './forwarding/refusals.ts'
import { RequestKeys } from './forwarding/request-keys.ts'
import type { RouterSettings } from './forwarding/router-settings.ts'
import { refuseOrSignal } from './forwarding/signals.ts'
import {
  isOneSlot,
  isPlain,
  isTogether,
  namesOtherSlots,
  needsOneSlot,
  readsRelatedKeys,
} from './forwarding/slot-rule.ts'
import { describe, TurnBarriers, type TurnBarriersParts } from './forwarding/turn-barriers.ts'
import { wrapped } from './forwarding/user-wrapper.ts'
import { isMessage, refusesShardChannels } from './pubsub/shard-channels.ts'
import type { ScatterGather } from './scatter-gather.ts'
import { ScriptRouting } from './scripts.ts'

const ERROR_MARK = 45

export interface FullOwners {
  /** Number of peers that are out of memory and can evict nothing. */
  readonly fullCount: number
  /** Is another owner of this slot out of memory? */
  isFullAt(slot: number): boolean
}

export interface RouterParts extends TurnBarriersParts, Pick<LeaseReadsParts, 'held' | 'evictionSettings'> {
  readonly claims: Pick<Claims, 'termOf'>
  readonly eviction: FullOwners
  readonly scatterGather: ScatterGather
  readonly waits: BlockingRequests
}

export class Router implements RequestRouter {
  readonly settings: RouterSettings
  /** True while this node is starting or an edge node is connecting. Requests that need slot owners are parked. */
  isClosed = false
  /**
   * Briefly true after this process was suspended. Requests are parked as for `isClosed`, and dropped if their client
   * has disconnected.
   */
  isThawing = false
  /** If set, those requests get this error instead of being parked. */
  refusal: string | undefined
  readonly leaseReads: LeaseReads
  readonly #parts: RouterParts
  readonly #keys: RequestKeys
  readonly #barriers: TurnBarriers
  readonly #scripts: ScriptRouting
  /** The client whose request is being resumed, now that its earlier ones have their replies. */
  #caughtUp: Session | null = null
  #effectBytesAtTurnStart = 0

  constructor(parts: RouterParts) {
    this.#parts = parts
    this.#keys = new RequestKeys(parts.call)
    this.#barriers = new TurnBarriers(parts)
    this.#scripts = new ScriptRouting(parts)
    this.leaseReads = new LeaseReads(parts)
    this.settings = parts.settings
  }

  get hasWritten(): boolean {
    const { batches, leases, readIndex } = this.#parts
    return batches.hasTouched || readIndex.hasNoted || leases.count > 0
  }

  /** Whether all slots are guaranteed to have the same primary (slot-rule.ts). */
  get isTogether(): boolean {
    return isTogether(this.#parts.roles)
  }

  get turnEffectBytes(): number {
    return this.#parts.call.effects.recordedBytes - this.#effectBytesAtTurnStart
  }

  get confirmsReads(): boolean {
    return this.#parts.lease.isOver
  }

  get mayHaveOrphans(): boolean {
    return this.#parts.readIndex.mayHaveOrphans
  }

  onUnchanged(session: Session, row: CommandRow, args: Args): void {
    this.#barriers.onUnchanged(session, row, args)
  }

  route(session: Session, row: CommandRow, args: Args): boolean {
    if (session.hasFailedOver && !isPlain(row)) return this.#refuse(session, NOT_REPEATED)
    if (session.isProxied && this.#isFencedByTerm(session, row, args)) return this.#refuse(session, FENCED)
    if ((this.isClosed || this.isThawing) && this.#needsPeers(row)) {
      if (this.refusal !== undefined) return this.#refuseAll(session, this.refusal)
      if (!session.isProxied) return this.#park(session, args, NO_OWNERS)
    }
    const { parking } = this.#parts
    if (parking.wouldOvertake(session) && (needsOwners(row) || isMessage(row)))
      return this.#park(session, args, POSTPONED)
    if (this.settings.policy !== null) this.#obey(this.settings.policy, session, row, args)
    const { first, last } = row.keys
    if (first !== 0 && first === last && row.findKeys === undefined) {
      const { leases, space } = this.#parts
      if (leases.count === 0 && this.#servesAll(session)) return true
      const slot = space.ahead.slotOf(args.bytes, args.starts[first]!, args.ends[first]!)
      if (!this.#isServed(session, slot)) return this.#admitSlot(session, row, args, slot)
      if (leases.count > 0 && (row.flags & READONLY) !== 0 && !session.isProxied)
        this.#barriers.readSlot = slot
      return true
    }
    if (first === 0 && row.findKeys === undefined) return this.#admitKeyless(session, row, args)
    return (
      this.#admitKeys(session, row, args) && (row.script === undefined || !parking.postpones(session, args))
    )
  }

  /** Was a slot of this forwarded write recovered after its permit was issued (fencing.ts)? A transaction is checked as a whole. */
  #isFencedByTerm(session: Session, row: CommandRow, args: Args): boolean {
    const { fences, roles } = this.#parts
    const permit = writePermitOf(session)
    if (permit === undefined || !fences.isStale(permit) || !needsOwners(row) || row.name === 'exec')
      return false
    if (roles.isTogether) return true
    this.#keys.read(row, args)
    return this.#keys.slots.some((slot) => !fences.admitsSlot(permit, slot))
  }

  /** Can a request for the slot run here now, whatever its command is? */
  #isServed({ readLevel, writeLevel }: Session, slot: number): boolean {
    const { roles } = this.#parts
    return roles.roles[slot] === SERVING && !roles.hasLapses && readLevel !== 'all' && writeLevel !== 'all'
  }

  /** Like `#isServed`, for all slots. */
  #servesAll(session: Session): boolean {
    const { roles } = this.#parts
    return roles.isTogether && this.#isServed(session, 0) && roles.recoveringSlot === -1
  }

  hasTakenOver(session: Session, replyPlace: number): boolean {
    const { writer } = session
    const isRefused = writer.length > replyPlace && writer.bytes[replyPlace] === ERROR_MARK
    return !isRefused && !this.#parts.parking.has(session)
  }

  hasKeysElsewhere(row: CommandRow, args: Args): boolean {
    const { roles } = this.#parts
    this.#keys.read(row, args)
    return this.#keys.slots.some((slot) => roles.roles[slot] === ELSEWHERE && !roles.owns(slot))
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
    if (session.hasFailedOver && !isPlain(row)) return NOT_REPEATED
    if (row.script !== undefined && !session.isProxied) this.#scripts.prepare(row, args)
    const { policy } = this.settings
    if (policy !== null) {
      const transaction = session.transaction!
      this.#obey(policy, session, row, args)
      transaction.readLevel = stricter(transaction.readLevel, session.readLevel)
      transaction.writeLevel = stricter(transaction.writeLevel, session.writeLevel)
    }
    return this.#parts.scatterGather.transactions.refusesQueued(session, row, args)
  }

  refusesInScript(session: Session, row: CommandRow, args: Args, script: ScriptScope): string | undefined {
    return this.#scripts.refusalOf(session, row, args, script)
  }

  onTurnStart(): void {
    // The roles, and the record of what a long script has written, must stay as they are until it ends.
    if (this.#parts.call.node.scripting.long !== null) return
    const { call, lease, leases } = this.#parts
    lease.look()
    if (leases.count > 0) leases.look(lease.lookedMs, call.nowMs)
    this.#barriers.readSlot = -1
    this.#effectBytesAtTurnStart = call.effects.recordedBytes
    this.forgetWritten()
  }

  onTurnEnd(session: Session): void {
    this.#barriers.onTurnEnd(session)
  }

  onWritten(session: Session, length: number): void {
    const { batches, claims, roles, space } = this.#parts
    const slot = batches.lastSlot
    const isServed = roles.roles[slot] === SERVING && space.terms[slot] === claims.termOf(slot)
    if (!isServed && batches.hasTouched) this.#assertExempt(slot)
    this.#barriers.onWritten(session, length)
  }

  /**
   * A transaction, script or blocked request may lose its slot after it was routed, in which case replicas refuse its
   * effects. Commands with `findKeys` are also exempt, because their keys depend on client input, which must never
   * trigger an assertion.
   */
  #assertExempt(slot: number): void {
    const { call, claims, roles, space } = this.#parts
    if ((call.row.flags & WRITE) === 0 || call.row.findKeys !== undefined || call.node.waiters.isWaking)
      return
    const state = { slot, role: roles.roles[slot], term: space.terms[slot], promised: claims.termOf(slot) }
    assertionFailed('A primary writes only in slots that it serves, under the promised term.', state)
  }

  forget(session: Session): void {
    this.onTurnEnd(session)
    this.#parts.parking.forget(session)
    this.#parts.scatterGather.databases.forget(session)
    this.#parts.waits.remote.forget(session)
  }

  unblock(session: Session, withError: boolean): boolean {
    return this.#parts.waits.remote.unblock(session, withError)
  }

  forgetWritten(): void {
    this.#parts.batches.forgetTouched()
    this.#parts.readIndex.forget()
  }

  /** Without its links, an edge node would also lose published messages or reply from a stale script cache. */
  #needsPeers(row: CommandRow): boolean {
    return needsOwners(row) || (this.#parts.isEdge && /^(?:publish$|script\||function\|)/.test(row.fullName))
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
    if (row.name === 'exec') {
      const isLocal = session.watches === null && session.maySuspend && this.#servesAll(session)
      if (!isLocal && !this.#parts.scatterGather.transactions.routeExec(session, args)) return false
      return session.transaction?.slot !== -1 || !this.#waitsForEarlier(session, args)
    }
    if (isMessage(row)) return this.#admitMessage(session, row, args)
    if (seesEarlierRequests(row) && this.#waitsForEarlier(session, args)) return false
    if (row.spread !== 'all-nodes') return true
    return this.#parts.scatterGather.onAllNodes(session, row, args)
  }

  /**
   * Parks a request that would otherwise overtake the client's forwarded requests. Returns true if it was parked or
   * refused.
   */
  #waitsForEarlier(session: Session, args: Args): boolean {
    const { forwards, parking } = this.#parts
    const client = clientOf(clientFlagsOf(session))
    if (session.isProxied || session === this.#caughtUp || !forwards.mayHaveOpen(client)) return false
    this.#park(session, args, EARLIER)
    if (!parking.has(session)) return true
    forwards.order.afterReplies(client, () => {
      this.#caughtUp = session
      parking.releaseOne(session)
      this.#caughtUp = null
    })
    return true
  }

  /**
   * In single-primary mode, the primary also publishes, so that a message follows the preceding writes on every link.
   * Publishing needs no quorum, so it waits for a recovering primary only behind other parked requests, and runs
   * locally if there is no primary.
   */
  #admitMessage(session: Session, row: CommandRow, args: Args): boolean {
    const { node, parking, roles } = this.#parts
    const role = roles.roles[0]
    // A subscriber may read from a lease holder and expect to see this client's earlier writes.
    if (!roles.isTogether) return !this.#parts.held.isOn || !this.#waitsForEarlier(session, args)
    if (role === SERVING || role === NOBODY) return true
    if (role === ELSEWHERE) {
      if (session.isProxied) return this.#refuse(session, NOT_PRIMARY)
      node.relay?.onForwarded(session, args, roles.primaryId(0)!)
      return this.#sendOn(session, row, args, 0)
    }
    const mayOvertake = session.isProxied && parking.count > 0 && (roles.isInFlux || !roles.hasLapses)
    return !mayOvertake || this.#park(session, args, 0)
  }

  /** Routes a multi-key request. Its keys may belong to this node, to one other node, or to several primaries. */
  #admitKeys(session: Session, row: CommandRow, args: Args): boolean {
    if (row.name === 'watch') return this.#parts.scatterGather.transactions.routeWatch(session, row, args)
    if (row.actsAsClient) return !this.#waitsForEarlier(session, args)
    if ((row.flags & PUBSUB) !== 0) return this.#admitChannels(session, row, args)
    if (this.#servesAll(session)) return true
    const { call, roles, scatterGather, space } = this.#parts
    const mayReadHere = acceptsStaleReads(session)
    if (row.spread === 'by-slot' && roles.isTogether && roles.roles[0] === ELSEWHERE && !mayReadHere) {
      const slot = space.ahead.slotOf(args.bytes, args.starts[1]!, args.ends[1]!)
      return this.#admitSlot(session, row, args, slot)
    }
    const keys = this.#keys
    keys.read(row, args)
    if (row.script !== undefined) return this.#admitScript(session, row, args)
    if (keys.count === 0) return true
    const first = keys.slots[0]!
    const namesOthers = namesOtherSlots(row, call, args, first)
    const isRelated = mayReadHere && readsRelatedKeys(row, keys, this.#parts.roles)
    if (!namesOthers && isOneSlot(keys.slots, first))
      return this.#admitSlot(session, row, args, first, isRelated)
    if (!this.isTogether) {
      if (needsOneSlot(row, keys)) return this.#refuse(session, crossSlot(keys.ofTwoSlots(args)))
      if (namesOthers || !this.#hasOnePrimary(keys.slots)) {
        if (session.isProxied) return this.#refuse(session, NOT_PRIMARY)
        return scatterGather.onManyNodes(session, row, args, keys)
      }
    }
    for (let i = 0; i < keys.count; i++) {
      const slot = keys.slots[i]!
      if (i > 0 && slot === keys.slots[i - 1]) continue
      if (!this.#admitSlot(session, row, args, slot, isRelated)) return false
      // The lease check has already covered all keys.
      if (roles.roles[slot] === ELSEWHERE && !mayReadHere) break
    }
    // SORT BY and GET can reference keys in any slot.
    return !namesOthers || roles.recoveringSlot === -1 || this.#park(session, args, roles.recoveringSlot)
  }

  /**
   * In single-primary mode, a script runs on the primary even without keys, and may use any slot. `#keys` must already
   * be loaded.
   */
  #admitScript(session: Session, row: CommandRow, args: Args): boolean {
    const { count, slots } = this.#keys
    const slot = count === 0 ? 0 : slots[0]!
    if (!this.isTogether) {
      if (count === 0) return true
      return isOneSlot(slots, slot)
        ? this.#admitSlot(session, row, args, slot, true)
        : this.#refuse(session, crossSlot(this.#keys.ofTwoSlots(args)))
    }
    const { recoveringSlot } = this.#parts.roles
    return recoveringSlot === -1
      ? this.#admitSlot(session, row, args, slot, true)
      : this.#park(session, args, recoveringSlot)
  }

  #hasOnePrimary(slots: readonly number[]): boolean {
    const { primaries } = this.#parts.roles
    for (let i = 1; i < slots.length; i++) if (primaries[slots[i]!] !== primaries[slots[0]!]) return false
    return true
  }

  /** If `isRelated`, a replica may serve the read only from a consistent copy. */
  #admitSlot(session: Session, row: CommandRow, args: Args, slot: number, isRelated = false): boolean {
    const { roles } = this.#parts
    const role = roles.roles[slot]!
    if ((row.flags & PUBSUB) !== 0) return this.#admitChannels(session, row, args)
    if (role === SERVING) return this.#admitServed(session, row, args, slot)
    if (acceptsStaleReads(session) && (row.flags & READONLY) !== 0 && !session.isProxied) {
      // Replicated effects do not wake blocked clients, so blocking reads go to the primary. So do reads that the
      // client caches.
      const { call, copies, space } = this.#parts
      const isHere =
        roles.owns(slot) &&
        session.tracker === null &&
        !row.mayWait(args) &&
        !hasExpiredFields(call, space.databaseMap[session.database]!, row, args)
      if (isHere && (!isRelated || copies.admitRead(slot))) return true
    }
    if (role === ELSEWHERE) {
      if (session.isProxied) return this.#refuse(session, NOT_PRIMARY)
      return this.#sendOn(session, row, args, slot)
    }
    if (role === NOBODY) return this.#hold(session, args, slot, NOT_SERVED)
    return this.#park(session, args, slot)
  }

  #admitChannels(session: Session, row: CommandRow, args: Args): boolean {
    if (!this.#redirects(session, row, args))
      return isMessage(row) ? this.#admitMessage(session, row, args) : !this.#waitsForEarlier(session, args)
    const refusal = refusesShardChannels(row, args, this.#keys, this.#parts.roles, this.settings, session)
    return refusal === undefined || this.#refuse(session, refusal)
  }

  /** Whether the client may be redirected to another node. If so, `#keys` has been loaded. */
  #redirects(session: Session, row: CommandRow, args: Args): boolean {
    if (!this.settings.redirects || session.isHttp) return false
    this.#keys.read(row, args)
    return !this.#keys.hasGrouped(args)
  }

  #admitServed(session: Session, row: CommandRow, args: Args, slot: number): boolean {
    const { call, roles } = this.#parts
    if (!roles.hasLapses && session.readLevel !== 'all' && session.writeLevel !== 'all') return true
    const isWrite = needsWriteQuorum(call.node.scripting, row, args)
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

  /** The slot has no primary now: park the request, or let its coordinator route it again. */
  #hold(session: Session, args: Args, slot: number, refusal: string): false {
    if (awaitsPrimary(this.#parts, session, args, slot, refusal)) return false
    return this.#refuse(session, this.#parts.roles.isInFlux && session.isProxied ? NOT_PRIMARY : refusal)
  }

  /** Resumes the requests that were parked for lack of forwarding capacity. */
  onRoom(): void {
    const { forwards, parking } = this.#parts
    parking.releaseRoom(() => forwards.hasRoom(forwards.flow.limits.longBytes))
  }

  #sendOn(session: Session, row: CommandRow, args: Args, slot: number): boolean {
    const { forwards, parking, roles, waits } = this.#parts
    const peerId = roles.primaryId(slot)
    if (peerId === undefined || peerId === this.#parts.selfId)
      assertionFailed('A request is forwarded only if another node is the primary.', { slot, peerId })
    if (!isMessage(row) && this.#redirects(session, row, args)) {
      const address = this.settings.clientAddressOf(peerId, session)
      if (address !== undefined) return this.#refuse(session, `MOVED ${slot} ${address}`)
    }
    if (!session.isReadonly && this.leaseReads.admits(session, row, args)) return true
    if (!forwards.hasRoom(args.requestEnd - args.requestStart)) {
      return parking.park(session, args, NO_ROOM) ? false : this.#refuse(session, OVERLOADED)
    }
    if (row.mayWait(args)) {
      if (this.#waitsForEarlier(session, args) || waits.beginElsewhere(session, row, args, this.#keys.slots))
        return false
    }
    if (row.script !== undefined) this.#scripts.prepare(row, args)
    // Treat a publish as a write, so that retries cannot deliver it twice.
    const item = describe(forwards.items.take(), session, slot, isMessage(row) || row.mayWrite(args))
    item.isOneKey = row.keys.first !== 0 && row.keys.first === row.keys.last && row.findKeys === undefined
    // In sharded mode, `#keys` is already loaded for any multi-key request.
    item.isOneSlot = !item.isOneKey && !roles.isTogether && isOneSlot(this.#keys.slots, slot)
    item.isPlain = isPlain(row) && !isMessage(row)
    if (session.replyMode === 'on') {
      item.place = session.connection.reserveReply()
      item.taker = session.connection
    }
    if (row.script === undefined || session.user.isUnrestricted) forwards.forward(peerId, args, item)
    else
      forwards.forwardRaw(
        peerId,
        wrapped(session.user, args.bytes.subarray(args.requestStart, args.requestEnd)),
        item,
      )
    return false
  }

  #park(session: Session, args: Args, slot: number): false {
    return this.#parts.parking.park(session, args, slot) ? false : this.#refuseAll(session, TOO_MANY_WAITING)
  }

  /**
   * Also discards the transaction, since the request may be EXEC. Otherwise its queue would run with the client's next
   * transaction.
   */
  #refuseAll(session: Session, error: string): false {
    if (session.transaction !== null) this.#parts.call.node.watches.unwatch(session)
    session.transaction = null
    return this.#refuse(session, error)
  }

  #refuse(session: Session, error: string): false {
    return refuseOrSignal(session, error)
  }
}

/** Whether a keyless command must wait for earlier requests, because it would affect their results or reports on them. */
function seesEarlierRequests({ flags, fullName, group, name }: CommandRow): boolean {
  if ((flags & ALLOW_BUSY) !== 0) return false
  return (
    (flags & (ADMIN | WRITE)) !== 0 ||
    group === 'scripting' ||
    group === 'pubsub' ||
    fullName === 'client|tracking' ||
    name === 'wait' ||
    name === 'waitaof' ||
    name === 'info'
  )
}

/** False for commands without keys, such as PING, INFO and CONFIG. */
function needsOwners({ findKeys, keys, name, spread }: CommandRow): boolean {
  return keys.first !== 0 || findKeys !== undefined || name === 'exec' || spread === 'all-nodes'
}
