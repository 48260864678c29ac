/**
 * ACL permission checks: the databases first, then the command, its keys and its channels. As in Redis, the error message
 * depends on the context (plain request, EXEC or script).
 *
 * The coordinator checks each request once. Only commands inside a script or transaction are checked where they run, so
 * those requests carry the user's ACL rules when forwarded (routing/forwarding/user-wrapper.ts). If a user is limited
 * by a second user's permissions, both are checked.
 */

import type { Args } from '../../../../resp/index.ts'
import { clientLine } from '../../session/client-line.ts'
import { UNDECIDED } from '../../session/logins.ts'
import type { Session } from '../../session/session.ts'
import type { WaitCheck } from '../../session/waiters.ts'
import type { AclEvent } from '../../users/acl-log.ts'
import { EVERY_DATABASE, includesDatabase } from '../../users/database-rule.ts'
import { type CommandNames, READS, type Selector, WRITES } from '../../users/selector.ts'
import type { User } from '../../users/user.ts'
import { readInteger } from '../arguments.ts'
import type { Call } from '../call.ts'
import { NO_AUTH, PUBSUB } from '../command.ts'
import type { CommandSpec } from '../command-spec.ts'
import type { CommandTable } from '../command-table.ts'
import { isSelectable } from '../connection/connection.ts'
import { ACL_CATEGORIES, categoriesOf } from '../documentation/command-info.ts'
import { keyAccessFlags } from '../key-specs.ts'

export interface Denial {
  /** `BY` and `GET` are the SORT options that read keys not listed in the request. */
  readonly reason: 'database' | 'command' | 'key' | 'channel' | 'BY' | 'GET'
  /** Index of the denied argument. */
  readonly at: number
}

export const NO_DATABASE_PERMISSION = 'No permissions to access database'

const DATABASE_DENIED: Denial = { reason: 'database', at: 0 }
const COMMAND_DENIED: Denial = { reason: 'command', at: 0 }
const positions: number[] = []

/** `database` is the selected one. */
export function checkPermissions(
  call: Call,
  user: User,
  spec: CommandSpec,
  args: Args,
  database: number,
): Denial | undefined {
  if (user.isUnrestricted || (spec.flags & NO_AUTH) !== 0) return undefined
  let denial: Denial | undefined
  for (const selector of user.selectors) {
    const found =
      checkDatabases(selector, call, spec, args, database) ?? checkSelector(selector, call, spec, args)
    if (found === undefined)
      return user.bound === null ? undefined : checkPermissions(call, user.bound, spec, args, database)
    if (denial === undefined || isMoreSpecific(found, denial)) denial = found
  }
  return denial ?? COMMAND_DENIED
}

/** A denial is more specific if its selector has accepted the databases, or else more arguments. */
function isMoreSpecific(denial: Denial, other: Denial): boolean {
  if ((denial.reason === 'database') !== (other.reason === 'database')) return other.reason === 'database'
  return denial.at > other.at
}

function checkDatabases(
  { databases }: Selector,
  call: Call,
  spec: CommandSpec,
  args: Args,
  selected: number,
): Denial | undefined {
  if (databases === EVERY_DATABASE) return undefined
  const { databaseUse, findDatabases } = spec.databaseChecks
  if (databaseUse === 'all') return DATABASE_DENIED
  const at = findDatabases === undefined ? 0 : findDeniedDatabase(databases, call, args, findDatabases(args))
  // Valkey reports the name of COPY instead of its argument.
  if (at !== 0) return spec.name === 'copy' ? DATABASE_DENIED : { reason: 'database', at }
  return databaseUse === 'selected' && !includesDatabase(databases, selected) ? DATABASE_DENIED : undefined
}

/** Returns the index of the argument, or 0. If any argument is not a database, the command fails with its own error. */
function findDeniedDatabase(
  databases: number,
  call: Call,
  args: Args,
  candidates: readonly number[],
): number {
  let deniedAt = 0
  for (const at of candidates) {
    const database = databaseAt(args, at)
    if (!isSelectable(database, call.node.config)) return 0
    if (!includesDatabase(databases, database)) deniedAt ||= at
  }
  return deniedAt
}

function databaseAt({ bytes, ends, starts }: Args, at: number): number {
  return readInteger(bytes, starts[at]!, ends[at]!)
}

function checkSelector(selector: Selector, call: Call, spec: CommandSpec, args: Args): Denial | undefined {
  if (selector.commands[spec.number] === 0) {
    const allowed =
      args.count > 1 && selector.firstArguments.get(spec.number)?.has(args.text(1).toLowerCase())
    if (allowed !== true) return COMMAND_DENIED
  }
  if (selector.isConfined && !spec.databaseChecks.isOpenToConfinedUsers) return DATABASE_DENIED
  const { bytes, ends, starts } = args
  if ((spec.flags & PUBSUB) !== 0) {
    // Unsubscribing is always allowed.
    if (spec.channels === undefined) return undefined
    const last = spec.channels === 'first' ? 1 : args.count - 1
    for (let at = 1; at <= last; at++)
      if (!selector.allowsChannel(bytes, starts[at]!, ends[at]!, spec.channels === 'patterns'))
        return { reason: 'channel', at }
    return undefined
  }
  if (selector.hasAllKeys) return undefined
  spec.keysOf(call, args, positions)
  for (let i = 0; i < positions.length; i++) {
    const at = positions[i]!
    if (
      !selector.allowsKey(
        bytes,
        starts[at]!,
        ends[at]!,
        requiredPermissions(keyAccessFlags(spec.keySpecs, args, i)),
      )
    )
      return { reason: 'key', at }
  }
  return spec.indirectKeys === undefined || selector.readsAllKeys ? undefined : sortDenial(args)
}

