/**
 * Hash field expiry commands, plus HGETEX, HSETEX and HGETDEL. Replies and validation order follow Valkey 9.1. Expired
 * fields are removed by expired-fields.ts.
 *
 * These requests replicate with an absolute time. A time in the past removes the field immediately and replicates as 0,
 * so that the result does not depend on the replica's clock.
 *
 * `effect` selects what is replicated: the request ('self') or the changes that the handler records ('declared').
 */
import type { Args } from '../../../../resp/index.ts'
import { hasNoElements, removeElement } from '../../../store/collections/elements.ts'
import { largeTableOf, tableOf } from '../../../store/collections/large-table.ts'
import { TYPE_HASH } from '../../../store/entry.ts'
import { allowFieldExpiry, hasFieldExpiry } from '../../../store/hashes/field-expiry.ts'
import { hashGet, hashPut } from '../../../store/hashes/hash.ts'
import { reusable } from '../../../store/reusable.ts'
import { Span } from '../../../store/span.ts'
import { NOT_AN_INTEGER, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_GENERIC, NOTIFY_HASH, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, READONLY, WRITE } from '../command.ts'
import {
  INSERTS_INTO_KEY,
  POPS_FROM_KEY,
  READS_AND_UPDATES_KEY,
  READS_KEY,
  UPDATES_KEY,
} from '../key-specs.ts'
import {
  EXPIRY_EX,
  EXPIRY_EXAT,
  EXPIRY_PX,
  EXPIRY_PXAT,
  readExpiry,
  readExpiryMode,
} from '../keys/expiry-arguments.ts'
import { INVALID_CONDITIONS, meetsExpiryConditions, readConditions, replyExpiry } from '../keys/ttl.ts'
import { checkPoppedBytes, replyBytesMax, reserveReply } from '../reply-limit.ts'

const WRONG_COUNT = 'ERR numfields should be greater than 0 and match the provided number of fields'

// Per-field reply codes.
const NO_FIELD = -2
const NO_EXPIRY = -1
const CONDITION_NOT_MET = 0
const DONE = 1
const REMOVED = 2

// The options of HGETEX and HSETEX.
const NX = 1
const XX = 2
const FNX = 4
const FXX = 8
const KEEPTTL = 16
const PERSIST = 32
const OPTIONS: readonly (readonly [expiryMode: string, option: number, conflicts: number])[] = [
  ['NX', NX, XX],
  ['XX', XX, NX],
  ['FNX', FNX, FXX],
  ['FXX', FXX, FNX],
  ['KEEPTTL', KEEPTTL, 0],
  ['PERSIST', PERSIST, 0],
]

/**
 * Parsed options of the current request. `expiryMode` is an EXPIRY_* constant or 0. `timeAt` and `first` are the
 * argument indices of the time value and the first field.
 */
const request = { options: 0, expiryMode: 0, timeAt: 0, first: 0, expiryMs: 0, isPast: false }
const value = reusable(new Span())
const outcome = { isNew: false, element: 0 }

function hexpire(call: Call, expiryMode: number): void {
  const { args, reply, space } = call
  const fieldsAt = findFields(args, 3)
  const conditions = readConditions(call, fieldsAt === 0 ? 3 : fieldsAt)
  if (conditions === INVALID_CONDITIONS || !readCount(call, fieldsAt, 1, WRONG_COUNT)) return
  request.expiryMode = expiryMode
  request.timeAt = 2
  if (!readTime(call)) return
  let ref = call.findTypedForWrite(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF) return
  reply.array(args.count - request.first)
  let changedCount = 0
  for (let i = request.first; i < args.count; i++) {
    const beforeMs = expiryOf(call, ref, i)
    if (beforeMs === NO_FIELD) reply.integer(NO_FIELD)
    else if (!meetsExpiryConditions(conditions, beforeMs, request.expiryMs)) reply.integer(CONDITION_NOT_MET)
    else {
      ref = applyTime(call, ref, i)
      changedCount++
      reply.integer(request.isPast ? REMOVED : DONE)
    }
  }
  if (changedCount === 0) return
  if (request.isPast) space.stats.expiredFields += changedCount
  finish(call, ref, request.isPast ? 'hexpired' : 'hexpire')
  call.effects.selfAt(call.database, args, 0, 'HPEXPIREAT', 2, request.expiryMs)
}

