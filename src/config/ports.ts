/**
 * Ports [Rule]: the ports of a node. Those that are not set follow from the port for clients.
 */
import type { Config } from './config.ts'

export const BUS_OFFSET = 10_000
export const HTTP_OFFSET = 2000

/** 0: the node has no such port. */
export interface Ports {
  readonly port: number
  readonly tlsPort: number
  readonly busPort: number
  readonly httpPort: number
  readonly httpsPort: number
}

/** As in Redis, `port 0` beside a `tls-port` closes the plain port. Without one, it lets the system choose. */
export function isTlsOnly(config: Config): boolean {
  return config.number('port') === 0 && config.number('tls-port') !== 0
}

/** `port`: the one that the node listens on, if the system has chosen it. A derived port may lie above 65535. */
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
