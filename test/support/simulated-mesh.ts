/*
 * Runs many Membership instances in one simulation, using the same code that runs over UDP.
 *
 * It can see every member's state, so a test can check convergence in one line. The mesh either grows from its first
 * member or starts fully formed, which avoids simulating thousands of joins.
 */
import { EMPTY_STATE } from '../../gossip/agreement/merge.ts'
import type { MeshState, StateMember } from '../../gossip/agreement/mesh-state.ts'
import { generationKey, increment } from '../../gossip/agreement/vector-clock.ts'
import {
  type Address,
  type GossipEvent,
  type GossipPorts,
  type InitialState,
  type MemberRecord,
  Membership,
  type MembershipTimings,
  type MembersPool,
} from '../../gossip/index.ts'
import type { MembershipOptions } from '../../gossip/membership-options.ts'
import { type ClockSkew, type LinkProfile, SimulatedWorld } from './simulated-world.ts'

export interface MeshOptions {
  readonly seed: number
  readonly size: number
  readonly links?: Partial<LinkProfile>
  readonly membership?: Partial<MembershipOptions>
  /** Per-member option overrides. */
  readonly membershipOf?: (index: number) => Partial<MembershipOptions>
  readonly timings?: Partial<MembershipTimings>
  readonly rolesOf?: (index: number) => readonly string[]
  readonly seedsOf?: (index: number) => readonly Address[]
  readonly skewOf?: (index: number) => ClockSkew
  /** Shares member lists between members, so that thousands fit in one process. */
  readonly pool?: MembersPool
  /** The number of members that start per second of virtual time. */
  readonly startsPerSecond?: number
  /** All members exist from the start, are up, and know each other. */
  readonly isPreformed?: boolean
}

export interface RecordedEvent {
  readonly atMs: number
  readonly by: string
  readonly event: GossipEvent
}

export class SimulatedMesh {
  readonly world: SimulatedWorld
  /** The newest process at each address. */
  readonly members = new Map<Address, Membership>()
  /** Events emitted by all members while `isRecording` is set. */
  readonly events: RecordedEvent[] = []
  isRecording = true
  readonly #options: MeshOptions
  readonly #pausedMs = new Map<number, number>()

