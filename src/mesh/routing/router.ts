/**
 * Decides where a request runs. In a mesh, dispatch consults the router before each request that accesses keys:
 *
 *   this node is the primary, and serves         -> run locally
 *   this node is about to serve (PENDING)        -> park until it does
 *   a write to a key that a sync is encoding     -> park until that is done (encoding-waits.ts)
 *   another node is the primary                  -> forward (or -MOVED, if redirects are enabled)
 *   a read on a replica that holds a lease       -> run locally (lease-reads.ts)
 *   a read whose reply is cached                 -> reply immediately (reply-cache/)
 *   no primary, or the primary has no quorum     -> refuse without side effects
 *
 * Dispatch also reports each request that wrote, or whose reply depends on a quorum (read-rounds.ts). The router holds
 * that reply behind a barrier, one per turn: the requests that a connection runs in one go (turn-barriers.ts).
 */

import { type Args, ERROR_PREFIX } from '../../../resp/index.ts'
import { ADMIN, ALLOW_BUSY, PUBSUB, READONLY, WRITE } from '../../redis/commands/command.ts'
import type { CommandSpec } from '../../redis/commands/command-spec.ts'
import { isSimpleCommand } from '../../redis/commands/command-spec.ts'
import { hasExpiredFields } from '../../redis/commands/hashes/expired-fields.ts'
import { needsWriteQuorum } from '../../redis/commands/scripting/script-lookup.ts'
import { clientNumberOf } from '../../redis/session/clients.ts'
import { stricter } from '../../redis/session/consistency-level.ts'
import type { ConsistencyPolicy } from '../../redis/session/consistency-policy.ts'
import type { RequestRouter, ScriptScope } from '../../redis/session/request-router.ts'
import { acceptsStaleReads, type Session } from '../../redis/session/session.ts'
import type { WaitCheck } from '../../redis/session/waiters.ts'
import { assertionFailed } from '../../runtime/assertion.ts'
import type { ReplicaView } from '../replication/reads/replica-view.ts'
import { ELSEWHERE, NO_PRIMARY, PENDING, SERVING } from '../replication/roles/slot-roles.ts'
import { EncodingWaits } from './admission/encoding-waits.ts'
import { LeaseReads, type LeaseReadsDeps } from './admission/lease-reads.ts'
import {
  countedRefusal,
  findCrossSlotPattern,
  isOneSlot,
  isSinglePrimary,
  needsOneSlot,
} from './admission/slot-rule.ts'
import { populateItem, TurnBarriers } from './admission/turn-barriers.ts'
import type { BlockingRequests } from './blocking/blocking-requests.ts'
import type { Fencing } from './forwarding/fencing.ts'
import { Forwarded, writePermitOf } from './forwarding/forwarded-requests.ts'
import type { Parking } from './forwarding/parking.ts'
import {
  awaitPrimaryOrRefuse,
  EARLIER,
  NO_CAPACITY,
  NO_OWNERS,
  POSTPONED,
  tryAwaitWriteQuorum,
} from './forwarding/parking.ts'
import {
  crossSlot,
  DOWN,
  FENCED,
  KEY_BUSY,
  NOT_PRIMARY,
  NOT_RETRIED,
  NOT_SERVED,
  OVERLOADED,
  TOO_FEW_OWNERS,
  TOO_MANY_WAITING,
} from './forwarding/refusals.ts'
import { RequestKeys } from './forwarding/request-keys.ts'
import type { RouterSettings } from './forwarding/router-settings.ts'
import { refuseOrSignal } from './forwarding/signals.ts'
import { wrapRequest } from './forwarding/user-wrapper.ts'
import { checkShardChannels } from './pubsub/shard-channels.ts'
import type { ReplyCache } from './reply-cache/reply-cache.ts'
import type { ScatterGather } from './scatter-gather.ts'
import { ScriptRouting } from './scripts.ts'

export interface FullOwners {
  /** Number of peers that are out of memory and can evict nothing. */
  readonly fullCount: number
  /** This node has told its primaries that it can store no more. */
  readonly lacksSpace: boolean
  /** Is another owner of this slot out of memory? */
  isFullAt(slot: number): boolean
}

