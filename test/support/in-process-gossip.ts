/**
 * In-process gossip transports that reach each other through a shared registry, so that a large mesh fits in one
 * process.
 *
 * They behave like sockets: bytes are copied, delivery is asynchronous, and an undeliverable packet is dropped or
 * reported as a failure. Delivery is scheduled with the registry's `after`, which may be real or simulated.
 */
import type { Address, Datagrams, Streams, Timing } from '../../gossip/ports.ts'
import type { MessageSink, UserMessage } from '../../gossip/user-messages.ts'

/** Maximum number of packets in flight. Beyond it, datagrams are dropped and streams fail. */
const IN_FLIGHT_COUNT_MAX = 65_536

export interface InProcessEvents {
  onDatagram(from: Address, bytes: Uint8Array): void
  onStream(from: Address, bytes: Uint8Array): void
  onStreamFailed(to: Address): void
}

/** One logical network: only transports on the same registry can reach each other. */
export class InProcessRegistry {
  readonly counters: { delivered: number; datagramsLost: number; streamsFailed: number }
  readonly #timing: Pick<Timing, 'after'>
  readonly #inFlightCountMax: number
  readonly #transports: Map<Address, InProcessClusterTransport>
  #inFlightCount: number

  constructor(timing: Pick<Timing, 'after'>, inFlightCountMax = IN_FLIGHT_COUNT_MAX) {
    this.counters = { delivered: 0, datagramsLost: 0, streamsFailed: 0 }
    this.#timing = timing
    this.#inFlightCountMax = inFlightCountMax
    this.#transports = new Map()
    this.#inFlightCount = 0
  }

  /** The reachable addresses, in the order in which they were added. */
  get addresses(): Address[] {
    return [...this.#transports.keys()]
  }

  register(transport: InProcessClusterTransport): void {
    if (this.#transports.has(transport.address))
      throw new Error(`${transport.address} is in use on this in-process network`)
    this.#transports.set(transport.address, transport)
  }

  unregister(transport: InProcessClusterTransport): void {
    if (this.#transports.get(transport.address) === transport) this.#transports.delete(transport.address)
  }

  send(from: InProcessClusterTransport, to: Address, bytes: Uint8Array, isStream: boolean): void {
    if (this.#inFlightCount >= this.#inFlightCountMax) {
      this.#drop(from, to, isStream)
      return
    }
    const copy = new Uint8Array(bytes)
    this.#inFlightCount++
    this.#timing.after(0, () => {
      this.#inFlightCount--
      const receiver = this.#transports.get(to)
      if (receiver === undefined) return this.#drop(from, to, isStream)
      this.counters.delivered++
      if (isStream) receiver.events.onStream(from.address, copy)
      else receiver.events.onDatagram(from.address, copy)
    })
  }

  #drop(from: InProcessClusterTransport, to: Address, isStream: boolean): void {
    if (!isStream) {
      this.counters.datagramsLost++
      return
    }
    this.counters.streamsFailed++
    // Coalesce failure reports, so that a fast sender cannot flood the queue.
    if (from.failing.size === 0) this.#timing.after(0, () => this.#reportFailed(from))
    from.failing.add(to)
  }

  #reportFailed(from: InProcessClusterTransport): void {
    const failed = [...from.failing]
    from.failing.clear()
    if (this.#transports.get(from.address) !== from) return
    for (const to of failed) from.events.onStreamFailed(to)
  }
}

/** The connection of one node to the network. */
export class InProcessClusterTransport implements Datagrams, Streams {
  readonly address: Address
  readonly events: InProcessEvents
  /** Addresses of failed streams that were not reported yet. */
  readonly failing: Set<Address>
  readonly #network: InProcessRegistry
  #isStarted: boolean

  constructor(network: InProcessRegistry, address: Address, events: InProcessEvents) {
    this.address = address
    this.events = events
    this.failing = new Set()
    this.#network = network
    this.#isStarted = false
  }

  /** Throws if another transport has the address. */
  start(): void {
    if (this.#isStarted) return
    this.#network.register(this)
    this.#isStarted = true
  }

  /** Packets in flight to this transport are dropped, as with a closed socket. */
  stop(): void {
    this.#network.unregister(this)
    this.#isStarted = false
  }

  sendDatagram(to: Address, bytes: Uint8Array): void {
    if (this.#isStarted) this.#network.send(this, to, bytes, false)
  }

  sendStream(to: Address, bytes: Uint8Array): void {
    if (this.#isStarted) this.#network.send(this, to, bytes, true)
  }
}

/** Records what it receives; the oldest messages are dropped beyond the limit. */
export class RecordingSink implements MessageSink {
  readonly messages: UserMessage[] = []
  readonly #countMax: number

  constructor(countMax = 10_000) {
    this.#countMax = countMax
  }

  receive(message: UserMessage): void {
    if (this.messages.length === this.#countMax) this.messages.shift()
    this.messages.push(message)
  }
}
