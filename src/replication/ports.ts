/**
 * What routing needs from replication. The consensus core (src/shard-host) and the protocol in this directory both provide it,
 * until the latter is deleted. A *batch number* of the one is a log index of the other.
 */
import type { Barrier } from './writes/reply-barrier.ts'

/** The writes that have been executed here, but are not committed yet. */
export interface PendingWrites {
  /** Whether the current request has written, or depends on a write that is not committed. */
  readonly hasTouched: boolean
  /** The slot of the latest effect. */
  readonly lastSlot: number
  /** Whether effects are waiting for the end of the event loop iteration. */
  readonly hasOpen: boolean
  readonly lastSent: number
  readonly waitingCount: number
  readonly unconfirmedBytes: number
  /** Whether writes are failing for lack of a quorum. */
  readonly isStalled: boolean
  /**
   * The slot of the script, transaction or internal command that is about to run, or -1 if it has no keys. It names the log for
   * the request's messages and for a rollback, which need not follow a write.
   */
  requestSlot?: number
  forgetTouched(): void
  /** For a request at level ONE: forgets the writes that it has touched, unless even that level must wait for them. */
  skipCommit(): void
  /** Makes the barrier wait for the writes that the current request has touched. */
  joinTouched(barrier: Barrier): void
  /** Makes the barrier wait for all writes that have been sent, or at least for those in the shard of `requestSlot`. */
  joinWaiting(barrier: Barrier): void
  /** The batch whose application by this peer commits the touched writes, or 0 if its copy is not enough. */
  lastSharedWith(peerId: string): number
  /** Sends the open writes now. Must not be called in the middle of a request. */
  flush(): void
  /** Sends the writes to all replicas without the usual delay. */
  expedite(): void
  /** Only on the legacy core, where a flush is not a write (routing/scatter/flush-and-swap.ts). */
  expectFlush?(withinMs: number): void
}

/** Confirms that requests without effects have seen the latest committed data. */
export interface ReadConfirmations {
  /** Whether the current request needs a confirmation. */
  readonly hasNoted: boolean
  /** Whether errors need one too, and so do reads without keys, such as DBSIZE. */
  readonly confirmsAllReplies: boolean
  /** Whether another node may have an unacknowledged write that could still take effect. */
  readonly mayHaveOrphans: boolean
  note(
    database: number,
    key: Buffer,
    start: number,
    end: number,
    slot: number,
    wantsAll: boolean,
    isWrite?: boolean,
  ): void
  noteSlot(slot: number): void
  forget(): void
  join(barrier: Barrier): void
  /** Returns true if the commit of the touched writes is confirmation enough. `voterId` is a coordinator that follows this node. */
  joinWithoutRound(isWrite: boolean, voterId: string | undefined): boolean
  /** Checks with a quorum that this node is still the primary of the slots. `done` may be called synchronously. */
  confirm(slots: readonly number[], done: (isConfirmed: boolean) => void): void
}

/** Whom this node recognizes as the primary. */
export interface Terms {
  termOf(slot: number): number
  /** Empty if there is none. */
  holderOf(slot: number): string
  /** Whether this node remembers all its votes for the slot. */
  isInformed(slot: number): boolean
  /** The term in which this node follows the peer in all slots, or 0. */
  allSlotsTermOf(peerId: string): number
}

/** What this replica has received from its primary. */
export interface ReceivedWrites {
  readonly counters: { readonly applied: number }
  /** For each slot, the last batch that has changed it. */
  readonly batchOf: Float64Array
  receivedUpTo(primaryId: string): number
  /** Whether this replica has applied everything from the primary up to this batch, and has not voted for another since. */
  hasApplied(primaryId: string, batch: number): boolean
  /** Only on the legacy core, like `PendingWrites.expectFlush`. */
  onFlush?(database: number, version: number, nowMs: number): void
}

/** Whether this replica's copy may serve reads. */
export interface ReadableCopies {
  /** False while even single keys must not be read. */
  isReadable(slot: number): boolean
  /** Whether several keys can be read without seeing a part of a transaction. */
  admitRead(slot: number): boolean
}

/** The primary's permission to serve reads at level ONE without a confirmation. */
export interface ServingLease {
  /** After a long pause, even writes without an effect need a confirmation. */
  readonly isExpired: boolean
  readonly hasLapsed: boolean
  readonly lastCheckMs: number
  /** Called on each tick, and before the requests of a connection run. */
  check(): void
  needsVotes(slot: number): boolean
  holdsAt(nowMs: number): boolean
  /** Whether the lease lasts longer than one that is granted to a replica now. */
  outlastsReplicaLease(): boolean
  onDisconnected(): void
  onReconnected(peerId: string, isPeerSlow: boolean, isRelayed: (id: string) => boolean): void
}

/** What a lease needs from routing. */
export interface LeasePorts {
  /** True if the background thread sent keepalives to the peers during the pause. */
  wasReportedBusy(pauseMs: number): boolean
  /** Called when the whole process resumes after being suspended. */
  onProcessResumed(): void
  /** Set on an edge node, which has no slots and detects process pauses itself in this callback. */
  readonly edge?: { onTurn(): void } | undefined
}
