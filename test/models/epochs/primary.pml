/*
 * What a primary does: it appends entries, changes the voters, brings members up to date and commits.
 */

/* ---- What a primary appends ---- */

inline append(newKind) {
  REQUIRE_BOUND(entryCount[LEFT] + entryCount[RIGHT] < ENTRIES_MAX && MINE.term < 15);
  entryCount[side]++;
  newEntry = (side == LEFT -> entryCount[LEFT] : ENTRIES_MAX + 1 - entryCount[RIGHT]);
  previous = MINE.position;
  NEW_ENTRY.kind = newKind;
  NEW_ENTRY.term = MINE.term;
  NEW_ENTRY.appendedIn = MINE.epoch;
  NEW_ENTRY.lastControl = (newKind >= SPLIT && newKind <= CANCEL -> newEntry : entry[previous].lastControl);
  NEW_ENTRY.log = entry[previous].log | SINGLETON(newEntry);
  NEW_ENTRY.content = entry[previous].content;
  MINE.position = newEntry;
  MINE.acks = SINGLETON(MEMBER(me))
}

/* Describes the epoch that the new entry will open. The caller corrects the fields in which its kind differs. */
inline describeNextEpoch() {
  NEW_ENTRY.epochNumber = EPOCH_NUMBER(MINE) + 1;
  NEW_ENTRY.shardId = SHARD_ID(MINE.epoch, side);
  NEW_ENTRY.base = newEntry;
  NEW_ENTRY.hasBothSlots = entry[MINE.epoch].hasBothSlots
}

/* Slot RIGHT is the one that moves, so a pending entry of its shard stops its writes. */
#define CAN_WRITE_TO(s) \
  (writesLeft > 0 && MINE.commit != 0 && HAS_SLOT(MINE, side, s) && (s == LEFT || !PENDING(MINE)))

inline writeTo(s) {
  writesLeft--;
  append(WRITE);
  NEW_ENTRY.content = NEW_ENTRY.content | SINGLETON(newEntry);
  writesTo[s] = writesTo[s] | SINGLETON(newEntry);
  data[me] = data[me] | SINGLETON(newEntry);
  printf("n%d, shard %d: appends e%d, a write to slot %d\n", me, side, newEntry, s)
}

inline appendSplit() {
  splitsLeft--;
  append(SPLIT);
  describeNextEpoch();
  NEW_ENTRY.hasBothSlots = false;
  printf("n%d, shard %d: appends e%d, split\n", me, side, newEntry)
}

inline appendFreeze() {
  freezesLeft--;
  append(FREEZE);
  NEW_ENTRY.refersTo = TARGET(me).epoch;
  printf("n%d, shard %d: appends e%d, freeze for the target's epoch e%d\n", me, side, newEntry, TARGET(me).epoch)
}

#define CAN_MERGE \
  (side == LEFT && MAY_APPEND_CONTROL && IS_FROZEN(me) && FREEZE_IS_COMMITTED && FREEZE_NAMES_MY_EPOCH && VOTERS_MATCH)

inline appendMerge() {
  append(MERGE);
  control = PENDING(SOURCE(me));
  NEW_ENTRY.refersTo = control;
  NEW_ENTRY.content = (NEW_ENTRY.content & writesTo[LEFT]) | (entry[control].content & writesTo[RIGHT]);
  describeNextEpoch();
  NEW_ENTRY.epochNumber = MAX(EPOCH_NUMBER(MINE), EPOCH_NUMBER(SOURCE(me))) + 1;
  NEW_ENTRY.hasBothSlots = true;
  printf("n%d, shard %d: appends e%d, merge\n", me, side, newEntry)
}

/* Any node with a frozen copy can ask the target to cancel, at any time. */
#ifdef NO_CANCEL
#define ASKS_TO_CANCEL(n) false
#else
#define ASKS_TO_CANCEL(n) (IS_FROZEN(n) && AWAITED_EPOCH(n) == MINE.epoch)
#endif
#define CAN_CANCEL_AS_TARGET (side == LEFT && MAY_CANCEL && ON_ANY_NODE(ASKS_TO_CANCEL))
#define CAN_CANCEL_AS_SOURCE (side == RIGHT && MINE.metBarrier && IS_FROZEN(me) && MAY_RESUME)

inline appendCancel() {
  append(CANCEL);
  describeNextEpoch();
  NEW_ENTRY.base = entry[MINE.epoch].base;
  printf("n%d, shard %d: appends e%d, cancel\n", me, side, newEntry)
}

