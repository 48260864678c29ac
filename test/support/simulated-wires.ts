/*
 * Simulates TCP connections between hosts. Data arrives in order, loss shows up as delay, and a broken connection stays
 * half-open until one side notices.
 *
 * Each direction is a queue of segments. The head of the queue is retransmitted with exponential backoff while the link
 * is down. Data for a frozen process is buffered in its kernel. When a process is killed, its kernel resets its
 * connections; a powered-off machine stays silent until it is back.
 */
import type { AcceptWire, Address, Wire, WireEnd, WireEvents, Wires } from '../../src/transport/wires.ts'
import type { Happening, SimulatedHost, SimulatedLife } from './simulated-host.ts'
import { type LinkHabits, lateMs } from './simulated-network.ts'
import { type Stage, setTimer } from './simulated-traffic.ts'

/** The delay before the first retransmission; it doubles each time. */
const RETRY_MS = 200
const RETRY_MS_MAX = 2000
/** Above this many bytes in flight in one direction the writer has to wait. */
const WINDOW_BYTES = 1024 * 1024
const SYN_BYTES = 64

export interface WireStage extends Stage {
  hostAt(address: Address): SimulatedHost | undefined
}

/** A listening process and its accept handler. */
interface Listener {
  readonly life: SimulatedLife
  readonly accept: AcceptWire
}

export class SimulatedWires {
  readonly stage: WireStage
  readonly #listeners = new Map<string, Listener>()
  readonly #ends = new Map<SimulatedLife, Set<WireEnding>>()
  readonly #dark = new Set<SimulatedHost>()
  readonly #rejected = new Set<string>()

  constructor(stage: WireStage) {
    this.stage = stage
  }

  /** `portName` distinguishes a host's peer port from its client port. */
  listen(life: SimulatedLife, portName: string, accept: AcceptWire): void {
    this.#listeners.set(`${life.host.address} ${portName}`, { life, accept })
  }

  /** Returns the dialer for a process. With `isPrivate`, its connections are immune to packet loss and partitions. */
  wiresOf(life: SimulatedLife, portName: string, isPrivate = false): Wires {
    return {
      dial: (address, events) => {
        const end = new WireEnding(this, life, address, isPrivate)
        end.events = events
        this.keep(end)
        const host = this.stage.hostAt(address)
        if (host !== undefined) end.send(host, new Dial(this, end, host, portName))
        return end
      },
    }
  }

  /** Called before the process ends. A machine without power is silent; a running kernel resets the connections. */
  onCrash(life: SimulatedLife, isPowerLost: boolean): void {
    if (isPowerLost) this.#dark.add(life.host)
    for (const end of this.#ends.get(life) ?? []) {
      end.isEnded = true
      end.isSilent = isPowerLost
      if (!isPowerLost) end.sayEnd('reset')
    }
    this.#ends.delete(life)
  }

