/**
 * Writes a command's COMMAND DOCS entry (summary, version, complexity and arguments), as used by redis-cli.
 */
import type { ReplyWriter } from '../../../../resp/index.ts'
import type { ArgumentTypes } from '../command.ts'
import type { CommandSpec } from '../command-spec.ts'

export function writeCommandDocs(reply: ReplyWriter, spec: CommandSpec): void {
  const isContainer = spec.subcommands.length !== 0
  const args = isContainer ? [] : parseSyntax(spec.syntax, spec.argumentTypes)
  const { deprecated, isSystem } = spec
  const mark = reply.mark()
  let pairs = 4
  writePair(reply, 'summary', spec.summary)
  writePair(reply, 'since', spec.since)
  writePair(reply, 'group', spec.group)
  writePair(reply, 'complexity', spec.complexity)
  if (deprecated !== undefined || isSystem) {
    pairs++
    reply.bulkText('doc_flags')
    reply.set(1)
    reply.status(deprecated === undefined ? 'syscmd' : 'deprecated')
  }
  if (deprecated !== undefined) {
    pairs += 2
    writePair(reply, 'deprecated_since', deprecated.since)
    writePair(reply, 'replaced_by', deprecated.replacedBy)
  }
  if (args.length !== 0) {
    pairs++
    reply.bulkText('arguments')
    writeArguments(reply, args, new KeySpecAssigner(spec.keySpecs.length))
  }
  if (isContainer) {
    pairs++
    reply.bulkText('subcommands')
    reply.map(spec.subcommands.length)
    for (const sub of spec.subcommands) {
      reply.bulkText(sub.fullName)
      writeCommandDocs(reply, sub)
    }
  }
  reply.insertMap(mark, pairs)
}

/** Assigns key specs to the key arguments in order; surplus arguments get the last spec. */
class KeySpecAssigner {
  readonly #specs: number
  #seen = 0

  constructor(specs: number) {
    this.#specs = specs
  }

  get hasKeys(): boolean {
    return this.#specs !== 0
  }

  next(): number {
    return Math.min(this.#seen++, this.#specs - 1)
  }
}

function writeArguments(reply: ReplyWriter, args: readonly ArgumentDocs[], keys: KeySpecAssigner): void {
  reply.array(args.length)
  for (const arg of args) writeArgument(reply, arg, keys)
}

function writeArgument(reply: ReplyWriter, arg: ArgumentDocs, keys: KeySpecAssigner): void {
  const isKey = arg.type === 'key' && keys.hasKeys
  const flags: string[] = []
  if (arg.isOptional) flags.push('optional')
  if (arg.isMultiple) flags.push('multiple')
  if (arg.isTokenMultiple) flags.push('multiple_token')
  const extras = [isKey, arg.token !== undefined, flags.length !== 0]
  // Every argument has a name, a type, and either a display text or nested arguments.
  reply.map(3 + extras.filter((isPresent) => isPresent).length)
  writePair(reply, 'name', arg.name)
  writePair(reply, 'type', arg.type === 'key' && !isKey ? 'string' : arg.type)
  if (arg.parts.length === 0) writePair(reply, 'display_text', arg.name)
  if (isKey) {
    reply.bulkText('key_spec_index')
    reply.integer(keys.next())
  }
  if (arg.token !== undefined) writePair(reply, 'token', arg.token)
  if (flags.length !== 0) {
    reply.bulkText('flags')
    reply.set(flags.length)
    for (const flag of flags) reply.status(flag)
  }
  if (arg.parts.length !== 0) {
    reply.bulkText('arguments')
    writeArguments(reply, arg.parts, keys)
  }
}

function writePair(reply: ReplyWriter, name: string, value: string): void {
  reply.bulkText(name)
  reply.bulkText(value)
}

type ArgumentType =
  'string' | 'integer' | 'double' | 'key' | 'pattern' | 'unix-time' | 'pure-token' | 'oneof' | 'block'

export interface ArgumentDocs {
  readonly name: string
  readonly type: ArgumentType
  readonly token: string | undefined
  readonly isOptional: boolean
  readonly isMultiple: boolean
  /** The token is repeated before each value, as in `GET pattern [GET pattern ...]`. */
  readonly isTokenMultiple: boolean
  readonly parts: readonly ArgumentDocs[]
}

const KEYS = new Set([
  'key',
  'key1',
  'key2',
  'newkey',
  'source',
  'destination',
  'destkey',
  'sourcekey',
  'dst',
  'src',
])
const INTEGERS = new Set([
  'seconds',
  'milliseconds',
  'decrement',
  'count',
  'index',
  'index1',
  'index2',
  'start',
  'stop',
  'end',
  'offset',
  'numkeys',
  'cursor',
  'db',
  'destination-db',
  'limit',
  'len',
  'rank',
  'num-matches',
  'client-id',
  'protover',
  'bit',
  'numreplicas',
  'slot',
  'start-slot',
  'end-slot',
  'port',
  'cluster-bus-port',
  'config-epoch',
  'columns',
  'rows',
  'version',
  'entries-added',
  'entries-read',
  'maxage',
  'bits',
  'ttl',
  'frequency',
  'numfields',
  'numlocal',
])
const DOUBLES = new Set(['score', 'weight', 'timeout', 'longitude', 'latitude', 'radius', 'width', 'height'])
const TIMES = new Set(['unix-time-seconds', 'unix-time-milliseconds'])

/**
 * Parses a syntax line such as `key [NX|XX] [EX seconds|PX milliseconds] value [value ...]` into the argument tree for
 * COMMAND DOCS. Argument types are inferred from their names, unless `types` lists them.
 * Angle brackets enclose a required choice whose alternatives may consist of several arguments.
 */
export function parseSyntax(syntax: string, types: ArgumentTypes = {}): ArgumentDocs[] {
  const lexemes = syntax.match(/\.\.\.|[[\]<>|]|[^\s[\]<>|]+/g) ?? []
  return new SyntaxReader(lexemes, syntax).sequence(false).map((arg) => applyTypeOverrides(types, arg))
}

function applyTypeOverrides(types: ArgumentTypes, arg: ArgumentDocs): ArgumentDocs {
  const type = types[arg.name]
  if (type !== undefined) return { ...arg, type }
  return arg.parts.length === 0
    ? arg
    : { ...arg, parts: arg.parts.map((part) => applyTypeOverrides(types, part)) }
}

class SyntaxReader {
  readonly #lexemes: readonly string[]
  readonly #syntax: string
  #at = 0

