/*
 * The members of one shard: reconfiguration, restarts, early replies and forced elections.
 *
 * The problem. A node without a disk forgets its votes and acknowledgements when it restarts, so it comes back as a
 * new member, and the old one is gone. The primary replaces gone voters one at a time, by MongoDB's logless
 * reconfiguration. If the voters that are left cannot form a majority, a forced election lets the best surviving copy
 * start again as the only voter. Meanwhile, a client may get its reply early: as soon as the primary and the
 * coordinating replica have the write, and before the primary knows that it is committed.
 *
 * What is modelled. Votes are collected one by one, so the vote of a process that has since died still counts, as
 * does its last acknowledgement. Any node can stand at any time. Configurations spread apart from the log, and are
 * ordered by their stamp. Each node restarts at most once.
 *
 * What is abstracted. There is no data, only logs. A replica takes the primary's whole log in one step; rollback.pml
 * has the steps between. Every node knows at once who is gone. A forced election does not raise the epoch here; see
 * epochs.pml.
 *
 * Invariants.
 *   I1  No two primaries have the same term.
 *   I2  The winner of an election has every committed entry, and commits never diverge. A forced election may lose
 *       only entries that no running, whole copy holds.
 *   I4  Every majority of the newest configuration contains a whole copy that can win. Checked only with SYNC.
 *
 * Bounds.
 *   NODES, TERMS, ENTRIES, RESTARTS, CHANGES   at most 5 nodes and 4 entries
 *   FIRST_VOTERS                               the set of the nodes that vote at first, as a bit mask
 *   CANDIDATES, RESTARTERS                     the sets of the nodes that may stand and restart; by default, all
 *
 * Options.
 *   SYNC    A sync can overwrite a copy, which is then syncing until a later step makes it whole.
 *   DISK    A restart may also keep the term, the configuration, and the log with or without its last entry, as with
 *           `appendfsync everysec`. There are no early replies.
 *   LATCH   A primary that has once met the barrier may make its next change at any later time.
 *   JOINT   A primary may also replace one voter by another, through a joint configuration that has both. Its quorums are
 *           a majority without the one and a majority without the other. The next change removes either of the two.
 *
 * Mutants. Each is defined next to the rule that it removes, and cases.ts describes them: SAME_MEMBER, NO_BARRIER,
 * BARRIER_KNOWN_COMMITS, FORCE_BY_MAJORITY, FORCE_ASKS_VOTERS_ONLY, FORCE_ANY_PROCESS, FORCE_KEEPS_SIZE,
 * JOINT_OLD_ONLY, JOINT_NEW_ONLY and JOINT_ANY_CHANGE.
 */
#include "outcomes.pml"
#include "sets.pml"
#include "logs.pml"

#define ALL_NODES ((1 << NODES) - 1)

#ifndef RESTARTERS
#define RESTARTERS ALL_NODES
#endif
#ifndef CANDIDATES
#define CANDIDATES ALL_NODES
#endif
#ifndef SYNC
#define SYNC false
#endif

/* ---- State ---- */

short logOf[NODES];
byte term[NODES] = 1;
short voters[NODES] = FIRST_VOTERS; /* a set of members */
short outgoing[NODES];              /* in a joint configuration, the set of the voter that is being replaced */
short incoming[NODES];              /* and the set of the voter that replaces it */
byte stamp[NODES] = 8;              /* the configuration's term * 8 + its version */
bool isSyncing[NODES];

bool isPrimary[NODES];
byte barrier[NODES];                /* the length of the primary's log at its election or last change of voters */
bool hasMetBarrier[NODES];
short earlyRepliers[NODES];         /* the members that were a quorum with the primary at its last write */

short votes[NODES];                 /* the members that have voted for this candidate */
bool isForced[NODES];
byte restartedAtPreVote[NODES];     /* tells a forced candidate which processes it has polled */

byte restarted;                     /* a set of nodes */
short deadAck[NODES];               /* the log that the node's dead process has acknowledged */
byte changeCount;

/* History variables. */
short committed = 1;
byte committedInOwnTerm = 2;        /* a set of indexes */

/* Temporary values within one step. */
hidden int node, entryIndex, nodeSet, memberSet, member, survivingLength;
hidden int newestStamp, newest, bestPosition, bestWholePosition;