export interface RouterDeps extends LeaseReadsDeps {
  readonly fencing: Fencing
  readonly parking: Parking
  /** If false, whatever may publish a message is forwarded to a primary. */
  readonly broadcastsMessages: boolean
  readonly replicaView: ReplicaView
  readonly scriptsNeedLinks: boolean
  readonly linkContext: { onWork(): void }
  readonly eviction: FullOwners
  readonly replyCache: ReplyCache
  readonly scatterGather: ScatterGather
  readonly blockingRequests: BlockingRequests
  soon(run: () => void): void
}

export class Router implements RequestRouter {
  readonly settings: RouterSettings
  /**
   * True while this node is starting or an edge node is connecting. Requests that need slot owners are
   * parked.
   */
  isClosed = false
  /**
   * Briefly true after this process was suspended. Requests are parked as for `isClosed`, and dropped if their client
   * has disconnected.
   */
  isThawing = false
  /** If set, those requests get this error instead of being parked. */
  refusal: string | undefined
  readonly leaseReads: LeaseReads
  readonly #deps: RouterDeps
  readonly #keys: RequestKeys
  readonly #cache: ReplyCache
  readonly #barriers: TurnBarriers
  readonly #scripts: ScriptRouting
  readonly #encodingWaits: EncodingWaits
  /** The client whose request is being resumed, now that its earlier ones have their replies. */
  #caughtUp: Session | null = null
  #effectBytesAtTurnStart = 0

  constructor(deps: RouterDeps) {
    this.#deps = deps
    this.#cache = deps.replyCache
    this.#keys = new RequestKeys(deps.call)
    this.#barriers = new TurnBarriers(deps)
    this.#scripts = new ScriptRouting(deps)
    this.#encodingWaits = new EncodingWaits(deps)
    this.leaseReads = new LeaseReads(deps)
    this.settings = deps.settings
  }

  get hasWritten(): boolean {
    const { logWriter, grantedLeases, readRounds } = this.#deps
    return logWriter.hasTouched || readRounds.hasNoted || grantedLeases.count > 0
  }

