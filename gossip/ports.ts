/**
 * Gossip ports [Data]: the clock, random numbers and network that gossip needs, as a small set of synchronous functions.
 *
 * Machines get these ports at construction and use no clock, socket or random source directly. So the same code runs over
 * UDP and in a simulator, where one seed gives one run. A port never calls back during the call: results arrive as later
 * events.
 */

/** The `host:port` of a member (an IPv6 host in brackets); datagrams and streams use the same port number. */
export type Address = string

export interface Timing {
  /** Never goes back; its zero has no meaning. */
  monotonicMs(): number
  /** Wall-clock time, which may jump: for births, mesh ids and events only. */
  wallMs(): number
  /**
   * A time on which the members agree and which never jumps, for the ages of removal records. Undefined: it is not known yet, and
   * no record expires. Default: the wall time.
   */
  sharedTimeMs?(): number | undefined
  /**
   * Calls `run` once, after this call has returned. Timers cannot be cancelled: the caller ignores those it no longer
   * needs.
   */
  after(delayMs: number, run: () => void): void
}

export interface RandomSource {
  /** A number in 0 <= x < 1. */
  random(): number
  /** Fresh unpredictable bytes, for nonces. */
  randomBytes(count: number): Uint8Array
}

export interface Datagrams {
  /** May be lost, duplicated or late. The caller may reuse `bytes` after the call. */
  sendDatagram(to: Address, bytes: Uint8Array): void
}

export interface Streams {
  /**
   * Delivers complete, in order and unaltered, or not at all; a failed delivery is reported to the owner of the port as an
   * event. The caller may reuse `bytes` after the call.
   */
  sendStream(to: Address, bytes: Uint8Array): void
}

export interface GossipPorts extends Timing, RandomSource, Datagrams, Streams {}
