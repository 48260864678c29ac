/**
 * HTTP limits [Data]: the limits of the HTTP port, for one connection and for all connections together.
 */
import type { ConnectionPlacesLimits } from '../../transport/connection-places.ts'

export interface HttpLimits {
  /** Connections that have not shown a valid token yet. `maxclients` limits the others. */
  readonly connections: ConnectionPlacesLimits
  /** Time from the start of a connection to its first byte. */
  readonly firstByteMs: number
  readonly headBytesMax: number
  readonly headMs: number
  readonly bodyMs: number
  /** Between two requests. Longer than the 60 s of common load balancers, so that the balancer closes first. */
  readonly idleMs: number
  /** A client that reads no output for this long is disconnected. */
  readonly unreadMs: number
  /** A silent event stream gets a comment this often, so that proxies keep it open. */
  readonly heartbeatMs: number
  readonly bodyBytesMax: number
  /** Of all requests together, while they are read and served. */
  readonly bodiesBytesMax: number
  /** A body up to this length is taken even above that. */
  readonly smallBodyBytes: number
  /** A request that has been served for longer than this is ended if another body needs its room. */
  readonly servingMs: number
  /** Replies of all REST requests that still wait for a further reply. */
  readonly repliesBytesMax: number
  /** A shorter response is not compressed: that would cost more time than it saves on the way. */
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
