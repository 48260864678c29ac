/**
 * One generation of the local node, with its own SWIM instance, membership agreement and split-brain resolver.
 *
 * A node that was downed or removed can rejoin only as a new member with a higher `birth`, so these components and all
 * their state are discarded when the generation ends. Information flows from SWIM to the agreement and on to the
 * resolver. Removals flow back.
 */
import { Agreement } from './agreement/agreement.ts'
import type { AgreementConfig } from './agreement/config.ts'
import type { AgreementEvent } from './agreement/events.ts'
import type { MeshState } from './agreement/mesh-state.ts'
import { AGREEMENT_ROWS } from './agreement/messages.ts'
import { isAllReachable } from './agreement/reachability.ts'
import type { MembershipEvent, MembershipEventType } from './events.ts'
import type { MemberRecord } from './member.ts'
import type { GossipEvent } from './membership-events.ts'
import { answer, type Message, type Messenger, type Sender } from './messages.ts'
import type { Address, RandomSource, Timing } from './ports.ts'
import type { Decision } from './split-brain/decision.ts'
import type { LeasePort } from './split-brain/lease.ts'
import { SplitBrainResolver } from './split-brain/resolver.ts'
import type { SplitBrainSettings } from './split-brain/settings.ts'
import { ViewTaker } from './split-brain/view.ts'
import type { SwimConfig } from './swim/config.ts'
import type { SwimEvents } from './swim/events.ts'
import type { PackingMessenger } from './swim/messages.ts'
import { Swim } from './swim/swim.ts'

export interface LifeSettings {
  readonly swim: SwimConfig
  readonly agreement: Partial<AgreementConfig>
  readonly splitBrain: SplitBrainSettings
  readonly lease: LeasePort | undefined
}

export interface LifeHooks {
  emit(event: GossipEvent): void
  /** True if a previous generation of this node abandoned that mesh. */
  isOver(state: MeshState): boolean
  formerState(): MeshState
  /** Called when neither the peer nor this node has a mesh state. */
  onNothingHeld(peerId: string): void
  /** Called when this generation has been downed or removed, or has finished leaving. */
  onEnded(): void
}

const FAREWELLS_COUNT_MAX = 1024

const AGREEMENT_KINDS = new Set(AGREEMENT_ROWS.map((row) => row.kind))

export class Life {
  readonly swim: Swim
  readonly agreement: Agreement
  readonly resolver: SplitBrainResolver
  readonly #ports: Timing & RandomSource
  readonly #hooks: LifeHooks
  readonly #views: ViewTaker
  /** Node id by address, for the messenger. Contains only members known to this generation. */
  readonly #idByAddress: Map<Address, string>
  /**
   * Members that are dead or have left, including those SWIM has since evicted. Almost always empty, so lookups are
   * cheap.
   */
  readonly #silent: Set<string>
  /**
   * Addresses of evicted members, newest last. Kept so that an evicted member that is still alive can be sent the full
   * state.
   */
  readonly #farewells: Set<Address>
  readonly #book: SplitBrainSettings['compat']
  readonly #hasLease: boolean
  #isOver: boolean
  #lookedAt: MeshState['reachability'] | undefined
  #isWhole: boolean
  /** The last agreed member list whose members were all known to SWIM. */
  #metMembers: MeshState['members'] | undefined

