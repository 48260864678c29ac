/**
 * One hop of a relayed link (relays.ts): a connection to a neighbor that starts with the usual link handshake, and then
 * carries opaque bytes.
 */
import type { Buffer } from 'node:buffer'
import type { Link } from '../link.ts'
import type { Wire, WireCloseReason, WireEvents } from '../wires.ts'

/**
 * Hides the channel binding and the peer identity of the underlying connection. They describe this hop, and not the
 * link that runs through it.
 */
export class Tunnel implements Wire, WireEvents {
  /** Receives the bytes that pass through the tunnel. */
  events: WireEvents | undefined
  readonly #wire: Wire
  /** The link that performs the handshake of an outgoing tunnel, until that is complete. */
  #handshake: Link | undefined

  constructor(open: (events: WireEvents) => Wire, handshake?: Link) {
    this.#wire = open(this)
    this.#handshake = handshake
    handshake?.start(this.#wire)
  }

  /** Call when the neighbor has accepted an outgoing tunnel. */
  onAccepted(): void {
    this.#handshake!.handOver(this)
    this.#handshake = undefined
    this.events!.onOpen()
  }

  get holdsOutput(): boolean | undefined {
    return this.#wire.holdsOutput
  }

  write(bytes: Buffer): boolean {
    return this.#wire.write(bytes)
  }

  close(): void {
    this.#wire.close()
  }

  pause(): void {
    if (this.#handshake === undefined) this.#wire.pause()
  }

  resume(): void {
    if (this.#handshake === undefined) this.#wire.resume()
  }

  onOpen(): void {
    this.#handshake?.onOpen()
  }

  onBytes(chunk: Buffer, length?: number): void {
    const receiver = this.#handshake ?? this.events!
    receiver.onBytes(chunk, length)
  }

  onDrain(): void {
    const receiver = this.#handshake ?? this.events!
    receiver.onDrain()
  }

  /** A refusal or a reset by the neighbor says nothing about the node at the far end, so the reason is not passed on. */
  onClosed(reason: WireCloseReason, detail?: string): void {
    this.#handshake?.onClosed(reason, detail)
    this.events!.onClosed('closed')
  }
}
