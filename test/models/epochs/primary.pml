/*
 * What a primary does: it appends entries, changes the voters, brings members up to date and commits.
 */

/* ---- What a primary appends ---- */

inline createEntry(newKind) {
  REQUIRE_BOUND(entryCount[LEFT] + entryCount[RIGHT] < ENTRIES_MAX && MINE.term < 15);
  entryCount[side]++;
  newEntry = (side == LEFT -> entryCount[LEFT] : ENTRIES_MAX + 1 - entryCount[RIGHT]);
  NEW_ENTRY.kind = newKind;
  NEW_ENTRY.term = MINE.term;
  NEW_ENTRY.appendedIn = MINE.epoch
}

inline append(newKind) {
  createEntry(newKind);
  previous = MINE.position;
  NEW_ENTRY.lastSeal = (newKind >= SPLIT && newKind <= MERGE -> newEntry : entry[previous].lastSeal);
  NEW_ENTRY.log = entry[previous].log | SINGLETON(newEntry);
  NEW_ENTRY.content = entry[previous].content;
  MINE.position = newEntry;
  MINE.acks = SINGLETON(MEMBER(me))
}

#define CAN_WRITE_TO(s) (writesLeft > 0 && MAY_WRITE && HAS_SLOT(MINE, side, s))

inline writeTo(s) {
  writesLeft--;
  append(WRITE);
  NEW_ENTRY.content = NEW_ENTRY.content | SINGLETON(newEntry);
  writesTo[s] = writesTo[s] | SINGLETON(newEntry);
  data[me] = data[me] | SINGLETON(newEntry);
  printf("n%d, shard %d: appends e%d, a write to slot %d\n", me, side, newEntry, s)
}

#define CAN_SPLIT (splitsLeft > 0 && IS_STEADY(MINE) && entry[MINE.epoch].hasBothSlots)

inline appendSplit() {
  splitsLeft--;
  append(SPLIT);
  NEW_ENTRY.epochNumber = EPOCH_NUMBER(MINE) + 1;
  printf("n%d, shard %d: appends e%d, split\n", me, side, newEntry)
}

#define CAN_FREEZE \
  (freezesLeft > 0 && side == RIGHT && IS_STEADY(MINE) && IS_STEADY(TARGET(me)) && !TARGET(me).isMergePending && \
   MEMBERS_MATCH)

inline appendFreeze() {
  freezesLeft--;
  append(FREEZE);
  NEW_ENTRY.refersTo = TARGET(me).epoch;
  NEW_ENTRY.targetTerm = TARGET(me).term;
  TARGET(me).isMergePending = true;
  printf("n%d, shard %d: appends e%d, freeze for the target's term %d\n", me, side, newEntry, TARGET(me).term)
}

/* A freeze is the last entry of a primary only in the term in which it was appended. */
#define HAS_JUST_FROZEN(r) (r.isPrimary && entry[r.position].kind == FREEZE)
#define CAN_MERGE \
  (side == LEFT && FREEZE_NAMES_MY_TERM && IS_STEADY(MINE) && HAS_JUST_FROZEN(SOURCE(me)) && IS_FROZEN_EVERYWHERE)

inline appendMerge() {
  append(MERGE);
  seal = SOURCE(me).position;
  MINE.isMergePending = false;
  NEW_ENTRY.refersTo = seal;
  NEW_ENTRY.content = (NEW_ENTRY.content & writesTo[LEFT]) | (entry[seal].content & writesTo[RIGHT]);
  NEW_ENTRY.epochNumber = MAX(EPOCH_NUMBER(MINE), EPOCH_NUMBER(SOURCE(me))) + 1;
  NEW_ENTRY.hasBothSlots = true;
  printf("n%d, shard %d: appends e%d, merge\n", me, side, newEntry)
}

/* The timeout can expire at any moment. Stepping down leads to the later term that the source waits for. */
inline giveUpMerge() {
#ifdef NO_STEP_DOWN
  MINE.isMergePending = false;
#else
  stepDown(MINE);
#endif
  printf("n%d, shard %d: gives up the merge\n", me, side)
}

#define CAN_CANCEL (MINE.isPrimary && SEAL_KIND(MINE) == FREEZE && MAY_CANCEL)
#define HAS_MERGED_SEAL(n) (entry[TARGET(n).epoch].kind == MERGE && entry[TARGET(n).epoch].refersTo == seal)

