/**
 * Loads the files referenced by the tls-* directives and checks that they are consistent.
 */
import { constants, createPrivateKey, X509Certificate } from 'node:crypto'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import type { SecureContext, SecureContextOptions } from 'node:tls'
import type { Config } from '../config/index.ts'
import { fromLatin1 } from '../config/tokens.ts'
import type { CertificateInfo } from './certificate-problems.ts'
import { ignoredTlsSettingError } from './runtime-support.ts'

/** node:tls takes a few milliseconds to load, so it is imported lazily. */
export type Tls = typeof import('node:tls')

export interface Credentials extends CertificateInfo {
  /** For `tls.createServer`. `ca` is always an array, so the public CAs bundled with Node.js are never trusted. */
  readonly options: SecureContextOptions
  /** Built from `options`, for `tls.connect`. */
  readonly context: SecureContext
}

const FILES = ['tls-cert-file', 'tls-key-file', 'tls-ca-cert-file', 'tls-dh-params-file'] as const
const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*(?:-----END CERTIFICATE-----)?/g
/** Also prevents reading from an endless device file. */
const FILE_BYTES_MAX = 4 * 2 ** 20

export function needsCertificates(config: Config): boolean {
  return config.number('tls-port') !== 0 || config.number('https-port') !== 0 || config.is('tls-cluster')
}

/** Returns the credentials, or an error message. */
export function readCredentials(config: Config, tls: Tls): Credentials | string {
  const ignoredSetting = ignoredTlsSettingError(config)
  if (ignoredSetting !== undefined) return ignoredSetting
  // Track the current directive, because OpenSSL errors do not identify the file.
  let directive = ''
  const read = (name: (typeof FILES)[number]): string => {
    directive = name
    if (config.text(name) === '') throw new Error('it is not set')
    return readSmallFile(fromLatin1(config.text(name)))
  }
  try {
    const cert = read('tls-cert-file')
    const chain = certificatesIn(cert)
    const key = read('tls-key-file')
    const passphrase = fromLatin1(config.text('tls-key-file-pass'))
    if (!chain[0]!.checkPrivateKey(privateKeyIn(key, passphrase)))
      throw new Error('this key does not match the certificate in tls-cert-file')
    const authorities = config.text('tls-ca-cert-file') === '' ? [] : certificatesIn(read('tls-ca-cert-file'))
    directive = 'tls-ca-cert-dir'
    if (config.text('tls-ca-cert-dir') !== '')
      authorities.push(...certificatesIn(authorityFiles(config).map(readSmallFile).join('\n')))
    directive = 'tls-auth-clients'
    if (authorities.length === 0 && config.text('tls-auth-clients') !== 'no')
      throw new Error(
        'to check the certificates of clients, set tls-ca-cert-file; or set tls-auth-clients no',
      )
    const dhparam = config.text('tls-dh-params-file') === '' ? undefined : read('tls-dh-params-file')
    directive = 'tls-cert-file, tls-ciphers, tls-ciphersuites or tls-dh-params-file'
    const options = {
      cert,
      key,
      passphrase,
      ca: authorities.map(String),
      dhparam,
      ...protocolOptions(config, tls),
    }
    return {
      options,
      context: tls.createSecureContext(options),
      certificate: chain[0]!,
      startsMs: Date.parse(chain[0]!.validFrom),
      expiresMs: Math.min(...chain.map(expiryOf)),
      authoritiesExpireMs: authorities.length === 0 ? Infinity : Math.max(...authorities.map(expiryOf)),
    }
  } catch (error) {
    return `${directive}: ${(error as Error).message}`
  }
}

/**
 * TLS options for the CLI, where every file is optional. Without a CA, the Node.js defaults are trusted. Throws if a
 * configured file is missing.
 */
export function readClientOptions(config: Config): {
  cert?: string
  key?: string
  passphrase?: string
  ca?: string[]
} {
  const [cert, key, ca] = FILES.map((name) => fromLatin1(config.text(name)))
  const authorities = [...(ca ? [ca] : []), ...authorityFiles(config)].map(readSmallFile)
  const passphrase = fromLatin1(config.text('tls-key-file-pass'))
  return {
    ...(cert && key && { cert: readSmallFile(cert), key: readSmallFile(key), passphrase }),
    ...(authorities.length > 0 && { ca: authorities }),
  }
}

/**
 * Returns a fingerprint that changes whenever one of the files does. Follows symlinks, which Kubernetes swaps to update
 * a secret.
 */
export function fingerprintFiles(config: Config): string {
  try {
    const paths = FILES.map((name) => fromLatin1(config.text(name))).filter((path) => path !== '')
    const stats = [...paths, ...authorityFiles(config)].map((path) => statSync(path))
    return stats.map(({ ctimeMs, ino, size }) => `${ino} ${size} ${ctimeMs}`).join()
  } catch (error) {
    return (error as Error).message
  }
}

function expiryOf(certificate: X509Certificate): number {
  return Date.parse(certificate.validTo)
}

function protocolOptions(config: Config, tls: Tls): SecureContextOptions {
  const protocols = config.text('tls-protocols') || '1.2 1.3'
  // Node.js uses one cipher list for both TLS versions and recognizes TLS 1.3 suites by name.
  const defaultCiphers = (isSuite: boolean): string[] =>
    tls.DEFAULT_CIPHERS.split(':').filter((name) => name.startsWith('TLS_') === isSuite)
  const ciphers = [
    config.text('tls-ciphersuites') || defaultCiphers(true),
    config.text('tls-ciphers') || defaultCiphers(false),
  ]
  const hasTickets = config.is('tls-session-caching') && config.number('tls-session-cache-timeout') > 0
  return {
    minVersion: protocols.includes('1.2') ? 'TLSv1.2' : 'TLSv1.3',
    maxVersion: protocols.includes('1.3') ? 'TLSv1.3' : 'TLSv1.2',
    ciphers: ciphers.flat().join(':'),
    honorCipherOrder: config.is('tls-prefer-server-ciphers'),
    secureOptions: constants.SSL_OP_NO_RENEGOTIATION | (hasTickets ? 0 : constants.SSL_OP_NO_TICKET),
    sessionTimeout: config.number('tls-session-cache-timeout'),
  }
}

function authorityFiles(config: Config): string[] {
  const directory = fromLatin1(config.text('tls-ca-cert-dir'))
  if (directory === '') return []
  const paths = readdirSync(directory).map((name) => `${directory}/${name}`)
  return paths.filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile())
}

function readSmallFile(path: string): string {
  const stats = statSync(path)
  if (!stats.isFile() || stats.size > FILE_BYTES_MAX) throw new Error(`${path} is not a file of at most 4 MB`)
  return readFileSync(path, 'latin1')
}

/** Parses every certificate explicitly, because node:tls silently skips corrupt CA certificates. */
function certificatesIn(text: string): X509Certificate[] {
  const blocks = text.match(PEM_CERTIFICATE)
  if (blocks === null) throw new Error('it contains no certificate in PEM format')
  try {
    return blocks.map((block) => new X509Certificate(block))
  } catch {
    throw new Error('a certificate in it is corrupt or incomplete')
  }
}

function privateKeyIn(key: string, passphrase: string): ReturnType<typeof createPrivateKey> {
  try {
    return createPrivateKey({ key, passphrase })
  } catch {
    throw new Error(
      key.includes('ENCRYPTED')
        ? 'tls-key-file-pass is not the passphrase of this key'
        : 'it contains no complete private key in PEM format',
    )
  }
}
