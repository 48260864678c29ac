/**
 * Implements the local node's side of the membership agreement protocol.
 *
 * Every input (a peer's state update, or "envelope", a restarted node, an unreachable member, a command) is a state
 * transition computed by pure functions. Events are derived by diffing the two states. Once a second the node updates
 * its row of the reachability table, runs the leader actions if it is the leader, and gossips its version to a peer.
 * Liveness and split-brain decisions are supplied by generation.ts.
 */
import { memberDc } from '../datacenter.ts'
import { compareAddresses, type MemberRecord } from '../member.ts'
import type { Message, Messenger, Sender } from '../messages.ts'
import type { Address, RandomSource, Timing } from '../ports.ts'
import { Candidates } from './candidates.ts'
import { AGREEMENT_DEFAULTS, type AgreementConfig } from './config.ts'
import { isConvergedBy, mayBeUnreachable } from './convergence.ts'
import { type AgreementCounters, newCounters } from './counters.ts'
import { Disseminator, type Peer } from './disseminator.ts'
import { type AgreementEvent, memberEvents, reachabilityEvents } from './events.ts'
import { Exchange, History } from './exchange.ts'
import { leaderBy } from './leader.ts'
import { admit, forgetNode, type LeaderSettings, leaderActions, weaklyUpActions } from './leader-actions.ts'
import { markDown, statusAfterLeave } from './lifecycle.ts'
import {
  EMPTY_STATE,
  expireRemovals,
  hasGenerationEnded,
  type Merged,
  mergeContent,
  removalExpiryTimeMs,
  removalOf,
  removalTimeMs,
  withMembers,
} from './merge.ts'
import type { MemberStatus, MeshState, ReachabilityStatus, Removal, StateMember } from './mesh-state.ts'
import { SETTINGS_COUNT_MAX } from './messages.ts'
import { newRow } from './observers.ts'
import { unreachableSubjects, withRow } from './reachability.ts'
import { SeenSet } from './seen-set.ts'
import { type AgreementSnapshot, snapshotOf } from './snapshot.ts'
import { type Envelope, RECORDS_COUNT_MAX } from './state-codec.ts'
import { StrandedMembers } from './stranded-members.ts'
import { generationKey, increment } from './vector-clock.ts'

export interface AgreementHooks {
  emit(event: AgreementEvent): void
  /** The local failure detector's view. True for unknown ids. */
  isReachable(id: string): boolean
  /** Whether a stream to the node is open, if the application keeps one to every live node. */
  readonly hasStream?: ((id: string) => boolean) | undefined
  /** The configured time from a failed probe until a member is declared dead. */
  deadAfterMs?(): number
  /** Returns a random live peer, never this node. */
  pickPeer(): Peer | undefined
  /**
   * True if this node has abandoned that mesh. Its state must then not be accepted again from nodes still waiting to
   * join it.
   */
  hasAbandoned(state: MeshState): boolean
  /** The last state held by this node's previous generation. */
  formerState?(): MeshState
  /** Called when neither the peer nor this node has a mesh state. */
  onPeerEmpty?(peerId: string): void
}

export interface FormerMember extends Removal {
  readonly id: string
}

/** Ticks between two purges of expired removal records. */
const PURGE_TICKS = 60
/** While the mesh is converged and unchanged, only every nth tick runs in full, to catch undetected divergence. */
const SETTLED_TICKS = 5

