/**
 * The parameters and classes in which an edge node differs from a data node. Components get these values, and do not ask on which
 * kind of node they run. Those that an edge node lacks, or builds from other parts, are chosen in topology.ts and controllers.ts.
 */
import { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import { CatalogFollower, OrderedCatalogSync } from '../../mesh/services/catalogs/ordered-catalog-sync.ts'
import { PlacementController, PlacementFollower } from '../control/placement-controller.ts'
import { EdgeReplication } from '../edge/edge-replication.ts'

export interface NodeProfile {
  /** Whether the node opens a bus port, so that peers can dial it. */
  readonly acceptsLinks: boolean
  /** Whether the node runs PUBLISH itself, and sends the messages to the nodes that have subscribers. */
  readonly broadcastsMessages: boolean
  /** Whether SCRIPT and FUNCTION wait for the links, as requests with keys do. */
  readonly scriptsNeedLinks: boolean
  /** Whether a forwarded request may be queued on a link that is still being dialed. Otherwise it is retried. */
  readonly queuesWhileDialing: boolean
  /** Whether the mesh takes note of the users and directives in the node's own configuration. */
  readonly sharesConfiguration: boolean
  /** Whether the node warns of a wall clock that differs from those of its peers. */
  readonly comparesClocks: boolean
  /** The size at which a catalog is divided into several frames. */
  readonly catalogFrameBytes: number
  readonly OrderedSync: typeof OrderedCatalogSync
  readonly Placement: typeof PlacementController
  readonly Replication: typeof MeshReplication
}

export const DATA_NODE: NodeProfile = {
  acceptsLinks: true,
  broadcastsMessages: true,
  scriptsNeedLinks: false,
  queuesWhileDialing: true,
  sharesConfiguration: true,
  comparesClocks: true,
  catalogFrameBytes: Number.POSITIVE_INFINITY,
  OrderedSync: OrderedCatalogSync,
  Placement: PlacementController,
  Replication: MeshReplication,
}

export const EDGE_NODE: NodeProfile = {
  // It may be behind NAT, or share its address with other edge nodes.
  acceptsLinks: false,
  // Subscribers would be disconnected whenever it is frozen.
  broadcastsMessages: false,
  // Without its links, it would reply from a stale script cache.
  scriptsNeedLinks: true,
  // A peer's advertised address may be unreachable, and no failure detector ends the dial. The request would miss the next primary.
  queuesWhileDialing: false,
  // It starts frequently, always with the files from its image, which must not override the mesh's.
  sharesConfiguration: false,
  // It stores no keys, so it needs only the mesh time.
  comparesClocks: false,
  // The whole script catalog may exceed the frame limit for edge nodes (edge-policy.ts).
  catalogFrameBytes: 2 ** 20,
  OrderedSync: CatalogFollower,
  Placement: PlacementFollower,
  Replication: EdgeReplication,
}
