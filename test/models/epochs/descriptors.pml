/*
 * How a replica changes its term and its configuration, and what it does with its copy when it learns of a new epoch.
 */

inline stepDown(r) {
  r.isPrimary = false;
  r.metBarrier = false;
  r.commit = 0;
  r.acks = 0;
  r.forcedVotes = 0;
  r.polledAfterLastRestart = false
}

inline observeTerm(r, observed) {
  if
  :: observed > r.term ->
    r.term = observed;
    stepDown(r)
  :: else
  fi
}

inline observeConfiguration(r, observedVoters, observedStamp) {
  if
  :: observedStamp > r.stamp ->
    r.voters = observedVoters;
    r.stamp = observedStamp;
    r.term = MAX(r.term, observedStamp / 8);
    stepDown(r)
  :: else
  fi
}

inline clear(r) {
  stepDown(r);
  r.epoch = 0;
  r.voters = 0;
  r.stamp = 0;
  r.term = 0;
  r.position = 0;
  r.isWhole = false
}

/* Moves this node's replica `r` of shard `slot` into the offered epoch, which is newer. */
inline enterEpoch(r) {
  opener = offeredEpoch[slot];
  newBase = entry[opener].base;
  isSameShard = EXISTS(me, slot) && SHARD_ID(r.epoch, slot) == SHARD_ID(opener, slot);
  r.forcedVotes = 0;
  r.polledAfterLastRestart = false;
  if
  :: slot == RIGHT && entry[opener].hasBothSlots ->
    /* The source of a merge ceases to exist. Its data now belongs to the target. */
    clear(r)
  :: else ->
    if
    :: IS_UNAFFECTED(r) ->
      skip
    :: else ->
      if
      :: entry[newBase].kind == FORCED && r.epoch == entry[newBase].appendedIn ->
        /* This member voted in the forced election, and enters the new shard with its log. */
        skip
      :: entry[newBase].kind != FORCED && HELD_BASE ->
        r.isWhole = true;
        r.position = (slot == RIGHT -> newBase : r.position)
      :: else ->
        /* The implementation keeps the keys of a syncing copy. The model must not rely on them, so it drops them. */
        stepDown(r);
        r.isWhole = false;
        r.position = 0;
        data[me] = data[me] & ~writesTo[slot];
        data[me] = data[me] & ~(entry[opener].hasBothSlots -> writesTo[RIGHT] : 0)
      fi
    fi;
    /* Terms and stamps of different shards are never compared. */
    if
    :: !isSameShard ->
      stepDown(r);
      r.term = (r.epoch == entry[newBase].appendedIn && entry[newBase].kind == FORCED -> r.term : 0);
      r.voters = VOTERS_OF_NEW_SHARD;
      r.stamp = offeredStamp[slot]
    :: else
    fi;
    observeTerm(r, entry[opener].term);
    observeTerm(r, offeredStamp[slot] / 8)
  fi;
  r.epoch = opener
}

/* Adopts all offered descriptors in one step. A child is derived from the parent's copy, so RIGHT goes first. */
inline adoptOffered() {
  slot = RIGHT;
  do
  :: slot >= LEFT ->
    if
    :: entry[offeredEpoch[slot]].epochNumber > EPOCH_NUMBER(REPLICA(me, slot)) ->
      enterEpoch(REPLICA(me, slot))
    :: else
    fi;
    if
    :: offeredEpoch[slot] == REPLICA(me, slot).epoch && EXISTS(me, slot) ->
      observeConfiguration(REPLICA(me, slot), offeredVoters[slot], offeredStamp[slot])
    :: else
    fi;
    slot--
  :: else ->
    break
  od;
  skip
}

inline offer(s, someEpoch, someVoters, someStamp) {
  offeredEpoch[s] = someEpoch;
  offeredVoters[s] = someVoters;
  offeredStamp[s] = someStamp
}

#define KNOWS_MORE_OF(n, s) \
  (EPOCH_NUMBER(REPLICA(n, s)) > EPOCH_NUMBER(REPLICA(me, s)) || \
   (REPLICA(n, s).epoch == REPLICA(me, s).epoch && REPLICA(n, s).stamp > REPLICA(me, s).stamp))
#define CAN_LEARN_FROM(n) (side == LEFT && (KNOWS_MORE_OF(n, LEFT) || KNOWS_MORE_OF(n, RIGHT)))

inline learnDescriptors(peer) {
  printf("n%d receives the epochs of n%d: e%d and e%d\n", me, peer, TARGET(peer).epoch, SOURCE(peer).epoch);
  offer(LEFT, TARGET(peer).epoch, TARGET(peer).voters, TARGET(peer).stamp);
  offer(RIGHT, SOURCE(peer).epoch, SOURCE(peer).voters, SOURCE(peer).stamp);
#ifdef PARTIAL_DESCRIPTORS
  /* If both descriptors are new, the mutant takes that of LEFT first and alone. */
  if
  :: EXISTS(me, RIGHT) && EXISTS(peer, RIGHT) && KNOWS_MORE_OF(peer, LEFT) ->
    offer(RIGHT, 0, 0, 0)
  :: else
  fi;
#endif
#ifdef REACH_SKIPPED_EPOCH
  GOAL(MINE.epoch != 0 && EPOCH_NUMBER(AT(peer)) >= EPOCH_NUMBER(MINE) + 3);
#endif
  adoptOffered()
}
