/**
 * Wires [Data]: ports of the mesh: byte streams to peers, time and random numbers, as a small set of synchronous functions.
 * Links and pools get these ports at construction and never touch a socket or a clock. So the same code runs over TCP,
 * inside one process and in a simulator. A port never calls back inside the call: results arrive as later events.
 */
import type { Buffer } from 'node:buffer'
import type { Clock } from '../scheduling/clock.ts'

/** Where a peer listens, as `host:port`; an IPv6 host in brackets. */
export type Address = string

/**
 * How a wire ended. `refused`: no listener there; `reset`: the other process is gone; `unreachable`: no route. Only with TLS:
 * the peer has not proved the `secret` or a `certificate`, it speaks no TLS (`malformed`), or bytes were `damaged` on their way.
 */
export type WireEnd =
  | 'closed'
  | 'refused'
  | 'reset'
  | 'unreachable'
  | 'secret'
  | 'certificate'
  | 'malformed'
  | 'damaged'

export interface Wire {
  /** Takes all the bytes. True: the caller may reuse the buffer. False: keep the buffer, write nothing until `onDrain`. */
  write(bytes: Buffer): boolean
  /** Bytes written before still leave, within a short time; `onClosed` follows. */
  close(): void
  /** Reads nothing more until `resume`; the sender then stops by backpressure. */
  pause(): void
  resume(): void
  /** Called once the peer is identified, for wires that treat peers differently. */
  onNamed?(address: Address): void
  /** With TLS: bytes that only the two ends of this wire have (RFC 9266). A proof that covers them cannot be relayed. */
  readonly binding?: Buffer | undefined
  /** True: bytes that `write` has taken reach the kernel only when this round of the event loop ends. */
  readonly holdsOutput?: boolean | undefined
}

export interface WireEvents {
  /** Only for dialled wires; accepted wires are open from the start. */
  onOpen(): void
  /** The first `length` bytes have arrived; default: all. The chunk belongs to the wire again after the call. */
  onBytes(chunk: Buffer, length?: number): void
  onDrain(): void
  /** Exactly once, also after `close`; no event follows. `detail`: a sentence for the log. */
  onClosed(end: WireEnd, detail?: string): void
}

export interface Wires {
  dial(address: Address, events: WireEvents): Wire
}

/** Returns the event listener for a wire that another node dialled; `remote` is for log lines. */
export type AcceptWire = (wire: Wire, remote: string) => WireEvents

export interface MeshPorts extends Pick<Clock, 'monotonicMs' | 'wallMs'> {
  /** A random number in 0 <= x < 1. */
  random(): number
  /** Fresh unpredictable bytes, for nonces. */
  randomBytes(count: number): Uint8Array
}

/** Timer for wires that are not sockets. */
export type LaterPort = Pick<Clock, 'after'>
