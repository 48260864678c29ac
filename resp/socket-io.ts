/**
 * The socket operations that a host application may replace with faster ones. The default uses only public Node.js APIs.
 */
import type { Buffer } from 'node:buffer'
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'

export const NO_DESCRIPTOR = -1

export interface SocketIo {
  /**
   * Starts reading. An implementation may read into `sharedBuffer`, so the bytes are valid only during `onRead`. TLS records that
   * have already been received may still be delivered after `socket.pause()`.
   */
  read(socket: Socket, sharedBuffer: Buffer, onRead: (bytes: Buffer, length: number) => void): void
  /** The file descriptor of a connected TCP socket, or NO_DESCRIPTOR. It is valid until the socket is destroyed. */
  descriptorOf(socket: Socket): number
  /** True if the next write is encrypted before it returns, so that the caller may reuse the buffer. */
  encryptsSynchronously(socket: TLSSocket): boolean
}

export const standardSocketIo: SocketIo = {
  read(socket, _sharedBuffer, onRead) {
    socket.on('data', (bytes: Buffer) => onRead(bytes, bytes.length))
  },
  descriptorOf: () => NO_DESCRIPTOR,
  encryptsSynchronously: () => false,
}
