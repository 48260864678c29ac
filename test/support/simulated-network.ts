/*
 * Models the network between simulated hosts: latency, loss and connectivity.
 *
 * All links share a default profile, which can be overridden per direction. One-way cuts and partitions apply on top of
 * that. Each packet gets its own random latency, so packets can be reordered.
 */
import type { SimulatedHost } from './simulated-host.ts'
import type { SimulatedRandom } from './simulated-random.ts'

export interface LinkProfile {
  /** Range of the one-way latency, sampled per packet. */
  readonly latencyMsMin: number
  readonly latencyMsMax: number
  /** The bandwidth of each stream. Unlimited by default. */
  readonly bytesPerMs?: number
  /** Probabilities per datagram, from 0 to 1. On streams, loss only causes delays. */
  readonly lossRate: number
  readonly duplicateRate: number
  /** Probability that one bit of a datagram is flipped. */
  readonly corruptRate: number
  /** Simulates a firewall that allows TCP but blocks UDP. */
  readonly areDatagramsBlocked: boolean
}

export const LAN_PROFILE: LinkProfile = {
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
  private profile: LinkProfile
  private readonly linkProfiles = new Map<number, LinkProfile>()
  private readonly cuts = new Set<number>()
  private readonly sides = new Map<SimulatedHost, number>()

  constructor(rng: SimulatedRandom, profile: Partial<LinkProfile>) {
    this.rng = rng
    this.profile = { ...LAN_PROFILE, ...profile }
  }

  /** Updates the default profile, used by all links without an override. */
  setProfile(changes: Partial<LinkProfile>): void {
    this.profile = { ...this.profile, ...changes }
  }

  setLinkProfile(from: SimulatedHost, to: SimulatedHost, changes: Partial<LinkProfile>): void {
    this.linkProfiles.set(linkKey(from, to), { ...this.profileOf(from, to), ...changes })
  }

  /** Removes the link's override. */
  clearLinkProfile(from: SimulatedHost, to: SimulatedHost): void {
    this.linkProfiles.delete(linkKey(from, to))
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

  profileOf(from: SimulatedHost, to: SimulatedHost): LinkProfile {
    if (this.linkProfiles.size === 0) return this.profile
    return this.linkProfiles.get(linkKey(from, to)) ?? this.profile
  }

  latencyMs(profile: LinkProfile): number {
    return this.rng.between(profile.latencyMsMin, profile.latencyMsMax)
  }

  /** Returns how many copies of a datagram will arrive: 0, 1 or 2. */
  arrivalsCount(from: SimulatedHost, to: SimulatedHost, profile: LinkProfile): number {
    if (profile.areDatagramsBlocked || !this.isOpen(from, to)) {
      this.counters.blocked++
      return 0
    }
    if (this.rng.chance(profile.lossRate)) {
      this.counters.lost++
      return 0
    }
    if (!this.rng.chance(profile.duplicateRate)) return 1
    this.counters.duplicated++
    return 2
  }

  /** Returns a copy of the bytes, possibly corrupted in transit. */
  transmit(bytes: Uint8Array, profile: LinkProfile): Uint8Array {
    const copy = Buffer.allocUnsafe(bytes.length)
    copy.set(bytes)
    if (copy.length > 0 && this.rng.chance(profile.corruptRate)) {
      const at = this.rng.below(copy.length)
      copy[at] = copy[at]! ^ (1 << this.rng.below(8))
      this.counters.corrupted++
    }
    return copy
  }

  /** Stream data is retransmitted until it arrives, so loss only adds latency. */
  streamLatencyMs(profile: LinkProfile): number {
    return this.latencyMs(profile) + retransmitDelayMs(this.lossesCount(profile))
  }

  /** Samples how many times in a row a stream segment will be lost, assuming the link does not change. */
  lossesCount(profile: LinkProfile): number {
    let count = 0
    while (count < RETRANSMITS_COUNT_MAX && this.rng.chance(profile.lossRate)) count++
    return count
  }
}

/** Total delay of a segment after this many consecutive losses. */
export function retransmitDelayMs(lossesCount: number): number {
  return RETRANSMIT_MS * (2 ** lossesCount - 1)
}

function linkKey(from: SimulatedHost, to: SimulatedHost): number {
  return from.index * 0x100000 + to.index
}