function hpersist(call: Call): void {
  const { args, reply } = call
  const ref = openFields(call, WRONG_COUNT, true)
  if (ref === WRONG_TYPE_REF) return
  let isChanged = false
  for (let i = request.first; i < args.count; i++) {
    const beforeMs = expiryOf(call, ref, i)
    if (beforeMs > 0) largeTableOf(call.space, ref).setExpiry(outcome.element, 0)
    isChanged ||= beforeMs > 0
    reply.integer(beforeMs > 0 ? DONE : beforeMs === 0 ? NO_EXPIRY : NO_FIELD)
  }
  if (isChanged) finish(call, ref, 'hpersist')
}

function httl(call: Call, isInSeconds: boolean, isAbsolute: boolean): void {
  const ref = openFields(call, SYNTAX_ERROR, false)
  if (ref === WRONG_TYPE_REF) return
  for (let i = request.first; i < call.args.count; i++) {
    const expiryMs = expiryOf(call, ref, i)
    if (expiryMs === NO_FIELD) call.reply.integer(NO_FIELD)
    else replyExpiry(call, expiryMs, isInSeconds, isAbsolute)
  }
}

function hgetdel(call: Call): void {
  const { args, space } = call
  let ref = openFields(call, WRONG_COUNT, true)
  if (ref === WRONG_TYPE_REF) return
  if (mayExceed(call, ref, call.budget.limits.memoryBytesMax))
    checkPoppedBytes(call, valueBytesOfFields(call, ref))
  let isChanged = false
  for (let i = request.first; i < args.count; i++) {
    if (!replyField(call, ref, i)) continue
    ref = removeElement(space, ref, args.bytes, args.starts[i]!, args.ends[i]!)
    isChanged = true
  }
  if (isChanged) finish(call, ref, 'hdel')
}

function hgetex(call: Call): void {
  const { args, reply, space } = call
  if (!readOptions(call, PERSIST, 1)) return
  let ref = call.findTyped(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF || !readTime(call)) return
  if (mayExceed(call, ref, replyBytesMax(call))) reserveReply(call, valueBytesOfFields(call, ref))
  reply.array(args.count - request.first)
  let changedCount = 0
  for (let i = request.first; i < args.count; i++) {
    if (!replyField(call, ref, i) || (request.expiryMode === 0 && request.options === 0)) continue
    if (expiryOf(call, ref, i) === 0 && request.expiryMode === 0) continue
    ref = applyTime(call, ref, i)
    changedCount++
  }
  if (changedCount === 0) return
  if (request.isPast) space.stats.expiredFields += changedCount
  finish(call, ref, request.isPast ? 'hexpired' : request.expiryMode === 0 ? 'hpersist' : 'hexpire')
  recordEffect(call)
}

/** No value is larger than its hash, which usually shows without any lookup that the requested values fit. */
function mayExceed({ args, space }: Call, ref: number, bytesMax: number): boolean {
  return ref !== 0 && (args.count - request.first) * space.entries.bytesOf(ref) > bytesMax
}

/** Total value length of the requested fields. Duplicates are counted each time. */
function valueBytesOfFields({ args, space }: Call, ref: number): number {
  let bytes = 0
  for (let i = request.first; i < args.count; i++)
    if (hashGet(space, ref, args.bytes, args.starts[i]!, args.ends[i]!, value))
      bytes += value.end - value.start
  return bytes
}

function hsetex(call: Call): void {
  const { args, reply, space } = call
  if (!readOptions(call, NX | XX | FNX | FXX | KEEPTTL, 2)) return
  let ref = call.findToGrow(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF) return
  if ((request.options & (ref === 0 ? XX : NX)) !== 0) return reply.integer(0)
  if (!readTime(call)) return
  if (!meetsFieldConditions(call, ref)) return reply.integer(0)
  if (ref === 0) ref = call.create(1, TYPE_HASH, 0)
  const { bytes, ends, starts } = args
  const { expiryMs, first, isPast, options } = request
  if (expiryMs !== 0) ref = allowFieldExpiry(space, ref)
  for (let i = first; i < args.count; i += 2) {
    ref = hashPut(space, ref, bytes, starts[i]!, ends[i]!, bytes, starts[i + 1]!, ends[i + 1]!, outcome)
    if (isPast) ref = removeElement(space, ref, bytes, starts[i]!, ends[i]!)
    else if (outcome.element !== 0 && (options & KEEPTTL) === 0)
      largeTableOf(space, ref).setExpiry(outcome.element, expiryMs)
  }
  if (isPast) space.stats.expiredFields += (args.count - first) / 2
  if (request.expiryMode !== 0) call.notify(NOTIFY_HASH, 'hset', 1)
  if (isPast) call.notify(NOTIFY_HASH, 'hexpire', 1)
  finish(call, ref, isPast ? 'hexpired' : request.expiryMode === 0 ? 'hset' : 'hexpire', 2)
  recordEffect(call)
  reply.integer(1)
}

