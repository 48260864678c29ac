/**
 * Wires together the components that decide where requests run: the router, forwarding, parked and blocking requests,
 * and scatter-gather across nodes.
 */

import type { Args } from '../../../resp/index.ts'
import { policyRules } from '../../config/index.ts'
import type { Dispatch } from '../../redis/commands/dispatch.ts'
import { useConfiguredLevels } from '../../redis/session/consistency.ts'
import type { Level } from '../../redis/session/consistency-level.ts'
import { ConsistencyPolicy } from '../../redis/session/consistency-policy.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import type { Session } from '../../redis/session/session.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import type { PauseDetector } from '../../runtime/scheduling/pause-detector.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { FrameContexts } from '../../transport/frame-contexts.ts'
import type { Pool } from '../../transport/pool.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import { verbs } from '../../transport/verbs.ts'
import type { MeshMembers } from '../membership/members.ts'
import type { MeshReplication } from '../replication/mesh-replication.ts'
import type { PrimaryLease } from '../replication/reads/primary-lease.ts'
import { PENDING, type SlotRoles } from '../replication/roles/slot-roles.ts'
import { BlockingRequests } from './blocking/blocking-requests.ts'
import type { RequestListeners } from './forwarding/forward-protocol.ts'
import { ForwardProtocol, type ProtocolDeps } from './forwarding/forward-protocol.ts'
import { ForwardSpans } from './forwarding/forward-spans.ts'
import { NO_OWNERS, Parking, timeoutErrorFor } from './forwarding/parking.ts'
import { TOO_MANY_WAITING } from './forwarding/refusals.ts'
import { RequestWriter } from './forwarding/request-writer.ts'
import type { RouterSettings } from './forwarding/router-settings.ts'
import { refuseOrSignal } from './forwarding/signals.ts'
import type { SubRequestDeps } from './forwarding/sub-request-sender.ts'
import { SubRequestSender } from './forwarding/sub-request-sender.ts'
import { InternalCommands } from './internal-commands/internal-commands.ts'
import { CacheSubscribers } from './reply-cache/cache-subscribers.ts'
import { ReplyCache } from './reply-cache/reply-cache.ts'
import { type FullOwners, Router, type RouterDeps } from './router.ts'
import { ScatterGather } from './scatter-gather.ts'

export interface MeshRoutingDeps {
  readonly clock: MeshClock
  readonly dispatch: Dispatch
  readonly eviction: FullOwners
  readonly evictionSettings: RouterDeps['evictionSettings']
  readonly executor: ProtocolDeps['executor']
  readonly handlers: Verbs
  readonly members: MeshMembers
  readonly node: NodeState
  readonly pauses: PauseDetector
  readonly pool: Pool
  readonly queuesWhileDialing: boolean
  readonly broadcastsMessages: boolean
  readonly replication: MeshReplication
  readonly roles: SlotRoles
  readonly scriptsNeedLinks: boolean
  readonly selfId: string
  readonly space: Keyspace
  /** Calls `run` after the current event loop iteration, once no long-running script is active. */
  soon(run: () => void): void
  wake(): void
  /** Like `wake`, if only forwarded requests are to be sent. */
  wakeForwards(): void
}

/** How long a node drains its sockets after a process pause before running the requests it read. */
const RESUME_DELAY_MS = 50

/** Applies these directives now and after each change. */
function watchConfig({ clients, config }: NodeState, settings: RouterSettings): void {
  const applySettings = (): void => {
    settings.redirects = config.text('redirect') === 'moved'
    settings.allowsStaleReads = config.is('allow-stale-reads')
    settings.replyBytesMax = config.number('proto-max-reply-len')
  }
  const applyPolicy = (): void => {
    const rules = policyRules(config.list('consistency-policy'))
    const read = config.text('read-consistency') as Level
    const write = config.text('write-consistency') as Level
    settings.policy = rules.length === 0 ? null : new ConsistencyPolicy(rules, read, write)
    // Sessions must not keep the levels that the old policy chose for their last key.
    for (const session of clients.all()) if (!session.hasOwnLevels) useConfiguredLevels(session, config)
  }
  applySettings()
  applyPolicy()
  config.onChange('redirect', applySettings)
  config.onChange('allow-stale-reads', applySettings)
  config.onChange('proto-max-reply-len', applySettings)
  config.onChange('consistency-policy', applyPolicy)
}

/** Replies to a parked request that has timed out. */
function failParked(
  { node, roles }: MeshRoutingDeps,
  session: Session,
  slot: number,
  refusal?: string,
): void {
  if (refusal !== undefined) roles.onWaitTimeout()
  const error = refusal ?? timeoutErrorFor(slot)
  if (!session.isForwarded) node.statistics.countError(error.slice(0, error.indexOf(' ')))
  // A request that expires immediately is still in dispatch, which applies CLIENT REPLY itself.
  if (session.replyMode === 'on' || session.routedCommand !== -1) refuseOrSignal(session, error)
  else if (session.replyMode === 'skip') session.replyMode = 'on'
  if (session.transaction === null) return
  // The request was EXEC. Discard the transaction, or its queued commands would run with the client's next one.
  session.transaction = null
  node.watches.unwatch(session)
}

