/**
 * Scans ahead in a frame for the key and following argument of upcoming effects, so that their memory can be prefetched
 * together before any is applied (look-ahead.ts). The scan stops at malformed input.
 */
import type { Buffer } from 'node:buffer'
import type { ByteReader } from '../byte-writer.ts'
import type { ExpectedRequests } from '../index/look-ahead.ts'
import { argumentCountAt, EFFECT_HEADER_BYTES, keyArgumentOf } from './effect-header.ts'

const EFFECTS_MAX = 32
const ARGUMENTS_MAX = 64
const LENGTH_BYTES = 4

export class EffectScan implements ExpectedRequests {
  bytes: Buffer | null = null
  readonly starts = new Int32Array(EFFECTS_MAX)
  readonly ends = new Int32Array(EFFECTS_MAX)
  readonly nextStarts = new Int32Array(EFFECTS_MAX)
  readonly nextEnds = new Int32Array(EFFECTS_MAX)
  count = 0
  /** The scan has covered the effects that begin before this offset. */
  until = 0

  /** Scans from the reader's position, which must be the start of an effect. */
  scan({ bytes, end, position, view }: ByteReader): void {
    this.bytes = bytes
    this.count = 0
    let at = position
    while (this.count < EFFECTS_MAX && at >= 0 && at < end) at = this.#effect(view, at, end)
    this.until = at < 0 ? end : at
  }

  /** Offset of the effect after the one at `at`, or -1 if the scan ends here. */
  #effect(view: DataView, at: number, end: number): number {
    if (at + EFFECT_HEADER_BYTES > end) return -1
    const argumentCount = argumentCountAt(view, at)
    const keyArgument = keyArgumentOf(view.getUint8(at))
    if (argumentCount <= keyArgument || argumentCount > ARGUMENTS_MAX) return -1
    at += EFFECT_HEADER_BYTES
    const effect = this.count
    this.nextStarts[effect] = 0
    this.nextEnds[effect] = 0
    for (let argument = 0; argument < argumentCount; argument++) {
      if (at + LENGTH_BYTES > end) return -1
      const start = at + LENGTH_BYTES
      at = start + view.getUint32(at, true)
      if (at > end) return -1
      if (argument === keyArgument) {
        this.starts[effect] = start
        this.ends[effect] = at
      } else if (argument === keyArgument + 1) {
        this.nextStarts[effect] = start
        this.nextEnds[effect] = at
      }
    }
    this.count++
    return at
  }
}
