/**
 * Accepting [Adapter]: passes accepted clients on as raw kernel handles, before node:net has made a socket of them.
 *
 * A socket made by node:net reads into its own memory, which cannot be changed later. So each client needed a second
 * socket, and that was most of the cost of a client with a single request. Instead this file replaces the `onconnection`
 * hook that node:net sets on every listening handle.
 */

import type net from 'node:net'

/** An accepted connection as node's handle; passed to net.Socket as its option `handle`. */
export interface AcceptedHandle {
  close(): void
}

interface ListeningHandle {
  onconnection(this: ListeningHandle, error: number, accepted?: AcceptedHandle): void
}

/** `server` must be listening already. Accept errors still become its 'error' events. */
export function acceptFrom(server: net.Server, onAccepted: (handle: AcceptedHandle) => void): void {
  const listening = (server as unknown as { _handle: ListeningHandle })._handle
  const usual = listening.onconnection
  listening.onconnection = function (error, accepted) {
    if (accepted === undefined) usual.call(this, error)
    else onAccepted(accepted)
  }
}
