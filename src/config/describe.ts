/**
 * Generates `--help` and docs/reference/configuration.md from the directive definitions. A test checks that the committed
 * page is up to date.
 */
import { type Directive, isReplicatedDirective } from './directive.ts'
import { directives, supportedDirectives } from './directives.ts'

const HELP_COLUMNS = 100
const PAGE_COLUMNS = 126

export function supportLevel(directive: Directive): 'used' | 'accepted' | 'refused' {
  if (directive.refusal !== undefined) return 'refused'
  return directive.notice === undefined ? 'used' : 'accepted'
}

/** For example `int, seconds, 0 to 65535`. */
function kind(directive: Directive): string {
  const parts: string[] = [directive.values === undefined ? directive.type : directive.values.join(' \\| ')]
  if (directive.unit !== undefined) parts.push(directive.unit)
  const isBounded = directive.max !== undefined && directive.max < 2 ** 31 - 1
  if (isBounded) parts.push(`${directive.min} to ${directive.max}`)
  return parts.join(', ')
}

export function helpText(): string {
  const lines = [
    'Usage: hypercache start [file] [--config file] [--name value ...]',
    '',
    'Every directive is a flag (--maxmemory 1gb), an environment variable (HYPERCACHE_MAXMEMORY=1gb) and a line',
    'of the file (maxmemory 1gb). Flags override the environment, which overrides the file.',
    '',
    '  --config <file>  read a file in the style of redis.conf',
    '  --help           print this help and exit',
    '  --version        print the version and exit',
    '',
  ]
  for (const directive of supportedDirectives) {
    if (supportLevel(directive) !== 'used') continue
    lines.push(
      `  --${directive.name} <${directive.values?.join('|') ?? directive.type}>${directive.default === '' ? '' : `  [${directive.default}]`}`,
    )
    lines.push(...wrap(directive.doc, HELP_COLUMNS - 6).map((line) => `      ${line}`))
  }
  return `${lines.join('\n')}\n`
}

function wrap(text: string, width: number): string[] {
  const lines: string[] = []
  let line = ''
  for (const word of text.split(' ')) {
    if (line !== '' && line.length + 1 + word.length > width) {
      lines.push(line)
      line = word
    } else {
      line = line === '' ? word : `${line} ${word}`
    }
  }
  return [...lines, line]
}

function code(text: string): string {
  return text === '' ? '(empty)' : `\`${text}\``
}

function escapeCell(text: string): string {
  return text.replaceAll('|', '\\|').replaceAll('<', '&lt;')
}

function formatTableRow(directive: Directive): string {
  const older = directive.aliases === undefined ? '' : ` Also \`${directive.aliases.join('`, `')}\`.`
  const when = isReplicatedDirective(directive) ? 'mesh' : directive.isMutable ? 'node' : 'start'
  const scope = directive.isMeshWide ? ' **Must be the same on every node.**' : ''
  return `| \`${directive.name}\` | ${kind(directive)} | ${code(directive.default)} | ${when} | ${escapeCell(directive.doc)}${scope}${older} |`
}

/** Lists the ignored directives, grouped by reason. */
function acceptedLines(): string[] {
  const accepted = directives.filter((directive) => supportLevel(directive) === 'accepted')
  return [...new Set(accepted.map(({ notice }) => notice))].flatMap((reason) => {
    const names = accepted.filter(({ notice }) => notice === reason).map(({ name }) => code(name))
    return wrap(`${names.join(', ')}: ${reason}.`, PAGE_COLUMNS).map(
      (line, at) => (at === 0 ? '- ' : '  ') + line,
    )
  })
}

const CHANGES = [
  '## Changing a running mesh',
  '',
  'The column "Changed" says what `CONFIG SET` does:',
  '',
  '- **mesh**: the directive is mesh-wide. `CONFIG SET` on any node changes all nodes, including those that join or return later.',
  '- **node**: it changes only the node that receives it.',
  '- **start**: it is refused. The value is read at start.',
  '',
  '**A value set mesh-wide by `CONFIG SET` overrides the file**, the environment and the flags of every node, even after',
  'a restart. **The exception is a value that has changed in the configuration since**: the node that restarts with it uses it, and',
  'so do nodes that join with the same value. Until a directive is set by `CONFIG SET`, each node follows its own configuration. Without [persistence](disk.md), a restart of all nodes undoes the',
  'change, and `hypercache doctor` reports each such value. To keep it, change the configuration of each node, or send each one',
  '`CONFIG REWRITE`, which writes the current values to its file. Each node lowers `maxmemory` to its `memory-cap`.',
  '',
  '`OK` means that a majority of the nodes that own slots have the change. Without a reachable majority the reply is `-NOREPLICAS`',
  'after three seconds, and nothing has changed. After `-TIMEOUT` some nodes have the change, and pass it on when they reach the',
  'others. Inside `MULTI` the reply does not wait for the other nodes. If two changes are concurrent, the later one wins everywhere.',
  '',
  'Some directives must have the same value on every node, and are marked accordingly. If they differ, `hypercache status` reports them.',
]

/** The text of docs/reference/configuration.md. */
export function configurationPage(): string {
  const page = [
    '# Configuration',
    '',
    'This page is generated from the tables in `src/config/`; `test/unit/config` fails when they differ.',
    '',
    'A directive is given as a flag (`--maxmemory 1gb` or `--maxmemory=1gb`), as an environment variable',
    '(`HYPERCACHE_MAXMEMORY=1gb`, dashes become underscores) or as a line of a file in the style of `redis.conf`',
    '(`maxmemory 1gb`; name the file with `--config file`, `HYPERCACHE_CONFIG` or as the first argument after `start`).',
    'Flags override the environment, which overrides the file, which overrides the defaults.',
    '',
    'Memory: `1k` is 1000 bytes, `1kb` is 1024; `m`, `mb`, `g`, `gb` likewise. In a file, `include other.conf` reads',
    'another file at that position, `#` begins a comment, and a directive may be set only once per file (an included',
    'file may be overridden). An unknown directive is an error that suggests the nearest known name. `CONFIG GET` returns',
    `\`(hidden)\` for a password that is set.`,
    '',
    ...CHANGES,
    '',
    '## Directives',
    '',
    '| Name | Value | Default | Changed | Meaning |',
    '|---|---|---|---|---|',
    ...directives.filter((directive) => supportLevel(directive) === 'used').map(formatTableRow),
    '',
    '## Accepted for compatibility',
    '',
    'These may be in a file that comes from Redis. `CONFIG GET` returns their value, and they have no effect; a value',
    'other than the default is logged once at start.',
    '',
    ...acceptedLines(),
    '',
    '## Refused',
    '',
    'It would be dangerous to ignore these, so any value but the default is an error.',
    '',
    '| Name | Why |',
    '|---|---|',
    ...directives
      .filter((directive) => supportLevel(directive) === 'refused')
      .map((directive) => `| \`${directive.name}\` | ${escapeCell(directive.refusal!)} |`),
  ]
  return `${page.join('\n')}\n`
}