  constructor(
    record: MemberRecord,
    settings: LifeSettings,
    ports: Timing & RandomSource,
    messenger: PackingMessenger,
    hooks: LifeHooks,
  ) {
    this.#ports = ports
    this.#hooks = hooks
    this.#idByAddress = new Map()
    this.#silent = new Set()
    this.#farewells = new Set()
    this.#isOver = false
    this.swim = new Swim(record, settings.swim, ports, messenger, this.#swimEvents())
    const byAnyWay: Messenger = {
      send: (to, message) => answer(messenger, { address: to, isStream: this.#isUdpBlocked(to) }, message),
      sendReliably: (to, message) => messenger.sendReliably(to, message),
    }
    this.agreement = new Agreement(record, settings.agreement, ports, byAnyWay, {
      emit: (event) => this.#onAgreed(event),
      isReachable: (id) => this.#silent.size === 0 || !this.#silent.has(id),
      pickPeer: () => this.swim.pickAlive(),
      isOver: (state) => hooks.isOver(state),
      formerState: () => hooks.formerState(),
      onNothingHeld: (peerId) => hooks.onNothingHeld(peerId),
    })
    const { lease, splitBrain } = settings
    this.#book = splitBrain.compat
    this.#hasLease = lease !== undefined
    this.#lookedAt = undefined
    this.#isWhole = true
    this.#metMembers = undefined
    this.resolver = new SplitBrainResolver(splitBrain, lease === undefined ? {} : { lease })
    this.#views = new ViewTaker(record.id)
  }

  get isOver(): boolean {
    return this.#isOver
  }

  /** True if all live nodes are reachable members and the state has converged. */
  get isRecovered(): boolean {
    const { agreement, swim } = this
    const areTheSame = swim.aliveCount === agreement.state.members.size
    return areTheSame && this.#isWhole && this.#silent.size === 0 && agreement.isConverged
  }

  isKnownAddress(address: Address): boolean {
    return this.#idByAddress.has(address) || (this.#farewells.size > 0 && this.#farewells.has(address))
  }

  get addresses(): Address[] {
    return [...this.#idByAddress.keys()]
  }

  onMessage(sender: Sender, message: Message): void {
    if (this.#isOver) return
    if (AGREEMENT_KINDS.has(message[0])) this.agreement.onMessage(sender, message)
    else this.swim.onMessage(sender, message)
  }

  /** Called once or twice a second. */
  onTick(): void {
    if (this.#isOver) return
    this.agreement.onTick(this.isRecovered)
    if (this.#isOver) return
    if (!this.agreement.isMember) return this.swim.seekMesh()
    this.#meetMembers()
    this.#dismiss()
    // While all members are reachable there is nothing to decide: do not build a view of thousands of members.
    const wasWhole = this.#isWhole
    this.#lookAround(this.agreement.state.reachability)
    if (wasWhole && this.#isWhole && !this.#hasLease) return
    const shouldAct = this.agreement.leaderId === this.swim.self.id
    const view = this.#views.take(this.agreement.state, this.#book)
    const decision = this.resolver.onTick(view, this.#ports.monotonicMs(), shouldAct)
    if (decision !== undefined) this.#obey(decision)
  }

  end(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.swim.stop()
    this.agreement.stop()
    this.#idByAddress.clear()
  }

  /**
   * A member that announced its departure is not a partition, so the leader downs it immediately. If the leader itself
   * has left, its successor does this on the next tick.
   */
  #dismiss(): void {
    if (this.#silent.size === 0 || this.agreement.leaderId !== this.swim.self.id) return
    const left = [...this.#silent].filter((id) => this.swim.get(id)?.liveness === 'left')
    if (left.length > 0) this.agreement.down(left)
  }

  /**
   * Gossip may miss a member (SWIM 4.1), and a member unknown to SWIM is neither probed nor notified of failures.
   * Request the member list from one such member per tick until SWIM knows all agreed members.
   */
  #meetMembers(): void {
    const { members } = this.agreement.state
    if (members === this.#metMembers) return
    for (const { id, address, status } of members.values()) {
      if (status !== 'down' && this.swim.get(id) === undefined) return this.swim.compareWith(address)
    }
    this.#metMembers = members
  }

  #lookAround(reachability: MeshState['reachability']): void {
    if (reachability === this.#lookedAt) return
    this.#lookedAt = reachability
    this.#isWhole = isAllReachable(reachability)
  }

  #obey(decision: Decision): void {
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
        this.#silent.delete(record.id)
        this.agreement.onAlive(record)
        this.#emit('peer_joined', record)
      },
      onAlive: (record) => {
        this.#idByAddress.set(record.address, record.id)
        this.#silent.delete(record.id)
        this.agreement.onAlive(record)
        this.#emit('peer_alive', record)
      },
      onSuspect: (record) => this.#emit('peer_suspect', record),
      onDead: (record) => {
        this.#silent.add(record.id)
        this.agreement.onUnreachable(record.id)
        this.#emit('peer_dead', record)
      },
      onLeft: (record) => {
        this.#silent.add(record.id)
        this.agreement.onUnreachable(record.id)
        this.#emit('peer_left', record)
        this.#dismiss()
      },
      onUpdated: (record, former) => {
        this.#forgetAddress(former)
        this.#idByAddress.set(record.address, record.id)
        this.#emit('peer_updated', record)
      },
      onEvicted: (record) => {
        this.#forgetAddress(record)
        if (!this.agreement.state.members.has(record.id)) this.#silent.delete(record.id)
        this.#emit('peer_evicted', record)
      },
      onUdpBlocked: (id) => this.#hooks.emit({ type: 'udp_blocked', id }),
      onUdpRestored: (id) => this.#hooks.emit({ type: 'udp_restored', id }),
      onIdConflict: (record) => this.#hooks.emit({ type: 'id_conflict', record }),
      onSelfChanged: () => {},
      onSelfLeft: () => this.#hooks.onEnded(),
    }
  }

  #onAgreed(event: AgreementEvent): void {
    // The agreement may down a member before the local suspicion times out. End the suspicion first, so that listeners
    // see `peer_dead` before `member_downed`.
    if (event.type === 'member_downed') this.#endSuspicion(event.member.id, event.member.birth)
    this.#hooks.emit(event)
    if (event.type === 'self_downed' || event.type === 'self_removed') this.#hooks.onEnded()
    else if (event.type === 'member_removed') this.#evict(event.member.id, event.member.birth)
  }

  #endSuspicion(id: string, birth: number): void {
    if (this.swim.get(id)?.record.birth === birth) this.swim.endSuspicion(id)
  }

  /** Evicts a removed member from SWIM, unless a newer generation of it is known. */
  #evict(id: string, birth: number): void {
    const view = this.swim.get(id)
    if (view === undefined) this.#silent.delete(id)
    if (view === undefined || view.record.birth > birth || id === this.swim.self.id) return
    this.swim.evict(id)
    this.#silent.delete(id)
    this.#forgetAddress(view.record)
    this.#rememberFarewell(view.record.address)
    this.#emit('peer_evicted', view.record)
  }

  #rememberFarewell(address: Address): void {
    this.#farewells.delete(address)
    this.#farewells.add(address)
    for (const oldest of this.#farewells) {
      if (this.#farewells.size > FAREWELLS_COUNT_MAX) this.#farewells.delete(oldest)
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
