/**
 * TLS shortcuts [Adapter]: reads and writes of a TLS socket that need no new memory, for clients and for links between nodes.
 *
 * Both rely on what Node.js does but does not document. test/resp/tls-shortcuts.test.ts shows it for the Node.js that runs.
 */
import type { Buffer } from 'node:buffer'
import type { TLSSocket } from 'node:tls'

type Internals = Record<symbol, unknown> & { _handle?: { useUserBuffer?(buffer: Buffer): void } }

/**
 * Does what the option `onread` does, which Node.js offers only for sockets that it dials. If that is not possible, the stream
 * gives a new Buffer for each read. The bytes are valid only during `onRead`. Records that are read already still come after `pause`.
 */
export function readInto(
  socket: TLSSocket,
  chunk: Buffer,
  onRead: (bytes: Buffer, length: number) => void,
): void {
  socket.on('data', (bytes: Buffer) => onRead(bytes, bytes.length))
  const internals = socket as unknown as Internals
  const symbols = Object.getOwnPropertySymbols(socket)
  const [buffer, callback] = ['kBuffer', 'kBufferCb'].map((name) =>
    symbols.find((s) => s.description === name),
  )
  // Bytes that wait in the stream must come first.
  if (!buffer || !callback || !internals._handle?.useUserBuffer || socket.readableLength > 0) return
  internals[buffer] = chunk
  internals[callback] = (length: number): void => onRead(chunk, length)
  internals._handle.useUserBuffer(chunk)
}

/** True: TLS encrypts the next write during the call, so the caller may reuse its bytes. False: the stream keeps them for later. */
export function encryptsAtOnce(socket: TLSSocket): boolean {
  return socket.writableLength === 0
}
