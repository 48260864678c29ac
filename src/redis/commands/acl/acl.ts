/**
 * Implements the ACL command. Changes are made by one primary and replicated to all nodes (catalogs/users.ts). The user
 * model is in src/redis/users.
 */

import { Args, splitArray } from '../../../../resp/index.ts'
import { fromLatin1 } from '../../../config/tokens.ts'
import { NO_DATABASES_RULE } from '../../users/database-rule.ts'
import type { Selector } from '../../users/selector.ts'
import { flagsOf, hasDatabaseRule, textOf, type User } from '../../users/user.ts'
import { arityError, NOT_AN_INTEGER } from '../arguments.ts'
import type { Call } from '../call.ts'
import { changeCatalog } from '../catalog-change.ts'
import { ADMIN, type Command, LOADING, NOSCRIPT, STALE } from '../command.ts'
import { commandTableOf } from '../command-table.ts'
import { ACL_CATEGORIES, categoriesOf } from '../documentation/command-info.ts'
import { subcommandSyntaxError, writeHelp } from '../help-lines.ts'
import { type Merge, runOnPeers } from '../mesh-scope.ts'
import { printable } from '../printable.ts'
import { checkPermissions, commandDeniedText, sortError } from './permissions.ts'

const HELP: readonly string[] = [
  'CAT [<category>]',
  '    List all commands that belong to <category>, or all command categories',
  '    when no category is specified.',
  'DELUSER <username> [<username> ...]',
  '    Delete a list of users.',
  'DRYRUN <username> <command> [<arg> ...]',
  '    Returns whether the user can execute the given command without executing the command.',
  'GETUSER <username>',
  "    Get the user's details.",
  'GENPASS [<bits>]',
  '    Generate a secure 256-bit user password. The optional `bits` argument can',
  '    be used to specify a different size.',
  'LIST',
  '    Show users details in config file format.',
  'LOAD',
  '    Reload users from the ACL file.',
  'LOG [<count> | RESET]',
  '    Show the ACL log entries.',
  'SAVE',
  '    Save the current config to the ACL file.',
  'SETUSER <username> <attribute> [<attribute> ...]',
  '    Create or modify a user with the specified attributes.',
  'USERS',
  '    List all the registered usernames.',
  'WHOAMI',
  '    Return the current connection username.',
]
const NO_FILE =
  'ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users in the Redis configuration.'
const BAD_BITS =
  'ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096'
const LOAD_IN_TRANSACTION =
  'ERR ACL LOAD reads the file of this node, so it cannot be part of a transaction that runs on another: send it alone'
const NOT_FOR_EDGE_KEYS = 'NOPERM a node that has only an edge key cannot read the users of other nodes'

function argsFrom({ args }: Call, first: number): string[] {
  return Array.from({ length: args.count - first }, (_, i) => args.text(first + i))
}

function writeTexts({ reply }: Call, texts: readonly string[]): void {
  reply.array(texts.length)
  for (const text of texts) reply.bulkText(text)
}

/** Writes an error reply and returns false if the subcommand has more than one argument. */
function checkAtMostOneArgument({ args, reply }: Call): boolean {
  if (args.count > 3) reply.error(subcommandSyntaxError('ACL', args.text(1)))
  return args.count <= 3
}

function writeOutcome({ reply }: Call, error: string | undefined): void {
  if (error === undefined) reply.ok()
  else reply.error(`ERR ${error}`)
}

function setUser(call: Call): void {
  const { users } = call.node
  const [name, ...rules] = argsFrom(call, 2)
  changeCatalog(call, {
    name: 'ACL',
    catalog: users.catalog,
    apply: () => writeOutcome(call, users.set(name!, rules)),
  })
}

function deleteUsers(call: Call): void {
  const { users } = call.node
  const apply = (): void => {
    const count = users.remove(argsFrom(call, 2))
    if (typeof count === 'string') writeOutcome(call, count)
    else call.reply.integer(count)
  }
  changeCatalog(call, { name: 'ACL', catalog: users.catalog, apply })
}

