/**
 * The limits of one shard. The node may change them at any time, to divide its memory budget among its shards.
 */

export interface Limits {
  readonly logBytes: number
  readonly hintBytes: number
  /** Hints are also dropped if there are more than this, or if they are older than this. */
  readonly hintCount: number
  readonly hintAgeMs: number
  /** For the entries or images of one message. A single one may be larger. */
  readonly messageBytes: number
  /** Unanswered messages to one member. Small appends may exceed it, up to the bytes of this many full messages. */
  readonly inFlightMessages: number
  /** How much of a sync a member buffers before it overwrites its copy. */
  readonly syncBufferBytes: number
  /** How much it buffers while an election may still need its copy. */
  readonly syncBufferBytesMax: number
  /** Names in one message, and so the size of a leaf of the Merkle tree. */
  readonly keysPerMessage: number
  /** Children of an inner node of the Merkle tree. */
  readonly merkleFanOut: number
  /** By how much a member may pause writers for longer than it lets them run, while the other voters could commit alone. */
  readonly throttleMsMax: number
  /** How many copies the node may move at once. This and the following hold for all of its shards together (sync/move-pacing.ts). */
  readonly movesMax: number
  /** The data that moves may send, and the time that they may spend on reading it. 0: no limit. */
  readonly moveBytesPerSecond: number
  readonly moveMsPerSecond: number
}

/** How much may be in flight to one member. */
export function windowBytesOf({ inFlightMessages, messageBytes }: Limits): number {
  return inFlightMessages * messageBytes
}
