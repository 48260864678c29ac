/**
 * Verbs [Table]: the messages between peers, one row per verb.
 *
 * A row declares what a link must check before a handler sees a frame: its fields, the limit of
 * its body, and the shape of its reply. The part that owns a verb binds a handler to its name, in its constructor.
 * To add a verb, add a row with a new number and call `bind` once.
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

export interface AnswerShape {
  readonly fields: readonly FieldCheck[]
  readonly bodyBytesMax: number
}

export interface VerbRow {
  /** Unique and below 128; 1 to 15 belong to the link itself. */
  readonly number: number
  readonly name: string
  readonly fields: readonly FieldCheck[]
  readonly bodyBytesMax: number
  /**
   * Time in which a peer is busy does not count (pausable-clock.ts). For replies that clients wait for, and for replies with whole
   * entries: a peer needs seconds to encode a long collection, and would need them again at each retry.
   */
  readonly isPausable?: boolean
  /** Sent periodically even when nothing happens: an idle node stays idle. */
  readonly isRoutine?: boolean
  /** With a disk, the frame and its reply leave only when all changes before them are synced: the receiver builds on them. */
  readonly waitsForDisk?: boolean
  /** Decides whether the frame waits for the end of a long script. Default: `data`, it waits. */
  readonly kind?: InputKind
  /** A node that has only an edge key may send it. The handler checks the request against the user of that key. */
  readonly isForEdgeKeys?: boolean
  /** The shape of its reply; undefined: the verb has no reply. */
  readonly answer: AnswerShape | undefined
}

/** The version of the protocol between nodes. A peer with another one is refused. */
export const PROTOCOL = 2

export const verbNumberMax = 127
/** Verbs up to this number are handled by the link itself. */
export const ownNumberMax = 15

export const nonceBytes = 16
const proofBytes = 32
const layoutLengthMax = 3000
export const detailLengthMax = 200

/** Text for people: any characters, limited length. */
const isText =
  (lengthMax: number): FieldCheck =>
  (value) =>
    typeof value === 'string' && value.length <= lengthMax
const isNonce: FieldCheck = (value) => value instanceof Uint8Array && value.length === nonceBytes
const isFingerprint = isCount
const empty: AnswerShape = { fields: [], bodyBytesMax: 0 }
const bytesOnly: AnswerShape = { fields: [], bodyBytesMax }
const long = { bodyBytesMax: longBodyBytesMax, answer: undefined }
const contexts = { fields: [isCount], bodyBytesMax, answer: undefined }
const notice = { kind: 'control', bodyBytesMax: 0, answer: undefined } as const
const values: AnswerShape = { fields: [], bodyBytesMax: longBodyBytesMax }
/** Entries of a catalog (catalog-sync.ts): the version of its last flush. The reply holds the receiver's digest. */
const catalog = {
  waitsForDisk: true,
  kind: 'control',
  fields: [isCount],
  bodyBytesMax: longBodyBytesMax,
  answer: { fields: [isU32], bodyBytesMax: 0 },
} as const

/** The identity of a node. The protocol stays the first field for ever, so that later protocols can be told from malformed frames. */
const introduction: readonly FieldCheck[] = [
  isU32, // protocol
  isName(64), // name of the mesh
  isId,
  isCount, // birth
  isAddress, // address on which it listens
  isCount, // its number of this link
  isText(8), // id of the dialler's key; empty: there is no secret
  isText(64), // user of its edge key; empty: it has none
  isFlag, // whether it is an edge node
  isFlag, // whether it reads trace contexts
  isFlag, // whether this link is to replace one that still works
  isText(80), // which links it wants to compress (compression.ts)
  isNonce,
]
/** What a mesh wants of a node of another one: nothing, that it stops serving, or that it drops its keys and joins (other-meshes.ts). */
export const DEMANDS = ['none', 'stop', 'stop-if-unknown', 'dissolve'] as const
/** The id of the sender's mesh, its stage there, and what it demands of a receiver in another mesh. */
const mesh: readonly FieldCheck[] = [isCount, isOneOf(...STAGES), isOneOf(...DEMANDS)]
/** The proof of the secret, which is empty in a mesh without one, the key layout, and the mesh. */
const proof: readonly FieldCheck[] = [isBytes(proofBytes), isText(layoutLengthMax), ...mesh]

export function isOpenToEdgeKeys({ isForEdgeKeys, number }: VerbRow): boolean {
  return isForEdgeKeys === true || number <= ownNumberMax
}