function load(call: Call): void {
  const { catalogOrder, config, ports, users } = call.node
  if (config.text('aclfile') === '') return call.reply.error(NO_FILE)
  if (!call.mayBlock && catalogOrder?.isPrimary === false) return call.reply.error(LOAD_IN_TRANSACTION)
  const file = users.readFile((path) => ports.readFile(path))
  if (typeof file === 'string') return writeOutcome(call, file)
  const apply = (): void => {
    const error = users.load(file.text)
    if (error === undefined) users.onSaved()
    writeOutcome(call, error)
  }
  const request = ['file', Buffer.from(file.text, 'latin1')] as const
  changeCatalog(call, {
    name: 'ACL',
    catalog: users.catalog,
    apply,
    request,
    onAcknowledged: () => users.onSaved(),
  })
}

/** Lets a command that reads the users go to the primary with its transaction, so that it runs in order with the changes. */
function forwardable(read: (call: Call) => void): Pick<Command, 'isForwardable' | 'serve'> {
  const serve = (call: Call): void =>
    call.node.catalogOrder?.isEdgeKey(call.session) ? call.reply.error(NOT_FOR_EDGE_KEYS) : read(call)
  return { serve, isForwardable: true }
}

export function userLines(users: readonly User[]): string[] {
  return users.map((user) => `user ${user.name} ${textOf(user)}`)
}

function save({ node: { config, log, ports, users }, reply }: Call): void {
  const path = config.text('aclfile')
  if (path === '') return reply.error(NO_FILE)
  try {
    ports.writeFile(fromLatin1(path), `${userLines(users.toSave()).join('\n')}\n`)
    users.onSaved()
    reply.ok()
  } catch (error) {
    log.warning('ACL SAVE failed', { reason: error instanceof Error ? error.message : String(error) })
    reply.error(
      'ERR There was an error trying to save the ACLs. Please check the server logs for more information',
    )
  }
}

/** Redis shows the default payload flag too. It is not stored, where it would count against the limit on rules. */
function withPayloadFlag(user: User): User {
  return { ...user, payloadFlag: user.payloadFlag || 'sanitize-payload' }
}

function getUser(call: Call): void {
  const { args, node, reply } = call
  const user = node.users.get(args.text(2))
  if (user === undefined) return reply.nil()
  const showsDatabases = hasDatabaseRule(user)
  const selectorFieldCount = showsDatabases ? 4 : 3
  const writeSelector = ({ channelsText, commandsText, databaseRule, keysText }: Selector): void => {
    for (const text of ['commands', commandsText, 'keys', keysText, 'channels', channelsText])
      reply.bulkText(text)
    if (!showsDatabases) return
    reply.bulkText('databases')
    reply.bulkText(databaseRule === NO_DATABASES_RULE ? '' : databaseRule.text)
  }
  const [root, ...others] = user.selectors
  const flags = flagsOf(withPayloadFlag(user))
  reply.map(3 + selectorFieldCount)
  reply.bulkText('flags')
  reply.set(flags.length)
  for (const flag of flags) reply.bulkText(flag)
  reply.bulkText('passwords')
  writeTexts(call, user.passwords)
  writeSelector(root!)
  reply.bulkText('selectors')
  reply.array(others.length)
  for (const selector of others) {
    reply.map(selectorFieldCount)
    writeSelector(selector)
  }
}

function categories(call: Call): void {
  const { args, reply } = call
  if (!checkAtMostOneArgument(call)) return
  if (args.count === 2) return writeTexts(call, ACL_CATEGORIES)
  const category = args.text(2).toLowerCase()
  if (!ACL_CATEGORIES.includes(category))
    return reply.error(`ERR Unknown category '${printable(args, 2, 128)}'`)
  const specs = commandTableOf(call).byNumber.filter((spec) => categoriesOf(spec).includes(category))
  writeTexts(
    call,
    specs.map(({ fullName }) => fullName),
  )
}

