/**
 * Tracks the file system calls of the main thread, which block the event loop if the disk hangs. The busy thread must
 * not report such a node as busy, and the node must know afterward that its disk was the cause.
 */
import { monotonicMs } from '../../gossip/index.ts'

export class BlockingCalls {
  /** Incremented before and after each call, so it is odd during one. Shared with transport/busy-thread.ts. */
  readonly sequence = new Int32Array(new SharedArrayBuffer(4))
  #longestMs = 0

  /** Calls must not be nested. */
  run<Result>(call: () => Result): Result {
    const startedMs = monotonicMs()
    Atomics.add(this.sequence, 0, 1)
    try {
      return call()
    } finally {
      Atomics.add(this.sequence, 0, 1)
      this.#longestMs = Math.max(this.#longestMs, monotonicMs() - startedMs)
    }
  }

  /** Returns the duration of the longest call since this method was last called. */
  takeLongestMs(): number {
    const longestMs = this.#longestMs
    this.#longestMs = 0
    return longestMs
  }
}
