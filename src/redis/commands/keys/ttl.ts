/**
 * Key expiry commands: the EXPIRE and TTL families, and PERSIST. Expiries are always stored and replicated as absolute
 * times. An expiry in the past deletes the key.
 *
 * `effect: 'declared'` means that the handler records the changes to replicate.
 */

import { INT64_MAX } from '../arguments.ts'
import { type Call, NOTIFY_GENERIC } from '../call.ts'
import { type Command, FAST, READONLY, WRITE } from '../command.ts'
import { READS_KEY, UPDATES_KEY } from '../key-specs.ts'
import { printable } from '../printable.ts'
import { EXPIRY_EX, EXPIRY_EXAT, EXPIRY_PX, EXPIRY_PXAT, readExpiry } from './expiry-arguments.ts'
import { findNoTouch } from './no-touch-lookup.ts'

const CONDITION_NX = 1
const CONDITION_XX = 2
const CONDITION_GT = 4
const CONDITION_LT = 8
export const INVALID_CONDITIONS = -1

const NO_KEY = -2
const NO_EXPIRY = -1

function expire(call: Call, mode: number): void {
  const conditions = readConditions(call, call.args.count)
  if (conditions === INVALID_CONDITIONS) return
  const expiryMs = readExpiry(call, 2, mode, Number.NEGATIVE_INFINITY)
  if (expiryMs !== expiryMs) return
  const { space, effects } = call
  const ref = call.findForWrite(1)
  if (ref === 0 || !meetsExpiryConditions(conditions, space.entries.expiryOf(ref), expiryMs)) {
    call.reply.integer(0)
    return
  }
  if (expiryMs <= 0 || space.isPast(expiryMs)) call.removeEntry(ref, 1)
  else {
    space.setExpiry(ref, expiryMs)
    effects.expire(ref)
    call.notify(NOTIFY_GENERIC, 'expire', 1)
  }
  call.reply.integer(1)
}

/** Parses NX, XX, GT and LT from argument 3 up to `end`. */
export function readConditions(call: Call, end: number): number {
  const args = call.args
  let conditions = 0
  for (let i = 3; i < end; i++) {
    if (args.is(i, 'NX')) conditions |= CONDITION_NX
    else if (args.is(i, 'XX')) conditions |= CONDITION_XX
    else if (args.is(i, 'GT')) conditions |= CONDITION_GT
    else if (args.is(i, 'LT')) conditions |= CONDITION_LT
    else {
      call.reply.error(`ERR Unsupported option ${printable(args, i)}`)
      return INVALID_CONDITIONS
    }
  }
  if ((conditions & CONDITION_NX) !== 0 && conditions !== CONDITION_NX) {
    call.reply.error('ERR NX and XX, GT or LT options at the same time are not compatible')
    return INVALID_CONDITIONS
  }
  if ((conditions & CONDITION_GT) !== 0 && (conditions & CONDITION_LT) !== 0) {
    call.reply.error('ERR GT and LT options at the same time are not compatible')
    return INVALID_CONDITIONS
  }
  return conditions
}

/** A key without expiry (0) counts as expiring later than any other. */
export function meetsExpiryConditions(conditions: number, currentMs: number, requestedMs: number): boolean {
  if (conditions === 0) return true
  if ((conditions & CONDITION_NX) !== 0) return currentMs === 0
  if ((conditions & CONDITION_XX) !== 0 && currentMs === 0) return false
  if ((conditions & CONDITION_GT) !== 0) return currentMs !== 0 && requestedMs > currentMs
  if ((conditions & CONDITION_LT) !== 0) return currentMs === 0 || requestedMs < currentMs
  return true
}

function persist(call: Call): void {
  const { space } = call
  const ref = call.findForWrite(1)
  if (ref === 0 || space.entries.expiryOf(ref) === 0) {
    call.reply.integer(0)
    return
  }
  space.setExpiry(ref, 0)
  call.effects.expire(ref)
  call.notify(NOTIFY_GENERIC, 'persist', 1)
  call.reply.integer(1)
}

function timeToLive(call: Call, isInSeconds: boolean, isAbsolute: boolean): void {
  const ref = findNoTouch(call, 1)
  if (ref === 0) call.reply.integer(NO_KEY)
  else replyExpiry(call, call.space.entries.expiryOf(ref), isInSeconds, isAbsolute)
}

