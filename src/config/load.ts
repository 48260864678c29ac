/**
 * Builds a Config from flags, environment variables, the configuration file and defaults, in decreasing order of
 * precedence. All errors are collected so that a single startup attempt reports them together. The caller provides the
 * I/O.
 */
import { type Assignment, emptyReading, type Reading, takesWords } from './assignment.ts'
import { Config, type Source } from './config.ts'
import { containerNotice, maxmemoryWithin } from './container-memory.ts'
import type { Directive } from './directive.ts'
import { findDirective, findSpelling, suggestion } from './directives.ts'
import { type ReadFile, readConfigFile } from './read-file.ts'
import { relationProblems } from './relations.ts'
import { fromLatin1, toLatin1 } from './words.ts'
import { TUNING_VARIABLE } from '../tuning/switch.ts'

export interface Sources {
  /** The arguments after the command: `hypercache start <argv>`. */
  readonly argv: readonly string[]
  readonly environment: Environment
  readonly readFile: ReadFile
  /** Flags specific to the CLI command rather than directives. Their values are returned in `own`. */
  readonly ownFlags?: readonly string[]
  /** The memory limit of the container, if it has one. */
  readonly containerBytes?: number | undefined
}

export interface Loaded {
  readonly action: Action
  readonly config: Config
  /** The file that CONFIG REWRITE changes; empty when there is none. */
  readonly configFile: string
  /** Error messages with their locations. The node must not start if there are any. */
  readonly errors: readonly string[]
  /** Messages to log once the node is up. */
  readonly notices: readonly string[]
  readonly own: ReadonlyMap<string, string>
  /** The memory limit from which maxmemory was derived; undefined if there is none, or if maxmemory was given. */
  readonly containerBytes: number | undefined
}

export function loadConfig(sources: Sources): Loaded {
  const config = new Config(sources.containerBytes)
  const flags = readFlags(sources.argv, sources.ownFlags)
  const environment = readEnvironment(sources.environment)
  const configFile = flags.configFile || sources.environment[CONFIG_VARIABLE] || ''
  const file = configFile === '' ? undefined : readConfigFile(configFile, sources.readFile)
  const errors: string[] = []
  const places = new Map<Directive, string>()
  const assign = (reading: Reading, source: Source): void => {
    errors.push(...reading.errors)
    const [secretFiles, others] = [true, false].map((isFile) =>
      reading.assignments.filter(({ row }) => (row.contentOf !== undefined) === isFile),
    )
    // A secret that is set directly wins over a secret file from the same source, so it is assigned last.
    assignAll(config, secretFiles!, source, errors, places)
    for (const given of secretFiles!) assignContent(config, given, sources.readFile, errors)
    assignAll(config, others!, source, errors, places)
  }
  if (file !== undefined) assign(file, 'file')
  assign(environment, 'environment')
  assign(flags, 'flag')
  if (errors.length === 0) errors.push(...relationProblems(config))
  const notices = [...(file?.notices ?? []), ...environment.notices, ...withoutEffect(config, places)]
  const containerBytes = config.source('maxmemory') === 'default' ? sources.containerBytes : undefined
  if (containerBytes !== undefined) {
    config.assign(findDirective('maxmemory')!, maxmemoryWithin(containerBytes, 1), 'container')
    notices.push(containerNotice(containerBytes, 1))
  }
  return { action: flags.action, config, configFile, errors, notices, own: flags.own, containerBytes }
}

function assignAll(
  config: Config,
  assignments: readonly Assignment[],
  source: Source,
  errors: string[],
  places: Map<Directive, string>,
): void {
  for (const { row, text, place } of assignments) {
    const error = config.assign(row, text, source)
    if (error === undefined) places.set(row, place)
    else errors.push(place.startsWith('--') ? `${place}: ${error}` : `${place}: ${row.name}: ${error}`)
  }
}

/** Loads a secret from its file, stripping a trailing newline. */
function assignContent(
  config: Config,
  { place, row, text: given }: Assignment,
  readFile: ReadFile,
  errors: string[],
): void {
  const path = fromLatin1(given)
  if (path === '') return
  let text: string
  try {
    text = readFile(path).replace(/\r?\n$/, '')
  } catch {
    errors.push(`${place}: the file ${path} cannot be read`)
    return
  }
  const error =
    text === '' ? 'it is empty' : config.assign(findDirective(row.contentOf!)!, text, 'secret-file')
  if (error !== undefined) errors.push(`${place}: the file ${path}: ${error}`)
}

function withoutEffect(config: Config, places: ReadonlyMap<Directive, string>): string[] {
  const notices: string[] = []
  for (const [row, place] of places) {
    if (row.notice === undefined || !config.differsFromDefault(row)) continue
    notices.push(`${place}: ${row.name} is accepted but has no effect: ${row.notice}`)
  }
  const dir = places.get(findDirective('dir')!)
  if (dir !== undefined && !config.is('appendonly'))
    notices.push(
      `${dir}: dir has no effect, and nothing is written: to keep the data there, set appendonly yes`,
    )
  return notices
}

type Action = 'start' | 'help' | 'version'

