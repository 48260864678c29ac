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

export function* damagedLogsOf(image: DiskImage): Generator<[what: string, image: DiskImage]> {
  const log = image.get(LOG)!
  const end = Math.min(log.length, log.findLastIndex((byte) => byte !== 0) + PADDING_BYTES)
  for (let at = 0; at < end; at++) {
    yield [`cut at ${at}`, new Map(image).set(LOG, log.subarray(0, at))]
    yield [`flipped at ${at}`, withFlippedBit(image, LOG, at, at % 8)]
  }
}
