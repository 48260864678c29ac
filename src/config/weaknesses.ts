/**
 * Weaknesses [Rule]: passwords, secrets and tokens that are allowed but unsafe, for `hypercache doctor`. The sentences name
 * directives and never their values.
 */
import type { Config } from './config.ts'
import { secretLines } from './secret-lines.ts'

export interface Weakness {
  readonly text: string
  readonly advice: string
}

const SECRETS = ['mesh-secret', 'requirepass', 'http-admin-token', 'http-token', 'http-read-token'] as const
const LENGTH_MIN = 12
/** The values that our documents and examples show, or have shown. Everybody knows them. */
const PUBLISHED = ['5f0c7a1e94d2b86350ae17cf', 'a-long-password']
const LOOPBACK = /^-?(?:127\.[\d.]+|::1|localhost)$/

/** A node also warns of these when it starts. */
export function publishedSecrets(config: Config): Weakness[] {
  return SECRETS.filter((name) =>
    secretLines(config.text(name)).some((line) => PUBLISHED.includes(line)),
  ).map((name) => ({
    text: `${name} is copied from the documentation, so everybody knows it.`,
    advice: adviceFor(name),
  }))
}

function adviceFor(name: string): string {
  return `Set a new ${name}: hypercache secret prints a random one.`
}

export function weaknessesOf(config: Config): Weakness[] {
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
      text: 'mesh-password is empty, so any program on this machine can join the mesh.',
      advice: 'Set a mesh-secret, and restart all nodes together.',
    })
  const isLocal = config.is('protected-mode') || config.words('bind').every((host) => LOOPBACK.test(host))
  if (!isLocal && config.text('requirepass') === '')
    found.push({
      text: 'other machines can use the client port without a password.',
      advice: 'Set --requirepass.',
    })
  return found
}
