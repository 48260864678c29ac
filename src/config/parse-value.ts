/**
 * Parses a directive's value, returning the same errors as Redis. Errors never quote the input, since it may be a
 * misplaced password.
 */
import { type Directive, INT_MAX, INT64_MAX, TEXT_LENGTH_MAX } from './directive.ts'
import { formatKeyspaceEvents, parseKeyspaceEvents } from './keyspace-events.ts'
import { parseMemory } from './memory-units.ts'
import { accepted, type Parsed, refusal, type Value } from './value.ts'

const INT64_MIN = -(2n ** 63n)
const TOO_LONG = `argument must be at most ${TEXT_LENGTH_MAX} bytes long`

/** `current` is needed by directives that allow partial updates. Pass undefined to parse a value from scratch. */
export function parseValue(row: Directive, text: string, current: Value | undefined): Parsed {
  if ((row.hasLines ? /\0/ : /[\r\n\0]/).test(text)) return refusal('argument must not contain CR, LF or NUL')
  if (text.length > TEXT_LENGTH_MAX) return refusal(TOO_LONG)
  const parsed = parseByType(row, text, current)
  // Peers and the configuration file receive the canonical text, which may be longer than the input.
  if (!('error' in parsed) && parsed.value.text.length > TEXT_LENGTH_MAX) return refusal(TOO_LONG)
  if (row.refusal === undefined || 'error' in parsed || parsed.value.text === row.default) return parsed
  return refusal(row.refusal)
}

function parseByType(row: Directive, text: string, current: Value | undefined): Parsed {
  switch (row.type) {
    case 'int':
      return parseInteger(row, text)
    case 'bytes':
      return parseBytes(row, text)
    case 'bytes-or-percent':
      return parseBytesOrPercent(text)
    case 'bool':
      return parseClaim(text)
    case 'enum':
      return parseChoice(row.values!, text)
    case 'enum-set':
      return parseChoices(row.values!, text)
    case 'text':
      return matches(row, text) ? accepted(text, 0) : refusal(row.patternText!)
    case 'list':
      return parseList(row, text)
    case 'output-limits':
      return parseOutputLimits(text, current)
    case 'keyspace-events':
      return parseEvents(text)
    case 'percentiles':
      return parsePercentiles(text)
    case 'save-points':
      return parseSavePoints(text)
    case 'consistency-policy':
      return parseConsistencyPolicy(text)
  }
}

function outOfRange(row: Directive, number: bigint): Parsed | undefined {
  const isBelow = row.min !== undefined && number < row.min
  const isAbove = row.max !== undefined && number > row.max
  if (!isBelow && !isAbove) return undefined
  return refusal(`argument must be between ${row.min} and ${row.max} inclusive`)
}

function parseInteger(row: Directive, text: string): Parsed {
  const exact = /^(0|-?[1-9]\d{0,18})$/.test(text) ? BigInt(text) : undefined
  if (exact === undefined || exact < INT64_MIN || exact > INT64_MAX) {
    return refusal("argument couldn't be parsed into an integer")
  }
  const wrong = outOfRange(row, exact)
  if (wrong !== undefined) return wrong
  if (row.clamp === undefined) return accepted(String(exact), Number(exact))
  const clamped = Math.min(Math.max(Number(exact), row.clamp[0]), row.clamp[1])
  return accepted(String(clamped), clamped)
}

function parseBytes(row: Directive, text: string): Parsed {
  const bytes = parseMemory(text)
  if (bytes === undefined) return refusal('argument must be a memory value')
  return outOfRange(row, bytes) ?? accepted(String(bytes), Number(bytes))
}

function parseBytesOrPercent(text: string): Parsed {
  const percent = /^(0|[1-9]\d{0,17})%$/.exec(text)
  if (percent !== null) {
    const number = Number(percent[1])
    if (number > 100) return refusal('percentage argument must be less or equal to 100')
    return number === 0 ? accepted('0', 0) : accepted(`${number}%`, -number)
  }
  const bytes = parseMemory(text)
  if (bytes === undefined) return refusal('argument must be a memory or percent value')
  return accepted(String(bytes), Number(bytes))
}

