/**
 * Finds passwords, secrets and tokens that are valid but insecure, for `hypercache doctor`. Messages name directives,
 * never their values.
 */
import type { Config } from './config.ts'
import { secretLines } from './secret-lines.ts'

export interface Weakness {
  readonly text: string
  readonly advice: string
}

const SECRETS = [
  'mesh-secret',
  'requirepass',
  'http-admin-token',
  'http-token',
  'http-read-token',
  'http-metrics-token',
] as const
const LENGTH_MIN = 12
const REPORTED_USERS_MAX = 5
/** Publicly known values that appear, or once appeared, in our documentation and examples. */
const PUBLISHED = ['5f0c7a1e94d2b86350ae17cf', 'a-long-password']
const LOOPBACK = /^-?(?:127\.[\d.]+|::1|localhost)$/

/** These warnings are also logged at startup. */
export function publishedSecrets(config: Config): Weakness[] {
  return SECRETS.filter((name) =>
    secretLines(config.text(name)).some((line) => PUBLISHED.includes(line)),
  ).map((name) => ({
    text: `${name} is copied from the documentation, so it is publicly known.`,
    advice: adviceFor(name),
  }))
}

function adviceFor(name: string): string {
  return `Set a new ${name}: hypercache secret prints a random one.`
}

/** Summary of a running node's ACL users. */
export interface AclSummary {
  /** Enabled users that require no password. */
  readonly passwordlessNames: readonly string[]
  /** True if the node's configuration or ACL file matches the current users. */
  readonly areSaved: boolean
}

export function weaknessesOf(config: Config, users?: AclSummary): Weakness[] {
  const found = publishedSecrets(config)
  for (const name of SECRETS) {
    const value = config.text(name)
    if (value === '') continue
    const advice = adviceFor(name)
    const first = SECRETS.find((other) => config.text(other) === value)
    if (first !== name) found.push({ text: `${name} is the same as ${first}.`, advice })
    else if (value.length < LENGTH_MIN)
      found.push({ text: `${name} has fewer than ${LENGTH_MIN} characters.`, advice })
  }
  const isBusOpen = config.source('mesh-password') !== 'default' && config.text('mesh-password') === ''
  if (isBusOpen && config.text('mesh-secret') === '' && config.text('requirepass') !== '')
    found.push({
      text: 'mesh-password is empty, so any process on this machine can join the mesh.',
      advice: 'Set a mesh-secret, and restart all nodes together.',
    })
  if (
    config.is('tls-cluster') &&
    config.text('mesh-secret') === '' &&
    config.text('tls-auth-clients') !== 'no'
  )
    found.push({
      text: 'any certificate from the CA can join the mesh, including client certificates.',
      advice: 'Set a mesh-secret too.',
    })
  const isLocal = config.is('protected-mode') || config.list('bind').every((host) => LOOPBACK.test(host))
  const isOpen = users?.passwordlessNames.includes('default') ?? config.text('requirepass') === ''
  if (!isLocal && isOpen)
    found.push({
      text: 'other machines can use the client port without a password.',
      advice: 'Set --requirepass.',
    })
  for (const name of isOpen ? [] : (users?.passwordlessNames.slice(0, REPORTED_USERS_MAX) ?? []))
    found.push({
      text: `the user ${name} needs no password, from any machine.`,
      advice: 'Give it one with ACL SETUSER.',
    })
  if (users?.areSaved === false && !config.is('appendonly'))
    found.push({
      text: "a restart of all nodes would undo ACL changes: this node's files define different users.",
      advice: 'Run CONFIG REWRITE on each node, or ACL SAVE if it has an aclfile.',
    })
  return found
}
