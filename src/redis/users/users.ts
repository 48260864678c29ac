/**
 * This node's view of the mesh-wide ACL users. A user's definition comes from the first of these sources that has it:
 *
 * 1. The user's own entry in `catalog`, written by ACL SETUSER or ACL LOAD, or its tombstone if it was deleted.
 * 2. The entry in `file`, which holds all users from a file. Every node with users in its files writes this entry at
 *    startup, so the most recently started node wins: a rolling restart applies an edited file and removes the users
 *    missing from it.
 * 3. For the default user, requirepass.
 *
 * A node that has just started has only its own files, which may list users that have since been deleted. Until it has
 * received the mesh's users (`isKnown`), it therefore admits only the administrators in those files, and only from the
 * local machine.
 */

import type { Config } from '../../config/index.ts'
import { fromLatin1, splitTokens } from '../../config/tokens.ts'
import type { AclSummary } from '../../config/weaknesses.ts'
import { wallMsOf } from '../../store/hybrid-logical-clock.ts'
import { bytesOf, Catalog, type CatalogEntry } from '../scripting/catalog.ts'
import { OrderedCatalog } from '../scripting/ordered-catalog.ts'
import { AclLog } from './acl-log.ts'
import { type CommandNames, SPACE } from './selector.ts'
import {
  DEFAULT_USER,
  denyAllUser,
  isPasswordless,
  mayRun,
  RULES_MAX,
  restrictUser,
  TOO_MANY_RULES,
  textOf,
  type User,
  userOf,
} from './user.ts'

/**
 * Name of the catalog entry that holds a file's users. It cannot collide with a user name, which never contains a
 * space.
 */
const FILE = 'the file'
const USERS_BYTES_MAX = 32 * 2 ** 20
/** Limited because a user's rules are sent along with each script it runs. */
const TEXT_LENGTH_MAX = 65_536
const FORWARDED_CACHE_MAX = 256
const LOCKOUT =
  'This change would leave no user who can log in and run ACL SETUSER. Create another administrator first'
const FULL = 'The mesh has reached its user limit. Delete some'

export class Users {
  readonly catalog = new OrderedCatalog()
  readonly file = new Catalog({ onChanged() {} })
  readonly log = new AclLog()
  /** False until this node has received the mesh's users. */
  isKnown = true
  /**
   * Set if this is an edge node that authenticates with an edge key, a credential tied to this ACL user. All clients of
   * the node are limited to that user's permissions.
   */
  edgeUser: string | undefined = undefined
  /** Set if the users in this node's files are invalid, in which case the node must not start. */
  readonly startError: string | undefined
  /** Called when any user may have changed. */
  onChanged: () => void = () => {}
  readonly #config: Config
  readonly #commands: CommandNames
  readonly #localUsers: ReadonlyMap<string, User>
  #all: ReadonlyMap<string, User> = new Map()
  #default!: User
  #sharesFile = false
  /** The users that a restart from this node's files would produce. */
  #savedText: string
  /** Parse caches keyed by name and rule text, for catalog users and for users sent with forwarded requests. */
  #parsed = new Map<string, User>()
  readonly #forwarded = new Map<string, User>()

  constructor(config: Config, commands: CommandNames, readFile: (path: string) => string) {
    this.#config = config
    this.#commands = commands
    this.catalog.bytesMax = USERS_BYTES_MAX
    // Without its tombstone, a deleted user would come back from a file.
    this.catalog.tombstonesMax = Number.POSITIVE_INFINITY
    const localUsers = this.#readFiles(readFile)
    this.#localUsers = typeof localUsers === 'string' ? new Map() : localUsers
    this.startError = typeof localUsers === 'string' ? localUsers : undefined
    this.refresh()
    this.#savedText = fileTextOf(this.all().filter(({ name }) => this.#localUsers.has(name)))
  }

  /** The user of a client that has not logged in. */
  get default(): User {
    return this.#default
  }

