/**
 * Whole-value string commands: SET, GET and their variants, including the multi-key ones. Also aggregates the counter,
 * range and LCS commands. Writes replicate the whole entry, so replicas never depend on the old value.
 *
 * `effect: 'declared'` means that the handler records the changes to replicate in `call.effects`. If the keys span
 * nodes, a 'by-slot' command is split and its replies are merged as `gather` specifies; a 'one-slot' command is
 * refused.
 */

import type { Args } from '../../../../resp/index.ts'
import { TYPE_STRING } from '../../../store/entry.ts'
import { replyPlain, setPlain } from '../../../store/plain-string.ts'
import { writeString } from '../../../store/strings/string.ts'
import { arityError, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_GENERIC, NOTIFY_STRING, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, MOVABLE_KEYS, READONLY, WRITE } from '../command.ts'
import {
  countedKeysAt,
  DELETES_FROM_KEY,
  type KeyAccess,
  keyAt,
  keysFrom,
  OVERWRITES_KEY,
  POPS_FROM_KEY,
  READS_ALL_KEYS,
  READS_AND_UPDATES_KEY,
  READS_KEY,
} from '../key-specs.ts'
import { EXPIRY_EX, EXPIRY_PX, readExpiry, readExpiryMode } from '../keys/expiry-arguments.ts'
import { counterCommands } from './counters.ts'
import { increxCommands } from './increx.ts'
import { lcsCommands } from './lcs.ts'
import { stringRangeCommands } from './string-ranges.ts'

function replyValue(call: Call, ref: number): void {
  const entries = call.space.entries
  const start = entries.valueStart(ref)
  call.reply.bulk(entries.valueBuffer(ref), start, start + entries.valueLength(ref))
}

/** Writes the string at argument 1, nil, or a WRONGTYPE error. Returns its ref, 0, or WRONG_TYPE_REF respectively. */
function replyCurrent(call: Call): number {
  const ref = call.findTyped(1, TYPE_STRING)
  if (ref === 0) call.reply.nil()
  else if (ref !== WRONG_TYPE_REF) replyValue(call, ref)
  return ref
}

/** Sets the key at argument `key` to argument `key + 1`, without expiry. Writes no reply. */
function store(call: Call, key: number): void {
  const args = call.args
  const starts = args.starts
  const ends = args.ends
  const bytes = args.bytes
  const value = key + 1
  const ref = call.space.setString(
    call.database,
    bytes,
    starts[key]!,
    ends[key]!,
    bytes,
    starts[value]!,
    ends[value]!,
    false,
  )
  call.notify(NOTIFY_STRING, 'set', key)
  call.effects.put(ref)
}

/** Sets the key to argument `value`. `ref` is its current entry, or 0. An `expiryMs` of 0 sets no expiry. */
function storeAt(
  call: Call,
  ref: number,
  value: number,
  expiryMs: number,
  keepsExpiry: boolean,
  key = 1,
): void {
  const args = call.args
  const space = call.space
  const length = args.length(value)
  if (ref === 0) ref = call.create(key, TYPE_STRING, length)
  else ref = space.makeString(ref, length, keepsExpiry)
  writeString(space, ref, 0, args.bytes, args.starts[value]!, args.ends[value]!)
  if (expiryMs !== 0) space.setExpiryUnstamped(ref, expiryMs)
  space.changed(ref)
  onStored(call, ref, expiryMs !== 0, key)
}

const expiring = { expiryMs: 0 }

/** Unconditionally sets the key at argument 1 and replies OK. */
function overwrite(call: Call, value: number, expiryMs: number): void {
  const { bytes, ends, starts } = call.args
  expiring.expiryMs = expiryMs
  const ref = setPlain(
    call.space,
    call.database,
    bytes,
    starts[1]!,
    ends[1]!,
    bytes,
    starts[value]!,
    ends[value]!,
    expiring,
  )
  if (ref === 0) storeAt(call, call.findForWrite(1), value, expiryMs, false)
  else onStored(call, ref, expiryMs !== 0)
  call.reply.ok()
}

function onStored(call: Call, ref: number, hasExpiry: boolean, key = 1): void {
  call.notify(NOTIFY_STRING, 'set', key)
  if (hasExpiry) call.notify(NOTIFY_GENERIC, 'expire', key)
  call.effects.put(ref)
}

function set(call: Call): void {
  if (call.args.count > 3) {
    setWithOptions(call)
    return
  }
  store(call, 1)
  call.reply.ok()
}

