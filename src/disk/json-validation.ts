/** Parses and validates the JSON records that nodes persist and exchange, such as the roster and the owner history. */
import type { FieldCheck } from '../../gossip/index.ts'

export const hasFields =
  (checks: Record<string, FieldCheck>): FieldCheck =>
  (value) =>
    typeof value === 'object' &&
    value !== null &&
    Object.entries(checks).every(([name, check]) => check((value as Record<string, unknown>)[name]))
