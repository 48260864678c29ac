/**
 * An ACL user: enabled flag, password hashes and selectors. Users are immutable; applying rules creates a new one. The
 * text form is used for storage, replication and ACL LIST.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import { notifiedDatabaseOf } from '../../config/keyspace-events.ts'
import { EVERY_DATABASE, includesDatabase, lowestDatabase } from './database-rule.ts'
import { type CommandNames, READS, Selector, SYNTAX } from './selector.ts'

export const DEFAULT_USER = 'default'

/** Which databases a user may use at all. Each request is also checked against the databases of a single selector. */
interface DatabaseAccess {
  /** A bit mask of logical databases. */
  readonly databases: number
  /** Where the user's clients start: the lowest of `databases`, or 0 if there is none. */
  readonly homeDatabase: number
  /** Such a user could change its own rules, so there is no point in confining it. */
  readonly hasAllAdminCommands: boolean
  /** The user must neither see nor change the keys of the other databases, or their names, by any means. */
  readonly isConfined: boolean
  mayUseDatabase(database: number): boolean
}

export interface User extends DatabaseAccess {
  readonly name: string
  readonly isOn: boolean
  readonly needsNoPassword: boolean
  /** SHA-256, in hex. */
  readonly passwords: readonly string[]
  /** `sanitize-payload`, `skip-sanitize-payload` or empty. Has no effect, because payloads are always validated. */
  readonly payloadFlag: string
  /** A request is allowed if a single selector permits all of it. */
  readonly selectors: readonly Selector[]
  /** A second user whose permissions a request must also satisfy: the one that an edge node's credential is limited to. */
  readonly bound: User | null
  /** If true, permission checks can be skipped. */
  readonly isUnrestricted: boolean
}

type Draft = { -readonly [Field in keyof User]: User[Field] } & { selectors: Selector[] }

function blank(name: string, isUnrestricted: boolean): Draft {
  const login = { isOn: false, needsNoPassword: false, passwords: [], payloadFlag: '' }
  const access = databaseAccessOf(isUnrestricted ? EVERY_DATABASE : 0, isUnrestricted)
  return { name, ...login, ...access, selectors: [], bound: null, isUnrestricted }
}

function databaseAccessOf(databases: number, hasAllAdminCommands: boolean): DatabaseAccess {
  return {
    databases,
    homeDatabase: lowestDatabase(databases),
    hasAllAdminCommands,
    isConfined: databases !== EVERY_DATABASE && !hasAllAdminCommands,
    mayUseDatabase: (database) => includesDatabase(databases, database),
  }
}

/** For requests that are already authorized: those from peers, HTTP tokens and the node itself. */
export function trustedUser(name: string): User {
  return blank(name, true)
}

export const TRUSTED = trustedUser(DEFAULT_USER)

/** A user with no permissions. */
export function denyAllUser(name: string): User {
  return blank(name, false)
}

/** Returns `user` with its permissions intersected with those of `bound`. */
export function restrictUser(user: User, bound: User): User {
  if (bound.isUnrestricted) return user
  const hasAllAdminCommands = user.hasAllAdminCommands && bound.hasAllAdminCommands
  const access = databaseAccessOf(user.databases & bound.databases, hasAllAdminCommands)
  return { ...user, ...access, bound, isUnrestricted: false }
}

const BAD_HASH =
  'The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters'
const NO_SUCH_PASSWORD = 'The password you are trying to remove from the user does not exist'
/** Limits the cost of a permission check, which may scan all of a user's rules. */
export const RULES_MAX = 4096
export const TOO_MANY_RULES = `A user may have at most ${RULES_MAX} rules. Use patterns, or several users`

export interface RuleContext {
  readonly commands: CommandNames
  /** The directive acl-pubsub-default. */
  readonly startsWithAllChannels: boolean
}

