/**
 * Agreement [Machine]: one node's part in the agreement about which nodes are members of the mesh.
 *
 * Every input (a peer's envelope, a new life, a silent member, a command) becomes one step from one state to the next, made
 * by pure rules. Events are the difference between the two states. Once a second the node updates its row of the
 * reachability table, acts as the leader if it is the leader, and sends its version to a peer. Liveness and split-brain
 * decisions come from outside (life.ts).
 */
import { memberDc } from '../datacenter.ts'
import { compareAddresses, type MemberRecord } from '../member.ts'
import type { Message, Messenger, Sender } from '../messages.ts'
import type { Address, RandomSource, Timing } from '../ports.ts'
import { Candidates } from './candidates.ts'
import { AGREEMENT_DEFAULTS, type AgreementConfig } from './config.ts'
import { isConvergedBy, mayBeSilent } from './convergence.ts'
import { type AgreementCounters, newCounters } from './counters.ts'
import { type AgreementEvent, memberEvents, reachabilityEvents } from './events.ts'
import { Exchange, History } from './exchange.ts'
import { leaderBy } from './leader.ts'
import { admit, forgetNode, type LeaderSettings, leaderActions, weaklyUpActions } from './leader-actions.ts'
import { givenUp, statusAfterLeave } from './lifecycle.ts'
import {
  expireRemovals,
  isLifeOver,
  type Merged,
  mergeContent,
  removalExpiryTimeMs,
  removalTimeMs,
  withMembers,
} from './merge.ts'
import type { MemberStatus, MeshState, ReachabilityStatus, Removal, StateMember } from './mesh-state.ts'
import { SETTINGS_COUNT_MAX } from './messages.ts'
import { newRow } from './observers.ts'
import { silentSubjects, withRow } from './reachability.ts'
import { SeenSet } from './seen-set.ts'
import { type AgreementSnapshot, snapshotOf } from './snapshot.ts'
import { type Peer, Spreading } from './spreading.ts'
import { type Envelope, RECORDS_COUNT_MAX } from './state-codec.ts'
import { increment, lifeKey } from './vector-clock.ts'

export interface AgreementHooks {
  emit(event: AgreementEvent): void
  /** This node's own belief; true for an id of which it has never heard. */
  isReachable(id: string): boolean
  /** A random alive peer, never this node. */
  pickPeer(): Peer | undefined
  /** Did this mesh end for this node? Then do not accept its state again from other nodes that still wait to join it. */
  isOver(state: MeshState): boolean
  /** The last state of the former life of this node. */
  formerState?(): MeshState
  /** This peer is in no mesh either. */
  onNothingHeld?(peerId: string): void
}

export interface FormerMember extends Removal {
  readonly id: string
}

/** Ticks between two purges of expired removal records. */
const PURGE_TICKS = 60
/** While the mesh is converged and unchanged, only every n-th tick runs in full, to find a node that differs nevertheless. */
const SETTLED_TICKS = 5

