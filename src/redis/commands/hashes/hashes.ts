/**
 * Hash commands. The storage format is in store/hashes/.
 *
 * `effect` selects what is replicated: the request ('self') or the changes that the handler records ('declared').
 */

import {
  convertToTable,
  countElements,
  type ElementVisitor,
  eachElement,
  visitElement,
} from '../../../store/collections/elements.ts'
import { largeTableOf, tableOf } from '../../../store/collections/large-table.ts'
import { packedSize } from '../../../store/collections/packed.ts'
import { randomIndex } from '../../../store/collections/random-choice.ts'
import { TYPE_HASH } from '../../../store/entry.ts'
import { hashGet, hashPut } from '../../../store/hashes/hash.ts'
import { reusable } from '../../../store/reusable.ts'
import { Span } from '../../../store/span.ts'
import { INTEGER64_TEXT_MAX, Integer64 } from '../../../store/strings/integer64.ts'
import {
  addLongDoubles,
  formatLongDouble,
  isFiniteLongDouble,
  LONG_DOUBLE_ZERO,
  readLongDouble,
} from '../../../store/strings/long-double.ts'
import { arityError, NOT_A_FLOAT, NOT_AN_INTEGER } from '../arguments.ts'
import { type Call, NOTIFY_HASH, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, READONLY, WRITE } from '../command.ts'
import { eachRandomElement, removeElements, scanElements } from '../elements.ts'
import {
  DELETES_FROM_KEY,
  INSERTS_INTO_KEY,
  INSPECTS_KEY,
  READS_AND_UPDATES_KEY,
  READS_KEY,
  UPDATES_KEY,
} from '../key-specs.ts'
import { readCountAndOption, replySamples } from '../random-count.ts'
import { fieldExpiryCommands } from './field-expiry.ts'

const PREALLOCATED_BYTES_MAX = 512

const value = reusable(new Span())
const outcome = { isNew: false, element: 0 }

function hset(call: Call): void {
  const created = setFields(call)
  if (created !== -1) call.reply.integer(created)
}

function hmset(call: Call): void {
  if (setFields(call) !== -1) call.reply.ok()
}

/** Sets all pairs. Returns the number of new fields, or -1 after writing an error reply. */
function setFields(call: Call): number {
  const args = call.args
  if ((args.count & 1) === 1) {
    call.reply.error(arityError(call.spec.name))
    return -1
  }
  let ref = call.findToGrow(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF) return -1
  const { space } = call
  const converts = (ref === 0 || !space.entries.isLarge(ref)) && needsTable(call)
  let spareBytes = ref === 0 && !converts ? initialCapacity(call) : 0
  if (ref === 0) ref = createHash(call, spareBytes)
  if (converts) ref = convertToTable(space, ref)
  let created = 0
  for (let i = 2; i < args.count; i += 2) {
    spareBytes -= packedSize(args.length(i)) + packedSize(args.length(i + 1))
    ref = putPair(call, ref, i, spareBytes)
    if (outcome.isNew) created++
    else if (outcome.element !== 0) largeTableOf(space, ref).setExpiry(outcome.element, 0)
  }
  call.fieldsChanged(ref, 2, 2)
  call.notify(NOTIFY_HASH, 'hset', 1)
  return created
}

/**
 * As in Redis, the arguments decide the encoding in advance, even if fields are repeated. Job queues create a hash with a
 * long payload for every job, and its other fields should not be packed first.
 */
function needsTable({ args, space: { limits } }: Call): boolean {
  if (args.count - 2 > 2 * limits.hashListpackEntries) return true
  for (let i = 2; i < args.count; i++) if (args.length(i) > limits.hashListpackValueBytes) return true
  return false
}

