/**
 * Converts a command's RESP reply to a Lua value, following Redis' rules. The reply comes from this node, so it is not
 * validated.
 */
import { step } from '../runtime/limits.ts'
import { parseNumber } from '../runtime/numbers.ts'
import { textOfBytes } from '../runtime/strings.ts'
import { Table, tableWith, type Value } from '../runtime/values.ts'

const CR = 13
const MINUS = 45
const ZERO = 48
const BULK = 36
const ARRAY = 42
const INTEGER = 58
/** Replies up to this length are decoded once and sliced into elements, since slices are cheaper than new strings. */
const SLICED_BYTES_MAX = 4096

let at = 0
let decoded = ''
let decodedStart = 0

export function replyToLua(bytes: Buffer, start: number, end: number): Value {
  at = start
  decodedStart = start
  decoded = ''
  return read(bytes, end)
}

/** Builds a Lua error table. As in Redis, command errors are flagged so that the error stats do not count them twice. */
export function errorTable(text: string, isCounted: boolean): Table {
  const table = tableWith('err', text)
  if (isCounted) table.set('ignore_error_stats_update', true)
  return table
}

function read(bytes: Buffer, end: number): Value {
  const type = bytes[at++]!
  if (type === INTEGER) return readInteger(bytes)
  if (type !== BULK && type !== ARRAY) return readOther(String.fromCharCode(type), bytes, end)
  const count = readInteger(bytes)
  if (count < 0) return false
  if (type === BULK) return readText(bytes, count, end)
  const table = new Table()
  for (let i = 0; i < count; i++) {
    table.append(read(bytes, end))
    step(1)
  }
  return table
}

function readInteger(bytes: Buffer): number {
  const start = at
  const isNegative = bytes[start] === MINUS
  let value = 0
  let next = isNegative ? start + 1 : start
  for (; bytes[next] !== CR; next++) value = value * 10 + (bytes[next]! - ZERO)
  at = next + 2
  if (next - start > 15) return Number(textOfBytes(bytes, start, next))
  return isNegative ? -value : value
}

function readText(bytes: Buffer, length: number, end: number): string {
  const start = at
  at += length + 2
  if (decoded === '') {
    if (at === end || end - start > SLICED_BYTES_MAX) return textOfBytes(bytes, start, start + length)
    decoded = textOfBytes(bytes, start, end)
    decodedStart = start
  }
  return decoded.slice(start - decodedStart, start - decodedStart + length)
}

function readOther(type: string, bytes: Buffer, end: number): Value {
  let length = 0
  while (bytes[at + length] !== CR) length++
  const line = readText(bytes, length, end)
  if (type === '+') return tableWith('ok', line)
  if (type === '-') return errorTable(line, true)
  if (type === '_') return undefined
  if (type === '#') return line === 't'
  if (type === ',') return tableWith('double', parseNumber(line))
  if (type === '(') return tableWith('big_number', line)
  const table = new Table()
  if (type === '=') {
    const text = readText(bytes, Number(line), end)
    table.set('string', text.slice(4))
    table.set('format', text.slice(0, 3))
    return tableWith('verbatim_string', table)
  }
  for (let left = Number(line); left > 0; left--) {
    table.set(read(bytes, end), type === '%' ? read(bytes, end) : true)
    step(1)
  }
  return tableWith(type === '%' ? 'map' : 'set', table)
}
