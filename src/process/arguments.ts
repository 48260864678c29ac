/**
 * Reads the process's command line and environment. Help and version go to stdout, and errors go to stderr with exit
 * code 2.
 */
import { readFileSync } from 'node:fs'
import { totalmem } from 'node:os'
import { containerLimit } from '../config/container-memory.ts'
import { helpText, type Loaded, loadConfig, redactArgs } from '../config/index.ts'
import type { Sources } from '../config/load.ts'
import { VERSION } from '../config/version.ts'
import { RUNTIME } from '../runtime/engine.ts'
import type { Machine } from './supervision.ts'

/** Returns the loaded configuration, or undefined after printing help, the version or usage errors. */
export function readArguments(
  argv: readonly string[],
  command: Pick<Sources, 'ownFlags' | 'preset'>,
): Loaded | undefined {
  const containerBytes = containerLimit(readFile, totalmem())
  const loaded = loadConfig({ argv, environment: process.env, readFile, containerBytes, ...command })
  if (loaded.action === 'help') printLine(helpText())
  else if (loaded.action === 'version') printVersion()
  else if (loaded.errors.length > 0) reportErrors(loaded.errors)
  else return loaded
  return undefined
}

export function readMachine(): Machine {
  return { isTerminal: process.stdout.isTTY === true, memoryBytes: totalmem() }
}

export function readFile(path: string): string {
  return readFileSync(path, 'latin1')
}

/**
 * Hides secrets from the process list where possible. Until this is called, any local user can read them there.
 * `childCommand` is the end of the command line that belongs to another program, whose flags have other meanings.
 */
export function hideSecrets(childCommand: readonly string[] = []): void {
  const args = redactArgs(process.argv.slice(1, process.argv.length - childCommand.length))
  if (args === undefined) return
  if (RUNTIME === 'Bun')
    throw new Error(
      'Bun cannot hide secrets from the process list: pass them in environment variables or a configuration file',
    )
  process.title = ['node', ...process.execArgv, ...args, ...childCommand].join(' ')
}

export function printVersion(): void {
  printLine(`hypercache ${VERSION}`)
}

export function printLine(text: string): void {
  process.stdout.write(`${text}\n`)
}

export function reportErrors(errors: readonly string[]): void {
  for (const error of errors) process.stderr.write(`hypercache: ${error}\n`)
  process.exitCode = 2
}
