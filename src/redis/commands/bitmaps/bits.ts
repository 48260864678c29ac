/**
 * Bitmap commands: SETBIT, GETBIT, BITCOUNT, BITPOS and BITOP. This file validates offsets and ranges; the bit
 * manipulation is in store/strings/bits.ts. BITOP computes its result in a separate buffer because the destination may
 * also be a source.
 *
 * `effect` selects what is replicated: the request ('self') or the changes that the handler records ('declared'). For
 * keys on different nodes, 'to-first' stores the result in the first key.
 */
import { ByteWriter } from '../../../store/byte-writer.ts'
import { FLAG_RAW, TYPE_STRING } from '../../../store/entry.ts'
import { countBits, findBit } from '../../../store/strings/bits.ts'
import { combineInto, invert, markRepeated } from '../../../store/strings/bitwise.ts'
import { growString, writeString } from '../../../store/strings/string.ts'
import { NOT_AN_INTEGER, readInteger, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_STRING, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, READONLY, WRITE } from '../command.ts'
import { keyAt, keysFrom, READS_AND_UPDATES_KEY, READS_KEY } from '../key-specs.ts'
import { stringBytesMax } from '../strings/string-limit.ts'

const BAD_BIT = 'ERR bit is not an integer or out of range'
const BAD_OFFSET = 'ERR bit offset is not an integer or out of range'
const HASH_SIGN = 35
const NO_BYTES = Buffer.alloc(0)

/** Holds the result of BITOP. New memory would cost more than the operation. */
const scratch = new ByteWriter()

/**
 * Parses the bit offset at argument i. Writes an error reply and returns NaN if invalid. If `width` is nonzero, `#n` is
 * accepted and means n * width.
 */
export function readBitOffset(call: Call, i: number, width: number): number {
  const { bytes, starts, ends } = call.args
  const start = starts[i]!
  const end = ends[i]!
  const isFieldIndex = width > 0 && start < end && bytes[start] === HASH_SIGN
  const offset = isFieldIndex ? readInteger(bytes, start + 1, end) * width : readInteger(bytes, start, end)
  if (offset >= 0 && offset < stringBytesMax(call) * 8) return offset
  call.reply.error(BAD_OFFSET)
  return Number.NaN
}

