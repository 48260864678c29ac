/**
 * Socket writer [Adapter]: writes to a plain TCP socket, and knows how many bytes the kernel has not taken yet.
 *
 * The kernel nearly always takes a short write at once. So such a write goes straight to the file descriptor, without the view and
 * the request object that node:net needs. All other bytes go to the socket's own `_write`, which waits until the kernel has room.
 * The queue of the stream is not used: it would cost a tick for each write.
 */
import type { Buffer } from 'node:buffer'
import { writeSync } from 'node:fs'
import type net from 'node:net'
import { slabBytes } from './slab-pool.ts'

const TRY_AGAIN = ['EAGAIN', 'EINTR', 'ENOBUFS']

interface Internals {
  readonly _handle: { readonly fd: number }
  _write(bytes: Buffer, encoding: string, done: (error?: Error | null) => void): void
}

export class SocketWriter {
  queuedBytes = 0
  readonly #socket: net.Socket & Internals
  readonly #onWritten: () => void
  /** Sizes of the writes that contain the queued bytes, oldest first. */
  readonly #sizes: number[] = []
  /** Known when the socket has connected, and valid until it is destroyed. Negative on Windows, where a socket has none. */
  #descriptor: number | undefined
  #isInside = false

  /** `onWritten`: the kernel has taken a write that had to wait. It is never called during `write`. */
  constructor(socket: net.Socket, onWritten: () => void) {
    this.#socket = socket as net.Socket & Internals
    this.#onWritten = onWritten
  }

  /** The caller may reuse the bytes when `queuedBytes` is 0. An error destroys the socket. */
  write(bytes: Buffer, start: number, end: number): void {
    const socket = this.#socket
    if (socket.destroyed) return
    if (this.queuedBytes === 0 && end - start <= slabBytes && !socket.connecting)
      start += this.#writeAtOnce(bytes, start, end)
    if (start === end || socket.destroyed) return
    this.queuedBytes += end - start
    this.#sizes.push(end - start)
    this.#isInside = true
    socket._write(bytes.subarray(start, end), 'buffer', this.#onDone)
    this.#isInside = false
  }

  /** Returns how many bytes the kernel has taken. */
  #writeAtOnce(bytes: Buffer, start: number, end: number): number {
    this.#descriptor ??= this.#socket._handle.fd
    try {
      return this.#descriptor >= 0 ? writeSync(this.#descriptor, bytes, start, end - start) : 0
    } catch (error) {
      // The kernel names the cause only once: a second write would turn a timeout into EPIPE.
      if (!TRY_AGAIN.includes((error as NodeJS.ErrnoException).code!)) this.#socket.destroy(error as Error)
      return 0
    }
  }

  readonly #onDone = (error?: Error | null): void => {
    this.queuedBytes -= this.#isInside ? this.#sizes.pop()! : this.#sizes.shift()!
    if (error) this.#socket.destroy(error)
    else if (!this.#isInside) this.#onWritten()
  }
}
