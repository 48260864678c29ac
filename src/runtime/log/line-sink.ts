/**
 * A non-blocking line writer for an output that may stall, such as a full disk or a pipe without a reader. Lines are
 * queued up to a limit. Further lines are dropped, and their count is reported once the queue has drained.
 *
 *   queue empty: written immediately | queue not empty: written by `retry` | queue full: dropped
 */
import { Buffer } from 'node:buffer'

/**
 * Enough for one or two thousand lines. The first lines of an incident are kept, because they explain more than the
 * last ones.
 */
export const QUEUED_BYTES_MAX = 262_144

export interface LineSinkPorts {
  /** Returns the number of bytes written, or 0 if the output is blocked. */
  write(bytes: Buffer, start: number): number
  /** Called when lines start to queue. The owner must call `retry` until it returns true. */
  onStuck(): void
  /** Called when the queue has drained after `count` lines were dropped. */
  onLost(count: number): void
}

export function lostLinesText(count: number): string {
  return `${count} ${count === 1 ? 'line is' : 'lines are'} missing here: the output was blocked for a while`
}

export class LineSink {
  readonly counters = { linesLost: 0 }
  readonly #ports: LineSinkPorts
  readonly #queue: Buffer[] = []
  #queuedBytes = 0
  /** Bytes of the first queued line that are written already. */
  #writtenBytes = 0
  #lostCount = 0

  constructor(ports: LineSinkPorts) {
    this.#ports = ports
  }

  get queuedBytes(): number {
    return this.#queuedBytes
  }

  /** `line` has no newline at its end. */
  write(line: string): void {
    const bytes = Buffer.from(`${line}\n`, 'utf8')
    // Keep dropping until the loss is reported, so that the report appears exactly at the gap.
    if (this.#lostCount > 0 || this.#queuedBytes + bytes.length > QUEUED_BYTES_MAX) {
      this.#lostCount++
      this.counters.linesLost++
      return
    }
    const wasStuck = this.#queue.length > 0
    this.#queue.push(bytes)
    this.#queuedBytes += bytes.length
    if (!wasStuck && !this.retry()) this.#ports.onStuck()
  }

  /** Returns true once the queue is empty. */
  retry(): boolean {
    while (this.#queue.length > 0) {
      const line = this.#queue[0]!
      const takenBytes = this.#ports.write(line, this.#writtenBytes)
      if (takenBytes === 0) return false
      this.#writtenBytes += takenBytes
      if (this.#writtenBytes < line.length) continue
      this.#queue.shift()
      this.#queuedBytes -= line.length
      this.#writtenBytes = 0
    }
    const lostCount = this.#lostCount
    this.#lostCount = 0
    if (lostCount > 0) this.#ports.onLost(lostCount)
    return true
  }
}
