/**
 * Implements `forget-after`, with which a cache comes back by itself on a platform that replaces nodes under new names.
 *
 * The survivor of such a mesh cannot tell dead nodes from a partition, so by default it waits for `hypercache forget`. With this
 * directive, it runs that command itself once both of these have held for the configured time:
 *   1. Some keys are not served by any node that it can reach, because the mesh is waiting for silent nodes.
 *   2. There is a new data node for each of those. Former members do not count, or any side of a partition could qualify.
 */
import { forgottenAutomatically } from '../../log/member-texts.ts'
import type { MeshEventLog } from '../../membership/event-log.ts'
import type { MeshMembers } from '../../membership/members.ts'
import type { MeshServices } from '../../membership/services.ts'
import { weightOf } from '../../membership/settings.ts'
import type { Management } from '../management/management.ts'
import type { MeshReadiness } from './readiness.ts'

export interface AutomaticForgetDeps
  extends Pick<MeshServices, 'members' | 'node' | 'peerStatuses' | 'settings'> {
  readonly eventLog: MeshEventLog
  readonly management: Pick<Management, 'forgetEverywhere'>
  readonly readiness: Pick<MeshReadiness, 'indispensable'>
}

export class AutomaticForget {
  readonly #deps: AutomaticForgetDeps
  /** The members before the outage. Undefined on a node that has never been one, which cannot tell who is new. */
  #formerMembers: MeshMembers['agreed'] | undefined
  /** By node ID: since when both conditions have held for it. */
  #sinceMs = new Map<string, number>()

  constructor(deps: AutomaticForgetDeps) {
    this.#deps = deps
  }

  onTick(nowMs: number): void {
    const { eventLog, management, members, node, readiness, settings } = this.#deps
    const afterMs = 1000 * node.config.number('forget-after')
    if (afterMs === 0 || settings.isEdge) return this.#sinceMs.clear()
    const missing = readiness.indispensable
    if (missing.length === 0 && members.isUp) this.#formerMembers = members.agreed
    if (missing.length === 0 || this.#newNodeCount < missing.length) return this.#sinceMs.clear()
    const previous = this.#sinceMs
    this.#sinceMs = new Map()
    for (const { id, name } of missing) {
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

  get #newNodeCount(): number {
    const formerMembers = this.#formerMembers
    if (formerMembers === undefined) return 0
    const isNew = (id: string): boolean => (formerMembers.get(id)?.upNumber ?? 0) === 0
    const peers = [...this.#deps.peerStatuses.all()]
    return peers.filter(({ id, isLinkUp, record }) => isLinkUp && weightOf(record.roles) > 0 && isNew(id))
      .length
  }
}
