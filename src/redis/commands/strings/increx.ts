/**
 * INCREX, as in Redis 8.8: an increment with bounds and an expiry, which makes a rate limiter of one command.
 *
 * The reply is the value and the increment that was applied. A result outside the bounds leaves the key and its TTL unchanged,
 * unless SATURATE limits it to the bound. The whole entry is replicated, because a relative expiry depends on the clock.
 */

import type { Args } from '../../../../resp/index.ts'
import { TYPE_STRING } from '../../../store/entry.ts'
import { INTEGER64_TEXT_MAX, Integer64 } from '../../../store/strings/integer64.ts'
import {
  addLongDoubles,
  compareLongDoubles,
  formatLongDouble,
  isFiniteLongDouble,
  LONG_DOUBLE_MAX,
  LONG_DOUBLE_ZERO,
  type LongDouble,
  negateLongDouble,
  readLongDouble,
} from '../../../store/strings/long-double.ts'
import { FLAG_TEXT, writeString } from '../../../store/strings/string.ts'
import { INT64_MAX, INT64_MIN, NOT_A_FLOAT, NOT_AN_INTEGER, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_GENERIC, NOTIFY_STRING, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, WRITE } from '../command.ts'
import { READS_AND_UPDATES_KEY } from '../key-specs.ts'
import { readExpiry, readExpiryMode } from '../keys/expiry-arguments.ts'
import { createOrResize } from './counters.ts'

const CROSSED_BOUNDS = "ERR LBOUND can't be greater than UBOUND"

/** The options of the running request, reused to avoid allocation. A position is 0 if its option is absent. */
const options = {
  incrementAt: 0,
  isFloat: false,
  lowerBoundAt: 0,
  upperBoundAt: 0,
  saturates: false,
  expiryAt: 0,
  persists: false,
  /** ENX: a key that has a TTL keeps it. */
  keepsExistingExpiry: false,
}

const increment = new Integer64()
const lowerBound = new Integer64()
const upperBound = new Integer64()
const current = new Integer64()
const sum = new Integer64()
const digits = Buffer.alloc(INTEGER64_TEXT_MAX)

function increx(call: Call): void {
  const error = readOptions(call.args)
  if (error !== undefined) call.reply.error(error)
  else if (options.isFloat) incrementFloat(call)
  else incrementInteger(call)
}

/** Fills `options`, or returns an error. Unlike those of SET, no option may be repeated. */
function readOptions(args: Args): string | undefined {
  options.incrementAt = options.lowerBoundAt = options.upperBoundAt = options.expiryAt = 0
  options.isFloat = options.saturates = options.persists = options.keepsExistingExpiry = false
  for (let i = 2; i < args.count; i++) {
    const hasExpiryOption = options.persists || options.expiryAt !== 0
    if (args.is(i, 'SATURATE') && !options.saturates) options.saturates = true
    else if (args.is(i, 'ENX') && !options.keepsExistingExpiry && !options.persists)
      options.keepsExistingExpiry = true
    else if (args.is(i, 'PERSIST') && !options.keepsExistingExpiry && !hasExpiryOption)
      options.persists = true
    else if (i + 1 === args.count) return SYNTAX_ERROR
    else if (args.is(i, 'LBOUND') && options.lowerBoundAt === 0) options.lowerBoundAt = ++i
    else if (args.is(i, 'UBOUND') && options.upperBoundAt === 0) options.upperBoundAt = ++i
    else if (readExpiryMode(args, i) !== 0 && !hasExpiryOption) options.expiryAt = ++i
    else if ((args.is(i, 'BYINT') || args.is(i, 'BYFLOAT')) && options.incrementAt === 0) {
      options.isFloat = args.is(i, 'BYFLOAT')
      options.incrementAt = ++i
      // Redis reports a bad increment before a syntax error in a later option.
      const error = incrementErrorOf(args, i)
      if (error !== undefined) return error
    } else return SYNTAX_ERROR
  }
  return undefined
}

