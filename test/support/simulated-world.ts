/*
 * Simulated world: virtual time, seeded random numbers, hosts that crash, freeze and restart, and a network between
 * them.
 *
 * Hosts get their GossipPorts from here, so the code that runs over real UDP runs here unchanged, thousands of hosts
 * in one thread. One seed gives one run: `traceHash` is equal if all events were equal. Times are virtual
 * milliseconds since the start of the world.
 *
 *   const world = new SimulatedWorld({ seed })
 *   const node = new Node(world.portsFor('10.0.0.1:7946'))
 *   world.attach('10.0.0.1:7946', node)
 *   world.runFor(60_000)
 */
import type { Address, GossipPorts } from '../../gossip/ports.ts'
import {
  type ClockSkew,
  type Happening,
  type SimulatedHandlers,
  SimulatedHost,
  SimulatedLife,
} from './simulated-host.ts'
import { type LinkHabits, SimulatedNetwork } from './simulated-network.ts'
import { SimulatedQueue } from './simulated-queue.ts'
import { SimulatedRandom } from './simulated-random.ts'
import {
  crash,
  resume,
  type Stage,
  sendDatagram,
  sendStream,
  setTimer,
  TRAFFIC_LIMITS,
  type TrafficLimits,
} from './simulated-traffic.ts'

export type { ClockSkew, SimulatedHandlers } from './simulated-host.ts'
export type { LinkHabits } from './simulated-network.ts'

export interface WorldOptions {
  readonly seed: number
  /** Defaults are those of a quiet local network. */
  readonly links?: Partial<LinkHabits>
  readonly limits?: Partial<TrafficLimits>
  readonly wallStartMs?: number
  /** The monotonic clock of each process, and with it its timers, runs too fast or too slow by this share. */
  readonly clockRateSpread?: number | undefined
}

const WALL_START_MS = 1_750_000_000_000
/** This many events at one instant mean an endless loop without progress of time. */
const HAPPENINGS_AT_ONCE_MAX = 5_000_000
/** Salts of the world's own random streams; those of hosts start at 0. */
const NETWORK_SALT = -1
const SCRIPT_SALT = -2
const TRACE_PRIME = 0x01000193

export class SimulatedWorld implements Stage {
  readonly seed: number
  readonly queue = new SimulatedQueue<Happening>()
  readonly network: SimulatedNetwork
  readonly limits: TrafficLimits
  /** Random numbers for the script of the run, separate from those of network and hosts. */
  readonly rng: SimulatedRandom
  nowMs = 0
  happeningsCount = 0
  /** Called after every event. */
  afterStep: (() => void) | undefined
  private readonly wallStartMs: number
  private readonly clockRateSpread: number
  private readonly hosts = new Map<Address, SimulatedHost>()
  /** The process that owns the timers of the script: it never ends. */
  private readonly script: SimulatedLife
  private atOnceCount = 0
  private trace = 0x811c9dc5
  private readonly traceTime = new Float64Array(1)
  private readonly traceWords = new Uint32Array(this.traceTime.buffer)

  constructor(options: WorldOptions) {
    this.seed = options.seed
    this.network = new SimulatedNetwork(new SimulatedRandom(options.seed, NETWORK_SALT), options.links ?? {})
    this.limits = { ...TRAFFIC_LIMITS, ...options.limits }
    this.wallStartMs = options.wallStartMs ?? WALL_START_MS
    this.clockRateSpread = options.clockRateSpread ?? 0
    this.rng = new SimulatedRandom(options.seed, SCRIPT_SALT)
    this.script = new SimulatedLife(new SimulatedHost('script', SCRIPT_SALT), this.rng)
  }

  /** Depends on the type, place, time and size of all events; unsigned 32 bits. */
  get traceHash(): number {
    return this.trace >>> 0
  }

  /**
   * The ports of the process at this address, which starts with this call if there is none. After the end of the
   * process they do nothing: nothing is sent, and no timer runs.
   */
  portsFor(address: Address, options: { readonly skew?: ClockSkew } = {}): GossipPorts {
    const host = this.hostOf(address)
    if (options.skew !== undefined) host.setSkew(this.nowMs, options.skew)
    const life = this.lifeOf(host)
    const rate = 1 + (life.monotonicZeroMs % 2 === 0 ? 1 : -1) * this.clockRateSpread
    return {
      monotonicMs: () => (this.nowMs - life.suspendedMs) * rate + life.monotonicZeroMs,
      wallMs: () => Math.floor(this.wallStartMs + this.nowMs + host.skewMs(this.nowMs)),
      after: (delayMs, run) => setTimer(this, life, delayMs / rate, run),
      random: () => life.rng.random(),
      randomBytes: (count) => life.rng.randomBytes(count),
      sendDatagram: (to, bytes) => sendDatagram(this, life, this.hosts.get(to), bytes),
      sendStream: (to, bytes) => sendStream(this, life, this.hosts.get(to), to, bytes),
    }
  }

  /** From now on these handlers get everything that arrives at the address. */
  attach(address: Address, handlers: SimulatedHandlers): void {
    this.lifeOf(this.hostOf(address)).handlers = handlers
  }

  /** kill -9: the timers of the process never run; a later portsFor starts another process. */
  crash(address: Address): void {
    const host = this.known(address)
    if (host.life !== undefined) crash(this, host.life)
    host.life = undefined
  }

