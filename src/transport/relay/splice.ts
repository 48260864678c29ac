/**
 * Copies bytes between the two connections that meet at a relay (relays.ts). While one connection cannot be written,
 * the other is not read, so backpressure reaches the sender and the relay holds only about one read per direction.
 */
import { Buffer } from 'node:buffer'
import type { Wire, WireEvents } from '../wires.ts'
import type { Route } from './route.ts'

/** A paused connection may still deliver what it has already read. Only a faulty transport delivers this much. */
export const HELD_BYTES_MAX = 4 * 2 ** 20

export interface SpliceOwner {
  onCopied(bytes: number): void
  onClosed(splice: Splice): void
}

type OpenWire = (events: WireEvents) => Wire

/** One connection, and the bytes that wait to be written to it. */
class Side {
  wire: Wire | undefined
  readonly held: Buffer[] = []
  heldBytes = 0
  isWritable = false
  isPaused = false
  hasEnded = false
}

export class Splice {
  readonly route: Route
  /** Set by traffic. The owner clears it to detect abandoned splices. */
  isActive = true
  readonly #owner: SpliceOwner
  readonly #inbound = new Side()
  readonly #outbound = new Side()
  #isClosed = false

  /** The inbound connection is already open. The outbound one is still being dialed. */
  constructor(route: Route, owner: SpliceOwner, takeInbound: OpenWire, dialOutbound: OpenWire) {
    this.route = route
    this.#owner = owner
    this.#inbound.isWritable = true
    this.#inbound.wire = takeInbound(this.#eventsOf(this.#inbound, this.#outbound))
    this.#outbound.wire = dialOutbound(this.#eventsOf(this.#outbound, this.#inbound))
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    for (const side of [this.#inbound, this.#outbound]) {
      side.held.length = 0
      side.wire!.close()
    }
    this.#owner.onClosed(this)
  }

  #eventsOf(side: Side, other: Side): WireEvents {
    const onWritable = (): void => {
      side.isWritable = true
      this.#pump(other, side)
    }
    return {
      onOpen: onWritable,
      onDrain: onWritable,
      onBytes: (chunk, length = chunk.length) => this.#copy(side, other, chunk.subarray(0, length)),
      onClosed: () => {
        side.hasEnded = true
        this.#pump(side, other)
      },
    }
  }

  #copy(from: Side, to: Side, bytes: Buffer): void {
    if (this.#isClosed || to.hasEnded) return
    if (to.heldBytes > HELD_BYTES_MAX) return this.close()
    this.isActive = true
    this.#owner.onCopied(bytes.length)
    // The read buffer is reused, and a write may retain its bytes.
    to.held.push(Buffer.from(bytes))
    to.heldBytes += bytes.length
    this.#pump(from, to)
  }

  #pump(from: Side, to: Side): void {
    if (this.#isClosed) return
    while (to.isWritable && to.held.length > 0) {
      const bytes = to.held.shift()!
      to.heldBytes -= bytes.length
      to.isWritable = to.wire!.write(bytes)
    }
    if (from.hasEnded) {
      // The last bytes are delivered first, because they complete the graceful close of a link.
      if (to.held.length === 0 || to.hasEnded) this.close()
      return
    }
    if (!to.isWritable) from.wire!.pause()
    else if (from.isPaused) from.wire!.resume()
    from.isPaused = !to.isWritable
  }
}