function parseClaim(text: string): Parsed {
  const word = text.toLowerCase()
  if (word !== 'yes' && word !== 'no') return refusal("argument must be 'yes' or 'no'")
  return accepted(word, word === 'yes' ? 1 : 0)
}

function noneOf(values: readonly string[]): Parsed {
  return refusal(`argument(s) must be one of the following: ${values.join(', ')}`)
}

function parseChoice(values: readonly string[], text: string): Parsed {
  const index = values.findIndex((value) => value.toLowerCase() === text.toLowerCase())
  return index === -1 ? noneOf(values) : accepted(values[index]!, index)
}

/** Parses a set of enum values. The first enum value stands for the empty set. */
function parseChoices(values: readonly string[], text: string): Parsed {
  const words = text.toLowerCase().split(' ')
  if (words.some((word) => !values.includes(word))) return noneOf(values)
  if (words.includes('save') && words.includes('nosave')) {
    return refusal("shutdown options SAVE and NOSAVE can't be used simultaneously")
  }
  const chosen = values.filter((value, index) => index > 0 && words.includes(value))
  return accepted(chosen.join(' ') || values[0]!, 0, chosen)
}

function matches(row: Directive, text: string): boolean {
  return row.pattern === undefined || row.pattern.test(text)
}

function parseList(row: Directive, text: string): Parsed {
  const words = text.split(row.separator === ',' ? /[, ]+/ : / +/).filter((word) => word !== '')
  if (row.wordsMax !== undefined && words.length > row.wordsMax) {
    return refusal(row.name === 'bind' ? 'Too many bind addresses specified.' : 'wrong number of arguments')
  }
  if (!words.every((word) => matches(row, word))) return refusal(row.patternText!)
  return accepted(words.join(row.separator ?? ' '), 0, words)
}

function parseEvents(text: string): Parsed {
  const bits = parseKeyspaceEvents(text)
  if (bits === -1) return refusal("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")
  return accepted(formatKeyspaceEvents(bits), bits)
}

function parsePercentiles(text: string): Parsed {
  const words = text === '' ? [] : text.split(' ')
  if (words.some((word) => word === '' || !Number.isFinite(Number(word)))) {
    return refusal('Invalid latency-tracking-info-percentiles parameters')
  }
  if (words.some((word) => Number(word) < 0 || Number(word) > 100)) {
    return refusal('latency-tracking-info-percentiles parameters should sit between [0.0,100.0]')
  }
  const canonical = words.map((word) => String(Number(Number(word).toFixed(6))))
  return accepted(canonical.join(' '), 0, canonical)
}

function parseSavePoints(text: string): Parsed {
  if (text === '') return accepted('', 0)
  const words = text.split(' ')
  const isPaired = words.length % 2 === 0 && words.every((word) => /^\d{1,18}$/.test(word))
  const hasPeriod = words.every((word, index) => index % 2 === 1 || Number(word) >= 1)
  if (!isPaired || !hasPeriod) return refusal('Invalid save parameters')
  const canonical = words.map((word) => String(Number(word)))
  return accepted(canonical.join(' '), 0, canonical)
}

type PolicyLevel = 'one' | 'quorum' | 'all'

export interface PolicyRule {
  readonly pattern: string
  /** If undefined, the node's configured level applies. */
  readonly read: PolicyLevel | undefined
  readonly write: PolicyLevel | undefined
}

const RULES_MAX = 64
const LEVELS: readonly string[] = ['one', 'quorum', 'all']
const SHAPE = 'each rule must be a pattern with READ one|quorum|all, WRITE one|quorum|all or both'

/**
 * Parses `pattern READ level WRITE level, pattern ...`, which overrides consistency levels per key pattern. Order
 * matters: the first match wins.
 */