/** Writes the TTL or absolute expiry in the requested unit. Seconds are rounded to the nearest integer. */
export function replyExpiry(call: Call, expiryMs: number, isInSeconds: boolean, isAbsolute: boolean): void {
  if (expiryMs === 0) return call.reply.integer(NO_EXPIRY)
  const fromMs = isAbsolute ? 0 : call.nowMs
  if (expiryMs > Number.MAX_SAFE_INTEGER) return replyLargeExpiry(call, expiryMs, fromMs, isInSeconds)
  const ms = Math.max(expiryMs - fromMs, 0)
  call.reply.integer(isInSeconds ? Math.floor((ms + 500) / 1000) : ms)
}

/** An expiry beyond 2^53 ms is stored as the nearest double. A difference of doubles would be rounded a second time. */
function replyLargeExpiry(call: Call, expiryMs: number, fromMs: number, isInSeconds: boolean): void {
  const ms = (BigInt(expiryMs) > INT64_MAX ? INT64_MAX : BigInt(expiryMs)) - BigInt(fromMs)
  call.reply.integerBig(isInSeconds ? (ms + 500n) / 1000n : ms)
}

const COMMON = { group: 'generic', categories: ['keyspace'], complexity: 'O(1)' } as const
const SETTER = { ...COMMON, arity: -3, flags: WRITE | FAST, effect: 'declared' } as const
const GETTER = { ...COMMON, arity: 2, flags: READONLY | FAST, syntax: 'key' } as const
const CONDITIONS = '[NX|XX|GT|LT]'

export const timeToLiveCommands: readonly Command[] = [
  {
    ...SETTER,
    name: 'expire',
    keySpecs: UPDATES_KEY,
    run: (call) => expire(call, EXPIRY_EX),
    copiesNoValues: true,
    since: '1.0.0',
    summary: 'Makes a key expire after a number of seconds',
    syntax: `key seconds ${CONDITIONS}`,
  },
  {
    ...SETTER,
    name: 'pexpire',
    keySpecs: UPDATES_KEY,
    run: (call) => expire(call, EXPIRY_PX),
    copiesNoValues: true,
    since: '2.6.0',
    summary: 'Makes a key expire after a number of milliseconds',
    syntax: `key milliseconds ${CONDITIONS}`,
  },
  {
    ...SETTER,
    name: 'expireat',
    keySpecs: UPDATES_KEY,
    run: (call) => expire(call, EXPIRY_EXAT),
    since: '1.2.0',
    summary: 'Makes a key expire at a Unix time in seconds',
    syntax: `key unix-time-seconds ${CONDITIONS}`,
  },
  {
    ...SETTER,
    name: 'pexpireat',
    keySpecs: UPDATES_KEY,
    run: (call) => expire(call, EXPIRY_PXAT),
    since: '2.6.0',
    summary: 'Makes a key expire at a Unix time in milliseconds',
    syntax: `key unix-time-milliseconds ${CONDITIONS}`,
  },
  {
    ...COMMON,
    name: 'persist',
    arity: 2,
    flags: WRITE | FAST,
    keySpecs: UPDATES_KEY,
    effect: 'declared',
    run: persist,
    since: '2.2.0',
    summary: 'Removes the expiry of a key',
    syntax: 'key',
  },
  {
    ...GETTER,
    name: 'ttl',
    keySpecs: READS_KEY,
    run: (call) => timeToLive(call, true, false),
    replyCache: 'ttl-seconds',
    copiesNoValues: true,
    tips: ['nondeterministic_output'],
    since: '1.0.0',
    summary: 'Returns the remaining time to live of a key, in seconds',
  },
  {
    ...GETTER,
    name: 'pttl',
    keySpecs: READS_KEY,
    run: (call) => timeToLive(call, false, false),
    replyCache: 'ttl-milliseconds',
    copiesNoValues: true,
    tips: ['nondeterministic_output'],
    since: '2.6.0',
    summary: 'Returns the remaining time to live of a key, in milliseconds',
  },
  {
    ...GETTER,
    name: 'expiretime',
    keySpecs: READS_KEY,
    run: (call) => timeToLive(call, true, true),
    replyCache: 'key',
    replicaRead: 'peeks',
    since: '7.0.0',
    summary: 'Returns the Unix time in seconds at which a key expires',
  },
  {
    ...GETTER,
    name: 'pexpiretime',
    keySpecs: READS_KEY,
    run: (call) => timeToLive(call, false, true),
    replyCache: 'key',
    replicaRead: 'peeks',
    since: '7.0.0',
    summary: 'Returns the Unix time in milliseconds at which a key expires',
  },
]
