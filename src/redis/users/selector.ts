/**
 * An ACL selector: a set of commands, keys, channels and databases that may be used together. A user has a root selector,
 * plus one for each parenthesized rule. Rule syntax and errors match Redis 7.
 */
import { matchesGlob } from '../../config/glob.ts'
import { notifiedDatabaseOf, resemblesNotification } from '../../config/keyspace-events.ts'
import {
  ALL_DATABASES_RULE,
  type DatabaseRule,
  EVERY_DATABASE,
  includesDatabase,
  parseDatabaseRule,
} from './database-rule.ts'

/** The view of the command table that ACL rules need. Commands are identified by number. */
export interface CommandNames {
  readonly count: number
  /** Returns the command followed by its subcommands, or undefined if it does not exist. */
  named(name: string): readonly number[] | undefined
  /** Returns undefined if the category does not exist. */
  inCategory(category: string): readonly number[] | undefined
  /** True if the command runs where the keys are stored. */
  isDataCommand(command: number): boolean
  isOpenToConfinedUsers(command: number): boolean
}

export const [READS, WRITES] = [1, 2]

interface KeyPattern {
  readonly text: string
  readonly bytes: Buffer
  access: number
}

export const SYNTAX = 'Syntax error'
const UNKNOWN = 'Unknown command or category name in ACL'
/** Characters not allowed in a rule, because rules are stored space-separated. */
export const SPACE = /[ \t-\r\0]/
const SYNONYMS: ReadonlyMap<string, string> = new Map([
  ['allkeys', '~*'],
  ['allchannels', '&*'],
  ['allcommands', '+@all'],
  ['nocommands', '-@all'],
])

export class Selector {
  hasAllKeys = false
  hasAllChannels = false
  databaseRule: DatabaseRule = ALL_DATABASES_RULE
  /** The databases that are allowed in effect, as a bit mask. `limitTo` sets this and `isConfined`. */
  databases = EVERY_DATABASE
  /** If true, commands that could reach other databases are refused, even if a rule allows them. */
  isConfined = false
  /** 1 for each command that the rules allow. */
  readonly commands: Uint8Array
  /** For rules such as `+select|0`: the first arguments with which a command is allowed, in lower case. */
  readonly firstArguments = new Map<number, Set<string>>()
  readonly #names: CommandNames
  #keys: KeyPattern[] = []
  #channels = new Map<string, Buffer>()
  /** Kept as written, as in Redis 7.2 and later, so a category also covers commands added in future versions. */
  #commandRules = ['-@all']

  constructor(names: CommandNames) {
    this.#names = names
    this.commands = new Uint8Array(names.count)
  }

  get commandsText(): string {
    return this.#commandRules.join(' ')
  }

  get keysText(): string {
    const prefixes = ['', '%R', '%W', '']
    return this.hasAllKeys
      ? '~*'
      : this.#keys.map(({ text, access }) => `${prefixes[access]}~${text}`).join(' ')
  }