function parseConsistencyPolicy(text: string): Parsed {
  const parts = text.split(',').map((part) => part.trim())
  if (parts.length === 1 && parts[0] === '') return accepted('', 0)
  if (parts.length > RULES_MAX) return refusal(`there may be at most ${RULES_MAX} rules`)
  const rules: string[] = []
  for (const part of parts) {
    const rule = canonicalRule(part.split(/ +/))
    if (rule === undefined) return refusal(SHAPE)
    rules.push(rule)
  }
  return accepted(rules.join(', '), 0, rules)
}

function canonicalRule([pattern, ...words]: string[]): string | undefined {
  const levels = new Map<string, string>()
  if (pattern === undefined || pattern === '' || words.length === 0 || words.length % 2 !== 0)
    return undefined
  for (let i = 0; i < words.length; i += 2) {
    const access = words[i]!.toUpperCase()
    const level = words[i + 1]!.toLowerCase()
    if ((access !== 'READ' && access !== 'WRITE') || levels.has(access) || !LEVELS.includes(level))
      return undefined
    levels.set(access, level)
  }
  const named = ['READ', 'WRITE'].filter((access) => levels.has(access))
  return [pattern, ...named.map((access) => `${access} ${levels.get(access)}`)].join(' ')
}

/** Converts the directive's canonical rule strings to objects. */
export function policyRules(words: readonly string[]): PolicyRule[] {
  return words.map((rule) => {
    const [pattern, ...parts] = rule.split(' ')
    const levelOf = (access: string): PolicyLevel | undefined => {
      const at = parts.indexOf(access)
      return at === -1 ? undefined : (parts[at + 1] as PolicyLevel)
    }
    return { pattern: pattern!, read: levelOf('READ'), write: levelOf('WRITE') }
  })
}

export interface OutputLimit {
  /** 0 = no limit. */
  readonly hardBytes: number
  readonly softBytes: number
  readonly softSeconds: number
}

export type ClientClass = 'normal' | 'replica' | 'pubsub'

const CLASSES: readonly string[] = ['normal', 'slave', 'pubsub']
const WORDS_PER_CLASS = 4

/**
 * Parses `class hard soft seconds ...`, the output buffer limits per client class. Classes that are not listed keep
 * their current limits.
 */
function parseOutputLimits(text: string, current: Value | undefined): Parsed {
  const limits = CLASSES.map((name, index) => {
    const at = index * WORDS_PER_CLASS
    return current === undefined ? [name, '0', '0', '0'] : current.words.slice(at, at + WORDS_PER_CLASS)
  })
  const words = text === '' ? [] : text.split(' ')
  if (words.length % WORDS_PER_CLASS !== 0) {
    return refusal('Wrong number of arguments in buffer limit configuration.')
  }
  for (let at = 0; at < words.length; at += WORDS_PER_CLASS) {
    const name = words[at]!.toLowerCase()
    const index = CLASSES.indexOf(name === 'replica' ? 'slave' : name)
    if (index === -1) return refusal('Invalid client class specified in buffer limit configuration.')
    const hard = parseMemory(words[at + 1]!)
    const soft = parseMemory(words[at + 2]!)
    const seconds = /^\d{0,10}$/.test(words[at + 3]!) ? Number(words[at + 3]) : INT_MAX + 1
    if (hard === undefined || soft === undefined || seconds > INT_MAX) {
      return refusal('Error in hard, soft or soft_seconds setting in buffer limit configuration.')
    }
    limits[index] = [CLASSES[index]!, String(hard), String(soft), String(seconds)]
  }
  const canonical = limits.flat()
  return accepted(canonical.join(' '), 0, canonical)
}

/** Extracts one class's limit from the directive's tokens. */
export function outputLimit(words: readonly string[], clientClass: ClientClass): OutputLimit {
  const at = words.indexOf(clientClass === 'replica' ? 'slave' : clientClass)
  return {
    hardBytes: Number(words[at + 1]),
    softBytes: Number(words[at + 2]),
    softSeconds: Number(words[at + 3]),
  }
}
