/**
 * Computes a node's listening ports. Unset ports are derived from the client port.
 */
import type { DirectiveValues } from './directives.ts'

export const BUS_OFFSET = 10_000
export const HTTP_OFFSET = 2000

/** A value of 0 means the port is disabled. */
export interface Ports {
  readonly port: number
  readonly tlsPort: number
  readonly busPort: number
  readonly httpPort: number
  readonly httpsPort: number
}

/** As in Redis, `port 0` disables the plaintext port if `tls-port` is set. */
export function isTlsOnly(config: DirectiveValues): boolean {
  return config.number('port') === 0 && config.number('tls-port') !== 0
}

/** Whether clients can connect only through the Unix socket. */
export function isSocketOnly(config: DirectiveValues): boolean {
  return config.number('port') === 0 && config.number('tls-port') === 0 && config.text('unixsocket') !== ''
}

/** `port 0` selects an ephemeral port only if clients have no other way to connect. */
export function hasPlaintextPort(config: DirectiveValues): boolean {
  return !isTlsOnly(config) && !isSocketOnly(config)
}

/** Pass the actual listening `port` if the OS chose it. A derived port may exceed 65535. */
export function portsOf(config: DirectiveValues, port = config.number('port')): Ports {
  const tlsPort = config.number('tls-port')
  return {
    port,
    tlsPort,
    busPort: config.number('bus-port') || (port || tlsPort) + BUS_OFFSET,
    httpPort: config.number('http-port') || (hasPlaintextPort(config) ? port + HTTP_OFFSET : 0),
    httpsPort: config.number('https-port') || (tlsPort && tlsPort + HTTP_OFFSET),
  }
}
