/**
 * Argument parsing and key selection shared by the multi-key pop commands (BLPOP, BZPOPMIN, LMPOP, ZMPOP, ...).
 * Blocking itself is handled by `call.block`.
 */
import { SYNTAX_ERROR } from './arguments.ts'
import { type Call, refuse, WRONG_TYPE_REF } from './call.ts'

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
  if (isHuge) seconds = Number(call.args.text(i))
  const timeoutMs = Math.ceil(seconds * 1000)
  if (Number.isNaN(timeoutMs)) call.reply.error('ERR timeout is not a float or out of range')
  else if (checkTimeout(call, timeoutMs)) return timeoutMs
  return INVALID_TIMEOUT
}

/** Returns an error unless the timeout gives a deadline that fits in an int64. */
export function timeoutError(timeoutMs: number, nowMs: number): string | undefined {
  if (Number.isNaN(timeoutMs)) return 'ERR timeout is not an integer or out of range'
  if (timeoutMs < 0) return 'ERR timeout is negative'
  return nowMs + timeoutMs < INT64_LIMIT ? undefined : 'ERR timeout is out of range'
}

/** Writes an error reply and returns false if the timeout is invalid. */
export function checkTimeout(call: Call, timeoutMs: number): boolean {
  const error = timeoutError(timeoutMs, call.nowMs)
  return error === undefined || refuse(call, error)
}

/** The type-specific part of the multi-key pops. The callbacks write the reply and pop from `ref`, the key at argument i. */
export interface Poppable {
  readonly type: number
  /** The keywords for the two ends, such as LEFT and RIGHT. */
  readonly head: string
  readonly tail: string
  popOne(call: Call, ref: number, i: number, atHead: boolean): void
  popMany(call: Call, ref: number, i: number, atHead: boolean, countMax: number): void
}

/** Out parameter of `findOrWait`: the entry it found. */
const found = { ref: 0 }

/** Runs `key [key ...] timeout`: BLPOP, BRPOP, BZPOPMIN and BZPOPMAX. */
export function blockingPop(call: Call, collection: Poppable, atHead: boolean): void {
  const lastKey = call.args.count - 2
  const timeoutMs = readTimeoutMs(call, lastKey + 1)
  if (timeoutMs === INVALID_TIMEOUT) return
  const i = findOrWait(call, 1, lastKey, collection.type, timeoutMs)
  if (i !== 0) collection.popOne(call, found.ref, i, atHead)
}

/** Runs `[timeout] numkeys key [key ...] END [COUNT count]`: LMPOP, BLMPOP, ZMPOP and BZMPOP. */
export function multiPop(call: Call, collection: Poppable, isBlocking: boolean): void {
  const { args, reply } = call
  const firstKey = isBlocking ? 3 : 2
  const keyCount = call.integer(firstKey - 1)
  if (!(keyCount >= 1)) return reply.error('ERR numkeys should be greater than 0')
  const end = firstKey + keyCount
  if (end >= args.count) return reply.error(SYNTAX_ERROR)
  const atHead = args.is(end, collection.head)
  if (!atHead && !args.is(end, collection.tail)) return reply.error(SYNTAX_ERROR)
  const hasCount = args.count > end + 1
  if (hasCount && (!args.is(end + 1, 'COUNT') || args.count === end + 2)) return reply.error(SYNTAX_ERROR)
  const count = hasCount ? call.integer(end + 2) : 1
  if (!(count >= 1)) return reply.error('ERR count should be greater than 0')
  if (args.count > end + 3) return reply.error(SYNTAX_ERROR)
  const timeoutMs = isBlocking ? readTimeoutMs(call, 1) : NEVER_BLOCKS
  if (timeoutMs === INVALID_TIMEOUT) return
  const i = findOrWait(call, firstKey, end - 1, collection.type, timeoutMs)
  if (i !== 0) collection.popMany(call, found.ref, i, atHead, count)
}

/** Returns the argument index of the first key that holds `type`, or 0 after blocking the client or writing a reply. */
function findOrWait(call: Call, firstKey: number, lastKey: number, type: number, timeoutMs: number): number {
  for (let i = firstKey; i <= lastKey; i++) {
    found.ref = call.findTypedForWrite(i, type)
    if (found.ref === WRONG_TYPE_REF) return 0
    if (found.ref !== 0) return i
  }
  if (timeoutMs === NEVER_BLOCKS || !call.mayBlock) call.reply.nilArray()
  else call.block(firstKey, lastKey, type, timeoutMs, 'nil-array')
  return 0
}
