/**
 * Dependencies shared by the router and its routing strategies, in addition to the mesh context.
 */

import type { Args } from '../../../../resp/index.ts'
import type { Call } from '../../../redis/commands/call.ts'
import type { Dispatch } from '../../../redis/commands/dispatch.ts'
import type { Session } from '../../../redis/session/session.ts'
import type { MeshContext } from '../../replication/context.ts'
import type { GrantedLeases } from '../../replication/leases/granted-leases.ts'
import type { ReadRounds } from '../../replication/reads/read-rounds.ts'
import type { ReplicaView } from '../../replication/reads/replica-view.ts'
import type { LogWriter } from '../../replication/writes/log-writer.ts'
import type { LoggedReceipts } from '../../replication/writes/logged-receipts.ts'
import type { Fencing } from './fencing.ts'
import type { ForwardedHost } from './forwarded-requests.ts'
import type { Forwards } from './forwards.ts'
import type { Parking } from './parking.ts'
import type { Resolver } from './resolver.ts'
import type { RouterSettings } from './router-settings.ts'

export interface RoutingDeps extends MeshContext {
  readonly call: Call
  readonly dispatch: Dispatch
  readonly logWriter: LogWriter
  readonly replicaView: ReplicaView
  readonly readRounds: ReadRounds
  readonly receipts: LoggedReceipts
  readonly resolver: Resolver
  readonly grantedLeases: GrantedLeases
  readonly forwards: Forwards
  readonly fencing: Fencing
  readonly parking: Parking
  /** Runs sub-requests here as if another node had forwarded them. */
  readonly host: ForwardedHost
  readonly settings: RouterSettings
  /** If false, whatever may publish a message is forwarded to a primary. */
  readonly broadcastsMessages: boolean
  /** Runs a request that had to wait, with the hooks that normally surround a connection's batch of requests. */
  run(session: Session, args: Args): void
  /** Calls `run` after the current event loop iteration. */
  soon(run: () => void): void
  /** The relay next to the peer, if the link to it was relayed and is down. */
  formerRelayTo(peerId: string): string | undefined
  /** Called before a client gets the reply to a flush or swap that another node ran on its behalf. */
  onDatabasesChanged(): void
  /** Called before a client gets the result of a request that was blocked at this peer. */
  onWaitResult(peerId: string): void
}
