/**
 * State of a graceful link close. Each side sends a goodbye when it stops issuing requests. The reply to a goodbye
 * confirms that everything sent before it has been processed. Both sides still reply to outstanding requests. The link
 * may close once both goodbyes have been sent, ours has been acknowledged, and no request is outstanding.
 */
export class LinkClose {
  /** This node has sent its goodbye and issues no new requests. */
  isGoodbyeSent: boolean
  /** The peer has processed everything sent before our goodbye. */
  hasReply: boolean
  /** The peer has sent its goodbye and issues no new requests. */
  isGoodbyeReceived: boolean

  constructor() {
    this.isGoodbyeSent = false
    this.hasReply = false
    this.isGoodbyeReceived = false
  }

  isDone(waitingCount: number, inboundCount: number, isOutputEmpty: boolean): boolean {
    return (
      this.hasReply && this.isGoodbyeReceived && waitingCount === 0 && inboundCount === 0 && isOutputEmpty
    )
  }
}
