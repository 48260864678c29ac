/**
 * HyperLogLog commands (PF*). The encoding is in store/strings/hyperloglog.ts.
 *
 * `effect` selects what is replicated: the request ('self') or the changes that the handler records ('declared'). For
 * keys on different nodes, 'to-first' stores the result in the first key.
 */

import { FLAG_RAW, TYPE_STRING } from '../../../store/entry.ts'
import { Keyspace } from '../../../store/keyspace.ts'
import { reusable } from '../../../store/reusable.ts'
import { Span } from '../../../store/span.ts'
import { createRegisters, REGISTER_COUNT, readRegister } from '../../../store/strings/dense-registers.ts'
import {
  addElement,
  CACHE_AT,
  CORRUPT,
  cachedCount,
  createHyperLogLog,
  describeRuns,
  estimate,
  HEAD_BYTES,
  isDense,
  isHyperLogLog,
  makeDense,
  markStale,
  mergeRegisters,
  raiseRegisters,
  UNCHANGED,
} from '../../../store/strings/hyperloglog.ts'
import { WRONG_TYPE } from '../arguments.ts'
import { type Call, NOTIFY_STRING, WRONG_TYPE_REF } from '../call.ts'
import { ADMIN, type Command, DENYOOM, FAST, MAY_REPLICATE, READONLY, WRITE } from '../command.ts'
import { INSERTS_INTO_KEY, keyAt, keysFrom } from '../key-specs.ts'
import { isServed } from '../keys/served-slots.ts'
import { printable } from '../printable.ts'

const NOT_VALID = 'WRONGTYPE Key is not a valid HyperLogLog string value.'
const CORRUPTED = 'INVALIDOBJ Corrupted HLL object detected'

const registers = createRegisters()
/** The value of the most recently opened or created entry. */
const value = reusable(new Span())

/** Points `value` at the entry. Returns an error message if it is not a HyperLogLog. */
function open({ entries }: Keyspace, ref: number): string | undefined {
  if (entries.typeOf(ref) !== TYPE_STRING) return WRONG_TYPE
  entries.valueInto(ref, value)
  return isHyperLogLog(value.bytes, value.start, value.length) ? undefined : NOT_VALID
}

/** Returns `ref` if it is 0 or a valid HyperLogLog. Otherwise writes the error and returns WRONG_TYPE_REF. */
function openOrReplyError(call: Call, ref: number): number {
  const error = ref === 0 ? undefined : open(call.space, ref)
  if (error !== undefined) call.reply.error(error)
  return error === undefined ? ref : WRONG_TYPE_REF
}

function pfadd(call: Call): void {
  const { args, reply, space } = call
  const { bytes, ends, starts } = args
  let ref = openOrReplyError(call, call.findForWrite(1))
  if (ref === WRONG_TYPE_REF) return
  let isChanged = ref === 0
  let added = UNCHANGED
  if (ref === 0) ref = createHyperLogLog(space, call.database, bytes, starts[1]!, ends[1]!, value)
  for (let i = 2; i < args.count && added !== CORRUPT; i++) {
    added = addElement(space, ref, value, bytes, starts[i]!, ends[i]!)
    if (added === UNCHANGED || added === CORRUPT) continue
    ref = added
    isChanged = true
  }
  // Elements added before corruption was detected are kept, both here and on the replicas.
  if (isChanged) {
    markChanged(space, ref)
    call.notify(NOTIFY_STRING, 'pfadd', 1)
  }
  if (added === CORRUPT) reply.error(CORRUPTED)
  else reply.integer(isChanged ? 1 : 0)
}

function markChanged(space: Keyspace, ref: number): void {
  markStale(value)
  space.entries.setFlags(ref, FLAG_RAW)
  space.changed(ref)
}

function pfcount(call: Call): void {
  const { args, reply, space } = call
  if (args.count > 2) {
    if (mergeKeys(call) !== undefined) replyCount(call, estimate(registers))
    return
  }
  const ref = openOrReplyError(call, call.find(1))
  if (ref === WRONG_TYPE_REF) return
  const cached = ref === 0 ? 0n : cachedCount(value.bytes, value.start)
  if (cached !== undefined) return reply.integerBig(cached)
  if (!mergeRegisters(registers.fill(0), value.bytes, value.start, value.length))
    return reply.error(CORRUPTED)
  const count = estimate(registers)
  replyCount(call, count)
  // The cached count is part of the value, so only the primary writes it.
  if (count > Number.MAX_SAFE_INTEGER || !isServed(call.node.servedSlots, space.slotOfRef(ref))) return
  space.snapshots?.beforeChange(ref)
  const cache = value.bytes.subarray(value.start + CACHE_AT, value.start + HEAD_BYTES)
  cache.writeBigInt64LE(BigInt(count))
  space.entries.setFlags(ref, FLAG_RAW)
  space.changed(ref)
  call.effects.run(call.database, 'SETRANGE', args, 1, String(CACHE_AT), cache)
}

/** Only crafted registers can produce an estimate beyond int64. Redis returns INT64_MIN in that case. */
function replyCount({ reply }: Call, count: number): void {
  reply.integerBig(count < 2 ** 63 ? BigInt(count) : -(2n ** 63n))
}

/** Merges all keys into `registers` and returns whether any is dense. Returns undefined after writing an error reply. */
function mergeKeys(call: Call): boolean | undefined {
  let hasDense = false
  registers.fill(0)
  for (let i = 1; i < call.args.count; i++) {
    const ref = openOrReplyError(call, call.find(i))
    if (ref === WRONG_TYPE_REF) return undefined
    if (ref === 0) continue
    hasDense ||= isDense(value.bytes, value.start)
    if (!mergeRegisters(registers, value.bytes, value.start, value.length))
      return void call.reply.error(CORRUPTED)
  }
  return hasDense
}

