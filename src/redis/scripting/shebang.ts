/**
 * Parses the first line of a script (`#!lua flags=no-writes`) or library (`#!lua name=mylib`). Error replies are
 * returned as strings. The body keeps that line's newline, so line numbers in errors stay correct.
 */
import { splitTokens } from '../../config/tokens.ts'
import { INVALID_NAME, isValidName, NO_SHEBANG, SCRIPT_FLAG_NAMES } from '../lua/redis/script-flags.ts'

export function readScriptShebang(source: string): { flags: number; body: string } | string {
  if (!source.startsWith('#!')) return { flags: NO_SHEBANG, body: source }
  const end = source.indexOf('\n')
  if (end === -1) return 'ERR Invalid script shebang'
  const [engine, ...options] = splitTokens(source.slice(0, end)) ?? []
  if (engine === undefined) return 'ERR Invalid engine in script shebang'
  if (engine !== '#!lua') return `ERR Unexpected engine in script shebang: ${engine}`
  let flags = 0
  for (const option of options) {
    if (!option.startsWith('flags=')) return `ERR Unknown lua shebang option: ${option}`
    const names = option.slice('flags='.length)
    for (const name of names === '' ? [] : names.split(',')) {
      // Set by Upstash client libraries. It only permits an optimization, so it can be ignored.
      if (name === 'allow-key-locking') continue
      const bit = SCRIPT_FLAG_NAMES.indexOf(name)
      if (bit === -1) return `ERR Unexpected flag in script shebang: ${name}`
      flags |= 1 << bit
    }
  }
  return { flags, body: source.slice(end) }
}

export function readLibraryShebang(source: string): { name: string; body: string } | string {
  if (!source.startsWith('#!')) return 'ERR Missing library metadata'
  const end = source.indexOf('\n')
  const [engine, ...options] = (end === -1 ? undefined : splitTokens(source.slice(0, end))) ?? []
  if (engine === undefined) return 'ERR Invalid library metadata'
  let name: string | undefined
  for (const option of options) {
    if (!/^name=/i.test(option)) return `ERR Invalid metadata value given: ${option}`
    if (name !== undefined) return 'ERR Invalid metadata value, name argument was given multiple times'
    name = option.slice('name='.length)
  }
  if (name === undefined) return 'ERR Library name was not given'
  if (!isValidName(name)) return `ERR ${INVALID_NAME}`
  if (engine.toLowerCase() !== '#!lua') return `ERR Engine '${engine.slice(2)}' not found`
  return { name, body: source.slice(end) }
}
