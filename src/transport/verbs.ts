/**
 * Defines the verbs (message types) of the peer protocol.
 *
 * Each definition declares what a link validates before a handler sees the frame: its fields, its maximum body size and
 * the shape of its reply. The component that owns a verb binds a handler to its name in its constructor. To add a verb,
 * define it with an unused number and call `bind` once.
 */
import {
  type FieldCheck,
  isAddress,
  isBytes,
  isCount,
  isFlag,
  isId,
  isName,
  isOneOf,
  isU32,
  STAGES,
} from '../../gossip/index.ts'
import type { InputKind } from '../scheduling/pause.ts'
import { bodyBytesMax, longBodyBytesMax } from './frame.ts'

export interface ReplyShape {
  readonly fields: readonly FieldCheck[]
  readonly bodyBytesMax: number
}

export interface VerbSpec {
  /** Unique and below 128. 1 to 15 are reserved for link-level verbs. */
  readonly number: number
  readonly name: string
  readonly fields: readonly FieldCheck[]
  readonly bodyBytesMax: number
  /**
   * The deadline pauses while a peer is busy (pausable-clock.ts). Set for replies that clients wait on, and for replies
   * with whole entries: encoding a large collection can take seconds, and every retry would repeat that work.
   */
  readonly isPausable?: boolean
  /** Periodic background traffic, which does not count as activity on an idle node. */
  readonly isRoutine?: boolean
  /**
   * With persistence enabled, the frame and its reply are held until all earlier changes are synced, because the
   * receiver relies on them.
   */
  readonly waitsForDisk?: boolean
  /** Determines whether the frame is deferred while a long script runs. The default, `data`, is deferred. */
  readonly kind?: InputKind
  /** May be sent by a node that has only an edge key. The handler checks the request against that key's user. */
  readonly isForEdgeKeys?: boolean
  /** The shape of the reply, or undefined for a one-way verb. */
  readonly reply: ReplyShape | undefined
}

/** Peer protocol version. Peers with a different version are refused. */
export const PROTOCOL = 2

export const verbNumberMax = 127
/** Verbs up to this number are handled by the link itself. */
export const linkVerbNumberMax = 15

export const nonceBytes = 16
const proofBytes = 32
const layoutLengthMax = 3000
export const detailLengthMax = 200

/** Human-readable text of limited length. */
const isText =
  (lengthMax: number): FieldCheck =>
  (value) =>
    typeof value === 'string' && value.length <= lengthMax
const isNonce: FieldCheck = (value) => value instanceof Uint8Array && value.length === nonceBytes
const isFingerprint = isCount
const empty: ReplyShape = { fields: [], bodyBytesMax: 0 }
const bytesOnly: ReplyShape = { fields: [], bodyBytesMax }
const long = { bodyBytesMax: longBodyBytesMax, reply: undefined }
const contexts = { fields: [isCount], bodyBytesMax, reply: undefined }
const notice = { kind: 'control', bodyBytesMax: 0, reply: undefined } as const
const values: ReplyShape = { fields: [], bodyBytesMax: longBodyBytesMax }
/** Catalog entries (catalog-sync.ts). Field: version of the catalog's last flush. Reply: the receiver's digest. */
const catalog = {
  waitsForDisk: true,
  kind: 'control',
  fields: [isCount],
  bodyBytesMax: longBodyBytesMax,
  reply: { fields: [isU32], bodyBytesMax: 0 },
} as const

/**
 * A node's identity. The protocol version must always remain the first field, so future versions can be distinguished
 * from malformed frames.
 */
const introduction: readonly FieldCheck[] = [
  isU32, // protocol
  isName(64), // mesh name
  isId,
  isCount, // process generation
  isAddress, // listen address
  isCount, // sender's serial number for this link
  isText(8), // ID of the dialer's key; empty without a secret
  isText(64), // edge key user; empty without an edge key
  isFlag, // whether it is an edge node
  isFlag, // whether it reads trace contexts
  isFlag, // whether this link replaces one that still works
  isText(80), // compression offer (compression.ts)
  isNonce,
]
/**
 * What a mesh requires of a node from another mesh: nothing, to stop serving, or to drop its keys and join
 * (other-meshes.ts).
 */
