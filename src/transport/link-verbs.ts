/**
 * The verbs (message types) that a link handles itself: the handshake, replies and connection management. All others
 * are in verbs.ts.
 */
import {
  type FieldCheck,
  isAddress,
  isBytes,
  isCount,
  isFlag,
  isId,
  isListOf,
  isName,
  isOneOf,
  isU32,
  STAGES,
} from '../../gossip/index.ts'
import { longBodyBytesMax } from './frame.ts'
import { isRoute, type Route } from './relay/route.ts'
import { empty, isText, long, notice, tuple } from './verb-spec.ts'

export const nonceBytes = 16
const proofBytes = 32
const layoutLengthMax = 3000
export const detailLengthMax = 200

const isNonce: FieldCheck<Uint8Array> = (value) => value instanceof Uint8Array && value.length === nonceBytes

type Introduction = readonly [
  protocol: number,
  cluster: string,
  id: string,
  generation: number,
  address: string,
  linkSerial: number,
  keyId: string,
  edgeUser: string,
  claimsEdge: boolean,
  isTracing: boolean,
  isRenewal: boolean,
  compression: string,
  nonce: Uint8Array,
  lostSerial: number,
  tunnelRoute: Route,
]

/**
 * A node's identity. The protocol version must always remain the first field, so future versions can be distinguished
 * from malformed frames.
 */
const introduction = tuple<Introduction>(
  isU32, // protocol
  isName(64), // mesh name
  isId,
  isCount, // process generation
  isAddress, // listen address
  isCount, // sender's serial number for this link
  isText(8), // ID of the dialer's key; empty without a secret
  isText(64), // ACL user that the key is limited to; empty if unrestricted
  isFlag, // whether it says that it is an edge node
  isFlag, // whether it reads trace contexts
  isFlag, // whether this link replaces one that still works
  isText(80), // compression offer (compression.ts)
  isNonce,
  isCount, // receiver's serial number for the last link to it that the dialer has lost; 0 if none
  isRoute, // empty, unless the connection is one hop of a relayed link
)
/**
 * What a mesh requires of a node from another mesh (other-meshes.ts). `stop`: stop serving. `stop-if-unknown`: stop
 * unless the sender was recently a member of the receiver's mesh. `dissolve`: drop all keys and join the sender's mesh.
 */
export const DEMANDS = ['none', 'stop', 'stop-if-unknown', 'dissolve'] as const
/** With these limits and the longest layout, a proof still fits into a handshake frame. */
export const [SUMMARY_SEEDS_MAX, SUMMARY_KNOWN_MAX] = [16, 128]
const isHashes = (countMax: number) => isListOf(isU32, countMax) as FieldCheck<readonly number[]>
type MeshFields = [
  meshId: number,
  stage: (typeof STAGES)[number],
  demand: (typeof DEMANDS)[number],
  acceptsAnyMesh: boolean,
  isInviting: boolean,
  origins: readonly number[],
  seedKeys: readonly number[],
  seedLiveKeys: readonly number[],
  knownKeys: readonly number[],
  unrelatedOrigins: readonly number[],
]
/**
 * The ID of the sender's mesh, how far the sender has joined it (`stage`), what it requires of a node from another
 * mesh, and its `SeedSummary`.
 */
const mesh = tuple<MeshFields>(
  isCount,
  isOneOf(...STAGES),
  isOneOf(...DEMANDS),
  isFlag,
  isFlag,
  isHashes(3),
  isHashes(SUMMARY_SEEDS_MAX),
  isHashes(SUMMARY_SEEDS_MAX),
  isHashes(SUMMARY_KNOWN_MAX),
  isHashes(SUMMARY_SEEDS_MAX),
)
/** Proof of the secret (empty if there is none), the key-to-slot settings, and the mesh fields. */
const proof = tuple<[proof: Uint8Array, layout: string, ...MeshFields]>(
  isBytes(proofBytes),
  isText(layoutLengthMax),
  ...mesh,
)

export const linkVerbs = {
  hello: { number: 1, name: 'hello', fields: introduction, bodyBytesMax: 0, reply: undefined },
  challenge: { number: 2, name: 'challenge', fields: introduction, bodyBytesMax: 0, reply: undefined },
  /** The dialer's proof. */
  proof: { number: 3, name: 'proof', fields: proof, bodyBytesMax: 0, reply: undefined },
  /** The acceptor's proof. */
  welcome: { number: 4, name: 'welcome', fields: proof, bodyBytesMax: 0, reply: undefined },
  /** Why the handshake was refused. */
  refusal: {
    number: 5,
    name: 'refusal',
    fields: tuple<[reason: string]>(isName(32)),
    bodyBytesMax: 0,
    reply: undefined,
  },
  /**
   * The sender will issue no new requests on this link. The reply confirms that everything sent earlier has been
   * processed.
   */
  goodbye: {
    number: 6,
    name: 'goodbye',
    fields: [],
    bodyBytesMax: 0,
    reply: empty,
  },
  /** A reply. Its fields and body are defined by the request's verb. */
  reply: { number: 7, name: 'reply', fields: [], bodyBytesMax: longBodyBytesMax, reply: undefined },
  /** Sent instead of a reply. Fields: reason code (FAILURES), message. */
  failure: {
    number: 8,
    name: 'failure',
    fields: tuple<[reason: number, detail: string]>(isU32, isText(detailLengthMax)),
    bodyBytesMax: 0,
    reply: undefined,
  },
  /** The fields of the reply are explained in failure-detector.ts. */
  ping: {
    number: 9,
    name: 'ping',
    fields: [],
    bodyBytesMax: 0,
    reply: { fields: tuple<[graceMs: number, hasWatchdog: boolean]>(isU32, isFlag), bodyBytesMax: 0 },
  },
  /** The sender has joined or bootstrapped a mesh since the handshake. All subsequent frames belong to that mesh. */
  mesh: { number: 10, name: 'mesh', kind: 'control', fields: mesh, bodyBytesMax: 0, reply: undefined },
  /** Body: another frame, with its long values compressed (compression.ts). */
  compressed: { ...long, number: 11, name: 'compressed', fields: [] },
  /** The sender's fencing token (routing/forwarding/fencing.ts): its generation, and its monotonic clock in milliseconds. */
  fencingToken: {
    ...notice,
    number: 12,
    name: 'fencing-token',
    fields: tuple<[generation: number, monotonicMs: number]>(isCount, isCount),
  },
} as const
