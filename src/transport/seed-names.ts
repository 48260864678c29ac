/**
 * Resolves the configured seeds to addresses and keeps them up to date.
 *
 *   10.0.0.1:16379       a literal address
 *   cache-1:16379        the name's first address; until it resolves, the (unreachable) name itself
 *   dns://cache:16379    all of the name's addresses, sorted; the port defaults to this node's bus port
 *
 * DNS records change, so names are re-resolved. This happens frequently while the node is alone or a peer is missing,
 * since the peer may return at a new address. Otherwise it continues indefinitely at a low rate, so two nodes that each
 * bootstrapped a mesh find each other once the name lists both. A lookup only ever adds addresses to dial, and a failed
 * lookup never removes a node. A node whose seeds do not resolve yet waits instead of bootstrapping its own mesh.
 *
 * A majority of the seeds may bootstrap a mesh unless an existing member contacts them first (gossip/beacons.ts). While
 * half of the seeds are unreachable, members therefore re-resolve several times within the period that new seeds wait
 * for such contact. A node waiting for its mesh does the same while any seed is unreachable, because DNS records for
 * new pods appear one by one.
 */
import { joinAddress, splitAddress } from '../../gossip/index.ts'
import type { Clock } from '../runtime/scheduling/clock.ts'
import type { Address } from './wires.ts'

export interface SeedPorts extends Pick<Clock, 'monotonicMs' | 'after'> {
  /** Calls back once, asynchronously, with all addresses of a name, or with none and the reason. */
  resolve(name: string, callback: (addresses: readonly string[], why?: string) => void): void
  /** Called when a name starts failing to resolve, and when it recovers. */
  onResolveFailed(name: string, why: string): void
  onResolveRecovered(name: string, addresses: readonly string[]): void
}

export interface SeedTimings {
  /** Initial lookup interval while the node is alone. Doubles after each lookup. */
  readonly aloneMs: number
  /** Lookup interval while a peer is missing; also the maximum interval while alone. */
  readonly intervalMs: number
  /** Lookup interval while no peer is missing. */
  readonly steadyStateMs: number
  /** How long to keep searching for a missing peer. */
  readonly missedMs: number
  readonly pollMs: number
  /** Lookup interval while unreachable seeds could bootstrap a second mesh or keep this node waiting. */
  readonly urgentMs: number
}

const SEED_TIMINGS: SeedTimings = {
  aloneMs: 1000,
  intervalMs: 30_000,
  steadyStateMs: 60_000,
  missedMs: 600_000,
  pollMs: 1000,
  urgentMs: 300,
}

interface Seed {
  readonly usesAllAddresses: boolean
  readonly host: string
  readonly port: number
}

const DNS = 'dns://'

export class SeedNames {
  readonly #seeds: readonly Seed[]
  readonly #ports: SeedPorts
  readonly #timings: SeedTimings
  /** The last known addresses of each name. */
  readonly #found = new Map<string, readonly string[]>()
  readonly #failing = new Set<string>()
  #isResolving = false
  #lookupMs = Number.NEGATIVE_INFINITY
  #waitMs: number
  /** Peak number of live nodes. A lower count means a node is missing. */
  #peakAliveCount = 0
  #missingSinceMs = 0
  #isStopped = false

  constructor(specs: readonly string[], busPort: number, ports: SeedPorts, timings = SEED_TIMINGS) {
    this.#seeds = specs.map((spec) => readSeed(spec, busPort))
    this.#ports = ports
    this.#timings = timings
    this.#waitMs = timings.aloneMs
  }

