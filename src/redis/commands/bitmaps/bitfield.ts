/**
 * BITFIELD and BITFIELD_RO: access a string as integers of arbitrary width and offset. All operations are parsed and
 * validated before the first one runs. The string is then grown once, and each operation appends its reply. Arithmetic
 * uses BigInt, so a simple comparison detects overflow.
 *
 * `effect: 'self'` means that the request is replicated verbatim.
 */
import type { Args } from '../../../../resp/index.ts'
import { TYPE_STRING } from '../../../store/entry.ts'
import { readField, writeField } from '../../../store/strings/bits.ts'
import { growString } from '../../../store/strings/string.ts'
import { NOT_AN_INTEGER, readInteger, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_STRING, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, FAST, READONLY, WRITE } from '../command.ts'
import { type KeyAccess, keyAt, READS_KEY } from '../key-specs.ts'
import { readBitOffset } from './bits.ts'

const BAD_TYPE =
  'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.'
const LETTER_I = 105
const LETTER_U = 117
const SIGNED_BITS_MAX = 64
const UNSIGNED_BITS_MAX = 63

type Opcode = 'get' | 'set' | 'incrby'
type Overflow = 'wrap' | 'sat' | 'fail'

interface Operation {
  readonly opcode: Opcode
  readonly isSigned: boolean
  readonly bits: number
  readonly offset: number
  /** The new value of SET, or the increment of INCRBY. */
  readonly amount: bigint
  readonly overflow: Overflow
}

function bitfield(call: Call): void {
  const operations = readOperations(call)
  if (operations === undefined) return
  const lastBit = lastBitWritten(operations)
  if (lastBit >= 0) write(call, operations, lastBit)
  else read(call, operations)
}

function bitfieldReadonly(call: Call): void {
  const operations = readOperations(call)
  if (operations === undefined) return
  if (lastBitWritten(operations) >= 0) call.reply.error('ERR BITFIELD_RO only supports the GET subcommand')
  else read(call, operations)
}

function lastBitWritten(operations: readonly Operation[]): number {
  let last = -1
  for (const operation of operations) {
    if (operation.opcode !== 'get') last = Math.max(last, operation.offset + operation.bits - 1)
  }
  return last
}

/** Writes an error reply and returns undefined if any operation is invalid. */
function readOperations(call: Call): Operation[] | undefined {
  const args = call.args
  const operations: Operation[] = []
  let overflow: Overflow = 'wrap'
  let i = 2
  while (i < args.count) {
    const remaining = args.count - i - 1
    if (remaining >= 1 && args.is(i, 'OVERFLOW')) {
      const wanted = readOverflow(call, i + 1)
      if (wanted === undefined) {
        call.reply.error('ERR Invalid OVERFLOW type specified')
        return undefined
      }
      overflow = wanted
      i += 2
      continue
    }
    const opcode = readOpcode(call, i, remaining)
    if (opcode === undefined) {
      call.reply.error(SYNTAX_ERROR)
      return undefined
    }
    const operation = readOperation(call, i, opcode, overflow)
    if (operation === undefined) return undefined
    operations.push(operation)
    i += opcode === 'get' ? 3 : 4
  }
  return operations
}

function readOpcode(call: Call, i: number, remaining: number): Opcode | undefined {
  const args = call.args
  if (remaining >= 2 && args.is(i, 'GET')) return 'get'
  if (remaining >= 3 && args.is(i, 'SET')) return 'set'
  return remaining >= 3 && args.is(i, 'INCRBY') ? 'incrby' : undefined
}

function readOverflow(call: Call, i: number): Overflow | undefined {
  const args = call.args
  if (args.is(i, 'WRAP')) return 'wrap'
  if (args.is(i, 'SAT')) return 'sat'
  return args.is(i, 'FAIL') ? 'fail' : undefined
}

function readOperation(call: Call, i: number, opcode: Opcode, overflow: Overflow): Operation | undefined {
  const args = call.args
  const start = args.starts[i + 1]!
  const letter = start < args.ends[i + 1]! ? args.bytes[start] : 0
  const isSigned = letter === LETTER_I
  const bits = isSigned || letter === LETTER_U ? readInteger(args.bytes, start + 1, args.ends[i + 1]!) : 0
  if (!(bits >= 1 && bits <= (isSigned ? SIGNED_BITS_MAX : UNSIGNED_BITS_MAX))) {
    call.reply.error(BAD_TYPE)
    return undefined
  }
  const offset = readBitOffset(call, i + 2, bits)
  if (Number.isNaN(offset)) return undefined
  const amount = opcode === 'get' ? 0n : call.bigInteger(i + 3)
  if (amount === undefined) {
    call.reply.error(NOT_AN_INTEGER)
    return undefined
  }
  return { opcode, isSigned, bits, offset, amount, overflow }
}

