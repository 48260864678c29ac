/**
 * The options of a Membership.
 */
import type { GenerationSettings } from './generation.ts'
import type { MonitorConfig } from './heartbeats/heartbeat-stages.ts'
import type { JoinVerdict } from './mesh-identity.ts'
import type { Address } from './ports.ts'
import type { SplitBrainSettings } from './split-brain/settings.ts'
import type { SwimConfig } from './swim/config.ts'
import type { MessageSink } from './user-messages.ts'

export interface MembershipOptions {
  /** The name of the mesh: packets of other meshes are ignored. */
  readonly cluster: string
  readonly swim?: Partial<SwimConfig>
  readonly agreement?: GenerationSettings['agreement']
  readonly splitBrain?: SplitBrainSettings
  readonly lease?: GenerationSettings['lease']
  /** Direct heartbeats in addition to probes, sent to all peers or to `sampleCount` peers at a time. Default: none. */
  readonly heartbeats?: Partial<MonitorConfig>
  /** See MonitorPorts.onMissed. */
  readonly onHeartbeatMissed?: (id: string) => void
  /** Keys of 16, 24 or 32 bytes. The first is used to encrypt. Without keys, only the mesh name keeps unknown peers out. */
  readonly keys?: readonly Uint8Array[]
  /**
   * Set this instead of `keys` if the ports encrypt and authenticate every datagram and stream. Packets are still bound
   * to their receiver and checked for replays.
   */
  readonly isTransportSecure?: boolean
  /** See MessengerHooks. */
  readonly receiverAt?: (address: Address) => string | undefined
  readonly sink?: MessageSink
  /**
   * Maps an address to a canonical name, so that several addresses of one machine compare equal. Default: the address
   * itself.
   */
  readonly canonicalAddress?: (address: Address) => string
  /** Minimum number of nodes needed to bootstrap a mesh. Default: 1. */
  readonly expectedCount?: number
  /** Bootstrap only when every seed is present. By default a majority is enough. */
  readonly needsAllSeeds?: boolean
  /** Initial settings for a mesh that this node bootstraps. */
  readonly settings?: Readonly<Record<string, string>>
  /** A mesh in which a member has held data never joins another one (mesh-identity.ts). Default: no data. */
  readonly holdsData?: () => boolean
  /**
   * True if the application's own consensus in this mesh is still alive, although gossip may never have admitted this node.
   * A bootstrap then forms the member list again under the same mesh ID.
   */
  readonly isMeshAlive?: () => boolean
  /**
   * True on at most one node at a time, which the application's own consensus has elected. If the mesh has removed that node,
   * it stops waiting for unreachable members, and may form the member list again without a majority of the former ones.
   */
  readonly leadsMesh?: () => boolean
  /** True while the application cannot switch meshes, even if the current one is empty. */
  readonly isBusy?: () => boolean
  /** Called before this node joins the mesh of the node at `address`. Default: any mesh with the same name is allowed. */
  readonly verifyMesh?: (meshId: number, address: Address) => JoinVerdict
  /** Members without seeds. They get beacons (periodic announcements) to find the mesh after a restart. Default: none. */
  readonly seedless?: () => readonly Address[]
  /** Whether to rejoin as a new generation after being downed or removed. Default: true. */
  readonly isRejoining?: boolean
  readonly onListenerError?: (error: unknown) => void
  /** Whether a stream to the node is open. Set it only if the application keeps one to every live node. */
  readonly hasStream?: (id: string) => boolean
}
