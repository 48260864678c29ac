/**
 * Agreement counters [Data]: plain numbers that only go up, for metrics. Refused input is visible here and nowhere else.
 */

export interface AgreementCounters {
  /** Sent envelopes that contained a complete state. */
  fullStatesSent: number
  /** Envelopes based on a version that this node does not hold: the next status starts the exchange again. */
  envelopesUnbased: number
  /** Malformed messages. */
  messagesRefused: number
  /** Versions made by this node. */
  changesMade: number
  /** Versions merged from peers. */
  changesMerged: number
  /** States or newcomers beyond a limit. */
  refusedFull: number
  /** Candidates beyond the limit. */
  candidatesDropped: number
  /** Alive nodes whose life has a removal record: they have to come back with a new one. */
  candidatesRemoved: number
  removalsExpired: number
}

export function newCounters(): AgreementCounters {
  return {
    fullStatesSent: 0,
    envelopesUnbased: 0,
    messagesRefused: 0,
    changesMade: 0,
    changesMerged: 0,
    refusedFull: 0,
    candidatesDropped: 0,
    candidatesRemoved: 0,
    removalsExpired: 0,
  }
}