  /** Whether all slots are guaranteed to have the same primary (slot-rule.ts). */
  get isSinglePrimary(): boolean {
    return isSinglePrimary(this.#deps.roles)
  }

  get isServingAllSlots(): boolean {
    const { roles } = this.#deps
    return isSinglePrimary(roles) && roles.roles[0] === SERVING && roles.pendingSlot === -1
  }

  get turnEffectBytes(): number {
    return this.#deps.call.effects.recordedBytes - this.#effectBytesAtTurnStart
  }

  get confirmsReads(): boolean {
    return this.#deps.primaryLease.hasLapsed
  }

  onUnchanged(session: Session, spec: CommandSpec, args: Args): void {
    this.#barriers.onUnchanged(session, spec, args)
  }

  route(session: Session, spec: CommandSpec, args: Args): boolean {
    if (session.hasFailedOver && !isSimpleCommand(spec)) return this.#refuse(session, NOT_RETRIED)
    if (session.isForwarded && this.#isFencedByTerm(session, spec, args)) return this.#refuse(session, FENCED)
    if (this.#cache.isOn && this.#tryHit(session, spec, args)) return false
    if ((this.isClosed || this.isThawing) && this.#needsPeers(spec)) {
      if (this.refusal !== undefined) return this.#refuseAndDiscard(session, this.refusal)
      if (!session.isForwarded) return this.#park(session, args, NO_OWNERS)
    }
    const { parking } = this.#deps
    if (parking.wouldOvertake(session) && (needsOwners(spec) || spec.isPublish))
      return this.#postpone(session, args)
    if (this.#deps.space.encoders.open.size > 0 && !this.#admitDuringEncoding(session, spec, args))
      return false
    if (this.settings.policy !== null) this.#applyPolicy(this.settings.policy, session, spec, args)
    const { first } = spec.keys
    if (spec.hasOneKey) {
      const { grantedLeases, space } = this.#deps
      // While replicas hold leases, a read waits for them only if its own slot has changed.
      const needsSlot = grantedLeases.count > 0 && (spec.flags & READONLY) !== 0 && !session.isForwarded
      if (!needsSlot && this.#servesAll(session)) return true
      const slot = space.lookAhead.slotOf(args.bytes, args.starts[first]!, args.ends[first]!)
      if (!this.#isServed(session, slot)) return this.#admitSlot(session, spec, args, slot)
      if (needsSlot) this.#barriers.readSlot = slot
      return true
    }
    if (first === 0 && spec.findKeys === undefined) return this.#admitKeyless(session, spec, args)
    return (
      this.#admitKeys(session, spec, args) &&
      (spec.script === undefined || !parking.tryPostpone(session, args))
    )
  }

  /** Parking a forwarded request would delay the other clients in its frame, so its coordinator sends it again instead. */
  #admitDuringEncoding(session: Session, spec: CommandSpec, args: Args): boolean {
    const slot = this.#encodingWaits.awaitedSlotOf(session, spec, args)
    if (slot === undefined) return true
    const isInFrame = session.connection instanceof Forwarded
    return isInFrame ? this.#refuseAndDiscard(session, KEY_BUSY) : this.#park(session, args, slot)
  }

  /** Precedes the checks for links and primaries, because hits continue while the primary is unreachable. */
  #tryHit(session: Session, spec: CommandSpec, args: Args): boolean {
    if (this.refusal !== undefined || this.#deps.parking.wouldOvertake(session)) return false
    if (this.settings.policy !== null) this.#applyPolicy(this.settings.policy, session, spec, args)
    return this.#cache.admits(session, spec, args) && this.#cache.tryHit(session, spec, args)
  }

  #isCacheMiss(session: Session, spec: CommandSpec, args: Args): boolean {
    return this.#cache.isOn && this.#cache.admits(session, spec, args)
  }

  /**
   * Did this node begin to serve a slot of this forwarded write after its `permit` was issued (fencing.ts)? A
   * transaction is checked as a whole.
   */
  #isFencedByTerm(session: Session, spec: CommandSpec, args: Args): boolean {
    const { fencing, roles } = this.#deps
    const permit = writePermitOf(session)
    if (permit === undefined || !fencing.isStale(permit) || !needsOwners(spec) || spec.name === 'exec')
      return false
    if (roles.isSinglePrimary) return true
    this.#keys.read(spec, args)
    return this.#keys.slots.some((slot) => !fencing.admitsSlot(permit, slot))
  }

  /** Can a request for the slot run here now, whatever its command is? */
  #isServed({ readLevel, writeLevel }: Session, slot: number): boolean {
    const { roles } = this.#deps
    return roles.roles[slot] === SERVING && !roles.isRestricted && readLevel !== 'all' && writeLevel !== 'all'
  }

  /** Like `#isServed`, for all slots. */
  #servesAll(session: Session): boolean {
    const { roles } = this.#deps
    return roles.isSinglePrimary && this.#isServed(session, 0) && roles.pendingSlot === -1
  }

  hasTakenOver(session: Session, replyOffset: number): boolean {
    const { writer } = session
    const isRefused = writer.length > replyOffset && writer.bytes[replyOffset] === ERROR_PREFIX
    return !isRefused && !this.#deps.parking.has(session)
  }

  leavesCapacityToPrimary(session: Session, spec: CommandSpec, args: Args): boolean {
    const { eviction, forwards, roles } = this.#deps
    const isKnownFull =
      eviction.lacksSpace &&
      session.transaction !== null &&
      !forwards.mayHavePending(clientNumberOf(session.id))
    this.#keys.read(spec, args)
    return this.#keys.slots.some(
      (slot) => roles.roles[slot] !== SERVING && !(isKnownFull && roles.owns(slot)),
    )
  }

  writesToFullOwner(spec: CommandSpec, args: Args): boolean {
    const { eviction } = this.#deps
    if (eviction.fullCount === 0) return false
    this.#keys.read(spec, args)
    return this.#keys.slots.some((slot) => this.isFullAt(slot))
  }

