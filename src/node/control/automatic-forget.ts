/**
 * Implements `forget-after`, with which a cache comes back by itself on a platform that replaces nodes under new names.
 *
 * The survivor of such a mesh cannot tell dead nodes from a partition, so by default it waits for `hypercache forget`. With this
 * directive, it runs that command itself once both of these have held for the configured time:
 *   1. Some keys are not served by any node that it can reach, because the mesh is waiting for silent nodes.
 *   2. This side has a majority of the mesh's former size, and more nodes without a vote than the mesh had to spare. So a node has
 *      been replaced or restarted. Otherwise the standbys would take any partition for a failure.
 *
 * If the silent nodes were running after all, one of the two histories is discarded when they meet (src/raft/lineage.ts).
 */

import type { MeshMembers } from '../../mesh/membership/members.ts'
import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import { majorityOf } from '../../raft/majority.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { forgottenAutomatically } from '../../runtime/log/member-texts.ts'
import type { Management } from '../management/management.ts'
import type { MeshReadiness } from '../readiness/readiness.ts'

export interface AutomaticForgetDeps {
  readonly members: MeshMembers
  readonly node: NodeState
  readonly replication: MeshReplication
  readonly eventLog: MeshEventLog
  readonly management: Pick<Management, 'forgetEverywhere'>
  readonly readiness: Pick<MeshReadiness, 'indispensable'>
}

export class AutomaticForget {
  readonly #deps: AutomaticForgetDeps
  /** The number of members before the outage. 0 on a node that has never been one. */
  #formerSize = 0
  /** By node ID: since when both conditions have held for it. */
  #sinceMs = new Map<string, number>()

  constructor(deps: AutomaticForgetDeps) {
    this.#deps = deps
  }

  onTick(nowMs: number): void {
    const { eventLog, management, members, node, readiness } = this.#deps
    const afterMs = 1000 * node.config.number('forget-after')
    if (afterMs === 0) return this.#sinceMs.clear()
    const missing = readiness.indispensable
    if (missing.length === 0 && members.isUp)
      this.#formerSize = [...members.agreed.values()].filter(({ status }) => status === 'up').length
    if (missing.length === 0 || !this.#hasReplacements()) return this.#sinceMs.clear()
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

  #hasReplacements(): boolean {
    const { replication, members } = this.#deps
    const { count, nonVoterCount } = replication.runningNodes
    const size = Math.max(this.#formerSize, members.replicationFactor)
    return count >= majorityOf(size) && nonVoterCount > size - members.replicationFactor
  }
}