function hsetnx(call: Call): void {
  const { args, space, reply } = call
  let ref = call.findToGrow(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF) return
  if (ref !== 0 && hashGet(space, ref, args.bytes, args.starts[2]!, args.ends[2]!, value)) {
    reply.integer(0)
    return
  }
  if (ref === 0) ref = createHash(call, initialCapacity(call))
  call.fieldsChanged(putPair(call, ref, 2, 0), 2, 2)
  call.notify(NOTIFY_HASH, 'hset', 1)
  reply.integer(1)
}

/** Bytes to preallocate in a new hash, so that the entry is not reallocated while the request's pairs are added. */
function initialCapacity({ args }: Call): number {
  let bytes = 0
  for (let i = 2; i < args.count; i++) bytes += packedSize(args.length(i))
  return Math.min(bytes, PREALLOCATED_BYTES_MAX)
}

function createHash(call: Call, capacityBytes: number): number {
  return call.space.resizeValue(call.create(1, TYPE_HASH, capacityBytes), 0, capacityBytes)
}

function putPair(call: Call, ref: number, i: number, spareBytes: number): number {
  const { bytes, starts, ends } = call.args
  return hashPut(
    call.space,
    ref,
    bytes,
    starts[i]!,
    ends[i]!,
    bytes,
    starts[i + 1]!,
    ends[i + 1]!,
    outcome,
    spareBytes,
  )
}

function hdel(call: Call): void {
  removeElements(call, TYPE_HASH, NOTIFY_HASH, 'hdel')
}

function hget(call: Call): void {
  const ref = call.findTyped(1, TYPE_HASH)
  if (ref !== WRONG_TYPE_REF) replyField(call, ref, 2)
}

function hmget(call: Call): void {
  const ref = call.findTyped(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF) return
  const count = call.args.count
  call.reply.array(count - 2)
  for (let i = 2; i < count; i++) replyField(call, ref, i)
}

function replyField(call: Call, ref: number, i: number): void {
  if (findField(call, ref, i)) call.reply.bulk(value.bytes, value.start, value.end)
  else call.reply.nil()
}

function findField(call: Call, ref: number, i: number): boolean {
  const args = call.args
  return ref !== 0 && hashGet(call.space, ref, args.bytes, args.starts[i]!, args.ends[i]!, value)
}

function hexists(call: Call): void {
  const ref = call.findTyped(1, TYPE_HASH)
  if (ref !== WRONG_TYPE_REF) call.reply.integer(findField(call, ref, 2) ? 1 : 0)
}

function hstrlen(call: Call): void {
  const ref = call.findTyped(1, TYPE_HASH)
  if (ref !== WRONG_TYPE_REF) call.reply.integer(findField(call, ref, 2) ? value.length : 0)
}

function hlen(call: Call): void {
  const ref = call.findTyped(1, TYPE_HASH)
  if (ref !== WRONG_TYPE_REF) call.reply.integer(ref === 0 ? 0 : countElements(call.space, ref))
}

function hgetall(call: Call): void {
  const { space, reply } = call
  const ref = call.findTyped(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF) return
  reply.map(ref === 0 ? 0 : countElements(space, ref))
  if (ref === 0) return
  eachElement(space, ref, (bytes, fieldStart, fieldEnd, valueStart, valueEnd) => {
    reply.bulk(bytes, fieldStart, fieldEnd)
    reply.bulk(bytes, valueStart, valueEnd)
  })
}

function hkeys(call: Call): void {
  const { space, reply } = call
  const ref = call.findTyped(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF) return
  reply.array(ref === 0 ? 0 : countElements(space, ref))
  if (ref !== 0) eachElement(space, ref, (bytes, start, end) => reply.bulk(bytes, start, end))
}

function hvals(call: Call): void {
  const { space, reply } = call
  const ref = call.findTyped(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF) return
  reply.array(ref === 0 ? 0 : countElements(space, ref))
  if (ref === 0) return
  eachElement(space, ref, (bytes, _start, _end, valueStart, valueEnd) =>
    reply.bulk(bytes, valueStart, valueEnd),
  )
}