/** Builds a user from scratch by applying the rules. Returns the ACL SETUSER error message on failure. */
export function userOf(name: string, tokens: readonly string[], context: RuleContext): User | string {
  // Allow one extra rule for the password that requirepass may add to a default user at the limit.
  if (tokens.length > RULES_MAX + 1) return TOO_MANY_RULES
  const rules = joinSelectors(tokens)
  if (typeof rules === 'string') return rules
  const user = blank(name, false)
  user.selectors.push(newSelector(context))
  for (const rule of rules) {
    const error = apply(user, rule, context)
    if (error !== undefined) return `Error in ACL SETUSER modifier '${rule}': ${error}`
  }
  const { selectors } = user
  const hasAllAdminCommands = allowAllAdminCommands(selectors, context.commands)
  Object.assign(user, databaseAccessOf(databasesOf(selectors), hasAllAdminCommands))
  for (const selector of selectors) selector.limitTo(user.databases, hasAllAdminCommands)
  const [{ commands, databases, hasAllChannels, hasAllKeys }] = selectors as [Selector]
  user.isUnrestricted = hasAllKeys && hasAllChannels && databases === EVERY_DATABASE && !commands.includes(0)
  return user
}

function allowAllAdminCommands(selectors: readonly Selector[], names: CommandNames): boolean {
  // The default user takes this path, so a node does not have to list the category while it starts.
  if (!selectors[0]!.commands.includes(0)) return true
  return names
    .inCategory('admin')!
    .every((command) => selectors.some(({ commands }) => commands[command] === 1))
}

/**
 * A selector without a database rule allows all databases. That counts only if it allows a data command. Otherwise
 * `(+ping)`, or the empty root selector of `(db=3 ~* +@read)`, would end the user's confinement.
 */
function databasesOf(selectors: readonly Selector[]): number {
  if (!hasDatabaseRule({ selectors })) return EVERY_DATABASE
  return selectors
    .filter((selector) => selector.hasDatabaseRule || selector.allowsDataCommands)
    .reduce((databases, { databaseRule }) => databases | databaseRule.databases, 0)
}

/** Users without such a rule are shown as in Redis, whose clients do not expect Valkey's additions. */
export function hasDatabaseRule({ selectors }: Pick<User, 'selectors'>): boolean {
  return selectors.some((selector) => selector.hasDatabaseRule)
}

function newSelector({ commands, startsWithAllChannels }: RuleContext): Selector {
  const selector = new Selector(commands)
  selector.hasAllChannels = startsWithAllChannels
  return selector
}

/** Rejoins parenthesized selectors that span several tokens. */
function joinSelectors(tokens: readonly string[]): string[] | string {
  const rules: string[] = []
  let openedBy: string | undefined
  for (const token of tokens) {
    rules.push(openedBy === undefined ? token : `${rules.pop()} ${token}`)
    if (token.endsWith(')')) openedBy = undefined
    else if (token.startsWith('(')) openedBy ??= token
  }
  return openedBy === undefined ? rules : `Unmatched parenthesis in acl selector starting at '${openedBy}'.`
}

function apply(user: Draft, rule: string, context: RuleContext): string | undefined {
  const lower = rule.toLowerCase()
  if (rule === '') return undefined
  if ('>#<!'.includes(rule[0]!)) return changePasswords(user, rule)
  if (rule[0] === '(') return addSelector(user, rule.slice(1, -1), context)
  if (lower === 'on' || lower === 'off') user.isOn = lower === 'on'
  else if (lower === 'sanitize-payload' || lower === 'skip-sanitize-payload') user.payloadFlag = lower
  else if (lower === 'nopass' || lower === 'resetpass') {
    user.needsNoPassword = lower === 'nopass'
    user.passwords = []
  } else if (lower === 'clearselectors') user.selectors.length = 1
  else if (lower === 'reset') {
    const selectors = [newSelector(context)]
    Object.assign(user, blank(user.name, false), { payloadFlag: 'sanitize-payload', selectors })
  } else return user.selectors[0]!.apply(rule)
  return undefined
}

