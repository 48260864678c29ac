/**
 * The encoders that still need their value. slice-encoder.ts has the rules.
 */
import { compareBytes } from '../../../resp/index.ts'

/** Five to ten milliseconds of work. */
const SLICES_PER_STEP = 32

export interface OpenEncoder {
  readonly key: Buffer
  readonly hasExpiredFields: boolean
  isAwaited: boolean
  encodeAhead(sliceCount: number): void
}

export class SliceEncoders {
  readonly open = new Set<OpenEncoder>()
  /** Called when somebody begins to wait. The listener must call `encodeAhead` until it returns true. */
  onAwaited: () => void = () => {}

  /**
   * Whether a key with this name is being encoded, and the caller would change it. Any command changes a hash by removing its
   * expired fields. Databases are not told apart, because a transaction may select another.
   */
  mustWait(key: Uint8Array, start: number, end: number, isWrite: boolean): boolean {
    let mustWait = false
    for (const encoder of this.open) {
      if (compareBytes(encoder.key, 0, encoder.key.length, key, start, end) !== 0) continue
      if (!isWrite && !encoder.hasExpiredFields) continue
      mustWait = encoder.isAwaited = true
    }
    if (mustWait) this.onAwaited()
    return mustWait
  }

  /** Does one step for a value that somebody waits for. Returns true if nobody has to wait any longer. */
  encodeAhead(): boolean {
    const findAwaited = () => this.open.values().find(({ isAwaited }) => isAwaited)
    findAwaited()?.encodeAhead(SLICES_PER_STEP)
    return findAwaited() === undefined
  }
}
