/**
 * Detects data that Redis would load with the same configuration, so that a node never starts empty beside it unnoticed.
 * Nodes do not load such files themselves: each member of a mesh would bring its own, and a restart would revive old keys.
 */
import { closeSync, constants, existsSync, openSync, readdirSync, readSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { Config } from '../config/index.ts'
import { fromLatin1 } from '../config/tokens.ts'
import { CONSISTENCY_FIELD } from '../store/rdb/rdb-file.ts'

/** Covers the header and the first auxiliary field. In a file written by Redis, no key starts this early. */
const EXPORT_PREFIX_BYTES = 48
/** The subdirectory in which the first node of a local mesh keeps its data by default. */
const FIRST_NODE_DIRECTORY = 'node-1'

/**
 * The reason not to start, with its fix. With `hypercache mesh`, `nodeDirectory` is the subdirectory of `dir` that belongs to the
 * first node.
 */
export function redisFilesError(config: Config, nodeDirectory?: string): string | undefined {
  if (!startsEmpty(config, nodeDirectory)) return undefined
  const logName = textOf(config, 'appendfilename')
  const log = [logName, join(textOf(config, 'appenddirname'), `${logName}.manifest`)]
    .map((name) => resolve(textOf(config, 'dir'), name))
    .find((path) => config.is('appendonly') && existsSync(path))
  if (log !== undefined)
    return `${log} belongs to a Redis append-only file, which a node cannot read. ${resumeAdvice(config) ?? `Run SAVE in Redis, ${importAdvice(config)}`}`
  // A stray dump.rdb in the working directory is common, and gets only a warning.
  const isConfigured =
    config.source('dir') !== 'default' ||
    textOf(config, 'save') !== '' ||
    textOf(config, 'dbfilename') !== 'dump.rdb'
  return isConfigured && !isOwnExport(snapshotPath(config)) ? snapshotProblem(config) : undefined
}

/** Data that is unexpectedly not loaded or not saved. Call this before the node creates its own files. */
export function persistenceWarnings(config: Config): string[] {
  if (!startsEmpty(config)) return []
  const warnings = [snapshotProblem(config), layoutProblem(config)].filter((text) => text !== undefined)
  if (config.source('dir') !== 'default' && !config.is('appendonly'))
    warnings.push(
      'nothing is persisted: unlike Redis, a node saves no snapshots by default. To keep the data in dir, set appendonly yes',
    )
  return warnings
}

/** False for an edge node, and for a node with its own files: a dump.rdb beside those is a backup. */
function startsEmpty(config: Config, nodeDirectory?: string): boolean {
  if (config.number('virtual-nodes') === 0) return false
  if (nodeDirectory === undefined && !config.is('appendonly')) return true
  return !hasNodeData(config, join(textOf(config, 'dir'), nodeDirectory ?? ''))
}

function hasNodeData(config: Config, directory: string): boolean {
  const path = join(directory, textOf(config, 'appenddirname'))
  try {
    return readdirSync(path).some((name) => name.startsWith('manifest.'))
  } catch {
    return false
  }
}

/** Detects a switch between `hypercache start`, which uses `dir` itself, and `hypercache mesh`, which uses subdirectories. */
function layoutProblem(config: Config): string | undefined {
  if (!config.is('appendonly')) return undefined
  const other = ['..', FIRST_NODE_DIRECTORY]
    .map((name) => resolve(textOf(config, 'dir'), name))
    .find((directory) => hasNodeData(config, directory))
  if (other === undefined) return undefined
  return `${other} holds the data of another node, which is not loaded. To move keys between a single node and a local mesh, use hypercache export and hypercache import`
}

function snapshotProblem(config: Config): string | undefined {
  const path = snapshotPath(config)
  if (textOf(config, 'dbfilename') === '' || !existsSync(path)) return undefined
  if (isOwnExport(path)) return `${path} is an export of a mesh, which is not loaded at startup`
  const advice =
    resumeAdvice(config) ??
    `To ignore it, move it away or set dbfilename "". To keep its keys, ${importAdvice(config)}`
  return `${path} is a Redis snapshot, which is not loaded at startup. ${advice}`
}

/** An export is a backup, which may be older than the data of the other nodes. */
function isOwnExport(path: string): boolean {
  const prefix = Buffer.alloc(EXPORT_PREFIX_BYTES)
  let descriptor: number | undefined
  try {
    // Opening a named pipe would otherwise wait for a writer.
    descriptor = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
    readSync(descriptor, prefix, 0, prefix.length, 0)
    return prefix.includes(CONSISTENCY_FIELD)
  } catch {
    return false
  } finally {
    if (descriptor !== undefined) closeSync(descriptor)
  }
}

function importAdvice(config: Config): string {
  return `start with --appendonly yes --dir ${takeoverDirectory(config)} and then run: hypercache import ${snapshotPath(config)}${portOption(config)}`
}

/** After a takeover, the files of Redis are outdated, and importing them again would undo newer writes. */
function resumeAdvice(config: Config): string | undefined {
  const directory = takeoverDirectory(config)
  if (!hasNodeData(config, directory) && !hasNodeData(config, join(directory, FIRST_NODE_DIRECTORY)))
    return undefined
  return `To continue with the data of your earlier run, start with --appendonly yes --dir ${directory}`
}

function takeoverDirectory(config: Config): string {
  return resolve(textOf(config, 'dir'), 'hypercache')
}

/** Without it, the import would go to whichever server has the default port. */
function portOption(config: Config): string {
  const name = config.number('port') === 0 && config.number('tls-port') !== 0 ? 'tls-port' : 'port'
  return ` --${name} ${config.number(name) || 'PORT'}`
}

function snapshotPath(config: Config): string {
  return resolve(textOf(config, 'dir'), textOf(config, 'dbfilename'))
}

/** Compatibility directives have no typed accessor. */
function textOf(config: Config, name: string): string {
  return fromLatin1(config.get([name])[1]!)
}
