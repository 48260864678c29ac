/**
 * Users [Machine]: the one set of ACL users of a mesh, as this node knows it. It is a catalog, so it travels like functions and
 * directives. A user comes from the first of these places that names it:
 *
 *   1. its own entry in the catalog, made by ACL SETUSER or LOAD, or the tombstone of a deleted user
 *   2. the entry with all users of a file. Each node that has users in its files makes this entry when it starts, so the file of
 *      the node that has started last counts: a rolling restart brings in an edited file, and removes the users that it lacks
 *   3. for the default user: requirepass
 *
 * A node that has just started knows only its own files, and they may name a user that was deleted since. So until it has heard
 * the mesh (`isKnown`), it admits only the administrators of these files, from its own machine.
 */

import { assertionFailed } from '../assertion.ts'
import type { Config } from '../config/index.ts'
import type { UserFacts } from '../config/weaknesses.ts'
import { fromLatin1, splitWords } from '../config/words.ts'
import { bytesOf, Catalog, type CatalogEntry } from '../scripting/catalog.ts'
import { wallMsOf } from '../store/hybrid-logical-clock.ts'
import { AclLog } from './acl-log.ts'
import { type CommandNames, SPACE } from './selector.ts'
import {
  DEFAULT_USER,
  isOpen,
  mayRun,
  powerlessUser,
  RULES_MAX,
  TOO_MANY_RULES,
  textOf,
  type User,
  userOf,
  within,
} from './user.ts'

/** The name of the entry with the users of a file. No user has a space in its name. */
const FILE = 'the file'
const USERS_BYTES_MAX = 32 * 2 ** 20
/** The rules of a user travel with each of its scripts. */
const TEXT_LENGTH_MAX = 65_536
const CARRIED_MAX = 256
const LOCKOUT =
  'This change would leave no user who can log in and run ACL SETUSER. Create another administrator first'
const FULL = 'The mesh has reached its user limit. Delete some'

/** The entries of a change, or why it is refused. */
export type UsersChange = readonly CatalogEntry[] | string

export class Users {
  readonly catalog = new Catalog({ onChanged() {} })
  readonly log = new AclLog()
  /** False while this node has not heard the users of its mesh. */
  isKnown = true
  /** At a node with an edge key: its user. Every client of the node is limited to what that user may do. */
  edgeUser: string | undefined = undefined
  /** Why the users in the files of this node are invalid. The node must not start then. */
  readonly startError: string | undefined
  /** Called when any user may have changed. */
  onChanged: () => void = () => {}
  readonly #config: Config
  readonly #commands: CommandNames
  readonly #own: ReadonlyMap<string, User>
  #all: ReadonlyMap<string, User> = new Map()
  #default!: User
  #sharesFile = false
  /** The users that a start with the files of this node would give. */
  #savedText: string
  /** By name and text: the users of the catalog, and those whose rules came with a request. */
  #parsed = new Map<string, User>()
  readonly #carried = new Map<string, User>()

  constructor(config: Config, commands: CommandNames, readFile: (path: string) => string) {
    this.#config = config
    this.#commands = commands
    this.catalog.bytesMax = USERS_BYTES_MAX
    // Without its tombstone, a deleted user would come back from a file.
    this.catalog.tombstonesMax = Number.POSITIVE_INFINITY
    const own = this.#readFiles(readFile)
    this.#own = typeof own === 'string' ? new Map() : own
    this.startError = typeof own === 'string' ? own : undefined
    this.refresh()
    this.#savedText = fileTextOf(this.all().filter(({ name }) => this.#own.has(name)))
  }

  /** The user of a client that has not logged in. */
  get default(): User {
    return this.#default
  }