function requiredPermissions(accessFlags: readonly string[]): number {
  const writes =
    accessFlags.includes('update') || accessFlags.includes('insert') || accessFlags.includes('delete')
  return (accessFlags.includes('access') ? READS : 0) | (writes ? WRITES : 0)
}

function sortDenial(args: Args): Denial | undefined {
  for (let at = 2; at + 1 < args.count; at++) {
    if (args.is(at, 'GET')) return { reason: 'GET', at }
    if (args.is(at, 'BY') && args.text(at + 1).includes('*')) return { reason: 'BY', at }
    if (args.is(at, 'BY') || args.is(at, 'STORE')) at++
  }
  return undefined
}

const RULES_CHANGED =
  'NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command is no longer allowed for the following reason: no permission'
const DENIED_AT_EXEC = {
  database: RULES_CHANGED,
  command: `${RULES_CHANGED} to execute the command or subcommand`,
  key: `${RULES_CHANGED} to touch the specified keys`,
  channel: `${RULES_CHANGED} to access one of the channels used as arguments`,
} as const

export function commandDeniedText(user: User, command: string): string {
  return `User ${user.name} has no permissions to run the '${command}' command`
}

function deniedText(user: User, reason: Denial['reason'], object: string): string {
  if (reason === 'command') return commandDeniedText(user, object)
  return reason === 'database' ? NO_DATABASE_PERMISSION : `No permissions to access a ${reason}`
}

export function sortError(option: string): string {
  return `ERR ${option} option of SORT denied due to insufficient ACL permissions.`
}

/** `aclErrorOf` for a request that has just arrived. In a transaction, it is checked as if the queued SELECTs had run. */
export function authorizeRequest(
  call: Call,
  session: Session,
  spec: CommandSpec,
  args: Args,
): string | undefined {
  const { transaction } = session
  const database =
    transaction === null || transaction.database === -1 ? session.database : transaction.database
  const error = aclErrorOf(call, session, spec, args, 'request', database)
  if (error === undefined && transaction !== null && spec.name === 'select') {
    const selected = databaseAt(args, 1)
    if (isSelectable(selected, call.node.config)) transaction.database = selected
  }
  return error
}

/** Returns an error message if the session's user may not run this request, and records the denial for ACL LOG. */
export function aclErrorOf(
  call: Call,
  session: Session,
  spec: CommandSpec,
  args: Args,
  origin: 'request' | 'exec' | 'script',
  database = session.database,
): string | undefined {
  const { user } = session
  const denial =
    user === UNDECIDED && spec.name === 'ping'
      ? undefined
      : checkPermissions(call, user, spec, args, database)
  if (denial === undefined) return undefined
  const { at, reason } = denial
  if (reason === 'BY' || reason === 'GET') return sortError(reason)
  const object = at === 0 ? spec.fullName : args.text(at)
  const sessionContext: AclEvent['context'] = session.transaction === null ? 'toplevel' : 'multi'
  const context = origin === 'script' ? 'lua' : sessionContext
  const { node } = call
  const nowMs = node.ports.wallMs()
  const clientInfo = clientLine(session, nowMs)
  node.users.log.add({ reason, context, object, userName: user.name, clientInfo, atMs: nowMs })
  if (origin === 'exec') return DENIED_AT_EXEC[reason]
  const text = deniedText(user, reason, object)
  return origin === 'script' ? `ERR ACL failure in script: ${text}` : `NOPERM ${text}`
}

/**
 * Fails the session's blocked request if its user may no longer send it. Redis checks this when the request is woken.
 * Here that may happen on another node, which does not know the user, so the check runs when the rules change.
 */
export function reauthorizeBlocked(call: Call, session: Session): void {
  const { router, statistics, waiters } = call.node
  const check: WaitCheck = (spec, args) => aclErrorOf(call, session, spec as CommandSpec, args, 'request')
  // The reply to a forwarded request is counted when it is delivered.
  router?.recheckWait(session, check)
  const rejected = waiters.recheck(session, check) as CommandSpec | undefined
  if (rejected === undefined) return
  statistics.rejectedCalls[rejected.number]!++
  statistics.countError('NOPERM')
}

/** Adapts the command table to the name and category lookups that ACL rules need. */
export function commandNamesOf(table: CommandTable): CommandNames {
  const byName = new Map(table.byNumber.map((spec) => [spec.fullName, spec]))
  const byCategory = new Map<string, number[]>()
  return {
    count: table.byNumber.length,
    isDataCommand: (command) => table.byNumber[command]!.run !== undefined,
    isOpenToConfinedUsers: (command) => table.byNumber[command]!.databaseChecks.isOpenToConfinedUsers,
    named(name) {
      const spec = byName.get(name)
      return spec && [spec.number, ...spec.subcommands.map(({ number }) => number)]
    },
    inCategory(categoryName) {
      const category = ACL_CATEGORIES.find((candidate) => candidate === categoryName)
      if (category === undefined) return undefined
      if (!byCategory.has(category)) {
        const specs = table.byNumber.filter((spec) => categoriesOf(spec).includes(category))
        byCategory.set(
          category,
          specs.map(({ number }) => number),
        )
      }
      return byCategory.get(category)
    },
  }
}
