/**
 * Load [Rule]: builds a Config from arguments, environment and file. Flags win over the
 * environment, the environment over the file, the file over the defaults. All errors are
 * collected, so that one start shows them all. The caller reads the sources from the system.
 */
import type { Assignment, Reading } from './assignment.ts'
import { Config, type Source } from './config.ts'
import { containerNotice, maxmemoryWithin } from './container-memory.ts'
import type { Directive } from './directive.ts'
import { findDirective } from './directives.ts'
import { CONFIG_VARIABLE, type Environment, readEnvironment } from './read-environment.ts'
import { type ReadFile, readConfigFile } from './read-file.ts'
import { type Action, readFlags } from './read-flags.ts'
import { relationProblems } from './relations.ts'

export interface Sources {
  /** The words after the command: `hypercache start <these>`. */
  readonly argv: readonly string[]
  readonly environment: Environment
  readonly readFile: ReadFile
  /** Flags of the command itself, returned in `own`. */
  readonly ownFlags?: readonly string[]
  /** The memory limit of the container, if it has one. */
  readonly containerBytes?: number | undefined
}

export interface Loaded {
  readonly action: Action
  readonly config: Config
  /** The file that CONFIG REWRITE changes; empty when there is none. */
  readonly configFile: string
  /** Sentences with their place. With any error the node must not start. */
  readonly errors: readonly string[]
  /** Sentences to log once the node is up. */
  readonly notices: readonly string[]
  readonly own: ReadonlyMap<string, string>
  /** The memory limit from which maxmemory was derived; undefined if there is none, or if maxmemory was given. */
  readonly containerBytes: number | undefined
}

export function loadConfig(sources: Sources): Loaded {
  const config = new Config()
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

/** The file contains one line, with or without a line end. */
function assignContent(
  config: Config,
  { place, row, text: path }: Assignment,
  readFile: ReadFile,
  errors: string[],
): void {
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
  return notices
}
