/*
 * The conditions on which the safety of split, merge and cancel rests, each with the mutant that removes it.
 */

/* One control entry per epoch, and only in a configuration that has met the barrier. */
#define MAY_APPEND_CONTROL (MINE.metBarrier && !PENDING(MINE))

/* The voters do not change while a control entry is pending. */
#ifdef CHANGE_WHILE_PENDING
#define MAY_CHANGE_VOTERS MINE.metBarrier
#else
#define MAY_CHANGE_VOTERS (MINE.metBarrier && !PENDING(MINE))
#endif

/* The target never appends `cancel` behind a `merge`, not even behind that of an earlier primary. */
#ifdef CANCEL_AFTER_MERGE
#define MAY_CANCEL (MINE.isPrimary && PENDING_KIND(MINE) != CANCEL)
#else
#define MAY_CANCEL MAY_APPEND_CONTROL
#endif

/* A merge needs a committed freeze that names the target's current epoch, and the same voters in both shards. */
#define FREEZE_IS_COMMITTED HAS(committedFreezes, PENDING(SOURCE(me)))
#ifdef MERGE_IN_ANY_EPOCH
#define FREEZE_NAMES_MY_EPOCH true
#else
#define FREEZE_NAMES_MY_EPOCH (AWAITED_EPOCH(me) == MINE.epoch)
#endif
#ifdef MERGE_ANY_VOTERS
#define VOTERS_MATCH true
#else
#define VOTERS_MATCH (SOURCE(me).voters == MINE.voters)
#endif

/* A member takes a log with a pending merge only if it holds the frozen source whole. */
#ifdef MERGE_UNCHECKED
#define TAKES_MY_LOG(n) true
#else
#define TAKES_MY_LOG(n) (PENDING_KIND(MINE) != MERGE || HOLDS(SOURCE(n), entry[PENDING(MINE)].refersTo))
#endif

/* From then on, it does not overwrite the source. */
#ifdef SOURCE_NOT_PINNED
#define IS_PINNED(n) false
#else
#define IS_PINNED(n) (side == RIGHT && PENDING_KIND(TARGET(n)) == MERGE)
#endif

/* A frozen source resumes only once the target's epoch has ended without the merge. */
#ifdef RESUME_BEFORE_CANCEL_COMMITS
#define MAY_RESUME (AWAITED_EPOCH_HAS_ENDED(me) || PENDING_KIND(TARGET(me)) == CANCEL)
#else
#define MAY_RESUME AWAITED_EPOCH_HAS_ENDED(me)
#endif

/* A forced election would thaw the source, so it waits for the same condition. */
#ifdef FORCE_WHILE_FROZEN
#define MAY_FORCE true
#else
#define MAY_FORCE (side == LEFT || !IS_FROZEN(me) || AWAITED_EPOCH_HAS_ENDED(me))
#endif

/* A node that knows a newer epoch refuses a forced vote, even though it has no copy of the candidate's shard. */
#ifdef FORCE_IGNORES_EPOCH
#define IGNORES_EPOCH(voter, candidate) (EPOCH_NUMBER(AT(voter)) > EPOCH_NUMBER(AT(candidate)))
#else
#define IGNORES_EPOCH(voter, candidate) false
#endif

/* After a forced vote, a node refuses the messages of the processes that were gone at the pre-vote. */
#ifdef HEARS_GONE_MEMBERS
#define HEARS_DEAD_PROCESS true
#else
#define HEARS_DEAD_PROCESS (!HAS(refusesDeadProcess, me))
#endif

/* A copy stays as it is if the shard and its base are the same, which means that only `cancel` has intervened. */
#define HAS_SAME_BASE(r) (isSameShard && entry[r.epoch].base == newBase)
#ifdef SAME_SLOTS_STAY_WHOLE
#define IS_UNAFFECTED(r) \
  (HAS_SAME_BASE(r) || (isSameShard && entry[r.epoch].hasBothSlots && entry[opener].hasBothSlots))
#else
#define IS_UNAFFECTED(r) HAS_SAME_BASE(r)
#endif

/* After a split or merge, a copy is whole only if it held that entry. */
#ifdef WHOLE_WITHOUT_BASE
#define HELD_BASE (TARGET(me).epoch == entry[newBase].appendedIn && TARGET(me).isWhole)
#else
#define HELD_BASE (TARGET(me).epoch == entry[newBase].appendedIn && HOLDS(TARGET(me), newBase))
#endif

/* A member takes a child's voters from the descriptor, because its own idea of the parent's voters may be outdated. */
#ifdef CHILD_TAKES_LOCAL_VOTERS
#define VOTERS_OF_NEW_SHARD (entry[opener].kind == SPLIT -> TARGET(me).voters : offeredVoters[slot])
#else
#define VOTERS_OF_NEW_SHARD offeredVoters[slot]
#endif