function incrementErrorOf(args: Args, i: number): string | undefined {
  if (!options.isFloat)
    return readInteger(increment, args, i, 1) ? undefined : 'ERR Increment is not an integer or out of range'
  const amount = floatAt(args, i)
  if (amount === undefined) return 'ERR Increment is not a valid float'
  return isFiniteLongDouble(amount) ? undefined : 'ERR BYFLOAT increment cannot be Infinity'
}

/** Parses argument i, or takes `otherwise` if i is 0. Returns false if the argument is not an integer. */
function readInteger(into: Integer64, args: Args, i: number, otherwise: number | bigint): boolean {
  if (i !== 0) return into.parse(args.bytes, args.starts[i]!, args.ends[i]!)
  into.set(otherwise)
  return true
}

function floatAt(args: Args, i: number): LongDouble | undefined {
  return readLongDouble(args.bytes, args.starts[i]!, args.ends[i]!)
}

/** Returns 0 if the request has no expiry. Writes an error reply and returns NaN if it is invalid. */
function readRequestedExpiry(call: Call): number {
  const { expiryAt, keepsExistingExpiry } = options
  if (expiryAt !== 0) return readExpiry(call, expiryAt, readExpiryMode(call.args, expiryAt - 1))
  if (!keepsExistingExpiry) return 0
  call.reply.error('ERR ENX flag requires an expiration')
  return Number.NaN
}

function incrementInteger(call: Call): void {
  const { args, reply } = call
  const { entries } = call.space
  readInteger(increment, args, options.incrementAt, 1)
  if (!readInteger(lowerBound, args, options.lowerBoundAt, INT64_MIN))
    return reply.error('ERR LBOUND is not an integer or out of range')
  if (!readInteger(upperBound, args, options.upperBoundAt, INT64_MAX))
    return reply.error('ERR UBOUND is not an integer or out of range')
  if (lowerBound.compare(upperBound) > 0) return reply.error(CROSSED_BOUNDS)
  const expiryMs = readRequestedExpiry(call)
  if (Number.isNaN(expiryMs)) return
  const ref = call.findTypedForWrite(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) current.set(0)
  else {
    const start = entries.valueStart(ref)
    if (!current.parse(entries.valueBuffer(ref), start, start + entries.valueLength(ref)))
      return reply.error(NOT_AN_INTEGER)
  }
  const bound = addIntegers()
  if (bound !== undefined && !options.saturates) {
    increment.set(0)
    return replyIntegers(call, current)
  }
  if (bound !== undefined) {
    const applied = bound.bigInteger - current.bigInteger
    if (applied < INT64_MIN || applied > INT64_MAX) return reply.error('ERR applied increment would overflow')
    increment.set(applied)
  }
  const result = bound ?? sum
  store(call, ref, digits, result.format(digits, 0), expiryMs)
  replyIntegers(call, result)
}

/** Computes `sum`, and returns the bound that it exceeds, if any. */
function addIntegers(): Integer64 | undefined {
  sum.high = current.high
  sum.low = current.low
  if (!sum.add(increment)) return increment.high < 0 ? lowerBound : upperBound
  if (sum.compare(lowerBound) < 0) return lowerBound
  return sum.compare(upperBound) > 0 ? upperBound : undefined
}

function replyIntegers({ reply }: Call, value: Integer64): void {
  reply.array(2)
  reply.integerDigits(digits, value.format(digits, 0))
  reply.integerDigits(digits, increment.format(digits, 0))
}

