/**
 * A reusable view of a byte range in a borrowed buffer, which lets lookups avoid copying. Valid until the entry (or
 * scratch buffer) it points into changes.
 */
const NO_BYTES = Buffer.alloc(0)

export class Span {
  bytes: Buffer = NO_BYTES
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
    this.set(NO_BYTES, 0, 0)
  }

  copy(): Buffer {
    return Buffer.from(this.bytes.subarray(this.start, this.end))
  }
}
