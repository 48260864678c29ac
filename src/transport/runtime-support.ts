/**
 * The features that Bun and Deno lack. Their node:tls accepts options that it then ignores, so support cannot be detected
 * from the API. A feature stays in this table until its tests have passed under that runtime.
 */
import { type DirectiveName, findDirective } from '../config/directives.ts'
import type { Config } from '../config/index.ts'
import { RUNTIME, type Runtime } from '../runtime/engine.ts'
import { meshPassword } from './secret.ts'

interface MissingFeature {
  readonly runtimes: readonly Runtime[]
  readonly problem: string
  /** What to do other than switching to Node.js. */
  readonly alternative: string
  /** The directive that asks for the feature, if any. */
  requestedBy(config: Config): DirectiveName | undefined
}

/** Deno's TLS library is not OpenSSL, and has fixed ciphers and session settings. */
const OPENSSL_DIRECTIVES = [
  'tls-ciphers',
  'tls-ciphersuites',
  'tls-prefer-server-ciphers',
  'tls-dh-params-file',
  'tls-session-caching',
  'tls-session-cache-timeout',
] as const

const MISSING_FEATURES: readonly MissingFeature[] = [
  {
    // Neither has pre-shared keys. Certificates do not help: Deno has no channel binding, and Bun fails as described below.
    runtimes: ['Bun', 'Deno'],
    problem: 'cannot authenticate and encrypt the links between nodes',
    alternative: 'run a standalone node (mesh no)',
    requestedBy(config) {
      if (!config.is('mesh')) return undefined
      if (config.is('tls-cluster')) return 'tls-cluster'
      if (config.text('mesh-secret') !== '') return 'mesh-secret'
      if (meshPassword(config) === '') return undefined
      return config.text('mesh-password') === '' ? 'requirepass' : 'mesh-password'
    },
  },
  {
    // Bun cannot start TLS on an accepted socket, and ignores limits on the protocol version.
    runtimes: ['Bun'],
    problem: 'cannot enforce the TLS settings of a server',
    alternative: 'terminate TLS in a proxy',
    requestedBy: (config) => (['tls-port', 'https-port'] as const).find((name) => config.number(name) !== 0),
  },
  {
    runtimes: ['Bun', 'Deno'],
    problem: 'cannot pass connections between processes',
    alternative: 'use workers 1',
    requestedBy: (config) => (config.number('workers') > 1 ? 'workers' : undefined),
  },
]

/** Returns an error message if the startup configuration needs a feature that the runtime lacks. */
export function missingFeatureError(config: Config): string | undefined {
  for (const { alternative, problem, requestedBy, runtimes } of MISSING_FEATURES) {
    const directive = runtimes.includes(RUNTIME) ? requestedBy(config) : undefined
    if (directive !== undefined) return `${directive}: ${RUNTIME} ${problem}: use Node.js, or ${alternative}`
  }
  return undefined
}

/** Returns an error message if the runtime would ignore a TLS setting. These can also change through CONFIG SET. */
export function ignoredTlsSettingError(config: Config): string | undefined {
  if (RUNTIME !== 'Deno') return undefined
  // Deno 2.8 reports a resumed session as authorized, even if its certificate was not trusted in the first handshake.
  if (config.text('tls-auth-clients') !== 'no')
    return 'tls-auth-clients: Deno cannot verify client certificates reliably: use Node.js, or use passwords and set tls-auth-clients no'
  if (config.text('tls-key-file-pass') !== '')
    return 'tls-key-file-pass: Deno cannot use an encrypted key: use Node.js, or decrypt the key'
  const directive = OPENSSL_DIRECTIVES.find((name) => config.differsFromDefault(findDirective(name)!))
  return directive && `${directive}: Deno cannot enforce this setting: use Node.js, or keep the default`
}
