/**
 * The window of entries that a primary has sent to one member without an answer, like `Inflights` in etcd/raft.
 */
import { type Limits, windowBytesOf } from '../limits.ts'
import { bytesOf, type Entry } from '../log/entry.ts'

export class InFlightAppends {
  /** Parallel queues, oldest first. */
  readonly #sequences: number[] = []
  readonly #sizes: number[] = []
  #bytes = 0

  /** Unpipelined clients cause thousands of tiny appends per second, so their number alone must not close the window. */
  hasRoom(limits: Limits): boolean {
    return this.#sequences.length < limits.inFlightMessages || this.#bytes < windowBytesOf(limits)
  }

  add(sequence: number, entries: readonly Entry[]): void {
    let bytes = 0
    for (const entry of entries) bytes += bytesOf(entry)
    this.#sequences.push(sequence)
    this.#sizes.push(bytes)
    this.#bytes += bytes
  }

  /** An ack also answers all earlier appends. */
  onAck(sequence: number): void {
    while (this.#sequences.length > 0 && this.#sequences[0]! <= sequence) {
      this.#sequences.shift()
      this.#bytes -= this.#sizes.shift()!
    }
  }

  clear(): void {
    this.onAck(Number.POSITIVE_INFINITY)
  }
}