function pfmerge(call: Call): void {
  const hasDense = mergeKeys(call)
  if (hasDense === undefined) return
  storeRegisters(call, call.findForWrite(1), hasDense)
  call.notify(NOTIFY_STRING, 'pfadd', 1)
  call.reply.ok()
}

/** The entry was already merged into `registers`, so its sparse encoding is known to be valid. */
function storeRegisters({ args, database, effects, space }: Call, ref: number, forceDense: boolean): void {
  if (ref === 0) ref = createHyperLogLog(space, database, args.bytes, args.starts[1]!, args.ends[1]!, value)
  else open(space, ref)
  if (forceDense) ref = makeDense(space, ref, value)
  ref = raiseRegisters(space, ref, value, registers)
  markChanged(space, ref)
  effects.put(ref)
}

function pfdebug(call: Call): void {
  const { args, reply, space } = call
  const ref = openOrReplyError(call, call.findForWrite(2))
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) return reply.error('ERR The specified key does not exist')
  const wasDense = isDense(value.bytes, value.start)
  if (args.is(1, 'ENCODING')) return reply.status(wasDense ? 'dense' : 'sparse')
  if (args.is(1, 'DECODE'))
    return wasDense
      ? reply.error('ERR HLL encoding is not sparse')
      : reply.bulkText(describeRuns(value.bytes, value.start, value.length))
  if (!args.is(1, 'GETREG') && !args.is(1, 'TODENSE'))
    return reply.error(`ERR Unknown PFDEBUG subcommand '${printable(args, 1)}'`)
  if (!mergeRegisters(registers.fill(0), value.bytes, value.start, value.length))
    return reply.error(CORRUPTED)
  if (!wasDense) {
    const dense = makeDense(space, ref, value)
    space.changed(dense)
    call.effects.put(dense)
  }
  if (args.is(1, 'TODENSE')) return reply.integer(wasDense ? 0 : 1)
  reply.array(REGISTER_COUNT)
  for (let index = 0; index < REGISTER_COUNT; index++) reply.integer(readRegister(registers, 0, index))
}

const TESTED_COUNT = 100_000

/** Both encodings must give the same estimate, within six standard errors of the true count. */
function pfselftest({ node, reply }: Call): void {
  const space = new Keyspace(node.space.secret)
  const element = Buffer.alloc(8)
  const create = (length: number): number => createHyperLogLog(space, 0, element, 0, length, value)
  const refs = [create(0), makeDense(space, create(1), value)]
  element.writeInt32LE(node.ports.random32() | 0, 4)
  for (let count = 1, checkpoint = 10; count <= TESTED_COUNT; count++) {
    element.writeInt32LE(count)
    for (const [at, ref] of refs.entries()) {
      open(space, ref)
      refs[at] = addElement(space, ref, value, element, 0, element.length) || ref
    }
    if (count < checkpoint) continue
    checkpoint *= 10
    const [sparseEstimate, denseEstimate] = refs.map((ref) => {
      open(space, ref)
      return mergeRegisters(registers.fill(0), value.bytes, value.start, value.length)
        ? estimate(registers)
        : 0
    })
    if (
      sparseEstimate !== denseEstimate ||
      Math.abs(sparseEstimate! - count) > 2 + (count * 6 * 1.04) / Math.sqrt(REGISTER_COUNT)
    )
      return reply.error(
        `ERR TESTFAILED ${count} elements were counted as ${sparseEstimate} and as ${denseEstimate}`,
      )
  }
  reply.ok()
}

const COMMON = { group: 'hyperloglog', since: '2.8.9' } as const

export const hyperLogLogCommands: readonly Command[] = [
  {
    ...COMMON,
    name: 'pfadd',
    arity: -2,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: INSERTS_INTO_KEY,
    effect: 'self',
    run: pfadd,
    summary: 'Adds elements to a HyperLogLog',
    complexity: 'O(1) for each element',
    syntax: 'key [element [element ...]]',
  },
  {
    ...COMMON,
    name: 'pfcount',
    arity: -2,
    flags: READONLY | MAY_REPLICATE,
    keySpecs: [
      keysFrom(1, 'RW access', {
        notes: 'RW because it may change the internal representation of the key, and propagate to replicas',
      }),
    ],
    run: pfcount,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Estimates how many different elements were added to HyperLogLogs',
    complexity: 'O(N) where N is the number of keys',
    syntax: 'key [key ...]',
  },
  {
    ...COMMON,
    name: 'pfmerge',
    arity: -2,
    flags: WRITE | DENYOOM,
    keySpecs: [keyAt(1, 'RW access insert'), keysFrom(2, 'RO access')],
    effect: 'declared',
    run: pfmerge,
    summary: 'Merges HyperLogLogs into a destination key',
    complexity: 'O(N) where N is the number of keys',
    syntax: 'destkey [sourcekey [sourcekey ...]]',
  },
  {
    ...COMMON,
    name: 'pfdebug',
    arity: 3,
    flags: WRITE | DENYOOM | ADMIN,
    keySpecs: [keyAt(2, 'RW access')],
    effect: 'declared',
    run: pfdebug,
    summary: 'Shows the registers or the encoding of a HyperLogLog',
    complexity: 'O(1)',
    syntax: 'subcommand key',
    isSystem: true,
  },
  {
    ...COMMON,
    name: 'pfselftest',
    arity: 1,
    flags: ADMIN,
    serve: pfselftest,
    summary: 'Runs a self-test of the sparse and dense HyperLogLog encodings',
    complexity: 'O(1)',
    syntax: '',
    isSystem: true,
  },
]
