/*
 * Generates short requests that try to make a node allocate a lot of memory. They are derived from the syntax strings
 * in the command table, so new commands are covered automatically.
 *
 * Each command is tried with each of its options against values of its group's type. Values come in two shapes: a few
 * huge elements (for repeated arguments) and many tiny ones (for huge offsets and counts). A request that returns or
 * copies a huge element is also repeated in a transaction and in a script.
 */
import { ADMIN, READONLY, WRITE } from '../../../../src/redis/commands/command.ts'
import type { CommandSpec } from '../../../../src/redis/commands/command-spec.ts'
import { CommandTable } from '../../../../src/redis/commands/command-table.ts'
import { type ArgumentDocs, parseSyntax } from '../../../../src/redis/commands/documentation/command-docs.ts'
import { families } from '../../../../src/redis/commands/families.ts'

export type Request = readonly string[]

export interface Sizes {
  /** Size of a huge element. */
  readonly hugeBytes: number
  /** Element count of a value with tiny elements. */
  readonly tinyCount: number
  /** Repeat count for an argument, and for a command in a transaction or script. */
  readonly repeats: number
  /** Repeat count for an argument when no key exists. */
  readonly manyRepeats: number
}

export interface Target {
  readonly name: string
  /** The groups of commands that are tried against it. */
  readonly groups: readonly string[]
  readonly shape: 'huge' | 'tiny' | 'missing'
  /** The requests that create the value under this key. */
  create(key: string): Iterable<Request>
}

/** All keys hash to one slot, so every command can run under any placement. */
export const KEY = '{k}'
export const OTHER_KEY = '{k}other'
const ELEMENTS_PER_REQUEST = 1000
/** The first creates a 500 MB string as a `SETRANGE` offset, the second as a `SETBIT` offset. */
const HUGE_NUMBERS = ['500000000', '4000000000', '-16000000']
const OFFSETS_AND_COUNTS = /^(?:offset|count|stop|end|index|limit|len|num-matches|columns|rows)$/

/** These close or take over the connection, or block on something else. Other admin commands are excluded by their flag. */
const NOT_ATTACKED =
  /^(?:quit|reset|multi|hello|auth|select|migrate|wait|waitaof|flushall|flushdb|swapdb|client\|reply|.*subscribe)$/

/** Valid values by argument name. Other integers default to 1, and other strings to the name of the first element. */
const ARG_VALUES: Readonly<Record<string, string>> = {
  ttl: '0',
  start: '0',
  stop: '-1',
  end: '-1',
  min: '-inf',
  max: '+inf',
  offset: '0',
  index: '0',
  cursor: '0',
  seconds: '9999',
  milliseconds: '9999000',
  timeout: '0.001',
  'min-idle-time': '0',
  pattern: '#',
  encoding: 'u8',
  radius: '20000000',
  width: '40000000',
  height: '40000000',
  longitude: '1',
  latitude: '1',
  id: '1-1',
  'last-id': '9-9',
  group: 'g',
  script: 'return ARGV',
  'command-name': 'set',
}
const ARG_VALUE_OVERRIDES: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  stream: { start: '-', end: '+', milliseconds: '1' },
  json: { value: '1' },
  'json.strappend': { value: '"x"' },
  bitmap: { value: '1' },
}

export function attackedCommands(): CommandSpec[] {
  return new CommandTable(families).specs
    .flatMap((spec) => (spec.subcommands.length === 0 ? [spec] : spec.subcommands))
    .filter(({ flags, fullName }) => (flags & ADMIN) === 0 && !NOT_ATTACKED.test(fullName))
}

/**
 * True if at least one attack must be accepted. RESTORE needs a payload and has its own test; EVALSHA and FCALL behave
 * like EVAL.
 */
export function hasValidRequests({ name, run, script }: CommandSpec): boolean {
  return run !== undefined && !name.startsWith('restore') && (script === undefined || script === 'source')
}

export function isAttackedWith(spec: CommandSpec, { groups, shape }: Target): boolean {
  const usesKeys = (spec.flags & (READONLY | WRITE)) !== 0
  return shape === 'missing' || (usesKeys && (spec.group === 'generic' || groups.includes(spec.group)))
}

