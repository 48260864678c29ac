/** The time for which a forgotten node stays out of the mesh, as after Redis's CLUSTER FORGET. */
import { removalTimeMs } from './agreement/merge.ts'
import type { GossipPorts } from './ports.ts'

export class Ban {
  readonly #ports: GossipPorts
  readonly #durationMs: number
  #waivedMs = Number.NEGATIVE_INFINITY
  #onEnd: (() => void) | undefined

  constructor(ports: GossipPorts, durationMs: number) {
    this.#ports = ports
    this.#durationMs = durationMs
  }

  /** A node that was partitioned or frozen may learn of its ban after it has ended. */
  remainingMs(forgottenMs: number): number {
    if (forgottenMs <= this.#waivedMs) return 0
    return this.#durationMs - Math.max(0, removalTimeMs(this.#ports) - forgottenMs)
  }

  /** `onEnd` is called again at the regular end of a ban that was waived. */
  serve(remainingMs: number, onEnd: () => void): void {
    this.#onEnd = onEnd
    this.#ports.after(remainingMs, onEnd)
  }

  /** Ends every ban that has been imposed so far, even one that this node has yet to learn of. */
  waive(): void {
    this.#waivedMs = removalTimeMs(this.#ports)
    this.#onEnd?.()
  }
}
