/**
 * Detects a `forget` that was run during a network partition.
 *
 * `forget` lets a mesh without a quorum continue by declaring a node gone. If that node is only partitioned, both sides
 * may accept writes to the same keys, and the conflict rule drops one side's when the partition heals. No protocol can
 * prevent that, so the operator is warned: a forgotten node that returns with an uptime longer than the time since
 * `forget` was running all along.
 */
import { returnedAfterForget } from '../../log/member-texts.ts'
import type { MeshEventLog } from '../../membership/event-log.ts'
import type { MeshServices } from '../../membership/services.ts'
import { type Management, outputOf } from '../management/management.ts'
import type { MeshReadiness } from './readiness.ts'

export interface ForgottenNodesDeps extends Pick<MeshServices, 'clock' | 'pool'> {
  readonly eventLog: MeshEventLog
  readonly management: Management
  readonly readiness: Pick<MeshReadiness, 'awaited'>
}

/** Size limit of `returned` and `#forgottenMs`. The oldest entries are dropped first. */
export const FORGOTTEN_MAX = 64

export class ForgottenNodes {
  /** The names of the nodes that were running when they were forgotten, and have returned since. */
  returned: readonly string[] = []
  readonly #deps: ForgottenNodesDeps
  /** By node id: the monotonic time of `forget`. */
  readonly #forgottenMs = new Map<string, number>()
  readonly #pending = new Set<string>()

  constructor(deps: ForgottenNodesDeps) {
    this.#deps = deps
  }

  /**
   * Call before the node is forgotten. If no slot is waiting for it, this side already has the quorum, so there is no
   * risk.
   */
  onForget(id: string): void {
    const { clock, readiness } = this.#deps
    if (!readiness.awaited.some((node) => node.id === id && !node.isEmpty)) return
    this.#forgottenMs.set(id, clock.monotonicMs())
    if (this.#forgottenMs.size > FORGOTTEN_MAX)
      this.#forgottenMs.delete(this.#forgottenMs.keys().next().value!)
  }

  onTick(): void {
    if (this.#forgottenMs.size === 0) return
    for (const [id, forgottenMs] of this.#forgottenMs)
      if (this.#deps.pool.isUp(id) && !this.#pending.has(id)) this.#checkUptime(id, forgottenMs)
  }

  #checkUptime(id: string, forgottenMs: number): void {
    const { clock, eventLog, management } = this.#deps
    const elapsedMs = clock.monotonicMs() - forgottenMs
    this.#pending.add(id)
    management.request(id, 'report', {}, (reply) => {
      this.#pending.delete(id)
      if (reply === 'silent') return
      this.#forgottenMs.delete(id)
      if (1000 * (outputOf(reply)?.stats.uptimeSeconds ?? 0) <= elapsedMs) return
      const name = eventLog.names.of(id)
      this.returned = [...this.returned.filter((other) => other !== name), name].slice(-FORGOTTEN_MAX)
      const { advice, text } = returnedAfterForget(name)
      eventLog.report('warning', 'forgotten-node-returned', `${text} ${advice}`, { nodes: [name] })
    })
  }
}