inline appendCancel() {
  seal = SEAL(MINE);
  endedFreezes = endedFreezes | SINGLETON(seal);
  append(CANCEL);
  NEW_ENTRY.lastSeal = 0;
  printf("n%d, shard %d: appends e%d, cancel\n", me, side, newEntry);
  /* I5: the merge has not happened. */
  assert(!ON_ANY_NODE(HAS_MERGED_SEAL))
}

/* ---- Configurations ---- */

inline raiseVersion() {
  REQUIRE_BOUND(MINE.stamp % 8 < 7);
  MINE.stamp++
}

/* A change removes node n's first member if that votes, and otherwise adds or removes its running member. */
#define VOTERS_AFTER_CHANGE(n) (MINE.voters ^ SINGLETON((HAS(MINE.voters, n) -> n : MEMBER(n))))
#define CAN_CHANGE(n) \
  (changesLeft > 0 && MAY_RECONFIGURE && MINE.isCommitted && IS_MAJORITY(RUNNING_MEMBERS, VOTERS_AFTER_CHANGE(n)))

inline changeVoter(n) {
  changesLeft--;
  MINE.voters = VOTERS_AFTER_CHANGE(n);
  MINE.learners = MINE.learners & ~MINE.voters;
  MINE.isCommitted = false;
  raiseVersion();
  MINE.acks = SINGLETON(MEMBER(me));
  printf("n%d, shard %d: changes the voters to set %d\n", me, side, MINE.voters)
}

/*
 * Learners can change under a configuration that is not committed, even before the primary's `start` is. If node n is a
 * voter, the learner is the member that it becomes by a restart. That stands in for a fourth node.
 */
#define LEARNER_ON(n) (HAS(MINE.voters, n) -> NODES + n : MEMBER(n))
#define CAN_CHANGE_LEARNER(n) (learnersLeft > 0 && MAY_DISTURB && MAY_RECONFIGURE && !HAS(MINE.voters, LEARNER_ON(n)))

inline changeLearner(n) {
  learnersLeft--;
  MINE.learners = MINE.learners ^ SINGLETON(LEARNER_ON(n));
  raiseVersion();
  printf("n%d, shard %d: changes the learners to set %d\n", me, side, MINE.learners)
}

/* ---- Replication ---- */

/* A node sends its descriptors ahead of any other message, so the receiver knows the epochs of both slots. */
#define KNOWS_MY_EPOCHS(n) (IN_MY_EPOCH(n) && EPOCH_NUMBER(REPLICA(n, 1 - side)) >= EPOCH_NUMBER(REPLICA(me, 1 - side)))
#define IS_FOLLOWED_BY(n) (MINE.isPrimary && KNOWS_MY_EPOCHS(n) && AT(n).term <= MINE.term && IS_NAMED_BY(MINE, n))
#define IS_CURRENT(n) (AT(n).isWhole && AT(n).position == MINE.position && AT(n).term == MINE.term)
#define AWAITS_ACK_OF(n) (MINE.acks != 0 && HAS(MINE.voters & ~MINE.acks, MEMBER(n)))
#define CAN_REPLICATE_TO(n) (IS_FOLLOWED_BY(n) && (!IS_CURRENT(n) || AWAITS_ACK_OF(n)))

inline makeFollower(r) {
  stepDown(r);
  r.term = MINE.term;
  copyDescriptor(r, MINE)
}

/* The member catches up, by entries if possible and otherwise by a sync, and acknowledges. */
inline replicateTo(n) {
  makeFollower(AT(n));
  if
  :: AT(n).isWhole && HOLDS(MINE, AT(n).position) ->
    data[n] = data[n] | (entry[MINE.position].log & ~entry[AT(n).position].log & MY_WRITES)
  :: else ->
    data[n] = (data[n] & ~MY_WRITES) | (data[me] & MY_WRITES)
  fi;
  AT(n).position = MINE.position;
  AT(n).isWhole = true;
  MINE.acks = (AWAITS_ACK_OF(n) -> MINE.acks | SINGLETON(MEMBER(n)) : MINE.acks);
  printf("n%d, shard %d: brings n%d to e%d\n", me, side, n, MINE.position)
}

