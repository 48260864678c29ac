/**
 * Pause [Machine]: holds back the inputs of a node while a long script runs in a thread, and runs them in order afterwards.
 *
 * Half of the script's writes may be in the store, so no other code may read or change data. For replication a pause is the same
 * as a blocked event loop: frames, timers and membership changes arrive late, and the effects of the script leave in one round.
 * Inputs that touch no data go on.
 */
import type { Clock } from './clock.ts'

/** `data`: may touch the store. `request`: from a client, direct or forwarded. `control`: gossip, SCRIPT KILL, script sources. */
export type InputKind = 'data' | 'request' | 'control'

/** The inputs that run at once in each stage. */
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

/** Memory of a held input besides its own bytes. */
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

  /** Runs the input now, or as soon as the stage allows it. `bytes`: the memory that `run` keeps alive. */
  run(kind: InputKind, run: () => void, bytes = 0): void {
    if (!this.holds(kind)) return run()
    if (this.isFull) this.overflowCount++
    this.#held.add({ kind, bytes, run })
    this.bytes += bytes + INPUT_BYTES
  }

  /** Timers that wait for the pause. The parts of a mesh get these, so none of them has to know of scripts. */
  timers(kind: InputKind, after: Clock['after']): Clock['after'] {
    return (delayMs, run) => after(delayMs, () => this.run(kind, run))
  }

  /** Runs the held inputs that the present stage allows. One of them may begin the next pause. */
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