function incrementFloat(call: Call): void {
  const { args, reply } = call
  const { entries } = call.space
  const { incrementAt, lowerBoundAt, upperBoundAt } = options
  const lower = lowerBoundAt === 0 ? negateLongDouble(LONG_DOUBLE_MAX) : floatAt(args, lowerBoundAt)
  if (lower === undefined) return reply.error('ERR LBOUND is not a valid float')
  const upper = upperBoundAt === 0 ? LONG_DOUBLE_MAX : floatAt(args, upperBoundAt)
  if (upper === undefined) return reply.error('ERR UBOUND is not a valid float')
  if (compareLongDoubles(lower, upper) > 0) return reply.error(CROSSED_BOUNDS)
  const expiryMs = readRequestedExpiry(call)
  if (Number.isNaN(expiryMs)) return
  const ref = call.findTypedForWrite(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  const start = ref === 0 ? 0 : entries.valueStart(ref)
  const old =
    ref === 0
      ? LONG_DOUBLE_ZERO
      : readLongDouble(entries.valueBuffer(ref), start, start + entries.valueLength(ref))
  if (old === undefined) return reply.error(NOT_A_FLOAT)
  if (!isFiniteLongDouble(old)) return reply.error('ERR value cannot be Infinity')
  const { result, isSaturated } = addFloats(old, floatAt(args, incrementAt)!, lower, upper)
  if (isSaturated && !options.saturates) return replyFloats(call, formatLongDouble(old), '0')
  const applied = addLongDoubles(result, negateLongDouble(old))
  if (applied === undefined) return reply.error('ERR applied increment would be Infinity')
  const text = formatLongDouble(result)
  store(call, ref, Buffer.from(text, 'latin1'), text.length, expiryMs)
  replyFloats(call, text, formatLongDouble(applied))
}

/** The result is the sum, or the bound that the sum exceeds. */
function addFloats(
  old: LongDouble,
  amount: LongDouble,
  lower: LongDouble,
  upper: LongDouble,
): { result: LongDouble; isSaturated: boolean } {
  const result = addLongDoubles(old, amount)
  if (result === undefined) return { result: amount.mantissa < 0n ? lower : upper, isSaturated: true }
  if (compareLongDoubles(result, lower) < 0) return { result: lower, isSaturated: true }
  if (compareLongDoubles(result, upper) > 0) return { result: upper, isSaturated: true }
  return { result, isSaturated: false }
}

function replyFloats({ reply }: Call, value: string, applied: string): void {
  reply.array(2)
  reply.doubleText(value)
  reply.doubleText(applied)
}

/** Stores text[0, length) and applies the expiry options. `ref` is the key's entry, or 0. */
function store(call: Call, ref: number, text: Buffer, length: number, expiryMs: number): void {
  const { space } = call
  const hasExpiry = ref !== 0 && space.entries.expiryOf(ref) !== 0
  const setsExpiry = expiryMs !== 0 && !(hasExpiry && options.keepsExistingExpiry)
  const removesExpiry = hasExpiry && options.persists
  if (setsExpiry && space.isPast(expiryMs)) {
    if (ref !== 0) call.removeEntry(ref, 1)
    return
  }
  const stored = createOrResize(call, ref, length)
  writeString(space, stored, 0, text, 0, length)
  space.entries.setFlags(stored, options.isFloat ? FLAG_TEXT : 0)
  if (setsExpiry || removesExpiry) space.setExpiryUnstamped(stored, expiryMs)
  space.changed(stored)
  call.notify(NOTIFY_STRING, options.isFloat ? 'incrbyfloat' : 'incrby', 1)
  if (setsExpiry || removesExpiry) call.notify(NOTIFY_GENERIC, setsExpiry ? 'expire' : 'persist', 1)
  call.effects.put(stored)
}

export const increxCommands: readonly Command[] = [
  {
    name: 'increx',
    arity: -2,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: READS_AND_UPDATES_KEY,
    group: 'string',
    effect: 'declared',
    run: increx,
    summary: 'Increments the number at a key within optional bounds, and sets or removes its expiry',
    since: '8.8.0',
    complexity: 'O(1)',
    syntax:
      'key [BYFLOAT float|BYINT integer] [SATURATE] [LBOUND lowerbound] [UBOUND upperbound] [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|PERSIST] [ENX]',
    argumentTypes: { float: 'double', integer: 'integer' },
  },
]