  /** Ends the process, if there is one, and starts the next one with what `begin` creates from its ports. */
  restart(address: Address, begin: (ports: GossipPorts) => SimulatedHandlers): void {
    if (this.isUp(address)) this.crash(address)
    this.attach(address, begin(this.portsFor(address)))
  }

  isUp(address: Address): boolean {
    return this.hosts.get(address)?.life !== undefined
  }

  hostAt(address: Address): SimulatedHost | undefined {
    return this.hosts.get(address)
  }

  /** The process at this address, which starts with this call if there is none. */
  lifeAt(address: Address): SimulatedLife {
    return this.lifeOf(this.hostOf(address))
  }

  /** SIGSTOP: arrivals and timers wait, as far as the buffers allow. */
  pause(address: Address): void {
    const life = this.known(address).life
    if (life !== undefined) life.isPaused = true
  }

  /** SIGCONT: first the timers that came due, then what arrived, in order. */
  resume(address: Address): void {
    const life = this.known(address).life
    if (life?.isPaused) resume(this, life)
  }

  isPaused(address: Address): boolean {
    return this.hosts.get(address)?.life?.isPaused === true
  }

  /** The wall clock of the address jumps. */
  stepWallClock(address: Address, byMs: number): void {
    const host = this.known(address)
    host.setSkew(this.nowMs, { offsetMs: host.skewMs(this.nowMs) + byMs })
  }

  setSkew(address: Address, skew: ClockSkew): void {
    this.known(address).setSkew(this.nowMs, skew)
  }

  /** The properties of all links without their own. */
  setLinks(changes: Partial<LinkHabits>): void {
    this.network.setHabits(changes)
  }

  /** The properties of one direction. */
  setLink(from: Address, to: Address, changes: Partial<LinkHabits>): void {
    this.network.setLinkHabits(this.hostOf(from), this.hostOf(to), changes)
  }

  /** Removes the own properties of the direction. */
  clearLink(from: Address, to: Address): void {
    this.network.clearLinkHabits(this.hostOf(from), this.hostOf(to))
  }

  /** Cuts one direction; data in flight is lost too. */
  cut(from: Address, to: Address): void {
    this.network.cut(this.hostOf(from), this.hostOf(to))
  }

  mend(from: Address, to: Address): void {
    this.network.mend(this.hostOf(from), this.hostOf(to))
  }

  /**
   * Isolates the sides from each other; addresses in none of them form one more side. Replaces the former partition.
   */
  partition(...sides: readonly (readonly Address[])[]): void {
    this.network.partition(sides.map((side) => side.map((address) => this.hostOf(address))))
  }

  /** Ends partition and cuts. */
  heal(): void {
    this.network.heal()
  }

  counters(address: Address): SimulatedHost['counters'] {
    return this.known(address).counters
  }

  /** Schedules a step of the script. */
  at(timeMs: number, run: () => void): void {
    setTimer(this, this.script, timeMs - this.nowMs, run)
  }

  /** Runs the next event, and advances the time to it. False if no event is left. */
  step(): boolean {
    const timeMs = this.queue.nextMs
    if (timeMs === Number.POSITIVE_INFINITY) return false
    if (timeMs > this.nowMs) {
      this.nowMs = timeMs
      this.atOnceCount = 0
    } else if (++this.atOnceCount > HAPPENINGS_AT_ONCE_MAX) {
      throw new Error(`time stands still at ${this.nowMs} ms`)
    }
    const happening = this.queue.pop()
    this.happeningsCount++
    this.remember(timeMs, happening.trace)
    happening.fire()
    this.afterStep?.()
    return true
  }

  /** Runs all events until this time, which is the present time afterwards. */
  run(untilMs: number): void {
    while (this.queue.nextMs <= untilMs) this.step()
    if (untilMs > this.nowMs) {
      this.nowMs = untilMs
      this.atOnceCount = 0
    }
  }

  runFor(durationMs: number): void {
    this.run(this.nowMs + durationMs)
  }

  /**
   * Runs until the condition is true, for at most `limitMs` of virtual time; returns whether it is. It is checked
   * every `everyMs`, because a check after each event would cost more than the events.
   */
  runUntil(predicate: () => boolean, limitMs: number, everyMs = 10): boolean {
    const endMs = this.nowMs + limitMs
    while (!predicate()) {
      if (this.nowMs >= endMs) return false
      this.run(Math.min(this.nowMs + everyMs, endMs))
    }
    return true
  }

  private remember(timeMs: number, word: number): void {
    this.traceTime[0] = timeMs
    let trace = Math.imul(this.trace ^ word, TRACE_PRIME)
    trace = Math.imul(trace ^ this.traceWords[0]!, TRACE_PRIME)
    trace = Math.imul(trace ^ this.traceWords[1]!, TRACE_PRIME)
    this.trace = trace ^ (trace >>> 15)
  }

  private hostOf(address: Address): SimulatedHost {
    let host = this.hosts.get(address)
    if (host === undefined) {
      host = new SimulatedHost(address, this.hosts.size)
      this.hosts.set(address, host)
    }
    return host
  }

  private known(address: Address): SimulatedHost {
    const host = this.hosts.get(address)
    if (host === undefined) throw new Error(`there is no host ${address}`)
    return host
  }

  private lifeOf(host: SimulatedHost): SimulatedLife {
    if (host.life === undefined) {
      host.livesCount++
      host.life = new SimulatedLife(host, new SimulatedRandom(this.seed, host.index, host.livesCount))
    }
    return host.life
  }
}
