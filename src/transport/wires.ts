/**
 * The I/O interfaces injected into links and pools: byte streams to peers (`Wire`), clocks and randomness. Because
 * links and pools never use sockets or clocks directly, the same code runs over TCP, in process and in the simulator.
 * Implementations must never call back synchronously; results arrive as later events.
 */
import type { Buffer } from 'node:buffer'
import type { Clock } from '../runtime/scheduling/clock.ts'

/** A peer's listen address as `host:port`, with IPv6 hosts in brackets. */
export type Address = string

/**
 * Why a connection closed. `refused`: nothing is listening; `reset`: the other process has exited; `unreachable`: no
 * route. TLS only: authentication by `secret` or `certificate` failed, the peer does not speak TLS (`malformed`), or
 * data was `damaged` in transit.
 */
export type WireCloseReason =
  'closed' | 'refused' | 'reset' | 'unreachable' | 'secret' | 'certificate' | 'malformed' | 'damaged'

export interface Wire {
  /**
   * Always accepts all bytes. If it returns true, the buffer may be reused. If false, leave the buffer untouched and do
   * not write until `onDrain`.
   */
  write(bytes: Buffer): boolean
  /** Like `write`, for the first `length` bytes. It saves the caller a slice for each write. */
  writePrefix?(bytes: Buffer, length: number): boolean
  /** Allows earlier writes a short time to flush. `onClosed` follows. */
  close(): void
  /** Stops reading until `resume`, applying backpressure to the sender. */
  pause(): void
  resume(): void
  /** Called once the peer has stated its address, for implementations with per-peer behavior. */
  onPeerIdentified?(address: Address): void
  /** TLS channel binding (RFC 9266), known only to the two endpoints. A proof that covers it cannot be relayed. */
  readonly binding?: Buffer | undefined
  /** True if written bytes reach the kernel only at the end of this event loop iteration. */
  readonly holdsOutput?: boolean | undefined
}

export interface WireEvents {
  /** Only for outgoing connections; incoming ones start out open. */
  onOpen(): void
  /**
   * Delivers the first `length` bytes of `chunk` (default: all). The buffer is valid only during the call. `willReadAgain` is true
   * if the wire may read once more in this event loop iteration, before any other connection gets a turn.
   */
  onBytes(chunk: Buffer, length?: number, willReadAgain?: boolean): void
  onDrain(): void
  /** Called exactly once, even after `close`, as the final event. `detail` is a message for the log. */
  onClosed(reason: WireCloseReason, detail?: string): void
}

export interface Wires {
  dial(address: Address, events: WireEvents): Wire
}

/** Runs a protocol, such as TLS, on top of another `Wire`. */
export interface WireLayer {
  /** `open` dials the underlying connection. */
  dial(open: (events: WireEvents) => Wire, events: WireEvents): Wire
  /** Returns the event listener for the underlying connection. */
  accept(wire: Wire, accept: (wire: Wire) => WireEvents): WireEvents
}

/** Returns the event listener for an incoming connection. `remote` is used for logging. */
export type AcceptWire = (wire: Wire, remote: string) => WireEvents

export interface MeshPorts extends Pick<Clock, 'monotonicMs' | 'wallMs'> {
  /** A random number in 0 <= x < 1. */
  random(): number
  /** Fresh unpredictable bytes, for nonces. */
  randomBytes(count: number): Uint8Array
}

/** Timer for `Wire` implementations that are not sockets. */
export type TimerPort = Pick<Clock, 'after'>
