/**
 * One generation of the local node, with its own SWIM instance, membership agreement and split-brain resolver.
 *
 * A node that was downed or removed can rejoin only as a new member with a higher generation number, so these
 * components and all their state are discarded when the generation ends. Information flows from SWIM to the agreement
 * and on to the resolver. Removals flow back.
 */
import { Agreement } from './agreement/agreement.ts'
import type { AgreementConfig } from './agreement/config.ts'
import type { AgreementEvent } from './agreement/events.ts'
import type { MeshState } from './agreement/mesh-state.ts'
import { AGREEMENT_MESSAGE_SPECS } from './agreement/messages.ts'
import { isAllReachable } from './agreement/reachability.ts'
import type { MembershipEvent, MembershipEventType } from './events.ts'
import type { MemberRecord } from './member.ts'
import type { GossipEvent } from './membership-events.ts'
import { type Message, type Messenger, type Sender, sendVia } from './messages.ts'
import type { Address, RandomSource, Timing } from './ports.ts'
import type { Decision } from './split-brain/decision.ts'
import type { LeasePort } from './split-brain/lease.ts'
import { SplitBrainResolver } from './split-brain/resolver.ts'
import type { SplitBrainSettings } from './split-brain/settings.ts'
import { ViewCache } from './split-brain/view.ts'
import type { SwimConfig } from './swim/config.ts'
import type { SwimEvents } from './swim/events.ts'
import type { PackingMessenger } from './swim/messages.ts'
import { Swim } from './swim/swim.ts'

export interface GenerationSettings {
  readonly swim: SwimConfig
  readonly agreement: Partial<AgreementConfig>
  readonly splitBrain: SplitBrainSettings
  readonly lease: LeasePort | undefined
}

export interface GenerationHooks {
  emit(event: GossipEvent): void
  /** True if a previous generation of this node abandoned that mesh. */
  isOver(state: MeshState): boolean
  formerState(): MeshState
  readonly hasStream: ((id: string) => boolean) | undefined
  /** Called when neither the peer nor this node has a mesh state. */
  onPeerEmpty(peerId: string): void
  /** Called when this generation has been downed or removed, or has finished leaving. */
  onEnded(): void
}

const EVICTED_ADDRESSES_MAX = 1024

const AGREEMENT_KINDS = new Set(AGREEMENT_MESSAGE_SPECS.map((spec) => spec.kind))

export class Generation {
  readonly swim: Swim
  readonly agreement: Agreement
  readonly resolver: SplitBrainResolver
  readonly #ports: Timing & RandomSource
  readonly #hooks: GenerationHooks
  readonly #views: ViewCache
  /** Node id by address, for the messenger. Contains only members known to this generation. */
  readonly #idByAddress: Map<Address, string>
  /**
   * Members that are dead or have left, including those SWIM has since evicted. Almost always empty, so lookups are
   * cheap.
   */
  readonly #unreachable: Set<string>
  /**
   * Addresses of evicted members, newest last. Kept so that an evicted member that is still alive can be sent the full
   * state.
   */
  readonly #evictedAddresses: Set<Address>
  readonly #ruleSet: SplitBrainSettings['compat']
  readonly #hasLease: boolean
  #hasEnded: boolean
  #lastReachability: MeshState['reachability'] | undefined
  #isAllReachable: boolean
  /** The last agreed member list whose members were all known to SWIM. */
  #syncedMembers: MeshState['members'] | undefined

