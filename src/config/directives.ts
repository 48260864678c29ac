/**
 * The registry of all directives, with lookup by name, alias or alternative spelling. Number, boolean, text and list
 * directives have separate name types, so a misspelled or misused name is a compile error.
 */

import { manyProcessRows, singleProcessRows } from './compatibility.ts'
import { belongsToMesh, type Directive } from './directive.ts'
import { diskRows } from './disk-rows.ts'
import { httpRows } from './http-rows.ts'
import { membershipRows } from './membership-rows.ts'
import { memoryRows } from './memory-rows.ts'
import { meshRows } from './mesh-rows.ts'
import { repairRows } from './repair-rows.ts'
import { serverRows } from './server-rows.ts'
import { tlsRows } from './tls-rows.ts'

export type Row = (
  | typeof serverRows
  | typeof memoryRows
  | typeof diskRows
  | typeof httpRows
  | typeof tlsRows
  | typeof meshRows
  | typeof repairRows
  | typeof membershipRows
)[number]
type Named<T> = Extract<Row, { readonly type: T }>['name']

export type NumberName = Named<'int' | 'bytes' | 'bytes-or-percent' | 'keyspace-events'>
export type ClaimName = Named<'bool'>
export type TextName = Named<'enum' | 'text'>
export type ListName = Named<'list' | 'output-limits' | 'percentiles' | 'consistency-policy'>
export type DirectiveName = Row['name']

/** In the order in which CONFIG GET and the documentation list them. */
export const meaningfulDirectives: readonly Directive[] = [
  ...[...serverRows, ...memoryRows, ...diskRows, ...httpRows, ...tlsRows],
  ...[...meshRows, ...repairRows, ...membershipRows],
]
export const directives: readonly Directive[] = [
  ...meaningfulDirectives,
  ...singleProcessRows,
  ...manyProcessRows,
]

/** Lines of a redis.conf that are not directives with a value, and why they are refused. */
export const refusedLines: ReadonlyMap<string, string> = new Map([
  ['rename-command', 'commands cannot be renamed: set a password instead'],
  ['loadmodule', 'modules are not supported'],
])

const byName = new Map<string, Directive>()
const bySpelling = new Map<string, Directive>()

function index(map: Map<string, Directive>, name: string, row: Directive): void {
  if (map.has(name)) throw new Error(`directive declared twice: ${name}`)
  map.set(name, row)
}

for (const row of directives) {
  for (const name of [row.name, ...(row.aliases ?? [])]) {
    index(byName, name, row)
    index(bySpelling, name, row)
  }
  for (const spelling of row.spellings ?? []) index(bySpelling, spelling, row)
}

/** Case-insensitive lookup by the names that CONFIG accepts. */
export function findDirective(name: string): Directive | undefined {
  return byName.get(name.toLowerCase())
}

/** Returns the directives in a CONFIG SET name/value list that are replicated across the mesh. */
export function meshRowsOf(pairs: readonly string[]): Directive[] {
  const rows = pairs.map((word, at) => (at % 2 === 0 ? findDirective(word) : undefined))
  return rows.filter((row): row is Directive => row !== undefined && belongsToMesh(row))
}

/** Case-insensitive lookup by the names accepted in files, environment variables and flags. */
export function findSpelling(name: string): Directive | undefined {
  return bySpelling.get(name.toLowerCase())
}

/** ` (did you mean 'maxmemory'?)`, or an empty string when no name is similar. */
export function suggestion(name: string): string {
  const wanted = name.toLowerCase().slice(0, 64)
  let nearest = ''
  let least = Math.min(4, Math.ceil(wanted.length / 3) + 1)
  for (const known of bySpelling.keys()) {
    const distance = editDistance(wanted, known, least)
    if (distance < least) {
      least = distance
      nearest = known
    }
  }
  return nearest === '' ? '' : ` (did you mean '${nearest}'?)`
}

/** Levenshtein distance, computed one row of the matrix at a time; returns `limit` when the distance is not below it. */
function editDistance(a: string, b: string, limit: number): number {
  if (Math.abs(a.length - b.length) >= limit) return limit
  let above = Array.from({ length: b.length + 1 }, (_, column) => column)
  for (let i = 1; i <= a.length; i++) {
    const row = [i]
    for (let j = 1; j <= b.length; j++) {
      const replaced = above[j - 1]! + (a[i - 1] === b[j - 1] ? 0 : 1)
      row.push(Math.min(replaced, above[j]! + 1, row[j - 1]! + 1))
    }
    above = row
  }
  return above[b.length]!
}

/** The subset of `Config` needed for cross-directive validation. */
export interface DirectiveValues {
  number(name: NumberName): number
  is(name: ClaimName): boolean
  text(name: TextName): string
  words(name: ListName): readonly string[]
  /** Like CONFIG GET: returns alternating names and values. */
  get(patterns: readonly string[]): string[]
  differsFromDefault(row: Directive): boolean
}