/* A change removes node n's first member if that votes, and otherwise adds or removes its running member. */
#define VOTERS_AFTER_CHANGE(n) (MINE.voters ^ SINGLETON((HAS(MINE.voters, n) -> n : MEMBER(n))))
#define CAN_CHANGE(n) (changesLeft > 0 && MAY_CHANGE_VOTERS && IS_MAJORITY(RUNNING_MEMBERS, VOTERS_AFTER_CHANGE(n)))

inline changeVoter(n) {
  changesLeft--;
  MINE.voters = VOTERS_AFTER_CHANGE(n);
  MINE.stamp++;
  MINE.metBarrier = false;
  MINE.acks = SINGLETON(MEMBER(me));
  printf("n%d, shard %d: changes the voters to set %d\n", me, side, MINE.voters)
}

/* ---- Replication ---- */

#define IS_FOLLOWED_BY(n) \
  (MINE.isPrimary && IN_MY_EPOCH(n) && AT(n).term <= MINE.term && HAS(MINE.voters, MEMBER(n)))
#define IS_CURRENT(n) \
  (AT(n).isWhole && AT(n).position == MINE.position && AT(n).term == MINE.term && AT(n).stamp == MINE.stamp)
#define AWAITS_ACK_OF(n) (MINE.acks != 0 && !HAS(MINE.acks, MEMBER(n)))
#define CAN_REPLICATE_TO(n) (IS_FOLLOWED_BY(n) && (!IS_CURRENT(n) || AWAITS_ACK_OF(n)) && TAKES_MY_LOG(n))

inline makeFollower(r) {
  stepDown(r);
  r.term = MINE.term;
  r.voters = MINE.voters;
  r.stamp = MINE.stamp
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
  MINE.acks = (MINE.acks == 0 -> 0 : MINE.acks | SINGLETON(MEMBER(n)));
  printf("n%d, shard %d: brings n%d to e%d\n", me, side, n, MINE.position)
}

/* The gate of a sync: only a copy below a known commit position is overwritten. */
#define CAN_OVERWRITE(n) \
  (overwritesLeft > 0 && IS_FOLLOWED_BY(n) && AT(n).isWhole && RANK(AT(n).position) < RANK(MINE.commit) && \
   !IS_PINNED(n))

inline overwrite(n) {
  overwritesLeft--;
  makeFollower(AT(n));
  AT(n).isWhole = false;
  data[n] = data[n] & ~MY_WRITES;
  printf("n%d, shard %d: starts to overwrite the copy of n%d\n", me, side, n)
}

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

#define CAN_COMMIT (MINE.acks != 0 && IS_MAJORITY(MINE.acks, MINE.voters))

/* The primary that commits a split, merge or cancel derives the new descriptors. All others learn them. */
inline commitLog() {
  printf("n%d, shard %d: commits e%d\n", me, side, MINE.position);
  MINE.commit = MINE.position;
  MINE.metBarrier = true;
  MINE.acks = 0;
  commitWrites();
  control = PENDING(MINE);
  offer(LEFT, 0, 0, 0);
  offer(RIGHT, 0, 0, 0);
  if
  :: entry[control].kind == FREEZE ->
    committedFreezes = committedFreezes | SINGLETON(control)
  :: entry[control].kind == SPLIT ->
    offer(LEFT, control, MINE.voters, MINE.stamp);
    /* The child's stamp starts below every stamp that its own primaries will use. */
    offer(RIGHT, control, MINE.voters, 0)
  :: entry[control].kind == MERGE ->
    /* I5: the source has not moved on. */
    assert(SOURCE(me).epoch == entry[entry[control].refersTo].appendedIn);
#ifdef REACH_MERGE_BY_SUCCESSOR
    GOAL(entry[control].term < MINE.term);
#endif
#ifdef REACH_MERGE_AFTER_CANCEL
    GOAL(entry[MINE.epoch].kind == CANCEL);
#endif
#ifdef REACH_MERGE_AFTER_FORCE
    GOAL(entry[entry[MINE.epoch].base].kind == FORCED);
#endif
    offer(LEFT, control, MINE.voters, MINE.stamp);
    offer(RIGHT, control, 0, 0)
  :: entry[control].kind == CANCEL ->
    offer(side, control, MINE.voters, MINE.stamp)
  :: else
  fi;
  adoptOffered()
}
