/**
 * Logs clients refused for TLS reasons. Such clients keep retrying, so each reason is logged once every ten minutes per
 * host.
 */
import type { Log } from './log.ts'
import { RepeatLimit } from './repeat-limit.ts'

export type OnRefused = (host: string, reason: string) => void

export const NO_CERTIFICATE = 'this port needs a client certificate (tls-auth-clients)'
export const TLS_ON_PLAINTEXT_PORT = 'it began a TLS handshake, but this port has no TLS'

/** `directive` names the port in the message. */
export function tlsRefusals(log: Log, directive: string, nowMs: () => number): OnRefused {
  const limit = new RepeatLimit()
  return (host, reason) => {
    if (!limit.shouldLog(`${host} ${reason}`, nowMs())) return
    const message = `a client at ${host} was refused on ${directive}: ${reason}`
    log.report('warning', 'tls-refused', message, { from: host })
  }
}
