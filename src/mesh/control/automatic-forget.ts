/**
 * Implements `forget-after`, with which a cache comes back by itself on a platform that replaces nodes under new names.
 *
 * The survivor of such a mesh cannot tell dead nodes from a partition, so by default it waits for `hypercache forget`. With this
 * directive, it runs that command itself once both of these have held for the configured time:
 *   1. Some keys are not served, because the mesh is waiting for silent nodes.
 *   2. As many data nodes are running as there were owners. In a mere partition, the minority side is usually too small.
 */
import { forgottenAutomatically } from '../../log/member-texts.ts'
import type { MeshEventLog } from '../../membership/event-log.ts'
import type { MeshServices } from '../../membership/services.ts'
import { weightOf } from '../../membership/settings.ts'
import type { Management } from '../management/management.ts'
import type { MeshReadiness } from './readiness.ts'

export interface AutomaticForgetDeps
  extends Pick<MeshServices, 'node' | 'peerStatuses' | 'roles' | 'settings'> {
  readonly eventLog: MeshEventLog
  readonly management: Pick<Management, 'forgetEverywhere'>
  readonly readiness: Pick<MeshReadiness, 'awaited'>
}

export class AutomaticForget {
  readonly #deps: AutomaticForgetDeps
  /** By node ID: since when both conditions have held for it. */
  #sinceMs = new Map<string, number>()

  constructor(deps: AutomaticForgetDeps) {
    this.#deps = deps
  }

  onTick(nowMs: number): void {
    const { eventLog, management, node, readiness, settings } = this.#deps
    const afterMs = 1000 * node.config.number('forget-after')
    if (afterMs === 0 || settings.isEdge || !this.#hasReplacements) return this.#sinceMs.clear()
    const previous = this.#sinceMs
    this.#sinceMs = new Map()
    for (const { id, name } of readiness.awaited) {
      const sinceMs = previous.get(id) ?? nowMs
      if (nowMs - sinceMs < afterMs) {
        this.#sinceMs.set(id, sinceMs)
        continue
      }
      eventLog.report('warning', 'forgotten-automatically', forgottenAutomatically(name, afterMs), {
        nodes: [name],
      })
      management.forgetEverywhere(id, () => {})
    }
  }

  get #hasReplacements(): boolean {
    const { peerStatuses, roles } = this.#deps
    let runningCount = 1
    for (const { isLinkUp, record } of peerStatuses.all())
      if (isLinkUp && weightOf(record.roles) > 0) runningCount++
    return runningCount >= Math.max(roles.table.members.length, 2)
  }
}
