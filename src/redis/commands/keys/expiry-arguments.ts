/**
 * Parses expiry arguments (EX, PX, EXAT, PXAT, and the bare numbers of SETEX and EXPIRE) into absolute wall-clock
 * milliseconds, with the same exact int64 range checks as Redis.
 */
import type { Args } from '../../../../resp/index.ts'
import { INT64_MAX, INT64_MIN, NOT_AN_INTEGER } from '../arguments.ts'
import type { Call } from '../call.ts'

/** Expiry modes. 0 means no expiry option. */
export const EXPIRY_EX = 1
export const EXPIRY_PX = 2
export const EXPIRY_EXAT = 3
export const EXPIRY_PXAT = 4

/** Up to this many milliseconds, a time is exact as a double, even after the current time is added. */
const EXACT_MS_MAX = 4e15

/** Returns the expiry mode named by argument i, or 0 if it is not an expiry option. */
export function readExpiryMode(args: Args, i: number): number {
  const length = args.length(i)
  if (length === 2) return args.is(i, 'EX') ? EXPIRY_EX : args.is(i, 'PX') ? EXPIRY_PX : 0
  if (length === 4) return args.is(i, 'EXAT') ? EXPIRY_EXAT : args.is(i, 'PXAT') ? EXPIRY_PXAT : 0
  return 0
}

/**
 * Converts argument i to an absolute time according to `mode`. Writes an error reply and returns NaN if it is invalid
 * or below `amountMin`: SET requires a positive value, HEXPIRE allows 0, and EXPIRE allows any.
 */
export function readExpiry(call: Call, i: number, mode: number, amountMin = 1): number {
  const amount = call.integer(i)
  if (Number.isNaN(amount)) {
    call.reply.error(NOT_AN_INTEGER)
    return Number.NaN
  }
  const isInSeconds = mode === EXPIRY_EX || mode === EXPIRY_EXAT
  const baseMs = mode === EXPIRY_EX || mode === EXPIRY_PX ? call.nowMs : 0
  let expiryMs = isInSeconds ? amount * 1000 : amount
  if (Math.abs(expiryMs) <= EXACT_MS_MAX) expiryMs += baseMs
  else expiryMs = checkedExpiryMs(call.bigInteger(i)!, isInSeconds ? 1000n : 1n, BigInt(baseMs))
  const isRefused = Number.isNaN(expiryMs) || amount < amountMin
  if (!isRefused) return expiryMs
  call.reply.error(`ERR invalid expire time in '${call.spec.name}' command`)
  return Number.NaN
}

function checkedExpiryMs(amount: bigint, unitMs: bigint, baseMs: bigint): number {
  const scaled = amount * unitMs
  if (scaled > INT64_MAX - baseMs || scaled < INT64_MIN) return Number.NaN
  return Number(scaled + baseMs)
}