  isFullAt(slot: number): boolean {
    const { eviction, roles } = this.#deps
    return roles.roles[slot] === SERVING && eviction.isFullAt(slot)
  }

  admitQueued(session: Session, spec: CommandSpec, args: Args): string | undefined {
    if (session.hasFailedOver && !isSimpleCommand(spec)) return NOT_RETRIED
    if (spec.script !== undefined && !session.isForwarded) this.#scripts.prepare(spec, args)
    const { policy } = this.settings
    if (policy !== null) {
      const transaction = session.transaction!
      this.#applyPolicy(policy, session, spec, args)
      transaction.readLevel = stricter(transaction.readLevel, session.readLevel)
      transaction.writeLevel = stricter(transaction.writeLevel, session.writeLevel)
    }
    return this.#deps.scatterGather.transactions.admitQueued(session, spec, args)
  }

  checkScriptCommand(
    session: Session,
    spec: CommandSpec,
    args: Args,
    script: ScriptScope,
  ): string | undefined {
    return this.#scripts.refusalOf(session, spec, args, script)
  }

  rejectIfStale({ connection }: Session): boolean {
    return connection instanceof Forwarded && connection.rejectResumedIfStale()
  }

  onTurnStart(): void {
    this.#deps.heldLeases.isCopyChecked = false
    // The roles, and the record of what a long script has written, must stay as they are until it ends.
    if (this.#deps.call.node.scripting.long !== null) return
    const { call, primaryLease, grantedLeases } = this.#deps
    this.#deps.linkContext.onWork()
    primaryLease.check()
    if (this.#cache.isOn) this.#cache.onTurnStart()
    if (grantedLeases.count > 0) grantedLeases.checkClockStep(primaryLease.lastCheckMs, call.nowMs)
    this.#barriers.readSlot = -1
    this.#effectBytesAtTurnStart = call.effects.recordedBytes
    this.forgetWritten()
  }

  onTurnEnd(session: Session): void {
    this.#barriers.onTurnEnd(session)
  }

  onWritten(session: Session, length: number): void {
    const { logWriter, replicaView, roles, space } = this.#deps
    const slot = logWriter.lastSlot
    const isServed = roles.roles[slot] === SERVING && space.terms[slot] === replicaView.termOf(slot)
    if (!isServed && logWriter.hasTouched) this.#assertExempt(slot)
    this.#barriers.onWritten(session, length)
  }

  /**
   * A transaction, script or blocked request may lose its slot after it was routed, in which case replicas refuse its
   * writes. Commands with `findKeys` are also exempt, because their keys depend on client input, which must never
   * trigger an assertion.
   */
  #assertExempt(slot: number): void {
    const { call, replicaView, roles, space } = this.#deps
    if ((call.spec.flags & WRITE) === 0 || call.spec.findKeys !== undefined || call.node.waiters.isWaking)
      return
    const state = {
      slot,
      role: roles.roles[slot],
      term: space.terms[slot],
      promised: replicaView.termOf(slot),
    }
    assertionFailed('A primary writes only in slots that it serves, under the promised term.', state)
  }

  forget(session: Session): void {
    this.onTurnEnd(session)
    this.#deps.parking.forget(session)
    this.#cache.hedges.forget(session.connection)
    this.#deps.blockingRequests.remote.forget(session)
  }

  unblock(session: Session, withError: boolean): boolean {
    return this.#deps.blockingRequests.remote.unblock(session, withError)
  }

  recheckWait(session: Session, check: WaitCheck): void {
    this.#deps.blockingRequests.remote.recheck(session, check)
  }

  mayBeDeposed(slot: number): boolean {
    const { primaryLease, node, roles } = this.#deps
    if (roles.roles[slot] !== SERVING) return false
    primaryLease.check()
    // An idle primary lets its lease lapse.
    return (
      primaryLease.needsVotes(slot) && (!node.idleMode.isOn || this.isThawing || roles.isQuorumLost(slot))
    )
  }

  forgetWritten(): void {
    const { logWriter, readRounds } = this.#deps
    if (logWriter.hasTouched) logWriter.forgetTouched()
    if (readRounds.hasNoted) readRounds.forget()
  }

  /** A node that has yet to find its peers would publish only to its own subscribers. */
  #needsPeers(spec: CommandSpec): boolean {
    if (needsOwners(spec) || spec.isPublish) return true
    return this.#deps.scriptsNeedLinks && spec.group === 'scripting'
  }

