/**
 * Handles the count argument of SRANDMEMBER, HRANDFIELD and ZRANDMEMBER. A positive count samples distinct elements; a
 * negative count samples with replacement. Redis accepts 2^63 samples and crashes. Here both the sample count and the
 * reply size are capped, and exceeding either is an error.
 */
import { OUT_OF_RANGE, SYNTAX_ERROR } from './arguments.ts'
import type { Call } from './call.ts'
import { readSignedCount } from './signed-count.ts'

const SAMPLES_MAX = 1 << 24
const SAMPLED_BYTES_MAX = 1 << 29

/** Parses `[count [option]]` for HRANDFIELD or ZRANDMEMBER. Writes an error reply and returns NaN if invalid. */
export function readCountAndOption(call: Call, option: string): number {
  const { args, reply } = call
  const count = args.count > 2 ? readSignedCount(call, 2) : 1
  if (count !== count) return count
  const hasOption = args.count > 3
  if (args.count > 4 || (hasOption && !args.is(3, option))) reply.error(SYNTAX_ERROR)
  else if (hasOption && Math.abs(count) >= 2 ** 62) reply.error(OUT_OF_RANGE)
  else return count
  return Number.NaN
}

/** Calls `writeSample` `sampleCount` times. If the reply exceeds the limits, an error replaces all of it. */
export function replySamples(
  call: Call,
  sampleCount: number,
  arrayLength: number,
  writeSample: () => void,
): void {
  const reply = call.reply
  const mark = reply.mark()
  if (sampleCount <= SAMPLES_MAX) {
    reply.array(arrayLength)
    let remaining = sampleCount
    while (remaining > 0 && reply.length - mark <= SAMPLED_BYTES_MAX) {
      writeSample()
      remaining--
    }
    if (remaining === 0) return
    reply.truncate(mark)
  }
  reply.error(OUT_OF_RANGE)
}