  /** The current addresses of all seeds, in seed order. */
  get addresses(): Address[] {
    return [...new Set(this.#seeds.flatMap((seed) => this.#addressesOf(seed)))]
  }

  /** The DNS name that one of `addresses` comes from, or undefined if it was given literally. */
  nameOf(address: Address): string | undefined {
    return this.#seeds.find((seed) => !isLiteral(seed.host) && this.#addressesOf(seed).includes(address))
      ?.host
  }

  /** False if the address comes from a name whose last lookup failed. */
  isResolved(address: Address): boolean {
    return !this.#failing.has(this.nameOf(address) ?? '')
  }

  #addressesOf({ host, usesAllAddresses, port }: Seed): Address[] {
    const found = isLiteral(host) ? [host] : (this.#found.get(host) ?? [])
    if (found.length === 0) return [joinAddress(host, port)]
    return (usesAllAddresses ? found.toSorted() : found.slice(0, 1)).map((ip) => joinAddress(ip, port))
  }

  /** Resolves every name and calls `done` when all lookups have finished (synchronously only if there are no names). */
  lookUp(done: () => void): void {
    const names = [...new Set(this.#seeds.map(({ host }) => host))].filter((host) => !isLiteral(host))
    if (names.length === 0) return done()
    this.#isResolving = true
    this.#lookupMs = this.#ports.monotonicMs()
    let waiting = names.length
    for (const name of names) {
      this.#ports.resolve(name, (addresses, why = 'the name has no addresses') => {
        this.#onResolved(name, addresses, why)
        waiting--
        if (waiting > 0) return
        this.#isResolving = false
        done()
      })
    }
  }

  /** Re-resolves periodically and calls `changed` with the full address list whenever it changes. */
  watch(
    aliveCount: () => number,
    changed: (addresses: readonly Address[]) => void,
    isUrgent = () => false,
  ): void {
    if (this.#seeds.every(({ host }) => isLiteral(host))) return
    let known = this.addresses.join()
    const poll = (): void => {
      if (this.#isStopped) return
      const { pollMs, urgentMs } = this.#timings
      if (this.#isDue(aliveCount()) || (isUrgent() && !this.#isResolving)) {
        this.lookUp(() => {
          const { addresses } = this
          if (this.#isStopped || addresses.join() === known) return
          known = addresses.join()
          changed(addresses)
        })
      }
      this.#ports.after(isUrgent() ? urgentMs : pollMs, poll)
    }
    this.#ports.after(this.#timings.pollMs, poll)
  }

  stop(): void {
    this.#isStopped = true
  }

  #isDue(aliveCount: number): boolean {
    const { aloneMs, steadyStateMs, intervalMs, missedMs } = this.#timings
    const nowMs = this.#ports.monotonicMs()
    const isFirstMiss = aliveCount < this.#peakAliveCount && this.#missingSinceMs === 0
    if (aliveCount >= this.#peakAliveCount) {
      this.#peakAliveCount = aliveCount
      this.#missingSinceMs = 0
    } else if (isFirstMiss) this.#missingSinceMs = nowMs
    else if (nowMs - this.#missingSinceMs > missedMs) this.#peakAliveCount = aliveCount
    if (this.#isResolving) return false
    if (isFirstMiss) return true
    if (aliveCount > 1) {
      this.#waitMs = aloneMs
      return nowMs - this.#lookupMs >= (aliveCount < this.#peakAliveCount ? intervalMs : steadyStateMs)
    }
    if (nowMs - this.#lookupMs < this.#waitMs) return false
    this.#waitMs = Math.min(this.#waitMs * 2, intervalMs)
    return true
  }

  #onResolved(name: string, addresses: readonly string[], why: string): void {
    if (addresses.length > 0) {
      this.#found.set(name, addresses)
      if (this.#failing.delete(name)) this.#ports.onResolveRecovered(name, addresses)
    } else if (!this.#failing.has(name)) {
      this.#failing.add(name)
      this.#ports.onResolveFailed(name, why)
    }
  }
}

export function readSeed(spec: string, busPort: number): Seed {
  const usesAllAddresses = spec.startsWith(DNS)
  const rest = usesAllAddresses ? spec.slice(DNS.length) : spec
  if (usesAllAddresses && !/:[0-9]+$/.test(rest)) return { usesAllAddresses, host: rest, port: busPort }
  return { usesAllAddresses, ...splitAddress(rest) }
}

function isLiteral(host: string): boolean {
  return /^[0-9.]+$/.test(host) || host.includes(':')
}