export const DEMANDS = ['none', 'stop', 'stop-if-unknown', 'dissolve'] as const
/** The id of the sender's mesh, its stage there, and what it demands of a receiver in another mesh. */
const mesh: readonly FieldCheck[] = [isCount, isOneOf(...STAGES), isOneOf(...DEMANDS)]
/** Proof of the secret (empty if there is none), the key layout, and the mesh fields. */
const proof: readonly FieldCheck[] = [isBytes(proofBytes), isText(layoutLengthMax), ...mesh]

export function isOpenToEdgeKeys({ isForEdgeKeys, number }: VerbSpec): boolean {
  return isForEdgeKeys === true || number <= linkVerbNumberMax
}

export const verbs = {
  hello: { number: 1, name: 'hello', fields: introduction, bodyBytesMax: 0, reply: undefined },
  challenge: { number: 2, name: 'challenge', fields: introduction, bodyBytesMax: 0, reply: undefined },
  /** The dialer's proof. */
  proof: { number: 3, name: 'proof', fields: proof, bodyBytesMax: 0, reply: undefined },
  /** The acceptor's proof. */
  welcome: { number: 4, name: 'welcome', fields: proof, bodyBytesMax: 0, reply: undefined },
  /** Why the handshake was refused. */
  refusal: { number: 5, name: 'refusal', fields: [isName(32)], bodyBytesMax: 0, reply: undefined },
  /**
   * The sender will issue no new requests on this link. The reply confirms that everything sent earlier has been
   * processed.
   */
  goodbye: { number: 6, name: 'goodbye', fields: [isName(32)], bodyBytesMax: 0, reply: empty },
  /** A reply. Its fields and body are defined by the request's verb. */
  answer: { number: 7, name: 'answer', fields: [], bodyBytesMax: longBodyBytesMax, reply: undefined },
  /** Sent instead of a reply. Fields: reason code (FAILURES), message. */
  failure: {
    number: 8,
    name: 'failure',
    fields: [isU32, isText(detailLengthMax)],
    bodyBytesMax: 0,
    reply: undefined,
  },
  ping: { number: 9, name: 'ping', fields: [], bodyBytesMax: 0, reply: empty },
  /** The sender has joined or bootstrapped a mesh since the handshake. All subsequent frames belong to that mesh. */
  mesh: { number: 10, name: 'mesh', kind: 'control', fields: mesh, bodyBytesMax: 0, reply: undefined },
  /** Body: another frame, with its long values compressed (compression.ts). */
  compressed: { ...long, number: 11, name: 'compressed', fields: [] },
  /** The sender's fencing token (routing/forwarding/fencing.ts): its generation, and its monotonic clock in milliseconds. */
  fencingToken: { ...notice, number: 12, name: 'fencing-token', fields: [isCount, isCount] },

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
   * none), and the write permit's generation and deadline (fencing.ts).
   *
   * Reply: the raw replies. If the previous frame has not arrived, nothing is executed and the reply identifies the
   * last frame received. The reply fields are for lease holders: the last batch they must have applied, and the last
   * stable batch.
   */
  forward: {
    number: 17,
    name: 'forward',
    isForEdgeKeys: true,
    kind: 'request',
    isPausable: true,
    fields: [isFingerprint, isU32, isCount, isCount],
    bodyBytesMax: longBodyBytesMax,
    reply: { ...values, fields: [isCount, isCount] },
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
    fields: [isU32, isU32, isU32, isU32, isCount, isCount],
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
   * Queries the outcome of early replies, identified by number. Reply: the final replies, or empty if the early ones
   * were correct.
   */
  outcome: {
    number: 57,
    name: 'outcome',
    isPausable: true,
    fields: [isCount],
    bodyBytesMax: 0,
    reply: values,
  },
  /**
   * Reports the last frame with retryable writes that the sender accepted (in-doubt-frames.ts). Fields: coordinator's
   * generation, frame number. Body: coordinator's ID.
   */
  taken: {
    ...notice,
    number: 60,
    name: 'taken',
    isRoutine: true,
    fields: [isCount, isU32],
    bodyBytesMax: 256,
  },
  /**
   * Asks for the last of the sender's frames that a dead primary accepted. Fields: that primary's ID and generation.
   * Reply: the frame number, or 0 if unknown.
   */
  lastTaken: {
    number: 61,
    name: 'last-taken',
    fields: [isId, isCount],
    bodyBytesMax: 0,
    reply: { fields: [isU32], bodyBytesMax: 0 },
  },
  /**
   * WAIT, sent to a primary (replica-waits.ts). Fields: placement fingerprint, required replica count, whether it is
   * WAITAOF. Reply: how many replicas have the primary's writes.
   */
  countReplicas: {
    number: 58,
    name: 'count-replicas',
    isForEdgeKeys: true,
    fields: [isFingerprint, isU32, isFlag],
    bodyBytesMax: 0,
    reply: { fields: [isU32], bodyBytesMax: 0 },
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
    fields: [isCount, isFlag, isFlag],
    bodyBytesMax: 0,
    reply: { fields: [isFlag], bodyBytesMax },
  },
  /** Invalidation messages for the client with this public ID. Reply: whether that client is connected to the receiver. */
  invalidate: {
    number: 63,
    name: 'invalidate',
    isPausable: true,
    fields: [isCount],
    bodyBytesMax,
    reply: { fields: [isFlag], bodyBytesMax: 0 },
  },
  /**
   * WAIT, from a primary to a replica. Fields: placement fingerprint, whether it is WAITAOF. The reply follows an
   * acknowledgment and says whether all of the replica's copies count toward WAIT.
   */
  isComplete: {
    number: 59,
    name: 'is-complete',
    fields: [isFingerprint, isFlag],
    bodyBytesMax: 0,
    reply: { fields: [isFlag], bodyBytesMax: 0 },
  },
  /**
   * A batch of command effects, followed by tail marks (tail-codec.ts). Fields: batch number, previous batch on this
   * link, oldest outstanding batch, whether a reply is waiting on it, length of the effects, last stable batch.
   */
  effects: {
    ...long,
    number: 18,
    name: 'effects',
    fields: [isCount, isCount, isCount, isFlag, isU32, isCount],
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
  tails: { number: 81, name: 'tails', waitsForDisk: true, fields: [isFlag], bodyBytesMax, reply: values },
  /** A new primary collects the tails of the slots that it has claimed (tail-recovery.ts). */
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
    reply: { fields: [isCount], bodyBytesMax },
  },
  /** A replica requests a lease, or renews it (lease-protocol.ts). */
  lease: {
    number: 88,
    name: 'lease',
    fields: [isCount, isCount, isU32],
    bodyBytesMax: 0,
    reply: { fields: [isCount, isCount, isCount, isCount], bodyBytesMax: 0 },
  },
  /** The reply confirms that the receiver no longer uses the sender's lease. */
  revoke: { number: 89, name: 'revoke', fields: [], bodyBytesMax: 0, reply: empty },
  /** Body: keys that the holder of a lease has read. */
  touched: { ...long, number: 96, name: 'touched', fields: [] },
  /** The number and the term of the sender's placement epoch. A link sends it before the first frame of that epoch. */
  epoch: {
    number: 85,
    name: 'epoch',
    waitsForDisk: true,
    isForEdgeKeys: true,
    fields: [isU32, isU32],
    bodyBytesMax: 0,
    reply: undefined,
  },
  /**
   * A sealed primary asks the owners to record that it served requests in its term (placement-switch.ts). Fields:
   * placement fingerprint, term.
   */
  seal: {
    number: 86,
    name: 'seal',
    waitsForDisk: true,
    fields: [isFingerprint, isU32],
    bodyBytesMax: 0,
    reply: empty,
  },
  /** All batches up to this number are applied. Body: the exceptions. */
  acknowledge: { number: 19, name: 'acknowledge', fields: [isCount], bodyBytesMax, reply: undefined },
  /**
   * Reads the keys in the body. Field: 0 for versions only, otherwise whole entries. The reply field is the number of
   * keys covered.
   */
  read: {
    number: 20,
    name: 'read',
    waitsForDisk: true,
    isPausable: true,
    fields: [isU32],
    bodyBytesMax,
    reply: { fields: [isU32], bodyBytesMax: longBodyBytesMax },
  },
  /** Requests digests of the slots in the body. Field: placement fingerprint. */
  digests: {
    number: 22,
    name: 'digests',
    waitsForDisk: true,
    fields: [isFingerprint],
    bodyBytesMax,
    reply: bytesOnly,
  },
  /**
   * Streams the entries and tombstones of the slots in the body. Fields: cursor within the first slot, exclusive lower
   * version bound, whether the requester is a claimant that has the tail. Reply fields: number of completed slots,
   * cursor within the next slot, whether the responder is serving clients.
   */
  stream: {
    number: 50,
    name: 'stream',
    waitsForDisk: true,
    isPausable: true,
    fields: [isCount, isCount, isFlag],
    bodyBytesMax,
    reply: { fields: [isU32, isCount, isFlag], bodyBytesMax: longBodyBytesMax },
  },
  /**
   * Notifies a stale primary that the sender has promised these slots to another node. Field: placement fingerprint.
   * Body: { u16 slot | u32 term }*.
   */
  stalePrimaries: {
    number: 51,
    name: 'stale-primaries',
    fields: [isFingerprint],
    bodyBytesMax,
    reply: empty,
  },
  /**
   * Checks that the sender is still primary of these slots (read-index.ts). Field: whether the body starts with flush
   * marks.
   * Body: { u16 slot | u32 term }*.
   * Reply: the slots for which the owner withholds its vote, as { u16 index | u32 promised term }*.
   */
  readIndex: { number: 52, name: 'read-index', fields: [isFlag], bodyBytesMax, reply: bytesOnly },
  /**
   * Leadership transfer: the sender is about to query slots and, if ready, claim those for which it ranks first.
   * Fields: placement fingerprint, whether it is ready. The receiver replies once all work it started as their primary
   * has finished.
   */
  yield: {
    number: 53,
    name: 'yield',
    isPausable: true,
    fields: [isFingerprint, isFlag],
    bodyBytesMax: 0,
    reply: empty,
  },
  /** Pub/sub messages for the receiver's subscribers. Field: message count. */
  publish: {
    number: 23,
    name: 'publish',
    isForEdgeKeys: true,
    fields: [isU32],
    bodyBytesMax: longBodyBytesMax,
    reply: undefined,
  },
  /**
   * Requests a page of a slot's versions. Fields: slot, cursor. The reply field is the next cursor, or 0 after the last
   * page.
   */
  versions: {
    number: 25,
    name: 'versions',
    waitsForDisk: true,
    fields: [isU32, isCount],
    bodyBytesMax: 0,
    reply: { fields: [isCount], bodyBytesMax },
  },
  /** Body: a page of versions that the sender has. The reply lists, by index, those that are new to the receiver. */
  offer: { number: 26, name: 'offer', waitsForDisk: true, fields: [], bodyBytesMax, reply: bytesOnly },
  /** Body: a page of versions, as in `offer`. Reply: the entries that the receiver's purge marks show to be deleted. */
  removed: { number: 84, name: 'removed', waitsForDisk: true, fields: [], bodyBytesMax, reply: bytesOnly },
  /** Whole entries and tombstones that an owner missed. Reply: how many were applied, outdated, late, refused. */
  transfer: {
    number: 27,
    name: 'transfer',
    waitsForDisk: true,
    fields: [],
    bodyBytesMax: longBodyBytesMax,
    reply: { fields: [isU32, isU32, isU32, isU32], bodyBytesMax: 0 },
  },
  /** Like `transfer`, for entries held by a quorum of their owners. */
  confirmed: {
    number: 28,
    name: 'confirmed',
    waitsForDisk: true,
    fields: [],
    bodyBytesMax: longBodyBytesMax,
    reply: { fields: [isU32, isU32, isU32, isU32], bodyBytesMax: 0 },
  },
  /**
   * Requests nodes of the Merkle tree over the slots two owners share. Fields: placement fingerprint, level. Body: the
   * parent nodes.
   */
  tree: {
    number: 29,
    name: 'tree',
    waitsForDisk: true,
    isRoutine: true,
    fields: [isFingerprint, isU32],
    bodyBytesMax,
    reply: bytesOnly,
  },
  /** Requests point-in-time bucket digests for some slots. Field: placement fingerprint. */
  bucketDigests: {
    number: 30,
    name: 'bucket-digests',
    waitsForDisk: true,
    fields: [isFingerprint],
    bodyBytesMax,
    reply: bytesOnly,
  },
  /** Versions in some buckets. Reply: which of them are new to the receiver, and its own versions in those buckets. */
  compare: {
    number: 31,
    name: 'compare',
    waitsForDisk: true,
    fields: [isFingerprint],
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
    fields: [isU32, isCount, isCount, isCount],
    bodyBytesMax: 0,
    reply: { fields: [isCount], bodyBytesMax: 0 },
  },
  /** The logical-to-physical database mapping, one byte per database. Field: version of the mapping. */
  order: {
    number: 33,
    name: 'order',
    waitsForDisk: true,
    isPausable: true,
    fields: [isCount],
    bodyBytesMax: 16,
    reply: empty,
  },
  /**
   * Asks a primary to evict keys because the sender, a replica, is low on memory. Field: bytes to free. Reply: bytes
   * freed.
   */
  evict: {
    number: 54,
    name: 'evict',
    fields: [isCount],
    bodyBytesMax: 0,
    reply: { fields: [isCount], bodyBytesMax: 0 },
  },
  /**
   * Fields: whether the sender is out of space, and whether that is disk space. While it is, the receiver refuses
   * writes that need space there.
   */
  full: { number: 55, name: 'full', fields: [isFlag, isFlag], bodyBytesMax: 0, reply: empty },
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
    fields: [isFlag, isFlag, isFlag],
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
    fields: [isFlag, isFlag],
    reply: values,
  },
  /** Looks up one of the receiver's clients by number. Reply: its address and name, empty if it has disconnected. */
  clientName: {
    ...notice,
    number: 66,
    name: 'client-name',
    fields: [isU32],
    reply: { fields: [isText(256), isText(256)], bodyBytesMax: 0 },
  },
  /**
   * A blocking request with no deadline. Fields: the sender's wait number (increasing), request header, client flags,
   * write permit. The reply says whether the wait was admitted; the client's reply follows in a `woken` frame.
   */
  wait: {
    number: 44,
    name: 'wait',
    isForEdgeKeys: true,
    kind: 'request',
    isPausable: true,
    fields: [isCount, isU32, isU32, isCount, isCount],
    bodyBytesMax: longBodyBytesMax,
    reply: { fields: [isFlag], bodyBytesMax: 0 },
  },
  /** Cancels the sender's waits in an inclusive range of wait numbers. Those still blocked get a nil reply. */
  unwait: {
    number: 45,
    name: 'unwait',
    isForEdgeKeys: true,
    isPausable: true,
    fields: [isCount, isCount],
    bodyBytesMax: 0,
    reply: empty,
  },
  /**
   * The result of a wait: its number (0 = all waits) and its reply. Interim frames may precede it: one without a body
   * means the result is being committed, and one with a body carries the rewritten form in which the request is
   * blocked. The last field is a batch the receiver must have applied, or 0.
   */
  woken: {
    number: 46,
    name: 'woken',
    isPausable: true,
    fields: [isCount, isFlag, isCount],
    bodyBytesMax: longBodyBytesMax,
    reply: empty,
  },
  /**
   * A management request (mesh/management/). Field: its name. Body and reply are JSON; an empty reply means the
   * receiver is busy.
   */
  manage: {
    number: 100,
    name: 'manage',
    kind: 'control',
    isRoutine: true,
    isPausable: true,
    fields: [isName(32)],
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
    reply: { fields: [isU32], bodyBytesMax: 2 ** 14 },
  },
  /** The id of a snapshot, and the number of bytes read so far. Reply: whether this is the last chunk, and its bytes. */
  snapshotRead: {
    number: 114,
    name: 'snapshot-read',
    isForEdgeKeys: true,
    isPausable: true,
    fields: [isU32, isCount],
    bodyBytesMax: 0,
    reply: { fields: [isFlag], bodyBytesMax },
  },
  snapshotClose: { ...notice, number: 115, name: 'snapshot-close', isForEdgeKeys: true, fields: [isU32] },
  /**
   * Cold-start recovery (disk/cold-start-recovery.ts). Body: names of the missing nodes, once the sender is refusing requests
   * because of them. Reply: whether the receiver knows of a mesh, and its persisted membership record as JSON.
   */
  rollCall: {
    number: 103,
    name: 'roll-call',
    fields: [],
    bodyBytesMax: 1024,
    reply: { fields: [isOneOf('member', 'seeking', 'calling')], bodyBytesMax },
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
    fields: [isCount, isCount, isCount],
    bodyBytesMax: 2 ** 16,
  },
  scripts: { ...catalog, number: 70, name: 'scripts', isForEdgeKeys: true },
  libraries: { ...catalog, number: 71, name: 'libraries', isForEdgeKeys: true },
  /**
   * A script KILL or STATS command. Fields: command number, whether to use RESP3. Reply: the command's reply, or empty
   * if no script is running.
   */
  runningScript: {
    number: 72,
    name: 'running-script',
    isForEdgeKeys: true,
    kind: 'control',
    fields: [isU32, isFlag],
    bodyBytesMax: 0,
    reply: values,
  },
  /** Makes every node refuse a script (refused-scripts.ts). Fields: script ID, duration in ms. */
  refusedScript: { ...notice, number: 73, name: 'refused-script', fields: [isName(40), isU32] },
  /**
   * Asks whether the receiver holds the keys in the body (script-rollback.ts). Field: query number. The confirmation is
   * a separate verb, because the sender is paused and ordinary replies are deferred during a pause.
   */
  holdsKeys: { ...notice, number: 74, name: 'holds-keys', fields: [isCount], bodyBytesMax },
  keysHeld: { ...notice, number: 75, name: 'keys-held', fields: [isCount] },
  /** Digests of chunks of values (scrub-protocol.ts). */
  scrubDigests: {
    ...long,
    number: 76,
    name: 'scrub-digests',
    isRoutine: true,
    fields: [],
    reply: bytesOnly,
  },
  /** The whole value of one key, for an outvoted primary. Reply: its version and term. */
  scrubValue: {
    ...long,
    number: 77,
    name: 'scrub-value',
    isPausable: true,
    fields: [],
    reply: { fields: [isCount, isU32], bodyBytesMax: longBodyBytesMax },
  },
  /**
   * Membership update for an edge node. Fields: replication factor, version and bytes of `order`, epoch, placement
   * mode, ring size. Body: the members.
   */
  members: {
    number: 90,
    name: 'members',
    fields: [isU32, isCount, isBytes(16), isU32, isName(16), isU32],
    bodyBytesMax,
    reply: empty,
  },
  /** Relays a busy notice to an edge node, which receives no datagrams. Fields: node ID, generation, send time. */
  busyNotice: {
    number: 91,
    name: 'busy-notice',
    fields: [isId, isCount, isCount],
    bodyBytesMax: 0,
    reply: undefined,
  },
  /** With tls-cluster (transport/datagrams.ts): the key for datagrams to the sender, and gossip for a peer whose key is unknown. */
  datagramKey: { ...notice, number: 101, name: 'datagram-key', isRoutine: true, fields: [isBytes(32)] },
  datagram: { ...notice, number: 102, name: 'datagram', isRoutine: true, fields: [], bodyBytesMax: 2 ** 16 },
  /** Pub/sub messages for edge nodes, which a data node only relays. Field: message count. */
  edgePublish: { ...long, number: 92, name: 'edge-publish', isForEdgeKeys: true, fields: [isU32] },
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
    fields: [isCount, isBytes(32)],
    reply: { fields: [isFlag], bodyBytesMax: 0 },
  },
} as const satisfies Record<string, VerbSpec>
