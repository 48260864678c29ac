/**
 * Link close [Machine]: how a link ends without losing anything. Each side says goodbye when it starts no new requests.
 * The reply to a goodbye confirms that everything sent before it has been served. Both sides still reply to the requests
 * they owe. The link may close when both goodbyes are said, ours is answered, and no request waits for a reply.
 */
export class LinkClose {
  /** This node starts no new requests. */
  isSaid: boolean
  /** The peer has served everything that was sent before our goodbye. */
  hasReply: boolean
  /** The peer starts no new requests. */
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
