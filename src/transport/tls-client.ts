/**
 * Connects the CLI to a node over TLS. The tls-* directives specify the trusted CAs and the client certificate, so a
 * node's config file is all that a command on the same machine needs.
 */
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { isIP } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { type Client, connect } from '../../resp/index.ts'
import type { Config } from '../config/index.ts'
import { RUNTIME, TLS_CLIENT_ERROR } from '../runtime/engine.ts'
import { readClientOptions } from './certificate-files.ts'
import { isLoopback } from './own-addresses.ts'

/** The server presented an untrusted certificate. No data was sent. */
export class UntrustedNode extends Error {}

export async function connectTls(
  config: Config,
  host: string,
  port: number,
  signal: AbortSignal,
): Promise<TLSSocket> {
  if (TLS_CLIENT_ERROR !== undefined) throw new Error(TLS_CLIENT_ERROR)
  const options = readClientOptions(config)
  const { connect } = await import('node:tls')
  const socket = connect({
    ...options,
    host,
    port,
    ...(isIP(host) === 0 && { servername: host }),
    // A node's certificate lists the addresses that clients use, which rarely include loopback. The CA is still
    // verified.
    ...(isLoopback(host) && options.ca !== undefined && { checkServerIdentity: () => undefined }),
    // The check follows below, before anything is sent. Deno would pass it on a second attempt, by resuming the refused session.
    rejectUnauthorized: RUNTIME === 'Deno',
  })
  await once(socket, 'secureConnect', { signal }).catch((error) => {
    socket.destroy()
    throw error
  })
  // The configured CA may only cover client certificates, so also accept a node that presents the configured
  // certificate itself.
  const configuredCert = options.cert === undefined ? undefined : new X509Certificate(options.cert)
  if (socket.authorized || configuredCert?.raw.equals(socket.getPeerCertificate().raw ?? Buffer.alloc(0)))
    return socket
  socket.destroy()
  throw new UntrustedNode(`the certificate at ${host} is not trusted (${socket.authorizationError})`)
}

/** Opens a RESP connection, over TLS if `tls` is set. */
export async function connectToNode(
  options: { host: string; port: number; deadlineMs: number; password?: string },
  tls: Config | undefined,
): Promise<Client> {
  const { deadlineMs, host, port } = options
  const socket = tls && (await connectTls(tls, host, port, AbortSignal.timeout(deadlineMs)))
  return connect({ ...options, ...(socket && { socket }) })
}