function hscan(call: Call): void {
  scanElements(call, TYPE_HASH)
}

// HINCRBY and HINCRBYFLOAT, on numbers that a field stores as text.

const increment = new Integer64()
const sum = new Integer64()
const sumText = Buffer.alloc(INTEGER64_TEXT_MAX)
const old = reusable(new Span())

function hincrby(call: Call): void {
  const { args, space, reply } = call
  if (!increment.parse(args.bytes, args.starts[3]!, args.ends[3]!)) {
    reply.error(NOT_AN_INTEGER)
    return
  }
  const ref = call.findToGrow(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF) return
  sum.high = sum.low = 0
  const exists = ref !== 0 && hashGet(space, ref, args.bytes, args.starts[2]!, args.ends[2]!, old)
  if (exists && !sum.parse(old.bytes, old.start, old.end)) {
    reply.error('ERR hash value is not an integer')
    return
  }
  if (!sum.add(increment)) {
    reply.error('ERR increment or decrement would overflow')
    return
  }
  putField(call, ref, sumText, sum.format(sumText, 0), 'hincrby')
  if (sum.isSafe) reply.integer(sum.number)
  else reply.integerBig(sum.bigInteger)
}

function hincrbyfloat(call: Call): void {
  const { args, space, reply } = call
  const step = readLongDouble(args.bytes, args.starts[3]!, args.ends[3]!)
  if (step === undefined) {
    reply.error(NOT_A_FLOAT)
    return
  }
  if (!isFiniteLongDouble(step)) {
    reply.error('ERR value is NaN or Infinity')
    return
  }
  const ref = call.findToGrow(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF) return
  const exists = ref !== 0 && hashGet(space, ref, args.bytes, args.starts[2]!, args.ends[2]!, old)
  const before = exists ? readLongDouble(old.bytes, old.start, old.end) : LONG_DOUBLE_ZERO
  if (before === undefined) {
    reply.error('ERR hash value is not a float')
    return
  }
  const total = addLongDoubles(before, step)
  if (total === undefined) {
    reply.error('ERR increment would produce NaN or Infinity')
    return
  }
  const text = Buffer.from(formatLongDouble(total), 'latin1')
  putField(call, ref, text, text.length, 'hincrbyfloat')
  if (call.effects.isOn)
    call.effects.run(call.database, 'HSETEX', args, 1, 'KEEPTTL', 'FIELDS', '1', args.copy(2), text)
  reply.bulkBuffer(text)
}

/** Stores the number in the field at argument 2 and creates the hash if there is none. */
function putField(call: Call, ref: number, text: Buffer, length: number, event: string): void {
  const { args, space } = call
  if (ref === 0) ref = call.create(1, TYPE_HASH, 0)
  ref = hashPut(space, ref, args.bytes, args.starts[2]!, args.ends[2]!, text, 0, length, outcome)
  call.fieldsChanged(ref, 2, 2)
  call.notify(NOTIFY_HASH, event, 1)
}

const hashCounterCommands: readonly Command[] = [
  {
    name: 'hincrby',
    arity: 4,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: READS_AND_UPDATES_KEY,
    group: 'hash',
    effect: 'self',
    run: hincrby,
    summary: 'Adds an integer to the number in a field; a missing field counts as 0',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key field increment',
    argumentTypes: { increment: 'integer' },
  },
  {
    name: 'hincrbyfloat',
    arity: 4,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: READS_AND_UPDATES_KEY,
    group: 'hash',
    effect: 'declared',
    run: hincrbyfloat,
    summary: 'Adds a floating point number to the number in a field',
    since: '2.6.0',
    complexity: 'O(1)',
    syntax: 'key field increment',
    argumentTypes: { increment: 'double' },
  },
]

// HRANDFIELD: one random field, or a sample with or without replacement.