export const verbs = {
  hello: { number: 1, name: 'hello', fields: introduction, bodyBytesMax: 0, answer: undefined },
  challenge: { number: 2, name: 'challenge', fields: introduction, bodyBytesMax: 0, answer: undefined },
  /** The dialler's proof. */
  proof: { number: 3, name: 'proof', fields: proof, bodyBytesMax: 0, answer: undefined },
  /** The acceptor's proof. */
  welcome: { number: 4, name: 'welcome', fields: proof, bodyBytesMax: 0, answer: undefined },
  /** Why the handshake was refused. */
  refusal: { number: 5, name: 'refusal', fields: [isName(32)], bodyBytesMax: 0, answer: undefined },
  /** The sender starts nothing new on this link. The reply confirms that everything sent before has been served. */
  goodbye: { number: 6, name: 'goodbye', fields: [isName(32)], bodyBytesMax: 0, answer: empty },
  /** Fields and body are declared by the row of the request. */
  answer: { number: 7, name: 'answer', fields: [], bodyBytesMax: longBodyBytesMax, answer: undefined },
  /** Sent instead of a reply: the reason (FAILURES) and a text. */
  failure: {
    number: 8,
    name: 'failure',
    fields: [isU32, isText(detailLengthMax)],
    bodyBytesMax: 0,
    answer: undefined,
  },
  ping: { number: 9, name: 'ping', fields: [], bodyBytesMax: 0, answer: empty },
  /** The sender had no mesh at the handshake, and has one now. All frames behind this one belong to that mesh. */
  mesh: { number: 10, name: 'mesh', kind: 'control', fields: mesh, bodyBytesMax: 0, answer: undefined },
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
    answer: undefined,
  },
  /**
   * Raw requests for the primary of their slots: fingerprint of the placement, number of the frame sent before this one (0:
   * none), and the write permit (fencing.ts): generation and deadline. Reply: raw replies. If that frame has not arrived, nothing runs, and the reply names the last frame that has. Its
   * fields are for the holder of a lease: the last batch that it must have, and the last stable one.
   */
  forward: {
    number: 17,
    name: 'forward',
    isForEdgeKeys: true,
    kind: 'request',
    isPausable: true,
    fields: [isFingerprint, isU32, isCount, isCount],
    bodyBytesMax: longBodyBytesMax,
    answer: { ...values, fields: [isCount, isCount] },
  },
  /**
   * The next part of the replies that `forward` has deferred: number of the client, how many bytes (0:
   * the client has disconnected), the longest reply that may be begun, the last frame that the sender has given
   * up, and the permit for deferred writes. Reply: pieces of replies, or only
   * the length of the next one; empty: nothing is left for that client.
   */
  fetch: {
    number: 56,
    name: 'fetch',
    isForEdgeKeys: true,
    isPausable: true,
    fields: [isU32, isU32, isU32, isU32, isCount, isCount],
    bodyBytesMax: 0,
    answer: values,
  },
  /** Revokes all write permits that the sender has issued so far (fencing.ts). Refused while it has another link to the receiver. */
  revokePermits: {
    number: 125,
    name: 'revoke-permits',
    isForEdgeKeys: true,
    fields: [],
    bodyBytesMax: 0,
    answer: empty,
  },
  /** Does a quorum confirm the receiver as the primary of these slots (fencing.ts)? Body: { u16 slot }*; empty: all slots. */
  confirmPrimary: {
    number: 126,
    name: 'confirm-primary',
    isForEdgeKeys: true,
    fields: [],
    bodyBytesMax: 2 ** 15,
    answer: empty,
  },
  /** What became of early replies: their number. Reply: the final replies, or nothing if the early ones were right. */
  outcome: {
    number: 57,
    name: 'outcome',
    isPausable: true,
    fields: [isCount],
    bodyBytesMax: 0,
    answer: values,
  },
  /** The last frame with repeatable writes that the sender has taken (in-doubt-frames.ts): birth of its coordinator, number. Body: the id. */
  taken: {
    ...notice,
    number: 60,
    name: 'taken',
    isRoutine: true,
    fields: [isCount, isU32],
    bodyBytesMax: 256,
  },
  /** Which frame of the sender has a primary taken last before it ended? Its id and birth. Reply: the number; 0: unknown. */
  lastTaken: {
    number: 61,
    name: 'last-taken',
    fields: [isId, isCount],
    bodyBytesMax: 0,
    answer: { fields: [isU32], bodyBytesMax: 0 },
  },
  /** WAIT, to a primary (replica-waits.ts): fingerprint, the number that is enough, whether it is WAITAOF. Reply: how many replicas have its writes. */
  countReplicas: {
    number: 58,
    name: 'count-replicas',
    isForEdgeKeys: true,
    fields: [isFingerprint, isU32, isFlag],
    bodyBytesMax: 0,
    answer: { fields: [isU32], bodyBytesMax: 0 },
  },
  /**
   * The number of a subscription, whether it begins, and whether the reply is wanted at once. The reply says whether there was a gap
   * (mesh/changed-keys.ts).
   */
  changedKeys: {
    number: 62,
    name: 'changed-keys',
    isForEdgeKeys: true,
    isPausable: true,
    isRoutine: true,
    fields: [isCount, isFlag, isFlag],
    bodyBytesMax: 0,
    answer: { fields: [isFlag], bodyBytesMax },
  },
  /** Messages for the client with this public id. The reply says whether the node has that client. */
  invalidate: {
    number: 63,
    name: 'invalidate',
    isPausable: true,
    fields: [isCount],
    bodyBytesMax,
    answer: { fields: [isFlag], bodyBytesMax: 0 },
  },
  /** From there to a replica: fingerprint, the same flag. The reply follows an acknowledgement, and says whether all its copies count. */
  isComplete: {
    number: 59,
    name: 'is-complete',
    fields: [isFingerprint, isFlag],
    bodyBytesMax: 0,
    answer: { fields: [isFlag], bodyBytesMax: 0 },
  },
  /**
   * Effects of commands, and behind them marks (tail-codec.ts). Fields: the number of this batch, of the one before it on this
   * link, and of the oldest awaited one; whether a reply waits; the length of the effects; the last stable batch.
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
  /** To the primary: are the tails of these marks committed? Field: if not, send them. Reply: snapshots. */
  tails: { number: 81, name: 'tails', waitsForDisk: true, fields: [isFlag], bodyBytesMax, answer: values },
  /** A new primary collects the tails of the slots that it has claimed (tail-recovery.ts). */
  collectTails: {
    ...long,
    number: 82,
    name: 'collect-tails',
    waitsForDisk: true,
    fields: [],
    answer: values,
  },
  /** To the primary: the digests of the slots in the body. Reply: its wall time, and for each slot its term and its digest. */
  slotDigests: {
    number: 87,
    name: 'slot-digests',
    fields: [],
    bodyBytesMax,
    answer: { fields: [isCount], bodyBytesMax },
  },
  /** A replica requests a lease, or renews it (lease-terms.ts). */
  lease: {
    number: 88,
    name: 'lease',
    fields: [isCount, isCount, isU32],
    bodyBytesMax: 0,
    answer: { fields: [isCount, isCount, isCount, isCount], bodyBytesMax: 0 },
  },
  /** The reply confirms that the receiver no longer uses the sender's lease. */
  revoke: { number: 89, name: 'revoke', fields: [], bodyBytesMax: 0, answer: empty },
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
    answer: undefined,
  },
  /** A sealed primary asks the owners to note that its term has served (placement-switch.ts): fingerprint, term. */
  seal: {
    number: 86,
    name: 'seal',
    waitsForDisk: true,
    fields: [isFingerprint, isU32],
    bodyBytesMax: 0,
    answer: empty,
  },
  /** All batches up to this number are applied. Body: the exceptions. */
  acknowledge: { number: 19, name: 'acknowledge', fields: [isCount], bodyBytesMax, answer: undefined },
  /** Body: keys. Flags: 0 asks for their versions, anything else for whole entries. The reply says how many keys it covers. */
  read: {
    number: 20,
    name: 'read',
    waitsForDisk: true,
    isPausable: true,
    fields: [isU32],
    bodyBytesMax,
    answer: { fields: [isU32], bodyBytesMax: longBodyBytesMax },
  },
  /** Digests of the slots in the body: fingerprint of the placement. */
  digests: {
    number: 22,
    name: 'digests',
    waitsForDisk: true,
    fields: [isFingerprint],
    bodyBytesMax,
    answer: bytesOnly,
  },
  /**
   * Everything stored in the slots of the body, from a cursor within the first slot and above a version: whole entries and
   * tombstones. The flag says that a claimant asks, which has the tail. The reply says how many slots are complete,
   * the cursor in the next one, and whether its sender serves clients.
   */
  stream: {
    number: 50,
    name: 'stream',
    waitsForDisk: true,
    isPausable: true,
    fields: [isCount, isCount, isFlag],
    bodyBytesMax,
    answer: { fields: [isU32, isCount, isFlag], bodyBytesMax: longBodyBytesMax },
  },
  /**
   * Stale primary notice, to the primary of these slots: the sender has promised them to another
   * node. Fingerprint of the placement. Body: { u16 slot | u32 term }*.
   */
  stalePrimaries: {
    number: 51,
    name: 'stale-primaries',
    fields: [isFingerprint],
    bodyBytesMax,
    answer: empty,
  },
  /**
   * Is the sender still the primary of these slots (read-index.ts)? Field: whether flush marks come first. Body: { u16
   * slot | u32 term }*. The reply names the slots for which the owner does not vote: { u16 index | u32 promised term }*.
   */
  readIndex: { number: 52, name: 'read-index', fields: [isFlag], bodyBytesMax, answer: bytesOnly },
  /**
   * Leadership transfer: the sender is about to query slots and, if it is ready, to claim those for
   * which it ranks first. Fingerprint of the placement, whether it is ready. The reply comes when
   * everything that the receiver began as their primary has finished.
   */
  yield: {
    number: 53,
    name: 'yield',
    isPausable: true,
    fields: [isFingerprint, isFlag],
    bodyBytesMax: 0,
    answer: empty,
  },
  /** Messages for the subscribers of the receiver: how many. */
  publish: {
    number: 23,
    name: 'publish',
    isForEdgeKeys: true,
    fields: [isU32],
    bodyBytesMax: longBodyBytesMax,
    answer: undefined,
  },
  /** A page of a slot's versions: slot, cursor. The reply holds the next cursor; 0: no more pages. */
  versions: {
    number: 25,
    name: 'versions',
    waitsForDisk: true,
    fields: [isU32, isCount],
    bodyBytesMax: 0,
    answer: { fields: [isCount], bodyBytesMax },
  },
  /** Body: a page of versions that the sender has. The reply lists, by index, those that are new to the receiver. */
  offer: { number: 26, name: 'offer', waitsForDisk: true, fields: [], bodyBytesMax, answer: bytesOnly },
  /** Body: the same. The reply is a list of those entries that the receiver knows to be removed, by its purge marks. */
  removed: { number: 84, name: 'removed', waitsForDisk: true, fields: [], bodyBytesMax, answer: bytesOnly },
  /** Whole entries and tombstones that an owner missed. Reply: how many were applied, outdated, late, refused. */
  transfer: {
    number: 27,
    name: 'transfer',
    waitsForDisk: true,
    fields: [],
    bodyBytesMax: longBodyBytesMax,
    answer: { fields: [isU32, isU32, isU32, isU32], bodyBytesMax: 0 },
  },
  /** The same for entries that a quorum of their owners holds. */
  confirmed: {
    number: 28,
    name: 'confirmed',
    waitsForDisk: true,
    fields: [],
    bodyBytesMax: longBodyBytesMax,
    answer: { fields: [isU32, isU32, isU32, isU32], bodyBytesMax: 0 },
  },
  /** Nodes of the Merkle tree over the slots that two owners share: fingerprint of the placement, level. Body: their parents. */
  tree: {
    number: 29,
    name: 'tree',
    waitsForDisk: true,
    isRoutine: true,
    fields: [isFingerprint, isU32],
    bodyBytesMax,
    answer: bytesOnly,
  },
  /** Digests of the buckets of some slots, at one moment: fingerprint. */
  bucketDigests: {
    number: 30,
    name: 'bucket-digests',
    waitsForDisk: true,
    fields: [isFingerprint],
    bodyBytesMax,
    answer: bytesOnly,
  },
  /** Versions in some buckets. Reply: which of them are new to the receiver, and its own versions in those buckets. */
  compare: {
    number: 31,
    name: 'compare',
    waitsForDisk: true,
    fields: [isFingerprint],
    bodyBytesMax,
    answer: bytesOnly,
  },
  /**
   * Flushes a database: its physical number above 0, or 0 for all; the version up to which everything is removed,
   * 0 for everything present now; for that case, a write permit (fencing.ts). The reply holds the version up to which the receiver has removed everything.
   */
  flush: {
    number: 32,
    name: 'flush',
    waitsForDisk: true,
    isPausable: true,
    fields: [isU32, isCount, isCount, isCount],
    bodyBytesMax: 0,
    answer: { fields: [isCount], bodyBytesMax: 0 },
  },
  /** The physical database of each logical one, a byte each: version of this order. */
  order: {
    number: 33,
    name: 'order',
    waitsForDisk: true,
    isPausable: true,
    fields: [isCount],
    bodyBytesMax: 16,
    answer: empty,
  },
  /** The sender lacks memory for its replicas of the receiver's keys: bytes to evict. Reply: how many were evicted. */
  evict: {
    number: 54,
    name: 'evict',
    fields: [isCount],
    bodyBytesMax: 0,
    answer: { fields: [isCount], bodyBytesMax: 0 },
  },
  /** Whether the sender has no room left, and whether that is on its disk: then the receiver refuses writes that need room there. */
  full: { number: 55, name: 'full', fields: [isFlag, isFlag], bodyBytesMax: 0, answer: empty },
  /** The reply comes when every earlier write on the receiver has been confirmed, or can no longer be. */
  drain: {
    number: 34,
    name: 'drain',
    isForEdgeKeys: true,
    kind: 'request',
    isPausable: true,
    fields: [],
    bodyBytesMax: 0,
    answer: empty,
  },
  /** The reply comes when the subscribers of the receiver have received all messages before this frame. */
  delivered: {
    number: 40,
    name: 'delivered',
    isForEdgeKeys: true,
    isPausable: true,
    fields: [],
    bodyBytesMax: 0,
    answer: empty,
  },
  /**
   * Counts of the sender's subscribers (subscriber-counts.ts). Fields: whether they replace all earlier ones, whether the
   * receiver is to send all of its own, and whether it is to add those of its edge nodes.
   */
  subscribers: {
    ...long,
    number: 64,
    name: 'subscribers',
    isForEdgeKeys: true,
    kind: 'control',
    fields: [isFlag, isFlag, isFlag],
    answer: empty,
  },
  /** A request about clients or slow requests (mesh/observers.ts): whether in RESP3, whether for edge nodes too. Reply: raw replies. */
  nodeCommand: {
    ...long,
    number: 65,
    name: 'node-command',
    isForEdgeKeys: true,
    kind: 'control',
    fields: [isFlag, isFlag],
    answer: values,
  },
  /** Who is the receiver's client with this number? Reply: its address and name; empty if it has left. */
  clientName: {
    ...notice,
    number: 66,
    name: 'client-name',
    fields: [isU32],
    answer: { fields: [isText(256), isText(256)], bodyBytesMax: 0 },
  },
  /**
   * A blocking request without a deadline: the sender's number of it (always rising), its head, the
   * client flags, the write permit. The reply says whether there was room for it; the client's reply follows as `woken`.
   */
  wait: {
    number: 44,
    name: 'wait',
    isForEdgeKeys: true,
    kind: 'request',
    isPausable: true,
    fields: [isCount, isU32, isU32, isCount, isCount],
    bodyBytesMax: longBodyBytesMax,
    answer: { fields: [isFlag], bodyBytesMax: 0 },
  },
  /** The sender's waits from one number to another, both included, are over. Those that still wait get a nil reply. */
  unwait: {
    number: 45,
    name: 'unwait',
    isForEdgeKeys: true,
    isPausable: true,
    fields: [isCount, isCount],
    bodyBytesMax: 0,
    answer: empty,
  },
  /**
   * The result of a wait: its number (0: all waits) and its reply. Before that, without a body: the result is being confirmed;
   * with a body: the request waits in this rewritten form. The last field is 0, or a batch that the receiver must have applied.
   */
  woken: {
    number: 46,
    name: 'woken',
    isPausable: true,
    fields: [isCount, isFlag, isCount],
    bodyBytesMax: longBodyBytesMax,
    answer: empty,
  },
  /** An operator's request to the receiver (mesh/management/): its name. Body and reply are JSON; an empty reply: busy. */
  manage: {
    number: 100,
    name: 'manage',
    kind: 'control',
    isRoutine: true,
    isPausable: true,
    fields: [isName(32)],
    bodyBytesMax: 2 ** 18,
    answer: { fields: [], bodyBytesMax: 2 ** 18 },
  },
  /**
   * Opens a point-in-time snapshot (mesh/snapshots.ts). Body: a byte for each slot, 1 if it is wanted. Reply: the id of the snapshot,
   * and its slots in the same form.
   */
  snapshotOpen: {
    number: 113,
    name: 'snapshot-open',
    isForEdgeKeys: true,
    isPausable: true,
    fields: [],
    bodyBytesMax: 2 ** 14,
    answer: { fields: [isU32], bodyBytesMax: 2 ** 14 },
  },
  /** The id of a snapshot, and the number of bytes read so far. Reply: whether this is the last chunk, and its bytes. */
  snapshotRead: {
    number: 114,
    name: 'snapshot-read',
    isForEdgeKeys: true,
    isPausable: true,
    fields: [isU32, isCount],
    bodyBytesMax: 0,
    answer: { fields: [isFlag], bodyBytesMax },
  },
  snapshotClose: { ...notice, number: 115, name: 'snapshot-close', isForEdgeKeys: true, fields: [isU32] },
  /**
   * mesh/roll-call.ts. Body: the names of the missing nodes, once the sender refuses requests because of them.
   * Reply: whether the receiver knows a mesh, and its roll as JSON.
   */
  rollCall: {
    number: 103,
    name: 'roll-call',
    fields: [],
    bodyBytesMax: 1024,
    answer: { fields: [isOneOf('member', 'seeking', 'calling')], bodyBytesMax },
  },
  /**
   * mesh/clock-reports.ts: the sender's wall time, its mesh time (0: unknown), and how far the receiver's wall clock is ahead of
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
  /** A KILL or STATS command: its number, whether in RESP3. The reply is that of the command; empty: no script runs there. */
  runningScript: {
    number: 72,
    name: 'running-script',
    isForEdgeKeys: true,
    kind: 'control',
    fields: [isU32, isFlag],
    bodyBytesMax: 0,
    answer: values,
  },
  /** A script that every node is to refuse (refused-scripts.ts): its id, and for how many milliseconds. */
  refusedScript: { ...notice, number: 73, name: 'refused-script', fields: [isName(40), isU32] },
  /**
   * Does the receiver hold the keys of the body (script-rollback.ts)? Field: the number of the question. Its yes is a verb of its
   * own, because the sender is paused, and replies wait for the end of a pause.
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
    answer: bytesOnly,
  },
  /** The whole value of one key, for an outvoted primary. Reply: its version and term. */
  scrubValue: {
    ...long,
    number: 77,
    name: 'scrub-value',
    isPausable: true,
    fields: [],
    answer: { fields: [isCount, isU32], bodyBytesMax: longBodyBytesMax },
  },
  /** To an edge node: replication factor, version and bytes of `order`, epoch, placement mode, ring size. Body: the members. */
  members: {
    number: 90,
    name: 'members',
    fields: [isU32, isCount, isBytes(16), isU32, isName(16), isU32],
    bodyBytesMax,
    answer: empty,
  },
  /** To an edge node, which gets no datagrams: id, birth and time from the busy notice of another node. */
  busyNotice: {
    number: 91,
    name: 'busy-notice',
    fields: [isId, isCount, isCount],
    bodyBytesMax: 0,
    answer: undefined,
  },
  /** With tls-cluster (mesh/datagrams.ts): the key for datagrams to the sender, and gossip for a peer whose key is unknown. */
  datagramKey: { ...notice, number: 101, name: 'datagram-key', isRoutine: true, fields: [isBytes(32)] },
  datagram: { ...notice, number: 102, name: 'datagram', isRoutine: true, fields: [], bodyBytesMax: 2 ** 16 },
  /** Messages for edge nodes, which a data node only passes on: how many. */
  edgePublish: { ...long, number: 92, name: 'edge-publish', isForEdgeKeys: true, fields: [isU32] },
  /** The values that CONFIG SET has given the mesh (mesh/directives.ts). */
  directives: { ...catalog, number: 93, name: 'directives' },
  /** The ACL users (mesh/users.ts). */
  users: { ...catalog, number: 94, name: 'users' },
  /** The time and the signature of a signed HTTP request (mesh/used-signatures.ts). Reply: whether it is new to the receiver. */
  signature: {
    ...notice,
    number: 95,
    name: 'signature',
    isForEdgeKeys: true,
    fields: [isCount, isBytes(32)],
    answer: { fields: [isFlag], bodyBytesMax: 0 },
  },
} as const satisfies Record<string, VerbRow>
