/**
 * Wires together the components that decide where requests run: the router, forwarding, parked and blocking requests,
 * and scatter-gather across nodes.
 */
import type { Args } from '../../../resp/index.ts'
import { policyRules } from '../../config/index.ts'
import type { MeshMembers } from '../../mesh/membership/members.ts'
import type { PrimaryLease } from '../../mesh/replication/reads/primary-lease.ts'
import { PENDING, type SlotRoles } from '../../mesh/replication/roles/slot-roles.ts'
import { BlockingRequests } from '../../mesh/routing/blocking/blocking-requests.ts'
import type { RequestListeners } from '../../mesh/routing/forwarding/forward-protocol.ts'
import { ForwardProtocol, type ProtocolDeps } from '../../mesh/routing/forwarding/forward-protocol.ts'
import { ForwardSpans } from '../../mesh/routing/forwarding/forward-spans.ts'
import { NO_OWNERS, Parking, timeoutErrorFor } from '../../mesh/routing/forwarding/parking.ts'
import { TOO_MANY_WAITING } from '../../mesh/routing/forwarding/refusals.ts'
import type { RouterSettings } from '../../mesh/routing/forwarding/router-settings.ts'
import type { RoutingDeps } from '../../mesh/routing/forwarding/routing-deps.ts'
import { refuseOrSignal } from '../../mesh/routing/forwarding/signals.ts'
import {
  InternalCommands,
  type InternalCommandsDeps,
} from '../../mesh/routing/internal-commands/internal-commands.ts'
import { CacheSubscribers } from '../../mesh/routing/reply-cache/cache-subscribers.ts'
import { ReplyCache } from '../../mesh/routing/reply-cache/reply-cache.ts'
import { type FullOwners, Router, type RouterDeps } from '../../mesh/routing/router.ts'
import { ScatterGather } from '../../mesh/routing/scatter-gather.ts'
import { useConfiguredLevels } from '../../redis/session/consistency.ts'
import type { Level } from '../../redis/session/consistency-level.ts'
import { ConsistencyPolicy } from '../../redis/session/consistency-policy.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import type { Session } from '../../redis/session/session.ts'
import { FrameContexts } from '../../transport/frame-contexts.ts'
import { verbs } from '../../transport/verbs.ts'

export interface MeshRoutingDeps
  extends Omit<ProtocolDeps, 'tracer'>,
    Pick<InternalCommandsDeps, 'watchHistory'>,
    Pick<RouterDeps, 'evictionSettings' | 'broadcastsMessages' | 'scriptsNeedLinks'>,
    Pick<RoutingDeps, 'logWriter' | 'readRounds'> {
  readonly members: MeshMembers
  readonly eviction: FullOwners
  readonly primaryLease: PrimaryLease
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
  if (!session.isProxied) node.statistics.countError(error.slice(0, error.indexOf(' ')))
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
  readonly #roles: SlotRoles
  #resumeCount = 0

  constructor(baseDeps: MeshRoutingDeps) {
    const { clock, executor, handlers, members, node, pool, roles } = baseDeps
    this.#roles = roles
    this.primaryLease = baseDeps.primaryLease
    const tracer =
      node.spans && new ForwardSpans(node.spans, new FrameContexts(pool, handlers, verbs.forwardContexts))
    this.forwardProtocol = new ForwardProtocol({ ...baseDeps, tracer }, this.#requestListeners())
    const run = (session: Session, args: Args): void => this.forwardProtocol.resume(session, args)
    this.parking = new Parking(
      run,
      (session, slot, refusal) => failParked(baseDeps, session, slot, refusal),
      clock.pausableMs,
      () => [...roles.roles.keys()].filter((slot) => roles.roles[slot] === PENDING),
      () => baseDeps.soon(() => this.parking.releasePostponed(node.pause)),
    )
    const settings: RouterSettings = {
      redirects: false,
      allowsStaleReads: false,
      replyBytesMax: 0,
      policy: null,
      clientAddressOf: (peerId, session) => members.clientAddressOf(peerId, session),
    }
    watchConfig(node, settings)
    const deps = {
      ...baseDeps,
      call: executor.call,
      forwards: this.forwardProtocol.forwards,
      fencing: this.forwardProtocol.fencing,
      resolver: this.forwardProtocol.resolver,
      host: this.forwardProtocol.host,
      parking: this.parking,
      settings,
      run,
      onDatabasesChanged: () => this.replyCache.onDatabasesChanged(),
      onWaitResult: (peerId: string) => this.replyCache.onDataFrom(peerId),
      formerRelayTo: (peerId: string) => pool.formerRelayTo(peerId),
    }
    this.internalCommands = new InternalCommands(deps)
    this.scatterGather = new ScatterGather(deps, this.internalCommands)
    this.blockingRequests = new BlockingRequests(deps, {
      lastMs: (peerId) => members.lastHeartbeatMs(peerId),
      intervalMs: (peerId) => members.membership.heartbeats?.periodOf(peerId) ?? 0,
    })
    baseDeps.pauses.subscribe({ onResumed: () => this.#holdClients(baseDeps) })
    this.replyCache = new ReplyCache({
      ...this.scatterGather.subRequestDeps,
      pool,
      appliedCount: () => deps.replicaView.counters.applied,
    })
    this.cacheSubscribers = new CacheSubscribers(deps)
    const { replyCache, scatterGather, blockingRequests } = this
    this.router = new Router({
      ...deps,
      linkContext: pool.context,
      replyCache,
      scatterGather,
      blockingRequests,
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
        this.#waitsForEarlierFrame(session, args) || this.internalCommands.tryHandle(session, args),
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
  #holdClients({ clock, soon }: MeshRoutingDeps): void {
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
      this.release([...this.parking.slots].filter((slot) => this.#roles.isServed(slot)))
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
