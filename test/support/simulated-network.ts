/*
 * Models the network between simulated hosts: latency, loss and connectivity.
 *
 * All links share a default profile, which can be overridden per direction. One-way cuts and partitions apply on top of
 * that. Each packet gets its own random latency, so packets can be reordered.
 */
import type { SimulatedHost } from './simulated-host.ts'
import type { SimulatedRandom } from './simulated-random.ts'

export interface LinkHabits {
  /** Range of the one-way latency, sampled per packet. */
  readonly latencyMsMin: number
  readonly latencyMsMax: number
  /** Probabilities per datagram, from 0 to 1. On streams, loss only causes delays. */
  readonly lossRate: number
  readonly duplicateRate: number
  /** Probability that one bit of a datagram is flipped. */
  readonly corruptRate: number
  /** Simulates a firewall that allows TCP but blocks UDP. */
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

  /** Updates the default profile, used by all links without an override. */
  setHabits(changes: Partial<LinkHabits>): void {
    this.habits = { ...this.habits, ...changes }
  }

  setLinkHabits(from: SimulatedHost, to: SimulatedHost, changes: Partial<LinkHabits>): void {
    this.habitsOfLinks.set(linkKey(from, to), { ...this.habitsOf(from, to), ...changes })
  }

  /** Removes the link's override. */
  clearLinkHabits(from: SimulatedHost, to: SimulatedHost): void {
    this.habitsOfLinks.delete(linkKey(from, to))
  }

  cut(from: SimulatedHost, to: SimulatedHost): void {
    this.cuts.add(linkKey(from, to))
  }

  mend(from: SimulatedHost, to: SimulatedHost): void {
    this.cuts.delete(linkKey(from, to))
  }

  /** Replaces any existing partition. Unlisted hosts form one additional side. */
  partition(sides: readonly (readonly SimulatedHost[])[]): void {
    this.sides.clear()
    for (const [at, side] of sides.entries()) for (const host of side) this.sides.set(host, at + 1)
  }

  /** Removes all partitions and cuts. Link profiles are unchanged. */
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

  /** Returns how many copies of a datagram will arrive: 0, 1 or 2. */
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

  /** Returns a copy of the bytes, possibly corrupted in transit. */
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

  /** Stream data is retransmitted until it arrives, so loss only adds latency. */
  streamLatencyMs(habits: LinkHabits): number {
    return this.latencyMs(habits) + lateMs(this.lossesCount(habits))
  }

  /** Samples how many times in a row a stream segment will be lost, assuming the link does not change. */
  lossesCount(habits: LinkHabits): number {
    let count = 0
    while (count < RETRANSMITS_COUNT_MAX && this.rng.chance(habits.lossRate)) count++
    return count
  }
}

/** Total delay of a segment after this many consecutive losses. */
export function lateMs(lossesCount: number): number {
  return RETRANSMIT_MS * (2 ** lossesCount - 1)
}

function linkKey(from: SimulatedHost, to: SimulatedHost): number {
  return from.index * 0x100000 + to.index
}