function setbit(call: Call): void {
  const offset = readBitOffset(call, 2, 0)
  if (Number.isNaN(offset)) return
  const bit = call.integer(3)
  if (bit !== 0 && bit !== 1) {
    call.reply.error(BAD_BIT)
    return
  }
  const space = call.space
  const entries = space.entries
  let ref = call.findTypedForWrite(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  const byte = Math.floor(offset / 8)
  const mask = 0x80 >>> (offset % 8)
  const oldLength = ref === 0 ? -1 : entries.valueLength(ref)
  if (ref === 0) ref = call.create(1, TYPE_STRING, 0)
  ref = growString(space, ref, Math.max(oldLength, byte + 1))
  const at = entries.valueStart(ref) + byte
  const bytes = entries.valueBuffer(ref)
  const isSet = (bytes[at]! & mask) !== 0
  if (oldLength <= byte || isSet !== (bit === 1)) {
    bytes[at] = bit === 1 ? bytes[at]! | mask : bytes[at]! & ~mask
    space.changed(ref)
    call.notify(NOTIFY_STRING, 'setbit', 1)
  }
  call.reply.integer(isSet ? 1 : 0)
}

function getbit(call: Call): void {
  const offset = readBitOffset(call, 2, 0)
  if (Number.isNaN(offset)) return
  const ref = call.findTyped(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  const entries = call.space.entries
  const byte = Math.floor(offset / 8)
  const isInside = ref !== 0 && byte < entries.valueLength(ref)
  const value = isInside ? entries.valueBuffer(ref)[entries.valueStart(ref) + byte]! : 0
  call.reply.integer((value >>> (7 - (offset % 8))) & 1)
}

/** 1 for BIT, 0 for BYTE, -1 for anything else. */
function readUnit(call: Call, i: number): number {
  return call.args.is(i, 'BIT') ? 1 : call.args.is(i, 'BYTE') ? 0 : -1
}

/** Resolves a negative index relative to the end, clamping at 0. */
function normalizeIndex(index: number, total: number): number {
  return index < 0 ? Math.max(0, total + index) : index
}

function bitcount(call: Call): void {
  const count = call.args.count
  if (count === 3 || count > 5) {
    call.reply.error(SYNTAX_ERROR)
    return
  }
  let first = count === 2 ? 0 : call.integer(2)
  let last = count === 2 ? -1 : call.integer(3)
  if (Number.isNaN(first) || Number.isNaN(last)) {
    call.reply.error(NOT_AN_INTEGER)
    return
  }
  const isBackwards = first < 0 && last < 0 && first > last
  const unit = count === 5 ? readUnit(call, 4) : 0
  if (unit === -1) {
    call.reply.error(SYNTAX_ERROR)
    return
  }
  const ref = call.findTyped(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) return call.reply.integer(0)
  const entries = call.space.entries
  const bitsPerUnit = unit === 1 ? 1 : 8
  const total = (entries.valueLength(ref) * 8) / bitsPerUnit
  first = normalizeIndex(first, total)
  last = Math.min(normalizeIndex(last, total), total - 1)
  if (isBackwards || first > last) call.reply.integer(0)
  else {
    const firstBit = first * bitsPerUnit
    const lastBit = last * bitsPerUnit + bitsPerUnit - 1
    call.reply.integer(countBits(entries.valueBuffer(ref), entries.valueStart(ref), firstBit, lastBit))
  }
}

function bitpos(call: Call): void {
  const bit = call.integer(2)
  if (bit !== 0 && bit !== 1) {
    call.reply.error(Number.isNaN(bit) ? NOT_AN_INTEGER : 'ERR The bit argument must be 1 or 0.')
    return
  }
  const count = call.args.count
  const first = count > 3 ? call.integer(3) : 0
  const unit = count === 6 ? readUnit(call, 5) : 0
  const last = count > 4 ? call.integer(4) : -1
  // Validate in the same order as Redis, so a request with several invalid arguments gets the same error.
  if (count > 6 || (!Number.isNaN(first) && unit === -1)) return call.reply.error(SYNTAX_ERROR)
  if (Number.isNaN(first) || Number.isNaN(last)) return call.reply.error(NOT_AN_INTEGER)
  const ref = call.findTyped(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) call.reply.integer(bit === 1 ? -1 : 0)
  else call.reply.integer(searchRange(call, ref, bit, first, last, unit === 1 ? 1 : 8, count > 4))
}

/** Without an explicit end, the string is treated as zero-padded on the right. */
function searchRange(
  call: Call,
  ref: number,
  bit: number,
  first: number,
  last: number,
  bitsPerUnit: number,
  hasEnd: boolean,
): number {
  const entries = call.space.entries
  const bitCount = entries.valueLength(ref) * 8
  const total = bitCount / bitsPerUnit
  const from = normalizeIndex(first, total)
  const to = Math.min(normalizeIndex(last, total), total - 1)
  if (from > to) return -1
  const firstBit = from * bitsPerUnit
  const lastBit = to * bitsPerUnit + bitsPerUnit - 1
  const position = findBit(entries.valueBuffer(ref), entries.valueStart(ref), firstBit, lastBit, bit)
  return position === -1 && bit === 0 && !hasEnd ? bitCount : position
}

/** DIFF: in the first source and in no other. DIFF1: in another, but not in the first. ANDOR: in both. ONE: in exactly one. */
const OPERATIONS = ['AND', 'OR', 'XOR', 'NOT', 'DIFF', 'DIFF1', 'ANDOR', 'ONE'] as const
type Operation = (typeof OPERATIONS)[number]

function comparesWithFirst(operation: Operation): boolean {
  return operation === 'DIFF' || operation === 'DIFF1' || operation === 'ANDOR'
}

function bitop(call: Call): void {
  const { args, reply } = call
  const { count } = args
  const operation = OPERATIONS.find((token) => args.is(1, token))
  if (operation === undefined) return reply.error(SYNTAX_ERROR)
  if (operation === 'NOT' && count !== 4)
    return reply.error('ERR BITOP NOT must be called with a single source key.')
  if (comparesWithFirst(operation) && count < 5)
    return reply.error(`ERR BITOP ${operation} must be called with at least two source keys.`)
  let length = 0
  for (let i = 3; i < count; i++) {
    const ref = call.findTyped(i, TYPE_STRING)
    if (ref === WRONG_TYPE_REF) return
    if (ref !== 0) length = Math.max(length, call.space.entries.valueLength(ref))
  }
  call.budget.reserve(operation === 'ONE' ? 2 * length : length)
  storeResult(call, combine(call, operation, length))
  scratch.release()
  call.reply.integer(length)
}

/** Shorter strings and missing keys are treated as zero-padded. */
function combine(call: Call, operation: Operation, length: number): Buffer {
  scratch.reserve(length)
  const result = scratch.bytes.subarray(0, length)
  const first = bytesOf(call, call.peek(3))
  /** Bits set in more than one source. */
  const repeated = operation === 'ONE' ? Buffer.alloc(length) : NO_BYTES
  const copiedLength = comparesWithFirst(operation) ? 0 : first.copy(result)
  if (copiedLength < length) result.fill(0, copiedLength)
  for (const ref of otherSources(call, operation)) {
    const source = bytesOf(call, ref)
    if (operation === 'ONE') markRepeated(repeated, result, source)
    combineInto(result, source, operation === 'AND' || operation === 'XOR' ? operation : 'OR')
  }
  if (operation === 'NOT' || operation === 'DIFF') invert(result)
  if (operation === 'ONE') combineInto(result, repeated, 'AND NOT')
  else if (comparesWithFirst(operation)) combineInto(result, first, operation === 'DIFF1' ? 'AND NOT' : 'AND')
  return result
}

/**
 * Returns the sources after the first, dropping duplicates that cannot affect the result, so the work is bounded by the
 * data size.
 */
function otherSources(call: Call, operation: Operation): number[] {
  const counts = new Map<number, number>()
  for (let i = 4; i < call.args.count; i++) {
    const ref = call.peek(i)
    const count = (counts.get(ref) ?? 0) + 1
    counts.set(ref, operation === 'XOR' ? count % 2 : Math.min(count, operation === 'ONE' ? 2 : 1))
  }
  const refs: number[] = []
  for (const [ref, count] of counts) for (let i = 0; i < count; i++) refs.push(ref)
  return refs
}

function bytesOf(call: Call, ref: number): Buffer {
  const { entries } = call.space
  if (ref === 0) return NO_BYTES
  const start = entries.valueStart(ref)
  return entries.valueBuffer(ref).subarray(start, start + entries.valueLength(ref))
}

/** An empty result removes the target key. */
function storeResult(call: Call, result: Buffer): void {
  const space = call.space
  let ref = call.findForWrite(2)
  if (result.length === 0) {
    if (ref !== 0) call.removeEntry(ref, 2)
    return
  }
  if (ref === 0) ref = call.create(2, TYPE_STRING, result.length)
  else ref = space.makeString(ref, result.length, false)
  writeString(space, ref, 0, result, 0, result.length)
  space.entries.setFlags(ref, FLAG_RAW)
  space.changed(ref)
  call.notify(NOTIFY_STRING, 'set', 2)
  call.effects.put(ref)
}

export const bitCommands: readonly Command[] = [
  {
    name: 'setbit',
    arity: 4,
    flags: WRITE | DENYOOM,
    keySpecs: READS_AND_UPDATES_KEY,
    group: 'bitmap',
    effect: 'self',
    run: setbit,
    summary: 'Sets or clears one bit of a string and returns its previous value',
    since: '2.2.0',
    complexity: 'O(1)',
    syntax: 'key offset value',
    argumentTypes: { value: 'integer' },
  },
  {
    name: 'getbit',
    arity: 3,
    flags: READONLY | FAST,
    keySpecs: READS_KEY,
    group: 'bitmap',
    run: getbit,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns one bit of a string',
    since: '2.2.0',
    complexity: 'O(1)',
    syntax: 'key offset',
  },
  {
    name: 'bitcount',
    arity: -2,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'bitmap',
    run: bitcount,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Counts the bits that are set in a string or a range of it',
    since: '2.6.0',
    complexity: 'O(N)',
    syntax: 'key [start end [BYTE|BIT]]',
  },
  {
    name: 'bitpos',
    arity: -3,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'bitmap',
    run: bitpos,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Finds the first bit that is set, or clear, in a string or a range of it',
    since: '2.8.7',
    complexity: 'O(N)',
    syntax: 'key bit [start [end [BYTE|BIT]]]',
  },
  {
    name: 'bitop',
    arity: -4,
    flags: WRITE | DENYOOM,
    keySpecs: [keyAt(2, 'OW update'), keysFrom(3, 'RO access')],
    group: 'bitmap',
    effect: 'declared',
    run: bitop,
    summary: 'Combines strings bit by bit and stores the result',
    since: '2.6.0',
    complexity: 'O(N)',
    syntax: 'AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE destkey key [key ...]',
  },
]