#define NODES_OF(members) (((members) | ((members) >> NODES)) & ALL_NODES)

/* ---- Rules, and the mutants that remove them ---- */

/* A restart makes a new member. Node n is member n at first, and member NODES + n afterwards. */
#ifdef SAME_MEMBER
#define MEMBER(n) (n)
#define GONE_MEMBERS 0
#else
#define MEMBER(n) ((n) + NODES * HAS(restarted, n))
#define GONE_MEMBERS restarted
#endif

/* A quorum of node n's configuration. If that is not joint, both majorities are the same. */
#define IS_OLD_MAJORITY(set, n) IS_MAJORITY(set, voters[n] & ~incoming[n])
#define IS_NEW_MAJORITY(set, n) IS_MAJORITY(set, voters[n] & ~outgoing[n])
#if defined(JOINT_NEW_ONLY)
#define IS_QUORUM(set, n) IS_NEW_MAJORITY(set, n)
#elif defined(JOINT) && !defined(JOINT_OLD_ONLY)
#define IS_QUORUM(set, n) (IS_OLD_MAJORITY(set, n) && IS_NEW_MAJORITY(set, n))
#else
#define IS_QUORUM(set, n) IS_OLD_MAJORITY(set, n)
#endif

/* The only change from a joint configuration is the removal of one of its two voters. */
#ifdef JOINT_ANY_CHANGE
#define MAY_CHANGE(m) true
#else
#define MAY_CHANGE(m) (!incoming[me] || HAS(incoming[me] | outgoing[me], m))
#endif

/* The barrier: before the next change, a majority needs every entry that was appended before the last one. */
#if defined(BARRIER_KNOWN_COMMITS)
#define HAS_BARRIER_ENTRIES(n) (IS_PREFIX(committed, logOf[n]) && LAST_TERM(logOf[n]) == term[me])
#elif defined(NO_BARRIER)
#define HAS_BARRIER_ENTRIES(n) true
#else
#define HAS_BARRIER_ENTRIES(n) IS_PREFIX(FIRST_ENTRIES(logOf[me], barrier[me]), logOf[n])
#endif

/* A forced election needs the vote of every node. */
#if defined(FORCE_ASKS_VOTERS_ONLY)
#define HAS_ALL_FORCED_VOTES IS_SUBSET(NODES_OF(voters[me]), NODES_OF(votes[me]))
#elif defined(FORCE_BY_MAJORITY)
#define HAS_ALL_FORCED_VOTES (2 * COUNT(NODES_OF(votes[me])) > NODES)
#else
#define HAS_ALL_FORCED_VOTES (NODES_OF(votes[me]) == ALL_NODES)
#endif

/* Only the processes that answered its pre-vote may vote in it. */
#ifdef FORCE_ANY_PROCESS
#define WAS_POLLED_BY(n) true
#else
#define WAS_POLLED_BY(n) (!isForced[n] || HAS(restartedAtPreVote[n], me) == HAS(restarted, me))
#endif

/* Its winner becomes the only voter. */
inline chooseVotersAfterForce() {
  outgoing[me] = 0;
  incoming[me] = 0;
#ifdef FORCE_KEEPS_SIZE
  memberSet = 0;
  for (node : 0 .. NODES - 1) {
    memberSet = memberSet | (HAS(NODES_OF(voters[me]), node) << MEMBER(node))
  };
  voters[me] = memberSet
#else
  voters[me] = SINGLETON(MEMBER(me))
#endif
}

/* ---- Terms and configurations ---- */

inline stepDown() {
  isPrimary[me] = false;
  barrier[me] = 0;
  hasMetBarrier[me] = false;
  earlyRepliers[me] = 0;
  votes[me] = 0;
  isForced[me] = false;
  restartedAtPreVote[me] = 0
}

#define CAN_LEARN_FROM(n) (n != me && (term[n] > term[me] || stamp[n] > stamp[me]))

/* Every message carries its sender's term and configuration. */
inline learnFrom(sender) {
  if
  :: term[sender] > term[me] ->
    term[me] = term[sender];
    stepDown()
  :: else
  fi;
  if
  :: stamp[sender] > stamp[me] ->
    stamp[me] = stamp[sender];
    voters[me] = voters[sender];
    outgoing[me] = outgoing[sender];
    incoming[me] = incoming[sender];
    stepDown()
  :: else
  fi
}

