/**
 * An unvalidated directive value from one configuration source. `location` identifies it in error messages:
 * `redis.conf:12`, `--maxmemory`, `HYPERCACHE_MAXMEMORY`.
 */
import type { Directive } from './directive.ts'

export interface Assignment {
  readonly directive: Directive
  readonly text: string
  readonly location: string
}

/** The result of parsing one source. Errors and notices are complete messages that include their location. */
export interface ParsedSource {
  readonly assignments: Assignment[]
  readonly errors: string[]
  readonly notices: string[]
}

export function emptyParsedSource(): ParsedSource {
  return { assignments: [], errors: [], notices: [] }
}

/** True if the directive takes multiple arguments. All others take exactly one. */
export function takesMultipleArgs(directive: Directive): boolean {
  return (
    directive.type === 'list' ||
    directive.type === 'enum-set' ||
    directive.type === 'output-limits' ||
    directive.type === 'percentiles' ||
    directive.type === 'save-points' ||
    directive.type === 'consistency-policy'
  )
}
