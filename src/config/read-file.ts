/**
 * Parses redis.conf-style files into assignments, reporting errors with file and line.
 *
 * An `include` is expanded in place, and later lines may override it. Setting a directive twice in one file is an
 * error, because one of the lines would have no effect. Only `save`, `client-output-buffer-limit` and `user` may be
 * repeated. Errors never quote a line, since it may contain a password.
 */
import { type Assignment, emptyParsedSource, type ParsedSource, takesMultipleArgs } from './assignment.ts'
import type { Directive } from './directive.ts'
import { findSpelling, refusedLines, suggestion } from './directives.ts'
import { fromLatin1, quoteToken, splitTokens } from './tokens.ts'

const INCLUDE_DEPTH_MAX = 8

/** Returns a file's content as latin1 (one character per byte). Throws if the file cannot be read. */
export type ReadFile = (path: string) => string

export function readConfigFile(path: string, readFile: ReadFile): ParsedSource {
  const parsed = emptyParsedSource()
  readInto(parsed, path, readFile, path, 0)
  return parsed
}

function readInto(
  into: ParsedSource,
  path: string,
  readFile: ReadFile,
  location: string,
  depth: number,
): void {
  let text: string
  try {
    text = readFile(path)
  } catch {
    into.errors.push(`${location}: the file ${path} cannot be read`)
    return
  }
  const seen = new Map<Directive, Assignment>()
  let number = 0
  for (const line of text.split('\n')) {
    number++
    const trimmed = line.trim()
    if (trimmed === '' || trimmed.startsWith('#')) continue
    const lineLocation = `${path}:${number}`
    const tokens = splitTokens(line)
    if (tokens === undefined) {
      into.errors.push(`${lineLocation}: unbalanced quotes`)
    } else if (tokens[0]!.toLowerCase() === 'include') {
      readIncluded(into, tokens, readFile, lineLocation, depth)
    } else {
      readLine(into, seen, tokens, lineLocation)
    }
  }
}

function readIncluded(
  into: ParsedSource,
  tokens: readonly string[],
  readFile: ReadFile,
  lineLocation: string,
  depth: number,
): void {
  const path = tokens[1]
  if (tokens.length !== 2 || path === undefined) {
    into.errors.push(`${lineLocation}: include: wrong number of arguments`)
  } else if (/[*?[]/.test(path)) {
    into.errors.push(`${lineLocation}: include: wildcards are not supported, name each file`)
  } else if (depth === INCLUDE_DEPTH_MAX) {
    into.errors.push(`${lineLocation}: include: nested more than ${INCLUDE_DEPTH_MAX} deep`)
  } else {
    readInto(into, fromLatin1(path), readFile, lineLocation, depth + 1)
  }
}

function readLine(
  into: ParsedSource,
  seen: Map<Directive, Assignment>,
  tokens: readonly string[],
  lineLocation: string,
): void {
  const name = tokens[0]!.toLowerCase()
  const directive = findSpelling(name)
  if (directive === undefined) {
    const reason = refusedLines.get(name)
    const shown = `'${tokens[0]!.slice(0, 64)}'`
    into.errors.push(
      reason === undefined
        ? `${lineLocation}: unknown directive ${shown}${suggestion(name)}`
        : `${lineLocation}: ${name}: ${reason}`,
    )
    return
  }
  if (name === 'user') return addUser(into, directive, tokens, lineLocation)
  const hasValidArity = takesMultipleArgs(directive) ? tokens.length >= 2 : tokens.length === 2
  if (!hasValidArity) {
    into.errors.push(`${lineLocation}: ${name}: wrong number of arguments`)
    return
  }
  const before = seen.get(directive)
  const text = tokens.slice(1).join(' ')
  if (before !== undefined && directive.type !== 'save-points' && directive.type !== 'output-limits') {
    into.errors.push(`${lineLocation}: ${name}: already set at ${before.location}`)
    return
  }
  const assignment = { directive, text, location: lineLocation }
  seen.set(directive, assignment)
  into.assignments.push(assignment)
}

/** The `user` lines of all files are combined into one multi-line value. */
function addUser(
  { assignments }: ParsedSource,
  directive: Directive,
  tokens: readonly string[],
  location: string,
): void {
  const at = assignments.findIndex((assignment) => assignment.directive === directive)
  const before = at === -1 ? '' : `${assignments.splice(at, 1)[0]!.text}\n`
  assignments.push({ directive, text: before + tokens.slice(1).map(quoteToken).join(' '), location })
}