/* ---- Replication ---- */

inline commitMyLog() {
  if
  :: !IS_PREFIX(logOf[me], committed) ->
    printf("n%d commits %o\n", me, logOf[me]);
    /* I2 */
    assert(IS_PREFIX(committed, logOf[me]));
    committed = logOf[me];
    committedInOwnTerm = committedInOwnTerm | SINGLETON(LENGTH(logOf[me]))
  :: else
  fi
}

/* A primary changes no key until its `start` has committed. */
#define CAN_WRITE (isPrimary[me] && LENGTH(logOf[me]) < ENTRIES && LAST_TERM(committed) >= term[me])

inline executeWrite() {
  logOf[me] = WITH_ENTRY(logOf[me], term[me]);
#ifndef DISK
  earlyRepliers[me] = 0;
  for (node : 0 .. NODES - 1) {
    memberSet = SINGLETON(MEMBER(me)) | SINGLETON(MEMBER(node));
    earlyRepliers[me] = earlyRepliers[me] | (IS_QUORUM(memberSet, me) << MEMBER(node))
  };
#endif
  printf("n%d executes a write: %o\n", me, logOf[me])
}

#define FOLLOWS(n) (isPrimary[n] && term[n] >= term[me])
#define CAN_REPLICATE_FROM(n) (FOLLOWS(n) && (logOf[me] != logOf[n] || isSyncing[me]))

inline replicateFrom(primary) {
  learnFrom(primary);
  stepDown();
  isSyncing[me] = false;
  logOf[me] = logOf[primary];
  printf("n%d has %o\n", me, logOf[me]);
  /* An early reply: this node releases it if it and the primary were a quorum when the write was executed. */
  if
  :: HAS(earlyRepliers[primary], MEMBER(me)) ->
    commitMyLog()
  :: else
  fi
}

/* The gate of a sync: only a copy below a commit position is overwritten. */
#define CAN_OVERWRITE_FOR(n) \
  (SYNC && n != me && FOLLOWS(n) && IS_PREFIX(committed, logOf[n]) && POSITION(logOf[me]) < POSITION(committed))

inline overwriteFor(primary) {
  learnFrom(primary);
  stepDown();
  isSyncing[me] = true;
  printf("n%d overwrites its copy\n", me)
}

inline countAcknowledgements() {
  memberSet = 0;
  for (node : 0 .. NODES - 1) {
    memberSet = memberSet | ((term[node] == term[me] && !isSyncing[node] && logOf[node] == logOf[me]) << MEMBER(node));
    memberSet = memberSet | ((deadAck[node] == logOf[me]) << node)
  };
  if
  :: IS_QUORUM(memberSet, me) ->
    commitMyLog()
  :: else
  fi
}

/* ---- Reconfiguration ---- */

#define IS_AT_BARRIER(n) (term[n] == term[me] && stamp[n] == stamp[me] && !isSyncing[n] && HAS_BARRIER_ENTRIES(n))

inline findMembersAtBarrier() {
  memberSet = 0;
  for (node : 0 .. NODES - 1) {
    memberSet = memberSet | (IS_AT_BARRIER(node) << MEMBER(node))
  }
}

inline latchBarrier() {
  findMembersAtBarrier();
  hasMetBarrier[me] = IS_QUORUM(memberSet, me)
}

inline beginChange() {
  changeCount++;
  stamp[me]++;
  barrier[me] = LENGTH(logOf[me]);
  hasMetBarrier[me] = false
}

/* Removes the peer's first member if that votes, and otherwise adds or removes its running member. */
inline changeVoter(peer) {
  member = (HAS(voters[me], peer) -> peer : MEMBER(peer));
  findMembersAtBarrier();
  if
  :: MAY_CHANGE(member) && (hasMetBarrier[me] || IS_QUORUM(memberSet, me)) ->
    beginChange();
    voters[me] = voters[me] ^ SINGLETON(member);
    outgoing[me] = 0;
    incoming[me] = 0;
    printf("n%d changes the voters to set %d\n", me, voters[me])
  :: else
  fi
}