  /** The user as a client of this node is it. */
  get(name: string): User | undefined {
    // A node with an edge key gets no password of an administrator, so its own configuration guards its default user.
    const isOwn = this.edgeUser !== undefined && name === DEFAULT_USER
    const user = isOwn ? (this.#own.get(name) ?? this.#byRequirepass()) : this.#all.get(name)
    if (user === undefined || this.edgeUser === undefined || !this.isKnown) return user
    return within(user, this.ofEdgeKey(this.edgeUser))
  }

  /** The user as the catalog has it, even before `isKnown`. It may be out of date then, so never use it for a login. */
  lastKnown(name: string): User | undefined {
    const text = this.#linesOf(this.catalog.changedSince(0)).get(name)
    return text === undefined ? this.#all.get(name) : this.#parse(name, text, this.#parsed)
  }

  /** In the order of their names. */
  all(): User[] {
    return [...this.#all.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** The users that belong into a file. The default user does not, while it follows from requirepass alone. */
  toSave(): User[] {
    const { hasOwnDefault } = this
    return this.all().filter(({ name }) => name !== DEFAULT_USER || hasOwnDefault)
  }

  onSaved(): void {
    this.#savedText = fileTextOf(this.toSave())
  }

  get facts(): UserFacts {
    const openNames = this.all().flatMap((user) => (isOpen(user) ? user.name : []))
    return {
      openNames,
      areSaved: this.edgeUser !== undefined || fileTextOf(this.toSave()) === this.#savedText,
    }
  }

  /** An edge key is worthless while its user is missing or off. */
  ofEdgeKey(name: string): User {
    const user = this.#all.get(name)
    return user?.isOn ? user : powerlessUser(name)
  }

  /** The user whose rules have come with a forwarded request; undefined: they are invalid. */
  carried(name: string, rules: string): User | undefined {
    if (rules.length > TEXT_LENGTH_MAX) return undefined
    if (this.#carried.size >= CARRIED_MAX) this.#carried.clear()
    return this.#parse(name, rules, this.#carried)
  }

  /** May the user run any command of the category `admin`? */
  isAdministrator(user: User): boolean {
    return this.#commands.inCategory('admin')!.some((command) => mayRun(user, command))
  }

  may(user: User, command: string, onAllKeys = false): boolean {
    return mayRun(user, this.#commands.named(command)![0]!, onAllKeys)
  }

  /** Forgets what the mesh has said. `sharesFile`: the users in the files of this node are offered to the mesh. */
  restart(nowMs: number, sharesFile: boolean): void {
    this.catalog.clear(nowMs)
    this.#sharesFile = sharesFile && this.#own.size > 0
    if (this.#sharesFile) this.catalog.put(FILE, fileTextOf(this.#own.values()), nowMs)
    this.refresh()
  }

  /**
   * Files are ordered by the wall times at which their nodes started. A file from the future shows that some clock was wrong, and
   * would win over every edit until that time. So a node that has just joined writes its file again. Returns the entries to share.
   */
  supersedeFutureFile(wallMs: number): readonly CatalogEntry[] {
    const shared = this.catalog.changedSince(0).find(({ name }) => name === FILE)
    if (!this.#sharesFile || shared === undefined) return []
    const text = fileTextOf(this.#own.values())
    if (shared.source === text || wallMsOf(shared.version) <= wallMs) return []
    return [this.catalog.put(FILE, text, wallMs)]
  }

  /** ACL SETUSER. */
  set(name: string, rules: readonly string[], nowMs: number): UsersChange {
    if (SPACE.test(name)) return "Usernames can't contain spaces or null characters"
    const old = this.#all.get(name)
    const user = this.#storableUserOf(name, old === undefined ? rules : [...textOf(old).split(' '), ...rules])
    if (typeof user === 'string') return user
    const entry = { name, source: textOf(user) }
    if (name.length + entry.source.length > TEXT_LENGTH_MAX)
      return `The name and the rules of a user may have at most ${TEXT_LENGTH_MAX} bytes`
    if (this.#locksOut(new Map(this.#all).set(name, user))) return LOCKOUT
    if (old === undefined && !this.catalog.tryReserve(bytesOf(entry))) return FULL
    return this.#put([entry], nowMs)
  }

  /** ACL DELUSER. */
  remove(names: readonly string[], nowMs: number): UsersChange {
    if (names.includes(DEFAULT_USER)) return "The 'default' user cannot be removed"
    const rest = new Map(this.#all)
    const entries = names.filter((name) => rest.delete(name)).map((name) => ({ name, source: null }))
    return this.#locksOut(rest) ? LOCKOUT : this.#put(entries, nowMs)
  }

  /** ACL LOAD: the users of the file replace all others. Each gets an entry, so that no node brings back its older file. */
  load(readFile: (path: string) => string, nowMs: number): UsersChange {
    const users = this.#readFiles(readFile)
    if (typeof users === 'string') return `${users}. WARNING: no ACL changes have been made`
    const all = new Map([[DEFAULT_USER, this.#byRequirepass()], ...users])
    if (this.#locksOut(all)) return LOCKOUT
    const changes = [...new Set([...users.keys(), ...this.toSave().map(({ name }) => name)])].map((name) => {
      const user = all.get(name)
      return { name, source: user === undefined ? null : textOf(user) }
    })
    const entries = this.#put(changes, nowMs)
    this.onSaved()
    return entries
  }

  /** CONFIG SET has changed requirepass here. As in Redis, that replaces the passwords of a default user with rules of its own. */
  followRequirepass(nowMs: number): readonly CatalogEntry[] {
    if (!this.hasOwnDefault) return []
    const { needsNoPassword, passwords } = this.#byRequirepass()
    const source = textOf({ ...this.#all.get(DEFAULT_USER)!, needsNoPassword, passwords })
    return this.#put([{ name: DEFAULT_USER, source }], nowMs)
  }

  /** False: the default user follows from requirepass alone. */
  get hasOwnDefault(): boolean {
    return this.#linesOf(this.catalog.changedSince(0)).has(DEFAULT_USER)
  }

  isValid({ name, source }: CatalogEntry): boolean {
    if (name !== FILE && (SPACE.test(name) || source?.includes('\n'))) return false
    if (source === null) return name !== FILE && name !== DEFAULT_USER
    const lines = this.#linesOf([{ name, source, version: 0 }])
    return [...lines].every(([one, text]) => this.#parse(one, text, this.#parsed) !== undefined)
  }

  /**
   * The entry as a node with the edge key of `edgeUser` may see it. Only that user keeps its password hashes, so that clients can
   * log in there, and not even that user if it is an administrator or the default user (see `get`).
   */
  redactedFor(edgeUser: string | undefined, entry: CatalogEntry): CatalogEntry {
    if (entry.source === null) return entry
    const users = [...this.#linesOf([entry])].map(([name, text]) => {
      const user = this.#parse(name, text, this.#parsed)!
      const keepsPasswords = name === edgeUser && name !== DEFAULT_USER && !this.isAdministrator(user)
      return keepsPasswords ? user : { ...user, needsNoPassword: false, passwords: [] }
    })
    return { ...entry, source: entry.name === FILE ? fileTextOf(users) : textOf(users[0]!) }
  }

  /** Call when the catalog, requirepass, `isKnown` or `edgeUser` has changed. */
  refresh(): void {
    const entries = this.catalog.changedSince(0)
    const isFileShared = entries.some(({ name }) => name === FILE)
    const all = new Map([
      [DEFAULT_USER, this.#byRequirepass()],
      ...(isFileShared && this.isKnown ? [] : this.#own),
    ])
    const parsed = new Map<string, User>()
    for (const [name, text] of this.isKnown ? this.#linesOf(entries) : []) {
      const user = this.#parse(name, text, this.#parsed)
      if (user === undefined) assertionFailed('The catalog holds only valid users.', { name })
      parsed.set(`${name} ${text}`, user)
      all.set(name, user)
    }
    for (const { name, source } of this.isKnown ? entries : []) if (source === null) all.delete(name)
    this.#parsed = parsed
    this.#all = all
    this.#default = this.get(DEFAULT_USER)!
    this.onChanged()
  }

  #put(entries: readonly Omit<CatalogEntry, 'version'>[], nowMs: number): CatalogEntry[] {
    const stored = entries.map(({ name, source }) => this.catalog.put(name, source, nowMs))
    this.refresh()
    return stored
  }

  /** The text of each user that these entries name. An entry of its own wins over the file. */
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

  /** A mesh whose files name no administrator, as Redis allows, may stay so. */
  #locksOut(users: ReadonlyMap<string, User>): boolean {
    const hasCertificates = this.#config.text('tls-auth-clients-user') !== 'off'
    const canLogIn = (user: User): boolean =>
      hasCertificates || user.needsNoPassword || user.passwords.length > 0
    const isAble = (user: User): boolean => user.isOn && canLogIn(user) && this.may(user, 'acl|setuser')
    return [...this.#all.values()].some(isAble) && ![...users.values()].some(isAble)
  }

  /** The users of the directives `user` and `aclfile`. An error never quotes a rule: it may be a password. */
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
      const place = path === '' ? `user ${at + 1} of the configuration` : `${path}:${at + 1}`
      const [keyword, name, ...rules] = (path === '' ? splitWords(line) : line.match(/[^ \t-\r]+/g)) ?? []
      if (keyword !== 'user' || name === undefined || SPACE.test(name))
        return `${place}: a line must begin with the word user and a name`
      if (users.has(name)) return `${place}: the user '${name}' is defined twice`
      const user = this.#storableUserOf(name, rules)
      if (typeof user === 'string')
        return `${place}: ${user.replace(/^Error in ACL SETUSER modifier '.*': /s, '')}`
      if (textOf(user).length > TEXT_LENGTH_MAX)
        return `${place}: the rules have more than ${TEXT_LENGTH_MAX} bytes`
      users.set(name, user)
    }
    return users
  }
}

function fileTextOf(users: Iterable<User>): string {
  return [...users].map((user) => `${user.name} ${textOf(user)}`).join('\n')
}
