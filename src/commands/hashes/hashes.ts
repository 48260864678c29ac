/**
 * Hashes [Table]: the H commands. Counters and random fields have their own files and join the table here.
 * store/hashes/ defines how fields are stored in memory.
 */
import { countElements, eachElement } from '../../store/collections/elements.ts'
import { packedSize } from '../../store/collections/packed.ts'
import { TYPE_HASH } from '../../store/entry.ts'
import { hashGet, hashPut } from '../../store/hashes/hash.ts'
import { reusable } from '../../store/reusable.ts'
import { Span } from '../../store/span.ts'
import { type Call, NOTIFY_HASH, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, FIRST_KEY, READONLY, WRITE } from '../command.ts'
import { removeElements, scanElements } from '../elements.ts'
import { hashCounterCommands } from './hash-counters.ts'
import { hashRandomCommands } from './hash-random.ts'

const ROOM_BYTES_MAX = 512

const value = reusable(new Span())
const outcome = { isNew: false }

function hset(call: Call): void {
  const created = setFields(call)
  if (created !== -1) call.reply.integer(created)
}

function hmset(call: Call): void {
  if (setFields(call) !== -1) call.reply.ok()
}

/** Sets all pairs. Returns the number of new fields, or -1 if an error was replied. */
function setFields(call: Call): number {
  const args = call.args
  if ((args.count & 1) === 1) {
    call.reply.error(`ERR wrong number of arguments for '${call.row.name}' command`)
    return -1
  }
  let ref = call.findTypedForWrite(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF) return -1
  let spareBytes = ref === 0 ? roomFor(call) : 0
  if (ref === 0) ref = createHash(call, spareBytes)
  let created = 0
  for (let i = 2; i < args.count; i += 2) {
    spareBytes -= packedSize(args.length(i)) + packedSize(args.length(i + 1))
    ref = putPair(call, ref, i, spareBytes)
    if (outcome.isNew) created++
  }
  call.space.changed(ref)
  call.notify(NOTIFY_HASH, 'hset', 1)
  return created
}

function hsetnx(call: Call): void {
  const { args, space, reply } = call
  let ref = call.findTypedForWrite(1, TYPE_HASH)
  if (ref === WRONG_TYPE_REF) return
  if (ref !== 0 && hashGet(space, ref, args.bytes, args.starts[2]!, args.ends[2]!, value)) {
    reply.integer(0)
    return
  }
  if (ref === 0) ref = createHash(call, roomFor(call))
  space.changed(putPair(call, ref, 2, 0))
  call.notify(NOTIFY_HASH, 'hset', 1)
  reply.integer(1)
}

/** The room for the pairs of the request in a new hash, so that the entry need not move while they are added. */
function roomFor({ args }: Call): number {
  let bytes = 0
  for (let i = 2; i < args.count; i++) bytes += packedSize(args.length(i))
  return Math.min(bytes, ROOM_BYTES_MAX)
}

function createHash(call: Call, roomBytes: number): number {
  return call.space.resizeValue(call.create(1, TYPE_HASH, roomBytes), 0, roomBytes)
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

const FAST_READ = READONLY | FAST
const FAST_GROWTH = WRITE | DENYOOM | FAST

export const hashCommands: readonly Command[] = [
  {
    name: 'hset',
    arity: -4,
    flags: FAST_GROWTH,
    keys: FIRST_KEY,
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
    flags: FAST_GROWTH,
    keys: FIRST_KEY,
    group: 'hash',
    effect: 'self',
    run: hmset,
    summary: 'Sets fields of a hash and replies OK',
    since: '2.0.0',
    complexity: 'O(N) where N is the number of fields being set',
    syntax: 'key field value [field value ...]',
  },
  {
    name: 'hsetnx',
    arity: 4,
    flags: FAST_GROWTH,
    keys: FIRST_KEY,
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
    keys: FIRST_KEY,
    group: 'hash',
    effect: 'self',
    run: hdel,
    summary: 'Removes fields; a hash without fields is removed',
    since: '2.0.0',
    complexity: 'O(N) where N is the number of fields to be removed',
    syntax: 'key field [field ...]',
  },
  {
    name: 'hget',
    arity: 3,
    flags: FAST_READ,
    keys: FIRST_KEY,
    group: 'hash',
    run: hget,
    summary: 'Returns the value of a field',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key field',
  },
  {
    name: 'hmget',
    arity: -3,
    flags: FAST_READ,
    keys: FIRST_KEY,
    group: 'hash',
    run: hmget,
    summary: 'Returns the values of fields in the requested order',
    since: '2.0.0',
    complexity: 'O(N) where N is the number of fields being requested',
    syntax: 'key field [field ...]',
  },
  {
    name: 'hgetall',
    arity: 2,
    flags: READONLY,
    keys: FIRST_KEY,
    group: 'hash',
    run: hgetall,
    summary: 'Returns all fields with their values',
    since: '2.0.0',
    complexity: 'O(N) where N is the size of the hash',
    syntax: 'key',
  },
  {
    name: 'hlen',
    arity: 2,
    flags: FAST_READ,
    keys: FIRST_KEY,
    group: 'hash',
    run: hlen,
    summary: 'Returns the number of fields',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key',
  },
  {
    name: 'hstrlen',
    arity: 3,
    flags: FAST_READ,
    keys: FIRST_KEY,
    group: 'hash',
    run: hstrlen,
    summary: 'Returns the length of the value of a field',
    since: '3.2.0',
    complexity: 'O(1)',
    syntax: 'key field',
  },
  {
    name: 'hexists',
    arity: 3,
    flags: FAST_READ,
    keys: FIRST_KEY,
    group: 'hash',
    run: hexists,
    summary: 'Returns whether a field exists',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key field',
  },
  {
    name: 'hkeys',
    arity: 2,
    flags: READONLY,
    keys: FIRST_KEY,
    group: 'hash',
    run: hkeys,
    summary: 'Returns all fields',
    since: '2.0.0',
    complexity: 'O(N) where N is the size of the hash',
    syntax: 'key',
  },
  {
    name: 'hvals',
    arity: 2,
    flags: READONLY,
    keys: FIRST_KEY,
    group: 'hash',
    run: hvals,
    summary: 'Returns all values',
    since: '2.0.0',
    complexity: 'O(N) where N is the size of the hash',
    syntax: 'key',
  },
  {
    name: 'hscan',
    arity: -3,
    flags: READONLY,
    keys: FIRST_KEY,
    group: 'hash',
    run: hscan,
    summary: 'Iterates over the fields of a hash in portions',
    since: '2.8.0',
    complexity: 'O(1) for every call, O(N) for a complete iteration',
    syntax: 'key cursor [MATCH pattern] [COUNT count]',
  },
  ...hashCounterCommands,
  ...hashRandomCommands,
]
