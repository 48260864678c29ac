/** Protocol [Data]: the version of the protocol between peers, and the features that two ends of a link agree on. */

/** Raised with every change that old peers cannot understand; a peer with another major version is refused. */
export const protocolMajor = 3
/** Raised with every change that old peers can ignore. */
export const protocolMinor = 0
/** Feature: the peer can decrypt gossip packets that are encrypted for a single receiver. */
export const SEALED_FOR_ONE = 'gossip-for-one'
/** Feature: the peer keeps the keys of uncommitted writes together (replication/atomic/). */
export const TAILS = 'tails'
/** Feature of nodes with a store: `proof` and `welcome` also carry `layoutFields`. */
export const KEY_LAYOUT = 'key-layout'
/** Feature of nodes with tracing on: they read trace contexts (mesh/tracing/). */
export const TRACING = 'tracing'
/** Feature: the peer sends its member list to edge nodes (mesh/edge/). */
export const SERVES_EDGES = 'serves-edges'
/** Listed among its features by an edge node only: it dials, and is never dialled. */
export const IS_EDGE = 'is-edge'
/**
 * What this build supports beyond the protocol of its major version. A peer of an older build does not list these
 * features, and is sent only what it understands (`PeerIdentity.features` holds the features of both ends).
 */
export const protocolFeatures: readonly string[] = [
  'inquiry',
  'frame-order',
  TAILS,
  SEALED_FOR_ONE,
  SERVES_EDGES,
]
