/**
 * Adapts a client's TLS socket, after the handshake, to the interface that its connection uses.
 *
 * Unlike a TCP write, a TLS write never completes synchronously, so this class does not use SocketWriter.
 */

import { Buffer } from 'node:buffer'
import type { TLSSocket } from 'node:tls'
import type { Connection } from './connection.ts'
import { slabBytes } from './slab-pool.ts'
import type { SocketIo } from './socket-io.ts'
import { type ClientSink, endpoint, type SocketEvents } from './socket-sink.ts'

/**
 * Large writes are chunked. Otherwise the stream would encrypt everything up front, doubling memory and reporting no
 * progress.
 */
const writeChunkBytes = 262144

/** A client whose handshake is complete. */
export interface TlsClient {
  readonly socket: TLSSocket
  /** Undefined if the client presented no certificate. Empty if the certificate is valid but names no user. */
  readonly certificateName: string | undefined
}

/** True if a connection's first bytes start a TLS handshake (RFC 8446 5.1). */
export function isTlsHello(bytes: Buffer): boolean {
  return bytes[0] === 0x16 && bytes[1] === 3 && bytes[5] === 1
}

export class TlsSink implements ClientSink {
  readonly socket: TLSSocket
  readonly isTls = true
  readonly certificateName: string
  readonly remote: string
  readonly local: string
  connection: Connection | undefined = undefined
  queuedBytes = 0
  isKeptAlive = false
  /** Queued chunks. Only the first has been passed to the stream. */
  readonly #chunks: Buffer[] = []
  readonly #events: SocketEvents
  readonly #io: SocketIo
  #isClosing = false

  constructor(
    { certificateName = '', socket }: TlsClient,
    io: SocketIo,
    chunk: Buffer,
    events: SocketEvents,
  ) {
    this.socket = socket
    this.certificateName = certificateName
    this.remote = endpoint(socket.remoteAddress, socket.remotePort)
    this.local = endpoint(socket.localAddress, socket.localPort)
    this.#events = events
    this.#io = io
    io.read(socket, chunk, (bytes, length) => socket.destroyed || events.onRead(this, bytes, length))
    // node:tls leaves the socket open after a TLS error, such as a tampered record.
    socket.on('error', () => socket.destroy())
    socket.on('end', () => events.onEnd(this))
    socket.on('close', (hadError) => events.onClosed(this, hadError))
  }

  write(buffer: Buffer, length: number): number {
    if (this.socket.destroyed) return this.queuedBytes
    const bytes = buffer.subarray(0, length)
    // Short output counts as sent. Otherwise each reply would cost its connection a new output buffer.
    if (this.queuedBytes === 0 && this.socket.writableLength + bytes.length <= slabBytes) {
      this.socket.write(this.#io.encryptsSynchronously(this.socket) ? bytes : Buffer.from(bytes))
      return 0
    }
    for (let at = 0; at < bytes.length; at += writeChunkBytes)
      this.#chunks.push(bytes.subarray(at, at + writeChunkBytes))
    if (this.queuedBytes === 0) this.socket.write(this.#chunks[0]!, this.#onChunkWritten)
    this.queuedBytes += bytes.length
    return this.queuedBytes
  }

  readonly #onChunkWritten = (error?: Error | null): void => {
    if (error || this.socket.destroyed) return
    this.queuedBytes -= this.#chunks.shift()!.length
    if (this.queuedBytes > 0) this.socket.write(this.#chunks[0]!, this.#onChunkWritten)
    else if (this.#isClosing) this.socket.end()
    this.#events.onWritten(this)
  }

  keepAlive(seconds: number): void {
    this.isKeptAlive = true
    this.socket.setKeepAlive(true, seconds * 1000)
  }

  pauseReading(): void {
    this.socket.pause()
  }

  resumeReading(): void {
    this.socket.resume()
  }

  close(): void {
    this.#isClosing = true
    if (this.queuedBytes === 0) this.socket.end()
  }

  destroy(): void {
    this.socket.destroy()
  }
}