  /** Called before a kill. A kernel that resets a connection does not send what is still in its buffer. */
  dropUnsent(life: SimulatedLife): void {
    for (const end of this.#ends.get(life) ?? []) end.dropUnsent()
  }

  /** Simulates a NAT dropping the mappings of this process's peer connections. Neither end is notified. */
  dropMappings(life: SimulatedLife): void {
    for (const end of this.#ends.get(life) ?? []) {
      if (end.isPrivate || end.other === undefined) continue
      end.isSilent = true
      end.other.isSilent = true
    }
  }

  /** Simulates a firewall resetting the connections between two hosts. `to` is notified only if `isMutual`. */
  resetConnections(from: Address, to: Address, isMutual: boolean): void {
    const life = this.stage.hostAt(from)?.life
    for (const end of (life && this.#ends.get(life)) ?? []) {
      const { other } = end
      if (end.isPrivate || other?.life.host.address !== to) continue
      // What the first host has sent is still delivered, unless the second one drops the connection too.
      other.isSilent = true
      for (const told of isMutual ? [end, other] : [end])
        setTimer(this.stage, told.life, 0, () => told.end('reset'))
    }
  }

  /** While a firewall rejects TCP between two hosts, their dials are refused. Datagrams and open connections still pass. */
  setRejecting(one: Address, other: Address, isRejecting: boolean): void {
    for (const pair of [`${one} ${other}`, `${other} ${one}`]) {
      if (isRejecting) this.#rejected.add(pair)
      else this.#rejected.delete(pair)
    }
  }

  isRejecting(from: Address, to: Address): boolean {
    return this.#rejected.has(`${from} ${to}`)
  }

  onPowerBack(host: SimulatedHost): void {
    this.#dark.delete(host)
  }

  isDark(host: SimulatedHost): boolean {
    return this.#dark.has(host)
  }

  listenerAt(host: SimulatedHost, portName: string): Listener | undefined {
    const listener = this.#listeners.get(`${host.address} ${portName}`)
    return listener?.life === host.life ? listener : undefined
  }

  keep(end: WireEnding): void {
    let ends = this.#ends.get(end.life)
    if (ends === undefined) {
      ends = new Set()
      this.#ends.set(end.life, ends)
    }
    ends.add(end)
  }

  drop(end: WireEnding): void {
    this.#ends.get(end.life)?.delete(end)
  }
}

/** One end of a connection. */
class WireEnding implements Wire {
  readonly wires: SimulatedWires
  readonly life: SimulatedLife
  readonly remote: Address
  readonly isPrivate: boolean
  events: WireEvents | undefined
  other: WireEnding | undefined
  isEnded = false
  isSilent = false
  #isClosing = false
  #isFull = false
  #isPaused = false
  #wayBytes = 0
  readonly #way: Parcel[] = []
  #tries = 0
  readonly #held: (() => void)[] = []

  constructor(wires: SimulatedWires, life: SimulatedLife, remote: Address, isPrivate: boolean) {
    this.wires = wires
    this.life = life
    this.remote = remote
    this.isPrivate = isPrivate
  }

  write(bytes: Buffer): boolean {
    if (this.isEnded || this.#isClosing || this.other === undefined) return true
    this.#wayBytes += bytes.length
    this.send(this.other.life.host, new Bytes(this.other, this, Buffer.from(bytes)))
    this.#isFull = this.#wayBytes > WINDOW_BYTES
    return !this.#isFull
  }

  close(): void {
    if (this.isEnded || this.#isClosing) return
    this.#isClosing = true
    this.sayEnd('closed')
    setTimer(this.wires.stage, this.life, 0, () => this.end('closed'))
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    setTimer(this.wires.stage, this.life, 0, () => {
      while (!this.#isPaused && this.#held.length > 0) this.#held.shift()!()
    })
  }

  dropUnsent(): void {
    for (const parcel of this.#way) if (parcel instanceof Bytes) parcel.arrive = () => true
  }

  sayEnd(how: WireEnd): void {
    if (this.other !== undefined) this.send(this.other.life.host, new End(this.other, how))
  }

  /** Queues a segment behind all previously sent data. */
  send(to: SimulatedHost, parcel: Parcel): void {
    const { stage } = this.wires
    const { network } = stage
    const habits = network.habitsOf(this.life.host, to)
    parcel.firstMs = stage.nowMs + network.latencyMs(habits)
    if (!this.isPrivate) parcel.lossesCount = network.lossesCount(habits)
    this.#way.push(parcel)
    if (this.#way.length === 1) this.#travel(to)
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
  onTaken(bytes: number): void {
    this.#wayBytes -= bytes
    if (!this.#isFull || this.#wayBytes > 0) return
    this.#isFull = false
    setTimer(this.wires.stage, this.life, 0, () => {
      if (!this.isEnded && !this.#isClosing) this.events!.onDrain()
    })
  }

  end(how: WireEnd): void {
    if (this.isEnded) return
    this.isEnded = true
    this.wires.drop(this)
    this.events?.onClosed(how)
  }

  #travel(to: SimulatedHost): void {
    const { stage } = this.wires
    const atMs = Math.max(stage.nowMs, this.#way[0]!.dueMs)
    stage.queue.push(atMs, new Journey(this.life.host.index, () => this.#arrive(to)))
  }

  #arrive(to: SimulatedHost): void {
    if (this.isSilent) return
    const { stage } = this.wires
    const { network, nowMs } = stage
    // Once the link stops losing packets, the next retransmission succeeds, however many losses were sampled.
    if (this.#way[0]!.isLostUntil(nowMs, network.habitsOf(this.life.host, to))) return this.#travel(to)
    const isOpen = this.isPrivate || network.isOpen(this.life.host, to)
    if (!isOpen || this.wires.isDark(to) || !this.#way[0]!.arrive(stage.nowMs)) {
      const retryMs = Math.min(RETRY_MS_MAX, RETRY_MS * 2 ** Math.min(this.#tries++, 8))
      stage.queue.push(stage.nowMs + retryMs, new Journey(this.life.host.index, () => this.#arrive(to)))
      return
    }
    this.#tries = 0
    this.#way.shift()
    if (this.#way.length > 0) this.#travel(to)
  }
}

/** One delivery attempt for a segment. It belongs to no process, so crashes and pauses do not affect it. */
class Journey implements Happening {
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
abstract class Parcel implements Happening {
  abstract readonly trace: number
  /** The time of arrival without loss. */
  firstMs = 0
  /** Number of times the segment will be dropped if the link stays lossy. */
  lossesCount = 0
  #lostCount = 0

  /** The time of the next attempt. */
  get dueMs(): number {
    return this.firstMs + lateMs(this.#lostCount)
  }

  isLostUntil(nowMs: number, { lossRate }: LinkHabits): boolean {
    while (lossRate > 0 && this.#lostCount < this.lossesCount && this.dueMs <= nowMs) this.#lostCount++
    return this.dueMs > nowMs
  }

  /** Returns false if the segment was not accepted and must be retransmitted. */
  abstract arrive(nowMs: number): boolean
  abstract fire(): void
  abstract deliver(): void
}

class Dial extends Parcel {
  readonly trace: number
  readonly #wires: SimulatedWires
  readonly #from: WireEnding
  readonly #to: SimulatedHost
  readonly #portName: string

  constructor(wires: SimulatedWires, from: WireEnding, to: SimulatedHost, portName: string) {
    super()
    this.trace = (5 << 28) ^ to.index
    this.#wires = wires
    this.#from = from
    this.#to = to
    this.#portName = portName
  }

  arrive(): boolean {
    const from = this.#from
    const { stage } = this.#wires
    if (from.isEnded) return true
    // The handshake needs the remote kernel's reply, so a one-way link cannot open a connection.
    const canAnswer = from.isPrivate || stage.network.isOpen(this.#to, from.life.host)
    if (!canAnswer) return false
    const listener = this.#wires.listenerAt(this.#to, this.#portName)
    const backMs = stage.network.latencyMs(stage.network.habitsOf(this.#to, from.life.host))
    if (listener === undefined || this.#wires.isRejecting(from.life.host.address, this.#to.address)) {
      setTimer(stage, from.life, backMs, () => from.end('refused'))
      return true
    }
    const end = new WireEnding(this.#wires, listener.life, from.life.host.address, from.isPrivate)
    end.other = from
    from.other = end
    this.#wires.keep(end)
    setTimer(stage, from.life, backMs, () => {
      if (!from.isEnded) from.events!.onOpen()
    })
    const opening = new Opening(end, listener)
    if (!listener.life.isPaused) opening.deliver()
    else listener.life.holdStream(opening, SYN_BYTES, Number.POSITIVE_INFINITY)
    return true
  }

  fire(): void {}
  deliver(): void {}
}

class Opening implements Happening {
  readonly trace: number
  readonly #end: WireEnding
  readonly #listener: Listener

  constructor(end: WireEnding, listener: Listener) {
    this.trace = (6 << 28) ^ listener.life.host.index
    this.#end = end
    this.#listener = listener
  }

  fire(): void {
    const { life } = this.#listener
    if (life.isPaused) life.holdStream(this, SYN_BYTES, Number.POSITIVE_INFINITY)
    else this.deliver()
  }

  deliver(): void {
    if (!this.#end.life.isEnded) this.#end.events = this.#listener.accept(this.#end, this.#end.remote)
  }
}

class Bytes extends Parcel {
  readonly trace: number
  readonly #to: WireEnding
  readonly #from: WireEnding
  readonly #bytes: Buffer

  constructor(to: WireEnding, from: WireEnding, bytes: Buffer) {
    super()
    this.trace = (7 << 28) ^ (bytes.length << 8) ^ to.life.host.index
    this.#to = to
    this.#from = from
    this.#bytes = bytes
  }

  arrive(): boolean {
    const to = this.#to
    const { limits } = to.wires.stage
    if (to.life.isEnded || to.isEnded) {
      // A kernel resets a connection that it does not know.
      if (to.life.isEnded) bounce(to, this.#from)
      return true
    }
    if (!to.life.isPaused) this.deliver()
    else if (!to.life.holdStream(this, this.#bytes.length, limits.streamBufferBytesMax)) return false
    this.#from.onTaken(this.#bytes.length)
    return true
  }

  fire(): void {
    const { life } = this.#to
    if (life.isPaused) life.holdStream(this, 0, Number.POSITIVE_INFINITY)
    else if (!life.isEnded) this.deliver()
  }

  deliver(): void {
    this.#to.receive(() => this.#to.onArrived(this.#bytes))
  }
}

class End extends Parcel {
  readonly trace: number
  readonly #to: WireEnding
  readonly #how: WireEnd

  constructor(to: WireEnding, how: WireEnd) {
    super()
    this.trace = (3 << 29) ^ to.life.host.index
    this.#to = to
    this.#how = how
  }

  arrive(): boolean {
    this.fire()
    return true
  }

  fire(): void {
    const { life } = this.#to
    if (life.isEnded) return
    if (life.isPaused) life.holdStream(this, 0, Number.POSITIVE_INFINITY)
    else this.deliver()
  }

  deliver(): void {
    this.#to.receive(() => this.#to.end(this.#how))
  }
}

function bounce(gone: WireEnding, sender: WireEnding): void {
  const { network } = gone.wires.stage
  const habits = network.habitsOf(gone.life.host, sender.life.host)
  setTimer(gone.wires.stage, sender.life, network.latencyMs(habits), () => sender.end('reset'))
}