export class Agreement {
  readonly counters: AgreementCounters
  /** While set, this exiting node does not mark the state as seen, so the leader does not remove it until `go`. */
  #lingers = false
  readonly #self: MemberRecord
  readonly #selfKey: string
  readonly #dc: string
  readonly #config: AgreementConfig
  readonly #ports: Timing & RandomSource
  readonly #hooks: AgreementHooks
  readonly #history: History
  readonly #exchange: Exchange
  readonly #farewells: Farewells
  readonly #handover: LeaderHandover
  readonly #candidates: Candidates
  readonly #outbox: Outbox
  readonly #spreading: Spreading
  #end: 'none' | 'downed' | 'removed' = 'none'
  #ticks = 0
  #unconvergedSinceMs: number | undefined
  #wasConverged = false
  #announced: MeshState | undefined
  /** The last full tick found this state converged, with nothing to do. */
  #restingState: MeshState | undefined
  #silent: ReadonlyMap<string, unknown> = new Map()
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
    this.#selfKey = lifeKey(self.id, self.birth)
    this.#dc = memberDc(self)
    this.#config = { ...AGREEMENT_DEFAULTS, ...config }
    this.#ports = ports
    this.#hooks = hooks
    this.#history = new History(this.#config.pool)
    const adopt = (envelope: Envelope): void => this.#onEnvelope(envelope)
    this.#exchange = new Exchange(self.id, this.#history, messenger, this.counters, adopt, {
      onNewlySeen: () => this.#farewells.look(),
      onNothingHeld: (peerId) => hooks.onNothingHeld?.(peerId),
    })
    const known = {
      state: () => this.state,
      isReachable: (id: string) => hooks.isReachable(id),
      sendStatus: (to: string) => this.#exchange.sendStatus(to),
    }
    this.#farewells = new Farewells(ports, { ...known, letGo: () => this.#letGo() })
    this.#handover = new LeaderHandover((state) => this.#leaderIn(state))
    this.#candidates = new Candidates(this.#config.candidatesCountMax, this.counters)
    this.#outbox = new Outbox((event) => hooks.emit(event))
    this.#spreading = new Spreading(this.#config, { id: self.id, dc: this.#dc }, ports, {
      ...known,
      isSeenByAll: () => this.isConverged && this.#farewells.isSeen,
      drawPeer: () => hooks.pickPeer(),
    })
  }

  // State

  get state(): MeshState {
    return this.#history.state
  }

  get leaderId(): string | undefined {
    return this.#leaderIn(this.state)
  }

  /** Have all members of this data centre that must see this version seen it? */
  get isConverged(): boolean {
    return this.isMember && isConvergedBy(this.#config.book, this.state, this.#dc)
  }

  /** Does the state contain this very life? */
  get isMember(): boolean {
    return this.state.members.get(this.#self.id)?.birth === this.#self.birth
  }

  get status(): MemberStatus | undefined {
    return this.isMember ? this.state.members.get(this.#self.id)!.status : undefined
  }

  /** Removed nodes that may return, the latest first. A member with the same id or address has taken the place of the others. */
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
   * Founds a mesh of this node and all nodes known to be alive. False if this node knows a mesh already. `oldestIds`: these are the
   * oldest members, in this order.
   */
  form(
    settings = this.state.settings,
    removals = this.state.removals,
    oldestIds: readonly string[] = [],
  ): boolean {
    if (this.state.members.size > 0 || this.#end !== 'none') return false
    const config = { ...this.#config, dc: this.#dc }
    const { byId } = this.#candidates
    const first = firstState(
      { ...this.state, settings, removals },
      this.#self,
      byId,
      config,
      removalTimeMs(this.#ports),
    )
    this.#change(oldestIds.length === 0 ? first : { ...first, state: withAges(first.state, oldestIds) })
    this.#announce()
    return true
  }

  /**
   * Enters a mesh whose members will all never come back, without being admitted: an operator's last resort. It happens by
   * itself where that is provable. False if this node is a member already.
   */
  takeOver(): boolean {
    if (this.isMember || this.state.members.size === 0 || this.#end !== 'none') return false
    this.#enter()
    return true
  }

  /** Continues from a state that contains this very life. False if it does not, or if this node knows a mesh already. */
  resume(state: MeshState): boolean {
    const isIn = state.members.get(this.#self.id)?.birth === this.#self.birth
    if (!isIn || this.state.members.size > 0 || this.#end !== 'none') return false
    this.#history.advance(state, { members: [], removals: [], observers: [] })
    this.#history.seen = SeenSet.of(this.state.members, state.seen).with(this.#self.id)
    return true
  }

  /** With `lingers` the node stays exiting until `go` is called. */
  leave(lingers = false): boolean {
    this.#lingers = lingers
    return this.isMember && this.leaveOf(this.#self.id)
  }

  /** Ends lingering: the leader may remove this node now. */
  go(): void {
    this.#lingers = false
    this.#sign()
    this.#noticeEnd()
    this.#spreading.onNews(this.state.members.size)
  }

  /** Asks a member to leave. False if it is unknown or leaving already. */
  leaveOf(id: string): boolean {
    const member = this.state.members.get(id)
    const status = member === undefined ? undefined : statusAfterLeave(member.status, this.#config.book)
    if (status === undefined || !this.#mayChange()) return false
    this.#change(withMembers(this.state, [{ ...member!, status }], []))
    return true
  }

  /** Downs members for good; returns how many were not down already. */
  down(ids: Iterable<string>): number {
    if (!this.#mayChange()) return 0
    const put = givenUp(this.state.members, ids, this.#config.book)
    if (put.length > 0) this.#change(withMembers(this.state, put, []))
    return put.length
  }

  /**
   * The node will not return. A node that is no member may say so too: all members may be gone. False: the state has no such
   * node.
   */
  forget(id: string): boolean {
    const merged = this.#end === 'none' ? forgetNode(this.state, id, removalTimeMs(this.#ports)) : undefined
    this.#act(merged)
    return merged !== undefined
  }

  /** Changes a setting of the whole mesh. False: this node is no member. */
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

  // Input from peers and from SWIM

  /** Asks the node at `address` for its mesh: it replies with its state, or says that it has none. */
  pull(address: string): void {
    this.#exchange.sendStatus(address)
  }

  onMessage(sender: Sender, message: Message): void {
    this.#exchange.onMessage(sender, message)
  }

  /** SWIM knows this life to be alive. If it is no member yet, it stays a candidate until a leader admits it. */
  onAlive(record: MemberRecord): void {
    if (record.id !== this.#self.id) this.#candidates.add(record, this.state)
  }

  /** A silent candidate is dropped. The reachability table changes on the next tick, also for members that are back. */
  onUnreachable(id: string): void {
    this.#candidates.byId.delete(id)
    this.#farewells.look()
  }

  /** `isRecovered`: no node is known to miss this version. */
  onTick(isRecovered = false): void {
    this.#ticks++
    const { state } = this
    const isFull = this.#ticks % SETTLED_TICKS === 0
    if (isRecovered && !isFull && state === this.#restingState && this.#candidates.byId.size === 0) return
    if (this.#ticks % PURGE_TICKS === 0) this.#purgeRemovals()
    if (!this.isMember && isAbandoned(this.state, this.#self, this.#candidates.byId)) {
      if (isFirstToEnter(this.#self, this.#candidates.byId)) this.takeOver()
    }
    this.#sign()
    if (this.#mayChange()) {
      this.#observe()
      this.#lead()
    }
    this.#announce()
    if (!isRecovered || isFull) this.#spreading.onTick()
    this.#restingState = isRecovered && this.state === state ? state : undefined
  }

  /** This life is over: send nothing more. */
  stop(): void {
    this.#spreading.stop()
    this.#farewells.stop()
  }

  // Steps

  #onEnvelope(envelope: Envelope): void {
    const { state: remote, digest, seenBits } = envelope
    const before = this.state
    if (before.members.size === 0 && (this.#hooks.isOver(remote) || this.#refutes(remote))) return
    const removals = expireRemovals(remote.removals, removalExpiryTimeMs(this.#ports))
    const merged = mergeContent(before, { ...remote, removals }, this.#config.pool)
    const recordsCount = merged.state.reachability.length
    const isTooLarge = recordsCount > RECORDS_COUNT_MAX || merged.state.settings.size > SETTINGS_COUNT_MAX
    if (merged.state.members.size > this.#config.membersCountMax || isTooLarge) {
      this.counters.refusedFull++
      return
    }
    const isNews = this.#history.advance(merged.state, merged.touched)
    if (this.#history.digest === digest) {
      const seen = SeenSet.ofBits(this.state.members, seenBits)
      if (seen !== undefined) this.#history.seen = this.#history.seen.union(seen)
    }
    if (isNews) this.counters.changesMerged++
    this.#settle(before, merged)
  }

  /**
   * The first state that this life gets may be that of a member that was frozen while it was removed. That member sees the former
   * life of this node end, and could then win a tie against the rest of the mesh. So it is told what the former life knew.
   */
  #refutes({ members }: MeshState): boolean {
    const former = this.#hooks.formerState?.()
    if (former === undefined) return false
    const removed = [...members.values()].filter(
      ({ birth, id, status }) => status === 'up' && birth <= (former.removals.get(id)?.birth ?? -1),
    )
    for (const { address } of removed) this.#exchange.sendFormer(address, former)
    return removed.length > 0
  }

  /** A change made by this node: it raises the version, and only this node has seen the result. */
  #change(merged: Merged): void {
    const before = this.state
    const { state } = merged
    const isStillMember = state.members.get(this.#self.id)?.birth === this.#self.birth
    const version = isStillMember ? increment(state.version, this.#selfKey) : state.version
    this.counters.changesMade++
    this.#history.advance({ ...state, version }, merged.touched)
    this.#settle(before, merged)
  }

  #enter(): void {
    const { id, birth, address, roles } = this.#self
    const self: StateMember = { id, birth, address, roles, status: 'joining', upNumber: 0 }
    this.#change(withMembers(this.state, [self], []))
  }

  #act(merged: Merged | undefined): void {
    if (merged !== undefined) this.#change(merged)
  }

  /** After every step: mark the state as seen, drop candidates that became members, and emit the differences as events. */
  #settle(before: MeshState, { touched }: Merged): void {
    const after = this.state
    this.#sign()
    if (after.version !== before.version) this.#spreading.onNews(after.members.size)
    this.#farewells.look()
    this.#candidates.settle(touched, after)
    for (const id of touched.removals) {
      const isForgotten = after.removals.get(id)?.address === '' && !after.members.has(id)
      if (isForgotten) this.#outbox.put({ type: 'member_forgotten', id })
    }
    memberEvents(before, after, touched.members, this.#outbox.put)
    if (after.settings !== before.settings) this.#outbox.put({ type: 'settings_changed' })
    this.#noticeEnd()
  }

  /** Marks the current state as seen by this node. */
  #sign(): void {
    const isExiting = this.status === 'exiting'
    if (!this.isMember || (this.#lingers && isExiting)) return
    const { seen } = this.#history
    this.#history.seen = seen.with(this.#self.id)
    // The leader removes an exiting member only after this mark.
    if (isExiting && this.#history.seen !== seen) this.#farewells.requestRemoval(this.leaderId)
  }

  #noticeEnd(): void {
    const isLast = this.status === 'exiting' && !this.#lingers && this.#farewells.isNobodyLeft()
    if (isLast || isLifeOver(this.state, this.#self)) {
      if (this.#end !== 'removed') this.#outbox.put({ type: 'self_removed' })
      this.#end = 'removed'
    } else if (this.#end === 'none' && this.status === 'down') {
      this.#outbox.put({ type: 'self_downed' })
      this.#end = 'downed'
    }
    this.#outbox.flush()
  }

  /** A node whose life is over makes no changes; it only passes on the state it holds. */
  #mayChange(): boolean {
    return this.#end === 'none' && this.isMember
  }

  // The tick

  #purgeRemovals(): void {
    const kept = expireRemovals(this.state.removals, removalExpiryTimeMs(this.#ports))
    this.counters.removalsExpired += this.state.removals.size - kept.size
    this.#history.advance({ ...this.state, removals: kept }, { members: [], removals: [], observers: [] })
  }

  #observe(): void {
    const { id } = this.#self
    const row = newRow(this.state, id, (subject) => this.#statusOf(subject), this.#config)
    if (row === undefined) return
    const reachability = withRow(this.state.reachability, id, row)
    const touched = { members: [], removals: [], observers: [id] }
    this.#change({ state: { ...this.state, reachability }, touched })
  }

  /** A life is terminated for good once a later life of the same node is known. */
  #statusOf(id: string): ReachabilityStatus {
    const next = this.#candidates.byId.get(id)
    if (next !== undefined && next.birth > (this.state.members.get(id)?.birth ?? next.birth))
      return 'terminated'
    return this.#hooks.isReachable(id) ? 'reachable' : 'unreachable'
  }

  /** Runs between two ticks: a member is leaving, and perhaps all members have seen its latest status. */
  #letGo(): void {
    if (!this.#mayChange()) return
    if (this.#farewells.isSeen) this.#takeSteps()
    this.#noticeEnd()
    this.#announce()
  }

  #takeSteps(): void {
    const { members } = this.state
    const settings = { ...this.#config, dc: this.#dc }
    this.#act(leaderActions(this.state, this.#self.id, settings, removalTimeMs(this.#ports)))
    this.#farewells.onSteps(members)
  }

  #lead(): void {
    const { id } = this.#self
    const nowMs = this.#ports.monotonicMs()
    this.#takeSteps()
    if (!this.#mayChange()) return
    if (this.isConverged) this.#unconvergedSinceMs = undefined
    else {
      this.#unconvergedSinceMs ??= nowMs
      const isWeaklyUpDue = nowMs - this.#unconvergedSinceMs >= this.#config.weaklyUpAfterMs
      if (isWeaklyUpDue && this.#config.book === 'pekko') {
        this.#act(weaklyUpActions(this.state, id, this.#dc))
      }
    }
    const { byId } = this.#candidates
    if (byId.size === 0) return
    const { membersCountMax } = this.#config
    this.#act(admit(this.state, id, byId, membersCountMax))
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
    const silent = silentSubjects(this.state.reachability)
    reachabilityEvents(this.#silent, silent, this.state, this.#outbox.put)
    this.#silent = silent
    this.#outbox.flush()
  }

  #leaderIn(state: MeshState): string | undefined {
    return leaderBy(this.#config.book, state, this.#dc, this.#self.id)
  }
}

interface FoundingSettings extends LeaderSettings {
  readonly membersCountMax: number
}

/**
 * The state with which a new mesh begins.
 *
 * The founder admits all nodes it knows to be alive, and moves them up at once. So nodes that start together are members
 * from the first version on, and clients never see a mesh of one node that still has to grow.
 *
 * `before` has no members; its removal records are kept.
 */
function firstState(
  before: MeshState,
  self: MemberRecord,
  candidates: ReadonlyMap<string, MemberRecord>,
  settings: FoundingSettings,
  nowWallMs: number,
): Merged {
  const { id, birth, address, roles } = self
  const founder: StateMember = { id, birth, address, roles, status: 'joining', upNumber: 0 }
  // No other node holds this state yet, so the founder alone counts as convergence.
  const seenHere = (state: MeshState): MeshState => ({ ...state, seen: SeenSet.of(state.members, [id]) })
  const led = (state: MeshState): MeshState =>
    seenHere(leaderActions(state, id, settings, nowWallMs)?.state ?? state)
  const alone = led(seenHere(withMembers(before, [founder], []).state))
  const all = admit(alone, id, candidates, settings.membersCountMax)?.state ?? alone
  const state = led(seenHere(all))
  return { state, touched: { members: [...state.members.keys()], removals: [], observers: [] } }
}

function withAges(state: MeshState, oldestIds: readonly string[]): MeshState {
  const aged = [...state.members.values()].filter(({ upNumber }) => upNumber > 0)
  const placeOf = ({ id, upNumber }: StateMember): number =>
    oldestIds.indexOf(id) + 1 || oldestIds.length + upNumber
  return withMembers(
    state,
    aged.map((member) => ({ ...member, upNumber: placeOf(member) })),
    [],
  ).state
}

// What happens to a mesh without any living member.
//
// If all members restart before one of their new lives was admitted, the state is still passed on, but no node may change
// it. This is provable: every life in the state is down, exiting, or was followed by a later one. Then the first alive node
// by address enters the mesh and admits the others. If two nodes enter at once, their states merge as usual. A life that is
// merely silent proves nothing: it may be on the right side of a partition.

/** Is every member that is not down or exiting known to have started a later life? */
function isAbandoned(
  state: MeshState,
  self: MemberRecord,
  candidates: ReadonlyMap<string, MemberRecord>,
): boolean {
  if (state.members.size === 0) return false
  for (const member of state.members.values()) {
    if (mayBeSilent(member.status)) continue
    const next = member.id === self.id ? self : candidates.get(member.id)
    if (next === undefined || next.birth <= member.birth) return false
  }
  return true
}

/** True for the first node by address among the alive non-members. */
function isFirstToEnter(self: MemberRecord, candidates: ReadonlyMap<string, MemberRecord>): boolean {
  for (const candidate of candidates.values()) {
    if (compareAddresses(candidate.address, self.address) < 0) return false
  }
  return true
}

interface FarewellHooks {
  readonly state: () => MeshState
  readonly letGo: () => void
  readonly isReachable: (id: string) => boolean
  /** Sends the version held here to the node at `address`. */
  readonly sendStatus: (address: Address) => void
}

/** Delay before the leader acts, so that messages arriving together are handled at once. */
const LOOK_MS = 10

/**
 * Lets the leader act at once for members that are leaving.
 *
 * A leaving member has handed over its data and only waits for two steps of the leader. With one step per second its
 * process would end seconds too late. So while a member is leaving, the leader acts as soon as all members have seen the
 * latest version. All, not only those that a step requires: a leader that leaves together with others would otherwise be
 * gone before they know that they may go.
 */
class Farewells {
  readonly #ports: Timing
  readonly #hooks: FarewellHooks
  #isArmed = false
  #isOver = false

  constructor(ports: Timing, hooks: FarewellHooks) {
    this.#ports = ports
    this.#hooks = hooks
  }

  /** True if no member is leaving, or if all members have seen the latest version. */
  get isSeen(): boolean {
    const { members, seen } = this.#hooks.state()
    return seen.size === members.size || !this.#isAnyGoing()
  }

  /** True if all members are leaving, and each one has seen that or is gone: no leader is left that could remove them. */
  isNobodyLeft(): boolean {
    const { members, seen } = this.#hooks.state()
    // A single member is the leader and removes itself.
    if (members.size === 1) return false
    for (const { id, status } of members.values()) {
      if (status !== 'exiting' && status !== 'down') return false
      if (!seen.has(id) && this.#hooks.isReachable(id)) return false
    }
    return true
  }

  /** Tells the leader that this node is ready to be removed. */
  requestRemoval(leaderId: string | undefined): void {
    const leader = this.#hooks.state().members.get(leaderId ?? '')
    if (leader !== undefined) this.#hooks.sendStatus(leader.address)
  }

  /** Tells removed members of their removal: other members forget them as soon as they learn of it. */
  onSteps(before: MeshState['members']): void {
    const { members } = this.#hooks.state()
    if (members === before) return
    for (const { address, id, status } of before.values())
      if (status === 'exiting' && !members.has(id)) this.#hooks.sendStatus(address)
  }

  /** Something was received: the leader may be able to take the next step. */
  look(): void {
    if (this.#isArmed || this.#isOver || !this.#isAnyGoing()) return
    this.#isArmed = true
    this.#ports.after(LOOK_MS, () => {
      this.#isArmed = false
      if (!this.#isOver) this.#hooks.letGo()
    })
  }

  stop(): void {
    this.#isOver = true
  }

  #isAnyGoing(): boolean {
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
 * Notices when the leader changes. The leader is computed from the state and never announced, so this object remembers the leader
 * of the last state.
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
 * Queues the events of a step until the step is done. A listener may give the next command from inside an event, so events always
 * leave in the order of the steps.
 */
class Outbox {
  readonly put: (event: AgreementEvent) => void
  readonly #emit: (event: AgreementEvent) => void
  readonly #waiting: AgreementEvent[]
  #isFlushing: boolean

  constructor(emit: (event: AgreementEvent) => void) {
    this.put = (event) => void this.#waiting.push(event)
    this.#emit = emit
    this.#waiting = []
    this.#isFlushing = false
  }

  flush(): void {
    if (this.#isFlushing) return
    this.#isFlushing = true
    try {
      for (let at = 0; at < this.#waiting.length; at++) this.#emit(this.#waiting[at]!)
    } finally {
      this.#waiting.length = 0
      this.#isFlushing = false
    }
  }
}
