/*
 * Implements simulated timers, datagrams and streams as queued events.
 *
 * As with real packets in flight, delivery depends on the state at arrival time: whether the link is up, and whether
 * the process is running or paused.
 */
import type { Address } from '../../gossip/ports.ts'
import type { SimulatedEvent, SimulatedHost, SimulatedProcess } from './simulated-host.ts'
import type { SimulatedNetwork } from './simulated-network.ts'
import type { SimulatedQueue } from './simulated-queue.ts'

export interface TrafficLimits {
  /** Sending a larger datagram is a bug and throws. */
  readonly datagramBytesMax: number
  /** Kernel buffer sizes for a paused process. Each datagram is charged a fixed overhead on top of its payload. */
  readonly datagramBufferBytesMax: number
  readonly streamBufferBytesMax: number
  /** The timeout after which the sender of a stream gives up. */
  readonly streamTimeoutMs: number
}

/** Linux's net.core.rmem_default, and 4 MiB of socket buffers for a connection. */
export const TRAFFIC_LIMITS: TrafficLimits = {
  // A gossip packet of 1,400 bytes, and its encryption.
  datagramBytesMax: 1436,
  datagramBufferBytesMax: 212_992,
  streamBufferBytesMax: 4_194_304,
  streamTimeoutMs: 10_000,
}

/** Overhead that Linux charges to the socket buffer for a small datagram. */
const DATAGRAM_OVERHEAD_BYTES = 768

/** The simulation state that events need. */
export interface SimulationContext {
  readonly nowMs: number
  readonly queue: SimulatedQueue<SimulatedEvent>
  readonly network: SimulatedNetwork
  readonly limits: TrafficLimits
}

export function setTimer(
  sim: SimulationContext,
  proc: SimulatedProcess,
  delayMs: number,
  run: () => void,
): void {
  if (proc.isEnded) return
  sim.queue.push(sim.nowMs + Math.max(delayMs || 0, 0), new TimerDue(proc, run))
}

export function sendDatagram(
  sim: SimulationContext,
  sender: SimulatedProcess,
  to: SimulatedHost | undefined,
  bytes: Uint8Array,
): void {
  if (bytes.length > sim.limits.datagramBytesMax)
    throw new Error(`a datagram of ${bytes.length} bytes is too large`)
  if (sender.isEnded) return
  const from = sender.host
  from.counters.datagramsSent++
  from.counters.datagramBytesSent += bytes.length
  if (to === undefined) {
    from.counters.undelivered++
    return
  }
  const profile = sim.network.profileOf(from, to)
  for (let count = sim.network.arrivalsCount(from, to, profile); count > 0; count--) {
    const atMs = sim.nowMs + sim.network.latencyMs(profile)
    sim.queue.push(atMs, new DatagramArrival(sim, from, to, sim.network.transmit(bytes, profile)))
  }
}

export function sendStream(
  sim: SimulationContext,
  sender: SimulatedProcess,
  to: SimulatedHost | undefined,
  toAddress: Address,
  bytes: Uint8Array,
): void {
  if (sender.isEnded) return
  const from = sender.host
  from.counters.streamsSent++
  from.counters.streamBytesSent += bytes.length
  const receiver = to?.proc
  if (to !== undefined && !isConnected(sim, from, to)) {
    failStream(sim, sender, toAddress, sim.limits.streamTimeoutMs)
    return
  }
  const latencyMs = sim.network.streamLatencyMs(sim.network.profileOf(from, to ?? from))
  // No process listens there: the refusal arrives after one round trip.
  if (receiver?.handlers === undefined) {
    failStream(sim, sender, toAddress, latencyMs * 2)
    return
  }
  const atMs = Math.max(sim.nowMs + latencyMs, sender.streamTails.get(receiver) ?? 0)
  sender.streamTails.set(receiver, atMs)
  sim.queue.push(atMs, new StreamArrival(sim, sender, receiver, Buffer.from(bytes), sim.nowMs))
}

/** Resumes a paused process and schedules the events buffered for it. */
export function resume(sim: SimulationContext, proc: SimulatedProcess): void {
  for (const held of proc.resume()) sim.queue.push(sim.nowMs, new Resumed(proc, held))
}

export function crash(sim: SimulationContext, proc: SimulatedProcess): void {
  for (const stream of proc.end()) sim.queue.push(sim.nowMs, stream)
  for (const event of sim.queue) if (event instanceof TimerDue) event.releaseIfEnded()
}

function failStream(sim: SimulationContext, sender: SimulatedProcess, to: Address, delayMs: number): void {
  sim.queue.push(sim.nowMs + delayMs, new StreamFailure(sim, sender, to))
}

/** A stream needs both directions. */
function isConnected(sim: SimulationContext, a: SimulatedHost, b: SimulatedHost): boolean {
  return sim.network.isOpen(a, b) && sim.network.isOpen(b, a)
}

class TimerDue implements SimulatedEvent {
  readonly trace: number
  private readonly proc: SimulatedProcess
  private run: (() => void) | undefined

