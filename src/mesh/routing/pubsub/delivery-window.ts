/**
 * Flow control for the pub/sub messages that are sent to one peer. Counts the bytes that its subscribers are not known to have
 * received, and asks the peer for acknowledgments.
 *
 * A peer that leaves a full window unacknowledged for two seconds is unresponsive. Nobody waits for it until it replies again.
 */

/** `onOutcome` is called once, never synchronously. */
type AckRequester = (onOutcome: (isAcknowledged: boolean) => void) => void

const ACK_INTERVAL_BYTES = 256 * 1024
/** Small amounts are acknowledged too, so that the sender knows what it need not replay. */
const ACK_INTERVAL_MS = 500
const UNRESPONSIVE_AFTER_MS = 2000

export class DeliveryWindow {
  unackedBytes = 0
  isUnresponsive = false
  readonly #requestAck: AckRequester
  /** The part of `unackedBytes` for which no acknowledgment has been requested yet. */
  #unrequestedBytes = 0
  #pendingAcks = 0
  /** The last acknowledgment, or when the window was last empty. */
  #progressMs = 0
  #nowMs: number

  constructor(nowMs: number, requestAck: AckRequester) {
    this.#nowMs = nowMs
    this.#requestAck = requestAck
  }

  add(bytes: number): void {
    if (this.unackedBytes === 0) this.#progressMs = this.#nowMs
    this.unackedBytes += bytes
    this.#unrequestedBytes += bytes
    if (this.#unrequestedBytes >= ACK_INTERVAL_BYTES) this.#request()
  }

  /** Requests an acknowledgment however little has been sent, unless one is on its way. */
  requestAckNow(): void {
    if (this.#pendingAcks === 0 && this.#unrequestedBytes > 0) this.#request()
  }

  onTick(nowMs: number, isFull: boolean): void {
    this.#nowMs = nowMs
    if (this.unackedBytes === 0) return
    if (isFull && nowMs - this.#progressMs > UNRESPONSIVE_AFTER_MS) this.isUnresponsive = true
    if (isFull || nowMs - this.#progressMs >= ACK_INTERVAL_MS) this.requestAckNow()
  }

  #request(): void {
    const bytes = this.#unrequestedBytes
    this.#unrequestedBytes = 0
    this.#pendingAcks++
    this.#requestAck((isAcknowledged) => {
      this.#pendingAcks--
      if (!isAcknowledged) {
        this.#unrequestedBytes += bytes
        return
      }
      this.unackedBytes -= bytes
      this.isUnresponsive = false
      this.#progressMs = this.#nowMs
    })
  }
}
