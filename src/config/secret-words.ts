/**
 * Secret words [Rule]: finds passwords and secrets in a command line, because every user of the machine can
 * read them in the process list. Child processes get secrets through the environment, which only the same
 * user can read. In the command line that a process shows of itself, secrets are replaced by `(hidden)`.
 */
import type { Directive } from './directive.ts'
import { findSpelling } from './directives.ts'
import { ENVIRONMENT_PREFIX } from './load.ts'

const HIDDEN = '(hidden)'

interface Flag {
  readonly row: Directive
  /** Position of the flag, and how many words it takes with its value. */
  readonly at: number
  readonly count: 1 | 2
  readonly text: string
}

export interface Parted {
  readonly words: readonly string[]
  /** Environment variables for the other process, in place of the removed flags. */
  readonly environment: Readonly<Record<string, string>>
}

/** Returns secrets as environment variables, and the other words unchanged. */
export function withoutSecrets(argv: readonly string[]): Parted {
  const words = [...argv]
  const environment: Record<string, string> = {}
  const flags = flagsIn(argv)
  const secrets = flags.filter(isSecret)
  for (const { row, text } of secrets)
    environment[ENVIRONMENT_PREFIX + row.name.toUpperCase().replaceAll('-', '_')] = text
  // Remove the matching secret-file flag too: a file would win over the environment, but did not win over the removed flag.
  const isReplaced = ({ row }: Flag): boolean => secrets.some((one) => one.row.name === row.contentOf)
  for (const flag of flags.reverse())
    if (isSecret(flag) || isReplaced(flag)) words.splice(flag.at, flag.count)
  return { words, environment }
}

/** The same words with their secrets hidden; undefined when they contain none. */
export function hiddenWords(argv: readonly string[]): readonly string[] | undefined {
  const secrets = flagsIn(argv).filter(isSecret)
  // The source of an import may have a password in its URL.
  const words = argv.map((word) => word.replace(/^((?:redis|valkey)s?:\/\/).*@/s, `$1${HIDDEN}@`))
  if (secrets.length === 0 && words.every((word, at) => word === argv[at])) return undefined
  for (const { at, count, row } of secrets) {
    if (count === 2) words[at + 1] = HIDDEN
    else words[at] = `--${row.name}=${HIDDEN}`
  }
  return words
}

function isSecret({ row }: Flag): boolean {
  return row.isSecret === true
}

/** Flags with one value. An empty value is not secret, and an empty environment variable would be ignored. */
function flagsIn(argv: readonly string[]): Flag[] {
  const found: Flag[] = []
  for (const [at, word] of argv.entries()) {
    if (!word.startsWith('--')) continue
    const [name, text] = word.slice(2).split(/=(.*)/s)
    const row = findSpelling(name!)
    if (row === undefined) continue
    const next = argv[at + 1]
    if (text !== undefined && text !== '') found.push({ row, at, count: 1, text })
    else if (text === undefined && next !== undefined && next !== '' && !next.startsWith('--'))
      found.push({ row, at, count: 2, text: next })
  }
  return found
}