function generatePassword(call: Call): void {
  const { args, node, reply } = call
  if (!checkAtMostOneArgument(call)) return
  const bits = args.count === 2 ? 256 : call.integer(2)
  if (Number.isNaN(bits)) return reply.error(NOT_AN_INTEGER)
  if (bits <= 0 || bits > 4096) return reply.error(BAD_BITS)
  const digits = Array.from({ length: Math.ceil(bits / 4) }, () => (node.ports.secret32() & 15).toString(16))
  reply.bulkText(digits.join(''))
}

function dryRun(call: Call): void {
  const { args, node, reply, session } = call
  const user = node.users.get(args.text(2))
  if (user === undefined) return reply.error(`ERR User '${printable(args, 2, 128)}' not found`)
  const request = Args.fromList(Array.from({ length: args.count - 3 }, (_, i) => args.copy(3 + i)))
  const spec = commandTableOf(call).specOf(request)
  if (spec === undefined) return reply.error(`ERR Command '${printable(args, 3, 128)}' not found`)
  if (!spec.acceptsCount(request.count)) return reply.error(arityError(spec.fullName))
  const { at, reason } = checkPermissions(call, user, spec, request, session.database) ?? {}
  if (reason === undefined) reply.ok()
  else if (reason === 'BY' || reason === 'GET') reply.bulkText(sortError(reason))
  else if (reason === 'command') reply.bulkText(commandDeniedText(user, spec.fullName))
  else if (reason === 'database')
    reply.bulkText(`User ${user.name} has no permissions to access database ${request.text(at!)}`)
  else reply.bulkText(`User ${user.name} has no permissions to access the '${request.text(at!)}' ${reason}`)
}

function showLog(call: Call): void {
  const { args, node, nowMs, reply } = call
  const { log } = node.users
  const start = reply.mark()
  if (!checkAtMostOneArgument(call)) return
  if (args.count === 3 && args.is(2, 'RESET')) {
    log.entries = []
    reply.ok()
    return runOnPeers(call, start)
  }
  const count = args.count === 2 ? 10 : Math.max(0, call.integer(2))
  if (Number.isNaN(count)) return reply.error(NOT_AN_INTEGER)
  const entries = log.entries.slice(0, count)
  reply.array(entries.length)
  for (const { atMs, clientInfo, context, count, createdMs, id, object, reason, userName } of entries) {
    reply.map(10)
    reply.bulkText('count')
    reply.integer(count)
    for (const text of ['reason', reason, 'context', context, 'object', object, 'username', userName])
      reply.bulkText(text)
    reply.bulkText('age-seconds')
    reply.double(Math.max(0, nowMs - atMs) / 1000)
    reply.bulkText('client-info')
    reply.bulkText(clientInfo)
    reply.bulkText('entry-id')
    reply.integer(id)
    reply.bulkText('timestamp-created')
    reply.integer(Math.floor(createdMs))
    reply.bulkText('timestamp-last-updated')
    reply.integer(Math.floor(atMs))
  }
  runOnPeers(call, start, mergeNewest(count))
}

/** Merges the logs of all nodes, keeping the newest `count` entries. */
function mergeNewest(count: number): Merge {
  const ageOf = (entry: Buffer): number =>
    Number(/.*\r\nage-seconds\r\n(?:,|\$\d+\r\n)([^\r]*)/s.exec(entry.toString('latin1'))?.[1])
  return (replies, merged) => {
    const entries = replies.flatMap((reply) => splitArray(reply) ?? [])
    const kept = entries.sort((a, b) => ageOf(a) - ageOf(b)).slice(0, count)
    merged.array(kept.length)
    for (const entry of kept) merged.raw(entry, 0, entry.length)
  }
}

