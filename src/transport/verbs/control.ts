/** Verbs that operate the mesh: membership, failover, health, catalogs, backups and cold starts. */
import { isBytes, isCount, isFlag, isId, isName, isU32 } from '../../../gossip/index.ts'
import { bodyBytesMax, longBodyBytesMax } from '../frame.ts'
import { empty, type Fields, isText, notice, tuple } from '../verb-spec.ts'

const commitReport = tuple<[commitMs: number, localMs: number, isStalled: boolean]>(isCount, isCount, isFlag)
/** Entries of a catalog (catalog-sync.ts). Field: version of the catalog's last flush. Reply: the receiver's digest. */
const catalog = {
  waitsForDisk: true,
  isMetadata: true,
  kind: 'control',
  fields: tuple<[flushVersion: number]>(isCount),
  bodyBytesMax: longBodyBytesMax,
  reply: { fields: tuple<[digest: number]>(isU32), bodyBytesMax: 0 },
} as const

const isOrderedCatalog = (value: unknown): value is number => value === 0 || value === 1
const catalogPosition = tuple<[era: number, epoch: number, shard: number, term: number, index: number]>(
  isCount,
  isCount,
  isCount,
  isCount,
  isCount,
)

export const controlVerbs = {
  /** Body: one gossip packet. */
  gossip: {
    number: 16,
    name: 'gossip',
    kind: 'control',
    isRoutine: true,
    fields: [],
    bodyBytesMax,
    reply: undefined,
  },
  /** Asks the receiver to become the primary (src/node/failover/failover.ts). The refusal is empty if it has. */
  failover: {
    number: 120,
    name: 'failover',
    fields: tuple<[isForced: boolean, timeoutMs: number]>(isFlag, isU32),
    bodyBytesMax: 0,
    reply: { fields: tuple<[refusal: string]>(isText(4096)), bodyBytesMax: 0 },
  },
  /** Precedes a failover to the sender. Reply: whether the receiver serves as the primary, and has hints for the sender. */
  failoverCheck: {
    number: 121,
    name: 'failover-check',
    fields: [],
    bodyBytesMax: 0,
    reply: { fields: tuple<[isServing: boolean, isBehind: boolean]>(isFlag, isFlag), bodyBytesMax: 0 },
  },
  /** Measures a round trip between two owners, and carries their estimates (src/node/failover/commit-times.ts). */
  commitTime: {
    ...notice,
    number: 122,
    name: 'commit-time',
    isRoutine: true,
    isPausable: true,
    fields: commitReport,
    reply: { fields: commitReport, bodyBytesMax: 0 },
  },
  /** A management request (src/node/management/). Body and reply are JSON; an empty reply means the receiver is busy. */
  manage: {
    number: 100,
    name: 'manage',
    kind: 'control',
    isRoutine: true,
    isPausable: true,
    fields: tuple<[name: string]>(isName(32)),
    bodyBytesMax: 2 ** 18,
    reply: { fields: [], bodyBytesMax: 2 ** 18 },
  },
  /**
   * Opens a point-in-time snapshot (src/node/control/mesh-snapshots.ts). Body: a byte for each slot, 1 if it is wanted. Reply: the id of the snapshot,
   * and its slots in the same form.
   */
  snapshotOpen: {
    number: 113,
    name: 'snapshot-open',
    isForEdgeKeys: true,
    isPausable: true,
    fields: [],
    bodyBytesMax: 2 ** 14,
    reply: { fields: tuple<[id: number]>(isU32), bodyBytesMax: 2 ** 14 },
  },
  /** The id of a snapshot, and the number of bytes read so far. Reply: whether this is the last chunk, and its bytes. */
  snapshotRead: {
    number: 114,
    name: 'snapshot-read',
    isForEdgeKeys: true,
    isPausable: true,
    fields: tuple<[id: number, offset: number]>(isU32, isCount),
    bodyBytesMax: 0,
    reply: { fields: tuple<[isLast: boolean]>(isFlag), bodyBytesMax },
  },
  snapshotClose: {
    ...notice,
    number: 115,
    name: 'snapshot-close',
    isForEdgeKeys: true,
    fields: tuple<[id: number]>(isU32),
  },
  scripts: { ...catalog, number: 70, name: 'scripts', isForEdgeKeys: true },
  /** The users or the function libraries. Body: an update (ordered-catalog-sync.ts). */
  catalog: {
    ...notice,
    number: 71,
    name: 'catalog',
    isForDataNodesOnly: true,
    fields: tuple<[catalog: number, meshId: number, historyId: string]>(isOrderedCatalog, isCount, isId),
    bodyBytesMax: longBodyBytesMax,
  },
  /** Reply: the position that the receiver has stored. */
  catalogPosition: {
    ...catalog,
    number: 74,
    name: 'catalog-position',
    isForEdgeKeys: true,
    fields: tuple<[catalog: number]>(isOrderedCatalog),
    bodyBytesMax: 0,
    reply: { fields: catalogPosition, bodyBytesMax: 0 },
  },
  /** Membership update for an edge node. Body: the members. */
  members: {
    number: 90,
    name: 'members',
    fields: tuple<
      [
        replicationFactor: number,
        orderVersion: number,
        order: Uint8Array,
        epoch: number,
        placementMode: string,
        preferredId: string,
      ]
    >(isU32, isCount, isBytes(16), isU32, isName(16), isText(256)),
    bodyBytesMax,
    reply: empty,
  },
  /** Requests an edge node's stats (src/node/edge/edge-reports.ts). The reply is JSON, and is not trusted. */
  edgeReport: {
    ...notice,
    number: 97,
    name: 'edge-report',
    isRoutine: true,
    fields: [],
    reply: { fields: [], bodyBytesMax: 4096 },
  },
  /** Requests the stats of all edge nodes that are connected to a data node. The reply is JSON. */
  edgeList: {
    ...notice,
    number: 98,
    name: 'edge-list',
    isRoutine: true,
    fields: [],
    reply: { fields: [], bodyBytesMax: 2 ** 20 },
  },
  /** The latest value of one topic of the sender's state (announcements.ts), which checks the values. */
  announcement: {
    ...notice,
    number: 83,
    name: 'announcement',
    isForDataNodesOnly: true,
    // An offset must be read in order with the log entries.
    kind: 'data',
    isRoutine: true,
    fields: tuple<[topic: string, version: number, values: Fields]>(isName(16), isCount, Array.isArray),
  },
  /** The sender has named the receiver as the master in a SENTINEL reply (control/sentinel-clients.ts). */
  namedMaster: {
    ...notice,
    number: 84,
    name: 'named-master',
    isRoutine: true,
    isForEdgeKeys: true,
    fields: [],
  },
  /** Relays a busy notice (a blocked node's "still alive" datagram) to an edge node, or along a relayed link. */
  busyNotice: {
    ...notice,
    number: 91,
    name: 'busy-notice',
    fields: tuple<[id: string, generation: number, sentMs: number]>(isId, isCount, isCount),
  },
  /** The key for datagrams to the sender with tls-cluster, and gossip that cannot use UDP (transport/datagrams.ts). */
  datagramKey: {
    ...notice,
    number: 101,
    name: 'datagram-key',
    isRoutine: true,
    fields: tuple<[key: Uint8Array]>(isBytes(32)),
  },
  datagram: { ...notice, number: 102, name: 'datagram', isRoutine: true, fields: [], bodyBytesMax: 2 ** 16 },
  /** Mesh-wide values set with CONFIG SET (catalogs/directives.ts). */
  directives: { ...catalog, number: 93, name: 'directives' },
  /** The users from the files of the node that has started last (catalogs/users.ts). */
  userFile: { ...catalog, number: 94, name: 'user-file' },
  /** The signature of an HTTP request (catalogs/used-signatures.ts). Reply: whether it is new to the receiver. */
  signature: {
    ...notice,
    number: 95,
    name: 'signature',
    isForEdgeKeys: true,
    fields: tuple<[timeMs: number, signature: Uint8Array, tokenName: string]>(
      isCount,
      isBytes(32),
      isName(32),
    ),
    reply: { fields: tuple<[isNew: boolean]>(isFlag), bodyBytesMax: 0 },
  },
} as const
