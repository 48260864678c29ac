/** Parses and validates the JSON records that nodes persist and exchange, such as the roster and the owner history. */
import type { FieldCheck } from '../../gossip/index.ts'

export const hasFields =
  (checks: Record<string, FieldCheck>): FieldCheck =>
  (value) =>
    typeof value === 'object' &&
    value !== null &&
    Object.entries(checks).every(([name, check]) => check((value as Record<string, unknown>)[name]))

/** The current names of the fields that disk formats 1 and 2 spell differently. */
const RENAMED_FIELDS = new Map([
  ['birth', 'generation'],
  ['births', 'generations'],
])

function renameFields(_name: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  return Object.fromEntries(
    Object.entries(value).map(([name, field]) => [RENAMED_FIELDS.get(name) ?? name, field]),
  )
}

/** Returns the record with its current field names, or undefined if the text is not valid JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text, renameFields)
  } catch {
    return undefined
  }
}
