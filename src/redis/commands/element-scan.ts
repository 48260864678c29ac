/**
 * Logic shared by HSCAN, SSCAN, ZSCAN and, in part, SCAN. Parses the cursor, MATCH and COUNT in Redis' validation
 * order, and writes a reply whose array length is only known at the end.
 *
 * A cursor is the hash to resume from; it is 0 at the start and end of a scan. Small collections are returned in full.
 * The pattern is read in place from the request buffer.
 */

import { matchesAll, matchesGlob } from '../../config/glob.ts'
import { TYPE_HASH } from '../../store/entry.ts'
import { NOT_AN_INTEGER, readInteger, SYNTAX_ERROR } from './arguments.ts'
import { type Call, refuse, WRONG_TYPE_REF } from './call.ts'

const COUNT_DEFAULT = 10
const NOVALUES_WITHOUT_HASH = 'ERR NOVALUES option can only be used in HSCAN'
const UINT64_LIMIT = 2n ** 64n

export class ElementScan {
  /** The cursor sent by the client, rounded to the nearest double beyond 2^53. */
  cursor = 0
  count = COUNT_DEFAULT
  /** Index of the pattern argument, or 0 if every element matches. */
  patternArgument = 0
  /** Index of the TYPE value, or 0 if absent (SCAN only). */
  typeArgument = 0
  /** Set by HSCAN's NOVALUES or SCAN's WITHTYPE (an Upstash extension). */
  hasFlag = false
  #mark = 0
  #writtenCount = 0

  /** The hash at which the scan of a large collection continues. */
  get fromHash(): number {
    return this.cursor % 2 ** 32
  }

  /** Parses the arguments of HSCAN, SSCAN or ZSCAN. Returns the entry to scan, or 0 if a reply was already written. */
  open(call: Call, type: number): number {
    if (!this.readCursor(call, 2)) return 0
    const ref = call.findTyped(1, type)
    if (ref === WRONG_TYPE_REF) return 0
    if (ref !== 0)
      return this.readOptions(call, 3, false, type === TYPE_HASH ? 'NOVALUES' : undefined) ? ref : 0
    call.reply.array(2)
    call.reply.bulkText('0')
    call.reply.array(0)
    return 0
  }

  /** Parses the cursor at argument i. Writes an error reply and returns false if invalid. */
  readCursor(call: Call, i: number): boolean {
    this.cursor = readCursor(call.args.bytes, call.args.starts[i]!, call.args.ends[i]!)
    if (this.cursor === this.cursor) return true
    call.reply.error('ERR invalid cursor')
    return false
  }

  /** Parses the options starting at argument i. Writes an error reply and returns false if invalid. */
  readOptions(call: Call, i: number, takesType: boolean, flag?: string): boolean {
    const args = call.args
    this.count = COUNT_DEFAULT
    this.patternArgument = 0
    this.typeArgument = 0
    this.hasFlag = false
    for (; i < args.count; i += 2) {
      const hasMore = i + 1 < args.count
      if (flag !== undefined && args.is(i, flag)) {
        this.hasFlag = true
        i--
      } else if (hasMore && args.is(i, 'COUNT')) {
        this.count = call.integer(i + 1)
        if (this.count !== this.count) return refuse(call, NOT_AN_INTEGER)
        if (this.count < 1) return refuse(call, SYNTAX_ERROR)
      } else if (hasMore && args.is(i, 'MATCH')) {
        this.patternArgument = matchesAll(args.bytes, args.starts[i + 1]!, args.ends[i + 1]!) ? 0 : i + 1
      } else if (hasMore && takesType && args.is(i, 'TYPE')) this.typeArgument = i + 1
      else return refuse(call, args.is(i, 'NOVALUES') ? NOVALUES_WITHOUT_HASH : SYNTAX_ERROR)
    }
    return true
  }

  /** True if the name matches MATCH. */
  matchesPattern(call: Call, bytes: Uint8Array, start: number, end: number): boolean {
    const i = this.patternArgument
    if (i === 0) return true
    const args = call.args
    return matchesGlob(args.bytes, args.starts[i]!, args.ends[i]!, bytes, start, end, false)
  }

  /** Starts the reply. The caller then writes elements, counts them with `addCount`, and calls `end`. */
  begin(call: Call, nextCursor: number): void {
    call.reply.array(2)
    call.reply.bulkText(String(nextCursor))
    this.#mark = call.reply.mark()
    this.#writtenCount = 0
  }

  addCount(count: number): void {
    this.#writtenCount += count
  }

  end(call: Call): void {
    call.reply.insertArray(this.#mark, this.#writtenCount)
  }
}

/**
 * Returns NaN if the cursor is invalid. Redis refuses a negative 64-bit integer and leaves all other forms to strtoull,
 * which accepts leading spaces, signs and zeros.
 */
export function readCursor(bytes: Uint8Array, start: number, end: number): number {
  const plain = readInteger(bytes, start, end)
  if (plain >= 0 && plain <= Number.MAX_SAFE_INTEGER) return plain
  if (plain < 0) return Number.NaN
  const text = Buffer.from(bytes.subarray(start, end)).toString('latin1')
  const parts = /^[ \t-\r]*([+-]?)(\d+)(?:\0.*)?$/s.exec(text)
  // BigInt takes seconds for millions of digits.
  if (parts === null || Number(parts[2]) > 2 ** 64) return Number.NaN
  const value = BigInt(parts[2]!)
  if (value >= UINT64_LIMIT) return Number.NaN
  return Number(parts[1] === '-' ? BigInt.asUintN(64, -value) : value)
}
