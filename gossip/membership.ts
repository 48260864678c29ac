/**
 * The library's main class. Tracks which nodes are alive and which are members, and sends messages to them.
 *
 * A Membership outlives the node's generations. It owns the long-lived state (messenger and keys, event bus, seeds,
 * mesh id) and starts a new generation when the mesh downs or removes the current one. All I/O goes through ports, and
 * every change is emitted on the event bus.
 *
 * A node that an operator has reset or forgotten is DETACHED: it holds a placeholder generation that never starts, so it knows
 * no peers, and it ignores everything except invitations (invitations.ts).
 */

import { EMPTY_STATE, latestGenerationOf, limitRemovals, removalTimeMs } from './agreement/merge.ts'
import type { MeshState, StateMember } from './agreement/mesh-state.ts'
import { AGREEMENT_MESSAGE_SPECS } from './agreement/messages.ts'
import type { AgreementSnapshot } from './agreement/snapshot.ts'
import { assertionFailed } from './assertion.ts'
import { Ban } from './ban.ts'
import { BEACON, BEACON_MESSAGE_SPECS, Beacons } from './beacons.ts'
import { type BootstrapWait, Discovery } from './discovery.ts'
import { EventBus } from './events.ts'
import { Generation, type GenerationSettings } from './generation.ts'
import {
  BEAT,
  type Beat,
  HEARTBEAT_MESSAGE_SPECS,
  type HeartbeatMonitor,
} from './heartbeats/heartbeat-monitor.ts'
import type { MonitorConfig } from './heartbeats/heartbeat-stages.ts'
import { MemberHeartbeats } from './heartbeats/member-heartbeats.ts'
import { INVITATION, INVITATION_MESSAGE_SPECS, Invitations, isAcceptance } from './invitations.ts'
import type { MemberRecord } from './member.ts'
import type { Detachment, GossipEvent } from './membership-events.ts'
import type { MembershipOptions } from './membership-options.ts'
import { MEMBERSHIP_TIMINGS, type MembershipTimings } from './membership-timings.ts'
import { LocalMesh, type MeshIdentity, NO_MESH_ID, newMeshId } from './mesh-identity.ts'
import type { Message, Sender } from './messages.ts'
import type { Address, GossipPorts } from './ports.ts'
import { nextRoundMs } from './rounds.ts'
import { explain } from './split-brain/explain.ts'
import { PEKKO_DEFAULTS } from './split-brain/settings.ts'
import { viewOf } from './split-brain/view.ts'
import { LAN_CONFIG } from './swim/config.ts'
import type { SelfUpdate } from './swim/local-member.ts'
import type { MemberView } from './swim/members.ts'
import { SWIM_MESSAGE_SPECS } from './swim/messages.ts'
import { USER, USER_MESSAGE_SPECS, userFrameOf, userMessageOf } from './user-messages.ts'
import { Codec } from './wire/codec.ts'
import { Keyring } from './wire/keyring.ts'
import { WireMessenger } from './wire/messenger.ts'

/** Eviction delay for nodes that died before being admitted. Members are evicted when the mesh agrees on their removal. */
const NON_MEMBER_EVICTION_MS = 3_600_000

/** How long to send beacons after `meet`, and after a member's link closes (long enough for SWIM to suspect it). */
const [MEET_MS, LINK_DOWN_MS] = [60_000, 5000]

export type NewMember = Pick<MemberRecord, 'id' | 'address'> & Partial<Pick<MemberRecord, 'roles' | 'meta'>>

/** State to start from before any peer has been contacted. */
export interface InitialState {
  /** Assumed alive until a probe fails. */
  readonly records: Iterable<MemberRecord>
  /** An agreed state that contains this generation, for simulations that start with a running mesh. */
  readonly state?: MeshState
}

const INITIAL_STATE_MESH_ID = 1

export interface MembershipSnapshot extends AgreementSnapshot {
  readonly self: MemberRecord
  readonly liveness: readonly { readonly id: string; readonly address: Address; readonly liveness: string }[]
  readonly awarenessScore: number
}

const MESSAGE_SPECS = [
  ...SWIM_MESSAGE_SPECS,
  ...AGREEMENT_MESSAGE_SPECS,
  ...USER_MESSAGE_SPECS,
  ...HEARTBEAT_MESSAGE_SPECS,
  ...BEACON_MESSAGE_SPECS,
  ...INVITATION_MESSAGE_SPECS,
]

