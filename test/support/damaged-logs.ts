/*
 * A few writes, and variants of their WAL that are truncated or bit-flipped at each byte in turn. Shared by the
 * simulator and the real-process tests.
 */
import { type DiskImage, withFlippedBit } from './simulated-disk.ts'

export const STEPS = [['SET a 1'], ['MULTI', 'INCR a', 'SET b 2', 'EXEC'], ['DEL b'], ['APPEND a 3']]
export const AUDIT = 'MGET a b'
export const REFUSAL = /log\.1 is corrupt at byte \d+, and no other node .*: run hypercache check/

const LOG = 'log.1'
/** How far to continue into the zero padding after the last record. */
const PADDING_BYTES = 40
/** Owner histories are longer than the rest of the log, and one checksum covers all their bytes, so they are sampled. */
const OWNER_HISTORY = /\{"checkpoint":.*?"generations":/g
const SAMPLE_EVERY = 32

export function* damagedLogsOf(image: DiskImage): Generator<[what: string, image: DiskImage]> {
  const log = image.get(LOG)!
  const end = Math.min(log.length, log.findLastIndex((byte) => byte !== 0) + PADDING_BYTES)
  const histories = [...log.toString('latin1').matchAll(OWNER_HISTORY)]
  for (let at = 0; at < end; at++) {
    const isInHistory = histories.some((match) => at > match.index && at < match.index + match[0].length)
    if (isInHistory && at % SAMPLE_EVERY !== 0) continue
    yield [`cut at ${at}`, new Map(image).set(LOG, log.subarray(0, at))]
    yield [`flipped at ${at}`, withFlippedBit(image, LOG, at, at % 8)]
  }
}
