/*
 * Ordinary and forced elections, and the restarts that make them necessary.
 */

/* ---- Elections ---- */

/* Only needless elections count against ELECTIONS, so that the bounds never prevent a recovery. */
#define MAKES_ELECTION_NEEDLESS(n) \
  (EPOCH_NUMBER(AT(n)) > EPOCH_NUMBER(MINE) || (AT(n).isPrimary && IN_MY_EPOCH(n) && AT(n).term >= MINE.term))
#define IS_NEEDLESS ON_ANY_NODE(MAKES_ELECTION_NEEDLESS)
#define CAMPAIGNS(n) (AT(n).forcedVotes != 0)

#define WOULD_VOTE(n) \
  (IN_MY_EPOCH(n) && HAS(MINE.voters, MEMBER(n)) && AT(n).stamp <= MINE.stamp && \
   RANK(AT(n).position) <= RANK(MINE.position))
#define IS_ABSENT_OR_WOULD_VOTE(nodes, n) (!HAS(nodes, n) || WOULD_VOTE(n))
#define CAN_WIN_WITH(nodes) \
  (MINE.isWhole && ((electionsLeft > 0 && MAY_DISTURB) || !IS_NEEDLESS) && \
   IS_ABSENT_OR_WOULD_VOTE(nodes, 0) && IS_ABSENT_OR_WOULD_VOTE(nodes, 1) && IS_ABSENT_OR_WOULD_VOTE(nodes, 2) && \
   IS_MAJORITY(MEMBERS_ON(nodes), MINE.voters))

inline chooseTermAbove(nodes) {
  newTerm = 0;
  for (node : 0 .. NODES - 1) {
    if
    :: HAS(nodes, node) && IN_MY_EPOCH(node) ->
      newTerm = MAX(newTerm, AT(node).term)
    :: else
    fi
  };
  newTerm++
}

inline becomePrimary() {
  /* I2: the winner has every committed write. */
  assert(IS_SUBSET(committedWrites & MY_WRITES, data[me]));
  stepDown(MINE);
  MINE.isPrimary = true;
  MINE.stamp = MINE.term * 8;
  MINE.isCommitted = false;
  append(START);
  printf("n%d, shard %d: appends e%d, start\n", me, side, newEntry)
}

#define HAS_COMMITTED_ONLY_WHAT_I_HOLD(n) (!IN_MY_EPOCH(n) || AT(n).commit == 0 || HOLDS(MINE, AT(n).commit))

inline winElection(nodes) {
  electionsLeft = electionsLeft - IS_NEEDLESS;
  chooseTermAbove(nodes);
  for (node : 0 .. NODES - 1) {
    if
    :: HAS(nodes, node) ->
      observeTerm(AT(node), newTerm)
    :: else
    fi
  };
  printf("n%d, shard %d: wins term %d with node set %d\n", me, side, newTerm, nodes);
  /* I2: the winner has whatever an earlier primary has committed. */
  assert(ON_ALL_NODES(HAS_COMMITTED_ONLY_WHAT_I_HOLD));
  becomePrimary()
}

/* A syncing copy with keys ranks above an empty one, and below any other whole copy. */
#define FORCED_RANK(n) (AT(n).isWhole -> RANK(AT(n).position) : (data[n] & MY_WRITES) != 0)
#define GRANTS_FORCED_VOTE(voter, candidate) \
  (IGNORES_EPOCH(voter, candidate) || \
   (AT(voter).epoch == AT(candidate).epoch && AT(voter).stamp <= AT(candidate).stamp && \
    FORCED_RANK(voter) <= FORCED_RANK(candidate)))
#define GRANTS_FORCED_PRE_VOTE(n) GRANTS_FORCED_VOTE(n, me)
/* Shard.tick drops a removed copy before it stands, so no candidate collects votes for data that it then drops. */
#define CAN_STAND_FORCED \
  (EXISTS(me, side) && !IS_MAJORITY(RUNNING_MEMBERS, MINE.voters) && !CAN_DROP_COPY && !CAMPAIGNS(me) && \
   (electionsLeft > 0 || !ON_ANY_NODE(CAMPAIGNS)) && ON_ALL_NODES(GRANTS_FORCED_PRE_VOTE))

inline standForced() {
  electionsLeft = electionsLeft - ON_ANY_NODE(CAMPAIGNS);
  chooseTermAbove(ALL_NODES);
  observeTerm(MINE, newTerm);
  MINE.forcedVotes = SINGLETON(me);
  MINE.listedAsGone = restarted;
  knownRestarts[me] = restarted;
  printf("n%d, shard %d: stands in a forced election for term %d\n", me, side, newTerm)
}