  constructor(lexemes: readonly string[], syntax: string) {
    this.#lexemes = lexemes
    this.#syntax = syntax
  }

  /** Reads arguments up to the end of the line, or up to and including the closing bracket. */
  sequence(isBracketed: boolean): ArgumentDocs[] {
    const found: ArgumentDocs[] = []
    for (;;) {
      const lexeme = this.#lexemes[this.#at]
      if (lexeme === undefined || lexeme === ']') {
        if ((lexeme === ']') !== isBracketed) throw new Error(`brackets of '${this.#syntax}' do not match`)
        this.#at++
        return found
      }
      if (lexeme === '[') this.#bracket(found)
      else if (lexeme === '<') found.push(this.#requiredChoice())
      else found.push(this.#alternatives(isBracketed))
    }
  }

  /** `<A a <X|Y>|B b>`. */
  #requiredChoice(): ArgumentDocs {
    const end = this.#closing(this.#at)
    const choices: ArgumentDocs[] = []
    let start = this.#at + 1
    for (let at = start; at <= end; at++) {
      if (isOpening(this.#lexemes[at])) at = this.#closing(at)
      else if (at === end || this.#lexemes[at] === '|') {
        choices.push(grouped(new SyntaxReader(this.#lexemes.slice(start, at), this.#syntax).sequence(false)))
        start = at + 1
      }
    }
    this.#at = end + 1
    return oneOf(choices, undefined)
  }

  /**
   * Parses a bracketed group: a repetition of the preceding argument if it ends in `...`, otherwise an optional
   * argument.
   */
  #bracket(found: ArgumentDocs[]): void {
    const end = this.#closing(this.#at)
    if (this.#lexemes[end - 1] !== '...') {
      this.#at++
      found.push(optional(grouped(this.sequence(true))))
      return
    }
    const repeated = this.#lexemes.slice(this.#at + 1, end - 1)
    const isRepetition = this.#endsWith(repeated)
    this.#at++
    const inner = new SyntaxReader(repeated, this.#syntax).sequence(false)
    this.#at = end + 1
    if (!isRepetition) {
      found.push({ ...optional(grouped(inner)), isMultiple: true })
      return
    }
    const before = found.splice(found.length - inner.length)
    const arg = grouped(before)
    found.push({
      ...arg,
      isMultiple: true,
      isTokenMultiple: arg.token !== undefined && repeated[0] === arg.token,
    })
  }

  /** True if the lexemes just before this bracket equal those repeated inside it. */
  #endsWith(repeated: readonly string[]): boolean {
    const start = this.#at - repeated.length
    return start >= 0 && repeated.every((lexeme, i) => this.#lexemes[start + i] === lexeme)
  }

  #closing(from: number): number {
    let depth = 0
    for (let at = from; at < this.#lexemes.length; at++) {
      if (isOpening(this.#lexemes[at])) depth++
      else if (isClosing(this.#lexemes[at]) && --depth === 0) return at
    }
    throw new Error(`brackets of '${this.#syntax}' do not match`)
  }

  /** `a`, `TOKEN a b`, `A|B` or `TOKEN A|B`. */
  #alternatives(isBracketed: boolean): ArgumentDocs {
    const words = this.#words()
    if (this.#lexemes[this.#at] !== '|') return choice(words)
    const isSingleWord = !isBracketed && words.length === 1
    const hasToken = words.length > 1 && isToken(words[0]!) && isToken(words[1]!)
    const choices = [choice(hasToken ? words.slice(1) : words)]
    while (this.#lexemes[this.#at] === '|') {
      this.#at++
      choices.push(this.#alternative(isSingleWord))
    }
    return oneOf(choices, hasToken ? words[0] : undefined)
  }

  /** The alternative after a `|`: words, optional parts before them, or optional parts alone. */
  #alternative(isSingleWord: boolean): ArgumentDocs {
    const parts: ArgumentDocs[] = []
    while (this.#lexemes[this.#at] === '[') this.#bracket(parts)
    if (parts.length === 0 || isWord(this.#lexemes[this.#at])) parts.push(choice(this.#words(isSingleWord)))
    return grouped(parts)
  }

  /** A token with its values, or a single word, up to the next `|` or bracket. */
  #words(isSingleWord = false): string[] {
    const words = [this.#lexemes[this.#at++]!]
    if (isSingleWord || !isToken(words[0]!)) return words
    if (this.#isChoiceAfterNext()) words.push(this.#lexemes[this.#at++]!)
    while (isValue(this.#lexemes[this.#at])) words.push(this.#lexemes[this.#at++]!)
    return words
  }

  /** `TYPE NORMAL|MASTER`: true if a choice between tokens follows the token. */
  #isChoiceAfterNext(): boolean {
    const next = this.#lexemes[this.#at]
    if (next === undefined || !isToken(next)) return false
    return this.#lexemes[this.#at + 1] === '|' || isValue(this.#lexemes[this.#at + 1])
  }
}

function choice(words: readonly string[]): ArgumentDocs {
  const first = words[0]!
  if (!isToken(first)) return value(first, undefined)
  const name = first.toLowerCase()
  if (words.length === 1) return argument(name, 'pure-token', first, [])
  if (words.length === 2) return value(words[1]!, first)
  return argument(
    name,
    'block',
    first,
    words.slice(1).map((word) => value(word, undefined)),
  )
}

function oneOf(choices: readonly ArgumentDocs[], token: string | undefined): ArgumentDocs {
  return argument(choices.map((arg) => arg.name).join('-or-'), 'oneof', token, choices)
}

function value(word: string, token: string | undefined): ArgumentDocs {
  return argument(word, typeOfWord(word), token, [])
}

function typeOfWord(word: string): ArgumentType {
  if (KEYS.has(word)) return 'key'
  if (INTEGERS.has(word)) return 'integer'
  if (DOUBLES.has(word)) return 'double'
  if (TIMES.has(word)) return 'unix-time'
  return word === 'pattern' ? 'pattern' : 'string'
}

/** Groups several arguments that are given together into one. */
function grouped(parts: readonly ArgumentDocs[]): ArgumentDocs {
  if (parts.length === 1) return parts[0]!
  return argument(parts.map((part) => part.name).join('_'), 'block', undefined, parts)
}

function argument(
  name: string,
  type: ArgumentType,
  token: string | undefined,
  parts: readonly ArgumentDocs[],
): ArgumentDocs {
  return { name, type, token, isOptional: false, isMultiple: false, isTokenMultiple: false, parts }
}

function optional(arg: ArgumentDocs): ArgumentDocs {
  return { ...arg, isOptional: true }
}

function isOpening(lexeme: string | undefined): boolean {
  return lexeme === '[' || lexeme === '<'
}

function isClosing(lexeme: string | undefined): boolean {
  return lexeme === ']' || lexeme === '>'
}

function isToken(lexeme: string): boolean {
  return /^(?:[A-Z][A-Z0-9_-]*|[*$=~])$/.test(lexeme)
}

function isWord(lexeme: string | undefined): boolean {
  return lexeme !== undefined && lexeme !== '...' && !/^[[\]<>|]$/.test(lexeme)
}

function isValue(lexeme: string | undefined): boolean {
  return isWord(lexeme) && !isToken(lexeme!)
}