  /** A forwarded request keeps the consistency levels that its coordinator has determined. */
  #applyPolicy(policy: ConsistencyPolicy, session: Session, spec: CommandSpec, args: Args): void {
    if (session.isForwarded || session.hasOwnLevels) return
    this.#keys.read(spec, args)
    policy.use(session, args, this.#keys.positions)
    if (spec.name !== 'exec' || session.transaction === null) return
    session.readLevel = session.transaction.readLevel ?? session.readLevel
    session.writeLevel = session.transaction.writeLevel ?? session.writeLevel
  }

  #admitKeyless(session: Session, spec: CommandSpec, args: Args): boolean {
    if (spec.name === 'exec') {
      const isLocal = session.watches === null && session.maySuspend && this.#servesAll(session)
      if (!isLocal && !this.#deps.scatterGather.transactions.routeExec(session, args)) return false
      return session.transaction?.slot !== -1 || !this.#parkBehindEarlier(session, args)
    }
    if (spec.isPublish) return this.#admitPublish(session, spec, args)
    if (mustFollowEarlierRequests(spec) && this.#parkBehindEarlier(session, args)) return false
    if (spec.crossNode !== 'all-nodes') return true
    const { node, roles, scatterGather } = this.#deps
    // The request for the shard has been admitted already.
    if (node.shardSlots !== null) return true
    if ((spec.flags & WRITE) === 0) return scatterGather.onAllNodes(session, spec, args)
    // With a single log, a flush or swap is a write like any other.
    return roles.isSinglePrimary
      ? this.#admitSlot(session, spec, args, 0)
      : scatterGather.onAllShards(session, spec, args)
  }

  /** The primary may change during the wait, and the request must not overtake the retries of forwarded ones. */
  #postpone(session: Session, args: Args): false {
    return this.#parkBehindEarlier(session, args) ? false : this.#park(session, args, POSTPONED)
  }

  /**
   * Parks a request that would otherwise overtake the client's forwarded requests. Returns true if it was parked or
   * refused.
   */
  #parkBehindEarlier(session: Session, args: Args): boolean {
    const { forwards, parking } = this.#deps
    const client = clientNumberOf(session.id)
    if (session.isForwarded || session === this.#caughtUp || !forwards.mayHavePending(client)) return false
    this.#park(session, args, EARLIER)
    if (!parking.has(session)) return true
    forwards.order.afterReplies(client, () => {
      // Do not run the request if its reply cannot be delivered: the client would resend it after reconnecting.
      if (forwards.isDisconnecting(client)) return
      this.#caughtUp = session
      parking.releaseOne(session)
      this.#caughtUp = null
    })
    return true
  }

  /**
   * In single-primary mode, the primary also publishes, so that a message follows the preceding writes on every link. So it
   * does for a node that broadcasts no messages itself (pubsub-broadcaster.ts).
   */
  #admitPublish(session: Session, spec: CommandSpec, args: Args): boolean {
    const { heldLeases, node, parking, broadcastsMessages, roles } = this.#deps
    if (roles.isSinglePrimary || !broadcastsMessages) {
      const role = roles.roles[0]
      if (role === ELSEWHERE) {
        if (session.isForwarded) return this.#refuse(session, NOT_PRIMARY)
        node.broadcaster?.onForwarded(session, args, roles.primaryId(0)!)
        return this.#forwardToPrimary(session, spec, args, 0)
      }
      if (role === PENDING) return this.#park(session, args, 0)
      if (role === NO_PRIMARY || roles.isQuorumLost(0))
        return awaitPrimaryOrRefuse(this.#deps, session, args, 0, DOWN)
    } else if (heldLeases.isOn && this.#parkBehindEarlier(session, args)) {
      // A subscriber may read from a replica with a read lease and expect to see this client's earlier writes.
      return false
    }
    if (node.broadcaster === null || node.broadcaster.tryRegister()) return true
    const slot = node.broadcaster.witnessSlot
    if (slot === undefined) return this.#refuse(session, session.isForwarded ? NOT_PRIMARY : DOWN)
    return parking.park(session, args, slot, DOWN) ? false : this.#refuse(session, TOO_MANY_WAITING)
  }

