/**
 * Limits and counters for gossip TCP connections.
 *
 * Before its hello (the first frame, which identifies it), a peer can consume only a socket and a few hundred bytes for
 * a few seconds. After it, the peer can consume the memory for one frame. The total memory for partial frames is also
 * capped.
 */
import { STREAM_BYTES_MAX } from './wire-ports.ts'

export interface TcpLimits {
  readonly inboundCountMax: number
  /** Limit per host, so that one host cannot use all connections. */
  readonly inboundPerHostMax: number
  /** From accepting the connection to the end of the hello. */
  readonly helloMs: number
  /** From the first byte of a frame to its last. */
  readonly frameMs: number
  readonly frameBytesMax: number
  /**
   * Total size of partial frames across all connections. Must exceed `frameBytesMax`. The connection that crosses the
   * limit is closed.
   */
  readonly partialFramesBytesMax: number
  /** Must exceed `outboundIdleMs`, so that the sender closes first and no frame is lost. */
  readonly inboundIdleMs: number
  readonly outboundCountMax: number
  readonly outboundIdleMs: number
  readonly dialMs: number
  /**
   * From `send` until the kernel has the frame; must stay below the 30 s after which replay protection refuses an
   * encrypted frame.
   */
  readonly deliveryMs: number
  /** Maximum number of frames queued per peer. */
  readonly queueCountMax: number
  /** Maximum bytes queued per peer. Must exceed `frameBytesMax`. */
  readonly queueBytesMax: number
  /** Backoff after a failed dial, doubling with each failure up to the maximum. */
  readonly backOffMinMs: number
  readonly backOffMaxMs: number
  /** One timer checks all deadlines above at this interval. */
  readonly sweepMs: number
}

export const TCP_LIMITS: TcpLimits = {
  inboundCountMax: 2048,
  inboundPerHostMax: 512,
  helloMs: 5000,
  frameMs: 10_000,
  frameBytesMax: STREAM_BYTES_MAX,
  partialFramesBytesMax: 4 * STREAM_BYTES_MAX,
  inboundIdleMs: 90_000,
  outboundCountMax: 1024,
  outboundIdleMs: 30_000,
  dialMs: 5000,
  deliveryMs: 10_000,
  queueCountMax: 1024,
  queueBytesMax: 2 * STREAM_BYTES_MAX,
  backOffMinMs: 100,
  backOffMaxMs: 5000,
  sweepMs: 250,
}

export interface TcpCounters {
  accepted: number
  refusedFull: number
  refusedHost: number
  closedNoHello: number
  closedBadHello: number
  closedBadFrame: number
  closedSlowFrame: number
  closedPartialFrames: number
  closedIdle: number
  framesReceived: number
  bytesReceived: number
  dialed: number
  dialsFailed: number
  framesSent: number
  bytesSent: number
  /** Refused immediately because the queue or peer table is full, the peer is in backoff, or the listener is closed. */
  framesRefused: number
  /** Lost with a connection, or too old. */
  framesFailed: number
  handlerErrors: number
}

export function newTcpCounters(): TcpCounters {
  return {
    accepted: 0,
    refusedFull: 0,
    refusedHost: 0,
    closedNoHello: 0,
    closedBadHello: 0,
    closedBadFrame: 0,
    closedSlowFrame: 0,
    closedPartialFrames: 0,
    closedIdle: 0,
    framesReceived: 0,
    bytesReceived: 0,
    dialed: 0,
    dialsFailed: 0,
    framesSent: 0,
    bytesSent: 0,
    framesRefused: 0,
    framesFailed: 0,
    handlerErrors: 0,
  }
}