function hrandfield(call: Call): void {
  const { args, reply } = call
  const hasCount = args.count > 2
  const withValues = args.count > 3
  const count = readCountAndOption(call, 'WITHVALUES')
  if (count !== count) return
  const ref = call.findTyped(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF) return
  if (!hasCount) {
    if (ref === 0) reply.nil()
    else createSampler(call, ref, (bytes, start, end) => reply.bulk(bytes, start, end))()
  } else if (ref === 0 || count === 0) reply.array(0)
  else if (count > 0) replyDistinct(call, ref, count, withValues)
  else {
    const header = withValues && reply.protocol === 2 ? -count * 2 : -count
    replySamples(call, -count, header, createSampler(call, ref, fieldWriter(call, withValues)))
  }
}

function replyDistinct(call: Call, ref: number, count: number, withValues: boolean): void {
  const { space, reply } = call
  const length = countElements(space, ref)
  const sampleSize = Math.min(count, length)
  const visit = fieldWriter(call, withValues)
  reply.array(withValues && reply.protocol === 2 ? sampleSize * 2 : sampleSize)
  if (sampleSize === length) eachElement(space, ref, visit)
  else eachRandomElement(call, ref, sampleSize, visit)
}

/** Returns a visitor that writes a field alone, followed by its value, or as a RESP3 pair. */
function fieldWriter(call: Call, withValues: boolean): ElementVisitor {
  const reply = call.reply
  const arePaired = withValues && reply.protocol === 3
  return (bytes, fieldStart, fieldEnd, valueStart, valueEnd) => {
    if (arePaired) reply.array(2)
    reply.bulk(bytes, fieldStart, fieldEnd)
    if (withValues) reply.bulk(bytes, valueStart, valueEnd)
  }
}

/** Returns a function that visits one random field per call. */
function createSampler(call: Call, ref: number, visit: ElementVisitor): () => void {
  const { space, node } = call
  const random = (): number => node.ports.random32()
  if (space.entries.isLarge(ref)) {
    const table = tableOf(space, ref)
    return () => visitElement(space, ref, table.sample(random()), visit)
  }
  const bounds: number[] = []
  const bytes = space.entries.valueBuffer(ref)
  eachElement(space, ref, (_bytes, fieldStart, fieldEnd, valueStart, valueEnd) => {
    bounds.push(fieldStart, fieldEnd, valueStart, valueEnd)
  })
  return () => {
    const at = randomIndex(random, bounds.length / 4) * 4
    visit(bytes, bounds[at]!, bounds[at + 1]!, bounds[at + 2]!, bounds[at + 3]!)
  }
}

const hashRandomCommands: readonly Command[] = [
  {
    name: 'hrandfield',
    arity: -2,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'hash',
    run: hrandfield,
    replicaRead: 'touches',
    tips: ['nondeterministic_output'],
    summary: 'Returns random fields; a negative count allows duplicates',
    since: '6.2.0',
    complexity: 'O(N) where N is the number of fields returned',
    syntax: 'key [count [WITHVALUES]]',
  },
]

const FAST_READ = READONLY | FAST
const FAST_WRITE_DENYOOM = WRITE | DENYOOM | FAST

