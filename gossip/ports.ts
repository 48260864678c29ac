/**
 * Synchronous interfaces for the clock, randomness and network that gossip depends on.
 *
 * Components receive these ports at construction and never use clocks, sockets or random sources directly, so the same
 * code runs over UDP and in a deterministic simulator. A port never calls back synchronously: results arrive as later
 * events.
 */

/** The `host:port` of a member (an IPv6 host in brackets); datagrams and streams use the same port number. */
export type Address = string

export interface Timing {
  /** Never decreases. The origin is arbitrary. */
  monotonicMs(): number
  /** Wall-clock time, which may jump. Used only for generation numbers, mesh ids and events. */
  wallMs(): number
  /**
   * A clock shared by all members that never jumps, used to expire removal records. Returns undefined while unknown, in
   * which case no record expires. Defaults to the wall clock.
   */
  sharedTimeMs?(): number | undefined
  /** Calls `run` once, asynchronously. Timers cannot be canceled, so callers must ignore stale ones. */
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
