/*
 * Generates test CAs and certificates using only Node.js: DER-encoded X.509 (RFC 5280) with P-256 keys.
 */
import { generateKeyPairSync, type KeyObject, randomBytes, sign } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { isIPv4 } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const DAY_MS = 86_400_000

/** A PEM certificate and key. The field names match the node:tls options. */
export interface Identity {
  readonly cert: string
  readonly key: string
}

export interface CertificateOptions {
  /** The common name. Default: `node`. */
  readonly name?: string
  /** Host names and IPv4 addresses. Default: localhost and 127.0.0.1. */
  readonly hosts?: readonly string[]
  /** Days until expiry; negative for an expired certificate. Default: 365. */
  readonly days?: number
  /** Days from now until it becomes valid. Default: -400. */
  readonly fromDays?: number
}

/** A certificate authority. To get an untrusted certificate, issue it from a second one. */
export class Authority {
  readonly cert: string
  readonly #signer: Signer

  constructor(name = `CA ${randomBytes(4).toString('hex')}`, days = 3650) {
    const { privateKey, publicKey } = newKeys()
    this.#signer = { name, key: privateKey }
    const isAuthority = extension('551d13', sequence(der(0x01, hex('ff'))))
    const signsCertificates = extension('551d0f', der(0x03, hex('0106')))
    this.cert = certificate({ name, days }, publicKey, this.#signer, [isAuthority, signsCertificates])
  }

  /** Issues a certificate that a server or a client can use. */
  issue(options: CertificateOptions = {}): Identity {
    return identity(options, this.#signer)
  }
}

export function selfSigned(options: CertificateOptions = {}): Identity {
  return identity(options, undefined)
}

/** Certificate, key and CA files for a node or client, in a temporary directory that is removed on exit. */
export class CertificateFiles {
  readonly directory = mkdtempSync(join(rootDirectory(), 'tls-'))
  readonly cert = join(this.directory, 'tls.crt')
  readonly key = join(this.directory, 'tls.key')
  readonly ca = join(this.directory, 'ca.crt')
  readonly directives = { 'tls-cert-file': this.cert, 'tls-key-file': this.key, 'tls-ca-cert-file': this.ca }
  readonly flags = Object.entries(this.directives).flatMap(([name, path]) => [`--${name}`, path])

  constructor(authority: Authority, own: Identity = authority.issue()) {
    this.trust(authority)
    this.write(own)
  }

  write({ cert, key }: Identity): void {
    writeFileSync(this.key, key)
    writeFileSync(this.cert, cert)
  }

  trust(...authorities: Authority[]): void {
    writeFileSync(this.ca, authorities.map(({ cert }) => cert).join(''))
  }
}

let root: string | undefined

function rootDirectory(): string {
  if (root === undefined) process.once('exit', () => rmSync(root!, { recursive: true, force: true }))
  root ??= mkdtempSync(join(tmpdir(), 'hypercache-certificates-'))
  return root
}

interface Signer {
  readonly name: string
  readonly key: KeyObject
}

function identity(options: CertificateOptions, signer: Signer | undefined): Identity {
  const { name = 'node', hosts = ['localhost', '127.0.0.1'] } = options
  const { privateKey, publicKey } = newKeys()
  const names = hosts.map((host) =>
    isIPv4(host) ? der(0x87, Buffer.from(host.split('.').map(Number))) : der(0x82, Buffer.from(host)),
  )
  const extensions = [extension('551d11', sequence(...names), false)]
  return {
    cert: certificate({ ...options, name }, publicKey, signer ?? { name, key: privateKey }, extensions),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }) as string,
  }
}

function certificate(
  options: CertificateOptions,
  publicKey: KeyObject,
  signer: Signer,
  extensions: Buffer[],
): string {
  const ecdsaWithSha256 = sequence(der(0x06, hex('2a8648ce3d040302')))
  const body = sequence(
    der(0xa0, der(0x02, hex('02'))),
    der(0x02, hex('01'), randomBytes(8)),
    ecdsaWithSha256,
    commonName(signer.name),
    sequence(time(options.fromDays ?? -400), time(options.days ?? 365)),
    commonName(options.name!),
    publicKey.export({ type: 'spki', format: 'der' }),
    der(0xa3, sequence(...extensions)),
  )
  const signed = sequence(body, ecdsaWithSha256, der(0x03, hex('00'), sign('sha256', body, signer.key)))
  const lines = signed.toString('base64').replace(/.{1,64}/g, '$&\n')
  return `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`
}

function newKeys(): { privateKey: KeyObject; publicKey: KeyObject } {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' })
}

function commonName(name: string): Buffer {
  return sequence(der(0x31, sequence(der(0x06, hex('550403')), der(0x0c, Buffer.from(name)))))
}

function time(days: number): Buffer {
  const digits = new Date(Date.now() + days * DAY_MS).toISOString().replace(/\D/g, '')
  return der(0x18, Buffer.from(`${digits.slice(0, 14)}Z`))
}

function extension(id: string, value: Buffer, isCritical = true): Buffer {
  return sequence(der(0x06, hex(id)), hex(isCritical ? '0101ff' : ''), der(0x04, value))
}

function sequence(...parts: Buffer[]): Buffer {
  return der(0x30, ...parts)
}

function der(tag: number, ...parts: Buffer[]): Buffer {
  const content = Buffer.concat(parts)
  const { length } = content
  const size = length < 128 ? [length] : length < 256 ? [0x81, length] : [0x82, length >> 8, length & 255]
  return Buffer.concat([Buffer.from([tag, ...size]), content])
}

function hex(digits: string): Buffer {
  return Buffer.from(digits, 'hex')
}