#define IS_ASKED_BY(n) (CAMPAIGNS(n) && !HAS(AT(n).forcedVotes, me))

inline answerForcedVote(candidate) {
  if
  :: GRANTS_FORCED_VOTE(me, candidate) && (AT(candidate).term > MINE.term || IGNORES_EPOCH(me, candidate)) ->
    observeTerm(MINE, AT(candidate).term);
    AT(candidate).forcedVotes = AT(candidate).forcedVotes | SINGLETON(me);
    knownRestarts[me] = knownRestarts[me] | GONE_AFTER_VOTE_FOR(candidate);
    printf("n%d, shard %d: grants n%d a forced vote\n", me, side, candidate)
  :: else ->
    stepDown(AT(candidate));
    printf("n%d, shard %d: refuses n%d a forced vote\n", me, side, candidate)
  fi
}

/* The winner opens a new epoch at once, as the only voter of a new shard. That voids any seal. */
inline winForced() {
  printf("n%d, shard %d: wins the forced election\n", me, side);
#ifdef REACH_FORCE_VOIDS_SPLIT
  GOAL(SEAL_KIND(MINE) == SPLIT);
#endif
#ifdef REACH_FORCE_VOIDS_MERGE
  GOAL(SEAL_KIND(MINE) == MERGE);
#endif
#ifdef REACH_FORCE_THAWS_SOURCE
  GOAL(SEAL_KIND(MINE) == FREEZE && SEAL_KIND(TARGET(me)) == MERGE);
#endif
#ifdef REACH_FORCE_BY_SYNCING_COPY
  GOAL(!MINE.isWhole);
#endif
  /* It may lose a write unless a whole copy has it, and it was committed in its own term. */
  surviving = data[me] | ~MY_WRITES;
  for (node : 0 .. NODES - 1) {
    if
    :: AT(node).isWhole ->
      surviving = surviving | (data[node] & committedInOwnTerm)
    :: else
    fi
  };
  committedWrites = committedWrites & surviving;
  committedInOwnTerm = committedInOwnTerm & surviving;

  for (other : 1 .. ENTRIES_MAX) {
    if
    :: side == RIGHT && entry[other].kind == FREEZE && entry[other].appendedIn == MINE.epoch ->
      endedFreezes = endedFreezes | SINGLETON(other)
    :: else
    fi
  };

  createEntry(FORCED);
  NEW_ENTRY.refersTo = MEMBER(me);
  NEW_ENTRY.epochNumber = EPOCH_NUMBER(MINE) + 1;
  NEW_ENTRY.hasBothSlots = entry[MINE.epoch].hasBothSlots;
  NEW_ENTRY.log = SINGLETON(newEntry);
  NEW_ENTRY.content = data[me] & MY_WRITES;
  memberSet = SINGLETON(MEMBER(me));
  describe(offered[side], newEntry, memberSet, MINE.term);
  offered[1 - side].epoch = (NEW_ENTRY.hasBothSlots -> newEntry : 0);
  adoptOffered()
}

/* ---- Restarts ---- */

#define CAN_RESTART \
  (side == LEFT && restartsLeft > 0 && MAY_DISTURB && HAS(RESTARTERS & ~restarted, me) && MINE.epoch != 0)

/* The new process is a new member, and knows nothing. The old one's votes and acknowledgements still count. */
inline restart() {
  restartsLeft--;
  restarted = restarted | SINGLETON(me);
  data[me] = 0;
  /* The new process has never had a link to one that died before it started. */
  knownRestarts[me] = restarted;
  for (slot : LEFT .. RIGHT) {
#ifdef LATE_DESCRIPTORS
    copyDescriptor(REPLICA(DEAD_PROCESS, slot), REPLICA(me, slot));
    lastRestarted = me;
#endif
    clear(REPLICA(me, slot));
    /* Only the processes that answered the pre-vote may vote, so a candidate that lacks this vote has lost. */
    for (node : 0 .. NODES - 1) {
      if
      :: !HAS(REPLICA(node, slot).forcedVotes, me) ->
        REPLICA(node, slot).forcedVotes = 0;
        REPLICA(node, slot).listedAsGone = 0
      :: else
      fi
    }
  };
  printf("n%d restarts as member %d\n", me, MEMBER(me))
}
