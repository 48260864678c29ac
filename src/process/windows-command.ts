/**
 * Builds the cmd.exe command line for a batch file. On Windows, `npm` and the executables of npm packages are `.cmd`
 * shims, which `spawn` can neither find nor run. Its `shell` option does not quote arguments.
 */
import { win32 } from 'node:path'

const DEFAULT_EXTENSIONS = '.COM;.EXE;.BAT;.CMD'

/** Searches in the order of cmd.exe. Returns undefined if the program is missing or is not a batch file. */
export function findBatchFile(
  program: string,
  { PATH = '', PATHEXT = DEFAULT_EXTENSIONS }: NodeJS.ProcessEnv,
  exists: (path: string) => boolean,
): string | undefined {
  const directories = /[\\/]/.test(program) ? [''] : ['', ...PATH.replaceAll('"', '').split(';')]
  const extensions = PATHEXT.toLowerCase().split(';').filter(Boolean)
  const hasExtension = extensions.includes(win32.extname(program).toLowerCase())
  const names = hasExtension ? [program] : extensions.map((extension) => program + extension)
  const file = directories
    .flatMap((directory) => names.map((name) => win32.join(directory, name)))
    .find(exists)
  return file !== undefined && /\.(?:bat|cmd)$/i.test(file) ? file : undefined
}

/** Returns the arguments of cmd.exe, which must be passed verbatim. */
export function batchArguments(file: string, args: readonly string[]): string[] {
  if (args.some((arg) => /[\r\n]/.test(arg)))
    throw new Error('an argument of a batch file cannot contain a line break')
  const commandLine = [`"${file}"`, ...args.map(quote)].join(' ')
  // /d skips AutoRun commands, /v:off keeps `!` literal, and /s removes only the outer quotes.
  return ['/d', '/v:off', '/s', '/c', `"${commandLine}"`]
}

/**
 * cmd.exe parses an argument twice. The carets protect it on the command line, and the quotes protect it when the shim
 * expands `%*`. An inner quote is doubled, because after `\"` cmd.exe would treat the rest as unquoted.
 */
function quote(arg: string): string {
  const escaped = arg.replace(/\\+(?="|$)/g, '$&$&').replaceAll('"', '""')
  return `"${escaped}"`.replace(/["%&()<>^|]/g, '^$&')
}
