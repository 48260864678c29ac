/**
 * Calls [Machine]: a member keeps calling the addresses at which a node is missing: silent seeds, members that do not answer,
 * and former members.
 *
 * A node that restarts without seeds knows no mesh, and founds one after `loneMs`. Calls come so often that it hears of its
 * mesh before that. A call is a small datagram; now and then it also goes by stream, which opens a link. Calls are also how
 * two meshes notice each other. While there is nobody to call, no timer runs.
 *
 * A machine that loses power may be back before anybody has missed it. So a member without seeds is called all the time. It gets
 * only the second half of a call, the reply, which a member ignores. A stream would not help: TCP sends ever more rarely to a
 * machine that is off.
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
  /** Undefined: this node runs no more. */
  life(): Life | undefined
  silentSeeds(): readonly Address[]
  seedless(): readonly Address[]
}

export const CALLED_MAX = 16
/** In a larger mesh each member makes only a share of the calls. */
const CALLERS_MAX = 8
const STREAM_EVERY_MS = 2000
/** A node that has left in good order mostly restarts at once, or never. */
const LEFT_CALLED_MS = 3_600_000

export class Calls {
  /** Datagrams do not arrive in this network, so each call goes by stream. */
  areStreamsNeeded = false
  readonly #ports: CallPorts
  readonly #timings: MembershipTimings
  /** Addresses that are called for a while, with the end of that time. */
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

  /** A node may be missing now. */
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
      // Without broadcasts: each is sent only a few times, and nobody may listen there.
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
    // A node in no mesh asks its seeds by itself (seeking.ts).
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