function setWithOptions(call: Call): void {
  const options = readSetOptions(call.args, 3, true)
  if (options === INVALID_OPTIONS) {
    call.reply.error(SYNTAX_ERROR)
    return
  }
  const expiryMode = expiryModeOf(options)
  const expiryMs = expiryMode === 0 ? 0 : readExpiry(call, expiryAt, expiryMode)
  if (Number.isNaN(expiryMs)) return
  if ((options & OPTIONS_MASK) === 0) return overwrite(call, 2, expiryMs)
  const isGet = (options & OPTION_GET) !== 0
  if (isGet && replyCurrent(call) === WRONG_TYPE_REF) return
  const ref = comparedAt === 0 ? call.findForWrite(1) : call.findTypedForWrite(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  const isRefused =
    comparedAt === 0 ? failsExistenceCheck(options, ref) : !meetsComparison(call, ref, comparedAt)
  if (!isRefused) storeAt(call, ref, 2, expiryMs, (options & OPTION_KEEPTTL) !== 0)
  if (isGet) return
  if (isRefused) call.reply.nil()
  else call.reply.ok()
}

function failsExistenceCheck(options: number, ref: number): boolean {
  return (options & (ref === 0 ? OPTION_XX : OPTION_NX)) !== 0
}

/** Evaluates the IFEQ or IFNE condition at argument i against the entry (0 if missing). */
function meetsComparison(call: Call, ref: number, i: number): boolean {
  return valueEquals(call, ref, i + 1) === call.args.is(i, 'IFEQ')
}

function valueEquals({ args, space: { entries } }: Call, ref: number, i: number): boolean {
  if (ref === 0) return false
  const start = entries.valueStart(ref)
  return args.equals(i, entries.valueBuffer(ref), start, start + entries.valueLength(ref))
}

function delifeq(call: Call): void {
  const ref = call.findTypedForWrite(1, TYPE_STRING)
  if (ref !== WRONG_TYPE_REF) removeIf(call, ref, valueEquals(call, ref, 2))
}

function delex(call: Call): void {
  const { args, reply } = call
  if (args.count !== 2 && args.count !== 4) return reply.error(arityError('delex'))
  const ref = call.findForWrite(1)
  if (ref === 0 || args.count === 2) removeIf(call, ref, ref !== 0)
  else if (call.space.entries.typeOf(ref) !== TYPE_STRING)
    reply.error('ERR Key should be of string type if conditions are specified')
  else if (isComparison(args, 2)) removeIf(call, ref, meetsComparison(call, ref, 2))
  else reply.error('ERR Invalid condition. Use IFEQ or IFNE')
}

function removeIf(call: Call, ref: number, isRemoved: boolean): void {
  if (isRemoved) call.removeEntry(ref, 1)
  call.reply.integer(isRemoved ? 1 : 0)
}

function get(call: Call): void {
  const args = call.args
  const { space, reply, database } = call
  if (!replyPlain(space, reply, database, args.bytes, args.starts[1]!, args.ends[1]!)) replyCurrent(call)
}

function getset(call: Call): void {
  if (replyCurrent(call) !== WRONG_TYPE_REF) store(call, 1)
}

function getdel(call: Call): void {
  const ref = replyCurrent(call)
  if (ref !== 0 && ref !== WRONG_TYPE_REF) call.removeEntry(ref, 1)
}

function getex(call: Call): void {
  const options = readGetexOptions(call.args)
  if (options === INVALID_OPTIONS) {
    call.reply.error(SYNTAX_ERROR)
    return
  }
  const ref = call.findTyped(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) {
    call.reply.nil()
    return
  }
  const expiryMode = expiryModeOf(options)
  const expiryMs = expiryMode === 0 ? 0 : readExpiry(call, expiryAt, expiryMode)
  if (Number.isNaN(expiryMs)) return
  replyValue(call, ref)
  if (expiryMode !== 0) {
    if (call.space.isPast(expiryMs)) call.removeEntry(ref, 1)
    else changeExpiry(call, ref, expiryMs, 'expire')
  } else if ((options & OPTION_PERSIST) !== 0 && call.space.entries.expiryOf(ref) !== 0) {
    changeExpiry(call, ref, 0, 'persist')
  }
}

function changeExpiry(call: Call, ref: number, expiryMs: number, event: string): void {
  call.space.setExpiry(ref, expiryMs)
  call.notify(NOTIFY_GENERIC, event, 1)
  call.effects.expire(ref)
}

function setnx(call: Call): void {
  const isNew = call.findForWrite(1) === 0
  if (isNew) storeAt(call, 0, 2, 0, false)
  call.reply.integer(isNew ? 1 : 0)
}

function setex(call: Call): void {
  setExpiring(call, EXPIRY_EX)
}

function psetex(call: Call): void {
  setExpiring(call, EXPIRY_PX)
}

function setExpiring(call: Call, expiryMode: number): void {
  const expiryMs = readExpiry(call, 2, expiryMode)
  if (!Number.isNaN(expiryMs)) overwrite(call, 3, expiryMs)
}

function mget(call: Call): void {
  const count = call.args.count
  const entries = call.space.entries
  call.space.lookAhead.expectKeys(call.args, 1)
  call.reply.array(count - 1)
  const start = call.reply.length
  for (let i = 1; i < count; i++) {
    const ref = call.find(i)
    if (ref !== 0 && entries.typeOf(ref) === TYPE_STRING) replyValue(call, ref)
    else call.reply.nil()
    if (i === 1) call.reply.expect((call.reply.length - start) * (count - 2))
  }
}

function rejectIfUnpairedArgs(call: Call): boolean {
  if ((call.args.count & 1) === 1) return false
  call.reply.error(arityError(call.spec.name))
  return true
}

function storePairs(call: Call): void {
  const count = call.args.count
  call.space.lookAhead.expectKeys(call.args, 2)
  for (let i = 1; i < count; i += 2) store(call, i)
}

function mset(call: Call): void {
  if (rejectIfUnpairedArgs(call)) return
  storePairs(call)
  call.reply.ok()
}

function msetnx(call: Call): void {
  if (rejectIfUnpairedArgs(call)) return
  const count = call.args.count
  for (let i = 1; i < count; i += 2) {
    if (call.findForWrite(i) === 0) continue
    call.reply.integer(0)
    return
  }
  storePairs(call)
  call.reply.integer(1)
}

function msetex(call: Call): void {
  const { args, reply } = call
  const end = 2 + 2 * call.integer(1)
  if (!(end > 2 && end <= 2 ** 32)) return reply.error('ERR invalid numkeys value or out of range')
  const options = end > args.count ? INVALID_OPTIONS : readSetOptions(args, end, false)
  if (options === INVALID_OPTIONS) return reply.error(SYNTAX_ERROR)
  const expiryMode = expiryModeOf(options)
  const expiryMs = expiryMode === 0 ? 0 : readExpiry(call, expiryAt, expiryMode)
  if (Number.isNaN(expiryMs)) return
  for (let i = 2; i < end && (options & (OPTION_NX | OPTION_XX)) !== 0; i += 2)
    if (failsExistenceCheck(options, call.findForWrite(i))) return reply.integer(0)
  for (let i = 2; i < end; i += 2)
    storeAt(call, call.findForWrite(i), i + 1, expiryMs, (options & OPTION_KEEPTTL) !== 0, i)
  reply.integer(1)
}

function keysOfMsetex(call: Call, into: number[]): void {
  const end = 2 + 2 * call.integer(1)
  if (end <= call.args.count) for (let i = 2; i < end; i += 2) into.push(i)
}

// SET and GETEX options are packed into one number to avoid allocation: one bit per flag, plus the expiry mode (EX, PX,
// EXAT or PXAT).

const OPTION_NX = 1
const OPTION_XX = 2
const OPTION_GET = 4
const OPTION_KEEPTTL = 8
const OPTION_PERSIST = 16
const OPTION_COMPARISON = 32
const OPTIONS_MASK = 63
const INVALID_OPTIONS = -1

const EXPIRY_SHIFT = 6
const EXPIRY_MASK = 7 << EXPIRY_SHIFT

/** The expiry option (expiry-arguments.ts), or 0 if none was given. */
function expiryModeOf(options: number): number {
  return (options & EXPIRY_MASK) >>> EXPIRY_SHIFT
}

/** Argument index of the expiry value in the most recently parsed options. */
let expiryAt = 0
/** Argument index of IFEQ or IFNE in the most recently parsed options, or 0 if absent. */
let comparedAt = 0

function isComparison(args: Args, i: number): boolean {
  return args.is(i, 'IFEQ') || args.is(i, 'IFNE')
}

/**
 * Parses SET or MSETEX options, in any order, starting at argument `from`. Returns INVALID_OPTIONS on a syntax error or
 * conflict.
 */
function readSetOptions(args: Args, from: number, isOneKey: boolean): number {
  let options = 0
  comparedAt = 0
  for (let i = from; i < args.count; i++) {
    const conditions = options & (OPTION_NX | OPTION_XX | OPTION_COMPARISON)
    if (args.is(i, 'NX') && (conditions & ~OPTION_NX) === 0) options |= OPTION_NX
    else if (args.is(i, 'XX') && (conditions & ~OPTION_XX) === 0) options |= OPTION_XX
    else if (isOneKey && conditions === 0 && i + 1 < args.count && isComparison(args, i)) {
      options |= OPTION_COMPARISON
      comparedAt = i++
    } else if (isOneKey && args.is(i, 'GET')) options |= OPTION_GET
    else if (args.is(i, 'KEEPTTL') && (options & EXPIRY_MASK) === 0) options |= OPTION_KEEPTTL
    else {
      options = withExpiry(args, i, options)
      if (options === INVALID_OPTIONS) return INVALID_OPTIONS
      i++
    }
  }
  return options
}

/** Options of GETEX: `[EX s|PX ms|EXAT s|PXAT ms|PERSIST]`. */
function readGetexOptions(args: Args): number {
  let options = 0
  for (let i = 2; i < args.count; i++) {
    if (args.is(i, 'PERSIST') && (options & EXPIRY_MASK) === 0) options |= OPTION_PERSIST
    else {
      options = withExpiry(args, i, options)
      if (options === INVALID_OPTIONS) return INVALID_OPTIONS
      i++
    }
  }
  return options
}

/** Repeating an expiry option is allowed (the last value wins); two different ones conflict. */
function withExpiry(args: Args, i: number, options: number): number {
  const expiryMode = readExpiryMode(args, i)
  if (expiryMode === 0 || i + 1 === args.count) return INVALID_OPTIONS
  if ((options & (OPTION_KEEPTTL | OPTION_PERSIST)) !== 0) return INVALID_OPTIONS
  const before = expiryModeOf(options)
  if (before !== 0 && before !== expiryMode) return INVALID_OPTIONS
  expiryAt = i + 1
  return options | (expiryMode << EXPIRY_SHIFT)
}

/** SET also reads its key if GET is given. */
function accessOfSet(args: Args): KeyAccess {
  for (let at = 3; at < args.count; at++) if (args.is(at, 'GET')) return 'RW access update'
  return 'OW update'
}

const wholeValueCommands: readonly Command[] = [
  {
    name: 'set',
    arity: -3,
    flags: WRITE | DENYOOM,
    keySpecs: [
      keyAt(1, 'RW access update', {
        accessOf: accessOfSet,
        notes: 'RW and ACCESS due to the optional `GET` argument',
      }),
    ],
    group: 'string',
    effect: 'declared',
    run: set,
    isTimedInBatches: true,
    summary: 'Sets the string value of a key, overwriting any existing value',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax:
      'key value [NX|XX|IFEQ comparison-value|IFNE comparison-value] [GET] [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|KEEPTTL]',
  },
  {
    name: 'get',
    arity: 2,
    flags: READONLY | FAST,
    keySpecs: READS_KEY,
    group: 'string',
    run: get,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns the string value of a key',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key',
  },
  {
    name: 'getset',
    arity: 3,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: READS_AND_UPDATES_KEY,
    group: 'string',
    effect: 'declared',
    run: getset,
    summary: 'Sets the string value of a key and returns its previous value',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key value',
    deprecated: { since: '6.2.0', replacedBy: '`SET` with the `!GET` argument' },
  },
  {
    name: 'getdel',
    arity: 2,
    flags: WRITE | FAST,
    keySpecs: POPS_FROM_KEY,
    group: 'string',
    effect: 'declared',
    run: getdel,
    summary: 'Returns the string value of a key and removes the key',
    since: '6.2.0',
    complexity: 'O(1)',
    syntax: 'key',
  },
  {
    name: 'getex',
    arity: -2,
    flags: WRITE | FAST,
    keySpecs: [keyAt(1, 'RW access update', { notes: 'RW and UPDATE because it changes the TTL' })],
    group: 'string',
    effect: 'declared',
    onlyReads: (args) => args.count === 2,
    run: getex,
    summary: 'Returns the string value of a key and optionally sets its expiration',
    since: '6.2.0',
    complexity: 'O(1)',
    syntax: 'key [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|PERSIST]',
  },
  {
    name: 'setnx',
    arity: 3,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: [keyAt(1, 'OW insert')],
    group: 'string',
    effect: 'declared',
    run: setnx,
    summary: 'Sets the string value of a key only if the key does not exist',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key value',
    deprecated: { since: '2.6.12', replacedBy: '`SET` with the `NX` argument' },
  },
  {
    name: 'setex',
    arity: 4,
    flags: WRITE | DENYOOM,
    keySpecs: OVERWRITES_KEY,
    group: 'string',
    effect: 'declared',
    run: setex,
    summary: 'Sets the string value of a key and its time to live in seconds',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key seconds value',
    deprecated: { since: '2.6.12', replacedBy: '`SET` with the `EX` argument' },
  },
  {
    name: 'psetex',
    arity: 4,
    flags: WRITE | DENYOOM,
    keySpecs: OVERWRITES_KEY,
    group: 'string',
    effect: 'declared',
    run: psetex,
    summary: 'Sets the string value of a key and its time to live in milliseconds',
    since: '2.6.0',
    complexity: 'O(1)',
    syntax: 'key milliseconds value',
    deprecated: { since: '2.6.12', replacedBy: '`SET` with the `PX` argument' },
  },
  {
    name: 'mget',
    arity: -2,
    flags: READONLY | FAST,
    keySpecs: READS_ALL_KEYS,
    group: 'string',
    crossNode: 'by-slot',
    gather: 'in-order',
    run: mget,
    replyCache: 'each-key',
    replicaRead: 'touches',
    tips: ['request_policy:multi_shard'],
    summary: 'Returns the string values of several keys, with nil for missing keys',
    since: '1.0.0',
    complexity: 'O(N) where N is the number of keys to retrieve.',
    syntax: 'key [key ...]',
  },
  {
    name: 'mset',
    arity: -3,
    flags: WRITE | DENYOOM,
    keySpecs: [keysFrom(1, 'OW update', { step: 2 })],
    group: 'string',
    effect: 'declared',
    crossNode: 'by-slot',
    gather: 'all-ok',
    run: mset,
    isTimedInBatches: true,
    tips: ['request_policy:multi_shard', 'response_policy:all_succeeded'],
    summary: 'Sets the string values of several keys',
    since: '1.0.1',
    complexity: 'O(N) where N is the number of keys to set.',
    syntax: 'key value [key value ...]',
  },
  {
    name: 'msetnx',
    arity: -3,
    flags: WRITE | DENYOOM,
    keySpecs: [keysFrom(1, 'OW insert', { step: 2 })],
    group: 'string',
    effect: 'declared',
    crossNode: 'one-slot',
    run: msetnx,
    summary: 'Sets the string values of several keys if none of them exists',
    since: '1.0.1',
    complexity: 'O(N) where N is the number of keys to set.',
    syntax: 'key value [key value ...]',
  },
  {
    name: 'msetex',
    arity: -4,
    flags: WRITE | DENYOOM | MOVABLE_KEYS,
    keySpecs: [countedKeysAt(1, 'OW update', { step: 2 })],
    findKeys: keysOfMsetex,
    group: 'string',
    effect: 'declared',
    crossNode: 'one-slot',
    run: msetex,
    tips: ['request_policy:multi_shard', 'response_policy:all_succeeded'],
    summary: 'Sets the string values of several keys with a shared expiration',
    since: '8.4.0',
    complexity: 'O(N) where N is the number of keys to set.',
    syntax:
      'numkeys key value [key value ...] [NX|XX] [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|KEEPTTL]',
  },
  {
    name: 'delifeq',
    arity: 3,
    flags: WRITE | FAST,
    keySpecs: [keyAt(1, 'RM delete')],
    group: 'string',
    effect: 'declared',
    run: delifeq,
    summary: 'Removes a key if its value equals the given string',
    since: '9.0.0',
    complexity: 'O(1)',
    syntax: 'key value',
  },
  {
    name: 'delex',
    arity: -2,
    flags: WRITE | FAST,
    keySpecs: DELETES_FROM_KEY,
    group: 'string',
    effect: 'declared',
    run: delex,
    summary: 'Removes a key if its value equals, or differs from, the given string',
    since: '8.4.0',
    complexity: 'O(1)',
    syntax: 'key [IFEQ value|IFNE value]',
  },
]

export const stringCommands: readonly Command[] = [
  ...wholeValueCommands,
  ...counterCommands,
  ...increxCommands,
  ...stringRangeCommands,
  ...lcsCommands,
]
