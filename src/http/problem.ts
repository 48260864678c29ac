/**
 * Errors of the HTTP API: a status, a machine-readable code and a message.
 */

/** Why a request failed. With code `OUTCOME_UNKNOWN` it may have been applied; with any other code it was not. */
export interface Problem {
  readonly kind: 'problem'
  readonly status: number
  readonly code: string
  readonly error: string
}

export function problem(status: number, code: string, error: string): Problem {
  return { kind: 'problem', status, code, error }
}

export function badRequest(error: string): Problem {
  return problem(400, 'BAD_REQUEST', error)
}

export const outcomeUnknown: Problem = problem(
  504,
  'OUTCOME_UNKNOWN',
  'no reply in time: the outcome is unknown',
)
export const overloaded: Problem = problem(503, 'OVERLOADED', 'too many concurrent requests')
export const BUSY = problem(503, 'BUSY', 'this node is running a long script')

export function isProblem(value: unknown): value is Problem {
  return typeof value === 'object' && value !== null && 'kind' in value && value.kind === 'problem'
}