/** FNX and FXX must hold for every field. */
function meetsFieldConditions(call: Call, ref: number): boolean {
  const { options } = request
  if ((options & (FNX | FXX)) === 0) return true
  for (let i = request.first; i < call.args.count; i += 2)
    if ((options & (expiryOf(call, ref, i) === NO_FIELD ? FXX : FNX)) !== 0) return false
  return true
}

/**
 * Returns the expiry of the field at argument i, 0 if it has none, or NO_FIELD. For a large hash, also sets
 * `outcome.element` to the field.
 */
function expiryOf({ args: { bytes, ends, starts }, space }: Call, ref: number, i: number): number {
  if (ref === 0) return NO_FIELD
  outcome.element = 0
  if (!space.entries.isLarge(ref))
    return hashGet(space, ref, bytes, starts[i]!, ends[i]!, value) ? 0 : NO_FIELD
  const table = tableOf(space, ref)
  outcome.element = table.find(bytes, starts[i]!, ends[i]!)
  return outcome.element === 0 ? NO_FIELD : table.scoreOf(outcome.element)
}

/** Applies the requested expiry to the field that `expiryOf` just found. */
function applyTime(call: Call, ref: number, i: number): number {
  const { args, space } = call
  if (request.isPast) return removeElement(space, ref, args.bytes, args.starts[i]!, args.ends[i]!)
  if (!hasFieldExpiry(space, ref)) {
    ref = allowFieldExpiry(space, ref)
    expiryOf(call, ref, i)
  }
  largeTableOf(space, ref).setExpiry(outcome.element, request.expiryMs)
  return ref
}

/** Writes the field's value or nil, and returns whether the field exists. */
function replyField({ args, reply, space }: Call, ref: number, i: number): boolean {
  const exists = ref !== 0 && hashGet(space, ref, args.bytes, args.starts[i]!, args.ends[i]!, value)
  if (exists) reply.bulk(value.bytes, value.start, value.end)
  else reply.nil()
  return exists
}

/** Records the change and emits events. Deletes the key if the hash is now empty. */
function finish(call: Call, ref: number, event: string, argsPerField = 1): void {
  const isEmpty = hasNoElements(call.space, ref)
  if (isEmpty) call.space.remove(ref)
  else call.fieldsChanged(ref, request.first, argsPerField)
  call.notify(NOTIFY_HASH, event, 1)
  if (isEmpty) call.notify(NOTIFY_GENERIC, 'del', 1)
}

function recordEffect({ args, database, effects }: Call): void {
  if (request.expiryMode === 0) effects.self(database, args)
  else effects.selfAt(database, args, request.timeAt - 1, 'PXAT', request.timeAt, request.expiryMs)
}

/**
 * Parses `key FIELDS count field ...` and starts the reply. Returns the entry, 0 if missing, or WRONG_TYPE_REF after
 * any error.
 */
function openFields(call: Call, countError: string, isWrite: boolean): number {
  if (!call.args.is(2, 'FIELDS')) call.reply.error(SYNTAX_ERROR)
  else if (readCount(call, 2, 1, countError)) {
    const ref = isWrite ? call.findTypedForWrite(1, TYPE_HASH) : call.findTyped(1, TYPE_HASH)
    if (ref !== WRONG_TYPE_REF) call.reply.array(call.args.count - request.first)
    return ref
  }
  return WRONG_TYPE_REF
}

/** Returns the index of the FIELDS keyword, or 0 if it is absent or is the last argument. */
function findFields(args: Args, from: number): number {
  for (let i = from; i < args.count - 1; i++) if (args.is(i, 'FIELDS')) return i
  return 0
}

function readCount(call: Call, fieldsAt: number, argsPerField: number, error: string): boolean {
  const count = fieldsAt === 0 ? 0 : call.integer(fieldsAt + 1)
  request.first = fieldsAt + 2
  if (count > 0 && count * argsPerField === call.args.count - request.first) return true
  call.reply.error(count === count ? error : NOT_AN_INTEGER)
  return false
}

/** Options may be repeated. If the time is repeated, the last one wins. */
function readOptions(call: Call, allowed: number, argsPerField: number): boolean {
  const { args } = call
  const fieldsAt = findFields(args, 2)
  request.options = request.expiryMode = 0
  for (let i = 2; i < fieldsAt; i++) {
    const expiryMode = i + 1 < fieldsAt ? readExpiryMode(args, i) : 0
    const isValid =
      expiryMode === 0
        ? takeOption(args, i, allowed)
        : request.expiryMode === 0 || request.expiryMode === expiryMode
    if (expiryMode !== 0) {
      request.expiryMode = expiryMode
      request.timeAt = ++i
    }
    if (isValid && (request.expiryMode === 0 || (request.options & (KEEPTTL | PERSIST)) === 0)) continue
    call.reply.error(SYNTAX_ERROR)
    return false
  }
  return readCount(call, fieldsAt, argsPerField, WRONG_COUNT)
}