export class Membership {
  readonly events: EventBus<GossipEvent>
  readonly messenger: WireMessenger
  readonly keyring: Keyring
  readonly heartbeats: HeartbeatMonitor | undefined
  readonly timings: MembershipTimings
  readonly counters = {
    userSent: 0,
    userReceived: 0,
    userRefused: 0,
    newGenerations: 0,
    detachments: 0,
    messagesUnknown: 0,
    messagesFromOtherMeshes: 0,
  }
  /** If false, this node bootstraps a mesh only through `rebootstrap`. */
  mayBootstrap = true
  readonly #ports: GossipPorts
  #settings: GenerationSettings
  readonly #options: MembershipOptions
  readonly #mesh: LocalMesh
  readonly #beacons: Beacons
  readonly #memberHeartbeats: MemberHeartbeats | undefined
  readonly #invitations: Invitations
  /** The last mesh state of the previous generation. */
  #formerState = EMPTY_STATE
  /** What `restore` was given, until it has been merged into the agreed state. */
  #restored:
    | { readonly settings: MeshState['settings']; readonly members: readonly StateMember[] }
    | undefined
  #generation: Generation
  #phase: 'new' | 'running' | 'leaving' | Detachment | 'stopped'
  /** Set by `reset` and `leaveAfterHandover`. Until `completeLeave`, a removal makes this node rejoin. */
  #handover: { readonly goal: 'reset' | 'leave'; isDone: boolean } | undefined
  readonly #ban: Ban
  readonly #discovery: Discovery
  /** Members or seeds have changed since the last tick. */
  #hasChanges = true

