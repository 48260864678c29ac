/**
 * Generates docs/reference/commands.md from the command definitions. A test compares the output with the file to keep them in
 * sync.
 */
import type { Group } from '../../../../src/redis/commands/command.ts'
import type { CommandSpec } from '../../../../src/redis/commands/command-spec.ts'
import type { CommandTable } from '../../../../src/redis/commands/command-table.ts'

const TITLES: readonly (readonly [group: Group, title: string])[] = [
  ['string', 'Strings'],
  ['bitmap', 'Bitmaps'],
  ['hash', 'Hashes'],
  ['list', 'Lists'],
  ['set', 'Sets'],
  ['sorted-set', 'Sorted sets'],
  ['stream', 'Streams'],
  ['hyperloglog', 'HyperLogLogs'],
  ['geo', 'Geospatial indexes'],
  ['json', 'JSON'],
  ['generic', 'Keys'],
  ['pubsub', 'Pub/Sub'],
  ['transactions', 'Transactions'],
  ['scripting', 'Scripts and functions'],
  ['connection', 'Connections'],
  ['cluster', 'Cluster'],
  ['server', 'Server'],
]

export function commandsPage(table: CommandTable): string {
  const lines = [
    '# Command reference',
    '',
    '<!-- Generated from the definitions in src/redis/commands. Do not edit. -->',
    '',
    'This page lists every supported command. Replies match Redis 7.4, or Valkey 9 and Redis 8 for newer commands. See',
    '[Redis compatibility](redis-compatibility.md) for differences and unsupported commands.',
    '',
    '"Since" is the Redis or Valkey version that introduced the command, or the HyperCache version for `MESH` commands.',
    'A *mesh* is a cluster of HyperCache nodes.',
    'To implement another command, see [Adding a command](../internals/adding-a-command.md).',
  ]
  for (const [group, title] of TITLES) {
    const rows = table.specs.filter((spec) => spec.group === group).sort((a, b) => (a.name < b.name ? -1 : 1))
    if (rows.length === 0) continue
    lines.push('', `## ${title}`, '', '| Command | Description | Complexity | Since |', '|---|---|---|---|')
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
  const replaced = spec.deprecated?.replacedBy.replace('`!GET`', '`GET`')
  const summary =
    replaced === undefined ? spec.summary : `${spec.summary}. Deprecated in favor of ${replaced}`
  return `| \`${call.replaceAll('|', '\\|')}\` | ${cell(summary)} | ${cell(spec.complexity)} | ${spec.since} |`
}

function cell(text: string): string {
  return text.replaceAll('|', '\\|').replaceAll('<', '&lt;').replaceAll('*', '\\*')
}
