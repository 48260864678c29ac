/**
 * Agreement [Machine]: one node's part in the agreement about which nodes are members of the mesh.
 *
 * Every input (a peer's envelope, a new life, a silent member, a command) becomes one step from one state to the next, made
 * by pure rules. Events are the difference between the two states. Once a second the node updates its row of the
 * reachability table, acts as the leader if it is the leader, and sends its version to a peer. Liveness and split-brain
 * decisions come from outside (life.ts).
 */
import { memberDc } from '../datacenter.ts'
import type { MemberRecord } from '../member.ts'
import type { Message, Messenger, Sender } from '../messages.ts'
import type { RandomSource, Timing } from '../ports.ts'
import { isAbandoned, isFirstToEnter } from './abandoned-mesh.ts'
import { Candidates } from './candidates.ts'
import { AGREEMENT_DEFAULTS, type AgreementConfig } from './config.ts'
import { isConvergedBy } from './convergence.ts'
import { type AgreementCounters, newCounters } from './counters.ts'
import { type AgreementEvent, memberEvents, reachabilityEvents } from './events.ts'
import { Exchange } from './exchange.ts'
import { Farewells } from './farewells.ts'
import { firstState } from './first-state.ts'
import type { Peer } from './gossip-target.ts'
import { History } from './history.ts'
import { leaderBy } from './leader.ts'
import { admit, leaderActions, weaklyUpActions } from './leader-actions.ts'
import { LeaderHandover } from './leader-handover.ts'
import { givenUp, statusAfterLeave } from './lifecycle.ts'
import { expireRemovals, isLifeOver, type Merged, mergeContent, withMembers } from './merge.ts'
import type { MemberStatus, MeshState, ReachabilityStatus, StateMember } from './mesh-state.ts'
import { newRow } from './observers.ts'
import { Outbox } from './outbox.ts'
import { silentSubjects, withRow } from './reachability.ts'
import { SeenSet } from './seen-set.ts'
import { type AgreementSnapshot, snapshotOf } from './snapshot.ts'
import { Spreading } from './spreading.ts'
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
  /** This peer is in no mesh either. */
  onNothingHeld?(peerId: string): void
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

  snapshot(): AgreementSnapshot {
    return snapshotOf(this.state, this.#self.id, this.#history.digest, this.leaderId, this.isConverged)
  }

  // Commands

  /** Founds a mesh of this node and all nodes known to be alive. False if this node knows a mesh already. */
  form(): boolean {
    if (this.state.members.size > 0 || this.#end !== 'none') return false
    const settings = { ...this.#config, dc: this.#dc }
    const { byId } = this.#candidates
    this.#change(firstState(this.state, this.#self, byId, settings, this.#ports.wallMs()))
    this.#announce()
    return true
  }

  /**
   * Enters a mesh whose members will all never come back, without being admitted: an operator's last resort. It happens by
   * itself where that is provable (abandoned-mesh.ts). False if this node is a member already.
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
    if (before.members.size === 0 && this.#hooks.isOver(envelope.state)) return
    const removals = expireRemovals(remote.removals, this.#ports.wallMs())
    const merged = mergeContent(before, { ...remote, removals }, this.#config.pool)
    const recordsCount = merged.state.reachability.length
    if (merged.state.members.size > this.#config.membersCountMax || recordsCount > RECORDS_COUNT_MAX) {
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
    memberEvents(before, after, touched.members, this.#outbox.put)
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
    const kept = expireRemovals(this.state.removals, this.#ports.wallMs())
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
    this.#act(leaderActions(this.state, this.#self.id, settings, this.#ports.wallMs()))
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