interface Flags extends Reading {
  action: Action
  configFile: string
  /** Flags of the calling command itself, such as `nodes` of `hypercache mesh`. */
  readonly own: Map<string, string>
}

/**
 * Converts arguments such as `file.conf --maxmemory 1gb --seeds=a:1,b:2 --dynamic-hz` to assignments. Every directive
 * is a flag, and boolean flags need no value. As with redis-server, a first argument without dashes is the
 * configuration file. Errors never quote a stray argument, since it may be part of a password. Each flag in `ownNames`
 * takes one value, which is returned unchanged.
 */
function readFlags(argv: readonly string[], ownNames: readonly string[] = []): Flags {
  const flags: Flags = { ...emptyReading(), action: 'start', configFile: '', own: new Map() }
  const seen = new Set<Directive | string>()
  let at = 0
  if (argv[0] !== undefined && !argv[0].startsWith('-')) {
    flags.configFile = argv[0]
    seen.add('config')
    at = 1
  }
  while (at < argv.length) {
    const word = argv[at++]!
    if (word === '--help' || word === '-h') flags.action = 'help'
    else if (word === '--version' || word === '-v') flags.action = 'version'
    else if (!word.startsWith('--')) flags.errors.push(strayWordError(word))
    else at = readFlag(flags, seen, ownNames, argv, at, word)
  }
  return flags
}

/** Short redis-cli flags that users type out of habit, mapped to the flag to suggest. */
const LONG_FLAGS = new Map([
  ['-p', '--port'],
  ['-a', '--requirepass'],
])

function strayWordError(word: string): string {
  const flag = LONG_FLAGS.get(word)
  if (flag !== undefined) return `${word}: unknown flag (write ${flag})`
  return 'an argument is neither a flag nor its value (flags begin with --, and a value with spaces needs quotes)'
}

/** Parses one flag and its values. Returns the index of the next argument. */
function readFlag(
  flags: Flags,
  seen: Set<Directive | string>,
  ownNames: readonly string[],
  argv: readonly string[],
  start: number,
  word: string,
): number {
  const equals = word.indexOf('=')
  const name = word.slice(2, equals === -1 ? undefined : equals).toLowerCase()
  const place = `--${name.slice(0, 64)}`
  const row = findSpelling(name)
  const isOwn = name === 'config' || ownNames.includes(name)
  const values = equals === -1 ? followingValues(argv, start, row) : [word.slice(equals + 1)]
  const next = equals === -1 ? start + values.length : start
  if (row === undefined && !isOwn) {
    flags.errors.push(`${place}: unknown flag${suggestion(name)}`)
    return next
  }
  const key = row ?? name
  if (seen.has(key)) {
    flags.errors.push(`${place}: given twice`)
    return next
  }
  seen.add(key)
  if (values.length === 0 && row?.type === 'bool') values.push('yes')
  if (values.length === 0) flags.errors.push(`${place}: needs a value`)
  else if (name === 'config') flags.configFile = values[0]!
  else if (isOwn) flags.own.set(name, values[0]!)
  else flags.assignments.push({ row: row!, text: toLatin1(values.join(' ')), place })
  return next
}

function followingValues(argv: readonly string[], start: number, row: Directive | undefined): string[] {
  const valuesMax = row !== undefined && takesWords(row) ? argv.length : 1
  const values: string[] = []
  while (values.length < valuesMax && start + values.length < argv.length) {
    const word = argv[start + values.length]!
    if (word.startsWith('--')) break
    values.push(word)
  }
  return values
}

export const ENVIRONMENT_PREFIX = 'HYPERCACHE_'
/** Path of the configuration file. `--config` takes precedence. */
const CONFIG_VARIABLE = `${ENVIRONMENT_PREFIX}CONFIG`

type Environment = Readonly<Record<string, string | undefined>>

/**
 * Converts HYPERCACHE_MAXMEMORY=1gb to an assignment of maxmemory. Other programs set variables with this prefix too, such as
 * Kubernetes for a service named hypercache. So an unknown name is only a notice, and an empty variable is ignored.
 */
function readEnvironment(environment: Environment): Reading {
  const reading = emptyReading()
  const seen = new Map<Directive, Assignment>()
  for (const variable of Object.keys(environment).sort()) {
    const text = environment[variable]
    if (!variable.startsWith(ENVIRONMENT_PREFIX) || [CONFIG_VARIABLE, TUNING_VARIABLE].includes(variable)) continue
    if (text === undefined || text === '') continue
    const name = variable.slice(ENVIRONMENT_PREFIX.length).toLowerCase().replaceAll('_', '-')
    const row = findSpelling(name)
    if (row === undefined) {
      reading.notices.push(`${variable}: ignored, there is no directive '${name}'${suggestion(name)}`)
      continue
    }
    if (row.type === 'int' && /^(tcp|udp):\/\//.test(text)) {
      reading.notices.push(`${variable}: ignored, this is the address of a Kubernetes service`)
      continue
    }
    const before = seen.get(row)
    if (before !== undefined) {
      reading.errors.push(`${variable}: ${row.name}: already set by ${before.place}`)
      continue
    }
    const assignment = { row, text: toLatin1(text), place: variable }
    seen.set(row, assignment)
    reading.assignments.push(assignment)
  }
  return reading
}