  constructor(
    self: NewMember,
    options: MembershipOptions,
    ports: GossipPorts,
    timings: Partial<MembershipTimings> = {},
  ) {
    this.#options = options
    this.#mesh = new LocalMesh(options.holdsData ?? (() => false), options.isMeshAlive)
    this.#ports = ports
    this.timings = { ...MEMBERSHIP_TIMINGS, ...timings }
    this.#ban = new Ban(ports, this.timings.forgottenMs)
    this.events = new EventBus(options)
    this.keyring = new Keyring({
      onKeyExhausted: (keyId) => this.events.emit({ type: 'key_exhausted', keyId }),
    })
    for (const key of options.keys ?? []) {
      const result = this.keyring.install(key)
      if (!result.isDone) throw new Error(result.why)
    }
    this.messenger = new WireMessenger(
      { selfId: self.id, label: options.cluster, isTransportSecure: options.isTransportSecure },
      new Codec(MESSAGE_SPECS),
      ports,
      this.keyring,
      {
        receive: (sender, message, identity) => this.#receive(sender, message, identity),
        identity: () => this.identity,
        takeBroadcasts: (bytesLeft) => this.#generation.swim.takeBroadcasts(bytesLeft),
        isKnownAddress: (address) =>
          this.#generation.isKnownAddress(address) ||
          this.#discovery.seeds.includes(address) ||
          this.#invitations.has(address) ||
          this.#beacons.isBeaconTarget(address),
        receiverAt: (address) => options.receiverAt?.(address),
      },
    )
    this.#settings = {
      swim: { ...LAN_CONFIG, evictAfterMs: NON_MEMBER_EVICTION_MS, ...options.swim },
      agreement: options.agreement ?? {},
      splitBrain: options.splitBrain ?? PEKKO_DEFAULTS,
      lease: options.lease,
    }
    this.#phase = 'new'
    this.#discovery = this.#makeDiscovery()
    this.#beacons = this.#makeBeacons()
    this.#invitations = new Invitations(ports, this.messenger)
    const { id, address, roles = [], meta = new Uint8Array(0) } = self
    const generation = Math.floor(ports.wallMs())
    this.#generation = this.#newGeneration({
      id,
      generation,
      incarnation: 0,
      address,
      roles: [...new Set(roles)].sort(),
      meta,
    })
    this.#memberHeartbeats = options.heartbeats && this.#makeHeartbeats(options.heartbeats)
    this.heartbeats = this.#memberHeartbeats?.monitor
  }

  /** Applies immediately and to later generations. Like the constructor, throws on invalid timings. */
  configure(times: Required<Pick<MembershipOptions, 'swim' | 'heartbeats' | 'splitBrain'>>): void {
    const { resolver, swim } = this.#generation
    const problem = swim.configure(times.swim)[0] ?? this.heartbeats?.configure(times.heartbeats)
    if (problem !== undefined) throw new Error(problem)
    resolver.configure(times.splitBrain)
    this.#settings = { ...this.#settings, swim: swim.config, splitBrain: times.splitBrain }
  }

  get self(): MemberRecord {
    return this.#generation.swim.self
  }

  get generation(): Generation {
    return this.#generation
  }

  get isRunning(): boolean {
    return this.#phase !== 'new' && this.#phase !== 'stopped'
  }

  /** Why this node is detached, or undefined if it is not. */
  get detachment(): Detachment | undefined {
    return this.#phase === 'reset' || this.#phase === 'forgotten' ? this.#phase : undefined
  }

  get identity(): MeshIdentity {
    return this.#mesh.identity
  }

  get seeds(): Record<'all' | 'others', readonly Address[]> {
    return { all: this.#discovery.seeds, others: this.#discovery.seedsExcept(this.self.address) }
  }

  /** If false, this node would bootstrap a new mesh on restart unless a member's beacon reached it in time. */
  get hasSeeds(): boolean {
    return this.#discovery.expectedCount > 1 || this.seeds.others.length > 0
  }

  /** What this node is waiting for. Meaningful only while it is not a member. */
  get awaited(): BootstrapWait {
    return this.#discovery.awaited(this.#generation)
  }

  /** Seed addresses at which no node is known to be alive. */
  get silentSeeds(): Address[] {
    return this.#discovery.silentSeeds(this.#generation)
  }

  /**
   * True if unreachable seeds may be keeping this node from joining, or may soon be numerous enough to bootstrap a
   * second mesh.
   */
  get areSeedsMissing(): boolean {
    const count = this.silentSeeds.length
    if (count === 0 || !this.isRunning) return false
    return !this.#generation.agreement.isMember || 2 * count >= this.#discovery.seeds.length
  }

  /** Contacts the seeds, then joins or bootstraps a mesh (discovery.ts). */
  start(seeds: readonly Address[] = [], initial?: InitialState): void {
    if (this.#phase !== 'new') return
    this.#phase = 'running'
    this.#discovery.seeds = seeds
    this.#begin(initial)
    this.heartbeats?.start()
    this.#scheduleTick()
  }

  /** Immediately bootstraps a mesh from all nodes known to be alive. The caller must know that no mesh exists. */
  bootstrap(): void {
    const { agreement } = this.#generation
    if (agreement.state.members.size > 0 || this.#generation.isOver || !this.mayBootstrap) return
    const { bootstrap } = this.#discovery
    if (bootstrap.isRebootstrap)
      return void agreement.form(
        this.#formerState.settings,
        bootstrap.removalsAfter(this.#formerState, removalTimeMs(this.#ports)),
        bootstrap.oldestIds,
      )
    const formerMeshId = this.#mesh.meshId
    const isNewMesh = formerMeshId === NO_MESH_ID || this.#options.isMeshAlive?.() !== true
    if (isNewMesh)
      this.#mesh.enter(newMeshId(this.#ports.wallMs(), this.#ports.random()), this.#ports.monotonicMs())
    this.#mesh.isMember = true
    if (isNewMesh) this.events.emit({ type: 'mesh_changed', meshId: this.#mesh.meshId, formerMeshId })
    const initialSettings = Object.entries(this.#options.settings ?? {})
    agreement.form(new Map(initialSettings.map(([name, value]) => [name, { value, version: 1 }])))
  }

  /**
   * Call before `start` if this node was a member of the given mesh, in the given generation, before it restarted.
   * The node will rejoin that mesh. `isWritten` means that the mesh has held data. Given its `members`, the node acts as if
   * they had removed it, and so may form the member list again with them. Otherwise it never bootstraps by itself.
   */
  restore(
    { generation, isWritten, meshId }: { meshId: number; isWritten: boolean; generation: number },
    former: Pick<MeshState, 'removals' | 'settings'>,
    members: readonly StateMember[] = [],
  ): void {
    if (this.#phase !== 'new') throw new Error('restore must be called before start')
    const nowMs = this.#ports.monotonicMs()
    this.#mesh.enter(meshId, nowMs)
    this.#mesh.onPeerSeen({ meshId, stage: isWritten ? 'written' : 'member' }, nowMs)
    this.#mesh.isMember = true
    this.#formerState = { ...EMPTY_STATE, ...former }
    this.mayBootstrap = members.length > 0
    if (members.length > 0) {
      this.#restored = { settings: former.settings, members }
      this.#discovery.bootstrap.restore(members)
    }
    // The wall clock may have moved backward.
    if (this.self.generation <= generation)
      this.#generation = this.#newGeneration({ ...this.self, generation: generation + 1 })
  }

  /**
   * Bootstraps the restored mesh again, removing any members that this node is waiting to be admitted by. The caller
   * must know that the mesh cannot make progress anywhere else.
   */
  rebootstrap(
    { removals, settings }: Pick<MeshState, 'removals' | 'settings'>,
    oldestIds: readonly string[],
  ): void {
    if (this.#generation.isOver) return
    const { agreement } = this.#generation
    if (agreement.state.members.size === 0) agreement.form(settings, limitRemovals(removals), oldestIds)
    else {
      agreement.removeAll({ removals, settings })
      agreement.form(agreement.state.settings, agreement.state.removals, oldestIds)
    }
  }

  /**
   * Temporarily sends beacons to `address`. If that node is in another mesh, mesh-identity.ts decides which joins the
   * other.
   */
  meet(address: Address): void {
    this.#beacons.add(address, MEET_MS)
  }

  /** Like `meet`, but also ends the detachment of either node. Returns false if too many invitations are pending. */
  invite(address: Address): boolean {
    this.meet(address)
    return this.#invitations.add(address, MEET_MS)
  }

  /**
   * Records an operator's declaration that a node will not return. If that member is running after all, it detaches for
   * `forgottenMs`. Returns false if the node is unknown.
   */
  forget(id: string): boolean {
    const wasAwaited = this.#discovery.bootstrap.forget(id)
    return this.#generation.agreement.forget(id) || wasAwaited
  }

  /** If this node has been forgotten by now, it rejoins at once, or as soon as it learns of that. */
  waiveBan(): void {
    this.#ban.waive()
  }

  /** Permanently abandons the mesh without notifying it, and joins the next mesh discovered. */
  dissolve(): void {
    if (this.#phase !== 'running') return
    const formerMeshId = this.#mesh.meshId
    this.#mesh.dissolve(this.#ports.monotonicMs())
    this.#startOver(formerMeshId, this.#generation.addresses)
  }

  isOtherMesh(identity: MeshIdentity): boolean {
    return this.#mesh.isOther(identity)
  }

  /**
   * Handles the mesh identity advertised by a peer, switching to that mesh if appropriate. Returns false if the two
   * nodes remain in different meshes.
   */
  onMeshDiscovered(address: Address, identity: MeshIdentity): boolean {
    const localMesh = this.#mesh
    const { meshId } = identity
    if (meshId === NO_MESH_ID) return true
    if (this.detachment !== undefined) return !localMesh.isOther(identity)
    const nowMs = this.#ports.monotonicMs()
    const formerMeshId = localMesh.meshId
    if (localMesh.isOther(identity)) {
      const { isBusy, isRejoining = true } = this.#options
      if (this.#phase !== 'running' || !isRejoining || isBusy?.() || !localMesh.prefers(identity, nowMs))
        return false
    }
    if (meshId !== formerMeshId) {
      if (!localMesh.onVerdict(identity, nowMs, this.#options.verifyMesh?.(meshId, address))) return false
      localMesh.enter(meshId, nowMs)
    }
    localMesh.onPeerSeen(identity, nowMs)
    if (formerMeshId === NO_MESH_ID) this.events.emit({ type: 'mesh_changed', meshId, formerMeshId })
    else if (meshId !== formerMeshId) this.#startOver(formerMeshId, [address])
    return true
  }

  /** Replaces the seed addresses. */
  useSeeds(addresses: readonly Address[]): void {
    this.#discovery.seeds = addresses
    this.#hasChanges = true
    if (this.#phase === 'running') this.#generation.swim.join(addresses)
  }

  /**
   * Leaves gracefully: the node goes through leaving, exiting and removed, then sends a leave message. `self_left` is
   * the last event. With `defersRemoval`, it stays exiting (reachable but non-voting) until `completeLeave` is called.
   */
  leave(defersRemoval = false): void {
    this.#handover = undefined
    if (this.detachment !== undefined) return this.#onLeft()
    if (this.#phase !== 'running') return
    this.#phase = 'leaving'
    const { agreement, swim } = this.#generation
    // Between generations there are no peers to notify and no timers running.
    if (this.#generation.isOver) this.#onLeft()
    else if (swim.aliveCount <= 1 || !agreement.leave(defersRemoval)) swim.leave()
    else if (!defersRemoval) this.completeLeave()
  }

  /**
   * Leaves as with `leave(true)`, for a node that the others need whether or not it is a member. It waits until it is up. If the
   * mesh removes it before `completeLeave`, it rejoins and leaves again.
   */
  leaveAfterHandover(): void {
    const { agreement, swim } = this.#generation
    const isAlone = agreement.status === 'up' && swim.aliveCount <= 1
    if (this.detachment !== undefined || isAlone) return this.leave(true)
    this.#handover = { goal: 'leave', isDone: false }
    this.#beginLeavingIfUp()
  }

  #beginLeavingIfUp(): void {
    const { agreement, isOver } = this.#generation
    if (this.#phase !== 'running' || isOver || agreement.status !== 'up') return
    this.#phase = 'leaving'
    agreement.leave(true)
  }

  /**
   * Leaves as with `leave(true)`, but then detaches instead of stopping. If the mesh removes this node before
   * `completeLeave`, it may still need the node's data, so the node rejoins. The node must be up or detached.
   */
  reset(): void {
    if (this.detachment !== undefined) return this.#detach('reset')
    if (this.#generation.agreement.status !== 'up') assertionFailed('Only a member that is up can be reset.')
    this.#phase = 'leaving'
    this.#handover = { goal: 'reset', isDone: false }
    this.#generation.agreement.leave(true)
  }

  completeLeave(): void {
    if (this.#phase === 'running' && this.#handover?.goal === 'leave') return this.leave()
    if (this.#phase !== 'leaving') return
    if (this.#handover !== undefined) this.#handover.isDone = true
    const generation = this.#generation
    generation.agreement.completeLeave()
    this.#ports.after(this.timings.leaveTimeoutMs, () => {
      if (this.#phase === 'leaving' && !generation.isOver) generation.swim.leave()
    })
  }

  /** Stops immediately, without a leave message. */
  stop(): void {
    if (this.#phase === 'stopped') return
    this.#phase = 'stopped'
    this.#invitations.clear()
    this.#generation.end()
    this.heartbeats?.stop()
  }

  updateSelf(update: SelfUpdate): boolean {
    return this.#generation.swim.updateSelf(update)
  }

  /** Sends a user message to a member; false if the member is unknown or the message is invalid or too large. */
  send(toId: string, path: string, manifest: string, payload: Uint8Array, senderPath = ''): boolean {
    const member = this.#generation.swim.get(toId)
    const message = userFrameOf(path, manifest, payload, senderPath)
    if (member === undefined || message === undefined || !this.isRunning) {
      this.counters.userRefused++
      return false
    }
    this.counters.userSent++
    this.messenger.sendReliably(member.record.address, message)
    return true
  }

  onDatagram(from: Address, bytes: Uint8Array): void {
    if (this.isRunning) this.messenger.onDatagram(from, bytes)
  }

  onStream(from: Address, bytes: Uint8Array): void {
    if (this.isRunning) this.messenger.onStream(from, bytes)
  }

  onStreamFailed(to: Address): void {
    if (this.isRunning) this.#generation.swim.onStreamFailed(to)
  }

  /** Called before the first datagram of an event loop iteration. */
  onTurn(): void {
    this.messenger.onTurn()
  }

  /** Reports event loop lag, so that a local stall such as a GC pause does not make this node declare peers dead. */
  onLoopLag(lagMs: number): void {
    this.#generation.swim.onLoopLag(lagMs)
  }

  /** Reports that the application knows a member is alive even though it cannot currently reply. */
  onPeerActivity(id: string): void {
    const member = this.#generation.swim.get(id)
    if (!this.isRunning || member === undefined) return
    this.#generation.swim.onPeerActivity(id)
    this.heartbeats?.onHeartbeat(this.#options.cluster, id, member.record.address)
  }

  /** Reports that the application's link to a member was refused or reset. Triggers an immediate probe. */
  onLinkDown(id: string): void {
    const { swim } = this.#generation
    swim.onLinkDown(id)
    const member = swim.get(id)
    if (member !== undefined) this.#beacons.add(member.record.address, LINK_DOWN_MS)
  }

  members(): IterableIterator<MemberView> {
    return this.#generation.swim.members()
  }

  snapshot(): MembershipSnapshot {
    const { swim, agreement } = this.#generation
    const liveness = Array.from(swim.members(), ({ record, liveness }) => ({
      id: record.id,
      address: record.address,
      liveness,
    }))
    return { ...agreement.snapshot(), self: swim.self, liveness, awarenessScore: swim.awarenessScore }
  }

  /** Returns a human-readable explanation of what the split-brain resolver would decide now. */
  explain(): string {
    const { agreement, resolver, swim } = this.#generation
    const { splitBrain } = this.#settings
    const view = viewOf(agreement.state, swim.self.id, splitBrain.compat)
    return explain(view, splitBrain, this.#ports.monotonicMs(), resolver.deadlines())
  }

  #receive(sender: Sender, message: Message, identity: MeshIdentity): void {
    if (message[0] === INVITATION) return this.#onInvitation(sender, message, identity)
    if (this.detachment !== undefined) return
    const isSameMesh = this.onMeshDiscovered(sender.address, identity)
    if (message[0] === BEACON) this.#onBeacon(sender, message[1] === true, isSameMesh)
    else if (!isSameMesh) this.counters.messagesFromOtherMeshes++
    else if (message[0] === BEAT) this.#memberHeartbeats?.onBeat(sender, message as unknown as Beat)
    else if (message[0] === USER) {
      this.counters.userReceived++
      this.#options.sink?.receive(userMessageOf(sender.id, message))
    } else this.#generation.onMessage(sender, message)
  }

  /** An invitation that cannot take effect yet is ignored, so that its sender repeats it. */
  #onInvitation(sender: Sender, message: Message, identity: MeshIdentity): void {
    const { detachment } = this
    const isOtherMesh = this.#mesh.isOther(identity)
    // A forgotten node still has its data, so it must not switch meshes.
    const mayAttach = identity.stage !== 'joining' && !(isOtherMesh && detachment === 'forgotten')
    if (this.#phase === 'leaving' || (detachment !== undefined && (!mayAttach || this.#options.isBusy?.())))
      return
    // A node that was just removed may not know that yet, and needs the invitation again once it has detached.
    const { agreement, swim } = this.#generation
    const isRemoved = agreement.state.removals.has(sender.id) && swim.get(sender.id) === undefined
    if (isRemoved && isAcceptance(message)) return
    if (!this.#invitations.onMessage(sender, message) || detachment === undefined) return
    this.#attach([sender.address], identity.meshId)
    this.meet(sender.address)
  }

  /**
   * The beacon's sender initiates the member list sync, because a newly started node does not open streams to unknown
   * peers.
   */
  #onBeacon(sender: Sender, isReply: boolean, isSameMesh: boolean): void {
    if (!isReply) {
      if (sender.isStream) this.messenger.sendReliably(sender.address, [BEACON, true])
      else this.messenger.sendPacked(sender.address, [[BEACON, true]])
    } else if (isSameMesh) {
      const { agreement, swim } = this.#generation
      const isRoutine = !this.hasSeeds && agreement.isMember && !this.#beacons.isBeaconTarget(sender.address)
      if (isRoutine && swim.get(sender.id)?.liveness === 'alive') return
      this.#beacons.onReply(sender.address)
      swim.compareWith(sender.address)
    }
  }

  #onTick(): void {
    if (!this.isRunning) return
    if (this.detachment !== undefined) return this.#scheduleTick()
    this.#generation.onTick()
    if (
      this.#restored &&
      this.#generation.agreement.mergeStored(this.#restored.settings, this.#restored.members)
    )
      this.#restored = undefined
    if (!this.#generation.isRecovered || this.#hasChanges) this.#beacons.schedule()
    this.#hasChanges = false
    if (this.#handover?.goal === 'leave') this.#beginLeavingIfUp()
    if (this.#phase === 'running') {
      if (this.#discovery.isMeshDead(this.#generation)) this.#onEnded(this.#generation)
      else {
        this.#adoptFormerMembersIfLeading()
        this.#discovery.bootstrapIfDue(this.#generation)
      }
    }
    this.#scheduleTick()
  }

  /** The application may elect a node that was never admitted. It has the data then, and may be the only one that can go on. */
  #adoptFormerMembersIfLeading(): void {
    const { bootstrap } = this.#discovery
    const isWaiting =
      this.#generation.agreement.state.members.size === 0 && this.#formerState.members.size > 0
    if (isWaiting && !bootstrap.isRebootstrap && this.#options.leadsMesh?.())
      bootstrap.onSelfRemoved(this.#formerState)
  }

  #scheduleTick(): void {
    const nowMs = this.#ports.monotonicMs()
    const { fastTickMs, tickMs } = this.timings
    const dueMs = nextRoundMs(nowMs, this.#generation.isRecovered ? tickMs : fastTickMs)
    this.#ports.after(dueMs - nowMs, () => this.#onTick())
  }

  #newGeneration(record: MemberRecord): Generation {
    const generation: Generation = new Generation(record, this.#settings, this.#ports, this.messenger, {
      emit: (event) => this.#emit(event),
      isOver: (state) => this.#discovery.bootstrap.hasEnded(state),
      formerState: () => this.#formerState,
      hasStream: this.#options.hasStream,
      onPeerEmpty: (id) => this.#discovery.bootstrap.onPeerWithoutMesh(id, this.#ports.monotonicMs()),
      onEnded: () => this.#onEnded(generation),
    })
    return generation
  }

  #emit(event: GossipEvent): void {
    if (event.type === 'peer_joined') this.heartbeats?.registerPeer(event.id, event.record!.address)
    else if (event.type === 'peer_evicted') this.heartbeats?.removePeer(event.id)
    else if (event.type === 'member_up' && this.#generation.agreement.status === 'up')
      this.#mesh.isMember = true
    else if (event.type === 'peer_suspect' || event.type === 'peer_left') this.#beacons.schedule()
    else if (event.type === 'udp_blocked' || event.type === 'udp_restored')
      this.#beacons.areStreamsNeeded = event.type === 'udp_blocked'
    this.#hasChanges = true
    this.events.emit(event)
  }

  #begin(initial?: InitialState, known: readonly Address[] = []): void {
    const { swim, agreement } = this.#generation
    const others = [...this.seeds.others, ...known]
    swim.start()
    this.#discovery.begin(this.#generation)
    if (initial?.state !== undefined && agreement.resume(initial.state)) {
      this.#mesh.enter(INITIAL_STATE_MESH_ID, this.#ports.monotonicMs())
      this.#mesh.isMember = true
    }
    if (initial !== undefined) swim.assume(initial.records)
    if (others.length > 0) swim.join(others)
  }

  #onLeft(): void {
    this.stop()
    this.events.emit({ type: 'self_left' })
  }

  #onEnded(generation: Generation): void {
    if (generation !== this.#generation || generation.isOver) return
    const removal = generation.agreement.state.removals.get(this.self.id)
    const isForgotten = removal?.address === '' && removal.generation === this.self.generation
    if (this.#handover?.isDone === false) {
      this.#phase = isForgotten ? 'leaving' : 'running'
      if (this.#handover.goal === 'reset' && !isForgotten) this.#handover = undefined
    }
    if (this.#phase === 'leaving') {
      // Removed as requested, so send the leave message. This method is called again once it has been sent.
      if (!generation.swim.hasLeft) return generation.swim.leave()
      return this.#handover?.goal === 'reset' ? this.#detach('reset') : this.#onLeft()
    }
    // A node that was never up has no data, and must not re-bootstrap the mesh without the nodes that do.
    if (this.#mesh.isMember) this.#discovery.bootstrap.onSelfRemoved(generation.agreement.state)
    this.#formerState = generation.agreement.state
    const known = generation.addresses
    generation.end()
    if (this.#options.isRejoining === false) return this.stop()
    const banMs = isForgotten ? this.#ban.remainingMs(removal.removedWallMs) : 0
    if (banMs > 0) return this.#onForgotten(known, banMs)
    this.#ports.after(this.timings.rejoinDelayMs, () => this.#startNextGeneration(generation, known))
  }

  #onForgotten(known: readonly Address[], banMs: number): void {
    this.#detach('forgotten')
    const generation = this.#generation
    this.#ban.serve(banMs, () => {
      if (this.#phase === 'forgotten' && this.#generation === generation)
        this.#attach(known, this.#mesh.meshId)
    })
  }

  #detach(detachment: Detachment): void {
    this.#phase = detachment
    this.#handover = undefined
    this.counters.detachments++
    this.#invitations.clear()
    this.heartbeats?.stop()
    for (const { record } of this.members()) this.heartbeats?.removePeer(record.id)
    if (detachment === 'reset') {
      // From now on the node counts as new: it neither attracts nodes to its former mesh nor bootstraps that again.
      this.#mesh.isMember = false
      this.#discovery.bootstrap.forgetMesh()
    }
    this.#generation.end()
    this.#replaceGeneration()
    this.events.emit({ type: 'self_detached', detachment })
  }

  #attach(known: readonly Address[], meshId: number): void {
    const nowMs = this.#ports.monotonicMs()
    const formerMeshId = this.#mesh.meshId
    this.#phase = 'running'
    this.#mesh.lastSeenMs = nowMs
    this.heartbeats?.start()
    this.#generation.end()
    if (meshId === formerMeshId) return this.#startNextGeneration(this.#generation, known)
    // Neither the beacons of the former mesh nor the seeds may lead this node back there.
    this.#mesh.dissolve(nowMs)
    this.#mesh.enter(meshId, nowMs)
    this.#discovery.seeds = known
    this.#startOver(formerMeshId, known)
  }

  /** Starts a new generation with no prior state after switching meshes. */
  #startOver(formerMeshId: number, known: readonly Address[]): void {
    this.#generation.end()
    this.#discovery.bootstrap.forgetMesh()
    this.#formerState = EMPTY_STATE
    this.#restored = undefined
    this.#startNextGeneration(this.#generation, known, {
      type: 'mesh_changed',
      meshId: this.#mesh.meshId,
      formerMeshId,
    })
  }

  #startNextGeneration(former: Generation, known: readonly Address[], cause?: GossipEvent): void {
    if (this.#phase !== 'running' || this.#generation !== former) return
    this.counters.newGenerations++
    this.#replaceGeneration()
    if (cause !== undefined) this.events.emit(cause)
    this.events.emit({ type: 'self_rejoined', record: this.self })
    this.#begin(undefined, known)
  }

  #replaceGeneration(): void {
    const former = this.#generation
    if (!former.isOver) assertionFailed('A generation must end before the next one starts.')
    const last = former.swim.self
    // The wall clock may have moved backward since an earlier generation that peers still remember.
    const latest = Math.max(last.generation, latestGenerationOf(former.agreement.state, last.id))
    const generation = Math.max(Math.floor(this.#ports.wallMs()), latest + 1)
    this.#generation = this.#newGeneration({ ...last, generation, incarnation: 0 })
  }

  #makeDiscovery(): Discovery {
    const { expectedCount = 1, canonicalAddress = (address) => address } = this.#options
    const discovery = new Discovery(
      {
        monotonicMs: () => this.#ports.monotonicMs(),
        after: (delayMs, run) => this.#ports.after(delayMs, run),
        canonicalAddress,
        leadsMesh: () => this.#options.leadsMesh?.() === true,
        memberSeenMs: () => this.#mesh.lastSeenMs,
        bootstrap: () => this.bootstrap(),
      },
      this.timings,
    )
    discovery.expectedCount = expectedCount
    discovery.needsAllSeeds = this.#options.needsAllSeeds === true
    return discovery
  }

  #makeBeacons(): Beacons {
    // A seed may be an alternate address of a connected member.
    const isLinked = (seed: Address): boolean => this.#options.receiverAt?.(seed) !== undefined
    return new Beacons(
      {
        monotonicMs: () => this.#ports.monotonicMs(),
        wallMs: () => removalTimeMs(this.#ports),
        after: (delayMs, run) => this.#ports.after(delayMs, run),
        random: () => this.#ports.random(),
        messenger: this.messenger,
        generation: () => (this.#phase === 'running' ? this.#generation : undefined),
        silentSeeds: () => this.silentSeeds.filter((seed) => !isLinked(seed)),
        seedlessMembers: () => this.#options.seedless?.() ?? [],
      },
      this.timings,
    )
  }

  #makeHeartbeats(config: Partial<MonitorConfig>): MemberHeartbeats {
    const { messenger } = this
    const swim = () => this.#generation.swim
    return new MemberHeartbeats({ messenger, options: this.#options, ports: this.#ports, swim }, config)
  }
}
