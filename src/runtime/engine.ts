/**
 * Identifies the JavaScript runtime. docs/reference/platforms.md lists what differs under Bun and Deno.
 */

export type Runtime = 'Node.js' | 'Bun' | 'Deno'

function detectRuntime(): Runtime {
  if (process.versions.bun !== undefined) return 'Bun'
  return process.versions.deno === undefined ? 'Node.js' : 'Deno'
}

export const RUNTIME = detectRuntime()

/** Bun 1.3.11 crashes the process whenever a worker thread ends, so threads that are no longer needed are left asleep. */
export const CAN_END_THREADS = RUNTIME !== 'Bun'

/**
 * Set if this runtime must not open TLS connections. Bun 1.3.11 accepts a certificate for any host name, and its HTTP
 * client ignores the TLS socket that it is given and sends the request in plaintext.
 */
export const TLS_CLIENT_ERROR =
  RUNTIME === 'Bun' ? 'Bun cannot verify the host name of a TLS server: use Node.js' : undefined
