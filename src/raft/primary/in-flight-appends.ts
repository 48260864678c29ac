/**
 * The window of entries that a primary has sent to one member without an answer, like `Inflights` in etcd/raft.
 */
import { dropFirst } from '../../runtime/scheduling/reused-lists.ts'
import { type Limits, windowBytesOf } from '../limits.ts'
import { bytesOf, type Entry } from '../log/entry.ts'

export class InFlightAppends {
  /** Parallel queues, oldest first. */
  readonly #sequences: number[] = []
  readonly #sizes: number[] = []
  /** The appends before this one are answered. `shift` would give up the capacity of the queues. */
  #head = 0
  #bytes = 0

  /** Unpipelined clients cause thousands of tiny appends per second, so their number alone must not close the window. */
  hasRoom(limits: Limits): boolean {
    return (
      this.#sequences.length - this.#head < limits.inFlightMessages || this.#bytes < windowBytesOf(limits)
    )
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
    const sequences = this.#sequences
    while (this.#head < sequences.length && sequences[this.#head]! <= sequence)
      this.#bytes -= this.#sizes[this.#head++]!
    if (2 * this.#head < sequences.length) return
    dropFirst(sequences, this.#head)
    dropFirst(this.#sizes, this.#head)
    this.#head = 0
  }

  clear(): void {
    this.onAck(Number.POSITIVE_INFINITY)
  }
}
