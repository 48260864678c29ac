/*
 * How a replica changes its term and its configuration, and what becomes of its copy in a new epoch or once it is removed.
 */

inline stepDown(r) {
  r.isPrimary = false;
  r.isMergePending = false;
  r.commit = 0;
  r.acks = 0;
  r.forcedVotes = 0;
  r.listedAsGone = 0
}

inline observeTerm(r, observed) {
  if
  :: observed > r.term ->
    r.term = observed;
    stepDown(r)
  :: else
  fi
}

inline copyDescriptor(to, from) {
  to.epoch = from.epoch;
  to.voters = from.voters;
  to.learners = from.learners;
  to.stamp = from.stamp;
  to.isCommitted = from.isCommitted;
  to.committedTerm = from.committedTerm
}

/* The descriptor of a new shard, before its first election. */
inline describe(r, someEpoch, someVoters, someTerm) {
  r.epoch = someEpoch;
  r.voters = someVoters;
  r.learners = 0;
  r.stamp = someTerm * 8;
  r.isCommitted = false;
  r.committedTerm = 0
}

inline clear(r) {
  stepDown(r);
  describe(r, 0, 0, 0);
  r.term = 0;
  r.position = 0;
  r.isWhole = false
}

/* Turns the copy of `r` into that of the new shard that `opener` has created for `slot`. */
inline inheritCopy(r) {
  slotWrites = WRITES_OF(offered[slot], slot);
  if
  :: entry[opener].kind != FORCED && HAS_BASE ->
    r.isWhole = true;
    r.position = opener
  :: entry[opener].kind == FORCED && r.epoch == entry[opener].appendedIn && r.isWhole &&
     entry[r.position].term < entry[opener].term ->
    /* A whole log is carried over. */
    skip
  :: entry[opener].kind == FORCED && r.epoch == entry[opener].appendedIn && !r.isWhole &&
     entry[opener].refersTo == MEMBER(me) ->
    /* The winner's syncing copy is declared whole. */
    r.isWhole = true;
    r.position = opener
  :: else ->
    r.isWhole = (data[me] & slotWrites) == 0;
    r.position = 0
  fi
}

/* Replaces this node's replica `r` by one of the offered shard, whose epoch is newer. */
inline enterEpoch(r) {
  opener = offered[slot].epoch;
  if
  :: slot == RIGHT && entry[opener].hasBothSlots ->
    /* The slot and its data now belong to LEFT. */
    clear(r);
    r.epoch = opener
  :: else ->
    inheritCopy(r);
    stepDown(r);
    copyDescriptor(r, offered[slot]);
    r.term = r.stamp / 8
  fi
}

#define ADOPTER REPLICA(me, slot)

/* Adopts all offered descriptors in one step. Both children are derived from the parent's copy, so RIGHT goes first. */
inline adoptOffered() {
  slot = RIGHT;
  do
  :: slot >= LEFT ->
    if
    :: EPOCH_NUMBER(offered[slot]) > EPOCH_NUMBER(ADOPTER) ->
      enterEpoch(ADOPTER)
    :: offered[slot].epoch == ADOPTER.epoch && EXISTS(me, slot) && offered[slot].stamp > ADOPTER.stamp ->
      stepDown(ADOPTER);
      copyDescriptor(ADOPTER, offered[slot]);
      ADOPTER.term = MAX(ADOPTER.term, ADOPTER.stamp / 8)
    :: else
    fi;
    slot--
  :: else ->
    break
  od;
  skip
}

#define KNOWS_MORE_OF(n, s) \
  (EPOCH_NUMBER(REPLICA(n, s)) > EPOCH_NUMBER(REPLICA(me, s)) || \
   (REPLICA(n, s).epoch == REPLICA(me, s).epoch && REPLICA(n, s).stamp > REPLICA(me, s).stamp))
#define CAN_LEARN_FROM(n) (side == LEFT && (KNOWS_MORE_OF(n, LEFT) || KNOWS_MORE_OF(n, RIGHT)))

inline learnDescriptors(peer) {
  printf("n%d receives the epochs of n%d: e%d and e%d\n", me, peer, TARGET(peer).epoch, SOURCE(peer).epoch);
  copyDescriptor(offered[LEFT], TARGET(peer));
  copyDescriptor(offered[RIGHT], SOURCE(peer));
#ifdef PARTIAL_DESCRIPTORS
  /* If both descriptors are new, the mutant takes that of LEFT first and alone. */
  if
  :: EXISTS(me, RIGHT) && EXISTS(peer, RIGHT) && KNOWS_MORE_OF(peer, LEFT) ->
    offered[RIGHT].epoch = 0
  :: else
  fi;
#endif
#ifdef REACH_SKIPPED_EPOCH
  GOAL(MINE.epoch != 0 && EPOCH_NUMBER(AT(peer)) >= EPOCH_NUMBER(MINE) + 2);
#endif
  adoptOffered()
}

#define CAN_DROP_COPY (EXISTS(me, side) && MAY_DROP_COPY && (MINE.position != 0 || !MINE.isWhole))
#define KNOWS_NO_MORE(n) (!KNOWS_MORE_OF(n, side))

inline dropCopy() {
  printf("n%d, shard %d: drops its copy\n", me, side);
  /* I2: a majority of the current voters has had the committed writes that are dropped. */
  slotWrites = data[me] & MY_WRITES & committedWrites;
  memberSet = restarted;
  for (node : 0 .. NODES - 1) {
    memberSet = memberSet | (IS_SUBSET(slotWrites, data[node]) -> SINGLETON(MEMBER(node)) : 0)
  };
  assert(IS_MAJORITY(memberSet, MINE.voters) || !ON_ALL_NODES(KNOWS_NO_MORE));
#ifdef REACH_DROP
  GOAL(slotWrites != 0);
#endif
  data[me] = data[me] & ~MY_WRITES;
  MINE.position = 0;
  MINE.isWhole = true
}
