/**
 * A client that counts replies without decoding them. Decoding would take longer than the server needs to produce
 * them, and would push every ratio towards 1.
 */
import net from 'node:net'

const SILENCE_MS = 30_000
const [NEWLINE, MINUS, ZERO, BULK, VERBATIM, ARRAY, SET, PUSH, MAP] = Buffer.from('\n-0$=*~>%')
const NO_BYTES: Buffer = Buffer.alloc(0)

export class ReplyCounter {
  count = 0
  /** The first error reply, at any depth. */
  error: string | undefined
  #partialLine = NO_BYTES
  #bulkBytesLeft = 0
  /** The values that the current reply still lacks. */
  #valuesLeft = 1

  feed(chunk: Buffer): void {
    const bytes = this.#partialLine.length === 0 ? chunk : Buffer.concat([this.#partialLine, chunk])
    let at = 0
    while (at < bytes.length) {
      if (this.#bulkBytesLeft > 0) {
        const skipped = Math.min(this.#bulkBytesLeft, bytes.length - at)
        this.#bulkBytesLeft -= skipped
        at += skipped
      } else {
        let end = at
        while (end < bytes.length && bytes[end] !== NEWLINE) end++
        if (end === bytes.length) break
        this.#onLine(bytes, at, end - 1)
        at = end + 1
      }
      if (this.#bulkBytesLeft > 0 || --this.#valuesLeft > 0) continue
      this.count++
      this.#valuesLeft = 1
    }
    this.#partialLine = at === bytes.length ? NO_BYTES : Buffer.from(bytes.subarray(at))
  }

  #onLine(bytes: Buffer, start: number, end: number): void {
    const type = bytes[start]
    if (type === MINUS) this.error ??= bytes.toString('latin1', start + 1, end)
    if (bytes[start + 1] === MINUS) return
    let length = 0
    for (let at = start + 1; at < end; at++) length = 10 * length + bytes[at]! - ZERO!
    if (type === BULK || type === VERBATIM) this.#bulkBytesLeft = length + 2
    else if (type === ARRAY || type === SET || type === PUSH) this.#valuesLeft += length
    else if (type === MAP) this.#valuesLeft += 2 * length
  }
}

const readBuffer = Buffer.alloc(2 ** 20)

export class CountingClient {
  readonly #socket: net.Socket
  readonly #replies = new ReplyCounter()
  #expectedCount = 0
  #failure: string | undefined
  #wake = (): void => {}

  constructor(port: number) {
    const callback = (length: number): boolean => {
      this.#replies.feed(readBuffer.subarray(0, length))
      this.#wake()
      return true
    }
    const fail = (reason: string): void => {
      this.#failure ??= reason
      this.#wake()
    }
    this.#socket = net
      .connect({ port, host: '127.0.0.1', noDelay: true, onread: { buffer: readBuffer, callback } })
      .setTimeout(SILENCE_MS, () => fail('the server does not reply'))
      .on('error', ({ message }) => fail(message))
      .on('close', () => fail('the connection was closed'))
  }

  exchange(requests: Buffer, replyCount: number): Promise<void> {
    this.#socket.write(requests)
    return this.receive(replyCount)
  }

  /** Rejects if any reply is an error. */
  async receive(replyCount: number): Promise<void> {
    this.#expectedCount += replyCount
    for (;;) {
      const error = this.#replies.error ?? this.#failure
      if (error !== undefined) throw new Error(error)
      if (this.#replies.count >= this.#expectedCount) return
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
  }

  close(): void {
    this.#socket.destroy()
  }
}
