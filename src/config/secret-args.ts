/**
 * Removes secrets from command lines, which any local user can read in the process list. Child processes receive
 * secrets through the environment, which only the same user can read. In the process title, secrets are replaced with
 * `(hidden)`.
 */
import type { Directive } from './directive.ts'
import { findSpelling } from './directives.ts'
import { ENVIRONMENT_PREFIX } from './load.ts'

const HIDDEN = '(hidden)'

interface Flag {
  readonly directive: Directive
  /** The flag's index in argv. `count` is the number of arguments it occupies, including its value. */
  readonly at: number
  readonly count: 1 | 2
  readonly text: string
}

export interface SanitizedCommandLine {
  readonly args: readonly string[]
  /** Environment variables that replace the removed flags in the child process. */
  readonly environment: Readonly<Record<string, string>>
}

/** Moves secret flags to environment variables and leaves the other arguments unchanged. */
export function withoutSecrets(argv: readonly string[]): SanitizedCommandLine {
  const args = [...argv]
  const environment: Record<string, string> = {}
  const flags = flagsIn(argv)
  const secrets = flags.filter(isSecret)
  for (const { directive, text } of secrets)
    environment[ENVIRONMENT_PREFIX + directive.name.toUpperCase().replaceAll('-', '_')] = text
  // Also remove the matching secret-file flag. The removed flag took precedence over it, but an environment variable
  // would not.
  const isReplaced = ({ directive }: Flag): boolean =>
    secrets.some((secret) => secret.directive.name === directive.contentOf)
  for (const flag of flags.reverse()) if (isSecret(flag) || isReplaced(flag)) args.splice(flag.at, flag.count)
  return { args, environment }
}

/** Returns the arguments with secrets redacted, or undefined if they contain none. */
export function redactArgs(argv: readonly string[]): readonly string[] | undefined {
  const secrets = flagsIn(argv).filter(isSecret)
  const args = argv.map((arg, at) => redactClientPassword(arg, argv[at - 1]))
  if (secrets.length === 0 && args.every((arg, at) => arg === argv[at])) return undefined
  for (const { at, count, directive } of secrets) {
    if (count === 2) args[at + 1] = HIDDEN
    else args[at] = `--${directive.name}=${HIDDEN}`
  }
  return args
}

/** Redacts the passwords that the CLI accepts in the style of redis-cli, with -a, --pass or a URL, and the signature of a URL. */
function redactClientPassword(arg: string, previous: string | undefined): string {
  if (previous === '-a' || previous === '--pass') return HIDDEN
  return arg
    .replace(/^(-a|--pass=).+/s, `$1${HIDDEN}`)
    .replace(/^((?:-u|--url=)?(?:redis|valkey)s?:\/\/).*@/s, `$1${HIDDEN}@`)
    .replace(/^(https?:\/\/)[^/?]*@/i, `$1${HIDDEN}@`)
    .replace(/^(https?:[^?]*\?).+/is, `$1${HIDDEN}`)
}

function isSecret({ directive }: Flag): boolean {
  return directive.isSecret === true
}

/** Flags with one value. An empty value is not secret, and an empty environment variable would be ignored. */
function flagsIn(argv: readonly string[]): Flag[] {
  const found: Flag[] = []
  for (const [at, arg] of argv.entries()) {
    if (!arg.startsWith('--')) continue
    const [name, text] = arg.slice(2).split(/=(.*)/s)
    const directive = findSpelling(name!)
    if (directive === undefined) continue
    const next = argv[at + 1]
    if (text !== undefined && text !== '') found.push({ directive, at, count: 1, text })
    else if (text === undefined && next !== undefined && next !== '' && !next.startsWith('--'))
      found.push({ directive, at, count: 2, text: next })
  }
  return found
}