const FOR_ALL = {
  flags: NOSCRIPT | LOADING | STALE,
  group: 'server',
  since: '6.0.0',
  complexity: 'O(1)',
} as const
const FOR_ADMINS = { ...FOR_ALL, flags: FOR_ALL.flags | ADMIN, complexity: 'O(N) for N users' } as const

const names = (call: Call): string[] => call.node.users.all().map(({ name }) => name)

const isUserOrRule = (_args: Args, i: number): boolean => i >= 2

// biome-ignore format: one definition per line
const subcommands: readonly Command[] = [
  { ...FOR_ALL, name: 'cat', arity: -2, serve: categories, syntax: '[categoryname]', summary: 'Lists the ACL categories, or the commands in a category' },
  { ...FOR_ADMINS, name: 'deluser', arity: -3, serve: deleteUsers, changesCatalog: true, syntax: 'username [username ...]', isSecret: isUserOrRule, tips: ['request_policy:all_nodes', 'response_policy:all_succeeded'], summary: 'Deletes users on all nodes, and closes their connections' },
  { ...FOR_ADMINS, name: 'dryrun', arity: -4, ...forwardable(dryRun), since: '7.0.0', complexity: 'O(1)', syntax: 'username command [arg [arg ...]]', summary: 'Returns whether a user may send a request, without running it' },
  { ...FOR_ALL, name: 'genpass', arity: -2, serve: generatePassword, syntax: '[bits]', summary: 'Returns a random password' },
  { ...FOR_ADMINS, name: 'getuser', arity: 3, ...forwardable(getUser), complexity: 'O(N) for N rules', syntax: 'username', isSecret: isUserOrRule, summary: 'Returns the rules of a user' },
  { ...FOR_ADMINS, name: 'list', arity: 2, ...forwardable((call) => writeTexts(call, userLines(call.node.users.all().map(withPayloadFlag)))), syntax: '', summary: 'Returns all users as the lines of an ACL file' },
  { ...FOR_ADMINS, name: 'load', arity: 2, serve: load, syntax: '', summary: 'Replaces the users of all nodes by those in the ACL file of this node' },
  { ...FOR_ADMINS, name: 'log', arity: -2, serve: showLog, complexity: 'O(N) for N entries', syntax: '[count|RESET]', isMeshScoped: true, summary: 'Returns the latest denied requests and failed logins of all nodes' },
  { ...FOR_ADMINS, name: 'save', arity: 2, serve: save, syntax: '', tips: ['request_policy:all_nodes', 'response_policy:all_succeeded'], summary: 'Writes all users into the ACL file of this node' },
  { ...FOR_ADMINS, name: 'setuser', arity: -3, serve: setUser, changesCatalog: true, syntax: 'username [rule [rule ...]]', isSecret: isUserOrRule, tips: ['request_policy:all_nodes', 'response_policy:all_succeeded'], summary: 'Creates or changes a user on all nodes' },
  { ...FOR_ADMINS, name: 'users', arity: 2, ...forwardable((call) => writeTexts(call, names(call))), syntax: '', summary: 'Returns the names of all users' },
  { ...FOR_ALL, name: 'whoami', arity: 2, serve: ({ reply, session }) => reply.bulkText(session.user.name), syntax: '', restAccess: 'read', summary: 'Returns the user of this connection' },
  { ...FOR_ALL, name: 'help', arity: 2, flags: LOADING | STALE, serve: ({ reply }) => writeHelp(reply, 'ACL', HELP), syntax: '', summary: 'Lists the subcommands of ACL' },
]

export const aclCommands: readonly Command[] = [
  {
    ...FOR_ALL,
    name: 'acl',
    arity: -2,
    flags: 0,
    needsLoadedData: true,
    complexity: 'Depends on subcommand',
    syntax: '',
    summary: 'Shows and changes users and their permissions',
    subcommands,
  },
]