#define CAN_REPLACE(n) \
  (isPrimary[me] && changeCount < CHANGES && !incoming[me] && HAS(NODES_OF(voters[me]), n) && \
   NODES_OF(voters[me]) != ALL_NODES)

/* Begins to replace the peer, which may be the primary itself, by the last node that has no voter. */
inline replaceVoter(peer) {
  findMembersAtBarrier();
  if
  :: hasMetBarrier[me] || IS_QUORUM(memberSet, me) ->
    beginChange();
    outgoing[me] = SINGLETON((HAS(voters[me], peer) -> peer : MEMBER(peer)));
    for (node : 0 .. NODES - 1) {
      incoming[me] = (HAS(NODES_OF(voters[me]), node) -> incoming[me] : SINGLETON(MEMBER(node)))
    };
    voters[me] = voters[me] | incoming[me];
    printf("n%d begins to replace set %d by set %d\n", me, outgoing[me], incoming[me])
  :: else
  fi
}

/* ---- Elections ---- */

#define HAS_LOST_MAJORITY (!IS_QUORUM(~GONE_MEMBERS, me))
#define CAN_STAND \
  (HAS(CANDIDATES, me) && !isSyncing[me] && term[me] < TERMS && LENGTH(logOf[me]) < ENTRIES && voters[me] && \
   (HAS(voters[me], MEMBER(me)) || HAS_LOST_MAJORITY))

inline stand() {
  stepDown();
  term[me]++;
  votes[me] = SINGLETON(MEMBER(me));
  isForced[me] = HAS_LOST_MAJORITY;
  restartedAtPreVote[me] = (isForced[me] -> restarted : 0)
}

/* A syncing member votes with its old position, except that it counts as empty in a forced election. */
#define CAN_VOTE_FOR(n) \
  (votes[n] && WAS_POLLED_BY(n) && term[n] > term[me] && stamp[n] >= stamp[me] && \
   (POSITION(logOf[n]) >= POSITION(logOf[me]) || (isForced[n] && isSyncing[me])))

inline voteFor(candidate) {
  learnFrom(candidate);
  votes[candidate] = votes[candidate] | SINGLETON(MEMBER(me));
  printf("n%d votes for n%d\n", me, candidate)
}

/* The winner stamps the configuration with its term, and appends `start`. */
inline becomePrimary() {
  printf("n%d wins term %d (forced: %d) with %o\n", me, term[me], isForced[me], logOf[me]);
  /* I2, unless the votes were counted so late that a later term has already committed. */
  assert(IS_PREFIX(committed, logOf[me]) || LAST_TERM(committed) > term[me]);
  /* I1 */
  for (node : 0 .. NODES - 1) {
    assert(!isPrimary[node] || term[node] != term[me])
  };
  stepDown();
  isPrimary[me] = true;
  stamp[me] = term[me] * 8;
  logOf[me] = WITH_ENTRY(logOf[me], term[me]);
  barrier[me] = LENGTH(logOf[me])
}

#define HOLDS_COMMITTED_ENTRY(n, index) (!isSyncing[n] && IS_PREFIX(FIRST_ENTRIES(committed, index), logOf[n]))

/* Gives up the committed entries that a forced election is allowed to lose. */
inline forgetUnrecoverableEntries() {
  survivingLength = 0;
  for (entryIndex : 1 .. ENTRIES) {
    for (node : 0 .. NODES - 1) {
      if
      :: HAS(committedInOwnTerm, entryIndex) && HOLDS_COMMITTED_ENTRY(node, entryIndex) ->
        survivingLength = entryIndex
      :: else
      fi
    }
  };
  if
  :: LAST_TERM(committed) <= term[me] || survivingLength < LENGTH(committed) ->
    committed = FIRST_ENTRIES(committed, survivingLength);
    committedInOwnTerm = committedInOwnTerm & ((2 << survivingLength) - 1)
  :: else
  fi
}

inline winForcedElection() {
  forgetUnrecoverableEntries();
  chooseVotersAfterForce();
#ifdef REACH_FORCE
  GOAL(true);
#endif
  becomePrimary()
}

/* ---- Restarts ---- */

