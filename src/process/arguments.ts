/**
 * Arguments [Adapter]: reads the command line and the environment of this process. Help and version go to standard output,
 * errors to standard error with exit code 2.
 */
import { readFileSync } from 'node:fs'
import { totalmem } from 'node:os'
import { containerLimit } from '../config/container-memory.ts'
import { helpText, hiddenWords, type Loaded, loadConfig } from '../config/index.ts'
import { VERSION } from '../config/version.ts'

/**
 * Returns the loaded configuration; undefined if help or the version was printed, or the arguments are wrong. `help`: the
 * text for this command. `ownFlags`: flags that only this command has.
 */
export function readArguments(
  argv: readonly string[],
  help?: string,
  ownFlags: readonly string[] = [],
): Loaded | undefined {
  const containerBytes = containerLimit(readFile, totalmem())
  const loaded = loadConfig({ argv, environment: process.env, readFile, ownFlags, containerBytes })
  if (loaded.action === 'help') say(help ?? helpText())
  else if (loaded.action === 'version') sayVersion()
  else if (loaded.errors.length > 0) reportErrors(loaded.errors)
  else return loaded
  return undefined
}

export function readFile(path: string): string {
  return readFileSync(path, 'latin1')
}

/** Hides secrets from the process list, as far as possible. Until this call every user of this machine could read them there. */
export function hideSecrets(): void {
  const words = hiddenWords(process.argv.slice(1))
  if (words !== undefined) process.title = ['node', ...process.execArgv, ...words].join(' ')
}

export function sayVersion(): void {
  say(`hypercache ${VERSION}`)
}

export function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

export function reportErrors(errors: readonly string[]): void {
  for (const error of errors) process.stderr.write(`hypercache: ${error}\n`)
  process.exitCode = 2
}
