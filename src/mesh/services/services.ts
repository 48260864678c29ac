/**
 * The components that most mesh-wide features are built on. src/node/wiring/mesh-node.ts collects them once they are all constructed,
 * and each feature picks the ones that it uses.
 */

import type { Membership } from '../../../gossip/index.ts'
import type { Pool } from '../../transport/pool.ts'
import type { MemberSource } from '../membership/member-source.ts'
import type { MeshMembers } from '../membership/members.ts'
import type { MeshTime } from '../membership/mesh-time.ts'
import type { PeerStatuses } from '../membership/peer-status.ts'
import type { MeshSettings } from '../membership/settings.ts'
import type { MeshContext } from '../replication/context.ts'
import type { GrantedLeases } from '../replication/leases/granted-leases.ts'
import type { MeshReplication } from '../replication/mesh-replication.ts'
import type { LogWriter } from '../replication/writes/log-writer.ts'
import type { ForwardProtocol } from '../routing/forwarding/forward-protocol.ts'
import type { Forwards } from '../routing/forwarding/forwards.ts'

export interface MeshServices extends MeshContext {
  readonly settings: MeshSettings
  readonly pool: Pool
  readonly meshTime: MeshTime
  readonly members: MeshMembers
  readonly membership: Membership
  readonly memberSource: MemberSource
  readonly peerStatuses: PeerStatuses
  readonly replication: MeshReplication
  readonly logWriter: LogWriter
  readonly grantedLeases: GrantedLeases
  readonly forwards: Forwards
  readonly forwardProtocol: ForwardProtocol
  /** Calls `run` at the end of the current event loop iteration. */
  soon(run: () => void): void
  /** Reports that the status of a peer has changed. `canDialChanged`: the peers or their addresses have changed too. */
  onMembers(canDialChanged: boolean): void
}
