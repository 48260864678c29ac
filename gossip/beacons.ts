/**
 * Periodically sends beacons to the addresses of missing nodes: unreachable seeds, unresponsive members and former
 * members.
 *
 * A node that restarts without seeds knows no mesh and bootstraps a new one after `soloBootstrapMs`. Beacons are frequent enough
 * that it discovers its existing mesh first. They are also how two meshes discover each other. A beacon is a small
 * datagram, and is occasionally also sent by stream, which opens a link. No timer runs while there are no targets.
 *
 * A machine that loses power may be back before its failure is detected, so members without seeds get beacons
 * continuously. Those are flagged as replies, which a member ignores. A stream would not help, because TCP backs off
 * its retransmissions while the machine is off.
 */
import type { Generation } from './generation.ts'
import type { MembershipTimings } from './membership-timings.ts'
import { isFlag, type MessageSpec } from './messages.ts'
import type { Address, RandomSource, Timing } from './ports.ts'
import type { PackingMessenger } from './swim/messages.ts'

export const BEACON = 42

export const BEACON_MESSAGE_SPECS: readonly MessageSpec[] = [
  { kind: BEACON, name: 'beacon', fields: [isFlag] },
]

export interface BeaconPorts extends Timing, Pick<RandomSource, 'random'> {
  readonly messenger: PackingMessenger
  /** The membership components of this node's current generation, or undefined if this node is not running. */
  generation(): Generation | undefined
  silentSeeds(): readonly Address[]
  seedlessMembers(): readonly Address[]
}

export const BEACON_TARGETS_MAX = 16
/** In a larger mesh, members skip rounds at random so that about this many send in each. */
const SENDERS_MAX = 8
const STREAM_INTERVAL_MS = 2000
/** How long to send beacons to a node that left gracefully. It usually restarts promptly or never. */
const BEACON_AFTER_LEAVE_MS = 3_600_000

export class Beacons {
  /** Set while UDP is blocked, so that every beacon is also sent by stream. */
  areStreamsNeeded = false
  readonly #ports: BeaconPorts
  readonly #timings: MembershipTimings
  /** Temporary targets and their expiry times. */
  readonly #temporaryTargets = new Map<Address, number>()
  #targets: readonly Address[] = []
  #isArmed = false
  #streamedMs = Number.NEGATIVE_INFINITY

  constructor(ports: BeaconPorts, timings: MembershipTimings) {
    this.#ports = ports
    this.#timings = timings
  }

  add(address: Address, forMs: number): void {
    const untilMs = Math.max(this.#temporaryTargets.get(address) ?? 0, this.#ports.monotonicMs() + forMs)
    if (this.#temporaryTargets.size < BEACON_TARGETS_MAX || this.#temporaryTargets.has(address))
      this.#temporaryTargets.set(address, untilMs)
    this.schedule()
  }

  isBeaconTarget(address: Address): boolean {
    return this.#targets.includes(address)
  }

  /** A node of this mesh has replied from this address. */
  onReply(address: Address): void {
    this.#temporaryTargets.delete(address)
  }

  /** Starts the beacon timer if there are any targets. */
  schedule(): void {
    if (this.#isArmed) return
    const generation = this.#ports.generation()
    if (
      generation === undefined ||
      this.#missing(generation).length + this.#seedlessMembers(generation).length === 0
    )
      return
    this.#isArmed = true
    this.#ports.after(this.#timings.beaconIntervalMs, () => {
      this.#isArmed = false
      this.#sendBeacons()
      this.schedule()
    })
  }

  #sendBeacons(): void {
    const { messenger } = this.#ports
    const generation = this.#ports.generation()
    if (generation === undefined) return
    const sendProbability = SENDERS_MAX / generation.swim.aliveCount
    if (sendProbability < 1 && this.#temporaryTargets.size === 0 && this.#ports.random() > sendProbability)
      return
    const nowMs = this.#ports.monotonicMs()
    const isStream = this.areStreamsNeeded || nowMs - this.#streamedMs >= STREAM_INTERVAL_MS
    if (isStream) this.#streamedMs = nowMs
    this.#targets = this.#missing(generation)
    for (const address of this.#targets) {
      // Do not piggyback broadcasts: their transmit count is limited, and the target may be down.
      messenger.sendPacked(address, [[BEACON, false]])
      if (isStream) messenger.sendReliably(address, [BEACON, false])
    }
    for (const address of this.#seedlessMembers(generation)) messenger.sendPacked(address, [[BEACON, true]])
  }

  #seedlessMembers({ agreement }: Generation): readonly Address[] {
    return agreement.isMember ? this.#ports.seedlessMembers().slice(0, BEACON_TARGETS_MAX) : []
  }

  #missing({ agreement, swim }: Generation): Address[] {
    const nowMs = this.#ports.monotonicMs()
    for (const [address, untilMs] of this.#temporaryTargets)
      if (nowMs > untilMs) this.#temporaryTargets.delete(address)
    const missing = [...this.#temporaryTargets.keys()]
    // A non-member contacts its seeds through discovery (discovery.ts).
    if (!agreement.isMember) return missing
    missing.push(...this.#ports.silentSeeds())
    const isAlive = (id: string): boolean => swim.get(id)?.liveness === 'alive'
    for (const { address, id } of agreement.state.members.values())
      if (!isAlive(id) && id !== swim.self.id) missing.push(address)
    const leftAfterMs = this.#ports.wallMs() - BEACON_AFTER_LEAVE_MS
    for (const { address, hasLeft, id, removedWallMs } of agreement.formerMembers)
      if (!isAlive(id) && (!hasLeft || removedWallMs > leftAfterMs)) missing.push(address)
    return [...new Set(missing)].slice(0, BEACON_TARGETS_MAX)
  }
}
