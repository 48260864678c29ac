/**
 * State of a graceful link close. Each side sends a goodbye when it stops issuing requests. The reply to a goodbye
 * confirms that everything sent before it has been processed. Both sides still reply to outstanding requests. The link
 * may close once both goodbyes have been sent, ours has been acknowledged, and no request is outstanding.
 */
export class LinkClose {
  /** This node has sent its goodbye and issues no new requests. */
  isSaid: boolean
  /** The peer has processed everything sent before our goodbye. */
  hasReply: boolean
  /** The peer has sent its goodbye and issues no new requests. */
  isHeard: boolean

  constructor() {
    this.isSaid = false
    this.hasReply = false
    this.isHeard = false
  }

  isDone(waitingCount: number, owedCount: number, isOutputEmpty: boolean): boolean {
    return this.hasReply && this.isHeard && waitingCount === 0 && owedCount === 0 && isOutputEmpty
  }
}
