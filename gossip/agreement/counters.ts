/**
 * Monotonic counters for membership agreement metrics. They are the only record of refused input.
 */

export interface AgreementCounters {
  /** Sent envelopes that contained a complete state. */
  fullStatesSent: number
  /** Envelopes whose base version is unknown here. The next status message restarts the exchange. */
  deltasWithoutBase: number
  /** Malformed messages. */
  messagesRefused: number
  /** Versions made by this node. */
  changesMade: number
  /** Versions merged from peers. */
  changesMerged: number
  /** States or joining nodes refused because of a size limit. */
  refusedFull: number
  /** Candidates dropped because of `candidatesCountMax`. */
  candidatesDropped: number
  /** Live nodes whose generation has a removal record. They must rejoin with a new generation. */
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
