/**
 * What replication offers to routing. A *batch* is a log entry with the writes of one event loop
 * iteration, and its number is its index.
 */

import type { SlotSet } from '../../raft/slot-set.ts'
import type { PrimaryTerm } from '../../redis/scripting/ordered-catalog.ts'
import type { ByteWriter } from '../../store/byte-writer.ts'
import type { MessagePosition } from './writes/message-codec.ts'
import type { ReceiptWriter } from './writes/receipts.ts'
import type { Barrier } from './writes/reply-barrier.ts'

/** The writes that have been executed here, but are not committed yet. */
export interface PendingWrites {
  /** Whether the current request has written, or depends on a write that is not committed. */
  readonly hasTouched: boolean
  /** The slot of the latest effect. */
  readonly lastSlot: number
  readonly unconfirmedBytes: number
  /** Whether writes are failing for lack of a quorum. */
  readonly isStalled: boolean
  /**
   * The slot of the script, transaction or internal command that is about to run, or -1 if it has no keys. It names the log for
   * the request's messages and for a rollback, which need not follow a write.
   */
  requestSlot: number
  /** Identifies this node as the primary of the slot. Undefined if it cannot write there now. */
  termAt(slot: number): PrimaryTerm | undefined
  /** Makes the current request depend on the next entry of the slot's log, even if that has no effects. */
  requireEntry(slot: number): void
  forgetTouched(): void
  /** For a request at level ONE: forgets the writes that it has touched, unless even that level must wait for them. */
  skipCommit(): void
  /** Makes the barrier wait for the writes that the current request has touched. */
  joinTouched(barrier: Barrier): void
  /** The batch whose application by this peer commits the touched writes, or 0 if its copy is not enough. */
  lastSharedWith(peerId: string): number
  /** Sends the open writes now. Must not be called in the middle of a request. */
  flush(): void
}

/** Confirms that requests without effects have seen the latest committed data. */
export interface ReadConfirmations {
  /** Whether the current request needs a confirmation. */
  readonly hasNoted: boolean
  note(database: number, key: Buffer, start: number, end: number, slot: number, wantsAll: boolean): void
  noteSlot(slot: number): void
  forget(): void
  join(barrier: Barrier): void
  /** Returns true if the commit of the touched writes is confirmation enough. `voterId` is a coordinator that follows this node. */
  joinWithoutRound(isWrite: boolean, voterId: string | undefined): boolean
  /** Checks with a quorum that this node is still the primary of the slots. `done` may be called synchronously. */
  confirm(slots: readonly number[], done: (isConfirmed: boolean) => void): void
}

/** Whom this node recognizes as the primary, and what it has received from that node. */
export interface ReplicaState {
  readonly counters: { readonly applied: number }
  /** For each slot, the last batch that has changed it. */
  readonly batchOf: Float64Array
  /** Whether this node's copy is complete, and so may serve reads. */
  isReadable(slot: number): boolean
  termOf(slot: number): number
  /** The primary whose term this node has accepted, or empty if there is none. */
  holderOf(slot: number): string
  /** Whether this node follows the peer in all slots. */
  followsInAllSlots(peerId: string): boolean
  receivedUpTo(primaryId: string): number
  /** Whether this replica has applied everything from the primary up to this batch, and has not voted for another since. */
  hasApplied(primaryId: string, batch: number): boolean
}

/** The primary's permission to serve reads at level ONE without a confirmation. */
export interface ServingLease {
  readonly hasLapsed: boolean
  readonly lastCheckMs: number
  /** Called on each tick, and before the requests of a connection run. */
  check(): void
  needsVotes(slot: number): boolean
  onDisconnected(): void
  onReconnected(): void
}

/** The replicas that serve reads under a lease (leases/granted-leases.ts). */
export interface LeaseHolders {
  /** Last batch number per slot. */
  readonly batchOf: Float64Array
  /** Called before a frame is sent. Returns true if the peer holds a lease and a reply is waiting for its ack. */
  awaits(peerId: string, number: number): boolean
  /** Returns the stable batch number to report to this peer. */
  stableFor(peerId: string): number
}

/** Delays messages until the log is committed. */
export interface MessageLog {
  /** Whether some messages wait for a commit. */
  readonly hasPending: boolean
  /** Gets encoded messages that are due, and their position if they are in the log. */
  onReady: (messages: Buffer, position: MessagePosition | undefined) => void
  /** Whether the open batch can take a message of this size. */
  hasRoomFor(bytes: number): boolean
  /** Returns where to encode a message of this size, or null if it is due now. `isLogged` means that it belongs in the log. */
  writerFor(isLogged: boolean, bytes: number): ByteWriter | null
  /** Drops the logged messages of the running request. */
  discardRequest(): void
}

/** A committed position in the log of a shard. */
export interface LogMark {
  /** Empty if the shard is not known. */
  shardId: string
  slots: SlotSet
  index: number
}

/** The encoded receipts of consecutive log entries. Undefined stands for an entry that is no longer available. */
export type ReceiptBatches = Iterable<
  { readonly bytes: Buffer; readonly start: number; readonly end: number } | undefined
>

export interface ReceiptLog {
  /** The receipts of the batch that the current request has written to. Null while no effects are recorded. */
  readonly writer: ReceiptWriter | null
  /** The commit positions of the shards that this node leads. */
  readonly ownMarks: LogMark[]
  /** Sets `mark` to the latest position that this node knows to be committed in the shard of this slot. */
  markCommit(mark: LogMark, slot: number): void
  /** On the primary: whether the log of a successor may soon begin after the index, because of trimming or a sync. */
  isOutdated(shardId: string, index: number): boolean
  /** The encoded receipts of the entries after the index, or undefined if this node does not have all of them. */
  after(shardId: string, index: number): ReceiptBatches | undefined
}

/** Detects changes that a key's version does not show (src/mesh/replication/reads/watch-history.ts). */
export interface WatchTokens {
  /** Returns the token for a WATCH of a key that has this version token now. */
  extend(versionToken: string, slot: number): string
  isTouched(database: number, key: Buffer, token: string, versionToken: string): boolean
}
