/**
 * Argument parsing and key selection shared by the multi-key pop commands (BLPOP, BZPOPMIN, LMPOP, ZMPOP, ...).
 * Blocking itself is handled by `call.block`.
 */
import { SYNTAX_ERROR } from './arguments.ts'
import { type Call, WRONG_TYPE_REF } from './call.ts'

/** Result of `readTimeoutMs` if the timeout is invalid; the error reply is already written. */
export const INVALID_TIMEOUT = -1

/** Timeout value used by the non-blocking variants. */
export const NEVER_BLOCKS = -2

const INT64_LIMIT = 2 ** 63

/** Parses argument i as fractional seconds and returns milliseconds, rounded up. 0 means wait forever. */
export function readTimeoutMs(call: Call, i: number): number {
  let seconds = call.float(i)
  // Redis reads a long double here: a number that overflows only a double is valid, but too large.
  const isHuge = seconds !== seconds && Math.abs(Number(call.args.text(i))) === Number.POSITIVE_INFINITY
  if (isHuge) seconds = INT64_LIMIT
  const timeoutMs = Math.ceil(seconds * 1000)
  if (timeoutMs !== timeoutMs) call.reply.error('ERR timeout is not a float or out of range')
  else if (timeoutMs < 0 || timeoutMs >= INT64_LIMIT) call.reply.error('ERR timeout is negative')
  else return timeoutMs
  return INVALID_TIMEOUT
}

/** The arguments of the running LMPOP, BLMPOP, ZMPOP or BZMPOP; all calls share one object. */
export const pop = { firstKey: 0, lastKey: 0, isAtFirstEnd: false, count: 0, timeoutMs: 0 }

/**
 * Parses `[timeout] numkeys key [key ...] END [COUNT count]` into `pop`. `at` is the index of `numkeys`; END is
 * `firstEnd` or `lastEnd`. Writes an error reply and returns false if invalid.
 */
export function readPop(call: Call, at: number, firstEnd: string, lastEnd: string): boolean {
  const args = call.args
  const keyCount = call.integer(at)
  const end = at + keyCount + 1
  const hasCount = args.count > end + 1
  pop.count = 1
  let error = ''
  if (!(keyCount >= 1)) error = 'ERR numkeys should be greater than 0'
  else if (end >= args.count || !(args.is(end, firstEnd) || args.is(end, lastEnd))) error = SYNTAX_ERROR
  else if (hasCount && (!args.is(end + 1, 'COUNT') || args.count === end + 2)) error = SYNTAX_ERROR
  else {
    if (hasCount) pop.count = call.integer(end + 2)
    if (!(pop.count >= 1)) error = 'ERR count should be greater than 0'
    else if (args.count > end + 3) error = SYNTAX_ERROR
  }
  if (error !== '') {
    call.reply.error(error)
    return false
  }
  pop.firstKey = at + 1
  pop.lastKey = end - 1
  pop.isAtFirstEnd = args.is(end, firstEnd)
  pop.timeoutMs = at === 1 ? NEVER_BLOCKS : readTimeoutMs(call, 1)
  return pop.timeoutMs !== INVALID_TIMEOUT
}

/** Out parameter of `findOrWait`: the entry it found. */
export const found = { ref: 0 }

/** Returns the argument index of the first key that holds `type`, or 0 after blocking the client or writing a reply. */
export function findOrWait(
  call: Call,
  firstKey: number,
  lastKey: number,
  type: number,
  timeoutMs: number,
): number {
  for (let i = firstKey; i <= lastKey; i++) {
    if (!call.node.waiters.mayConsume(call.args, i)) continue
    found.ref = call.findTypedForWrite(i, type)
    if (found.ref === WRONG_TYPE_REF) return 0
    if (found.ref !== 0) return i
  }
  if (timeoutMs === NEVER_BLOCKS || !call.mayBlock) call.reply.nilArray()
  else call.block(firstKey, lastKey, type, timeoutMs, 'nil-array')
  return 0
}
