/**
 * In-process connections between nodes, for tests and simulations. They behave like TCP: each write is copied and
 * delivered asynchronously, in order, and is retransmitted while the network is down. `write` returns false once the
 * window is full, until it drains. A peer whose machine crashes just goes silent. Hooks control latency and link
 * failures; by default there is no delay.
 */
import { Buffer } from 'node:buffer'
import type {
  AcceptWire,
  Address,
  TimerPort,
  Wire,
  WireCloseReason,
  WireEvents,
  Wires,
} from '../../src/transport/wires.ts'

export interface InProcessHooks {
  /** One-way latency between two addresses, or -1 while the link is down. */
  latencyMs(from: Address, to: Address): number
}

/** Retransmission interval while the link is down. */
const retryMs = 200
/** Above this many bytes in flight in one direction, the writer must wait. */
const windowBytes = 1024 * 1024

const zeroLatency: InProcessHooks = { latencyMs: () => 0 }

export class InProcessNetwork {
  readonly #later: TimerPort
  readonly #hooks: InProcessHooks
  readonly #listeners: Map<Address, AcceptWire>
  readonly #ends: Set<WireHalf>

  constructor(later: TimerPort, hooks: InProcessHooks = zeroLatency) {
    this.#later = later
    this.#hooks = hooks
    this.#listeners = new Map()
    this.#ends = new Set()
  }

  listen(address: Address, accept: AcceptWire): void {
    if (this.#listeners.has(address)) throw new Error(`${address} is in use`)
    this.#listeners.set(address, accept)
  }

  /** Refuses new connections to this address. Existing ones stay open. */
  unlisten(address: Address): void {
    this.#listeners.delete(address)
  }

  /** Returns the dialer for the node at `from`. */
  wiresOf(from: Address): Wires {
    return { dial: (address, events) => this.#dial(from, address, events) }
  }

  /** The process at `address` is killed: its peers see a connection reset; the process itself gets no event. */
  kill(address: Address): void {
    this.unlisten(address)
    for (const half of [...this.#ends]) {
      if (half.from !== address) continue
      half.isEnded = true
      this.#ends.delete(half)
      half.endOther('reset')
    }
  }

  /** The machine at `address` loses power: neither side gets an event. */
  losePower(address: Address): void {
    this.unlisten(address)
    for (const half of [...this.#ends]) {
      if (half.from !== address) continue
      half.isEnded = true
      this.#ends.delete(half)
    }
  }

  #dial(from: Address, to: Address, events: WireEvents): Wire {
    const half = new WireHalf(this.#later, this.#hooks, from, to)
    half.events = events
    this.#track(half)
    half.enqueue(() => this.#arrive(half))
    return half
  }

  /** Handles a connection attempt arriving at the remote machine. */
  #arrive(half: WireHalf): void {
    if (half.isEnded) return
    const accept = this.#listeners.get(half.to)
    if (accept === undefined) {
      half.enqueue(() => half.end('refused'))
      return
    }
    const other = new WireHalf(this.#later, this.#hooks, half.to, half.from)
    other.other = half
    half.other = other
    this.#track(other)
    other.events = accept(other, half.from)
    other.enqueue(() => {
      if (!half.isEnded) half.events.onOpen()
    })
  }

  #track(half: WireHalf): void {
    this.#ends.add(half)
    half.onEnded = () => this.#ends.delete(half)
  }
}

/** One end of a connection. Writes are delivered to the other end's `events`. */
class WireHalf implements Wire {
  readonly from: Address
  readonly to: Address
  events!: WireEvents
  other: WireHalf | undefined
  onEnded: () => void
  /** Nothing is delivered to this end any more. */
  isEnded: boolean
  readonly #later: TimerPort
  readonly #hooks: InProcessHooks
  /** Deliveries in flight from this end, oldest first; only the first one has a timer. */
  readonly #inFlight: (() => void)[]
  #inFlightBytes: number
  #isFull: boolean
  #isClosing: boolean
  /** While reading is paused, incoming events are buffered in `#held`. */
  #isPaused: boolean
  readonly #held: (() => void)[]

  constructor(later: TimerPort, hooks: InProcessHooks, from: Address, to: Address) {
    this.from = from
    this.to = to
    this.other = undefined
    this.onEnded = () => {}
    this.isEnded = false
    this.#later = later
    this.#hooks = hooks
    this.#inFlight = []
    this.#inFlightBytes = 0
    this.#isFull = false
    this.#isClosing = false
    this.#isPaused = false
    this.#held = []
  }

  write(bytes: Buffer): boolean {
    if (this.isEnded || this.#isClosing) return true
    const copy = Buffer.from(bytes)
    this.#inFlightBytes += copy.length
    this.enqueue(() => this.other?.receive(() => this.#onArrived(copy)))
    this.#isFull = this.#inFlightBytes > windowBytes
    return !this.#isFull
  }

  close(): void {
    if (this.isEnded || this.#isClosing) return
    this.#isClosing = true
    this.endOther('closed')
    this.#later.after(0, () => this.end('closed'))
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#later.after(0, () => {
      while (!this.#isPaused && this.#held.length > 0) this.#held.shift()!()
    })
  }

  /** Runs `deliver` at the other end, after everything that was sent before. */
  enqueue(deliver: () => void): void {
    this.#inFlight.push(deliver)
    if (this.#inFlight.length === 1) this.#transmitNext()
  }

  /** Notifies the other end of the close, after all previously sent data. */
  endOther(end: WireCloseReason): void {
    this.enqueue(() => this.other?.receive(() => this.other?.end(end)))
  }

  /** Runs an incoming event, or buffers it while reading is paused. */
  receive(run: () => void): void {
    if (this.#isPaused || this.#held.length > 0) this.#held.push(run)
    else run()
  }

  end(end: WireCloseReason): void {
    if (this.isEnded) return
    this.isEnded = true
    this.onEnded()
    this.events.onClosed(end)
  }

  #onArrived(bytes: Buffer): void {
    const { other } = this
    this.#inFlightBytes -= bytes.length
    if (other !== undefined && !other.isEnded && !other.#isClosing) other.events.onBytes(bytes)
    if (this.#isFull && this.#inFlightBytes === 0) {
      this.#isFull = false
      if (!this.isEnded && !this.#isClosing) this.events.onDrain()
    }
  }

  #transmitNext(): void {
    const latencyMs = this.#hooks.latencyMs(this.from, this.to)
    const isCut = latencyMs < 0
    this.#later.after(isCut ? retryMs : latencyMs, () => {
      if (isCut) {
        this.#transmitNext()
        return
      }
      const deliver = this.#inFlight.shift()!
      if (this.#inFlight.length > 0) this.#transmitNext()
      deliver()
    })
  }
}
