/**
 * Tracks whether this node has been idle for a while. Waking a process costs more than most of its periodic work, so an
 * idle node does that work only every one or five seconds, together with its heartbeats. A request or a missed
 * heartbeat ends idle mode. Periodic tasks are notified when it ends, so it never delays them.
 */

/** Idle mode begins after this time without work. */
const IDLE_AFTER_MS = 2000

export class IdleMode {
  isOn = false
  /** Lets the mesh prevent idle mode, because it knows of work that a standalone node does not have. */
  mayBegin: () => boolean = () => true
  #quietSinceMs: number | undefined
  readonly #onEnd: (() => void)[] = []

  /** Calls `run` whenever idle mode ends. */
  onEnd(run: () => void): void {
    this.#onEnd.push(run)
  }

  /** Call periodically. `isQuiet` means that nothing has happened since the last call and no work is due on this node. */
  update(isQuiet: boolean, nowMs: number): void {
    if (!isQuiet || this.#quietSinceMs === undefined) this.#quietSinceMs = nowMs
    const isOn = isQuiet && nowMs - this.#quietSinceMs >= IDLE_AFTER_MS && this.mayBegin()
    if (!isOn) this.end()
    this.isOn = isOn
  }

  end(): void {
    if (!this.isOn) return
    this.isOn = false
    this.#quietSinceMs = undefined
    for (const run of this.#onEnd) run()
  }
}