export function targets({ hugeBytes, tinyCount }: Sizes): Target[] {
  const huge = 'x'.repeat(hugeBytes)
  const one = (name: string, groups: string, ...requests: Request[]): Target => ({
    name: `a ${name} with a huge element`,
    groups: groups.split(' '),
    shape: 'huge',
    create: (key) => requests.map((args) => args.map((arg) => (arg === KEY ? key : arg))),
  })
  const many = (name: string, groups: string, command: string, element: (i: number) => string[]): Target => ({
    name: `a ${name} with tiny elements`,
    groups: groups.split(' '),
    shape: 'tiny',
    *create(key) {
      for (let first = 0; first < tinyCount; first += ELEMENTS_PER_REQUEST)
        yield [
          command,
          key,
          ...times(Math.min(ELEMENTS_PER_REQUEST, tinyCount), (i) => element(first + i)).flat(),
        ]
    },
  })
  const document = (name: string, text: string): Target => ({
    ...one(name, 'json', ['JSON.SET', KEY, '$', text]),
    name: `a JSON ${name} with tiny elements`,
    shape: 'tiny',
  })
  const deliver = [
    ['XGROUP', 'CREATE', KEY, 'g', '0'],
    ['XREADGROUP', 'GROUP', 'g', '0', 'STREAMS', KEY, '>'],
  ]
  return [
    { name: 'no key', groups: [], shape: 'missing', create: () => [] },
    one('string', 'string bitmap hyperloglog', ['SET', KEY, huge]),
    one('list', 'list', ['RPUSH', KEY, huge]),
    one('hash', 'hash', ['HSET', KEY, '0', huge]),
    one('set', 'set', ['SADD', KEY, '0', huge]),
    one('sorted set', 'sorted-set geo', ['GEOADD', KEY, '1', '1', '0', '1', '1', huge]),
    one('stream', 'stream', ['XADD', KEY, '1-1', '0', huge], ...deliver),
    one('JSON array', 'json', ['JSON.SET', KEY, '$', `[["${huge}"]]`]),
    one('JSON string', 'json', ['JSON.SET', KEY, '$', `["${huge}"]`]),
    many('list', 'list', 'RPUSH', () => ['0', '0', '0', '0', '0', '0', '0', '0']),
    many('hash', 'hash', 'HSET', (i) => [`${i}`, '0']),
    many('set', 'set', 'SADD', (i) => [`${i}`]),
    many('sorted set', 'sorted-set geo', 'GEOADD', (i) => ['1', '1', `${i}`]),
    document('array', `[[${times(4 * tinyCount, () => '0')}]]`),
    document('object', `[{${times(tinyCount / 4, (i) => `"${i}":0`)}}]`),
  ]
}

function times<T>(count: number, make: (i: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => make(i))
}

function repeat(args: readonly string[], count: number): string[] {
  const repeated: string[] = []
  for (let i = 0; i < count; i++) for (const arg of args) repeated.push(arg)
  return repeated
}

/** One way to fill in a syntax line. */
interface Choice {
  /** The optional argument or alternative to use. Others are left out, or the first alternative is taken. */
  readonly option: ArgumentDocs | undefined
  readonly repeats: number
  /** Value for offsets and counts. If undefined, a harmless value is used. */
  readonly number: string | undefined
  readonly path: string
}

/** The requests that attack this command when the target exists. */
export function attacksOn(spec: CommandSpec, { shape }: Target, sizes: Sizes): Request[] {
  // The syntax parser supports multi-token alternatives only inside square brackets.
  const syntax = parseSyntax(
    spec.syntax.replace(/<FROMMEMBER.*>/, 'FROMMEMBER member BYRADIUS radius M'),
    spec.argumentTypes,
  )
  const repeats = { huge: sizes.repeats, tiny: 1, missing: sizes.manyRepeats }[shape]
  const paths = {
    huge: [`$[${times(sizes.repeats, () => '0')}]`],
    tiny: ['$[0]', '$..*'],
    missing: ['$'],
  }[shape]
  const choices: Choice[] = []
  for (const option of [undefined, ...optionsOf(syntax)]) {
    for (const path of paths) {
      // Requests with repeated arguments are slow, and their memory cost barely depends on the other options.
      if (
        option === undefined ||
        option.isMultiple ||
        (shape === 'huge' && option.token !== undefined && option.type !== 'pure-token')
      )
        choices.push({ option, path, repeats, number: undefined })
      for (const number of [undefined, ...HUGE_NUMBERS]) choices.push({ option, path, repeats: 1, number })
    }
    if (shape === 'missing' && spec.syntax.includes('path'))
      choices.push({ option, path: `$${'.a'.repeat(32_000)}`, repeats: 60, number: undefined })
  }
  const requests = choices.map((choice) => [...spec.fullName.split('|'), ...fillIn(spec, syntax, choice)])
  return [...new Map(requests.map((request) => [request.join(' '), request])).values()]
}

