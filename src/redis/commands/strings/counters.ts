/**
 * The INCR and DECR family, which rewrite the digits in place. INCRBYFLOAT emulates Redis' long double and replicates
 * the resulting value.
 *
 * `effect` selects what is replicated: the request ('self') or the changes that the handler records ('declared').
 */

import { TYPE_STRING } from '../../../store/entry.ts'
import { INTEGER64_TEXT_MAX, Integer64 } from '../../../store/strings/integer64.ts'
import {
  addLongDoubles,
  formatLongDouble,
  LONG_DOUBLE_ZERO,
  readLongDouble,
} from '../../../store/strings/long-double.ts'
import { FLAG_TEXT, writeString } from '../../../store/strings/string.ts'
import { INT64_MIN, NOT_A_FLOAT, NOT_AN_INTEGER } from '../arguments.ts'
import { type Call, NOTIFY_STRING, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, WRITE } from '../command.ts'
import { READS_AND_UPDATES_KEY } from '../key-specs.ts'

const OVERFLOW = 'ERR increment or decrement would overflow'

const counter = new Integer64()
const increment = new Integer64()
const digits = Buffer.alloc(INTEGER64_TEXT_MAX)

function incr(call: Call): void {
  add(call, 1)
}

function decr(call: Call): void {
  add(call, -1)
}

function incrby(call: Call): void {
  const amount = call.integer(2)
  if (Number.isNaN(amount)) call.reply.error(NOT_AN_INTEGER)
  else if (Number.isSafeInteger(amount)) add(call, amount)
  else add(call, call.bigInteger(2)!)
}

function decrby(call: Call): void {
  const amount = call.integer(2)
  if (Number.isNaN(amount)) call.reply.error(NOT_AN_INTEGER)
  else if (Number.isSafeInteger(amount)) add(call, -amount)
  else {
    const exact = call.bigInteger(2)!
    if (exact === INT64_MIN) call.reply.error('ERR decrement would overflow')
    else add(call, -exact)
  }
}

/** `amount` must be a bigint unless it is a safe integer. */
function add(call: Call, amount: number | bigint): void {
  const entries = call.space.entries
  const ref = call.findTypedForWrite(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) counter.set(0)
  else {
    const start = entries.valueStart(ref)
    if (!counter.parse(entries.valueBuffer(ref), start, start + entries.valueLength(ref)))
      return call.reply.error(NOT_AN_INTEGER)
  }
  increment.set(amount)
  if (!counter.add(increment)) return call.reply.error(OVERFLOW)
  const length = counter.format(digits, 0)
  const stored = createOrResize(call, ref, length)
  writeString(call.space, stored, 0, digits, 0, length)
  entries.setFlags(stored, 0)
  call.space.changed(stored)
  call.notify(NOTIFY_STRING, 'incrby', 1)
  call.reply.integerDigits(digits, length)
}

function incrbyfloat(call: Call): void {
  const args = call.args
  const entries = call.space.entries
  const ref = call.findTypedForWrite(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  const start = ref === 0 ? 0 : entries.valueStart(ref)
  const old =
    ref === 0
      ? LONG_DOUBLE_ZERO
      : readLongDouble(entries.valueBuffer(ref), start, start + entries.valueLength(ref))
  const amount = readLongDouble(args.bytes, args.starts[2]!, args.ends[2]!)
  if (old === undefined || amount === undefined) {
    call.reply.error(NOT_A_FLOAT)
    return
  }
  const sum = addLongDoubles(old, amount)
  if (sum === undefined) {
    call.reply.error('ERR increment would produce NaN or Infinity')
    return
  }
  const text = formatLongDouble(sum)
  const stored = storeText(call, ref, text)
  call.notify(NOTIFY_STRING, 'incrbyfloat', 1)
  call.effects.put(stored)
  call.reply.bulkText(text)
}

/** Resizes the string at argument 1 to `length` bytes, preserving its expiry, or creates it if `ref` is 0. */
export function createOrResize(call: Call, ref: number, length: number): number {
  return ref === 0 ? call.create(1, TYPE_STRING, length) : call.space.resizeValue(ref, length, 0)
}

function storeText(call: Call, ref: number, text: string): number {
  const entries = call.space.entries
  const stored = createOrResize(call, ref, text.length)
  entries.valueBuffer(stored).write(text, entries.valueStart(stored), 'latin1')
  entries.setFlags(stored, FLAG_TEXT)
  call.space.changed(stored)
  return stored
}

export const counterCommands: readonly Command[] = [
  {
    name: 'incr',
    arity: 2,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: READS_AND_UPDATES_KEY,
    group: 'string',
    effect: 'self',
    run: incr,
    summary: 'Increments the integer value of a key by one',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key',
  },
  {
    name: 'decr',
    arity: 2,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: READS_AND_UPDATES_KEY,
    group: 'string',
    effect: 'self',
    run: decr,
    summary: 'Decrements the integer value of a key by one',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key',
  },
  {
    name: 'incrby',
    arity: 3,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: READS_AND_UPDATES_KEY,
    group: 'string',
    effect: 'self',
    run: incrby,
    summary: 'Increments the integer value of a key by a given amount',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key increment',
    argumentTypes: { increment: 'integer' },
  },
  {
    name: 'decrby',
    arity: 3,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: READS_AND_UPDATES_KEY,
    group: 'string',
    effect: 'self',
    run: decrby,
    summary: 'Decrements the integer value of a key by a given amount',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key decrement',
  },
  {
    name: 'incrbyfloat',
    arity: 3,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: READS_AND_UPDATES_KEY,
    group: 'string',
    effect: 'declared',
    run: incrbyfloat,
    summary: 'Increments the floating-point value of a key by a given amount',
    since: '2.6.0',
    complexity: 'O(1)',
    syntax: 'key increment',
    argumentTypes: { increment: 'double' },
  },
]
