/**
 * An unvalidated directive value from one configuration source. `location` identifies it in error messages:
 * `redis.conf:12`, `--maxmemory`, `HYPERCACHE_MAXMEMORY`.
 */
import type { Directive } from './directive.ts'

export interface Assignment {
  readonly row: Directive
  readonly text: string
  readonly place: string
}

/** The result of parsing one source. Errors and notices are complete messages that include their location. */
export interface Reading {
  readonly assignments: Assignment[]
  readonly errors: string[]
  readonly notices: string[]
}

export function emptyReading(): Reading {
  return { assignments: [], errors: [], notices: [] }
}

/** True if the directive takes multiple arguments. All others take exactly one. */
export function takesWords(row: Directive): boolean {
  return (
    row.type === 'list' ||
    row.type === 'enum-set' ||
    row.type === 'output-limits' ||
    row.type === 'percentiles' ||
    row.type === 'save-points' ||
    row.type === 'consistency-policy'
  )
}