function optionsOf(syntax: readonly ArgumentDocs[]): ArgumentDocs[] {
  return syntax.flatMap((one) => [
    ...(one.isOptional ? [one] : []),
    ...(one.type === 'oneof' ? one.parts : []),
    ...optionsOf(one.parts),
  ])
}

function contains(one: ArgumentDocs, option: ArgumentDocs | undefined): boolean {
  return one === option || one.parts.some((part) => contains(part, option))
}

function fillIn(spec: CommandSpec, syntax: readonly ArgumentDocs[], choice: Choice): string[] {
  const argsOf = (one: ArgumentDocs, isInRepetition: boolean): string[] => {
    if (one.isOptional && !contains(one, choice.option)) return []
    const token = one.token === undefined ? [] : [one.token]
    const isRepeated = one.isMultiple && !isInRepetition
    const parts =
      one.type === 'oneof'
        ? [one.parts.find((part) => contains(part, choice.option)) ?? one.parts[0]!]
        : one.parts
    let args = parts.flatMap((part) => argsOf(part, isInRepetition || isRepeated))
    if (parts.length === 0 && one.type !== 'pure-token') args = [valueFor(spec, one, choice)]
    if (one.isTokenMultiple) return repeat([...token, ...args], choice.repeats)
    return token.concat(repeat(args, isRepeated ? choice.repeats : 1))
  }
  return syntax.flatMap((one) => argsOf(one, false))
}

function valueFor(spec: CommandSpec, { name, token, type }: ArgumentDocs, choice: Choice): string {
  const isDestination = /^(?:dest|dst|newkey)/.test(name) || token?.startsWith('STORE') === true
  if (type === 'key') return isDestination ? OTHER_KEY : KEY
  if (name === 'path') return choice.path
  if (/^num(?:keys|fields|ids)$/.test(name)) return String(choice.repeats)
  if (choice.number !== undefined && OFFSETS_AND_COUNTS.test(name)) return choice.number
  if (type === 'unix-time') return name.endsWith('milliseconds') ? '4000000000000' : '4000000000'
  if (spec.group === 'sorted-set' && spec.name.includes('lex') && /^m(?:in|ax)$/.test(name))
    return name === 'min' ? '-' : '+'
  return (
    (ARG_VALUE_OVERRIDES[spec.name] ?? ARG_VALUE_OVERRIDES[spec.group])?.[name] ??
    ARG_VALUES[name] ??
    (type === 'integer' || type === 'double' ? '1' : '0')
  )
}

/** True for a short request that returned a huge element or may have copied one. */
export function isWorthRepeating(
  request: Request,
  { shape }: Target,
  replyBytes: number,
  sizes: Sizes,
): boolean {
  const isShort = request.length < 20 && request.every((arg) => arg.length < 1000)
  return (
    isShort &&
    ((shape !== 'tiny' && replyBytes >= sizes.hugeBytes) || (shape === 'huge' && request.includes(OTHER_KEY)))
  )
}

/**
 * Repeats the request within one transaction and, for writes, also within one script. Each repetition uses a different
 * destination key.
 */
export function repetitionsOf(spec: CommandSpec, request: Request, { repeats }: Sizes): Request[][] {
  const rounds = times(repeats, (i) => request.map((arg) => (arg === OTHER_KEY ? `${arg}${i}` : arg)))
  const script = `for i = 0, ${repeats - 1} do
    local words = {}
    for at, word in ipairs(ARGV) do words[at] = word == '${OTHER_KEY}' and word .. i or word end
    redis.pcall(unpack(words))
  end`
  const transaction = [['MULTI'], ...rounds, ['EXEC']]
  // What a script reads becomes a Lua value, which `lua-memory-limit` bounds.
  return (spec.flags & WRITE) === 0 ? [transaction] : [transaction, [['EVAL', script, '1', KEY, ...request]]]
}

/** Removes everything an attack may have created. */
export function cleanUp({ repeats }: Sizes): Request[] {
  const remove = ['DEL', KEY, OTHER_KEY, ...times(repeats, (i) => `${OTHER_KEY}${i}`)]
  return [remove, ['SELECT', '1'], remove, ['SELECT', '0']]
}

export function describe(requests: readonly Request[]): string {
  const request = requests[requests.length > 1 ? 1 : 0]!
  const args = request.slice(0, 12).map((arg) => arg.slice(0, 20))
  return `${requests.length > 1 ? 'MULTI of ' : ''}${args.join(' ')} (${request.length} words)`
}
