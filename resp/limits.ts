/**
 * Per-connection resource limits and server-wide connection counters.
 *
 * All connections share these objects. CONFIG SET can change the limits at runtime, so do not cache their values.
 */

import { defaultParserLimits, type ParserLimits } from './request-parser.ts'

export interface ConnectionLimits {
  parser: ParserLimits
  /** Requests that one connection may run before the others get their turn. */
  commandsPerTurnMax: number
  /** Time that one connection may run before the others get their turn; slow requests reach this limit first. */
  turnMsMax: number
  /** Output is flushed in the middle of a pipeline once it exceeds this size. */
  flushBytes: number
  /** High and low watermarks for unsent output, at which reading and running requests pauses and resumes. */
  outputPauseBytes: number
  outputResumeBytes: number
  /** A blocked connection stops reading from its socket above this much buffered input. */
  inputPauseBytes: number
  /**
   * Maximum number of pending replies per connection. Further requests stay in the socket. This also bounds the work that
   * a client leaves behind when it disconnects. A deeper pipeline needs more than one round trip to another node.
   */
  pendingMax: number
  /** A partial request must complete or grow by `partialRequestBytes` within this time. */
  partialRequestMs: number
  partialRequestBytes: number
  /** An unauthenticated client must send its first complete request within this time. */
  unauthenticatedMs: number
  /** A client must authenticate within this time, regardless of other requests. */
  authenticationMs: number
  /** Output limit for unauthenticated clients, which only receive errors (CVE-2025-21605). */
  unauthenticatedOutput: OutputLimits
  /** 0 disables the idle timeout. */
  idleTimeoutMs: number
  /** A client with more unsent output than `outputPauseBytes` that reads nothing for this long is disconnected. */
  stuckOutputMs: number
  /** A closing connection whose output makes no progress for this long is cut off. */
  closeLingerMs: number
}

export function defaultConnectionLimits(): ConnectionLimits {
  return {
    parser: defaultParserLimits(),
    commandsPerTurnMax: 1024,
    turnMsMax: 2,
    flushBytes: 262144,
    outputPauseBytes: 33554432,
    outputResumeBytes: 1048576,
    inputPauseBytes: 1048576,
    pendingMax: 8192,
    partialRequestMs: 30000,
    partialRequestBytes: 65536,
    unauthenticatedMs: 10000,
    authenticationMs: 60000,
    unauthenticatedOutput: { hardBytes: 65536, softBytes: 0, softSeconds: 0 },
    idleTimeoutMs: 0,
    stuckOutputMs: 60000,
    closeLingerMs: 5000,
  }
}

/** Redis' client-output-buffer-limit for one client class. 0 means no limit. */
export interface OutputLimits {
  hardBytes: number
  softBytes: number
  softSeconds: number
}

export function unlimitedOutput(): OutputLimits {
  return { hardBytes: 0, softBytes: 0, softSeconds: 0 }
}

export interface ConnectionStats {
  connectionsReceived: number
  connectionsRejected: number
  bytesIn: number
  bytesOut: number
  requests: number
  protocolErrors: number
  internalErrors: number
  queryLimitDisconnections: number
  outputLimitDisconnections: number
  evictedClients: number
  idleDisconnections: number
  slowRequestDisconnections: number
}

/** The counter for each of these close reasons. */
export const counterByCloseReason = {
  idle: 'idleDisconnections',
  'output-buffer-limit': 'outputLimitDisconnections',
  'slow-request': 'slowRequestDisconnections',
} as const

export function newConnectionStats(): ConnectionStats {
  return {
    connectionsReceived: 0,
    connectionsRejected: 0,
    bytesIn: 0,
    bytesOut: 0,
    requests: 0,
    protocolErrors: 0,
    internalErrors: 0,
    queryLimitDisconnections: 0,
    outputLimitDisconnections: 0,
    evictedClients: 0,
    idleDisconnections: 0,
    slowRequestDisconnections: 0,
  }
}
