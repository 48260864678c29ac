/**
 * Read options [Rule]: the arguments of XREAD and XREADGROUP before their keys. The command and the router use the same
 * parser, so they always agree on the keys and on whether the request may wait.
 */
import type { Args } from '../../../resp/index.ts'
import { NOT_AN_INTEGER, readInteger, SYNTAX_ERROR } from '../arguments.ts'
import type { Call } from '../call.ts'

const UNBALANCED = "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified."

export class ReadOptions {
  /** The id of the key at argument i is argument i + keyCount. */
  firstKey = 0
  keyCount = 0
  /** 0: no limit. */
  count = 0
  /** The argument after BLOCK; 0: there is none. */
  timeoutAt = 0
  /** The argument after GROUP, which the consumer follows; 0: there is none. */
  groupAt = 0
  isNoAck = false

  /** Returns the error, or undefined. */
  parse(args: Args, isGroupRead: boolean, isInScript = false): string | undefined {
    this.keyCount = this.count = this.timeoutAt = this.groupAt = 0
    this.isNoAck = false
    for (let i = 1; i < args.count; i++) {
      const left = args.count - i - 1
      if (left > 0 && args.is(i, 'STREAMS')) {
        if (left % 2 !== 0) return UNBALANCED
        if (isGroupRead && this.groupAt === 0) return 'ERR Missing GROUP option for XREADGROUP'
        this.firstKey = i + 1
        this.keyCount = left >> 1
        return undefined
      }
      if (left > 0 && args.is(i, 'BLOCK')) {
        if (isInScript) return `ERR ${args.text(0)} command is not allowed with BLOCK option from scripts`
        this.timeoutAt = ++i
        const timeoutMs = integerAt(args, i)
        if (Number.isNaN(timeoutMs)) return 'ERR timeout is not an integer or out of range'
        if (timeoutMs < 0) return 'ERR timeout is negative'
      } else if (left > 0 && args.is(i, 'COUNT')) {
        this.count = Math.max(0, integerAt(args, ++i))
        if (Number.isNaN(this.count)) return NOT_AN_INTEGER
      } else if (left > 1 && args.is(i, 'GROUP')) {
        if (!isGroupRead) return onlyForGroups('GROUP')
        this.groupAt = i + 1
        i += 2
      } else if (!args.is(i, 'NOACK')) break
      else if (isGroupRead) this.isNoAck = true
      else return onlyForGroups('NOACK')
    }
    return SYNTAX_ERROR
  }
}

function integerAt(args: Args, i: number): number {
  return readInteger(args.bytes, args.starts[i]!, args.ends[i]!)
}

function onlyForGroups(option: string): string {
  return `ERR The ${option} option is only supported by XREADGROUP. You called XREAD instead.`
}

const routed = new ReadOptions()

/** A malformed request has no keys: any node can reply with its error. */
export function findStreamKeys({ args }: Call, into: number[]): void {
  routed.parse(args, args.is(0, 'XREADGROUP'))
  for (let i = 0; i < routed.keyCount; i++) into.push(routed.firstKey + i)
}

export function findBlockTime(args: Args): number {
  return routed.parse(args, args.is(0, 'XREADGROUP')) === undefined ? routed.timeoutAt : 0
}
