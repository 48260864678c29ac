/*
 * Each mutant removes one rule from the consensus core, and names the scenario test that must then fail. Names in capitals are
 * those of the same mutants of the models in test/models/, which model-mutants.test.ts checks.
 */

export interface Mutant {
  readonly name: string
  /** A path relative to src/raft/, a text that occurs once in it, and its replacement. */
  readonly edits: readonly (readonly [file: string, text: string, replacement: string])[]
  /** A test file relative to this directory, without its extension, and the beginning of a test's name. */
  readonly test: readonly [file: string, name: string]
}

export const MUTANTS: readonly Mutant[] = [
  {
    name: 'COMMIT_OLD_TERM',
    edits: [
      ['primary/primary.ts', ' && index >= this.#startIndex', ''],
      [
        'primary/primary.ts',
        'learnCommit({ term: state.term, index })',
        'learnCommit(state.log.positionAt(index))',
      ],
    ],
    test: ['replication', 'an entry of an earlier term does not commit'],
  },
  {
    name: 'SETTLE_BEFORE_START',
    edits: [['shard.ts', '(termAt(log, commitIndex) ?? 0) > term', 'this.state.term > term']],
    test: ['replication', 'a deposed primary does not report a write as lost'],
  },
  {
    name: 'reads without confirmation',
    edits: [['primary/primary.ts', ' && this.#isTermConfirmed(sequence)', '']],
    test: ['replication', 'a primary that does not know of its successor'],
  },
  {
    name: 'a sync for a member that does not respond',
    edits: [['primary/progress.ts', 'that it responds.\n      this.#probe()', "\nthis.#setMode('sync')"]],
    test: ['replication', 'a member that freezes does not slow writers'],
  },
  {
    name: 'a damaged primary serves',
    edits: [['primary/primary.ts', "if (!this.#state.isWhole) return 'syncing'", '']],
    test: ['damage', 'a damaged primary serves nothing'],
  },
  {
    name: 'a damaged primary syncs',
    edits: [['primary/progress.ts', ' && this.#state.isWhole', '']],
    test: ['damage', 'a damaged primary sends no sync'],
  },
  {
    name: 'a damaged primary stays',
    edits: [['primary/primary.ts', ' || isUseless', '']],
    test: ['damage', 'a damaged primary whose transfer stalls'],
  },
  {
    name: 'a damaged source is whole after a merge',
    edits: [
      [
        'epochs.ts',
        'state.isWhole || !descriptor.slots.overlaps(slots)',
        'state !== parent || state.isWhole',
      ],
    ],
    test: ['resharding', 'a voter whose frozen source is damaged'],
  },
  {
    name: 'a full buffer stops a sync',
    edits: [
      [
        'sync/sync-receiver.ts',
        '    this.#limitBuffer()',
        "if (this.#copy.bytes > 100 && !this.#state.mayOverwriteCopy && this.#state.isWhole) return 'aborted'",
      ],
    ],
    test: ['sync', 'a rollback that does not fit into the buffer'],
  },
  {
    name: 'DAMAGE_DROPS_LOG',
    edits: [['election.ts', "kind !== 'forced' || isWhole", 'isWhole']],
    test: ['damage', 'a majority waits for the silent voter'],
  },
  {
    name: 'a syncing voter keeps its entries to itself',
    edits: [['shard.ts', 'offerEntries(state, from, request)', '']],
    test: ['damage', 'a copy that is not whole passes its entries on'],
  },
  {
    name: 'giving up although a candidate can catch up',
    edits: [['orphaned-log.ts', '!isContinued(state, ballot.position)', 'true']],
    test: ['damage', 'a copy that is not whole does not give up'],
  },
  {
    name: 'votes for a whole copy elect a damaged one',
    edits: [['election.ts', ' || isOutdated', '']],
    test: ['damage', 'a copy that is damaged during its forced election'],
  },
  {
    name: 'never giving up',
    edits: [['shard.ts', 'preVote?.showsLostData === true', 'false']],
    test: ['damage', 'once the data of the best log is lost'],
  },
  {
    name: 'a syncing copy forgets its position in a split',
    edits: [['epochs.ts', 'if (hasAllSlots)', 'if (hasAllSlots && isWhole)']],
    test: ['damage', 'a syncing copy that has helped to commit a split'],
  },
  {
    name: 'an outvoted primary wins',
    edits: [['primary/anti-entropy.ts', 'if (isOutvoted)', 'if (false)']],
    test: ['damage', 'a primary that anti-entropy outvotes'],
  },
  {
    name: 'unlimited throttling',
    edits: [['primary/throttle.ts', 'this.#debtMs > debtMsMax', 'false']],
    test: ['sync', 'a slow member may pause writers only'],
  },
  {
    name: 'a transfer despite leases',
    edits: [['primary/primary.ts', 'isTakeOverSent || this.hasLeaseHolders', 'isTakeOverSent']],
    test: ['replication', 'a transfer waits until no replica holds'],
  },
  {
    name: 'two votes in a term',
    edits: [['shard.ts', ' && (state.votedFor ?? from) === from', '']],
    test: ['elections', 'a voter grants one vote per term'],
  },
  {
    name: 'votes for an older log',
    edits: [['election.ts', ' || hasBetterCopy(state, request)', '']],
    test: ['elections', 'a voter with a better log refuses'],
  },
  {
    name: 'votes despite a working primary',
    edits: [['shard.ts', "kind === 'transfer' || !this.hasWorkingPrimary", 'true']],
    test: ['elections', 'a member that has lost only its link'],
  },
  {
    name: 'SAME_MEMBER',
    edits: [['member.ts', '{storageId}', '{1}']],
    test: ['elections', 'a restarted voter does not help'],
  },
  {
    name: 'resuming after take-over',
    edits: [['primary/primary.ts', '!transfer.isTakeOverSent && nowMs', 'nowMs']],
    test: ['elections', 'after sending take-over'],
  },
  {
    name: 'NO_GATE',
    edits: [['sync/sync-receiver.ts', 'state.mayOverwriteCopy ?', 'true ?']],
    test: ['sync', 'a member stays whole during a rollback'],
  },
  {
    name: 'GATE_BY_INDEX',
    edits: [
      ['sync/sync-receiver.ts', 'state.mayOverwriteCopy ?', 'state.log.lastIndex < this.#log.lastIndex ?'],
    ],
    test: ['sync', 'a member stays whole during a rollback'],
  },
  {
    name: 'WITNESS',
    edits: [['follower.ts', 'this.#state.isWhole && comparePositions', 'comparePositions']],
    test: ['sync', 'a syncing member acknowledges no entry'],
  },
  {
    name: 'a syncing candidate',
    edits: [['election.ts', 'if (!this.#state.isWhole) return false', '']],
    test: ['damage', 'a copy that is not whole does not give up'],
  },
  {
    name: 'REPLICA_EXPIRES',
    edits: [
      [
        '../mesh/replication/writes/primary-expiry.ts',
        'if (roles.roles[slot] !== SERVING) return NO_TIME',
        '',
      ],
    ],
    test: ['../../system/simulation/raft/mechanisms', 'a replica keeps an expired key'],
  },
  {
    name: 'an unbounded queue of missing keys',
    edits: [['sync/sync-sender.ts', 'RESTART_AT_FRAMES = 512', 'RESTART_AT_FRAMES = Infinity']],
    test: ['sync', 'a sync starts again if'],
  },
  {
    name: 'syncs do not back off across restarts',
    edits: [['primary/primary.ts', 'progress.stop()', '']],
    test: ['sync', 'the syncs of a node that dies'],
  },
  {
    name: 'SYNC_OUTLIVES_TERM',
    edits: [
      ['shard.ts', 'this.#follower = new Follower(this.state)', ''],
      [
        'shard.ts',
        'else if (header.term === state.term)',
        "else if (header.term === state.term || body.type === 'sync')",
      ],
    ],
    test: ['sync', 'a new term ends a sync'],
  },
  {
    name: 'END_BEHIND',
    edits: [['sync/sync-receiver.ts', 'comparePositions(this.#log.last, state.log.last) < 0', 'false']],
    test: ['sync', 'a late sync does not move a position backward'],
  },
  {
    name: 'NO_BASE_CHECK',
    edits: [['sync/sync-receiver.ts', 'base === null ||', 'true ||']],
    test: ['sync', 'an effect is not applied to an outdated base'],
  },
  {
    name: 'SKIP_TAKE',
    edits: [
      ['sync/sync-receiver.ts', 'else return this.#report', 'else if (base.key === key) return this.#report'],
    ],
    test: ['sync', 'the target of a rename from an outdated key'],
  },
  {
    name: 'NEWER_WINS',
    edits: [
      [
        'sync/sync-receiver.ts',
        'isSameVersion(copy.versionOf(key), version)',
        'copy.versionOf(key).timestamp >= version.timestamp',
      ],
    ],
    test: ['sync', 'the primary wins against a newer version'],
  },
  {
    name: 'NO_OWN_SUFFIX',
    edits: [['sync/sync-receiver.ts', 'const key of ownKeys', 'const key of []']],
    test: ['sync', 'a deposed primary rolls back only the keys of its own entries'],
  },
  {
    name: 'no pause for missing keys',
    edits: [['sync/sync-sender.ts', 'this.#failedEnds >= FAILED_ENDS_MAX', 'false']],
    test: ['sync', 'a sync ends although writers keep renaming'],
  },
  {
    name: 'no limit for missing keys',
    edits: [['sync/sync-sender.ts', 'PAUSE_WRITERS_AT_FRAMES = 128', 'PAUSE_WRITERS_AT_FRAMES = Infinity']],
    test: ['sync', 'writers wait while a member has reported more missing keys'],
  },
  {
    name: 'no report of empty slots',
    edits: [['sync/sync-receiver.ts', 'emptySlotsOf(host.store, descriptor.slots)', '[]']],
    test: ['sync', 'an empty member is sent each key once'],
  },
  {
    name: 'no share of the link for a sync',
    edits: [['sync/sync-sender.ts', 'LAG_WINDOWS_MAX = 3', 'LAG_WINDOWS_MAX = Infinity']],
    test: ['sync', 'a sync that restores a voter ends at full load'],
  },
  {
    name: 'NO_BARRIER',
    edits: [['primary/primary.ts', ' && this.#isBarrierReached()', '']],
    test: ['members', 'the voters change again only after'],
  },
  {
    name: 'BARRIER_KNOWN_COMMITS',
    edits: [
      [
        'primary/primary.ts',
        '.version, index: state.log.lastIndex',
        '.version, index: state.log.commitIndex',
      ],
    ],
    test: ['members', 'a change is not committed until'],
  },
  {
    name: 'votes for an older configuration',
    edits: [['election.ts', 'compareStamps(stamp, state.configuration) < 0', 'false']],
    test: ['members', 'a candidate with an outdated configuration'],
  },
  {
    name: 'DROP_BEFORE_COMMIT',
    edits: [['follower.ts', '!configuration.isCommitted', 'false']],
    test: ['members', 'a removed voter keeps its data'],
  },
  {
    name: 'JOINT_OLD_ONLY',
    edits: [['quorum.ts', 'hasOldMajority && hasNewMajority', 'hasOldMajority']],
    test: ['replacements', 'a majority of only the old voters'],
  },
  {
    name: 'JOINT_NEW_ONLY',
    edits: [['quorum.ts', 'hasOldMajority && hasNewMajority', 'hasNewMajority']],
    test: ['replacements', 'a majority of only the new voters'],
  },
  {
    name: 'committing with one of two majorities',
    edits: [['quorum.ts', 'Math.min(', 'Math.max(']],
    test: ['replacements', 'a write needs both majorities'],
  },
  {
    name: 'JOINT_ANY_CHANGE',
    edits: [['primary/reconfiguration.ts', 'replacement === null', 'true']],
    test: ['replacements', 'a voter that is gone stays until the replacement has ended'],
  },
  {
    name: 'promoting before a sync that may not fit',
    edits: [['primary/reconfiguration.ts', 'state.host.memory.hasRoom(nodeOf(learner))', 'true']],
    test: ['memory', 'a member whose memory is full stays a learner'],
  },
  {
    name: 'promoting a learner whose whole copy does not fit',
    edits: [['shard-state.ts', 'return !this.isVoter && this.host.store.isFull', 'return false']],
    test: ['memory', 'a learner that has caught up by the log'],
  },
  {
    name: 'refusing the sync that a first commit needs',
    edits: [['shard-state.ts', ' && (!this.isVoter || this.commit.term === this.term)', '']],
    test: ['memory', 'a voter exceeds its memory'],
  },
  {
    name: 'promoting without a joint configuration',
    edits: [['primary/reconfiguration.ts', 'isMajorityUnchanged || mayGrow(state)', 'true']],
    test: ['replacements', 'a shard survives the loss of any host at any step'],
  },
  {
    name: 'replacing a voter on another host',
    edits: [['primary/reconfiguration.ts', 'host.membership.proximity(nodeOf(member), nodeOf(other))', '0']],
    test: ['replacements', 'a shard survives the loss of any host at any step'],
  },
  {
    name: 'restoring a voter on the host of another',
    edits: [['primary/reconfiguration.ts', '!isMajorityUnchanged || isFarthest(learner)', 'true']],
    test: ['replacements', 'a voter that is gone is not restored on the host of another'],
  },
  {
    name: 'counting the lost disks of a joint configuration by majority',
    edits: [
      [
        'election.ts',
        'hasQuorum(configuration, (voter) => emptied.includes(nodeOf(voter)))',
        '2 * emptied.length > voters.length',
      ],
    ],
    test: ['replacements', 'a forced election waits for the operator if a joint quorum'],
  },
  {
    name: 'sealing a joint configuration',
    edits: [['resharding.ts', ' && state.configuration.replacement === null', '']],
    test: ['replacements', 'a split waits until the replacement has ended'],
  },
  {
    name: 'acknowledging with one copy',
    edits: [['shard.ts', 'configuration.awaitsSecondCopy ?', 'false ?']],
    test: ['members', 'after a crash of one of two voters'],
  },
  {
    name: 'FORCE_KEEPS_SIZE',
    edits: [
      [
        'epochs.ts',
        'firstConfiguration(term, [host.self])',
        'firstConfiguration(term, descriptor.configuration.voters.map((voter) => host.linkedMember(voter[0]) ?? host.self))',
      ],
    ],
    test: ['members', 'when most voters restart'],
  },
  {
    name: 'FORCE_BY_MAJORITY',
    edits: [
      [
        'election.ts',
        'this.#electorate.every(hasGranted)',
        'hasQuorum({ voters: this.#electorate, replacement: null }, hasGranted)',
      ],
    ],
    test: ['members', 'empty nodes wait for the survivor'],
  },
  {
    name: 'FORCE_ASKS_VOTERS_ONLY',
    edits: [['election.ts', '...membership.dataNodes(), ', '']],
    test: ['members', 'an outdated survivor asks nodes that are not its voters'],
  },
  {
    name: 'FORCE_ANY_PROCESS',
    edits: [['election.ts', "request.kind !== 'forced'", 'true']],
    test: ['members', 'a forced vote is refused'],
  },
  {
    name: 'BEFORE_COMMIT',
    edits: [['epochs.ts', ' || seal.index > log.commitIndex', '']],
    test: ['resharding', 'a split takes effect only when it is committed'],
  },
  {
    name: 'WHOLE_WITHOUT_SEAL',
    edits: [['epochs.ts', 'parent?.log.contains(origin.seal)', 'true']],
    test: ['resharding', 'a member that has missed a split is not whole'],
  },
  {
    name: 'MERGE_BEFORE_ALL_FROZEN',
    edits: [['resharding.ts', '!isFrozenEverywhere', 'false']],
    test: ['resharding', 'a merge waits for every voter'],
  },
  {
    name: 'CANCEL_BEFORE_TARGET_COMMITS',
    edits: [['resharding.ts', 'configuration.committedTerm >', 'configuration.term >']],
    test: ['resharding', 'a source stays frozen while'],
  },
  {
    name: 'counting the acks of gone members',
    edits: [['primary/primary.ts', 'host.membership.isGone(member) ? 0', 'false ? 0']],
    test: ['resharding', 'the acknowledgment of a member that is gone'],
  },
  {
    name: 'SEAL_OUTLIVES_FORCE',
    edits: [['shard-state.ts', 'seal?.shardId === this.descriptor.id', 'true']],
    test: ['resharding', 'a forced election voids an uncommitted split'],
  },
  {
    name: 'WRITE_WHILE_SEALED',
    edits: [['primary/primary.ts', "if (this.#state.seal !== null) return 'resharding'", '']],
    test: ['resharding', 'a split takes effect only when it is committed'],
  },
  {
    name: 'CHANGE_WHILE_SEALED',
    edits: [['primary/primary.ts', 'this.#state.seal === null && ', '']],
    test: ['resharding', 'a sealed shard keeps its voters'],
  },
  {
    name: 'CHANGE_WHILE_MERGE_PENDING',
    edits: [['primary/primary.ts', ' && !this.isMergePending', '']],
    test: ['resharding', 'the target of a freeze keeps its voters'],
  },
  {
    name: 'MERGE_ANY_VOTERS',
    edits: [['resharding.ts', 'haveSameMembers(configuration, target.state.configuration) && ', '']],
    test: ['resharding', 'shards with different voters do not merge'],
  },
  {
    name: 'MERGE_IN_ANY_TERM',
    edits: [
      [
        'resharding.ts',
        'target, targetPrimary } = merge',
        'target } = merge\nconst targetPrimary = target.primary\nif (targetPrimary === null) return',
      ],
    ],
    test: ['resharding', 'a target does not merge in a later term'],
  },
  {
    name: 'NO_STEP_DOWN',
    edits: [['resharding.ts', 'target.stepDown()', 'targetPrimary.isMergePending = false']],
    test: ['resharding', 'a merge waits for every voter'],
  },
  {
    name: 'NO_CANCEL_IN_LATER_TERM',
    edits: [['resharding.ts', ' || configuration.committedTerm > seal.targetTerm', '']],
    test: ['resharding', 'a source resumes if the primary of both shards dies'],
  },
  {
    name: 'NO_CANCEL_IF_RETIRED',
    edits: [['resharding.ts', 'configuration === undefined ||', 'configuration !== undefined &&']],
    test: ['resharding', 'a source resumes if its target splits'],
  },
  {
    name: 'ACTS_WITHOUT_MAJORITY',
    edits: [['epochs.ts', '!state.hasSurvivingMajority', 'false']],
    test: ['resharding', 'a primary that has lost most voters does not act'],
  },
  {
    name: 'HEARS_GONE_MEMBERS',
    edits: [['shard.ts', 'ignoreGoneMembers(state, request)', '{}']],
    test: ['members', 'after a forced vote, the descriptors of an earlier winner'],
  },
  {
    name: 'PARTIAL_DESCRIPTORS',
    edits: [['shard-table.ts', '!coverSameSlots(added, replaced)', 'false']],
    test: ['resharding', 'descriptors that do not fit the known ones'],
  },
  {
    name: 'SAME_SLOTS_STAY_WHOLE',
    edits: [
      [
        'epochs.ts',
        'return { log: new RaftLog(host), isWhole',
        "if (retired.some((old) => old.state.isWhole && slots.isSubsetOf(old.descriptor.slots)) && origin.kind === 'merge') return wholeCopyAtBase(host, origin.term)\nreturn { log: new RaftLog(host), isWhole",
      ],
    ],
    test: ['resharding', 'a member that has missed a split and a merge'],
  },
  {
    name: 'LEARNER_WHOLE_AFTER_MERGE',
    edits: [['epochs.ts', 'if (hasAllSlots) ', '']],
    test: ['resharding', 'a learner that gets an inherited merge'],
  },
  {
    name: 'SYNC_CLEARS_COPY',
    edits: [
      [
        'sync/sync-receiver.ts',
        'this.#log = new RaftLog(state.host, base)',
        'this.#log = new RaftLog(state.host, base)\nstore.clear(state.descriptor.slots)',
      ],
    ],
    test: ['resharding', 'a voter whose frozen source is being synced'],
  },
  {
    name: 'acks before the sync',
    edits: [['held-messages.ts', 'NEVER_HELD.has(message.body.type)', 'true']],
    test: ['disks', 'a replica acknowledges an entry only once'],
  },
  {
    name: 'held messages outlive their link',
    edits: [['shard-table.ts', 'this.heldMessages?.onLinkChanged(member)', '']],
    test: ['disks', 'a member whose disk hangs holds'],
  },
  {
    name: 'a primary counts entries in memory',
    edits: [['primary/own-progress.ts', 'host.disk === null ? log.lastIndex', 'true ? log.lastIndex']],
    test: ['disks', 'a primary counts its own copy only once'],
  },
  {
    name: 'a primary counts a configuration in memory',
    edits: [['primary/primary.ts', 'this.#own.version >= stamp.version', 'true']],
    test: ['disks', 'a primary does not count itself'],
  },
  {
    name: 'early replies with a disk',
    edits: [['primary/primary.ts', 'host.disk !== null || host.membership.hasDisk(coordinator)', 'false']],
    test: ['disks', 'a coordinator with a disk'],
  },
  {
    name: 'a candidate counts its vote in memory',
    edits: [['election.ts', 'this.awaitsDisk || isOutdated', 'isOutdated']],
    test: ['disks', 'a sole voter is not elected'],
  },
  {
    name: 'late votes do not count',
    edits: [['shard.ts', 'this.#candidacy?.onReply(from, reply)', '']],
    test: ['disks', 'an election succeeds although'],
  },
  {
    name: 'no provisional votes',
    edits: [['election.ts', 'host.monotonicMs() < provisionalUntilMs', 'false']],
    test: ['disks', 'the best log wins after a power loss'],
  },
  {
    name: 'a new member drops its copy',
    edits: [['follower.ts', 'this.#mayReplacePredecessor()) return', 'false) return']],
    test: ['disks', 'a new member keeps its copy'],
  },
  {
    name: 'removing a voter that may return',
    edits: [['primary/reconfiguration.ts', ' || membership.mayReturn(voter)', '']],
    test: ['disks', 'a silent voter that may return'],
  },
  {
    name: 'a damaged copy wins a forced election',
    edits: [['election.ts', "kind !== 'forced' || isWhole", 'true']],
    test: ['disks', 'a damaged copy does not win'],
  },
  {
    name: 'forcing an election despite lost disks',
    edits: [['election.ts', 'this.lostDisks?.length === 0', 'true']],
    test: ['disks', 'a forced election waits for the operator'],
  },
  {
    name: 'dropping the copy of a predecessor that is still a voter',
    edits: [['follower.ts', '...membersOf(configuration).map(nodeOf), ', '']],
    test: ['disks', 'new members keep the copies of their predecessors'],
  },
  {
    name: 'dropping a copy before a forced election',
    edits: [['follower.ts', '!state.hasSurvivingMajority || ', '']],
    test: ['disks', 'a node outside of the shard keeps an old copy'],
  },
  {
    name: 'NO_RECORDS',
    edits: [['lineage.ts', 'hasReached(state.descriptor, election) || ', '']],
    test: ['histories', 'a forgotten side that has reached a higher epoch'],
  },
  {
    name: 'ONLY_NEWEST_RECORD',
    edits: [['lineage.ts', '[...lineage.elections, ...added]', '[...added]']],
    test: ['histories', 'a forgotten side is recognized although the other has forced another'],
  },
  {
    name: 'ERASES_LATER_COPY',
    edits: [['lineage.ts', ' || hasLaterCopy(state, election)', '']],
    test: ['histories', 'a forgotten majority stops and keeps its writes'],
  },
  {
    name: 'OVERRULED_KEEPS_SERVING',
    edits: [['shard-table.ts', 'this.#stop(message.elections)', '{}']],
    test: ['histories', 'a forgotten majority stops and keeps its writes'],
  },
  {
    name: 'BOTH_SIDES_YIELD',
    edits: [['lineage.ts', '(ownId === undefined || otherId < ownId)', 'true']],
    test: ['histories', 'without an operator, exactly one of two forced elections'],
  },
  {
    name: 'a side that the other has forgotten too keeps serving',
    edits: [['lineage.ts', 'isVoterForgotten || disputedHere', 'disputedHere']],
    test: ['histories', 'if each side has forgotten the other, both stop'],
  },
  {
    name: 'a backup stops the mesh',
    edits: [['lineage.ts', 'hasForgotten || !isDisputedThere', 'true']],
    test: ['disks', 'a backup from a forced election that all disks have forgotten'],
  },
  {
    name: 'a discarded history overrules again',
    edits: [['lineage.ts', 'if (isDiscarded(lineage, elections))', 'if (false)']],
    test: ['histories', 'a node of a discarded history that returns later'],
  },
  {
    name: 'a transfer without a backlog',
    edits: [['sync/large-transfer.ts', 'if (effects.length === 0) return', 'return']],
    test: ['large-values', 'a value that is being written is sent once'],
  },
  {
    name: 'a missing report restarts a transfer',
    edits: [['sync/sync-sender.ts', ' || key === this.#transfer?.key', '']],
    test: ['large-values', 'a value that is being written is sent once'],
  },
  {
    name: 'a transfer outlives its value',
    edits: [['sync/large-transfer.ts', "this.state = 'replaced'", 'continue']],
    test: ['large-values', 'a transfer ends if'],
  },
  {
    name: 'an interrupted transfer is forgotten',
    edits: [['sync/sync-sender.ts', "else if (state === 'interrupted') this.#keysToSend.set(key, true)", '']],
    test: ['large-values', 'a value that keeps changing'],
  },
  {
    name: 'a value is never encoded at once',
    edits: [
      ['sync/sync-sender.ts', 'ENCODE_AT_ONCE_AT_FAILURES = 2', 'ENCODE_AT_ONCE_AT_FAILURES = Infinity'],
    ],
    test: ['large-values', 'a value that keeps changing'],
  },
  {
    name: 'renames never pause writers',
    edits: [['sync/sync-sender.ts', 'PAUSE_WRITERS_AT_FAILURES = 4', 'PAUSE_WRITERS_AT_FAILURES = Infinity']],
    test: ['large-values', 'a sync ends although two large values'],
  },
  {
    name: 'a backlog never pauses writers',
    edits: [['sync/sync-sender.ts', '= [0.5, 2]', '= [Infinity, 2]']],
    test: ['large-values', 'a long backlog pauses'],
  },
  {
    name: 'a backlog without a limit',
    edits: [['sync/sync-sender.ts', '= [0.5, 2]', '= [0.5, Infinity]']],
    test: ['large-values', 'a move starts again'],
  },
  {
    name: 'slices without a base check',
    edits: [['sync/buffered-copy.ts', ' || !isSameVersion(this.versionOf(key), base.version)', '']],
    test: ['large-values', 'a slice that does not continue'],
  },
  {
    name: 'a forced election keeps partial values',
    edits: [['epochs.ts', 'host.store.removePartialValues(slots)', '']],
    test: ['large-values', 'a forced election drops a partial value'],
  },
  {
    name: 'a deposed primary keeps encoding',
    edits: [['primary/primary.ts', 'sync?.close()', '']],
    test: ['large-values', 'no write waits for a sync that has ended'],
  },
  {
    name: 'a failed sync keeps encoding',
    edits: [['primary/progress.ts', 'this.#sync?.close()', '']],
    test: ['large-values', 'no write waits for a sync that has ended'],
  },
]
