/**
 * Generates docs/reference/commands.md from the command definitions. A test compares the output with the file to keep them in
 * sync.
 */
import type { Group } from '../../../src/commands/command.ts'
import type { CommandSpec } from '../../../src/commands/command-spec.ts'
import type { CommandTable } from '../../../src/commands/command-table.ts'
import { deprecationOf } from '../../../src/commands/documentation/command-tips.ts'

const TITLES: readonly (readonly [group: Group, title: string])[] = [
  ['string', 'Strings'],
  ['bitmap', 'Bits'],
  ['hash', 'Hashes'],
  ['list', 'Lists'],
  ['set', 'Sets'],
  ['sorted-set', 'Sorted sets'],
  ['stream', 'Streams'],
  ['hyperloglog', 'HyperLogLogs'],
  ['geo', 'Geo'],
  ['json', 'JSON'],
  ['generic', 'Keys'],
  ['pubsub', 'Publish and subscribe'],
  ['transactions', 'Transactions'],
  ['scripting', 'Scripts and functions'],
  ['connection', 'Connections'],
  ['cluster', 'Cluster'],
  ['server', 'Server'],
]

export function commandsPage(table: CommandTable): string {
  const lines = [
    '# Commands',
    '',
    'This page is generated from the tables in `src/commands/`; `test/unit/commands/docs.test.ts` fails when they differ.',
    '',
    'Commands answer as Redis 7.0.15 answers them, and newer ones as [Valkey 9 or Redis 8](redis-compatibility.md). "Since" is the version of Redis that brought',
    'the command; of MESH, which is ours, the version of HyperCache. How to add a command is told in',
    '[adding-a-command.md](../inside/adding-a-command.md).',
  ]
  for (const [group, title] of TITLES) {
    const rows = table.specs.filter((spec) => spec.group === group).sort((a, b) => (a.name < b.name ? -1 : 1))
    if (rows.length === 0) continue
    lines.push('', `## ${title}`, '', '| Command | What it does | Cost | Since |', '|---|---|---|---|')
    for (const spec of rows) lines.push(...linesOf(spec))
  }
  return `${lines.join('\n')}\n`
}

function linesOf(spec: CommandSpec): string[] {
  if (spec.subcommands.length === 0) return [lineOf(spec)]
  const subcommands = [...spec.subcommands].sort((a, b) => (a.name < b.name ? -1 : 1)).map(lineOf)
  const hasHandler = spec.run !== undefined || spec.serve !== undefined
  return hasHandler ? [lineOf(spec), ...subcommands] : subcommands
}

function lineOf(spec: CommandSpec): string {
  const commandName = spec.fullName.toUpperCase().replace('|', ' ')
  const call = spec.syntax === '' ? commandName : `${commandName} ${spec.syntax}`
  const replaced = deprecationOf(spec.fullName)?.replacedBy.replace('`!GET`', '`GET`')
  const summary =
    replaced === undefined ? spec.summary : `${spec.summary}. Kept for old clients: use ${replaced}`
  return `| \`${call.replaceAll('|', '\\|')}\` | ${cell(summary)} | ${cell(spec.complexity)} | ${spec.since} |`
}

function cell(text: string): string {
  return text.replaceAll('|', '\\|').replaceAll('<', '&lt;').replaceAll('*', '\\*')
}