  /** Routes a multi-key request. Its keys may belong to this node, to one other node, or to several primaries. */
  #admitKeys(session: Session, spec: CommandSpec, args: Args): boolean {
    if (spec.name === 'watch') return this.#deps.scatterGather.transactions.routeWatch(session, spec, args)
    if (spec.actsAsClient) return !this.#parkBehindEarlier(session, args)
    if ((spec.flags & PUBSUB) !== 0) return this.#admitChannels(session, spec, args)
    if (this.#servesAll(session)) return true
    const { call, roles, space } = this.#deps
    const mayReadHere = acceptsStaleReads(session)
    if (
      spec.crossNode === 'by-slot' &&
      roles.isSinglePrimary &&
      roles.roles[0] === ELSEWHERE &&
      !mayReadHere
    ) {
      const slot = space.lookAhead.slotOf(args.bytes, args.starts[1]!, args.ends[1]!)
      return this.#admitSlot(session, spec, args, slot)
    }
    const keys = this.#keys
    keys.read(spec, args)
    if (spec.script !== undefined) return this.#admitScript(session, spec, args)
    if (keys.count === 0) return true
    const first = keys.slots[0]!
    const patternAt = findCrossSlotPattern(spec, call, args, first)
    const mayUseOtherSlots = patternAt !== 0
    if (!mayUseOtherSlots && isOneSlot(keys.slots, first)) return this.#admitSlot(session, spec, args, first)
    if (!this.isSinglePrimary) {
      if (needsOneSlot(spec, keys))
        return this.#refuse(
          session,
          countedRefusal(this.#deps, crossSlot(keys.crossSlotExamples(args, patternAt))),
        )
      if (mayUseOtherSlots || !this.#areTogether(keys.slots)) return this.#admitManyNodes(session, spec, args)
    }
    for (let i = 0; i < keys.count; i++) {
      const slot = keys.slots[i]!
      if (i > 0 && slot === keys.slots[i - 1]) continue
      if (!this.#admitSlot(session, spec, args, slot)) return false
      // The lease check has already covered all keys.
      if (roles.roles[slot] === ELSEWHERE && !mayReadHere) break
    }
    // SORT BY and GET can reference keys in any slot.
    return !mayUseOtherSlots || roles.pendingSlot === -1 || this.#park(session, args, roles.pendingSlot)
  }

  /** `#keys` must already be loaded. */
  #admitManyNodes(session: Session, spec: CommandSpec, args: Args): boolean {
    const { roles, scatterGather } = this.#deps
    const { slots } = this.#keys
    if (session.isForwarded) return this.#refuse(session, NOT_PRIMARY)
    if (!this.#isCacheMiss(session, spec, args) || slots.some((slot) => roles.roles[slot] === NO_PRIMARY))
      return scatterGather.onManyNodes(session, spec, args, this.#keys)
    if (scatterGather.canReadLocally(session, spec, this.#keys)) return true
    this.#cache.forwardSplit(session, spec, args, slots)
    return false
  }

  /**
   * In single-primary mode, a script runs on the primary even without keys, and may use any slot. `#keys` must already
   * be loaded.
   */
  #admitScript(session: Session, spec: CommandSpec, args: Args): boolean {
    const { count, slots } = this.#keys
    const slot = count === 0 ? 0 : slots[0]!
    this.#deps.logWriter.requestSlot = count === 0 ? -1 : slot
    if (!this.isSinglePrimary) {
      // The script may publish.
      if (count === 0) return this.#deps.broadcastsMessages || this.#admitSlot(session, spec, args, 0)
      return isOneSlot(slots, slot)
        ? this.#admitSlot(session, spec, args, slot)
        : this.#refuse(session, countedRefusal(this.#deps, crossSlot(this.#keys.crossSlotExamples(args))))
    }
    const { pendingSlot } = this.#deps.roles
    return pendingSlot === -1
      ? this.#admitSlot(session, spec, args, slot)
      : this.#park(session, args, pendingSlot)
  }

  #areTogether(slots: readonly number[]): boolean {
    const { roles } = this.#deps
    for (let i = 1; i < slots.length; i++) if (!roles.areTogether(slots[i]!, slots[0]!)) return false
    return true
  }

  #admitSlot(session: Session, spec: CommandSpec, args: Args, slot: number): boolean {
    const { roles } = this.#deps
    const role = roles.roles[slot]!
    if ((spec.flags & PUBSUB) !== 0) return this.#admitChannels(session, spec, args)
    if (role === SERVING) return this.#admitServed(session, spec, args, slot)
    if ((spec.flags & READONLY) !== 0 && acceptsStaleReads(session) && !session.isForwarded) {
      // Replicated writes do not wake blocked clients, so blocking reads go to the primary. So do reads that the client
      // caches.
      const { call, replicaView, space } = this.#deps
      const canReadLocally =
        roles.owns(slot) &&
        replicaView.isReadable(slot) &&
        call.node.disk?.isWithdrawn !== true &&
        session.tracker === null &&
        !spec.mayWait(args) &&
        !hasExpiredFields(call, space.databaseMap[session.database]!, spec, args)
      if (canReadLocally) return true
    }
    if (role === ELSEWHERE) {
      if (session.isForwarded) return this.#refuse(session, NOT_PRIMARY)
      return this.#forwardToPrimary(session, spec, args, slot)
    }
    if (role === NO_PRIMARY) return awaitPrimaryOrRefuse(this.#deps, session, args, slot, NOT_SERVED)
    return this.#park(session, args, slot)
  }

  #admitChannels(session: Session, spec: CommandSpec, args: Args): boolean {
    if (!this.#mayRedirect(session, spec, args))
      return spec.isPublish
        ? this.#admitPublish(session, spec, args)
        : !this.#parkBehindEarlier(session, args)
    const refusal = checkShardChannels(spec, args, this.#keys, this.#deps.roles, this.settings, session)
    return refusal === undefined || this.#refuse(session, refusal)
  }

  /** Whether the client may be redirected to another node. If so, `#keys` has been loaded. */
  #mayRedirect(session: Session, spec: CommandSpec, args: Args): boolean {
    if (!this.settings.redirects || session.isHttp) return false
    this.#keys.read(spec, args)
    return !this.#keys.hasGroupedKey(args)
  }

  #admitServed(session: Session, spec: CommandSpec, args: Args, slot: number): boolean {
    const { call, roles } = this.#deps
    if (!roles.isRestricted && session.readLevel !== 'all' && session.writeLevel !== 'all') return true
    const isWrite = needsWriteQuorum(call.node.scripting, spec, args)
    if (roles.hasQuorumLoss && roles.isQuorumLost(slot)) {
      const isRead = !isWrite && this.settings.allowsStaleReads
      return isRead || awaitPrimaryOrRefuse(this.#deps, session, args, slot, isWrite ? TOO_FEW_OWNERS : DOWN)
    }
    if (isWrite && roles.isWritePaused(slot))
      return tryAwaitWriteQuorum(this.#deps, session, args, slot)
        ? false
        : this.#refuse(session, TOO_FEW_OWNERS)
    if (isWrite) {
      const isOwnerMissing = session.writeLevel === 'all' && !roles.hasAll(slot)
      return isOwnerMissing ? this.#refuse(session, TOO_FEW_OWNERS) : true
    }
    return session.readLevel !== 'all' || roles.hasAll(slot) || this.#refuse(session, DOWN)
  }

  /** Resumes the requests that were parked for lack of forwarding capacity. */
  onCapacity(): void {
    const { forwards, parking } = this.#deps
    parking.releaseOnCapacity(() => forwards.hasCapacity(forwards.flow.limits.longBytes))
  }

  #forwardToPrimary(session: Session, spec: CommandSpec, args: Args, slot: number): boolean {
    const { forwards, parking, roles, blockingRequests } = this.#deps
    const peerId = roles.primaryId(slot)
    if (peerId === undefined || peerId === this.#deps.selfId)
      assertionFailed('A request is forwarded only if another node is the primary.', { slot, peerId })
    if (!spec.isPublish && this.#mayRedirect(session, spec, args)) {
      const address = this.settings.clientAddressOf(peerId, session)
      if (address !== undefined) return this.#refuse(session, `MOVED ${slot} ${address}`)
    }
    // Writes wait for a replica that holds a lease, but never for a cache.
    const isFill = this.#isCacheMiss(session, spec, args)
    if (!isFill && !session.isReadonly && this.leaseReads.tryAdmit(session, spec, args, slot)) return true
    if (!forwards.hasCapacity(args.requestEnd - args.requestStart, session)) {
      return parking.park(session, args, NO_CAPACITY) ? false : this.#refuse(session, OVERLOADED)
    }
    if (spec.mayWait(args)) {
      if (
        this.#parkBehindEarlier(session, args) ||
        blockingRequests.beginRemote(session, spec, args, this.#keys.slots)
      )
        return false
    }
    if (spec.script !== undefined) this.#scripts.prepare(spec, args)
    // Treat a publish as a write, so that retries cannot deliver it twice.
    const item = populateItem(forwards.items.take(), session, slot, spec.isPublish || spec.mayWrite(args))
    item.isOneKey = spec.hasOneKey
    // In sharded mode, `#keys` is already loaded for any multi-key request.
    item.isOneSlot = !item.isOneKey && !roles.isSinglePrimary && isOneSlot(this.#keys.slots, slot)
    item.isFullyLogged = !spec.isPublish
    if (session.replyMode === 'on') {
      item.placeholder = session.connection.reserveReply()
      item.receiver = session.connection
    }
    if (isFill) this.#cache.onForward(session, spec, args, item)
    else if (this.#cache.isOn) this.#cache.onNotAdmitted(session, spec, args)
    if (spec.script === undefined || session.user.isUnrestricted) forwards.forward(peerId, args, item)
    else
      forwards.forwardRaw(
        peerId,
        wrapRequest(session.user, args.bytes.subarray(args.requestStart, args.requestEnd)),
        item,
      )
    return false
  }

  #park(session: Session, args: Args, slot: number): false {
    return this.#deps.parking.park(session, args, slot)
      ? false
      : this.#refuseAndDiscard(session, TOO_MANY_WAITING)
  }

  /**
   * Also discards the transaction, since the request may be EXEC. Otherwise its queue would run with the client's next
   * transaction.
   */
  #refuseAndDiscard(session: Session, error: string): false {
    if (session.transaction !== null) this.#deps.call.node.watches.unwatch(session)
    session.transaction = null
    return this.#refuse(session, error)
  }

  #refuse(session: Session, error: string): false {
    return refuseOrSignal(session, error)
  }
}

/** Whether a keyless command must wait for earlier requests, because it would affect their results or reports on them. */
function mustFollowEarlierRequests({ flags, followsEarlierRequests, group }: CommandSpec): boolean {
  if ((flags & ALLOW_BUSY) !== 0) return false
  return (
    (flags & (ADMIN | WRITE)) !== 0 || group === 'scripting' || group === 'pubsub' || followsEarlierRequests
  )
}

/** False for commands without keys, such as PING, INFO and CONFIG. */
function needsOwners({ findKeys, keys, name, crossNode }: CommandSpec): boolean {
  return keys.first !== 0 || findKeys !== undefined || name === 'exec' || crossNode === 'all-nodes'
}