function read(call: Call, operations: readonly Operation[]): void {
  const ref = call.findTyped(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  call.reply.array(operations.length)
  for (const operation of operations) {
    if (ref === 0) call.reply.integer(0)
    else call.reply.integerBig(currentValue(call, ref, operation))
  }
}

function write(call: Call, operations: readonly Operation[], lastBit: number): void {
  const space = call.space
  let ref = call.findTypedForWrite(1, TYPE_STRING)
  if (ref === WRONG_TYPE_REF) return
  const oldLength = ref === 0 ? 0 : space.entries.valueLength(ref)
  const length = Math.max(oldLength, Math.floor(lastBit / 8) + 1)
  const hasGrown = length > oldLength
  if (ref === 0) ref = call.create(1, TYPE_STRING, 0)
  ref = growString(space, ref, length)
  call.reply.array(operations.length)
  let isWritten = false
  for (const operation of operations) {
    if (operation.opcode === 'get') call.reply.integerBig(currentValue(call, ref, operation))
    else if (apply(call, ref, operation, hasGrown)) isWritten = true
  }
  if (hasGrown || isWritten) space.changed(ref)
  if (isWritten) call.notify(NOTIFY_STRING, 'setbit', 1)
}

/** Runs SET or INCRBY and replies. Returns whether it counts as a change. */
function apply(call: Call, ref: number, operation: Operation, hasGrown: boolean): boolean {
  const { opcode, isSigned, bits, amount, overflow } = operation
  const entries = call.space.entries
  const old = currentValue(call, ref, operation)
  // An unsigned SET reads a negative number as the unsigned number with the same 64 bits.
  const given = isSigned ? amount : BigInt.asUintN(64, amount)
  const wanted = opcode === 'set' ? given : old + amount
  const wrapped = isSigned ? BigInt.asIntN(bits, wanted) : BigInt.asUintN(bits, wanted)
  let value = wrapped
  if (wrapped !== wanted) {
    if (overflow === 'fail') {
      call.reply.nil()
      return false
    }
    const isUpper = wanted > 0n || (opcode === 'set' && wrapsToUpperLimit(isSigned, bits, wanted))
    if (overflow === 'sat') value = limitOf(isSigned, bits, isUpper)
  }
  call.reply.integerBig(opcode === 'set' ? old : value)
  writeField(entries.valueBuffer(ref), entries.valueStart(ref), operation.offset, bits, value)
  return hasGrown || old !== value
}

/** Redis computes `limit - value` in 64 bits. Below -2^63 + limit this wraps, and Redis saturates to the upper limit. */
function wrapsToUpperLimit(isSigned: boolean, bits: number, wanted: bigint): boolean {
  return isSigned && BigInt.asIntN(64, limitOf(true, bits, true) - wanted) < 0n
}

function limitOf(isSigned: boolean, bits: number, isUpper: boolean): bigint {
  if (!isSigned) return isUpper ? (1n << BigInt(bits)) - 1n : 0n
  const half = 1n << BigInt(bits - 1)
  return isUpper ? half - 1n : -half
}

function currentValue(call: Call, ref: number, operation: Operation): bigint {
  const entries = call.space.entries
  const start = entries.valueStart(ref)
  const end = start + entries.valueLength(ref)
  const value = readField(entries.valueBuffer(ref), start, end, operation.offset, operation.bits)
  return operation.isSigned ? BigInt.asIntN(operation.bits, value) : value
}

/** True if the request has no SET or INCRBY. Unknown subcommands are rejected, so they change nothing either. */
function onlyGets(args: Args): boolean {
  for (let i = 2; i < args.count; i += args.is(i, 'OVERFLOW') ? 2 : 3) {
    if (args.is(i, 'SET') || args.is(i, 'INCRBY')) return false
  }
  return true
}

function accessOfBitfield(args: Args): KeyAccess {
  for (let at = 2; at < args.count; at++)
    if (args.is(at, 'SET') || args.is(at, 'INCRBY')) return 'RW access update'
  return 'RO access'
}

export const bitfieldCommands: readonly Command[] = [
  {
    name: 'bitfield',
    arity: -2,
    flags: WRITE | DENYOOM,
    keySpecs: [
      keyAt(1, 'RW access update', {
        accessOf: accessOfBitfield,
        notes: 'This command allows both access and modification of the key',
      }),
    ],
    group: 'bitmap',
    effect: 'self',
    onlyReads: onlyGets,
    run: bitfield,
    summary: 'Reads and changes integers of any width inside a string',
    since: '3.2.0',
    complexity: 'O(1) for each subcommand specified',
    syntax:
      'key [GET encoding offset|[OVERFLOW WRAP|SAT|FAIL] SET encoding offset value|INCRBY encoding offset increment ' +
      '[GET encoding offset|[OVERFLOW WRAP|SAT|FAIL] SET encoding offset value|INCRBY encoding offset increment ...]]',
    argumentTypes: { increment: 'integer', value: 'integer' },
  },
  {
    name: 'bitfield_ro',
    arity: -2,
    flags: READONLY | FAST,
    keySpecs: READS_KEY,
    group: 'bitmap',
    run: bitfieldReadonly,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Reads integers of any width inside a string',
    since: '6.0.0',
    complexity: 'O(1) for each subcommand specified',
    syntax: 'key [GET encoding offset [GET encoding offset ...]]',
  },
]
