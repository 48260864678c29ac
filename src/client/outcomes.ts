/**
 * Classifies error replies by whether the request may have run and whether a retry may succeed. This is the client side
 * of the contract in refusals.ts.
 */
import * as refusals from '../mesh/routing/forwarding/refusals.ts'
import { TRANSIENT } from './cache-error.ts'
import type { Access } from './request.ts'

export interface Failure {
  readonly message: string
  readonly mayHaveRun: boolean
  /** Another attempt may succeed. */
  readonly isTransient: boolean
}

const UNKNOWN_OUTCOME = /^(?:TIMEOUT |ERR internal error)/
const DISCARDED = 'EXECABORT Transaction discarded because of: '

/** A script can write and then return any error code, so only the node's exact error messages prove that it did not run. */
const BEFORE_SCRIPT =
  /^(?:NOSCRIPT No matching script|BUSY Redis is busy|MOVED \d+ \S+$|ERR Error compiling script|ERR Function not found$)/

export function failureOf(error: string, access: Access): Failure {
  const message = error.startsWith(DISCARDED) ? error.slice(DISCARDED.length) : error
  const mayHaveRun =
    access === 'script'
      ? !isBeforeScript(error)
      : UNKNOWN_OUTCOME.test(message) || message.endsWith(refusals.PARTIAL_FAILURE_SUFFIX)
  return { message, mayHaveRun, isTransient: TRANSIENT.test(message) }
}

function isBeforeScript(error: string): boolean {
  const isMeshError = Object.values(refusals).some(
    (refusal) => refusal === error || String(refusal) === `-${error}\r\n`,
  )
  return isMeshError ? !UNKNOWN_OUTCOME.test(error) : BEFORE_SCRIPT.test(error)
}