/* The gate of a sync: only a copy below a known commit position is overwritten. */
#define CAN_OVERWRITE(n) \
  (overwritesLeft > 0 && IS_FOLLOWED_BY(n) && AT(n).isWhole && RANK(AT(n).position) < RANK(MINE.commit))

inline overwrite(n) {
  overwritesLeft--;
  makeFollower(AT(n));
  AT(n).isWhole = false;
  data[n] = data[n] & (~MY_WRITES | KEPT_BY_SYNC);
  printf("n%d, shard %d: starts to overwrite the copy of n%d\n", me, side, n)
}

/* ---- Commits ---- */

#define KNOWS_NO_NEWER_EPOCH(n) (EPOCH_NUMBER(REPLICA(n, slot)) <= EPOCH_NUMBER(MINE))

inline commitWrites() {
  for (slot : LEFT .. RIGHT) {
    if
    :: HAS_SLOT(MINE, side, slot) && !IS_SUBSET(data[me] & writesTo[slot], committedWrites) ->
      /* I5: only the newest shard of a slot commits new writes, and they extend the committed ones. */
      assert(ON_ALL_NODES(KNOWS_NO_NEWER_EPOCH));
      assert(IS_SUBSET(committedWrites & writesTo[slot], data[me]))
    :: else
    fi
  };
  for (other : 1 .. ENTRIES_MAX) {
    if
    :: HAS(data[me] & MY_WRITES & ~committedWrites, other) && entry[other].term == MINE.term ->
      committedInOwnTerm = committedInOwnTerm | SINGLETON(other)
    :: else
    fi
  };
  committedWrites = committedWrites | (data[me] & MY_WRITES)
}

#define CAN_ACT_ON_SEAL (MINE.isPrimary && MY_SEAL_IS_COMMITTED && MAY_ACT_ON_SEAL)

/* Only a primary derives the new descriptors from a split or merge. All others learn them. */
inline actOnSeal() {
  seal = SEAL(MINE);
  printf("n%d, shard %d: opens the epoch e%d\n", me, side, seal);
  newTerm = entry[seal].term;
  if
  :: entry[seal].kind == MERGE ->
    /* I5: the source has not resumed. */
    assert(!HAS(endedFreezes, entry[seal].refersTo));
#ifdef REACH_MERGE_BY_SUCCESSOR
    GOAL(entry[seal].term < MINE.term);
#endif
#ifdef REACH_MERGE_AFTER_CANCEL
    GOAL(endedFreezes != 0);
#endif
#ifdef REACH_MERGE_AFTER_FORCE
    GOAL(entry[MINE.epoch].kind == FORCED);
#endif
#ifdef REACH_MERGE_WITH_SYNCING_SOURCE
    GOAL(!SOURCE(me).isWhole && (data[me] & writesTo[RIGHT]) != 0);
#endif
    newTerm = MAX(newTerm, entry[entry[seal].refersTo].term)
  :: else
  fi;
  describe(offered[LEFT], seal, MINE.voters, newTerm);
  describe(offered[RIGHT], seal, MINE.voters, newTerm);
  adoptOffered()
}

#define HAS_WORK_TO_COMMIT (MINE.commit != MINE.position || (!MINE.isCommitted && MAY_RECONFIGURE))
#define CAN_COMMIT (MINE.acks != 0 && HAS_WORK_TO_COMMIT && IS_MAJORITY(COUNTED_ACKS(MINE), MINE.voters))

inline commitLog() {
  printf("n%d, shard %d: commits e%d\n", me, side, MINE.position);
  MINE.commit = MINE.position;
  /* Only those of a freeze are still needed. */
  MINE.acks = (HAS_JUST_FROZEN(MINE) -> MINE.acks : 0);
  commitWrites();
  if
  :: !MINE.isCommitted && MAY_RECONFIGURE ->
    MINE.isCommitted = true;
    MINE.committedTerm = MINE.term;
    raiseVersion()
  :: else
  fi;
  if
  :: SEAL_KIND(MINE) == SPLIT || SEAL_KIND(MINE) == MERGE ->
    committedSeals = committedSeals | SINGLETON(SEAL(MINE))
  :: else
  fi;
#ifndef LATE_COMMITS
  if
  :: CAN_ACT_ON_SEAL -> actOnSeal()
  :: else
  fi;
#endif
  skip
}
