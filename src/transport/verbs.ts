/**
 * Defines the verbs (message types) of the peer protocol.
 *
 * Each definition declares what a link validates before a handler sees the frame: its fields, its maximum body size and
 * the shape of its reply. The component that owns a verb binds a handler to its name in its constructor. To add a verb,
 * define it with an unused number and call `bind` once. The compiler checks senders and handlers against the same
 * definitions (verb-spec.ts).
 *
 * A `fingerprint` field is a hash of the sender's slot-to-node assignment. An edge node is a proxy that stores no data;
 * `isForEdgeKeys` marks the verbs allowed with its restricted credential.
 */
import { isBytes, isCount, isFlag, isId, isName, isOneOf, isU32 } from '../../gossip/index.ts'
import { bodyBytesMax, longBodyBytesMax } from './frame.ts'
import { linkVerbs } from './link-verbs.ts'
import { routeVerbs } from './relay/route.ts'
import {
  empty,
  type FieldsOf,
  isText,
  long,
  notice,
  type ReplyFieldsOf,
  tuple,
  type VerbSpec,
} from './verb-spec.ts'

export type { VerbSpec }

/** Peer protocol version. Peers with a different version are refused. */
export const PROTOCOL = 2

export const verbNumberMax = 127
/** Verbs up to this number are handled by the link itself. */
export const linkVerbNumberMax = 15

const COLD_START_STAGES = ['joining', 'member', 'discovering', 'recovering'] as const
export type ColdStartStage = (typeof COLD_START_STAGES)[number]

const isFingerprint = isCount
const commitReport = tuple<[commitMs: number, localMs: number, isStalled: boolean]>(isCount, isCount, isFlag)
const bytesOnly = { fields: [], bodyBytesMax } as const
const contexts = { fields: tuple<[number: number]>(isCount), bodyBytesMax, reply: undefined }
const values = { fields: [], bodyBytesMax: longBodyBytesMax } as const
/**
 * Entries of a catalog, a replicated last-writer-wins map (catalog-sync.ts). Field: version of the catalog's last
 * flush. Reply: the receiver's digest.
 */
const catalog = {
  waitsForDisk: true,
  isMetadata: true,
  kind: 'control',
  fields: tuple<[flushVersion: number]>(isCount),
  bodyBytesMax: longBodyBytesMax,
  reply: { fields: tuple<[digest: number]>(isU32), bodyBytesMax: 0 },
} as const

export function isOpenToEdgeKeys({ isForEdgeKeys, number }: VerbSpec): boolean {
  return isForEdgeKeys === true || number <= linkVerbNumberMax
}

