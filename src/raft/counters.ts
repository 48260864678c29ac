/**
 * What Raft counts for metrics and tests. All shards of a node share one set, and no decision depends on it.
 */
export function createCounters() {
  return {
    electionsWon: 0,
    forcedElectionsWon: 0,
    /** This member has replaced a failed primary that may have acknowledged uncommitted writes. */
    unconfirmedFailovers: 0,
    /** The syncs of this primary, by how they found the differences, and by their end. */
    syncsByChangedKeys: 0,
    syncsByMerkleTree: 0,
    syncsCompleted: 0,
    syncsFailed: 0,
    /** The syncs that this member has given up for lack of memory. */
    syncsOutOfMemory: 0,
    /** Names with versions, and whole keys, that syncs have sent. */
    keysCompared: 0,
    keysSent: 0,
    bytesSent: 0,
    keysReceived: 0,
    bytesReceived: 0,
    /** How long moves have been delayed by `rebalance-rate`, and by `rebalance-yield`. */
    moveThrottledMs: 0,
    moveYieldedMs: 0,
    hintsQueued: 0,
    hintsReplayed: 0,
    hintsDropped: 0,
    /** Comparisons of whole copies (primary/anti-entropy.ts), by their result. */
    checksEqual: 0,
    checksDiffering: 0,
    checksIncomplete: 0,
    readKeysChecked: 0,
    readRepairs: 0,
    /** Entries that did not fit this member's copy, although their position did. */
    entriesNotApplied: 0,
  }
}

export type Counters = ReturnType<typeof createCounters>
