/**
 * What routing needs from replication, which is in a higher layer. A *batch* is a log entry with the writes of one event loop
 * iteration, and its number is its index.
 */
import type { PrimaryTerm } from '../scripting/ordered-catalog.ts'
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
