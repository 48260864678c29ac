/**
 * Periodically sends beacons to the addresses of missing nodes: unreachable seeds, unresponsive members and former
 * members.
 *
 * A node that restarts without seeds knows no mesh and bootstraps a new one after `loneMs`. Beacons are frequent enough
 * that it discovers its existing mesh first. They are also how two meshes discover each other. A beacon is a small
 * datagram, and is occasionally also sent by stream, which opens a link. No timer runs while there are no targets.
 *
 * A machine that loses power may be back before its failure is detected, so members without seeds get beacons
 * continuously. Those are flagged as replies, which a member ignores. A stream would not help, because TCP backs off
 * its retransmissions while the machine is off.
 */
import type { Life } from './life.ts'
import type { MembershipTimings } from './membership-timings.ts'
import { isFlag, type MessageRow } from './messages.ts'
import type { Address, RandomSource, Timing } from './ports.ts'
import type { PackingMessenger } from './swim/messages.ts'

export const CALL = 42

export const CALL_ROWS: readonly MessageRow[] = [{ kind: CALL, name: 'call', fields: [isFlag] }]

export interface CallPorts extends Timing, Pick<RandomSource, 'random'> {
  readonly messenger: PackingMessenger
  /** The current generation, or undefined if this node is not running. */
  life(): Life | undefined
  silentSeeds(): readonly Address[]
  seedless(): readonly Address[]
}

export const CALLED_MAX = 16
/** In a larger mesh, members skip rounds at random so that about this many send in each. */
const CALLERS_MAX = 8
const STREAM_EVERY_MS = 2000
/** How long to send beacons to a node that left gracefully. It usually restarts promptly or never. */
const LEFT_CALLED_MS = 3_600_000

export class Calls {
  /** Set while UDP is blocked, so that every beacon is also sent by stream. */
  areStreamsNeeded = false
  readonly #ports: CallPorts
  readonly #timings: MembershipTimings
  /** Temporary targets and their expiry times. */
  readonly #added = new Map<Address, number>()
  #called: readonly Address[] = []
  #isArmed = false
  #streamedMs = Number.NEGATIVE_INFINITY

  constructor(ports: CallPorts, timings: MembershipTimings) {
    this.#ports = ports
    this.#timings = timings
  }

  add(address: Address, forMs: number): void {
    const untilMs = Math.max(this.#added.get(address) ?? 0, this.#ports.monotonicMs() + forMs)
    if (this.#added.size < CALLED_MAX || this.#added.has(address)) this.#added.set(address, untilMs)
    this.look()
  }

  isCalled(address: Address): boolean {
    return this.#called.includes(address)
  }

  /** A node of this mesh has replied from this address. */
  onReply(address: Address): void {
    this.#added.delete(address)
  }

  /** Starts the beacon timer if there are any targets. */
  look(): void {
    if (this.#isArmed) return
    const life = this.#ports.life()
    if (life === undefined || this.#missing(life).length + this.#seedless(life).length === 0) return
    this.#isArmed = true
    this.#ports.after(this.#timings.callMs, () => {
      this.#isArmed = false
      this.#call()
      this.look()
    })
  }

  #call(): void {
    const { messenger } = this.#ports
    const life = this.#ports.life()
    if (life === undefined) return
    const share = CALLERS_MAX / life.swim.aliveCount
    if (share < 1 && this.#added.size === 0 && this.#ports.random() > share) return
    const nowMs = this.#ports.monotonicMs()
    const isStream = this.areStreamsNeeded || nowMs - this.#streamedMs >= STREAM_EVERY_MS
    if (isStream) this.#streamedMs = nowMs
    this.#called = this.#missing(life)
    for (const address of this.#called) {
      // Do not piggyback broadcasts: their transmit count is limited, and the target may be down.
      messenger.sendPacked(address, [[CALL, false]])
      if (isStream) messenger.sendReliably(address, [CALL, false])
    }
    for (const address of this.#seedless(life)) messenger.sendPacked(address, [[CALL, true]])
  }

  #seedless({ agreement }: Life): readonly Address[] {
    return agreement.isMember ? this.#ports.seedless().slice(0, CALLED_MAX) : []
  }

  #missing({ agreement, swim }: Life): Address[] {
    const nowMs = this.#ports.monotonicMs()
    for (const [address, untilMs] of this.#added) if (nowMs > untilMs) this.#added.delete(address)
    const missing = [...this.#added.keys()]
    // A non-member contacts its seeds through discovery (seeking.ts).
    if (!agreement.isMember) return missing
    missing.push(...this.#ports.silentSeeds())
    const isAlive = (id: string): boolean => swim.get(id)?.liveness === 'alive'
    for (const { address, id } of agreement.state.members.values())
      if (!isAlive(id) && id !== swim.self.id) missing.push(address)
    const leftAfterMs = this.#ports.wallMs() - LEFT_CALLED_MS
    for (const { address, hasLeft, id, removedWallMs } of agreement.formerMembers)
      if (!isAlive(id) && (!hasLeft || removedWallMs > leftAfterMs)) missing.push(address)
    return [...new Set(missing)].slice(0, CALLED_MAX)
  }
}
