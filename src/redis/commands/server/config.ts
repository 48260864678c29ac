/**
 * CONFIG GET, SET, REWRITE and RESETSTAT. Directives are defined in src/config.
 */

import type { Args } from '../../../../resp/index.ts'
import { findDirective, replicatedDirectivesOf } from '../../../config/directives.ts'
import { quoteToken } from '../../../config/tokens.ts'
import { createKeyspaceStats } from '../../../store/keyspace.ts'
import { createDefragmentationStats } from '../../../store/memory/defragmentation.ts'
import { userLines } from '../acl/acl.ts'
import type { Call } from '../call.ts'
import { ADMIN, type Command, LOADING, NOSCRIPT, STALE } from '../command.ts'
import { writeHelp } from '../help-lines.ts'
import { isLocalSession } from './local-session.ts'

const HELP: readonly string[] = [
  'GET <pattern>',
  '    Return parameters matching the glob-like <pattern> and their values.',
  'SET <directive> <value>',
  '    Set the configuration <directive> to <value>.',
  'RESETSTAT',
  '    Reset statistics reported by the INFO command.',
  'REWRITE',
  '    Rewrite the configuration file.',
]

/** A directive requested by its exact name is echoed in the client's letter case. */
function get(call: Call): void {
  const { node, reply } = call
  const patterns = subcommandArgs(call)
  const found = node.config.get(patterns)
  reply.map(found.length / 2)
  for (let i = 0; i < found.length; i += 2) {
    reply.bulkText(patterns.find((pattern) => pattern.toLowerCase() === found[i]) ?? found[i]!)
    reply.bulkText(found[i + 1]!)
  }
}

function set(call: Call): void {
  const { node, session } = call
  const pairs = subcommandArgs(call)
  const isLocal = isLocalSession(session)
  if (node.directivePeers !== null && replicatedDirectivesOf(pairs).length > 0)
    return node.directivePeers.set(session, pairs, isLocal, call.mayBlock && !session.isForwarded)
  const refusal = node.config.setMany(pairs, isLocal)
  if (refusal !== undefined) return call.reply.error(`ERR ${refusal}`)
  if (replicatedDirectivesOf(pairs).some(({ name }) => name === 'requirepass'))
    node.users.setDefaultPassword(node.users.requirepassRule)
  call.reply.ok()
}

function subcommandArgs(call: Call): string[] {
  const found: string[] = []
  for (let i = 2; i < call.args.count; i++) found.push(call.args.text(i))
  return found
}

function resetStatistics(call: Call): void {
  const { statistics, connectionStats, expiry, defragmentation, scripting, users } = call.node
  statistics.reset()
  users.log.resetDenials()
  scripting.cache.evictedCount = 0
  for (const name of Object.keys(connectionStats)) connectionStats[name as keyof typeof connectionStats] = 0
  Object.assign(call.space.stats, createKeyspaceStats())
  Object.assign(defragmentation.stats, createDefragmentationStats())
  expiry.timeLimitReached = 0
  expiry.stalePercent = 0
  call.reply.ok()
}

function rewrite(call: Call): void {
  const { configFile, config, ports, log } = call.node
  if (configFile === '') {
    call.reply.error('ERR The server is running without a config file')
    return
  }
  call.node.directivePeers?.onRewrite()
  try {
    ports.writeFile(configFile, config.rewrite(ports.readFile(configFile), userConfigLines(call)))
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    log.warning('CONFIG REWRITE failed', { reason })
    call.reply.error(`ERR Rewriting config file: ${reason}`)
    return
  }
  config.onRewritten()
  if (config.text('aclfile') === '') call.node.users.onSaved()
  log.notice('configuration file rewritten')
  call.reply.ok()
}

/** Empty if `aclfile` is set, since ACL SAVE then persists the users. */
function userConfigLines({ node: { config, users } }: Call): string[] {
  if (config.text('aclfile') !== '') return []
  return userLines(users.toSave()).map((line) => line.split(' ').map(quoteToken).join(' '))
}

function help(call: Call): void {
  writeHelp(call.reply, 'CONFIG', HELP)
}

/** CONFIG SET name value [name value ...] */
function isSecretValue(args: Args, i: number): boolean {
  return i > 2 && i % 2 === 1 && findDirective(args.text(i - 1))?.isSecret === true
}

const COMMON = { flags: ADMIN | NOSCRIPT | LOADING | STALE, group: 'server', since: '2.0.0' } as const

export const configCommand: Command = {
  name: 'config',
  arity: -2,
  flags: 0,
  group: 'server',
  since: '2.0.0',
  complexity: 'Depends on subcommand',
  syntax: '',
  summary: 'Reads and changes the configuration',
  subcommands: [
    {
      ...COMMON,
      name: 'get',
      arity: -3,
      serve: get,
      complexity: 'O(N) for N directives',
      syntax: 'parameter [parameter ...]',
      summary: 'Returns the configuration parameters that match the given patterns',
    },
    {
      ...COMMON,
      name: 'set',
      arity: -4,
      serve: set,
      needsLoadedData: true,
      isSecret: isSecretValue,
      tips: ['request_policy:all_nodes', 'response_policy:all_succeeded'],
      complexity: 'O(N) for N directives',
      syntax: 'parameter value [parameter value ...]',
      summary: 'Sets configuration parameters atomically; most apply to all nodes',
    },
    {
      ...COMMON,
      name: 'resetstat',
      arity: 2,
      serve: resetStatistics,
      tips: ['request_policy:all_nodes', 'response_policy:all_succeeded'],
      complexity: 'O(1)',
      syntax: '',
      summary: 'Resets the INFO counters',
    },
    {
      ...COMMON,
      name: 'rewrite',
      arity: 2,
      serve: rewrite,
      tips: ['request_policy:all_nodes', 'response_policy:all_succeeded'],
      since: '2.8.0',
      complexity: 'O(1)',
      syntax: '',
      summary: 'Writes the current values into the configuration file',
    },
    {
      name: 'help',
      arity: 2,
      flags: LOADING | STALE,
      group: 'server',
      serve: help,
      since: '5.0.0',
      complexity: 'O(1)',
      syntax: '',
      summary: 'Lists the subcommands of CONFIG',
    },
  ],
}