function changePasswords(user: Draft, rule: string): string | undefined {
  const isPlain = rule[0] === '>' || rule[0] === '<'
  const hash = isPlain ? hashOf(Buffer.from(rule.slice(1), 'latin1')).toString('hex') : rule.slice(1)
  if (!/^[0-9a-f]{64}$/.test(hash)) return BAD_HASH
  const isKnown = user.passwords.includes(hash)
  if (rule[0] === '>' || rule[0] === '#') {
    if (!isKnown) user.passwords = [...user.passwords, hash]
    user.needsNoPassword = false
  } else if (isKnown) user.passwords = user.passwords.filter((other) => other !== hash)
  else return NO_SUCH_PASSWORD
  return undefined
}

function addSelector(user: Draft, rules: string, context: RuleContext): string | undefined {
  const selector = newSelector(context)
  const tokens = rules.split(' ').filter((token) => token !== '')
  if (tokens.length > RULES_MAX) return SYNTAX
  for (const token of tokens) {
    // A trailing `)` would end the selector when the user's text form is parsed again.
    const error = token.endsWith(')') ? SYNTAX : selector.apply(token)
    if (error !== undefined) return error
  }
  user.selectors.push(selector)
  return undefined
}

export function flagsOf({ isOn, needsNoPassword, payloadFlag }: User): string[] {
  return [isOn ? 'on' : 'off', needsNoPassword ? 'nopass' : '', payloadFlag].filter((flag) => flag !== '')
}

/** The rules for commands, keys, channels and databases. */
export function permissionsOf(user: User): string {
  const showsDatabases = hasDatabaseRule(user)
  const texts = user.selectors.map((selector) => selector.text(showsDatabases))
  return texts.map((text, i) => (i === 0 ? text : `(${text})`)).join(' ')
}

/** All of the user's rules, separated by single spaces. */
export function textOf(user: User): string {
  return [...flagsOf(user), ...user.passwords.map((hash) => `#${hash}`), permissionsOf(user)].join(' ')
}

/** Compares hashes, so timing reveals neither a password's length nor how many bytes match. */
export function checkPassword(user: User, password: Uint8Array): boolean {
  const given = hashOf(password)
  const isMatch = user.passwords.some((hash) => timingSafeEqual(given, Buffer.from(hash, 'hex')))
  return user.isOn && (user.needsNoPassword || isMatch)
}

/** True if the user is enabled and requires no password. */
export function isPasswordless({ isOn, needsNoPassword }: User): boolean {
  return isOn && needsNoPassword
}

/** True if the user may run this command. The same selector must also allow all keys if `onAllKeys` is set, and any given `database`. */
export function mayRun(user: User, command: number, onAllKeys = false, database?: number): boolean {
  if (user.isUnrestricted) return true
  const isAllowed = user.selectors.some(
    (selector) =>
      selector.commands[command] === 1 &&
      !selector.withholds(command) &&
      (selector.hasAllKeys || !onAllKeys) &&
      (database === undefined || includesDatabase(selector.databases, database)),
  )
  return isAllowed && (user.bound === null || mayRun(user.bound, command, onAllKeys, database))
}

export function mayAccessChannel(user: User, channel: string, isPattern: boolean): boolean {
  if (user.isUnrestricted) return true
  const bytes = Buffer.from(channel, 'latin1')
  const isAllowed = user.selectors.some((selector) =>
    selector.allowsChannel(bytes, 0, bytes.length, isPattern),
  )
  return isAllowed && (user.bound === null || mayAccessChannel(user.bound, channel, isPattern))
}

/** Whether the user may learn what happens to the keys of a logical database, through tracking or notifications. */
export function maySeeDatabase(user: User, database: number): boolean {
  return !user.isConfined || user.mayUseDatabase(database)
}

/** Channels are shared by all users, but the name of a notification channel may contain a key. */
export function maySeeChannel(user: User, channel: string): boolean {
  const database = user.isConfined ? notifiedDatabaseOf(channel) : undefined
  return database === undefined || user.mayUseDatabase(database)
}

export function mayReadKey(user: User, key: Uint8Array): boolean {
  if (user.isUnrestricted) return true
  const isAllowed = user.selectors.some((selector) => selector.allowsKey(key, 0, key.length, READS))
  return isAllowed && (user.bound === null || mayReadKey(user.bound, key))
}

function hashOf(bytes: Uint8Array): Buffer {
  return createHash('sha256').update(bytes).digest()
}
