/*
 * The conditions on which split, merge and cancel rest, with the mutants that remove them. The comments name the
 * code in src/raft/ that implements them. ../README.md lists the rules for which no mutant fails.
 */

/* ---- Seals ---- */

/* A seal applies only to the shard that appended it, so a forced election voids it (ShardState.seal). */
#define LAST_SEAL(r) entry[r.position].lastSeal
#ifdef SEAL_OUTLIVES_FORCE
#define SEALED_EPOCH(r) (entry[r.epoch].kind == FORCED -> entry[r.epoch].appendedIn : r.epoch)
#else
#define SEALED_EPOCH(r) r.epoch
#endif
#define SEAL(r) (entry[LAST_SEAL(r)].appendedIn == SEALED_EPOCH(r) -> LAST_SEAL(r) : 0)
#define SEAL_KIND(r) entry[SEAL(r)].kind

/* A sealed shard accepts no write (Primary.readObstacle). */
#ifdef WRITE_WHILE_SEALED
#define MAY_WRITE (MINE.commit != 0)
#else
#define MAY_WRITE (MINE.commit != 0 && !SEAL(MINE))
#endif

/* Neither a sealed shard nor the target of a freeze changes or commits its configuration (Primary.tick). */
#if defined(CHANGE_WHILE_SEALED)
#define MAY_RECONFIGURE (MINE.isPrimary && !MINE.isMergePending)
#elif defined(CHANGE_WHILE_MERGE_PENDING)
#define MAY_RECONFIGURE (MINE.isPrimary && !SEAL(MINE))
#else
#define MAY_RECONFIGURE (MINE.isPrimary && !SEAL(MINE) && !MINE.isMergePending)
#endif

/* A seal needs a committed configuration (Primary.isSteady). */
#define IS_STEADY(r) (r.isPrimary && r.isCommitted && !SEAL(r))

/* A split or merge takes effect only when it is committed (successorsOf). */
#ifdef BEFORE_COMMIT
#define MY_SEAL_IS_COMMITTED (SEAL_KIND(MINE) == SPLIT || SEAL_KIND(MINE) == MERGE)
#else
#define MY_SEAL_IS_COMMITTED HAS(committedSeals, SEAL(MINE))
#endif

/* ---- Merge and cancel ---- */

/* A merge needs the same voters in both shards, and no learners (haveSameMembers). */
#ifdef MERGE_ANY_VOTERS
#define MEMBERS_MATCH true
#else
#define MEMBERS_MATCH (SOURCE(me).voters == TARGET(me).voters && (SOURCE(me).learners | TARGET(me).learners) == 0)
#endif

/* The target appends `merge` once every voter has the freeze (Resharding.#continueMerge). */
#ifdef MERGE_BEFORE_ALL_FROZEN
#define IS_FROZEN_EVERYWHERE IS_MAJORITY(COUNTED_ACKS(SOURCE(me)), SOURCE(me).voters)
#else
#define IS_FROZEN_EVERYWHERE IS_SUBSET(SOURCE(me).voters, COUNTED_ACKS(SOURCE(me)))
#endif

/* It does so only in the term that the freeze names. The flag ends with that term. */
#ifdef MERGE_IN_ANY_TERM
#define FREEZE_NAMES_MY_TERM true
#else
#define FREEZE_NAMES_MY_TERM MINE.isMergePending
#endif

/* The source resumes if the target is retired, or has committed a configuration in a later term (#cancelIfAbandoned). */
#ifdef NO_CANCEL_IF_RETIRED
#define TARGET_IS_RETIRED false
#else
#define TARGET_IS_RETIRED (TARGET(me).epoch != entry[SEAL(MINE)].refersTo)
#endif
#if defined(NO_CANCEL_IN_LATER_TERM)
#define TARGET_HAS_MOVED_ON false
#elif defined(CANCEL_BEFORE_TARGET_COMMITS)
#define TARGET_HAS_MOVED_ON (TARGET(me).stamp / 8 > entry[SEAL(MINE)].targetTerm)
#else
#define TARGET_HAS_MOVED_ON (TARGET(me).committedTerm > entry[SEAL(MINE)].targetTerm)
#endif
#define MAY_CANCEL (TARGET_IS_RETIRED || (TARGET(me).epoch == entry[SEAL(MINE)].refersTo && TARGET_HAS_MOVED_ON))

/* ---- Members that are gone ---- */

/* Their acknowledgements no longer count (Primary.matchIndexOf). */
#define COUNTED_ACKS(r) (r.acks & NOT_KNOWN_AS_GONE)

/* A forced election may be thawing the source, so a primary without a surviving majority ignores a committed seal. */
#ifdef ACTS_WITHOUT_MAJORITY
#define MAY_ACT_ON_SEAL true
#else
#define MAY_ACT_ON_SEAL IS_MAJORITY(NOT_KNOWN_AS_GONE, MINE.voters)
#endif

/* A forced vote makes a node treat the listed members as gone, in all shards (ignoreGoneMembers). */
#ifdef HEARS_GONE_MEMBERS
#define GONE_AFTER_VOTE_FOR(candidate) 0
#else
#define GONE_AFTER_VOTE_FOR(candidate) AT(candidate).listedAsGone
#endif

/* A node casts no vote in a shard that it has retired (ShardTable.receive). */
#ifdef FORCE_IGNORES_EPOCH
#define IGNORES_EPOCH(voter, candidate) (EPOCH_NUMBER(AT(voter)) > EPOCH_NUMBER(AT(candidate)))
#else
#define IGNORES_EPOCH(voter, candidate) false
#endif

/* ---- Copies ---- */

/* After a split or merge, a copy is whole only if the parent's was whole and held the seal (inheritCopy). */
#define HAS_PARENT (TARGET(me).epoch == entry[opener].appendedIn)
#ifdef WHOLE_WITHOUT_SEAL
#define HELD_SEAL (HAS_PARENT && TARGET(me).isWhole)
#else
#define HELD_SEAL (HAS_PARENT && HOLDS(TARGET(me), opener))
#endif

/* A merge vouches for the source's data only at the voters. A later primary of the target may have added a learner. */
#ifdef LEARNER_WHOLE_AFTER_MERGE
#define HAS_SOURCE_DATA true
#else
#define HAS_SOURCE_DATA HAS(TARGET(me).voters, MEMBER(me))
#endif

/* No other copy will do, not even one of exactly the same slots, whose member has skipped a split and a merge. */
#define HAS_BASE_FROM_PARENT (HELD_SEAL && (entry[opener].kind == SPLIT || HAS_SOURCE_DATA))
#ifdef SAME_SLOTS_STAY_WHOLE
#define HAS_SAME_SLOTS (entry[TARGET(me).epoch].hasBothSlots && entry[opener].hasBothSlots)
#define HAS_BASE (HAS_BASE_FROM_PARENT || (HAS_SAME_SLOTS && TARGET(me).isWhole))
#else
#define HAS_BASE HAS_BASE_FROM_PARENT
#endif

/* A sync changes only the keys that differ, so it cannot damage a frozen source that a merge relies on (SyncReceiver). */
#ifdef SYNC_CLEARS_COPY
#define KEPT_BY_SYNC 0
#else
#define KEPT_BY_SYNC data[me]
#endif

/* A node drops its copy only under a committed configuration that does not name it (Follower.dropCopyIfRemoved). */
#ifdef DROP_BEFORE_COMMIT
#define MAY_DROP_COPY (!IS_NAMED_BY(MINE, me))
#else
#define MAY_DROP_COPY (!IS_NAMED_BY(MINE, me) && MINE.isCommitted)
#endif