export class MeshRouting {
  readonly forwardProtocol: ForwardProtocol
  readonly primaryLease: PrimaryLease
  readonly parking: Parking
  readonly internalCommands: InternalCommands
  readonly scatterGather: ScatterGather
  readonly blockingRequests: BlockingRequests
  readonly replyCache: ReplyCache
  readonly cacheSubscribers: CacheSubscribers
  readonly router: Router
  readonly #deps: MeshRoutingDeps
  readonly #settings: RouterSettings
  #resumeCount = 0

  constructor(deps: MeshRoutingDeps) {
    const { clock, evictionSettings, handlers, members, node, pool, roles, soon, space } = deps
    const { primaryLease, readRounds } = deps.replication
    const { call } = deps.executor
    this.#deps = deps
    this.primaryLease = primaryLease
    this.forwardProtocol = this.#createForwardProtocol()
    this.parking = new Parking(
      this.#resume,
      (session, slot, refusal) => failParked(deps, session, slot, refusal),
      clock.pausableMs,
      () => [...roles.roles.keys()].filter((slot) => roles.roles[slot] === PENDING),
      () => soon(() => this.parking.releasePostponed(node.pause)),
    )
    this.#settings = {
      redirects: false,
      allowsStaleReads: false,
      replyBytesMax: 0,
      policy: null,
      clientAddressOf: (peerId, session) => members.clientAddressOf(peerId, session),
    }
    watchConfig(node, this.#settings)
    this.internalCommands = this.#createInternalCommands()
    this.scatterGather = new ScatterGather(this.#createSubRequests(), this.internalCommands)
    this.blockingRequests = this.#createBlockingRequests()
    deps.pauses.subscribe({ onResumed: () => this.#holdClients() })
    this.replyCache = this.#createReplyCache()
    this.cacheSubscribers = new CacheSubscribers({
      call,
      clock,
      evictionSettings,
      handlers,
      node,
      pool,
      readRounds,
      roles,
      space,
    })
    this.router = this.#createRouter()
  }

  readonly #resume = (session: Session, args: Args): void => this.forwardProtocol.resume(session, args)

  #createForwardProtocol(): ForwardProtocol {
    const { clock, dispatch, executor, handlers, node, pool, queuesWhileDialing } = this.#deps
    const { replication, roles, selfId, soon, space, wake, wakeForwards } = this.#deps
    const { grantedLeases, heldLeases, logWriter, readRounds, receipts, replicaView } = replication
    const tracer =
      node.spans && new ForwardSpans(node.spans, new FrameContexts(pool, handlers, verbs.forwardContexts))
    return new ForwardProtocol(
      {
        clock,
        dispatch,
        executor,
        grantedLeases,
        handlers,
        heldLeases,
        logWriter,
        node,
        pool,
        queuesWhileDialing,
        readRounds,
        receipts,
        replicaView,
        roles,
        selfId,
        soon,
        space,
        tracer,
        wake,
        wakeForwards,
      },
      this.#requestListeners(),
    )
  }

  #createInternalCommands(): InternalCommands {
    const { dispatch, executor, node, roles, space } = this.#deps
    const { logWriter, primaryLease, readRounds, watchHistory } = this.#deps.replication
    return new InternalCommands({
      dispatch,
      logWriter,
      node,
      primaryLease,
      readRounds,
      roles,
      space,
      watchHistory,
      call: executor.call,
      fencing: this.forwardProtocol.fencing,
      parking: this.parking,
      settings: this.#settings,
    })
  }

  /** Each user gets its own, because the writer holds the request that is being built. */
  #createSubRequests(): SubRequestDeps {
    const { clock, dispatch, executor, handlers, node, pool, broadcastsMessages, roles } = this.#deps
    const { replication, selfId, space, wake } = this.#deps
    const { logWriter, replicaView } = replication
    const { forwards, host } = this.forwardProtocol
    return {
      clock,
      dispatch,
      handlers,
      logWriter,
      node,
      broadcastsMessages,
      replicaView,
      roles,
      selfId,
      wake,
      call: executor.call,
      groups: space.groups,
      parking: this.parking,
      peers: pool,
      settings: this.#settings,
      sender: new SubRequestSender({ clock, forwards, host, selfId }),
      writer: new RequestWriter(),
      formerRelayTo: (peerId) => pool.formerRelayTo(peerId),
      onDatabasesChanged: () => this.replyCache.onDatabasesChanged(),
    }
  }