  /** Returns the user with the effective permissions it has for clients of this node. */
  get(name: string): User | undefined {
    // A node with an edge key receives no administrator passwords, so its default user comes from the local
    // configuration.
    const isLocal = this.edgeUser !== undefined && name === DEFAULT_USER
    const user = isLocal ? (this.#localUsers.get(name) ?? this.#byRequirepass()) : this.#all.get(name)
    if (user === undefined || this.edgeUser === undefined || !this.isKnown) return user
    return restrictUser(user, this.ofEdgeKey(this.edgeUser))
  }

  /**
   * Returns the catalog's version of a user, even before `isKnown`. It may be stale, so never use it for
   * authentication.
   */
  lastKnown(name: string): User | undefined {
    const text = this.#linesOf(this.#entries()).get(name)
    return text === undefined ? this.#all.get(name) : this.#parse(name, text, this.#parsed)
  }

  /** Returns all users, sorted by name. */
  all(): User[] {
    return [...this.#all.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** The users to write to a file. Omits the default user if it is derived from requirepass alone. */
  toSave(): User[] {
    const { hasOwnDefault } = this
    return this.all().filter(({ name }) => name !== DEFAULT_USER || hasOwnDefault)
  }

  onSaved(): void {
    this.#savedText = fileTextOf(this.toSave())
  }

  get summary(): AclSummary {
    const passwordlessNames = this.all().flatMap((user) => (isPasswordless(user) ? user.name : []))
    return {
      passwordlessNames: passwordlessNames,
      areSaved: this.edgeUser !== undefined || fileTextOf(this.toSave()) === this.#savedText,
    }
  }

  /** An edge key grants nothing while its user is missing or disabled. */
  ofEdgeKey(name: string): User {
    const user = this.#all.get(name)
    return user?.isOn ? user : denyAllUser(name)
  }

  /** Parses the user rules sent with a forwarded request. Returns undefined if they are invalid. */
  forwardedUser(name: string, rules: string): User | undefined {
    if (rules.length > TEXT_LENGTH_MAX) return undefined
    if (this.#forwarded.size >= FORWARDED_CACHE_MAX) this.#forwarded.clear()
    return this.#parse(name, rules, this.#forwarded)
  }

  /** True if the user may run at least one command in the `admin` category. */
  isAdministrator(user: User): boolean {
    return this.#commands.inCategory('admin')!.some((command) => mayRun(user, command))
  }

  may(user: User, command: string, onAllKeys = false, database?: number): boolean {
    return mayRun(user, this.#commands.named(command)![0]!, onAllKeys, database)
  }

  /**
   * Discards the state received from the mesh. If `sharesFile` is set, offers the users in this node's files to the
   * mesh.
   */
  restart(nowMs: number, sharesFile: boolean): void {
    this.catalog.clear()
    this.file.clear(nowMs)
    this.#sharesFile = sharesFile && this.#localUsers.size > 0
    if (this.#sharesFile) this.file.put(FILE, fileTextOf(this.#localUsers.values()), nowMs)
    this.refresh()
  }

  /**
   * File entries are ordered by the wall time at which their nodes started. One dated in the future indicates a wrong
   * clock and would override every edit until then, so a node that has just joined rewrites its own. Returns the
   * entries to replicate.
   */
  supersedeFutureFile(wallMs: number): readonly CatalogEntry[] {
    const shared = this.file.changedSince(0).find(({ name }) => name === FILE)
    if (!this.#sharesFile || shared === undefined) return []
    const text = fileTextOf(this.#localUsers.values())
    if (shared.source === text || wallMsOf(shared.version) <= wallMs) return []
    return [this.file.put(FILE, text, wallMs)]
  }

  /** ACL SETUSER. Returns the error, if any. */
  set(name: string, rules: readonly string[]): string | undefined {
    if (SPACE.test(name)) return "Usernames can't contain spaces or null characters"
    const old = this.#all.get(name)
    const user = this.#storableUserOf(name, old === undefined ? rules : [...textOf(old).split(' '), ...rules])
    if (typeof user === 'string') return user
    const entry = { name, source: textOf(user) }
    if (name.length + entry.source.length > TEXT_LENGTH_MAX)
      return `The name and the rules of a user may have at most ${TEXT_LENGTH_MAX} bytes`
    if (this.#locksOut(new Map(this.#all).set(name, user))) return LOCKOUT
    if (old === undefined && !this.catalog.tryReserve(bytesOf(entry))) return FULL
    this.#put([entry])
    return undefined
  }

  /** ACL DELUSER. Returns the number of deleted users, or an error. */
  remove(names: readonly string[]): number | string {
    if (names.includes(DEFAULT_USER)) return "The 'default' user cannot be removed"
    const rest = new Map(this.#all)
    const entries = names.filter((name) => rest.delete(name)).map((name) => ({ name, source: null }))
    if (this.#locksOut(rest)) return LOCKOUT
    this.#put(entries)
    return entries.length
  }

  /** Returns the users in this node's file as `load` takes them, or an error. */
  readFile(readFile: (path: string) => string): { readonly text: string } | string {
    const users = this.#readFiles(readFile)
    return typeof users === 'string'
      ? `${users}. WARNING: no ACL changes have been made`
      : { text: fileTextOf(users.values()) }
  }

  /** ACL LOAD: the users of the file replace all others. Each gets an entry, so that no node brings back its older file. */
  load(text: string): string | undefined {
    const users = new Map<string, User>()
    for (const [name, rules] of this.#linesOf([{ name: FILE, source: text, version: 0 }])) {
      const user = SPACE.test(name) ? 'invalid user name' : this.#storableUserOf(name, rules.split(' '))
      if (typeof user === 'string') return user
      users.set(name, user)
    }
    const all = new Map([[DEFAULT_USER, this.#byRequirepass()], ...users])
    if (this.#locksOut(all)) return LOCKOUT
    const changes = [...new Set([...users.keys(), ...this.toSave().map(({ name }) => name)])].map((name) => {
      const user = all.get(name)
      return { name, source: user === undefined ? null : textOf(user) }
    })
    this.#put(changes)
    return undefined
  }

  /** This node's requirepass, as `setDefaultPassword` takes it. */
  get requirepassRule(): string {
    const [hash] = this.#byRequirepass().passwords
    return hash === undefined ? 'nopass' : `#${hash}`
  }

  /** As in Redis, CONFIG SET requirepass replaces the passwords of an explicitly defined default user. */
  setDefaultPassword(rule: string): string | undefined {
    const ruled = this.#userOf(DEFAULT_USER, [rule])
    if (typeof ruled === 'string') return ruled
    const { needsNoPassword, passwords } = ruled
    const source = textOf({ ...this.#all.get(DEFAULT_USER)!, needsNoPassword, passwords })
    if (this.hasOwnDefault) this.#put([{ name: DEFAULT_USER, source }])
    return undefined
  }

  /** False if the default user is derived from requirepass alone. */
  get hasOwnDefault(): boolean {
    return this.#linesOf(this.#entries()).has(DEFAULT_USER)
  }

  isValid({ name, source }: CatalogEntry): boolean {
    if (name !== FILE && (SPACE.test(name) || source?.includes('\n'))) return false
    return source !== null || (name !== FILE && name !== DEFAULT_USER)
  }

  /**
   * Redacts an entry for a node that holds the edge key of `edgeUser`. Only that user keeps its password hashes, so
   * that clients can log in there, unless it is an administrator or the default user (see `get`).
   */
  redactedFor(edgeUser: string | undefined, entry: CatalogEntry): CatalogEntry {
    if (entry.source === null) return entry
    const users = [...this.#linesOf([entry])].map(([name, text]) => {
      const user = this.#stored(name, text)
      const keepsPasswords = name === edgeUser && name !== DEFAULT_USER && !this.isAdministrator(user)
      return keepsPasswords ? user : { ...user, needsNoPassword: false, passwords: [] }
    })
    return { ...entry, source: entry.name === FILE ? fileTextOf(users) : textOf(users[0]!) }
  }

  /** Call when the catalog, requirepass, `isKnown` or `edgeUser` has changed. */
  refresh(): void {
    const entries = this.#entries()
    const isFileShared = entries.some(({ name }) => name === FILE)
    const all = new Map([
      [DEFAULT_USER, this.#byRequirepass()],
      ...(isFileShared && this.isKnown ? [] : this.#localUsers),
    ])
    const parsed = new Map<string, User>()
    for (const [name, text] of this.isKnown ? this.#linesOf(entries) : []) {
      const user = this.#stored(name, text)
      parsed.set(`${name} ${text}`, user)
      all.set(name, user)
    }
    for (const { name, source } of this.isKnown ? entries : []) if (source === null) all.delete(name)
    this.#parsed = parsed
    this.#all = all
    this.#default = this.get(DEFAULT_USER)!
    this.onChanged()
  }

  #entries(): CatalogEntry[] {
    return [...this.file.changedSince(0), ...this.catalog.entries()]
  }

  #put(entries: readonly Omit<CatalogEntry, 'version'>[]): void {
    for (const { name, source } of entries) this.catalog.put(name, source)
    this.refresh()
  }

  /** A node cannot refuse what the primary has accepted. A user whose rules it does not understand is disabled here. */
  #stored(name: string, text: string): User {
    return this.#parse(name, text, this.#parsed) ?? (this.#userOf(name, []) as User)
  }

  /** Returns the rule text of each user in these entries. A user's own entry overrides the file entry. */
  #linesOf(entries: readonly CatalogEntry[]): Map<string, string> {
    const lines = new Map<string, string>()
    for (const line of entries.find(({ name }) => name === FILE)?.source?.split('\n') ?? []) {
      const space = line.indexOf(' ')
      if (space !== -1) lines.set(line.slice(0, space), line.slice(space + 1))
    }
    for (const { name, source } of entries) if (name !== FILE && source !== null) lines.set(name, source)
    return lines
  }

  #parse(name: string, text: string, known: Map<string, User>): User | undefined {
    const key = `${name} ${text}`
    const user = known.get(key) ?? this.#userOf(name, text.split(' '))
    if (typeof user === 'string') return undefined
    known.set(key, user)
    return user
  }

  #userOf(name: string, rules: readonly string[]): User | string {
    const startsWithAllChannels = this.#config.text('acl-pubsub-default') === 'allchannels'
    return userOf(name, rules, { commands: this.#commands, startsWithAllChannels })
  }

  /** The catalog stores the canonical text of a user, which can have more rules than were given, and parses that again. */
  #storableUserOf(name: string, rules: readonly string[]): User | string {
    if (rules.length > RULES_MAX) return TOO_MANY_RULES
    const user = this.#userOf(name, rules)
    return typeof user !== 'string' && textOf(user).split(' ').length > RULES_MAX ? TOO_MANY_RULES : user
  }

  #byRequirepass(): User {
    const password = this.#config.text('requirepass')
    const passwordRule = password === '' ? 'nopass' : `>${password}`
    return this.#userOf(DEFAULT_USER, ['on', passwordRule, '~*', '&*', '+@all']) as User
  }

  /**
   * True if the change removes the last administrator who can log in. A mesh configured without one, which Redis
   * allows, is exempt.
   */
  #locksOut(users: ReadonlyMap<string, User>): boolean {
    const hasCertificates = this.#config.text('tls-auth-clients-user') !== 'off'
    const canLogIn = (user: User): boolean =>
      hasCertificates || user.needsNoPassword || user.passwords.length > 0
    const canAdminister = (user: User): boolean =>
      user.isOn && canLogIn(user) && this.may(user, 'acl|setuser')
    return this.#all.values().some(canAdminister) && !users.values().some(canAdminister)
  }

  /** Loads the users from the `user` and `aclfile` directives. Errors never quote a rule, since it may be a password. */
  #readFiles(readFile: (path: string) => string): Map<string, User> | string {
    const [lines, path] = [this.#config.text('user'), this.#config.text('aclfile')]
    if (path !== '' && lines !== '')
      return 'aclfile: users are also defined by `user`. Put all of them in one place'
    let text = lines.replace(/^(?=.)/gm, 'user ')
    try {
      if (path !== '') text = readFile(fromLatin1(path))
    } catch {
      return `aclfile: the file ${path} cannot be read`
    }
    const users = new Map<string, User>()
    for (const [at, line] of text.split('\n').entries()) {
      if (/^\s*(?:#|$)/.test(line)) continue
      const location = path === '' ? `user ${at + 1} of the configuration` : `${path}:${at + 1}`
      const [keyword, name, ...rules] = (path === '' ? splitTokens(line) : line.match(/[^ \t-\r]+/g)) ?? []
      if (keyword !== 'user' || name === undefined || SPACE.test(name))
        return `${location}: a line must begin with the word user and a name`
      if (users.has(name)) return `${location}: the user '${name}' is defined twice`
      const user = this.#storableUserOf(name, rules)
      if (typeof user === 'string')
        return `${location}: ${user.replace(/^Error in ACL SETUSER modifier '.*': /s, '')}`
      if (textOf(user).length > TEXT_LENGTH_MAX)
        return `${location}: the rules have more than ${TEXT_LENGTH_MAX} bytes`
      users.set(name, user)
    }
    return users
  }
}

function fileTextOf(users: Iterable<User>): string {
  return [...users].map((user) => `${user.name} ${textOf(user)}`).join('\n')
}