  constructor(
    record: MemberRecord,
    settings: GenerationSettings,
    ports: Timing & RandomSource,
    messenger: PackingMessenger,
    hooks: GenerationHooks,
  ) {
    this.#ports = ports
    this.#hooks = hooks
    this.#idByAddress = new Map()
    this.#unreachable = new Set()
    this.#evictedAddresses = new Set()
    this.#hasEnded = false
    this.swim = new Swim(record, settings.swim, ports, messenger, this.#swimEvents())
    const fallbackMessenger: Messenger = {
      send: (to, message) => sendVia(messenger, { address: to, isStream: this.#isUdpBlocked(to) }, message),
      sendReliably: (to, message) => messenger.sendReliably(to, message),
    }
    this.agreement = new Agreement(record, settings.agreement, ports, fallbackMessenger, {
      emit: (event) => this.#onAgreementEvent(event),
      isReachable: (id) => this.#unreachable.size === 0 || !this.#unreachable.has(id),
      hasStream: hooks.hasStream,
      deadAfterMs: () => this.swim.config.probeTimeoutMs + this.swim.config.suspicionMs,
      pickPeer: () => this.swim.pickAlive(),
      hasAbandoned: (state) => hooks.isOver(state),
      formerState: () => hooks.formerState(),
      onPeerEmpty: (peerId) => hooks.onPeerEmpty(peerId),
    })
    const { lease, splitBrain } = settings
    this.#ruleSet = splitBrain.compat
    this.#hasLease = lease !== undefined
    this.#lastReachability = undefined
    this.#isAllReachable = true
    this.#syncedMembers = undefined
    this.resolver = new SplitBrainResolver(splitBrain, lease === undefined ? {} : { lease })
    this.#views = new ViewCache(record.id)
  }

  get isOver(): boolean {
    return this.#hasEnded
  }

  /** True if all live nodes are reachable members and the state has converged. */
  get isRecovered(): boolean {
    const { agreement, swim } = this
    const countsMatch = swim.aliveCount === agreement.state.members.size
    return countsMatch && this.#isAllReachable && this.#unreachable.size === 0 && agreement.isConverged
  }

  isKnownAddress(address: Address): boolean {
    return (
      this.#idByAddress.has(address) ||
      (this.#evictedAddresses.size > 0 && this.#evictedAddresses.has(address))
    )
  }

  get addresses(): Address[] {
    return [...this.#idByAddress.keys()]
  }

  onMessage(sender: Sender, message: Message): void {
    if (this.#hasEnded) return
    if (AGREEMENT_KINDS.has(message[0])) this.agreement.onMessage(sender, message)
    else this.swim.onMessage(sender, message)
  }

  /** Called once or twice a second. */
  onTick(): void {
    if (this.#hasEnded) return
    this.agreement.onTick(this.isRecovered)
    if (this.#hasEnded) return
    if (!this.agreement.isMember) return this.swim.discoverMesh()
    this.#syncUnknownMembers()
    this.#downDepartedMembers()
    // While all members are reachable there is nothing to decide: do not build a view of thousands of members.
    const wasAllReachable = this.#isAllReachable
    this.#refreshReachability(this.agreement.state.reachability)
    if (wasAllReachable && this.#isAllReachable && !this.#hasLease) return
    const shouldAct = this.agreement.leaderId === this.swim.self.id
    const view = this.#views.take(this.agreement.state, this.#ruleSet)
    const decision = this.resolver.onTick(view, this.#ports.monotonicMs(), shouldAct)
    if (decision !== undefined) this.#applyDecision(decision)
  }

  end(): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.swim.stop()
    this.agreement.stop()
    this.#idByAddress.clear()
  }

  /**
   * A member that announced its departure is not a partition, so the leader downs it immediately. If the leader itself
   * has left, its successor does this on the next tick.
   */
  #downDepartedMembers(): void {
    if (this.#unreachable.size === 0 || this.agreement.leaderId !== this.swim.self.id) return
    const left = [...this.#unreachable].filter((id) => this.swim.get(id)?.liveness === 'left')
    if (left.length > 0) this.agreement.down(left)
  }

  /**
   * Gossip may miss a member (SWIM 4.1), and a member unknown to SWIM is neither probed nor notified of failures.
   * Request the member list from one such member per tick until SWIM knows all agreed members.
   */
  #syncUnknownMembers(): void {
    const { members } = this.agreement.state
    if (members === this.#syncedMembers) return
    for (const { id, address, status } of members.values()) {
      if (status !== 'down' && this.swim.get(id) === undefined) return this.swim.compareWith(address)
    }
    this.#syncedMembers = members
  }

  #refreshReachability(reachability: MeshState['reachability']): void {
    if (reachability === this.#lastReachability) return
    this.#lastReachability = reachability
    this.#isAllReachable = isAllReachable(reachability)
  }

  #applyDecision(decision: Decision): void {
    this.#hooks.emit({ type: 'split_brain_decided', decision })
    this.agreement.down(decision.ids)
  }

  #emit(type: MembershipEventType, record: MemberRecord): void {
    const event: MembershipEvent = { type, id: record.id, record, wallMs: this.#ports.wallMs() }
    this.#hooks.emit(event)
  }

  #swimEvents(): SwimEvents {
    return {
      onJoined: (record) => {
        this.#idByAddress.set(record.address, record.id)
        this.#unreachable.delete(record.id)
        this.agreement.onAlive(record)
        this.#emit('peer_joined', record)
      },
      onAlive: (record) => {
        this.#idByAddress.set(record.address, record.id)
        this.#unreachable.delete(record.id)
        this.agreement.onAlive(record)
        this.#emit('peer_alive', record)
      },
      onSuspect: (record) => this.#emit('peer_suspect', record),
      onDead: (record) => {
        this.#unreachable.add(record.id)
        this.agreement.onUnreachable(record.id)
        this.#emit('peer_dead', record)
      },
      onLeft: (record) => {
        this.#unreachable.add(record.id)
        this.agreement.onUnreachable(record.id)
        this.#emit('peer_left', record)
        this.#downDepartedMembers()
      },
      onUpdated: (record, former) => {
        this.#forgetAddress(former)
        this.#idByAddress.set(record.address, record.id)
        this.#emit('peer_updated', record)
      },
      onEvicted: (record) => {
        this.#forgetAddress(record)
        if (!this.agreement.state.members.has(record.id)) this.#unreachable.delete(record.id)
        this.#emit('peer_evicted', record)
      },
      onUdpBlocked: (id) => this.#hooks.emit({ type: 'udp_blocked', id }),
      onUdpRestored: (id) => this.#hooks.emit({ type: 'udp_restored', id }),
      onIdConflict: (record) => this.#hooks.emit({ type: 'id_conflict', record }),
      onSelfChanged: () => {},
      onSelfLeft: () => this.#hooks.onEnded(),
    }
  }

  #onAgreementEvent(event: AgreementEvent): void {
    // The agreement may down a member before the local suspicion times out. End the suspicion first, so that listeners
    // see `peer_dead` before `member_downed`.
    if (event.type === 'member_downed') this.#endSuspicion(event.member.id, event.member.generation)
    this.#hooks.emit(event)
    if (event.type === 'self_downed' || event.type === 'self_removed') this.#hooks.onEnded()
    else if (event.type === 'member_removed') this.#evict(event.member.id, event.member.generation)
  }

  #endSuspicion(id: string, generation: number): void {
    if (this.swim.get(id)?.record.generation === generation) this.swim.endSuspicion(id)
  }

  /** Evicts a removed member from SWIM, unless a newer generation of it is known. */
  #evict(id: string, generation: number): void {
    const view = this.swim.get(id)
    if (view === undefined) this.#unreachable.delete(id)
    if (view === undefined || view.record.generation > generation || id === this.swim.self.id) return
    this.swim.evict(id)
    this.#unreachable.delete(id)
    this.#forgetAddress(view.record)
    this.#rememberEvicted(view.record.address)
    this.#emit('peer_evicted', view.record)
  }

  #rememberEvicted(address: Address): void {
    this.#evictedAddresses.delete(address)
    this.#evictedAddresses.add(address)
    for (const oldest of this.#evictedAddresses) {
      if (this.#evictedAddresses.size > EVICTED_ADDRESSES_MAX) this.#evictedAddresses.delete(oldest)
      break
    }
  }

  /** True if the node at this address is reachable by stream but not by datagram. */
  #isUdpBlocked(address: Address): boolean {
    return this.swim.isUdpBlocked(this.#idByAddress.get(address) ?? '')
  }

  #forgetAddress(record: MemberRecord): void {
    if (this.#idByAddress.get(record.address) === record.id) this.#idByAddress.delete(record.address)
  }
}
