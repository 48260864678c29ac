/**
 * Directives for the HTTP port and its access tokens. None of them exist in Redis.
 */
import type { Directive } from './directive.ts'

const token = {
  type: 'text',
  default: '',
  isMutable: true,
  isSecret: true,
  pattern: /^(|[!-~]{16,512})$/,
  patternText: 'argument must have 16 to 512 characters and no space: hypercache secret prints a random one',
} as const
const tokenFile = { type: 'text', default: '', isMutable: false } as const

export const httpDirectives = [
  {
    name: 'http',
    type: 'bool',
    default: 'yes',
    isMutable: false,
    doc: 'Serve HTTP: REST, health checks, metrics, management and the status page. no: the HTTP port stays closed.',
  },
  {
    name: 'http-port',
    type: 'int',
    default: '0',
    min: 0,
    max: 65535,
    isMutable: false,
    doc: 'The port for HTTP. 0 is port + 2000, if that is free; on a node with only a tls-port 0 disables it.',
  },
  {
    name: 'http-metrics-token',
    ...token,
    doc: 'The HTTP token for Prometheus: it allows GET /metrics and nothing else.',
  },
  {
    name: 'http-metrics-token-file',
    ...tokenFile,
    contentOf: 'http-metrics-token',
    doc: 'A file that holds the http-metrics-token and nothing else: see requirepass-file.',
  },
  {
    name: 'http-read-token',
    ...token,
    doc: 'The HTTP token that may only read: keys, /metrics and the state of the mesh.',
  },
  {
    name: 'http-read-token-file',
    ...tokenFile,
    contentOf: 'http-read-token',
    doc: 'A file that holds the http-read-token and nothing else: see requirepass-file.',
  },
  {
    name: 'http-token',
    ...token,
    doc: 'The HTTP token for applications: it may read and write keys. Without any token and without requirepass, only this machine may use HTTP.',
  },
  {
    name: 'http-token-file',
    ...tokenFile,
    contentOf: 'http-token',
    doc: 'A file that holds the http-token and nothing else: see requirepass-file.',
  },
  {
    name: 'http-admin-token',
    ...token,
    doc: 'The HTTP token for operators: it may also change the mesh and run administrative commands. requirepass gives the same access.',
  },
  {
    name: 'http-admin-token-file',
    ...tokenFile,
    contentOf: 'http-admin-token',
    doc: 'A file that holds the http-admin-token and nothing else: see requirepass-file.',
  },
  {
    name: 'http-compression',
    type: 'enum',
    values: ['single', 'all', 'no'],
    default: 'single',
    isMutable: true,
    doc: 'Which HTTP responses of 4 KiB and more are compressed for a client that accepts br or gzip. single: not those with the replies to several commands, because their length can reveal secrets (see docs/clients/http.md).',
  },
  {
    name: 'http-items',
    type: 'bool',
    default: 'no',
    isMutable: false,
    doc: 'Serve keys with their versions as JSON: /internal/set, /internal/get and /internal/del (see docs/clients/http-items.md).',
  },
] as const satisfies readonly Directive[]