export const verbs = {
  ...linkVerbs,
  ...routeVerbs,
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
  /**
   * Forwards raw requests to their slots' primary. Fields: placement fingerprint, number of the previous frame (0 =
   * none), and the write permit: a fencing token generation and a deadline for starting writes (fencing.ts).
   *
   * Reply: the raw replies. If the previous frame has not arrived, nothing is executed and the reply identifies the
   * last frame received. The reply fields are for replicas with a read lease: the last replication batch they must have
   * applied, and the last stable batch (the newest whose writes they may serve).
   */
  forward: {
    number: 17,
    name: 'forward',
    isForEdgeKeys: true,
    kind: 'request',
    isPausable: true,
    fields: tuple<
      [fingerprint: number, previousFrame: number, permitGeneration: number, permitDeadlineMs: number]
    >(isFingerprint, isU32, isCount, isCount),
    bodyBytesMax: longBodyBytesMax,
    reply: { ...values, fields: tuple<[lastBatch: number, stableBatch: number]>(isCount, isCount) },
  },
  /**
   * Fetches more of the replies that `forward` deferred. Fields: client number, byte count (0 if the client
   * disconnected), size of the largest reply that may be started, last frame the sender abandoned, and the permit for
   * deferred writes.
   *
   * Reply: reply chunks, or just the length of the next reply. Empty if nothing remains for that client.
   */
  fetch: {
    number: 56,
    name: 'fetch',
    isForEdgeKeys: true,
    isPausable: true,
    fields: tuple<
      [
        client: number,
        bytes: number,
        lengthMax: number,
        abandonedFrame: number,
        permitGeneration: number,
        permitDeadlineMs: number,
      ]
    >(isU32, isU32, isU32, isU32, isCount, isCount),
    bodyBytesMax: 0,
    reply: values,
  },
  /** Revokes all write permits that the sender has issued so far (fencing.ts). Refused while it has another link to the receiver. */
  revokePermits: {
    number: 125,
    name: 'revoke-permits',
    isForEdgeKeys: true,
    fields: [],
    bodyBytesMax: 0,
    reply: empty,
  },
  /**
   * Asks the receiver to confirm with a quorum that it is primary of these slots (fencing.ts). Body: { u16 slot }*, or
   * empty for all slots.
   */
  confirmPrimary: {
    number: 126,
    name: 'confirm-primary',
    isForEdgeKeys: true,
    fields: [],
    bodyBytesMax: 2 ** 15,
    reply: empty,
  },
  /**
   * Queries the outcome of early replies (sent before their writes committed), identified by number. Reply: the final
   * replies, or empty if the early ones were correct.
   */
  outcome: {
    number: 57,
    name: 'outcome',
    isPausable: true,
    fields: tuple<[earlyNumber: number]>(isCount),
    bodyBytesMax: 0,
    reply: values,
  },
  /**
   * Reports the last frame with retryable writes that the sender accepted (in-doubt-frames.ts). Fields: coordinator's
   * generation, frame number. Body: coordinator's ID.
   */
  frameAccepted: {
    ...notice,
    number: 60,
    name: 'frame-accepted',
    isRoutine: true,
    fields: tuple<[generation: number, frameNumber: number]>(isCount, isU32),
    bodyBytesMax: 256,
  },
  /** Asks for the last of the sender's frames that a dead primary accepted. Reply: the frame number, or 0 if unknown. */
  lastAccepted: {
    number: 61,
    name: 'last-accepted',
    fields: tuple<[primaryId: string, generation: number]>(isId, isCount),
    bodyBytesMax: 0,
    reply: { fields: tuple<[frameNumber: number]>(isU32), bodyBytesMax: 0 },
  },
  /** WAIT, sent to a primary (replica-waits.ts). Reply: how many replicas have the primary's writes. */
  countReplicas: {
    number: 58,
    name: 'count-replicas',
    isForEdgeKeys: true,
    fields: tuple<[fingerprint: number, requiredCount: number, isAof: boolean]>(isFingerprint, isU32, isFlag),
    bodyBytesMax: 0,
    reply: { fields: tuple<[count: number]>(isU32), bodyBytesMax: 0 },
  },
  /**
   * Polls for changed keys (mesh-wide/changed-keys.ts). Fields: subscription number, whether this starts the subscription,
   * whether to reply immediately. The reply field says whether there was a gap.
   */
  changedKeys: {
    number: 62,
    name: 'changed-keys',
    isForEdgeKeys: true,
    isPausable: true,
    isRoutine: true,
    fields: tuple<[number: number, isFirst: boolean, isUrgent: boolean]>(isCount, isFlag, isFlag),
    bodyBytesMax: 0,
    reply: { fields: tuple<[hasGap: boolean]>(isFlag), bodyBytesMax },
  },
  /** Invalidation messages for the client with this public ID. Reply: whether that client is connected to the receiver. */
  invalidate: {
    number: 63,
    name: 'invalidate',
    isPausable: true,
    fields: tuple<[publicId: number]>(isCount),
    bodyBytesMax,
    reply: { fields: tuple<[isConnected: boolean]>(isFlag), bodyBytesMax: 0 },
  },
  /**
   * WAIT, from a primary to a replica. The replica first acknowledges pending writes, then replies whether its copies
   * of the slots are complete enough to count toward WAIT.
   */
  isComplete: {
    number: 59,
    name: 'is-complete',
    fields: tuple<[fingerprint: number, isAof: boolean]>(isFingerprint, isFlag),
    bodyBytesMax: 0,
    reply: { fields: tuple<[qualifies: boolean]>(isFlag), bodyBytesMax: 0 },
  },
  /**
   * A batch of effects (replicated changes), followed by tail marks (tail-codec.ts). A tail is the uncommitted writes
   * of multi-key commands, kept or rolled back as a unit; a mark gives its version range. Fields: batch number,
   * previous batch on this link, oldest outstanding batch, whether a reply is waiting on it, length of the effects,
   * last stable batch.
   */
  effects: {
    ...long,
    number: 18,
    name: 'effects',
    fields: tuple<
      [number: number, previous: number, floor: number, isAwaited: boolean, length: number, stable: number]
    >(isCount, isCount, isCount, isFlag, isU32, isCount),
  },
  /** Trace contexts for the `forward` or `effects` frame that follows (frame-contexts.ts). Each has the kind of that frame. */
  forwardContexts: {
    ...contexts,
    number: 110,
    name: 'forward-contexts',
    isForEdgeKeys: true,
    kind: 'request',
  },
  effectContexts: { ...contexts, number: 111, name: 'effect-contexts' },
  /**
   * Asks the primary whether the tails with these marks are committed. Field: whether to send those that are not.
   * Reply: snapshots.
   */
  tails: {
    number: 81,
    name: 'tails',
    waitsForDisk: true,
    fields: tuple<[wantsEntries: boolean]>(isFlag),
    bodyBytesMax,
    reply: values,
  },
  /** A new primary collects the tails of the slots for which it was elected (tail-recovery.ts). */
  collectTails: {
    ...long,
    number: 82,
    name: 'collect-tails',
    waitsForDisk: true,
    fields: [],
    reply: values,
  },
  /** Asks the primary for digests of the slots in the body. Reply: its wall time, and each slot's term and digest. */
  slotDigests: {
    number: 87,
    name: 'slot-digests',
    fields: [],
    bodyBytesMax,
    reply: { fields: tuple<[wallMs: number]>(isCount), bodyBytesMax },
  },
  /** A replica requests or renews a read lease (lease-protocol.ts). `databaseOrder` identifies its SWAPDB mapping. */
  lease: {
    number: 88,
    name: 'lease',
    fields: tuple<[reads: number, roundTripMs: number, databaseOrder: number]>(isCount, isCount, isU32),
    bodyBytesMax: 0,
    reply: {
      fields: tuple<[generation: number, last: number, stable: number, wallMs: number]>(
        isCount,
        isCount,
        isCount,
        isCount,
      ),
      bodyBytesMax: 0,
    },
  },
  /** The reply confirms that the receiver no longer uses the sender's lease. */
  revoke: { number: 89, name: 'revoke', fields: [], bodyBytesMax: 0, reply: empty },
  /** Body: keys that the holder of a lease has read. */
  touched: { ...long, number: 96, name: 'touched', fields: [] },
  /**
   * The number and the term of the sender's placement epoch, which advances on switches between single-primary and
   * sharded mode. A link sends it before the first frame of that epoch.
   */
  epoch: {
    number: 85,
    name: 'epoch',
    waitsForDisk: true,
    isForEdgeKeys: true,
    fields: tuple<[number: number, term: number]>(isU32, isU32),
    bodyBytesMax: 0,
    reply: undefined,
  },
  /**
   * A primary that has stopped serving for such a mode switch asks the owners to record that it served requests in its
   * term (placement-switch.ts).
   */
  seal: {
    number: 86,
    name: 'seal',
    waitsForDisk: true,
    fields: tuple<[fingerprint: number, term: number]>(isFingerprint, isU32),
    bodyBytesMax: 0,
    reply: empty,
  },
  /** All batches up to this number are applied. Body: any effects in them that were not applied. */
  acknowledge: {
    number: 19,
    name: 'acknowledge',
    fields: tuple<[upTo: number]>(isCount),
    bodyBytesMax,
    reply: undefined,
  },
  /**
   * Reads the keys in the body. Field: 0 for versions only, otherwise whole entries. The reply field is the number of
   * keys covered.
   */
  read: {
    number: 20,
    name: 'read',
    waitsForDisk: true,
    isPausable: true,
    fields: tuple<[flags: number]>(isU32),
    bodyBytesMax,
    reply: { fields: tuple<[count: number]>(isU32), bodyBytesMax: longBodyBytesMax },
  },
  /** Requests digests of the slots in the body. */
  digests: {
    number: 22,
    name: 'digests',
    waitsForDisk: true,
    fields: tuple<[fingerprint: number]>(isFingerprint),
    bodyBytesMax,
    reply: bytesOnly,
  },
  /**
   * Streams the entries and tombstones of the slots in the body. Fields: cursor within the first slot, exclusive lower
   * version bound, whether the requester is a candidate for primary that already has the tail. Reply fields: number of
   * completed slots, cursor within the next slot, whether the responder is serving clients.
   */
  stream: {
    number: 50,
    name: 'stream',
    waitsForDisk: true,
    isPausable: true,
    fields: tuple<[startCursor: number, afterVersion: number, isClaimant: boolean]>(isCount, isCount, isFlag),
    bodyBytesMax,
    reply: {
      fields: tuple<[sentCount: number, cursor: number, isServing: boolean]>(isU32, isCount, isFlag),
      bodyBytesMax: longBodyBytesMax,
    },
  },
  /**
   * Notifies a stale primary that the sender has voted for another node as primary of these slots. Body: { u16 slot |
   * u32 term }*.
   */
  stalePrimaries: {
    number: 51,
    name: 'stale-primaries',
    fields: tuple<[fingerprint: number]>(isFingerprint),
    bodyBytesMax,
    reply: empty,
  },
  /**
   * Checks that the sender is still primary of these slots (read-index.ts). Field: whether the body starts with each
   * database's last FLUSHDB version.
   * Body: { u16 slot | u32 term }*.
   * Reply: the slots that the receiver does not confirm, as { u16 index | u32 promised term }*.
   */
  readIndex: {
    number: 52,
    name: 'read-index',
    fields: tuple<[hasFlushMarks: boolean]>(isFlag),
    bodyBytesMax,
    reply: bytesOnly,
  },
  /**
   * Leadership transfer: the sender is about to query slots and, if ready, start elections for those whose preferred
   * primary it is. The receiver replies once all work it started as their primary has finished.
   */
  yield: {
    number: 53,
    name: 'yield',
    isPausable: true,
    fields: tuple<[fingerprint: number, isReady: boolean]>(isFingerprint, isFlag),
    bodyBytesMax: 0,
    reply: empty,
  },
  /** Asks the receiver to become the primary (mesh/failover/failover.ts). The refusal is empty if it has. */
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
  /** Measures a round trip between two owners, and carries their estimates (mesh/failover/commit-times.ts). */
  commitTime: {
    ...notice,
    number: 122,
    name: 'commit-time',
    isRoutine: true,
    isPausable: true,
    fields: commitReport,
    reply: { fields: commitReport, bodyBytesMax: 0 },
  },
  /** Pub/sub messages for the receiver's subscribers. */
  publish: {
    number: 23,
    name: 'publish',
    isForEdgeKeys: true,
    fields: tuple<[count: number]>(isU32),
    bodyBytesMax: longBodyBytesMax,
    reply: undefined,
  },
  /** Requests a page of a slot's versions. The reply field is the next cursor, or 0 after the last page. */
  versions: {
    number: 25,
    name: 'versions',
    waitsForDisk: true,
    fields: tuple<[slot: number, cursor: number]>(isU32, isCount),
    bodyBytesMax: 0,
    reply: { fields: tuple<[nextCursor: number]>(isCount), bodyBytesMax },
  },
  /**
   * Body: a page of the sender's versions (slot-exchange.ts). Reply: the indexes of the rows that the receiver wants,
   * or of those that its purge marks show to be deleted.
   */
  offer: {
    number: 26,
    name: 'offer',
    waitsForDisk: true,
    fields: tuple<[select: 'wanted' | 'deleted']>(isOneOf('wanted', 'deleted')),
    bodyBytesMax,
    reply: bytesOnly,
  },
  /**
   * Whole entries and tombstones that an owner missed. Reply: how many were applied, outdated, late (possibly deleted
   * since), refused.
   */
  transfer: {
    number: 27,
    name: 'transfer',
    waitsForDisk: true,
    fields: [],
    bodyBytesMax: longBodyBytesMax,
    reply: {
      fields: tuple<[applied: number, outdated: number, late: number, refused: number]>(
        isU32,
        isU32,
        isU32,
        isU32,
      ),
      bodyBytesMax: 0,
    },
  },
  /** Like `transfer`, for entries held by a quorum of their owners. */
  transferCommitted: {
    number: 28,
    name: 'transfer-committed',
    waitsForDisk: true,
    fields: [],
    bodyBytesMax: longBodyBytesMax,
    reply: {
      fields: tuple<[applied: number, outdated: number, late: number, refused: number]>(
        isU32,
        isU32,
        isU32,
        isU32,
      ),
      bodyBytesMax: 0,
    },
  },
  /** Requests nodes of the Merkle tree over the slots two owners share. Body: the parent nodes. */
  tree: {
    number: 29,
    name: 'tree',
    waitsForDisk: true,
    isRoutine: true,
    fields: tuple<[fingerprint: number, level: number]>(isFingerprint, isU32),
    bodyBytesMax,
    reply: bytesOnly,
  },
  /** Requests point-in-time bucket digests for some slots. */
  bucketDigests: {
    number: 30,
    name: 'bucket-digests',
    waitsForDisk: true,
    fields: tuple<[fingerprint: number]>(isFingerprint),
    bodyBytesMax,
    reply: bytesOnly,
  },
  /** Versions in some buckets. Reply: which of them are new to the receiver, and its own versions in those buckets. */
  compare: {
    number: 31,
    name: 'compare',
    waitsForDisk: true,
    fields: tuple<[fingerprint: number]>(isFingerprint),
    bodyBytesMax,
    reply: bytesOnly,
  },
  /**
   * Flushes a database. Fields: 1-based physical database number (0 = all), version to delete up to (0 = everything
   * currently present), and a write permit for the latter case (fencing.ts). Reply: the version up to which the
   * receiver deleted.
   */
  flush: {
    number: 32,
    name: 'flush',
    waitsForDisk: true,
    isPausable: true,
    fields: tuple<[number: number, version: number, permitGeneration: number, permitDeadlineMs: number]>(
      isU32,
      isCount,
      isCount,
      isCount,
    ),
    bodyBytesMax: 0,
    reply: { fields: tuple<[version: number]>(isCount), bodyBytesMax: 0 },
  },
  /** The logical-to-physical database mapping, one byte per database. Field: version of the mapping. */
  databaseOrder: {
    number: 33,
    name: 'database-order',
    waitsForDisk: true,
    isMetadata: true,
    isPausable: true,
    fields: tuple<[version: number]>(isCount),
    bodyBytesMax: 16,
    reply: empty,
  },
  /** Asks a primary to evict keys because the sender, a replica, is low on memory. */
  evict: {
    number: 54,
    name: 'evict',
    fields: tuple<[bytes: number]>(isCount),
    bodyBytesMax: 0,
    reply: { fields: tuple<[freedBytes: number]>(isCount), bodyBytesMax: 0 },
  },
  /**
   * Fields: whether the sender is out of space, and whether that is disk space. While it is, the receiver refuses
   * writes that need space there.
   */
  outOfSpace: {
    number: 55,
    name: 'out-of-space',
    fields: tuple<[isFull: boolean, isDiskFull: boolean]>(isFlag, isFlag),
    bodyBytesMax: 0,
    reply: empty,
  },
  /** The receiver replies once all of its earlier writes have committed or no longer can. */
  drain: {
    number: 34,
    name: 'drain',
    isForEdgeKeys: true,
    kind: 'request',
    isPausable: true,
    fields: [],
    bodyBytesMax: 0,
    reply: empty,
  },
  /** The receiver replies once all earlier messages have been delivered to its subscribers. */
  delivered: {
    number: 40,
    name: 'delivered',
    isForEdgeKeys: true,
    isPausable: true,
    fields: [],
    bodyBytesMax: 0,
    reply: empty,
  },
  /**
   * The sender's subscriber counts (subscriber-counts.ts). Fields: whether they replace all earlier counts, whether the
   * receiver should send all of its own, and whether it should include its edge nodes.
   */
  subscribers: {
    ...long,
    number: 64,
    name: 'subscribers',
    isForEdgeKeys: true,
    kind: 'control',
    fields: tuple<[isFullSync: boolean, requestsResync: boolean, isRelay: boolean]>(isFlag, isFlag, isFlag),
    reply: empty,
  },
  /**
   * A command about clients or the slow log (mesh-wide/observers.ts). Fields: whether to use RESP3, whether to include edge
   * nodes. Reply: raw replies.
   */
  nodeCommand: {
    ...long,
    number: 65,
    name: 'node-command',
    isForEdgeKeys: true,
    kind: 'control',
    fields: tuple<[isResp3: boolean, shouldRelay: boolean]>(isFlag, isFlag),
    reply: values,
  },
  /** Looks up one of the receiver's clients by number. Reply: its address and name, empty if it has disconnected. */
  clientName: {
    ...notice,
    number: 66,
    name: 'client-name',
    fields: tuple<[clientNumber: number]>(isU32),
    reply: { fields: tuple<[address: string, name: string]>(isText(256), isText(256)), bodyBytesMax: 0 },
  },
  /**
   * A blocking request with no deadline. Fields: the sender's wait number (increasing), request header, client flags,
   * write permit. The reply says whether the wait was admitted; the client's reply follows in a `wait-result` frame.
   */
  wait: {
    number: 44,
    name: 'wait',
    isForEdgeKeys: true,
    kind: 'request',
    isPausable: true,
    fields: tuple<
      [waitId: number, head: number, clientFlags: number, permitGeneration: number, permitDeadlineMs: number]
    >(isCount, isU32, isU32, isCount, isCount),
    bodyBytesMax: longBodyBytesMax,
    reply: { fields: tuple<[isAccepted: boolean]>(isFlag), bodyBytesMax: 0 },
  },
  /** Cancels the sender's waits in an inclusive range of wait numbers. Those still blocked get a nil reply. */
  cancelWaits: {
    number: 45,
    name: 'cancel-waits',
    isForEdgeKeys: true,
    isPausable: true,
    fields: tuple<[first: number, last: number]>(isCount, isCount),
    bodyBytesMax: 0,
    reply: empty,
  },
  /**
   * The result of a wait: its number (0 = all waits) and its reply. Interim frames may precede it: one without a body
   * means the result is being committed, and one with a body carries the rewritten form in which the request is
   * blocked. The last field is a batch the receiver must have applied, or 0.
   */
  waitResult: {
    number: 46,
    name: 'wait-result',
    isPausable: true,
    fields: tuple<[waitId: number, isFinal: boolean, batch: number]>(isCount, isFlag, isCount),
    bodyBytesMax: longBodyBytesMax,
    reply: empty,
  },
  /** A management request (mesh/management/). Body and reply are JSON; an empty reply means the receiver is busy. */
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
   * Opens a point-in-time snapshot (node/mesh-snapshots.ts). Body: a byte for each slot, 1 if it is wanted. Reply: the id of the snapshot,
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
  /**
   * Cold-start recovery (disk/cold-start-recovery.ts). Body: names of the missing nodes, once the sender is refusing requests
   * because of them. Reply: whether the receiver knows of a mesh, and its persisted membership record as JSON.
   */
  coldStart: {
    number: 103,
    name: 'cold-start',
    fields: [],
    bodyBytesMax: 1024,
    reply: { fields: tuple<[stage: ColdStartStage]>(isOneOf(...COLD_START_STAGES)), bodyBytesMax },
  },
  /** disk/history-checkpoints.ts: has the receiver durably recovered its slots under this configuration? */
  hasRecovered: {
    number: 107,
    name: 'has-recovered',
    waitsForDisk: true,
    fields: tuple<[configurationHash: number]>(isCount),
    bodyBytesMax: 0,
    reply: { fields: tuple<[hasRecovered: boolean]>(isFlag), bodyBytesMax: 0 },
  },
  /** disk/disk-majority.ts. Reply: the receiver's highest term before this configuration. Body: its owner history. */
  ownerHistory: {
    number: 108,
    name: 'owner-history',
    waitsForDisk: true,
    fields: tuple<[configurationHash: number]>(isCount),
    bodyBytesMax: 0,
    reply: { fields: tuple<[priorTerm: number]>(isU32), bodyBytesMax },
  },
  /**
   * clocks/clock-reports.ts: the sender's wall time, its mesh time (0: unknown), and how far the receiver's wall clock is ahead of
   * its own. Body: the slots for which it is the acting primary.
   */
  clock: {
    ...notice,
    number: 104,
    name: 'clock',
    isRoutine: true,
    fields: tuple<[wallMs: number, meshTimeMs: number, leadMs: number]>(isCount, isCount, isCount),
    bodyBytesMax: 2 ** 16,
  },
  /** The sender's replication offset, and whether the receiver lacks earlier writes (replication-offsets.ts). */
  offset: {
    ...notice,
    number: 109,
    name: 'offset',
    kind: 'data',
    isRoutine: true,
    fields: tuple<[offset: number, isBehind: boolean]>(isCount, isFlag),
  },
  scripts: { ...catalog, number: 70, name: 'scripts', isForEdgeKeys: true },
  libraries: { ...catalog, number: 71, name: 'libraries', isForEdgeKeys: true },
  /** A script KILL or STATS command. Reply: the command's reply, or empty if no script is running. */
  runningScript: {
    number: 72,
    name: 'running-script',
    isForEdgeKeys: true,
    kind: 'control',
    fields: tuple<[commandIndex: number, isResp3: boolean]>(isU32, isFlag),
    bodyBytesMax: 0,
    reply: values,
  },
  /** Makes every node refuse a script (refused-scripts.ts). */
  refusedScript: {
    ...notice,
    number: 73,
    name: 'refused-script',
    fields: tuple<[scriptId: string, durationMs: number]>(isName(40), isU32),
  },
  /**
   * Asks whether the receiver holds the keys in the body (script-rollback.ts). The confirmation is a separate verb,
   * because the sender is paused and ordinary replies are deferred during a pause.
   */
  holdsKeys: {
    ...notice,
    number: 74,
    name: 'holds-keys',
    fields: tuple<[queryId: number]>(isCount),
    bodyBytesMax,
  },
  keysHeld: { ...notice, number: 75, name: 'keys-held', fields: tuple<[queryId: number]>(isCount) },
  /** Digests of chunks of values (scrub-protocol.ts). */
  scrubDigests: {
    ...long,
    number: 76,
    name: 'scrub-digests',
    isRoutine: true,
    fields: [],
    reply: bytesOnly,
  },
  /** The whole value of one key, for a primary whose copy differs from the majority's. */
  scrubValue: {
    ...long,
    number: 77,
    name: 'scrub-value',
    isPausable: true,
    fields: [],
    reply: { fields: tuple<[version: number, term: number]>(isCount, isU32), bodyBytesMax: longBodyBytesMax },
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
        ringSize: number,
        preferredId: string,
      ]
    >(isU32, isCount, isBytes(16), isU32, isName(16), isU32, isText(256)),
    bodyBytesMax,
    reply: empty,
  },
  /** What the sender serves (control/service-reports.ts). Body: a bitmap of the slots that it serves as primary. */
  serviceReport: {
    number: 83,
    name: 'service-report',
    isRoutine: true,
    fields: tuple<[availableCount: number, isReady: boolean]>(isU32, isFlag),
    bodyBytesMax: 2 ** 11,
    reply: undefined,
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
  /** Pub/sub messages for edge nodes, which a data node only relays. */
  edgePublish: {
    ...long,
    number: 92,
    name: 'edge-publish',
    isForEdgeKeys: true,
    fields: tuple<[count: number]>(isU32),
  },
  /** Mesh-wide values set with CONFIG SET (catalogs/directives.ts). */
  directives: { ...catalog, number: 93, name: 'directives' },
  /** The ACL users (catalogs/users.ts). */
  users: { ...catalog, number: 94, name: 'users' },
  /** The time and the signature of a signed HTTP request (catalogs/used-signatures.ts). Reply: whether it is new to the receiver. */
  signature: {
    ...notice,
    number: 95,
    name: 'signature',
    isForEdgeKeys: true,
    fields: tuple<[timeMs: number, signature: Uint8Array]>(isCount, isBytes(32)),
    reply: { fields: tuple<[isNew: boolean]>(isFlag), bodyBytesMax: 0 },
  },
} as const satisfies Record<string, VerbSpec>

type VerbsByName = { [Spec in (typeof verbs)[keyof typeof verbs] as Spec['name']]: Spec }
export type VerbName = keyof VerbsByName
export type Verb<Name extends VerbName> = VerbsByName[Name]
export type VerbFields<Name extends VerbName> = FieldsOf<Verb<Name>>
export type ReplyFields<Name extends VerbName> = ReplyFieldsOf<Verb<Name>>