export class Agreement {
  readonly counters: AgreementCounters
  /** While set, an exiting node does not mark the state as seen, so the leader cannot remove it until `completeLeave()`. */
  #defersRemoval = false
  readonly #self: MemberRecord
  readonly #selfKey: string
  readonly #dc: string
  readonly #config: AgreementConfig
  readonly #ports: Timing & RandomSource
  readonly #hooks: AgreementHooks
  readonly #history: History
  readonly #exchange: Exchange
  readonly #leaveTracker: LeaveTracker
  readonly #handover: LeaderHandover
  readonly #candidates: Candidates
  readonly #stranded: StrandedMembers | undefined
  readonly #outbox: Outbox
  readonly #disseminator: Disseminator
  #endReason: 'none' | 'downed' | 'removed' = 'none'
  #ticks = 0
  #unconvergedSinceMs: number | undefined
  #wasConverged = false
  #announced: MeshState | undefined
  /** The last full tick found this state converged, with nothing to do. */
  #idleState: MeshState | undefined
  #unreachable: ReadonlyMap<string, unknown> = new Map()
  #former: (Pick<MeshState, 'members' | 'removals'> & { readonly list: readonly FormerMember[] }) | undefined

  constructor(
    self: MemberRecord,
    config: Partial<AgreementConfig>,
    ports: Timing & RandomSource,
    messenger: Messenger,
    hooks: AgreementHooks,
  ) {
    this.counters = newCounters()
    this.#self = self
    this.#selfKey = generationKey(self.id, self.generation)
    this.#dc = memberDc(self)
    this.#config = { ...AGREEMENT_DEFAULTS, ...config }
    this.#ports = ports
    this.#hooks = hooks
    this.#history = new History(this.#config.pool)
    const adopt = (envelope: Envelope): void => this.#onEnvelope(envelope)
    this.#exchange = new Exchange(self.id, this.#history, messenger, this.counters, adopt, {
      onNewlySeen: () => this.#leaveTracker.scheduleCheck(),
      onPeerEmpty: (peerId) => hooks.onPeerEmpty?.(peerId),
    })
    const sharedHooks = {
      state: () => this.state,
      isReachable: (id: string) => hooks.isReachable(id),
      sendStatus: (to: string) => this.#exchange.sendStatus(to),
    }
    this.#leaveTracker = new LeaveTracker(ports, {
      ...sharedHooks,
      advanceLeaves: () => this.#advanceLeaves(),
    })
    this.#handover = new LeaderHandover((state) => this.#leaderIn(state))
    this.#candidates = new Candidates(this.#config.candidatesCountMax, this.counters)
    this.#stranded = hooks.hasStream && new StrandedMembers(hooks.hasStream)
    this.#outbox = new Outbox((event) => hooks.emit(event))
    this.#disseminator = new Disseminator(this.#config, { id: self.id, dc: this.#dc }, ports, {
      ...sharedHooks,
      isSeenByAll: () => this.isConverged && this.#leaveTracker.isSeen,
      pickPeer: () => hooks.pickPeer(),
    })
  }

  // State

  get state(): MeshState {
    return this.#history.state
  }

  get leaderId(): string | undefined {
    return this.#leaderIn(this.state)
  }

  /** True if all required members of this data center have seen the current version. */
  get isConverged(): boolean {
    return this.isMember && isConvergedBy(this.#config.ruleSet, this.state, this.#dc)
  }

  /** True if the state contains this node's current generation. */
  get isMember(): boolean {
    return this.state.members.get(this.#self.id)?.generation === this.#self.generation
  }

  get status(): MemberStatus | undefined {
    return this.isMember ? this.state.members.get(this.#self.id)!.status : undefined
  }

  /** Removed nodes that may return, most recent first. Excludes nodes whose id or address belongs to a current member. */
  get formerMembers(): readonly FormerMember[] {
    const { members, removals } = this.state
    if (this.#former?.members === members && this.#former.removals === removals) return this.#former.list
    const taken = new Set(['', ...Array.from(members.values(), ({ address }) => address)])
    const list = Array.from(removals, ([id, removal]) => ({ id, ...removal }))
      .filter(({ address, id }) => !members.has(id) && !taken.has(address))
      .sort((a, b) => b.removedWallMs - a.removedWallMs)
    this.#former = { members, removals, list }
    return list
  }

  snapshot(): AgreementSnapshot {
    return snapshotOf(this.state, this.#self.id, this.#history.digest, this.leaderId, this.isConverged)
  }

  // Commands

  /**
   * Bootstraps a mesh from this node and all nodes known to be alive. Returns false if this node already knows a mesh.
   * The nodes in `oldestIds` become the oldest members, in that order.
   */
  form(
    settings = this.state.settings,
    removals = this.state.removals,
    oldestIds: readonly string[] = [],
  ): boolean {
    if (this.state.members.size > 0 || this.#endReason !== 'none') return false
    const config = { ...this.#config, dc: this.#dc }
    const { byId } = this.#candidates
    const first = initialState(
      { ...this.state, settings, removals },
      this.#self,
      byId,
      config,
      removalTimeMs(this.#ports),
    )
    this.#change(
      oldestIds.length === 0 ? first : { ...first, state: withOldestFirst(first.state, oldestIds) },
    )
    this.#announce()
    return true
  }

  /** Removes every member and merges `stored` into the state, so that `form` can bootstrap the mesh again. */
  removeAll(stored: Pick<MeshState, 'removals' | 'settings'>): void {
    const removals = new Map(stored.removals)
    for (const member of this.state.members.values())
      if (member.generation > (removals.get(member.id)?.generation ?? -1))
        removals.set(member.id, removalOf(member, removalTimeMs(this.#ports)))
    this.#change(mergeContent(this.state, { ...EMPTY_STATE, settings: stored.settings, removals }))
  }

  /**
   * Joins, without being admitted, a mesh whose members are all permanently gone. This happens automatically when that
   * can be proven, and is otherwise an operator's last resort. Returns false if this node is already a member.
   */
  takeOver(): boolean {
    if (this.isMember || this.state.members.size === 0 || this.#endReason !== 'none') return false
    this.#addSelf()
    return true
  }

  /**
   * Resumes from `state`. Returns false if it lacks this node's current generation, or if this node already knows a
   * mesh.
   */
  resume(state: MeshState): boolean {
    const containsSelf = state.members.get(this.#self.id)?.generation === this.#self.generation
    if (!containsSelf || this.state.members.size > 0 || this.#endReason !== 'none') return false
    this.#history.advance(state, { members: [], removals: [], observers: [] })
    this.#history.seen = SeenSet.of(this.state.members, state.seen).with(this.#self.id)
    return true
  }

  /** With `defersRemoval`, the node stays `exiting` until `completeLeave()` is called. */
  leave(defersRemoval = false): boolean {
    this.#defersRemoval = defersRemoval
    return this.isMember && this.leaveOf(this.#self.id)
  }

  /** Lets the leader remove this node after a `leave` that deferred removal. */
  completeLeave(): void {
    this.#defersRemoval = false
    this.#markSeen()
    this.#checkSelfStatus()
    this.#disseminator.onNewVersion(this.state.members.size)
  }

  /** Marks a member as leaving. Returns false if it is unknown or already leaving. */
  leaveOf(id: string): boolean {
    const member = this.state.members.get(id)
    const status = member === undefined ? undefined : statusAfterLeave(member.status, this.#config.ruleSet)
    if (status === undefined || !this.#mayChange()) return false
    this.#change(withMembers(this.state, [{ ...member!, status }], []))
    return true
  }

  /** Permanently marks members as down. Returns how many changed status. */
  down(ids: Iterable<string>): number {
    if (!this.#mayChange()) return 0
    const put = markDown(this.state.members, ids, this.#config.ruleSet)
    if (put.length > 0) this.#change(withMembers(this.state, put, []))
    return put.length
  }

  /**
   * Records that a node will never return. Non-members may call this too, because all members may be gone. Returns
   * false if the node is unknown.
   */
  forget(id: string): boolean {
    const member = this.state.members.get(id)
    const merged =
      this.#endReason === 'none' ? forgetNode(this.state, id, removalTimeMs(this.#ports)) : undefined
    this.#changeIfAny(merged)
    // No member gossips to the node any more. If it is still running, it must stop serving now.
    if (member !== undefined) this.push(member.address)
    return merged !== undefined
  }

  /** Changes a mesh-wide setting. Returns false if this node is not a member. */
  set(name: string, value: string): boolean {
    if (!this.#mayChange()) return false
    const version = (this.state.settings.get(name)?.version ?? 0) + 1
    const settings = new Map(this.state.settings).set(name, { value, version })
    this.#change({
      state: { ...this.state, settings },
      touched: { members: [], removals: [], observers: [] },
    })
    return true
  }

  /**
   * Adds what this node had stored before it restarted, because the node that formed the member list may have had older records.
   * A member that has rejoined since its removal must not count as having left. Returns false if the state cannot be changed now.
   */
  mergeStored(settings: MeshState['settings'], members: readonly StateMember[]): boolean {
    if (!this.#mayChange()) return false
    const { state } = this
    const hasRejoinedSince = ({ generation, id }: StateMember): boolean =>
      !state.members.has(id) && generation > (state.removals.get(id)?.generation ?? generation)
    const nowMs = removalTimeMs(this.#ports)
    const removals = new Map(
      members.filter(hasRejoinedSince).map((member) => [member.id, removalOf(member, nowMs)]),
    )
    const merged = mergeContent(state, { ...EMPTY_STATE, settings, removals })
    if (removals.size > 0 || merged.state.settings !== state.settings) this.#change(merged)
    return true
  }

  /** Sends the state to the node at `address` by stream, for a change that cannot wait for the next gossip round. */
  push(address: string): void {
    this.#exchange.sendFullState(address)
  }

  // Input from peers and from SWIM

  /** Requests the state of the node at `address`, which replies even if it has none. */
  pull(address: string): void {
    this.#exchange.sendStatus(address)
  }

  onMessage(sender: Sender, message: Message): void {
    this.#exchange.onMessage(sender, message)
  }

  /** Called when SWIM reports a node alive. A non-member stays a candidate until a leader admits it. */
  onAlive(record: MemberRecord): void {
    if (record.id !== this.#self.id) this.#candidates.add(record, this.state)
  }

  /** Drops the node as a candidate. The reachability table is updated on the next tick, as it is for recovered members. */
  onUnreachable(id: string): void {
    this.#candidates.byId.delete(id)
    this.#leaveTracker.scheduleCheck()
  }

  /** `isSettled` means that no node is known to be missing the current version. */
  onTick(isSettled = false): void {
    this.#ticks++
    const { state } = this
    const isFullTick = this.#ticks % SETTLED_TICKS === 0
    if (isSettled && !isFullTick && state === this.#idleState && this.#candidates.byId.size === 0) return
    if (this.#ticks % PURGE_TICKS === 0) this.#purgeRemovals()
    if (!this.isMember && isAbandoned(this.state, this.#self, this.#candidates.byId)) {
      if (hasLowestAddress(this.#self, this.#candidates.byId)) this.takeOver()
    }
    this.#markSeen()
    if (this.#mayChange()) {
      this.#observe()
      this.#lead()
    }
    this.#announce()
    if (!isSettled || isFullTick) this.#disseminator.onTick()
    this.#idleState = isSettled && this.state === state ? state : undefined
  }

  /** Stops sending. Called when this generation ends. */
  stop(): void {
    this.#disseminator.stop()
    this.#leaveTracker.stop()
  }

  // State transitions

  #onEnvelope(envelope: Envelope): void {
    const { state: remote, digest, seenBits } = envelope
    const before = this.state
    if (before.members.size === 0 && (this.#hooks.hasAbandoned(remote) || this.#refuteStaleMembers(remote)))
      return
    const removals = expireRemovals(remote.removals, removalExpiryTimeMs(this.#ports))
    const merged = mergeContent(before, { ...remote, removals }, this.#config.pool)
    const recordsCount = merged.state.reachability.length
    const isTooLarge = recordsCount > RECORDS_COUNT_MAX || merged.state.settings.size > SETTINGS_COUNT_MAX
    if (merged.state.members.size > this.#config.membersCountMax || isTooLarge) {
      this.counters.refusedFull++
      return
    }
    const hasChanged = this.#history.advance(merged.state, merged.touched)
    if (this.#history.digest === digest) {
      const seen = SeenSet.ofBits(this.state.members, seenBits)
      if (seen !== undefined) this.#history.seen = this.#history.seen.union(seen)
    }
    if (hasChanged) this.counters.changesMerged++
    this.#afterTransition(before, merged)
  }

  /**
   * The first state a new generation receives may come from a member that was removed while stalled. That member would
   * see our previous generation terminate and could then win a split-brain tie against the rest of the mesh. Send it
   * our previous generation's state so that it learns of its removal. Returns true if there is such a member.
   */
  #refuteStaleMembers({ members }: MeshState): boolean {
    const former = this.#hooks.formerState?.()
    if (former === undefined) return false
    const removed = [...members.values()].filter(
      ({ generation, id, status }) =>
        status === 'up' && generation <= (former.removals.get(id)?.generation ?? -1),
    )
    for (const { address } of removed) this.#exchange.sendFormerState(address, former)
    return removed.length > 0
  }

  /** Applies a local change: increments the version and resets the seen set to this node. */
  #change(merged: Merged): void {
    const before = this.state
    const { state } = merged
    const isStillMember = state.members.get(this.#self.id)?.generation === this.#self.generation
    const version = isStillMember ? increment(state.version, this.#selfKey) : state.version
    this.counters.changesMade++
    this.#history.advance({ ...state, version }, merged.touched)
    this.#afterTransition(before, merged)
  }

  #addSelf(): void {
    const { id, generation, address, roles } = this.#self
    const self: StateMember = { id, generation, address, roles, status: 'joining', upNumber: 0 }
    this.#change(withMembers(this.state, [self], []))
  }

  #changeIfAny(merged: Merged | undefined): void {
    if (merged !== undefined) this.#change(merged)
  }

  /**
   * Runs after every transition: marks the state as seen, drops admitted candidates and emits events for the
   * differences.
   */
  #afterTransition(before: MeshState, { touched }: Merged): void {
    const after = this.state
    this.#markSeen()
    if (after.version !== before.version) this.#disseminator.onNewVersion(after.members.size)
    this.#leaveTracker.scheduleCheck()
    this.#candidates.prune(touched, after)
    for (const id of touched.removals) {
      const isForgotten = after.removals.get(id)?.address === '' && !after.members.has(id)
      if (isForgotten) this.#outbox.put({ type: 'member_forgotten', id })
    }
    memberEvents(before, after, touched.members, this.#outbox.put)
    if (after.settings !== before.settings) this.#outbox.put({ type: 'settings_changed' })
    this.#checkSelfStatus()
  }

  #markSeen(): void {
    const isExiting = this.status === 'exiting'
    if (!this.isMember || (this.#defersRemoval && isExiting)) return
    const { seen } = this.#history
    this.#history.seen = seen.with(this.#self.id)
    // The leader removes an exiting member only after that member has seen the state.
    if (isExiting && this.#history.seen !== seen) this.#leaveTracker.requestRemoval(this.leaderId)
  }

  #checkSelfStatus(): void {
    const isLast = this.status === 'exiting' && !this.#defersRemoval && this.#leaveTracker.areAllExiting()
    if (isLast || hasGenerationEnded(this.state, this.#self)) {
      if (this.#endReason !== 'removed') this.#outbox.put({ type: 'self_removed' })
      this.#endReason = 'removed'
    } else if (this.#endReason === 'none' && this.status === 'down') {
      this.#outbox.put({ type: 'self_downed' })
      this.#endReason = 'downed'
    }
    this.#outbox.flush()
  }

  /** A downed or removed node makes no changes. It only relays the state it holds. */
  #mayChange(): boolean {
    return this.#endReason === 'none' && this.isMember
  }

  // Periodic work

  #purgeRemovals(): void {
    const kept = expireRemovals(this.state.removals, removalExpiryTimeMs(this.#ports))
    this.counters.removalsExpired += this.state.removals.size - kept.size
    this.#history.advance({ ...this.state, removals: kept }, { members: [], removals: [], observers: [] })
  }

  #observe(): void {
    const { id } = this.#self
    const nowMs = this.#ports.monotonicMs()
    this.#stranded?.onTick(this.state, nowMs, this.#hooks.deadAfterMs?.(), this.#awaitedLeaderId())
    const row = newRow(this.state, id, (subject) => this.#statusOf(subject), this.#config)
    if (row === undefined) return
    const reachability = withRow(this.state.reachability, id, row)
    const touched = { members: [], removals: [], observers: [id] }
    this.#change({ state: { ...this.state, reachability }, touched })
  }

  /** The leader, if this node has no stream to it and the state calls for a leader action. */
  #awaitedLeaderId(): string | undefined {
    const { leaderId } = this
    if (leaderId === undefined || leaderId === this.#self.id || this.#hooks.hasStream?.(leaderId))
      return undefined
    return this.#actionsOf(leaderId) === undefined ? undefined : leaderId
  }

  #actionsOf(leaderId: string): Merged | undefined {
    const settings = { ...this.#config, dc: this.#dc }
    return leaderActions(this.state, leaderId, settings, removalTimeMs(this.#ports))
  }

  /** A member is `terminated` once a later generation of the same node is known. */
  #statusOf(id: string): ReachabilityStatus {
    const next = this.#candidates.byId.get(id)
    if (next !== undefined && next.generation > (this.state.members.get(id)?.generation ?? next.generation))
      return 'terminated'
    return this.#hooks.isReachable(id) && !this.#stranded?.has(id) ? 'reachable' : 'unreachable'
  }

  /** Runs between ticks while a member is leaving, in case all members have now seen its latest status. */
  #advanceLeaves(): void {
    if (!this.#mayChange()) return
    if (this.#leaveTracker.isSeen) this.#runLeaderActions()
    this.#checkSelfStatus()
    this.#announce()
  }

  #runLeaderActions(): void {
    const { members } = this.state
    this.#changeIfAny(this.#actionsOf(this.#self.id))
    this.#leaveTracker.notifyRemoved(members)
  }

  #lead(): void {
    const { id } = this.#self
    const nowMs = this.#ports.monotonicMs()
    this.#runLeaderActions()
    if (!this.#mayChange()) return
    if (this.isConverged) this.#unconvergedSinceMs = undefined
    else {
      this.#unconvergedSinceMs ??= nowMs
      const isWeaklyUpDue = nowMs - this.#unconvergedSinceMs >= this.#config.weaklyUpAfterMs
      if (isWeaklyUpDue && this.#config.ruleSet === 'pekko') {
        this.#changeIfAny(weaklyUpActions(this.state, id, this.#dc))
      }
    }
    const { byId } = this.#candidates
    this.#stranded?.onCandidates(byId, this.state, nowMs)
    if (byId.size === 0) return
    const { membersCountMax } = this.#config
    const shouldAdmit = (candidateId: string, isLeader: boolean) =>
      this.#stranded?.shouldAdmit(candidateId, isLeader, this.state, nowMs) ?? isLeader
    this.#changeIfAny(admit(this.state, id, byId, membersCountMax, shouldAdmit))
    if (this.state.members.size >= membersCountMax && byId.size > 0) this.counters.refusedFull++
  }

  #announce(): void {
    if (this.state === this.#announced) return
    this.#announced = this.state
    const handover = this.#handover.observe(this.state)
    if (handover !== undefined) this.#outbox.put({ type: 'leader_changed', ...handover })
    const isConverged = this.isConverged
    if (isConverged !== this.#wasConverged) {
      this.#wasConverged = isConverged
      this.#outbox.put({ type: 'convergence', isConverged })
    }
    const unreachable = unreachableSubjects(this.state.reachability)
    reachabilityEvents(this.#unreachable, unreachable, this.state, this.#outbox.put)
    this.#unreachable = unreachable
    this.#outbox.flush()
  }

  #leaderIn(state: MeshState): string | undefined {
    return leaderBy(this.#config.ruleSet, state, this.#dc, this.#self.id)
  }
}

interface BootstrapSettings extends LeaderSettings {
  readonly membersCountMax: number
}

/**
 * Builds the initial state of a new mesh.
 *
 * The bootstrapping node admits all nodes it knows to be alive and promotes them immediately. Nodes that start together
 * are therefore members from the first version, and clients never see a transient single-node mesh.
 *
 * `before` has no members. Its removal records are kept.
 */
function initialState(
  before: MeshState,
  self: MemberRecord,
  candidates: ReadonlyMap<string, MemberRecord>,
  settings: BootstrapSettings,
  nowWallMs: number,
): Merged {
  const { id, generation, address, roles } = self
  const first: StateMember = { id, generation, address, roles, status: 'joining', upNumber: 0 }
  // No other node holds this state yet, so it is converged once this node has seen it.
  const markSeen = (state: MeshState): MeshState => ({ ...state, seen: SeenSet.of(state.members, [id]) })
  const applyLeaderActions = (state: MeshState): MeshState =>
    markSeen(leaderActions(state, id, settings, nowWallMs)?.state ?? state)
  const alone = applyLeaderActions(markSeen(withMembers(before, [first], []).state))
  const all = admit(alone, id, candidates, settings.membersCountMax)?.state ?? alone
  const state = applyLeaderActions(markSeen(all))
  return { state, touched: { members: [...state.members.keys()], removals: [], observers: [] } }
}

function withOldestFirst(state: MeshState, oldestIds: readonly string[]): MeshState {
  const numbered = [...state.members.values()].filter(({ upNumber }) => upNumber > 0)
  const upNumberOf = ({ id, upNumber }: StateMember): number =>
    oldestIds.indexOf(id) + 1 || oldestIds.length + upNumber
  return withMembers(
    state,
    numbered.map((member) => ({ ...member, upNumber: upNumberOf(member) })),
    [],
  ).state
}

// Recovery of a mesh with no live members.
//
// If all members restart before any of them is readmitted, the state is still gossiped but no node may change it. This
// is provable when every member is down, exiting or superseded by a later generation. The live node with the lowest
// address then adds itself and admits the others. If two nodes do so concurrently, their states merge as usual. Mere
// unreachability proves nothing: the member may be on the surviving side of a partition.

/** True if every member is down, exiting or known to have restarted. */
function isAbandoned(
  state: MeshState,
  self: MemberRecord,
  candidates: ReadonlyMap<string, MemberRecord>,
): boolean {
  if (state.members.size === 0) return false
  for (const member of state.members.values()) {
    if (mayBeUnreachable(member.status)) continue
    const next = member.id === self.id ? self : candidates.get(member.id)
    if (next === undefined || next.generation <= member.generation) return false
  }
  return true
}

/** True if this node has the lowest address among the live non-members. */
function hasLowestAddress(self: MemberRecord, candidates: ReadonlyMap<string, MemberRecord>): boolean {
  for (const candidate of candidates.values()) {
    if (compareAddresses(candidate.address, self.address) < 0) return false
  }
  return true
}

interface LeaveTrackerHooks {
  readonly state: () => MeshState
  readonly advanceLeaves: () => void
  readonly isReachable: (id: string) => boolean
  /** Sends the local version to the node at `address`. */
  readonly sendStatus: (address: Address) => void
}

/** Delay before the leader acts, to coalesce messages that arrive together. */
const CHECK_DELAY_MS = 10

/**
 * Speeds up graceful leaves by running leader actions between ticks.
 *
 * A leaving member has handed off its data and is only waiting for two status transitions. At one transition per tick,
 * its shutdown would be delayed by seconds, so the leader acts as soon as all members have seen the latest version.
 * This is stricter than convergence: otherwise a leader leaving together with other members could exit before they
 * learn that they may exit too.
 */
class LeaveTracker {
  readonly #ports: Timing
  readonly #hooks: LeaveTrackerHooks
  #isArmed = false
  #isStopped = false

  constructor(ports: Timing, hooks: LeaveTrackerHooks) {
    this.#ports = ports
    this.#hooks = hooks
  }

  /** True if no member is leaving, or if all members have seen the latest version. */
  get isSeen(): boolean {
    const { members, seen } = this.#hooks.state()
    return seen.size === members.size || !this.#isAnyLeaving()
  }

  /** True if no leader remains to remove members: all are exiting or down, and each has seen that or is unreachable. */
  areAllExiting(): boolean {
    const { members, seen } = this.#hooks.state()
    // A single member is the leader and removes itself.
    if (members.size === 1) return false
    for (const { id, status } of members.values()) {
      if (status !== 'exiting' && status !== 'down') return false
      if (!seen.has(id) && this.#hooks.isReachable(id)) return false
    }
    return true
  }

  /** Notifies the leader that this node is ready to be removed. */
  requestRemoval(leaderId: string | undefined): void {
    const leader = this.#hooks.state().members.get(leaderId ?? '')
    if (leader !== undefined) this.#hooks.sendStatus(leader.address)
  }

  /** Notifies members that were just removed, because other members stop gossiping to them on learning of the removal. */
  notifyRemoved(before: MeshState['members']): void {
    const { members } = this.#hooks.state()
    if (members === before) return
    for (const { address, id, status } of before.values())
      if (status === 'exiting' && !members.has(id)) this.#hooks.sendStatus(address)
  }

  /** Schedules a check for whether the leader can make the next transition. */
  scheduleCheck(): void {
    if (this.#isArmed || this.#isStopped || !this.#isAnyLeaving()) return
    this.#isArmed = true
    this.#ports.after(CHECK_DELAY_MS, () => {
      this.#isArmed = false
      if (!this.#isStopped) this.#hooks.advanceLeaves()
    })
  }

  stop(): void {
    this.#isStopped = true
  }

  #isAnyLeaving(): boolean {
    for (const { status } of this.#hooks.state().members.values())
      if (status === 'leaving' || status === 'exiting') return true
    return false
  }
}

interface Handover {
  readonly from: string | undefined
  readonly to: string | undefined
}

/**
 * Detects leader changes. The leader is computed from the state and never announced, so this class remembers the
 * previous one.
 */
export class LeaderHandover {
  readonly #leaderOf: (state: MeshState) => string | undefined
  #leader: string | undefined

  constructor(leaderOf: (state: MeshState) => string | undefined) {
    this.#leaderOf = leaderOf
    this.#leader = undefined
  }

  /** The change since the last observed state, if any. */
  observe(state: MeshState): Handover | undefined {
    const from = this.#leader
    const to = this.#leaderOf(state)
    if (from === to) return undefined
    this.#leader = to
    return { from, to }
  }

  get leader(): string | undefined {
    return this.#leader
  }
}

/**
 * Queues events until the state transition is complete. This keeps them in order even if a listener issues another
 * command reentrantly.
 */
class Outbox {
  readonly put: (event: AgreementEvent) => void
  readonly #emit: (event: AgreementEvent) => void
  readonly #queue: AgreementEvent[]
  #isFlushing: boolean

  constructor(emit: (event: AgreementEvent) => void) {
    this.put = (event) => void this.#queue.push(event)
    this.#emit = emit
    this.#queue = []
    this.#isFlushing = false
  }

  flush(): void {
    if (this.#isFlushing) return
    this.#isFlushing = true
    try {
      for (let at = 0; at < this.#queue.length; at++) this.#emit(this.#queue[at]!)
    } finally {
      this.#queue.length = 0
      this.#isFlushing = false
    }
  }
}
