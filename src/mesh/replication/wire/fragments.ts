/**
 * Reassembles a message that was too long for one frame. The fragments of a message follow each other on the link. Each has the
 * message's serial number and the number of bytes that remain, including its own.
 */
import { withView } from '../../../../resp/index.ts'
import { PayloadSpan } from '../store/payload-span.ts'

/** Offsets in a batch are signed 32-bit integers. */
const MESSAGE_BYTES_MAX = 2 ** 31 - 1

export class Fragments {
  #lastSent = 0
  #serial = 0
  #message: Buffer | null = null
  #receivedBytes = 0

  nextSerial(): number {
    return ++this.#lastSent
  }

  /** Returns the message once it is complete. After a lost fragment, the rest of its message is dropped. */
  add(
    serial: number,
    remainingBytes: number,
    isFirst: boolean,
    fragment: PayloadSpan,
  ): PayloadSpan | undefined {
    if (isFirst && remainingBytes <= MESSAGE_BYTES_MAX) {
      this.#serial = serial
      this.#message = withView(Buffer.allocUnsafeSlow(remainingBytes))
      this.#receivedBytes = 0
    }
    const message = this.#message
    const isNext = serial === this.#serial && remainingBytes === (message?.length ?? 0) - this.#receivedBytes
    if (message === null || !isNext || fragment.length > remainingBytes) {
      this.#message = null
      return undefined
    }
    this.#receivedBytes += fragment.bytes.copy(message, this.#receivedBytes, fragment.start, fragment.end)
    if (this.#receivedBytes < message.length) return undefined
    this.#message = null
    return new PayloadSpan(message, 0, message.length)
  }
}
