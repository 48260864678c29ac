/**
 * Converts a script's result to a RESP reply, following Redis' rules. Metatables are ignored. Tables may be cyclic, so
 * the reply's depth and length are limited and the traversal is iterative.
 */
import type { ReplyWriter } from '../../../../resp/index.ts'
import { Abort } from '../runtime/errors.ts'
import { step } from '../runtime/limits.ts'
import { truncate64 } from '../runtime/numbers.ts'
import { escaped, truncateAtNul } from '../runtime/strings.ts'
import { Table, TableCursor, type Value } from '../runtime/values.ts'

/** The depth at which Redis' Lua stack is full. */
const DEPTH_MAX = 7995
const TOO_LONG =
  'ERR the reply of the script would be longer than proto-max-reply-len or lua-memory-limit allows'
const LINE_BREAKS = Array.from({ length: 256 }, (_, code) => (code === 10 || code === 13 ? ' ' : undefined))

/** The elements of an aggregate that are still to be written. */
interface Level {
  readonly values: readonly Value[]
  readonly count: number
  readonly depth: number
  readonly outer: Level | undefined
  at: number
}

/** `hasBooleans`: the script has chosen RESP3. */
export function writeLuaValue(
  result: Value,
  reply: ReplyWriter,
  hasBooleans: boolean,
  bytesMax: number,
): void {
  const end = reply.length + bytesMax
  let level: Level | undefined
  for (let value = result; ; value = level.values[level.at++]) {
    if (level !== undefined && level.depth >= DEPTH_MAX) reply.error('ERR reached lua stack limit')
    else if (typeof value === 'number') writeInteger(value, reply)
    else if (typeof value === 'string') reply.bulkText(value)
    else if (value instanceof Table) level = openTable(value, reply, level)
    else if (typeof value === 'boolean' && hasBooleans) reply.boolean(value)
    else if (value === true) reply.integer(1)
    else reply.nil()
    if (reply.length > end) throw new Abort(TOO_LONG)
    while (level !== undefined && level.at === level.count) level = level.outer
    if (level === undefined) return
    step(1)
  }
}

function writeInteger(x: number, reply: ReplyWriter): void {
  const integer = truncate64(x)
  if (Number.isSafeInteger(integer)) reply.integer(integer)
  else reply.integerBig(BigInt(integer))
}

/** Writes the table, or its header. Returns the level whose elements come next. */
function openTable(table: Table, reply: ReplyWriter, outer: Level | undefined): Level | undefined {
  if (table.hash !== null && writeSpecial(table, reply)) return outer
  const members = table.hash === null ? undefined : openMapOrSet(table, reply)
  const values = members ?? table.array
  const hole = values.indexOf(undefined)
  const count = hole === -1 ? values.length : hole
  if (members === undefined) reply.array(count)
  step(count)
  return { values, count, depth: (outer?.depth ?? 0) + 1, outer, at: 0 }
}

function openMapOrSet(table: Table, reply: ReplyWriter): Value[] | undefined {
  const map = table.get('map')
  const members = map instanceof Table ? map : table.get('set')
  if (!(members instanceof Table)) return undefined
  const values: Value[] = []
  for (const cursor = new TableCursor(members); cursor.advance(); step(1)) {
    values.push(cursor.key)
    if (members === map) values.push(cursor.value)
  }
  if (members === map) reply.map(values.length / 2)
  else reply.set(values.length)
  return values
}

/** Truncates at the first NUL and strips trailing line breaks. */
export function errorLine(text: string): string {
  const line = truncateAtNul(text)
  let end = line.length
  while (line[end - 1] === '\r' || line[end - 1] === '\n') end--
  return line.slice(0, end)
}

/** Writes tables such as `{err=...}` and `{ok=...}`. Returns false if the table is an aggregate. */
function writeSpecial(table: Table, reply: ReplyWriter): boolean {
  const [error, status, double, big] = [
    table.get('err'),
    table.get('ok'),
    table.get('double'),
    table.get('big_number'),
  ]
  if (typeof error === 'string') reply.error(errorLine(error))
  else if (typeof status === 'string') reply.status(truncateAtNul(status))
  else if (typeof double === 'number') reply.double(double)
  else if (typeof big === 'string') reply.bigNumber(escaped(big, LINE_BREAKS))
  else {
    const verbatim = table.get('verbatim_string')
    const [format, text] = verbatim instanceof Table ? [verbatim.get('format'), verbatim.get('string')] : []
    if (typeof format !== 'string' || typeof text !== 'string') return false
    reply.verbatim(truncateAtNul(format.slice(0, 3)).padEnd(3), text, 'latin1')
  }
  return true
}