#define CAN_RESTART (HAS(RESTARTERS & ~restarted, me) && COUNT(restarted) < RESTARTS)
#define HAS_ACK_IN_FLIGHT (!isPrimary[me] && LAST_TERM(logOf[me]) == term[me] && !IS_PREFIX(logOf[me], committed))

inline restartWithDisk() {
  restarted = restarted | SINGLETON(me);
  deadAck[me] = (HAS_ACK_IN_FLIGHT -> logOf[me] : 0);
  stepDown();
  printf("n%d restarts\n", me)
}

inline restartWithoutLastEntry() {
  restartWithDisk();
  logOf[me] = FIRST_ENTRIES(logOf[me], LENGTH(logOf[me]) - 1)
}

inline restartEmpty() {
  restartWithDisk();
  isSyncing[me] = false;
  logOf[me] = 0;
  term[me] = 0;
  stamp[me] = 0;
  voters[me] = 0;
  outgoing[me] = 0;
  incoming[me] = 0
}

/* ---- Invariants ---- */

/* I4: a set of nodes that is a majority of its newest configuration has a whole copy at its best position. */
inline checkElectable() {
  for (nodeSet : 1 .. ALL_NODES) {
    memberSet = 0;
    newestStamp = 0;
    newest = 0;
    for (node : 0 .. NODES - 1) {
      if
      :: HAS(nodeSet, node) ->
        memberSet = memberSet | SINGLETON(MEMBER(node));
        newest = (stamp[node] >= newestStamp -> node : newest);
        newestStamp = MAX(newestStamp, stamp[node])
      :: else
      fi
    };
    bestPosition = 0;
    bestWholePosition = -1;
    for (node : 0 .. NODES - 1) {
      if
      :: HAS(memberSet & voters[newest], MEMBER(node)) ->
        bestPosition = MAX(bestPosition, POSITION(logOf[node]));
        bestWholePosition = (isSyncing[node] -> bestWholePosition : MAX(bestWholePosition, POSITION(logOf[node])))
      :: else
      fi
    };
    assert(!IS_QUORUM(memberSet, newest) || bestWholePosition == bestPosition)
  };
  skip
}

/* ---- Processes ---- */

inline stepWith(n) {
  if
  :: d_step { CAN_OVERWRITE_FOR(n) -> overwriteFor(n) }
  :: d_step { CAN_LEARN_FROM(n) -> learnFrom(n) }
  :: d_step { CAN_VOTE_FOR(n) -> voteFor(n) }
  :: d_step { CAN_REPLICATE_FROM(n) -> replicateFrom(n) }
  :: d_step { n != me && isPrimary[me] && changeCount < CHANGES -> changeVoter(n) }
#ifdef JOINT
  :: d_step { CAN_REPLACE(n) -> replaceVoter(n) }
#endif
  fi
}

proctype dataNode(byte me) {
  do
  :: stepWith(0)
  :: stepWith(1)
#if NODES > 2
  :: stepWith(2)
#endif
#if NODES > 3
  :: stepWith(3)
#endif
#if NODES > 4
  :: stepWith(4)
#endif
  :: d_step { CAN_STAND -> stand() }
#ifdef LATCH
  :: d_step { isPrimary[me] && !hasMetBarrier[me] && changeCount < CHANGES -> latchBarrier() }
#endif
  :: d_step { votes[me] && !isForced[me] && IS_QUORUM(votes[me], me) -> becomePrimary() }
  :: d_step { isForced[me] && HAS_ALL_FORCED_VOTES -> winForcedElection() }
  :: d_step { CAN_WRITE -> executeWrite() }
  :: d_step { isPrimary[me] -> countAcknowledgements() }
  :: d_step { SYNC && me == 0 -> checkElectable() }
  :: d_step { CAN_RESTART -> restartEmpty() }
#ifdef DISK
  :: d_step { CAN_RESTART -> restartWithDisk() }
  :: d_step { logOf[me] && CAN_RESTART -> restartWithoutLastEntry() }
#endif
  od
}

/* Node 0 leads term 1, and the first voters hold its committed `start`. */
init {
  byte n;
  atomic {
    isPrimary[0] = true;
    barrier[0] = 1;
    for (n : 0 .. NODES - 1) {
      logOf[n] = HAS(FIRST_VOTERS, n);
      run dataNode(n)
    }
  }
}