export const hashCommands: readonly Command[] = [
  {
    name: 'hset',
    arity: -4,
    flags: FAST_WRITE_DENYOOM,
    keySpecs: UPDATES_KEY,
    group: 'hash',
    effect: 'self',
    run: hset,
    summary: 'Sets fields of a hash and returns how many are new',
    since: '2.0.0',
    complexity: 'O(N) where N is the number of field-value pairs',
    syntax: 'key field value [field value ...]',
  },
  {
    name: 'hmset',
    arity: -4,
    flags: FAST_WRITE_DENYOOM,
    keySpecs: UPDATES_KEY,
    group: 'hash',
    effect: 'self',
    run: hmset,
    summary: 'Sets fields of a hash and replies OK',
    since: '2.0.0',
    complexity: 'O(N) where N is the number of fields being set',
    syntax: 'key field value [field value ...]',
    deprecated: { since: '4.0.0', replacedBy: '`HSET` with multiple field-value pairs' },
  },
  {
    name: 'hsetnx',
    arity: 4,
    flags: FAST_WRITE_DENYOOM,
    keySpecs: INSERTS_INTO_KEY,
    group: 'hash',
    effect: 'self',
    run: hsetnx,
    summary: 'Sets a field if it does not exist',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key field value',
  },
  {
    name: 'hdel',
    arity: -3,
    flags: WRITE | FAST,
    keySpecs: DELETES_FROM_KEY,
    group: 'hash',
    effect: 'self',
    run: hdel,
    summary: 'Removes fields, and deletes the hash if it becomes empty',
    since: '2.0.0',
    complexity: 'O(N) where N is the number of fields to be removed',
    syntax: 'key field [field ...]',
  },
  {
    name: 'hget',
    arity: 3,
    flags: FAST_READ,
    keySpecs: READS_KEY,
    group: 'hash',
    run: hget,
    replyCache: 'fields',
    replicaRead: 'touches',
    summary: 'Returns the value of a field',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key field',
  },
  {
    name: 'hmget',
    arity: -3,
    flags: FAST_READ,
    keySpecs: READS_KEY,
    group: 'hash',
    run: hmget,
    replyCache: 'fields',
    replicaRead: 'touches',
    summary: 'Returns the values of fields in the requested order',
    since: '2.0.0',
    complexity: 'O(N) where N is the number of fields being requested',
    syntax: 'key field [field ...]',
  },
  {
    name: 'hgetall',
    arity: 2,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'hash',
    run: hgetall,
    replyCache: 'key',
    replicaRead: 'touches',
    tips: ['nondeterministic_output_order'],
    summary: 'Returns all fields with their values',
    since: '2.0.0',
    complexity: 'O(N) where N is the size of the hash',
    syntax: 'key',
  },
  {
    name: 'hlen',
    arity: 2,
    flags: FAST_READ,
    keySpecs: INSPECTS_KEY,
    group: 'hash',
    run: hlen,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns the number of fields',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key',
  },
  {
    name: 'hstrlen',
    arity: 3,
    flags: FAST_READ,
    keySpecs: INSPECTS_KEY,
    group: 'hash',
    run: hstrlen,
    replyCache: 'fields',
    replicaRead: 'touches',
    summary: 'Returns the length of the value of a field',
    since: '3.2.0',
    complexity: 'O(1)',
    syntax: 'key field',
  },
  {
    name: 'hexists',
    arity: 3,
    flags: FAST_READ,
    keySpecs: INSPECTS_KEY,
    group: 'hash',
    run: hexists,
    replyCache: 'fields',
    replicaRead: 'touches',
    summary: 'Returns whether a field exists',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key field',
  },
  {
    name: 'hkeys',
    arity: 2,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'hash',
    run: hkeys,
    replyCache: 'key',
    tips: ['nondeterministic_output_order'],
    summary: 'Returns all fields',
    since: '2.0.0',
    complexity: 'O(N) where N is the size of the hash',
    syntax: 'key',
  },
  {
    name: 'hvals',
    arity: 2,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'hash',
    run: hvals,
    replyCache: 'key',
    tips: ['nondeterministic_output_order'],
    summary: 'Returns all values',
    since: '2.0.0',
    complexity: 'O(N) where N is the size of the hash',
    syntax: 'key',
  },
  {
    name: 'hscan',
    arity: -3,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'hash',
    run: hscan,
    tips: ['nondeterministic_output'],
    summary: 'Iterates over the fields of a hash incrementally',
    since: '2.8.0',
    complexity: 'O(1) for every call, O(N) for a complete iteration',
    syntax: 'key cursor [MATCH pattern] [COUNT count] [NOVALUES]',
  },
  ...hashCounterCommands,
  ...hashRandomCommands,
  ...fieldExpiryCommands,
]
