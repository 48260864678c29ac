/**
 * Monotonic counters for membership agreement metrics. They are the only record of refused input.
 */

export interface AgreementCounters {
  /** Sent state updates that contained a complete state. */
  fullStatesSent: number
  /** Received deltas whose base version is unknown here. The next status message restarts the exchange. */
  deltasWithoutBase: number
  /** Malformed messages. */
  messagesRefused: number
  /** Versions made by this node. */
  changesMade: number
  /** Versions merged from peers. */
  changesMerged: number
  /** States or joining nodes refused because of a size limit. */
  refusedFull: number
  /** Nodes awaiting admission that were dropped because of `candidatesCountMax`. */
  candidatesDropped: number
  /**
   * Live nodes whose generation (process lifetime) was already removed from the mesh. They must rejoin with a new
   * generation.
   */
  candidatesRemoved: number
  removalsExpired: number
}

export function newCounters(): AgreementCounters {
  return {
    fullStatesSent: 0,
    deltasWithoutBase: 0,
    messagesRefused: 0,
    changesMade: 0,
    changesMerged: 0,
    refusedFull: 0,
    candidatesDropped: 0,
    candidatesRemoved: 0,
    removalsExpired: 0,
  }
}
