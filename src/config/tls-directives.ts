/**
 * TLS port and certificate directives, with the names and defaults of Redis and Valkey. Each node has its own files, so
 * CONFIG SET affects only the receiving node.
 */
import { type Directive, INT_MAX } from './directive.ts'

const port = { type: 'int', default: '0', min: 0, max: 65535, isMutable: false } as const
const perNode = { isMutable: true, isPerNode: true } as const
const text = { type: 'text', default: '', ...perNode } as const

export const tlsDirectives = [
  {
    name: 'tls-port',
    ...port,
    doc: 'The TCP port for Redis clients with TLS (see docs/operations/tls.md). 0: no TLS. With port 0, clients and HTTP have only TLS.',
  },
  {
    name: 'cluster-announce-tls-port',
    ...port,
    doc: 'The port at which clients with TLS reach this node. 0: tls-port.',
  },
  {
    name: 'https-port',
    ...port,
    doc: 'The port for HTTPS. 0 is tls-port + 2000, if tls-port is set and that port is free.',
  },
  {
    name: 'tls-cert-file',
    ...text,
    doc: 'The certificate of this node, followed by its intermediate certificates, in PEM format. All TLS files are reloaded when they change.',
  },
  { name: 'tls-key-file', ...text, doc: 'The private key of that certificate, in PEM format.' },
  { name: 'tls-key-file-pass', ...text, isSecret: true, doc: 'The passphrase of that key, if it has one.' },
  {
    name: 'tls-ca-cert-file',
    ...text,
    doc: 'The certificates of the authorities (CAs) whose certificates this node accepts, in PEM format. It trusts no others.',
  },
  { name: 'tls-ca-cert-dir', ...text, doc: 'A directory of additional CA certificate files.' },
  {
    name: 'tls-auth-clients',
    type: 'enum',
    default: 'yes',
    values: ['no', 'yes', 'optional'],
    ...perNode,
    doc: 'yes: a client must present a certificate of one of these CAs. optional: a certificate is verified if presented. no: none is requested.',
  },
  {
    name: 'tls-auth-clients-user',
    type: 'enum',
    default: 'off',
    values: ['off', 'CN'],
    ...perNode,
    doc: 'CN: a client is logged in as the user whose name is the common name of its certificate, if there is such a user.',
  },
  {
    name: 'tls-protocols',
    ...text,
    pattern: /^(TLSv1\.[23]( +|$))*$/i,
    patternText: 'argument must be "TLSv1.2", "TLSv1.3" or both: older versions are not safe',
    doc: 'The versions of TLS that clients may use. Empty is "TLSv1.2 TLSv1.3".',
  },
  {
    name: 'tls-ciphers',
    ...text,
    doc: 'The ciphers for TLS 1.2, in the format of OpenSSL. Empty: those of Node.js.',
  },
  {
    name: 'tls-ciphersuites',
    ...text,
    doc: 'The cipher suites for TLS 1.3, separated by colons. Empty: those of Node.js.',
  },
  {
    name: 'tls-prefer-server-ciphers',
    type: 'bool',
    default: 'no',
    ...perNode,
    doc: "Prefer this node's cipher order over the client's.",
  },
  {
    name: 'tls-dh-params-file',
    ...text,
    doc: 'Diffie-Hellman parameters in PEM format, which only the DHE ciphers of TLS 1.2 need.',
  },
  {
    name: 'tls-session-caching',
    type: 'bool',
    default: 'yes',
    ...perNode,
    doc: 'Give clients session tickets, for faster reconnects. Each reload of the certificates invalidates all tickets.',
  },
  {
    name: 'tls-session-cache-timeout',
    type: 'int',
    default: '300',
    min: 0,
    max: INT_MAX,
    unit: 'seconds',
    ...perNode,
    doc: 'Seconds for which a session ticket is valid.',
  },
] as const satisfies readonly Directive[]
