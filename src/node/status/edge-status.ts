/** The status of an edge node. It is not a member, so it refuses the commands that change or explain the membership. */
import type { FailoverRequest, FailoverResult, FailureDomain } from '../../redis/session/mesh-interface.ts'
import { FAILOVER_REFUSALS } from '../../runtime/log/failover-messages.ts'
import type { Faults } from '../../transport/fault-injection.ts'
import type { MeshNode } from '../wiring/mesh-node.ts'
import { MeshStatus } from './status.ts'

const NOT_A_MEMBER = 'an edge node is not a member of the mesh'
const CANNOT_LEAVE = `ERR ${NOT_A_MEMBER}: stop it with SHUTDOWN`

export function meshStatusOf(mesh: MeshNode, faults: Faults | null = null): MeshStatus {
  return mesh.edge === undefined ? new MeshStatus(mesh, faults) : new EdgeStatus(mesh, faults)
}

class EdgeStatus extends MeshStatus {
  readonly #members: MeshNode['members']

  constructor(mesh: MeshNode, faults: Faults | null) {
    super(mesh, faults)
    this.#members = mesh.members
  }

  /** An edge node does not know the split-brain strategy of the members. */
  override failureDomains(): readonly FailureDomain[] {
    return []
  }

  override explainPartition(): string {
    return `${NOT_A_MEMBER}: the data nodes resolve partitions`
  }

  override forget(nodeId: string): string | undefined {
    if (this.#members.agreed.has(nodeId)) return `ERR ${NOT_A_MEMBER}: send this to a data node`
    return super.forget(nodeId)
  }

  override leave(): string {
    return CANNOT_LEAVE
  }

  override reset(done: (error: string) => void): void {
    done(CANNOT_LEAVE)
  }

  override failover(_request: FailoverRequest, done: (result: FailoverResult) => void): void {
    done({ refusal: FAILOVER_REFUSALS.notAMember })
  }
}
