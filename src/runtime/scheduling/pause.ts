/**
 * Queues a node's inputs while a long-running script executes on a worker thread, and runs them in order afterward.
 *
 * The store may contain the script's partial writes, so no other code may read or modify data. To replication, a pause
 * looks like a blocked event loop: frames, timers and membership changes are delayed, and the script's writes are
 * replicated in one iteration. Inputs that do not access data keep running.
 */
import type { Clock } from './clock.ts'

/** `data`: may touch the store. `request`: from a client, direct or forwarded. `control`: gossip, SCRIPT KILL, script sources. */
export type InputKind = 'data' | 'request' | 'control'

/** Which inputs run immediately in each stage. */
const STAGES = {
  off: { data: true, request: true, control: true },
  waiting: { data: false, request: false, control: true },
  /** After `busy-reply-threshold`: requests get -BUSY. */
  busy: { data: false, request: true, control: true },
} as const satisfies Record<string, Record<InputKind, boolean>>

export type PauseStage = keyof typeof STAGES

interface HeldInput {
  readonly kind: InputKind
  readonly bytes: number
  readonly run: () => void
}

/** Memory overhead per queued input. */
const INPUT_BYTES = 256

export class Pause {
  stage: PauseStage = 'off'
  /** Above this limit, links stop reading. */
  bytesMax = 128 * 2 ** 20
  bytes = 0
  /** Inputs that arrived above the limit. */
  overflowCount = 0
  onStart: () => void = () => {}
  /** Called at the end of a pause, before the held inputs run. */
  onEnd: () => void = () => {}
  readonly #held = new Set<HeldInput>()

  get isOn(): boolean {
    return this.stage !== 'off'
  }

  get isFull(): boolean {
    return this.bytes > this.bytesMax
  }

  holds(kind: InputKind): boolean {
    return this.isOn && !STAGES[this.stage][kind]
  }

  /** Runs the input now, or as soon as the stage allows. `bytes` is the memory that `run` retains. */
  run(kind: InputKind, run: () => void, bytes = 0): void {
    if (!this.holds(kind)) return run()
    if (this.isFull) this.overflowCount++
    this.#held.add({ kind, bytes, run })
    this.bytes += bytes + INPUT_BYTES
  }

  /** Returns a timer function that respects the pause. Mesh components use it, so they need not be aware of scripts. */
  timers(kind: InputKind, after: Clock['after']): Clock['after'] {
    return (delayMs, run) => after(delayMs, () => this.run(kind, run))
  }

  /** Runs the queued inputs that the current stage allows. One of them may start another pause. */
  release(): void {
    if (!this.isOn) this.onEnd()
    for (const input of this.#held) {
      if (this.holds(input.kind)) continue
      this.#held.delete(input)
      this.bytes -= input.bytes + INPUT_BYTES
      input.run()
    }
  }
}
