/**
 * Outcomes [Rule]: what an error reply says about its request. This is the client's side of the contract in refusals.ts.
 */
import {
  CROSS_SLOT,
  DOWN,
  NO_MESH,
  NOT_SERVED,
  OVERLOADED,
  PARTLY,
  STALE,
  TOO_FEW_OWNERS,
  TOO_LONG,
  TOO_MANY_WAITING,
  UNREACHABLE,
} from '../routing/forwarding/refusals.ts'
import type { Access } from './request.ts'

export interface Failure {
  readonly message: string
  readonly mayHaveRun: boolean
  /** Another attempt may succeed. */
  readonly isTransient: boolean
}

const TRANSIENT = /^(?:TRYAGAIN|CLUSTERDOWN|NOREPLICAS|MOVED|BUSY|TIMEOUT) /
const OPEN = /^(?:TIMEOUT |ERR internal error)/
const DISCARDED = 'EXECABORT Transaction discarded because of: '

/** A script can write and then reply with any code. So only the node's own sentences prove that it has not run. */
const BEFORE_SCRIPT =
  /^(?:NOSCRIPT No matching script|BUSY Redis is busy|MOVED \d+ \S+$|ERR Error compiling script|ERR Function not found$)/
const REFUSALS = [
  CROSS_SLOT,
  DOWN,
  NO_MESH,
  NOT_SERVED,
  OVERLOADED,
  STALE,
  TOO_FEW_OWNERS,
  TOO_LONG,
  TOO_MANY_WAITING,
  UNREACHABLE,
]

export function failureOf(error: string, access: Access): Failure {
  const message = error.startsWith(DISCARDED) ? error.slice(DISCARDED.length) : error
  const mayHaveRun =
    access === 'script' ? !isBeforeScript(error) : OPEN.test(message) || message.endsWith(PARTLY)
  return { message, mayHaveRun, isTransient: TRANSIENT.test(message) }
}

function isBeforeScript(error: string): boolean {
  return BEFORE_SCRIPT.test(error) || REFUSALS.some((one) => one === error || String(one) === `-${error}\r\n`)
}
