/**
 * Writes to a TCP socket and tracks how many bytes the kernel has not accepted yet.
 *
 * The kernel nearly always accepts a short write immediately. If the file descriptor is known, such a write bypasses the stream,
 * which would allocate a view and a request object. Other writes go to the stream one at a time: it would merge queued writes into
 * one, and hide the progress of a slow reader.
 */
import type { Buffer } from 'node:buffer'
import { writeSync } from 'node:fs'
import type { Socket } from 'node:net'
import { slabBytes } from './slab-pool.ts'
import { NO_DESCRIPTOR, type SocketIo } from './socket-io.ts'

const RETRYABLE_ERRORS = ['EAGAIN', 'EINTR', 'ENOBUFS']

export class SocketWriter {
  queuedBytes = 0
  readonly #socket: Socket
  readonly #io: SocketIo
  readonly #onWritten: () => void
  /** Only the first of these has been passed to the stream. */
  readonly #queue: Buffer[] = []
  #descriptor: number | undefined
  #isEnding = false

  /** `onWritten` is called when the kernel has accepted a queued write, and never from within `write`. */
  constructor(socket: Socket, io: SocketIo, onWritten: () => void) {
    this.#socket = socket
    this.#io = io
    this.#onWritten = onWritten
  }

  /** The caller may reuse `bytes` once `queuedBytes` is 0. A write error destroys the socket. */
  write(bytes: Buffer, start: number, end: number): void {
    const socket = this.#socket
    if (socket.destroyed) return
    if (this.queuedBytes === 0 && end - start <= slabBytes && !socket.connecting)
      start += this.#writeToDescriptor(bytes, start, end)
    if (start === end || socket.destroyed) return
    this.queuedBytes += end - start
    this.#queue.push(bytes.subarray(start, end))
    if (this.#queue.length === 1) this.#flush()
  }

  /** Half-closes the socket after the queued writes. */
  end(): void {
    this.#isEnding = true
    if (this.queuedBytes === 0) this.#socket.end()
  }

  /** Returns the number of bytes written. */
  #writeToDescriptor(bytes: Buffer, start: number, end: number): number {
    this.#descriptor ??= this.#io.descriptorOf(this.#socket)
    if (this.#descriptor === NO_DESCRIPTOR) return 0
    try {
      return writeSync(this.#descriptor, bytes, start, end - start)
    } catch (error) {
      // The kernel reports the cause only once: retrying through the stream would turn ETIMEDOUT into EPIPE.
      if (!RETRYABLE_ERRORS.includes((error as NodeJS.ErrnoException).code!))
        this.#socket.destroy(error as Error)
      return 0
    }
  }

  #flush(): void {
    const socket = this.#socket
    while (this.#queue.length > 0) {
      socket.write(this.#queue[0]!, this.#onWriteComplete)
      if (socket.writableLength > 0 || !socket.writable) return
      this.queuedBytes -= this.#queue.shift()!.length
    }
    if (this.#isEnding) socket.end()
  }

  readonly #onWriteComplete = (error?: Error | null): void => {
    if (error || !this.#socket.writable) {
      // Requests in flight at other nodes can keep a closed connection alive for long, and nothing accounts for it.
      this.#queue.length = 0
      return
    }
    // The stream also calls back for writes that completed synchronously, which #flush has already dequeued.
    if (this.#queue.length === 0 || this.#socket.writableLength > 0) return
    this.queuedBytes -= this.#queue.shift()!.length
    this.#flush()
    this.#onWritten()
  }
}
