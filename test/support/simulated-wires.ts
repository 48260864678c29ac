/*
 * Simulates TCP connections between hosts. Data arrives in order, loss shows up as delay, and a broken connection stays
 * half-open until one side notices.
 *
 * Each direction is a queue of segments. The head of the queue is retransmitted with exponential backoff while the link
 * is down. Data for a frozen process is buffered in its kernel. When a process is killed, its kernel resets its
 * connections; a powered-off machine stays silent until it is back.
 */
import type {
  AcceptWire,
  Address,
  Wire,
  WireCloseReason,
  WireEvents,
  Wires,
} from '../../src/transport/wires.ts'
import type { SimulatedEvent, SimulatedHost, SimulatedProcess } from './simulated-host.ts'
import { type LinkProfile, retransmitDelayMs } from './simulated-network.ts'
import { type SimulationContext, setTimer } from './simulated-traffic.ts'

/** The delay before the first retransmission; it doubles each time. */
const RETRY_MS = 200
const RETRY_MS_MAX = 2000
/** Above this many bytes in flight in one direction the writer has to wait. */
const WINDOW_BYTES = 1024 * 1024
const SYN_BYTES = 64

export interface WireContext extends SimulationContext {
  hostAt(address: Address): SimulatedHost | undefined
}

/** A listening process and its accept handler. */
interface Listener {
  readonly proc: SimulatedProcess
  readonly accept: AcceptWire
}

export class SimulatedWires {
  readonly sim: WireContext
  readonly #listeners = new Map<string, Listener>()
  readonly #ends = new Map<SimulatedProcess, Set<Endpoint>>()
  readonly #poweredOff = new Set<SimulatedHost>()
  readonly #rejected = new Set<string>()

  constructor(sim: WireContext) {
    this.sim = sim
  }

  /** `portName` distinguishes a host's peer port from its client port. */
  listen(proc: SimulatedProcess, portName: string, accept: AcceptWire): void {
    this.#listeners.set(`${proc.host.address} ${portName}`, { proc, accept })
  }

  /** Returns the dialer for a process. With `isPrivate`, its connections are immune to packet loss and partitions. */
  wiresOf(proc: SimulatedProcess, portName: string, isPrivate = false): Wires {
    return {
      dial: (address, events) => {
        const end = new Endpoint(this, proc, address, isPrivate)
        end.events = events
        this.track(end)
        const host = this.sim.hostAt(address)
        if (host !== undefined) end.send(host, new SynSegment(this, end, host, portName))
        return end
      },
    }
  }

  /** Called before the process ends. A machine without power is silent; a running kernel resets the connections. */
  onCrash(proc: SimulatedProcess, isPowerLost: boolean): void {
    if (isPowerLost) this.#poweredOff.add(proc.host)
    for (const end of this.#ends.get(proc) ?? []) {
      end.isEnded = true
      // The other end may stay half-open forever, and must not keep the crashed node reachable.
      end.events = undefined
      end.isSilent = isPowerLost
      if (!isPowerLost) end.sendClose('reset')
    }
    this.#ends.delete(proc)
  }

