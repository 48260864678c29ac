/*
 * Simulated network: decides how long a packet between two hosts takes, whether it arrives, and which hosts are cut
 * off.
 *
 * All links share one set of properties, single directions can have their own, and on top of them there are cuts (one
 * direction) and partitions (isolated sides). Every packet draws its own latency, so packets can overtake each other.
 */
import type { SimulatedHost } from './simulated-host.ts'
import type { SimulatedRandom } from './simulated-random.ts'

export interface LinkHabits {
  /** Latency of one direction; each packet draws its own between these two. */
  readonly latencyMsMin: number
  readonly latencyMsMax: number
  /** Shares of all datagrams, 0 to 1. For streams loss only causes delays. */
  readonly lossRate: number
  readonly duplicateRate: number
  /** One bit of the datagram arrives wrong. */
  readonly corruptRate: number
  /** A firewall that allows only streams. */
  readonly areDatagramsBlocked: boolean
}

export const LAN_HABITS: LinkHabits = {
  latencyMsMin: 0.2,
  latencyMsMax: 2,
  lossRate: 0,
  duplicateRate: 0,
  corruptRate: 0,
  areDatagramsBlocked: false,
}

/** TCP's first retransmission timeout on a short link; it doubles with each loss in a row. */
const RETRANSMIT_MS = 200
const RETRANSMITS_COUNT_MAX = 6

export class SimulatedNetwork {
  readonly counters = { lost: 0, duplicated: 0, corrupted: 0, blocked: 0 }
  private readonly rng: SimulatedRandom
  private habits: LinkHabits
  private readonly habitsOfLinks = new Map<number, LinkHabits>()
  private readonly cuts = new Set<number>()
  private readonly sides = new Map<SimulatedHost, number>()

  constructor(rng: SimulatedRandom, habits: Partial<LinkHabits>) {
    this.rng = rng
    this.habits = { ...LAN_HABITS, ...habits }
  }

  /** The properties of all links without their own. */
  setHabits(changes: Partial<LinkHabits>): void {
    this.habits = { ...this.habits, ...changes }
  }

  setLinkHabits(from: SimulatedHost, to: SimulatedHost, changes: Partial<LinkHabits>): void {
    this.habitsOfLinks.set(linkKey(from, to), { ...this.habitsOf(from, to), ...changes })
  }

  /** Removes the own properties of the link. */
  clearLinkHabits(from: SimulatedHost, to: SimulatedHost): void {
    this.habitsOfLinks.delete(linkKey(from, to))
  }

  cut(from: SimulatedHost, to: SimulatedHost): void {
    this.cuts.add(linkKey(from, to))
  }

  mend(from: SimulatedHost, to: SimulatedHost): void {
    this.cuts.delete(linkKey(from, to))
  }

  /** Replaces the former partition. Hosts in none of the sides are one more side together. */
  partition(sides: readonly (readonly SimulatedHost[])[]): void {
    this.sides.clear()
    for (const [at, side] of sides.entries()) for (const host of side) this.sides.set(host, at + 1)
  }

  /** Ends all partitions and cuts; properties of links stay. */
  heal(): void {
    this.sides.clear()
    this.cuts.clear()
  }

  isOpen(from: SimulatedHost, to: SimulatedHost): boolean {
    if (this.sides.size > 0 && (this.sides.get(from) ?? 0) !== (this.sides.get(to) ?? 0)) return false
    return this.cuts.size === 0 || !this.cuts.has(linkKey(from, to))
  }

  habitsOf(from: SimulatedHost, to: SimulatedHost): LinkHabits {
    if (this.habitsOfLinks.size === 0) return this.habits
    return this.habitsOfLinks.get(linkKey(from, to)) ?? this.habits
  }

  latencyMs(habits: LinkHabits): number {
    return this.rng.between(habits.latencyMsMin, habits.latencyMsMax)
  }

  /** How often a datagram will arrive: 0, 1 or 2 times. */
  arrivalsCount(from: SimulatedHost, to: SimulatedHost, habits: LinkHabits): number {
    if (habits.areDatagramsBlocked || !this.isOpen(from, to)) {
      this.counters.blocked++
      return 0
    }
    if (this.rng.chance(habits.lossRate)) {
      this.counters.lost++
      return 0
    }
    if (!this.rng.chance(habits.duplicateRate)) return 1
    this.counters.duplicated++
    return 2
  }

  /** A copy of the bytes as they will arrive. */
  carry(bytes: Uint8Array, habits: LinkHabits): Uint8Array {
    const copy = Buffer.allocUnsafe(bytes.length)
    copy.set(bytes)
    if (copy.length > 0 && this.rng.chance(habits.corruptRate)) {
      const at = this.rng.below(copy.length)
      copy[at] = copy[at]! ^ (1 << this.rng.below(8))
      this.counters.corrupted++
    }
    return copy
  }

  /** A stream's bytes are sent again until they arrive, so loss only makes them late. */
  streamLatencyMs(habits: LinkHabits): number {
    return this.latencyMs(habits) + lateMs(this.lossesCount(habits))
  }

  /** How often in a row a part of a stream is lost if the link does not change. */
  lossesCount(habits: LinkHabits): number {
    let count = 0
    while (count < RETRANSMITS_COUNT_MAX && this.rng.chance(habits.lossRate)) count++
    return count
  }
}

/** The delay of a part of a stream that was lost this often in a row. */
export function lateMs(lossesCount: number): number {
  return RETRANSMIT_MS * (2 ** lossesCount - 1)
}

function linkKey(from: SimulatedHost, to: SimulatedHost): number {
  return from.index * 0x100000 + to.index
}
