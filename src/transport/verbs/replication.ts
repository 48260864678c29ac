/** Verbs that the owners of a slot exchange: writes, reads, leases, elections, rebalancing and repair. */
import { isCount, isFlag, isOneOf, isU32 } from '../../../gossip/index.ts'
import { bodyBytesMax, longBodyBytesMax } from '../frame.ts'
import { empty, long, notice, tuple } from '../verb-spec.ts'
import { bytesOnly, contexts, isFingerprint, values } from './shapes.ts'

const transferReply = {
  fields: tuple<[applied: number, outdated: number, late: number, refused: number]>(
    isU32,
    isU32,
    isU32,
    isU32,
  ),
  bodyBytesMax: 0,
} as const

export const replicationVerbs = {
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
   * A batch of effects, followed by tail marks (tail-codec.ts). A mark gives a tail's version range. Fields: batch
   * number, previous batch on this link, oldest outstanding batch, whether a reply is waiting on it, length of the
   * effects, last stable batch.
   */
  effects: {
    ...long,
    number: 18,
    name: 'effects',
    fields: tuple<
      [number: number, previous: number, floor: number, isAwaited: boolean, length: number, stable: number]
    >(isCount, isCount, isCount, isFlag, isU32, isCount),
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
    reply: transferReply,
  },
  /** Like `transfer`, for entries held by a quorum of their owners. */
  transferCommitted: {
    number: 28,
    name: 'transfer-committed',
    waitsForDisk: true,
    fields: [],
    bodyBytesMax: longBodyBytesMax,
    reply: transferReply,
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
  /** The sender's replication offset, and whether the receiver lacks earlier writes (replication-offsets.ts). */
  offset: {
    ...notice,
    number: 109,
    name: 'offset',
    kind: 'data',
    isRoutine: true,
    fields: tuple<[offset: number, isBehind: boolean]>(isCount, isFlag),
  },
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
} as const
