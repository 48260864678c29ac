/**
 * The fencing state of one link. A forwarded write carries a token issued by its receiver, so that the receiver can
 * reject it if it arrives too late. The protocol is described in routing/forwarding/fencing.ts.
 *
 * The state belongs to the link and not to the peer, because a token is meaningful only to the process that issued it.
 */

/** The generation of a link that has not received a token yet. No write is admitted with it. */
export const NO_GENERATION = 0

export class LinkFencing {
  /** The last token that the peer has sent on this link: its generation, and its monotonic clock at that time. */
  peerGeneration = NO_GENERATION
  peerClockMs = 0
  /** When that token arrived, on the monotonic clock of this node. */
  receivedMs = 0
  /** Writes that arrived on this link with a lower generation must not start. Infinity once the link has closed. */
  minGeneration = NO_GENERATION + 1

  get isClosed(): boolean {
    return this.minGeneration === Number.POSITIVE_INFINITY
  }

  onToken(generation: number, clockMs: number, nowMs: number): void {
    this.peerGeneration = generation
    this.peerClockMs = clockMs
    this.receivedMs = nowMs
  }

  onClosed(): void {
    this.minGeneration = Number.POSITIVE_INFINITY
  }
}