  constructor(options: MeshOptions) {
    this.#options = options
    this.world = new SimulatedWorld({ seed: options.seed, ...(options.links && { links: options.links }) })
    if (options.isPreformed) this.#startPreformed()
    else for (let i = 0; i < options.size; i++) this.world.at(this.#startMs(i), () => this.start(i))
  }

  at(index: number): Membership {
    return this.members.get(addressOf(index))!
  }

  /** Members that are running and not paused. */
  get running(): Membership[] {
    return [...this.members.entries()]
      .filter(
        ([address, member]) => member.isRunning && this.world.isUp(address) && !this.world.isPaused(address),
      )
      .map(([, membership]) => membership)
  }

  /** Starts or restarts member `index`. */
  start(index: number, seeds?: readonly Address[]): Membership {
    const membership = this.#spawn(index)
    membership.start(seeds ?? this.#options.seedsOf?.(index) ?? [addressOf(0)])
    return membership
  }

  /** Starts a process at the address of `index` with the id of another member. */
  startAs(index: number, id: string): Membership {
    const membership = this.#spawn(index, id)
    membership.start([addressOf(0)])
    return membership
  }

  crash(index: number): void {
    this.world.crash(addressOf(index))
  }

  pause(index: number): void {
    this.world.pause(addressOf(index))
    this.#pausedMs.set(index, this.world.nowMs)
  }

  resume(index: number): void {
    // As in system.ts, the event-loop lag timer is among the first to fire after a pause.
    this.at(index).onLoopLag(this.world.nowMs - (this.#pausedMs.get(index) ?? this.world.nowMs))
    this.world.resume(addressOf(index))
  }

  partition(...sides: readonly (readonly number[])[]): void {
    this.world.partition(...sides.map((side) => side.map(addressOf)))
  }

  /** Cuts the link in both directions. */
  cut(a: number, b: number): void {
    this.world.cut(addressOf(a), addressOf(b))
    this.world.cut(addressOf(b), addressOf(a))
  }

  /** True if all running members list each other as `up`, and agree. */
  get isConverged(): boolean {
    return this.isConvergedAmong(this.running)
  }

  isConvergedAmong(members: readonly Membership[]): boolean {
    const generations = new Map(members.map(({ self }) => [self.id, self.generation]))
    return members.every((member) => isUpWith(member, generations) && member.generation.agreement.isConverged)
  }

  form(limitMs = 120_000): boolean {
    if (this.#options.isPreformed !== true) this.world.run(this.#startMs(this.#options.size))
    return this.world.runUntil(() => this.isConverged, limitMs, 250)
  }

  eventsOf(type: GossipEvent['type'], id?: string): RecordedEvent[] {
    return this.events.filter(
      ({ event }) => event.type === type && (id === undefined || subjectOf(event) === id),
    )
  }

  #startMs(index: number): number {
    return Math.floor((index * 1000) / (this.#options.startsPerSecond ?? 50))
  }

  #startPreformed(): void {
    const spawned = Array.from({ length: this.#options.size }, (_, index) => this.#spawn(index))
    const remembered = preformedState(spawned.map((membership) => membership.self))
    for (const membership of spawned) membership.start([addressOf(0)], remembered)
  }

  #spawn(index: number, id = idOf(index)): Membership {
    const address = addressOf(index)
    let membership: Membership | undefined
    this.world.restart(address, (ports) => {
      const skew = this.#options.skewOf?.(index)
      if (skew !== undefined) this.world.setSkew(address, skew)
      const created = this.#createMembership(index, id, ports)
      membership = created
      return {
        onDatagram: (from, bytes) => created.onDatagram(from, bytes),
        onStream: (from, bytes) => created.onStream(from, bytes),
        onStreamFailed: (to) => created.onStreamFailed(to),
      }
    })
    this.members.set(address, membership!)
    this.#pausedMs.delete(index)
    return membership!
  }

  #createMembership(index: number, id: string, ports: GossipPorts): Membership {
    const { membership: shared, membershipOf, timings, rolesOf, pool } = this.#options
    const options = { cluster: 'simulation', ...shared, ...membershipOf?.(index) }
    const agreement = { ...options.agreement, ...(pool && { pool }) }
    const self = { id, address: addressOf(index), roles: rolesOf?.(index) ?? [] }
    const membership = new Membership(self, { ...options, agreement }, ports, timings)
    membership.events.subscribe((event) => {
      if (this.isRecording) this.events.push({ atMs: this.world.nowMs, by: self.id, event })
    })
    return membership
  }
}

export function addressOf(index: number): Address {
  return `10.0.${index >>> 8}.${index & 255}:7946`
}

export function idOf(index: number): string {
  return `m${String(index).padStart(5, '0')}`
}

/** Returns the ID of the member that an event concerns, if any. */
export function subjectOf(event: GossipEvent): string | undefined {
  if ('id' in event) return event.id
  return 'member' in event ? event.member.id : undefined
}

/** Builds the initial state of a fully formed mesh, with all members up. */
export function preformedState(records: readonly MemberRecord[]): InitialState {
  const members = new Map<string, StateMember>()
  for (const [at, { id, generation, address, roles }] of records.entries()) {
    members.set(id, { id, generation, address, roles, status: 'up', upNumber: at + 1 })
  }
  const [first] = records
  const version = increment(EMPTY_STATE.version, generationKey(first!.id, first!.generation))
  const state: MeshState = { ...EMPTY_STATE, members, version, seen: new Set(members.keys()) }
  return { records, state }
}

function isUpWith(membership: Membership, generations: ReadonlyMap<string, number>): boolean {
  const { members } = membership.generation.agreement.state
  if (members.size !== generations.size) return false
  for (const { id, generation, status } of members.values()) {
    if (status !== 'up' || generation !== generations.get(id)) return false
  }
  return true
}
