/**
 * Allocation-free socket reads and writes, built on private Node.js APIs. Each operation checks that the internals it needs exist,
 * and otherwise behaves like `standardSocketIo`.
 */
import type { Buffer } from 'node:buffer'
import { NO_DESCRIPTOR, type SocketIo, standardSocketIo } from '../../../resp/index.ts'
import { IS_TUNING_ENABLED } from './switch.ts'

interface SocketInternals {
  readonly _handle?: { readonly fd?: number; useUserBuffer?(buffer: Buffer): void } | null
  [key: symbol]: unknown
}

/** The private keys of a socket's read buffer and callback. They are the same for all sockets, and slow to find. */
let readKeys: { readonly bufferKey: symbol | undefined; readonly callbackKey: symbol | undefined } | undefined

function keyOf(socket: object, name: string): symbol | undefined {
  return Object.getOwnPropertySymbols(socket).find(({ description }) => description === name)
}

export const tunedSocketIo: SocketIo = {
  // Equivalent to the `onread` option, which Node.js offers only for outgoing connections. Without it, each read allocates 64 KiB.
  read(socket, sharedBuffer, onRead) {
    standardSocketIo.read(socket, sharedBuffer, onRead)
    const internals = socket as unknown as SocketInternals
    if (!internals._handle?.useUserBuffer) return
    readKeys ??= { bufferKey: keyOf(socket, 'kBuffer'), callbackKey: keyOf(socket, 'kBufferCb') }
    const { bufferKey, callbackKey } = readKeys
    if (!bufferKey || !callbackKey) return
    // Direct reads would overtake bytes that the stream has already buffered.
    if (socket.readableLength > 0) return
    internals[bufferKey] = sharedBuffer
    internals[callbackKey] = (length: number): void => void onRead(sharedBuffer, length)
    internals._handle.useUserBuffer(sharedBuffer)
  },

  descriptorOf(socket) {
    // Windows sockets report a negative descriptor.
    const descriptor = (socket as unknown as SocketInternals)._handle?.fd
    return descriptor !== undefined && descriptor >= 0 ? descriptor : NO_DESCRIPTOR
  },

  encryptsSynchronously: (socket) => socket.writableLength === 0,
}

export const socketIo = IS_TUNING_ENABLED ? tunedSocketIo : standardSocketIo