  get channelsText(): string {
    return this.hasAllChannels ? '&*' : [...this.#channels.keys()].map((text) => `&${text}`).join(' ')
  }

  get hasDatabaseRule(): boolean {
    return this.databaseRule !== ALL_DATABASES_RULE
  }

  get allowsDataCommands(): boolean {
    return this.commands.some(
      (isAllowed, command) =>
        (isAllowed === 1 || this.firstArguments.has(command)) && this.#names.isDataCommand(command),
    )
  }

  /** The rules that reproduce this selector. */
  text(showsDatabases: boolean): string {
    const reset = this.hasAllChannels ? '' : 'resetchannels'
    const databases = showsDatabases ? this.databaseRule.text : ''
    return [this.keysText, reset, this.channelsText, databases, this.commandsText]
      .filter((part) => part !== '')
      .join(' ')
  }

  /** Call after the last rule, with the properties of the whole user. */
  limitTo(userDatabases: number, hasAllAdminCommands: boolean): void {
    this.databases = this.databaseRule.databases & userDatabases
    this.isConfined = this.databases !== EVERY_DATABASE && !hasAllAdminCommands
  }

  /** True if confinement refuses the command, whatever the rules say. */
  withholds(command: number): boolean {
    return this.isConfined && !this.#names.isOpenToConfinedUsers(command)
  }

  /** `access` is a bitmask of READS and WRITES. A single pattern must grant all of it. */
  allowsKey(bytes: Uint8Array, start: number, end: number, access: number): boolean {
    if (this.hasAllKeys) return true
    for (const pattern of this.#keys) {
      if ((pattern.access & access) !== access) continue
      if (matchesGlob(pattern.bytes, 0, pattern.bytes.length, bytes, start, end, false)) return true
    }
    return false
  }

  get readsAllKeys(): boolean {
    return this.hasAllKeys || this.#keys.some(({ text, access }) => text === '*' && (access & READS) !== 0)
  }

  /** A PSUBSCRIBE pattern must literally equal one of the allowed patterns. */
  allowsChannel(bytes: Buffer, start: number, end: number, isPattern: boolean): boolean {
    if (this.isConfined && this.#isForeignChannel(bytes.toString('latin1', start, end), isPattern))
      return false
    if (this.hasAllChannels) return true
    if (isPattern) return this.#channels.has(bytes.toString('latin1', start, end))
    for (const pattern of this.#channels.values())
      if (matchesGlob(pattern, 0, pattern.length, bytes, start, end, false)) return true
    return false
  }

  /** With such a channel, the user could forge the notifications of another database, or wait in vain for them. */
  #isForeignChannel(name: string, isPattern: boolean): boolean {
    const database = notifiedDatabaseOf(name)
    if (database === undefined) return !isPattern && resemblesNotification(name)
    return !includesDatabase(this.databases, database)
  }

  /** Returns the error, if there is one. */
  apply(input: string): string | undefined {
    const lower = input.toLowerCase()
    const rule = SYNONYMS.get(lower) ?? input
    if (SPACE.test(rule)) return SYNTAX
    if (rule === '~*' || lower === 'resetkeys') {
      this.hasAllKeys = rule === '~*'
      this.#keys = []
    } else if (rule === '&*' || lower === 'resetchannels') {
      this.hasAllChannels = rule === '&*'
      this.#channels.clear()
    } else if (rule[0] === '~' || rule[0] === '%') return this.#addKeys(rule)
    else if (rule[0] === '&') {
      if (this.hasAllChannels) return patternAfterWildcardError('allchannels', 'resetchannels', 'channels')
      this.#channels.set(rule.slice(1), Buffer.from(rule.slice(1), 'latin1'))
    } else if (rule[0] === '+' || rule[0] === '-') return this.#changeCommands(rule.toLowerCase())
    else return this.#setDatabases(lower)
    return undefined
  }

  #setDatabases(rule: string): string | undefined {
    const parsed = parseDatabaseRule(rule) ?? SYNTAX
    if (typeof parsed === 'string') return parsed
    this.databaseRule = parsed
    return undefined
  }

  #addKeys(rule: string): string | undefined {
    if (this.hasAllKeys) return patternAfterWildcardError('allkeys', 'resetkeys', 'patterns')
    const [, letters = 'rw', text] = /^(?:%([rw]+))?~(.*)$/is.exec(rule) ?? []
    if (text === undefined) return SYNTAX
    const access = (/r/i.test(letters) ? READS : 0) | (/w/i.test(letters) ? WRITES : 0)
    const known = this.#keys.find((pattern) => pattern.text === text)
    if (known === undefined) this.#keys.push({ text, bytes: Buffer.from(text, 'latin1'), access })
    else known.access |= access
    // Such a pattern is written as `~*`, which no other pattern may follow.
    return text === '*' && (known?.access ?? access) === (READS | WRITES) ? this.apply('~*') : undefined
  }

  #changeCommands(rule: string): string | undefined {
    const [isAllowed, name] = [rule[0] === '+', rule.slice(1)]
    if (name === '@all') {
      this.commands.fill(Number(isAllowed))
      this.firstArguments.clear()
      this.#commandRules = [rule]
      return undefined
    }
    const numbers = name[0] === '@' ? this.#names.inCategory(name.slice(1)) : this.#names.named(name)
    const error = numbers === undefined ? this.#allowFirstArgument(rule) : undefined
    if (error !== undefined) return error
    for (const number of numbers ?? []) {
      this.commands[number] = Number(isAllowed)
      this.firstArguments.delete(number)
    }
    const isReplaced = (old: string): boolean => old.slice(1) === name || old.startsWith(`${name}|`, 1)
    this.#commandRules = [...this.#commandRules.filter((old) => !isReplaced(old)), rule]
    return undefined
  }

  #allowFirstArgument(rule: string): string | undefined {
    const bar = rule.lastIndexOf('|')
    const name = rule.slice(1, bar)
    const numbers = rule[0] === '+' && bar !== -1 ? this.#names.named(name) : undefined
    if (numbers === undefined) return UNKNOWN
    if (name.includes('|')) return 'Allowing first-arg of a subcommand is not supported'
    if (bar === rule.length - 1) return SYNTAX
    if (numbers.length > 1) return UNKNOWN
    const allowed = this.firstArguments.get(numbers[0]!) ?? new Set()
    this.firstArguments.set(numbers[0]!, allowed.add(rule.slice(bar + 1)))
    return undefined
  }
}

function patternAfterWildcardError(flag: string, reset: string, what: string): string {
  return `Adding a pattern after the * pattern (or the '${flag}' flag) is not valid and does not have any effect. Try '${reset}' to start with an empty list of ${what}`
}