  constructor(proc: SimulatedProcess, run: () => void) {
    this.trace = proc.host.index
    this.proc = proc
    this.run = run
  }

  fire(): void {
    if (this.proc.isEnded) return
    if (this.proc.isPaused) this.proc.holdTimer(this)
    else this.deliver()
  }

  deliver(): void {
    this.run?.()
  }

  /** The callback of a distant timer would keep all the memory of a crashed node reachable. */
  releaseIfEnded(): void {
    if (this.proc.isEnded) this.run = undefined
  }
}

class DatagramArrival implements SimulatedEvent {
  readonly trace: number
  private readonly sim: SimulationContext
  private readonly from: SimulatedHost
  private readonly to: SimulatedHost
  private readonly bytes: Uint8Array

  constructor(sim: SimulationContext, from: SimulatedHost, to: SimulatedHost, bytes: Uint8Array) {
    this.trace = (1 << 30) ^ (bytes.length << 16) ^ (from.index << 8) ^ to.index
    this.sim = sim
    this.from = from
    this.to = to
    this.bytes = bytes
  }

  fire(): void {
    const { sim, to } = this
    if (!sim.network.isOpen(this.from, to)) {
      sim.network.counters.blocked++
      return
    }
    const proc = to.proc
    if (proc?.handlers === undefined) {
      to.counters.undelivered++
    } else if (proc.isPaused) {
      const chargedBytes = this.bytes.length + DATAGRAM_OVERHEAD_BYTES
      if (!proc.holdDatagram(this, chargedBytes, sim.limits.datagramBufferBytesMax)) to.counters.overflowed++
    } else this.deliver()
  }

  deliver(): void {
    const { to, bytes } = this
    to.counters.datagramsReceived++
    to.counters.datagramBytesReceived += bytes.length
    to.proc!.handlers!.onDatagram(this.from.address, bytes)
  }
}

class StreamArrival implements SimulatedEvent {
  readonly trace: number
  private readonly sim: SimulationContext
  private readonly sender: SimulatedProcess
  private readonly receiver: SimulatedProcess
  private readonly bytes: Uint8Array
  private readonly sentMs: number

  constructor(
    sim: SimulationContext,
    sender: SimulatedProcess,
    receiver: SimulatedProcess,
    bytes: Uint8Array,
    sentMs: number,
  ) {
    this.trace = (2 << 30) ^ (bytes.length << 16) ^ (sender.host.index << 8) ^ receiver.host.index
    this.sim = sim
    this.sender = sender
    this.receiver = receiver
    this.bytes = bytes
    this.sentMs = sentMs
  }

  fire(): void {
    const { sim, sender, receiver } = this
    const to = receiver.host
    if (sender.streamTails.get(receiver) === sim.nowMs) sender.streamTails.delete(receiver)
    const isOpen = isConnected(sim, sender.host, to)
    if (isOpen && receiver.isEnded) {
      failStream(sim, sender, to.address, sim.network.latencyMs(sim.network.profileOf(to, sender.host)))
      return
    }
    if (isOpen && !receiver.isPaused) {
      this.deliver()
      return
    }
    if (isOpen && receiver.holdStream(this, this.bytes.length, sim.limits.streamBufferBytesMax)) return
    const timeoutAtMs = Math.max(sim.nowMs, this.sentMs + sim.limits.streamTimeoutMs)
    failStream(sim, sender, to.address, timeoutAtMs - sim.nowMs)
  }

  deliver(): void {
    const counters = this.receiver.host.counters
    counters.streamsReceived++
    counters.streamBytesReceived += this.bytes.length
    this.receiver.handlers!.onStream(this.sender.host.address, this.bytes)
  }
}

class StreamFailure implements SimulatedEvent {
  readonly trace: number
  private readonly sim: SimulationContext
  private readonly sender: SimulatedProcess
  private readonly to: Address

  constructor(sim: SimulationContext, sender: SimulatedProcess, to: Address) {
    this.trace = (3 << 30) ^ sender.host.index
    this.sim = sim
    this.sender = sender
    this.to = to
  }

  fire(): void {
    if (this.sender.isEnded) return
    if (this.sender.isPaused) this.sender.holdStream(this, 0, this.sim.limits.streamBufferBytesMax)
    else this.deliver()
  }

  deliver(): void {
    this.sender.host.counters.streamsFailed++
    this.sender.handlers?.onStreamFailed(this.to)
  }
}

/** Delivers a held event later. If the process was paused again or has ended, it is treated as if it arrived now. */
class Resumed implements SimulatedEvent {
  readonly trace: number
  private readonly proc: SimulatedProcess
  private readonly held: SimulatedEvent

  constructor(proc: SimulatedProcess, held: SimulatedEvent) {
    this.trace = held.trace
    this.proc = proc
    this.held = held
  }

  fire(): void {
    if (this.proc.isEnded || this.proc.isPaused) this.held.fire()
    else this.held.deliver()
  }

  deliver(): void {
    this.held.deliver()
  }
}
