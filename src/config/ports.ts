/**
 * Computes a node's listening ports. Unset ports are derived from the client port.
 */
import type { Config } from './config.ts'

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

/** As in Redis, `port 0` disables the plaintext port if `tls-port` is set. Otherwise it selects an ephemeral port. */
export function isTlsOnly(config: Config): boolean {
  return config.number('port') === 0 && config.number('tls-port') !== 0
}

/** Pass the actual listening `port` if the OS chose it. A derived port may exceed 65535. */
export function portsOf(config: Config, port = config.number('port')): Ports {
  const tlsPort = config.number('tls-port')
  return {
    port,
    tlsPort,
    busPort: config.number('bus-port') || (port || tlsPort) + BUS_OFFSET,
    httpPort: config.number('http-port') || (isTlsOnly(config) ? 0 : port + HTTP_OFFSET),
    httpsPort: config.number('https-port') || (tlsPort && tlsPort + HTTP_OFFSET),
  }
}