  /** Called before a kill. A kernel that resets a connection does not send what is still in its buffer. */
  dropUnsent(proc: SimulatedProcess): void {
    for (const end of this.#ends.get(proc) ?? []) end.dropUnsent()
  }

  /** Simulates a NAT dropping the mappings of this process's peer connections. Neither end is notified. */
  dropMappings(proc: SimulatedProcess): void {
    for (const end of this.#ends.get(proc) ?? []) {
      if (end.isPrivate || end.other === undefined) continue
      end.isSilent = true
      end.other.isSilent = true
    }
  }

  /** Simulates a firewall resetting the connections between two hosts. `to` is notified only if `isMutual`. */
  resetConnections(from: Address, to: Address, isMutual: boolean): void {
    const proc = this.sim.hostAt(from)?.proc
    for (const end of (proc && this.#ends.get(proc)) ?? []) {
      const { other } = end
      if (end.isPrivate || other?.proc.host.address !== to) continue
      // What the first host has sent is still delivered, unless the second one drops the connection too.
      other.isSilent = true
      for (const notified of isMutual ? [end, other] : [end])
        setTimer(this.sim, notified.proc, 0, () => notified.end('reset'))
    }
  }

  /** While a firewall rejects TCP between two hosts, their dials are refused. Datagrams and open connections still pass. */
  setRejecting(address: Address, other: Address, isRejecting: boolean): void {
    for (const pair of [`${address} ${other}`, `${other} ${address}`]) {
      if (isRejecting) this.#rejected.add(pair)
      else this.#rejected.delete(pair)
    }
  }

  isRejecting(from: Address, to: Address): boolean {
    return this.#rejected.has(`${from} ${to}`)
  }

  onPowerBack(host: SimulatedHost): void {
    this.#poweredOff.delete(host)
  }

  isPoweredOff(host: SimulatedHost): boolean {
    return this.#poweredOff.has(host)
  }

  listenerAt(host: SimulatedHost, portName: string): Listener | undefined {
    const listener = this.#listeners.get(`${host.address} ${portName}`)
    return listener?.proc === host.proc ? listener : undefined
  }

  track(end: Endpoint): void {
    let ends = this.#ends.get(end.proc)
    if (ends === undefined) {
      ends = new Set()
      this.#ends.set(end.proc, ends)
    }
    ends.add(end)
  }

  untrack(end: Endpoint): void {
    this.#ends.get(end.proc)?.delete(end)
  }
}

/** Closes the connection with a TCP reset, which discards the bytes that have not reached the other end. */
export function resetWire(wire: Wire): void {
  if (wire instanceof Endpoint) wire.dropUnsent()
  wire.close()
}

/** One end of a connection. */
class Endpoint implements Wire {
  readonly wires: SimulatedWires
  readonly proc: SimulatedProcess
  readonly remote: Address
  readonly isPrivate: boolean
  events: WireEvents | undefined
  other: Endpoint | undefined
  isEnded = false
  isSilent = false
  #isClosing = false
  #isFull = false
  #isPaused = false
  #inFlightBytes = 0
  /** When the last byte written so far will have left this host. */
  #transmittedMs = 0
  readonly #sendQueue: Segment[] = []
  #tries = 0
  readonly #held: (() => void)[] = []

  constructor(wires: SimulatedWires, proc: SimulatedProcess, remote: Address, isPrivate: boolean) {
    this.wires = wires
    this.proc = proc
    this.remote = remote
    this.isPrivate = isPrivate
  }

  write(bytes: Buffer): boolean {
    if (this.isEnded || this.#isClosing || this.other === undefined) return true
    this.#inFlightBytes += bytes.length
    const { host } = this.other.proc
    const { network, nowMs } = this.wires.sim
    const { bytesPerMs = 0, latencyMsMax } = network.profileOf(this.proc.host, host)
    if (bytesPerMs > 0) this.#transmittedMs = Math.max(nowMs, this.#transmittedMs) + bytes.length / bytesPerMs
    this.send(host, new DataSegment(this.other, this, Buffer.from(bytes)))
    // As in Linux, the send buffer grows to twice the bandwidth-delay product.
    this.#isFull = this.#inFlightBytes > Math.max(WINDOW_BYTES, 4 * latencyMsMax * bytesPerMs)
    return !this.#isFull
  }

  close(): void {
    if (this.isEnded || this.#isClosing) return
    this.#isClosing = true
    this.sendClose('closed')
    setTimer(this.wires.sim, this.proc, 0, () => this.end('closed'))
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    setTimer(this.wires.sim, this.proc, 0, () => {
      while (!this.#isPaused && this.#held.length > 0) this.#held.shift()!()
    })
  }

  dropUnsent(): void {
    for (const segment of this.#sendQueue) if (segment instanceof DataSegment) segment.arrive = () => true
  }

  sendClose(reason: WireCloseReason): void {
    if (this.other !== undefined) this.send(this.other.proc.host, new CloseSegment(this.other, reason))
  }

  /** Queues a segment behind all previously sent data. */
  send(to: SimulatedHost, segment: Segment): void {
    const { sim } = this.wires
    const { network } = sim
    const profile = network.profileOf(this.proc.host, to)
    segment.firstMs = Math.max(sim.nowMs, this.#transmittedMs) + network.latencyMs(profile)
    if (!this.isPrivate) segment.lossesCount = network.lossesCount(profile)
    this.#sendQueue.push(segment)
    if (this.#sendQueue.length === 1) this.#transmitNext(to)
  }

  /** Runs an incoming event, or buffers it while reading is paused. The process must be running. */
  receive(run: () => void): void {
    if (this.#isPaused || this.#held.length > 0) this.#held.push(run)
    else run()
  }

  onArrived(bytes: Buffer): void {
    if (!this.isEnded && !this.#isClosing) this.events!.onBytes(bytes)
  }

  /** Called when the remote kernel has accepted the data. */
  onAcked(bytes: number): void {
    this.#inFlightBytes -= bytes
    if (!this.#isFull || this.#inFlightBytes > 0) return
    this.#isFull = false
    setTimer(this.wires.sim, this.proc, 0, () => {
      if (!this.isEnded && !this.#isClosing) this.events!.onDrain()
    })
  }

  end(reason: WireCloseReason): void {
    if (this.isEnded) return
    this.isEnded = true
    this.wires.untrack(this)
    this.events?.onClosed(reason)
  }

  #transmitNext(to: SimulatedHost): void {
    const { sim } = this.wires
    const atMs = Math.max(sim.nowMs, this.#sendQueue[0]!.dueMs)
    sim.queue.push(atMs, new DeliveryAttempt(this.proc.host.index, () => this.#arrive(to)))
  }

  #arrive(to: SimulatedHost): void {
    if (this.isSilent) return
    const { sim } = this.wires
    const { network, nowMs } = sim
    // Once the link stops losing packets, the next retransmission succeeds, however many losses were sampled.
    if (this.#sendQueue[0]!.isLostUntil(nowMs, network.profileOf(this.proc.host, to)))
      return this.#transmitNext(to)
    const isOpen = this.isPrivate || network.isOpen(this.proc.host, to)
    if (!isOpen || this.wires.isPoweredOff(to) || !this.#sendQueue[0]!.arrive(sim.nowMs)) {
      const retryMs = Math.min(RETRY_MS_MAX, RETRY_MS * 2 ** Math.min(this.#tries++, 8))
      sim.queue.push(sim.nowMs + retryMs, new DeliveryAttempt(this.proc.host.index, () => this.#arrive(to)))
      return
    }
    this.#tries = 0
    this.#sendQueue.shift()
    if (this.#sendQueue.length > 0) this.#transmitNext(to)
  }
}

/** One delivery attempt for a segment. It belongs to no process, so crashes and pauses do not affect it. */
class DeliveryAttempt implements SimulatedEvent {
  readonly trace: number
  readonly #run: () => void

  constructor(index: number, run: () => void) {
    this.trace = (4 << 28) ^ index
    this.#run = run
  }

  fire(): void {
    this.#run()
  }

  deliver(): void {
    this.#run()
  }
}

/**
 * A unit of data sent to an endpoint. If the receiving process is frozen, it is buffered as one of that process's
 * events.
 */
abstract class Segment implements SimulatedEvent {
  abstract readonly trace: number
  /** The time of arrival without loss. */
  firstMs = 0
  /** Number of times the segment will be dropped if the link stays lossy. */
  lossesCount = 0
  #lostCount = 0

  /** The time of the next attempt. */
  get dueMs(): number {
    return this.firstMs + retransmitDelayMs(this.#lostCount)
  }

  isLostUntil(nowMs: number, { lossRate }: LinkProfile): boolean {
    while (lossRate > 0 && this.#lostCount < this.lossesCount && this.dueMs <= nowMs) this.#lostCount++
    return this.dueMs > nowMs
  }

  /** Returns false if the segment was not accepted and must be retransmitted. */
  abstract arrive(nowMs: number): boolean
  abstract fire(): void
  abstract deliver(): void
}

class SynSegment extends Segment {
  readonly trace: number
  readonly #wires: SimulatedWires
  readonly #from: Endpoint
  readonly #to: SimulatedHost
  readonly #portName: string

  constructor(wires: SimulatedWires, from: Endpoint, to: SimulatedHost, portName: string) {
    super()
    this.trace = (5 << 28) ^ to.index
    this.#wires = wires
    this.#from = from
    this.#to = to
    this.#portName = portName
  }

  arrive(): boolean {
    const from = this.#from
    const { sim } = this.#wires
    if (from.isEnded) return true
    // The handshake needs the remote kernel's reply, so a one-way link cannot open a connection.
    const canReply = from.isPrivate || sim.network.isOpen(this.#to, from.proc.host)
    if (!canReply) return false
    const listener = this.#wires.listenerAt(this.#to, this.#portName)
    const backMs = sim.network.latencyMs(sim.network.profileOf(this.#to, from.proc.host))
    if (listener === undefined || this.#wires.isRejecting(from.proc.host.address, this.#to.address)) {
      setTimer(sim, from.proc, backMs, () => from.end('refused'))
      return true
    }
    const end = new Endpoint(this.#wires, listener.proc, from.proc.host.address, from.isPrivate)
    end.other = from
    from.other = end
    this.#wires.track(end)
    setTimer(sim, from.proc, backMs, () => {
      if (!from.isEnded) from.events!.onOpen()
    })
    const acceptEvent = new AcceptEvent(end, listener)
    if (!listener.proc.isPaused) acceptEvent.deliver()
    else listener.proc.holdStream(acceptEvent, SYN_BYTES, Number.POSITIVE_INFINITY)
    return true
  }

  fire(): void {}
  deliver(): void {}
}

class AcceptEvent implements SimulatedEvent {
  readonly trace: number
  readonly #end: Endpoint
  readonly #listener: Listener

  constructor(end: Endpoint, listener: Listener) {
    this.trace = (6 << 28) ^ listener.proc.host.index
    this.#end = end
    this.#listener = listener
  }

  fire(): void {
    const { proc } = this.#listener
    if (proc.isPaused) proc.holdStream(this, SYN_BYTES, Number.POSITIVE_INFINITY)
    else this.deliver()
  }

  deliver(): void {
    if (!this.#end.proc.isEnded) this.#end.events = this.#listener.accept(this.#end, this.#end.remote)
  }
}

class DataSegment extends Segment {
  readonly trace: number
  readonly #to: Endpoint
  readonly #from: Endpoint
  readonly #bytes: Buffer

  constructor(to: Endpoint, from: Endpoint, bytes: Buffer) {
    super()
    this.trace = (7 << 28) ^ (bytes.length << 8) ^ to.proc.host.index
    this.#to = to
    this.#from = from
    this.#bytes = bytes
  }

  arrive(): boolean {
    const to = this.#to
    const { limits } = to.wires.sim
    if (to.proc.isEnded || to.isEnded) {
      // A kernel resets a connection that it does not know.
      if (to.proc.isEnded) sendReset(to, this.#from)
      return true
    }
    if (!to.proc.isPaused) this.deliver()
    else if (!to.proc.holdStream(this, this.#bytes.length, limits.streamBufferBytesMax)) return false
    this.#from.onAcked(this.#bytes.length)
    return true
  }

  fire(): void {
    const { proc } = this.#to
    if (proc.isPaused) proc.holdStream(this, 0, Number.POSITIVE_INFINITY)
    else if (!proc.isEnded) this.deliver()
  }

  deliver(): void {
    this.#to.receive(() => this.#to.onArrived(this.#bytes))
  }
}

class CloseSegment extends Segment {
  readonly trace: number
  readonly #to: Endpoint
  readonly #reason: WireCloseReason

  constructor(to: Endpoint, reason: WireCloseReason) {
    super()
    this.trace = (3 << 29) ^ to.proc.host.index
    this.#to = to
    this.#reason = reason
  }

  arrive(): boolean {
    this.fire()
    return true
  }

  fire(): void {
    const { proc } = this.#to
    if (proc.isEnded) return
    if (proc.isPaused) proc.holdStream(this, 0, Number.POSITIVE_INFINITY)
    else this.deliver()
  }

  deliver(): void {
    this.#to.receive(() => this.#to.end(this.#reason))
  }
}

function sendReset(gone: Endpoint, sender: Endpoint): void {
  const { network } = gone.wires.sim
  const profile = network.profileOf(gone.proc.host, sender.proc.host)
  setTimer(gone.wires.sim, sender.proc, network.latencyMs(profile), () => sender.end('reset'))
}