  #createBlockingRequests(): BlockingRequests {
    const { clock, executor, handlers, members, node, pool, roles } = this.#deps
    const { replication, selfId, soon, wake } = this.#deps
    const { receipts, replicaView } = replication
    const { fencing, forwards, host, resolver } = this.forwardProtocol
    return new BlockingRequests(
      {
        clock,
        fencing,
        forwards,
        handlers,
        host,
        node,
        receipts,
        replicaView,
        resolver,
        roles,
        selfId,
        soon,
        wake,
        call: executor.call,
        parking: this.parking,
        peers: pool,
        run: this.#resume,
        onWaitResult: (peerId) => this.replyCache.onDataFrom(peerId),
        formerRelayTo: (peerId) => pool.formerRelayTo(peerId),
      },
      this.#createSubRequests(),
      {
        lastMs: (peerId) => members.lastHeartbeatMs(peerId),
        intervalMs: (peerId) => members.membership.heartbeats?.periodOf(peerId) ?? 0,
      },
    )
  }

  #createReplyCache(): ReplyCache {
    const { clock, executor, handlers, node, pool, replication, roles, space, wake } = this.#deps
    return new ReplyCache({
      clock,
      handlers,
      node,
      pool,
      roles,
      space,
      wake,
      call: executor.call,
      forwards: this.forwardProtocol.forwards,
      settings: this.#settings,
      subRequests: this.scatterGather.subRequestDeps,
      appliedCount: () => replication.replicaView.counters.applied,
    })
  }

  #createRouter(): Router {
    const { eviction, evictionSettings, executor, node, pool, broadcastsMessages, replication } = this.#deps
    const { roles, scriptsNeedLinks, selfId, soon, space } = this.#deps
    const { grantedLeases, heldLeases, logWriter, primaryLease, readRounds, receipts, replicaView } =
      replication
    const { blockingRequests, parking, replyCache, scatterGather } = this
    const { fencing, forwards } = this.forwardProtocol
    return new Router({
      blockingRequests,
      eviction,
      evictionSettings,
      fencing,
      forwards,
      grantedLeases,
      heldLeases,
      logWriter,
      node,
      parking,
      primaryLease,
      readRounds,
      receipts,
      broadcastsMessages,
      replicaView,
      replyCache,
      roles,
      scatterGather,
      scriptsNeedLinks,
      selfId,
      soon,
      space,
      call: executor.call,
      linkContext: pool.context,
      settings: this.#settings,
    })
  }

  #requestListeners(): RequestListeners {
    return {
      followsParkedFrame: (session) => this.parking.followsParkedFrame(session),
      onTurnStart: () => this.router.onTurnStart(),
      onTurnEnd: (session) => this.router.onTurnEnd(session),
      onCapacity: () => this.router.onCapacity(),
      onResolved: () => this.replyCache.onDatabasesChanged(),
      onReplies: (peerId, bytes, start, end) => this.replyCache.onReplies(peerId, bytes, start, end),
      divide: (item, request) => this.scatterGather.divide(item, request),
      tryHandle: (session, args) =>
        (this.parking.count > 0 && this.#waitsForEarlierFrame(session, args)) ||
        this.internalCommands.tryHandle(session, args),
      refusalOf: (args, error) => this.internalCommands.refusalOf(args, error),
    }
  }

  /** Precedes the router, which does not see internal commands such as a forwarded transaction. */
  #waitsForEarlierFrame(session: Session, args: Args): boolean {
    const slot = this.parking.slotOfEarlierFrame(session)
    if (slot === undefined) return false
    if (!this.parking.park(session, args, slot))
      refuseOrSignal(session, this.internalCommands.refusalOf(args, TOO_MANY_WAITING))
    return true
  }

  /**
   * Briefly parks client requests after a process pause. A client that timed out during the pause has closed its
   * connection and may have since written the same key through another node. The EOF is only read after its requests,
   * so they must not run yet. Closing a session discards its parked request.
   */
  #holdClients(): void {
    const { clock, soon } = this.#deps
    const resumeId = ++this.#resumeCount
    this.router.isThawing = true
    this.replyCache.onThaw()
    this.forwardProtocol.forwards.onProcessResumed()
    clock.after(RESUME_DELAY_MS, () =>
      soon(() => {
        if (resumeId !== this.#resumeCount) return
        this.router.isThawing = false
        this.release([NO_OWNERS])
      }),
    )
  }

  /** Resumes requests parked for these slots: the slots are served again, or have another primary. */
  release(slots: readonly number[]): void {
    if (!this.parking.isIdle) this.parking.release(new Set(slots))
  }

  onTick(nowMs: number): void {
    this.primaryLease.check()
    // Resume requests whose slots have a serving primary by now.
    if (this.parking.count > 0)
      this.release([...this.parking.slots].filter((slot) => this.#deps.roles.isServed(slot)))
    this.parking.onTick()
    this.replyCache.onTick(nowMs)
    this.cacheSubscribers.onTick(nowMs)
    this.blockingRequests.remote.onTick(nowMs)
    this.blockingRequests.served.onTick(nowMs)
    this.forwardProtocol.backlog.onTick(nowMs)
    this.forwardProtocol.refused.onTick()
    this.forwardProtocol.fencing.onTick(nowMs)
  }
}
