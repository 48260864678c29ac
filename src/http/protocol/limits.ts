/**
 * Per-connection and aggregate limits of the HTTP port.
 */
import type { ConnectionLimiterLimits } from '../../transport/connection-limiter.ts'

export interface HttpLimits {
  /** Limits on unauthenticated connections. `maxclients` limits the others. */
  readonly connections: ConnectionLimiterLimits
  /** Time from the start of a connection to its first byte. */
  readonly firstByteMs: number
  readonly headBytesMax: number
  readonly headMs: number
  readonly bodyMs: number
  /** Keep-alive timeout. Longer than the 60 s of common load balancers, so that the balancer closes first. */
  readonly idleMs: number
  /** A client that reads no output for this long is disconnected. */
  readonly unreadMs: number
  /** An idle event stream gets a comment this often, so that proxies keep it open. */
  readonly heartbeatMs: number
  readonly bodyBytesMax: number
  /** Total size of all request bodies being read or served. */
  readonly bodiesBytesMax: number
  /** Bodies up to this size are exempt from `bodiesBytesMax`. */
  readonly smallBodyBytes: number
  /** A request blocked for longer than this may be aborted to free memory for another body. */
  readonly servingMs: number
  /** Total size of the replies buffered by REST requests that are waiting for more. */
  readonly repliesBytesMax: number
  /** Smaller responses are not compressed, since that would take longer than it saves in transfer. */
  readonly compressedBytesMin: number
  /** Unread output of one event stream. */
  readonly streamBytesMax: number
  /** Unread output of all connections together. */
  readonly unreadBytesMax: number
}

export function defaultHttpLimits(): HttpLimits {
  return {
    connections: { countMax: 2048, perHostMax: 1536, knownCountMax: 32 },
    firstByteMs: 10_000,
    headBytesMax: 16_384,
    headMs: 10_000,
    bodyMs: 30_000,
    idleMs: 75_000,
    unreadMs: 30_000,
    heartbeatMs: 15_000,
    bodyBytesMax: 16 * 2 ** 20,
    bodiesBytesMax: 128 * 2 ** 20,
    smallBodyBytes: 65_536,
    servingMs: 1000,
    repliesBytesMax: 256 * 2 ** 20,
    compressedBytesMin: 4096,
    streamBytesMax: 32 * 2 ** 20,
    unreadBytesMax: 256 * 2 ** 20,
  }
}