function takeOption(args: Args, i: number, allowed: number): boolean {
  for (const spec of OPTIONS) {
    if (!args.is(i, spec[0])) continue
    request.options |= spec[1]
    return (spec[1] & allowed) !== 0 && (request.options & spec[2]) === 0
  }
  return false
}

function readTime(call: Call): boolean {
  const { timeAt, expiryMode } = request
  const expiryMs = expiryMode === 0 ? 0 : readExpiry(call, timeAt, expiryMode, 0)
  request.isPast = expiryMode !== 0 && (expiryMs === 0 || call.space.isPast(expiryMs))
  request.expiryMs = request.isPast ? 0 : expiryMs
  return expiryMs === expiryMs
}

const COMMON = {
  group: 'hash',
  since: '7.4.0',
  complexity: 'O(N*log(M)) for N fields out of M',
} as const
const FIELDS = 'FIELDS numfields field [field ...]'
const TIMES = 'EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds'

function setter(name: string, expiryMode: number, amount: string, when: string): Command {
  const syntax = `key ${amount} [NX|XX|GT|LT] ${FIELDS}`
  const summary = `Makes fields expire ${when}`
  return {
    ...COMMON,
    name,
    arity: -6,
    flags: WRITE | FAST,
    keySpecs: UPDATES_KEY,
    effect: 'declared',
    run: (call) => hexpire(call, expiryMode),
    summary,
    syntax,
  }
}

function getter(name: string, isInSeconds: boolean, isAbsolute: boolean, what: string): Command {
  const run = (call: Call): void => httl(call, isInSeconds, isAbsolute)
  return {
    ...COMMON,
    name,
    arity: -5,
    flags: READONLY | FAST,
    keySpecs: READS_KEY,
    run,
    // The remaining time depends on the clock.
    ...(isAbsolute && { replyCache: 'key', replicaRead: 'touches' }),
    summary: `Returns ${what} fields expire`,
    syntax: `key ${FIELDS}`,
  }
}

export const fieldExpiryCommands: readonly Command[] = [
  setter('hexpire', EXPIRY_EX, 'seconds', 'after a number of seconds'),
  setter('hpexpire', EXPIRY_PX, 'milliseconds', 'after a number of milliseconds'),
  setter('hexpireat', EXPIRY_EXAT, 'unix-time-seconds', 'at a Unix time in seconds'),
  setter('hpexpireat', EXPIRY_PXAT, 'unix-time-milliseconds', 'at a Unix time in milliseconds'),
  getter('httl', true, false, 'the number of seconds until'),
  getter('hpttl', false, false, 'the number of milliseconds until'),
  getter('hexpiretime', true, true, 'the Unix time in seconds at which'),
  getter('hpexpiretime', false, true, 'the Unix time in milliseconds at which'),
  {
    ...COMMON,
    name: 'hpersist',
    arity: -5,
    flags: WRITE | FAST,
    keySpecs: UPDATES_KEY,
    effect: 'self',
    run: hpersist,
    summary: 'Removes the expiry of fields',
    syntax: `key ${FIELDS}`,
  },
  {
    ...COMMON,
    name: 'hgetdel',
    arity: -5,
    flags: WRITE | FAST,
    keySpecs: POPS_FROM_KEY,
    effect: 'self',
    run: hgetdel,
    since: '8.0.0',
    summary: 'Returns the values of fields and removes the fields',
    syntax: `key ${FIELDS}`,
  },
  {
    ...COMMON,
    name: 'hgetex',
    arity: -5,
    flags: WRITE | FAST,
    keySpecs: READS_AND_UPDATES_KEY,
    effect: 'declared',
    onlyReads: (args) => args.is(2, 'FIELDS'),
    run: hgetex,
    since: '8.0.0',
    summary: 'Returns the values of fields and optionally sets their expiration',
    syntax: `key [${TIMES}|PERSIST] ${FIELDS}`,
  },
  {
    ...COMMON,
    name: 'hsetex',
    arity: -6,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: INSERTS_INTO_KEY,
    effect: 'declared',
    run: hsetex,
    since: '8.0.0',
    summary: 'Sets fields with an expiry',
    syntax: `key [NX|XX] [FNX|FXX] [${TIMES}|KEEPTTL] FIELDS numfields field value [field value ...]`,
  },
]
