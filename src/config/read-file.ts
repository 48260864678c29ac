/**
 * Parses redis.conf-style files into assignments, reporting errors with file and line.
 *
 * An `include` is expanded in place, and later lines may override it. Setting a directive twice in one file is an
 * error, because one of the lines would have no effect. Only `save`, `client-output-buffer-limit` and `user` may be
 * repeated. Errors never quote a line, since it may contain a password.
 */
import { type Assignment, emptyReading, type Reading, takesWords } from './assignment.ts'
import type { Directive } from './directive.ts'
import { findSpelling, refusedLines, suggestion } from './directives.ts'
import { fromLatin1, quoteWord, splitWords } from './words.ts'

const INCLUDE_DEPTH_MAX = 8

/** Returns a file's content as latin1 (one character per byte). Throws if the file cannot be read. */
export type ReadFile = (path: string) => string

export function readConfigFile(path: string, readFile: ReadFile): Reading {
  const reading = emptyReading()
  readInto(reading, path, readFile, path, 0)
  return reading
}

function readInto(into: Reading, path: string, readFile: ReadFile, place: string, depth: number): void {
  let text: string
  try {
    text = readFile(path)
  } catch {
    into.errors.push(`${place}: the file ${path} cannot be read`)
    return
  }
  const seen = new Map<Directive, Assignment>()
  let number = 0
  for (const line of text.split('\n')) {
    number++
    const trimmed = line.trim()
    if (trimmed === '' || trimmed.startsWith('#')) continue
    const here = `${path}:${number}`
    const words = splitWords(line)
    if (words === undefined) {
      into.errors.push(`${here}: unbalanced quotes`)
    } else if (words[0]!.toLowerCase() === 'include') {
      readIncluded(into, words, readFile, here, depth)
    } else {
      readLine(into, seen, words, here)
    }
  }
}

function readIncluded(
  into: Reading,
  words: readonly string[],
  readFile: ReadFile,
  here: string,
  depth: number,
): void {
  const path = words[1]
  if (words.length !== 2 || path === undefined) {
    into.errors.push(`${here}: include: wrong number of arguments`)
  } else if (/[*?[]/.test(path)) {
    into.errors.push(`${here}: include: wildcards are not supported, name each file`)
  } else if (depth === INCLUDE_DEPTH_MAX) {
    into.errors.push(`${here}: include: nested more than ${INCLUDE_DEPTH_MAX} deep`)
  } else {
    readInto(into, fromLatin1(path), readFile, here, depth + 1)
  }
}

function readLine(
  into: Reading,
  seen: Map<Directive, Assignment>,
  words: readonly string[],
  here: string,
): void {
  const name = words[0]!.toLowerCase()
  const row = findSpelling(name)
  if (row === undefined) {
    const reason = refusedLines.get(name)
    const shown = `'${words[0]!.slice(0, 64)}'`
    into.errors.push(
      reason === undefined
        ? `${here}: unknown directive ${shown}${suggestion(name)}`
        : `${here}: ${name}: ${reason}`,
    )
    return
  }
  if (name === 'user') return addUser(into, row, words, here)
  const isCountRight = takesWords(row) ? words.length >= 2 : words.length === 2
  if (!isCountRight) {
    into.errors.push(`${here}: ${name}: wrong number of arguments`)
    return
  }
  const before = seen.get(row)
  const text = words.slice(1).join(' ')
  if (before !== undefined && row.type !== 'save-points' && row.type !== 'output-limits') {
    into.errors.push(`${here}: ${name}: already set at ${before.place}`)
    return
  }
  const assignment = { row, text, place: here }
  seen.set(row, assignment)
  into.assignments.push(assignment)
}

/** The `user` lines of all files are combined into one multi-line value. */
function addUser({ assignments }: Reading, row: Directive, words: readonly string[], place: string): void {
  const at = assignments.findIndex((one) => one.row === row)
  const before = at === -1 ? '' : `${assignments.splice(at, 1)[0]!.text}\n`
  assignments.push({ row, text: before + words.slice(1).map(quoteWord).join(' '), place })
}
