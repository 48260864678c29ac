/**
 * Span [Data]: a range of bytes in a buffer of another object; a look-up returns one instead of a copy. One span is
 * filled again and again. It is valid until the next change of the entry (or of the scratch buffer) it points into.
 */
const NOTHING = Buffer.alloc(0)

export class Span {
  bytes: Buffer = NOTHING
  start = 0
  end = 0

  set(bytes: Buffer, start: number, end: number): void {
    this.bytes = bytes
    this.start = start
    this.end = end
  }

  get length(): number {
    return this.end - this.start
  }

  release(): void {
    this.set(NOTHING, 0, 0)
  }

  copy(): Buffer {
    return Buffer.from(this.bytes.subarray(this.start, this.end))
  }
}
