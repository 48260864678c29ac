/*
 * One shard with fixed voters: elections, appends, rollbacks and interrupted syncs.
 *
 * The problem. A primary executes a write before it replicates it, and a replica applies an entry on receipt. A member
 * with entries that a new primary lacks therefore cannot just truncate its log: it must get the affected keys from the
 * primary, by a sync. While a sync overwrites a copy, that copy is syncing, and useless if the primary dies. The rules
 * must ensure that every majority still contains a whole copy that can be elected.
 *
 * With DAMAGE, a copy can also stop being whole at any position: a script is rolled back, data is corrupt, or the buffer
 * of a sync overflows. It keeps its log, and passes its entries on to any whole copy that the log continues. No rule can
 * then promise an electable copy, because the data may be gone. But no election may lose a committed entry. A member
 * that gives up restarts as a new one, which members.pml has.
 *
 * What is modelled. Whatever a primary has sent can arrive at any later time, also after it was deposed. Entries
 * arrive one by one. A member can begin a sync at any time, even a needless one, abandon it, or end it at any position
 * that the primary has passed. Acknowledgements stay valid after their sender has moved on.
 *
 * What is abstracted. An election is one step. There is no data: copy.pml has the contents of a sync. members.pml has
 * restarts and changes of the voters.
 *
 * Invariants.
 *   I1  No term has two primaries.
 *   I2  The winner of an election has every committed entry, and commits never diverge.
 *   I4  Every majority contains a whole copy that can win, except with DAMAGE, and its best log has every
 *       committed entry.
 *   I6  A refused write never commits. Checked only with SETTLE.
 *
 * Bounds. NODES is 3 or 5. TERMS and ENTRIES are at most 4.
 *
 * Options.
 *   DAMAGE   See above. For three nodes.
 *   SETTLE   Node 0, once deposed, refuses its last write of term 1 if a later primary lacks it.
 *
 * Mutants. Each is defined next to the rule that it removes, and cases.ts describes them: NO_GATE, GATE_BY_INDEX,
 * WITNESS, SYNC_OUTLIVES_TERM, END_BEHIND, COMMIT_OLD_TERM, SETTLE_BEFORE_START and DAMAGE_DROPS_LOG.
 */
#include "sets.pml"
#include "logs.pml"

#ifndef SETTLE
#define SETTLE false
#endif

#ifndef DAMAGE
#define DAMAGE false
#endif

#define MAJORITY_SIZE (NODES / 2 + 1)

/* ---- State ---- */

short logOf[NODES];
byte term[NODES];
bool isPrimary[NODES];
byte syncTerm[NODES];                  /* the term of the primary from which the node receives a sync, or 0 */
bool isSyncing[NODES];                 /* the sync has overwritten the copy, and not only been buffered */

short sentInTerm[TERMS + 1];           /* the log of each term's primary, of which any prefix may be in flight */
byte ackedLength[(TERMS + 1) * NODES];
#define ACKED(someTerm, n) ackedLength[(someTerm) * NODES + (n)]

/* History variables. */
short committed;
short refused;                         /* a log whose last entry was reported to the client as not done */

/* Temporary values within one step. */
hidden int node, other, nodeSet, prefix, bestLog, newTerm, ackCount, canWin;

/* ---- Rules, and the mutants that remove them ---- */

/* The gate: a member overwrites its copy only if its position is below a commit position. */
#if defined(NO_GATE)
#define IS_GATE_OPEN true
#elif defined(GATE_BY_INDEX)
#define IS_GATE_OPEN (LENGTH(logOf[me]) < LENGTH(sentInTerm[syncTerm[me]]))
#else
#define IS_GATE_OPEN (POSITION(logOf[me]) < POSITION(committed))
#endif

/*
 * A syncing member acknowledges no entry, and votes with its old position. In the mutant it keeps the log without the
 * data, as a witness. To be fair to it, a whole copy then counts as electable if it could catch up from that log.
 */
#ifdef WITNESS
#define MAY_APPEND true
#define IS_ELECTABLE(n) (!isSyncing[n] && (IS_PREFIX(logOf[n], bestLog) || IS_PREFIX(committed, logOf[n])))
#else
#define MAY_APPEND (!isSyncing[me] && !syncTerm[me])
#define IS_ELECTABLE(n) (!isSyncing[n] && logOf[n] == bestLog)
#endif

/* The rules hold even for needless syncs. These mutants must fail without any, and with only one syncing copy. */
#if defined(NO_GATE) || defined(GATE_BY_INDEX) || defined(WITNESS)
#define WANTS_SYNC_FROM(t) \
  (isSyncing[me] || !IS_PREFIX(logOf[me], sentInTerm[t]) || POSITION(logOf[me]) < POSITION(committed))
#define MAY_BECOME_SYNCING (isSyncing[0] + isSyncing[1] + isSyncing[2] == 0)
#else
#define WANTS_SYNC_FROM(t) true
#define MAY_BECOME_SYNCING true
#endif

/* A new term cancels a sync. */
#ifdef SYNC_OUTLIVES_TERM
#define SYNC_TERM_AFTER_NEW_TERM(n) syncTerm[n]
#else
#define SYNC_TERM_AFTER_NEW_TERM(n) 0
#endif

/* A sync does not end below the member's old position. */
#ifdef END_BEHIND
#define MAY_END_AT(log) true
#else
#define MAY_END_AT(log) (POSITION(log) >= POSITION(logOf[me]))
#endif

/* A primary counts acknowledgements only for an entry of its own term. */
#ifdef COMMIT_OLD_TERM
#define MAY_COUNT_ACKS_FOR(index) true
#else
#define MAY_COUNT_ACKS_FOR(index) (LAST_TERM(FIRST_ENTRIES(logOf[me], index)) == term[me])
#endif

/* A deposed primary refuses a write only after the new primary's `start` has committed. */
#ifdef SETTLE_BEFORE_START
#define MAY_SETTLE_IN(t) true
#else
#define MAY_SETTLE_IN(t) (LAST_TERM(committed) == t)
#endif

/* A damaged copy still votes with the position of its log. */
#ifdef DAMAGE_DROPS_LOG
#define LOG_AFTER_DAMAGE 0
#else
#define LOG_AFTER_DAMAGE logOf[me]
#endif

/* ---- Terms and elections ---- */

inline observeTerm(n, observed) {
  if
  :: observed > term[n] ->
    if
    :: isPrimary[n] ->
      for (other : 0 .. NODES - 1) {
        ACKED(term[n], other) = 0
      }
    :: else
    fi;
    term[n] = observed;
    isPrimary[n] = false;
    syncTerm[n] = SYNC_TERM_AFTER_NEW_TERM(n)
  :: else
  fi
}

inline appendAsPrimary() {
  logOf[me] = WITH_ENTRY(logOf[me], term[me]);
  sentInTerm[term[me]] = logOf[me];
  ACKED(term[me], me) = LENGTH(logOf[me])
}

/* Does nothing unless all of this majority vote for the node. By symmetry, only node 0 needs to lead term 1. */
inline tryElection(majority) {
  canWin = HAS(majority, me) && !isSyncing[me] && LENGTH(logOf[me]) < ENTRIES;
  newTerm = 0;
  for (node : 0 .. NODES - 1) {
    if
    :: HAS(majority, node) ->
      canWin = canWin && POSITION(logOf[node]) <= POSITION(logOf[me]);
      newTerm = MAX(newTerm, term[node])
    :: else
    fi
  };
  newTerm++;
  if
  :: canWin && newTerm <= TERMS && (newTerm > 1 || me == 0) ->
    printf("n%d wins term %d with node set %d and log %o\n", me, newTerm, majority, logOf[me]);
    /* I1 and I2 */
    assert(sentInTerm[newTerm] == 0);
    assert(IS_PREFIX(committed, logOf[me]));
    for (node : 0 .. NODES - 1) {
      if
      :: HAS(majority, node) ->
        observeTerm(node, newTerm)
      :: else
      fi
    };
    isPrimary[me] = true;
    syncTerm[me] = 0;
    appendAsPrimary()
  :: else
  fi
}

/* ---- The log ---- */

/* A primary changes no key until its `start` has committed. */
#define CAN_WRITE \
  (isPrimary[me] && !isSyncing[me] && LENGTH(logOf[me]) < ENTRIES && LAST_TERM(committed) >= term[me])

inline executeWrite() {
  appendAsPrimary();
  printf("n%d executes a write: %o\n", me, logOf[me])
}

inline acknowledge(primaryTerm) {
  for (other : 0 .. NODES - 1) {
    if
    :: isPrimary[other] && term[other] == primaryTerm ->
      ACKED(primaryTerm, me) = LENGTH(logOf[me])
    :: else
    fi
  }
}

#define HEARS_TERM(t) (t <= TERMS && sentInTerm[t] && t >= term[me] && !(isPrimary[me] && term[me] == t))

inline appendNextEntry(t) {
  observeTerm(me, t);
  logOf[me] = FIRST_ENTRIES(sentInTerm[t], LENGTH(logOf[me]) + 1);
  acknowledge(t);
  printf("n%d appends: %o\n", me, logOf[me])
}

inline tryCommit(index) {
  ackCount = 0;
  for (node : 0 .. NODES - 1) {
    ackCount = ackCount + (ACKED(term[me], node) >= index)
  };
  prefix = FIRST_ENTRIES(logOf[me], index);
  if
  :: ackCount >= MAJORITY_SIZE && !IS_PREFIX(prefix, committed) ->
    printf("n%d commits %o\n", me, prefix);
    /* I2 */
    assert(IS_PREFIX(committed, prefix));
    committed = prefix
  :: else
  fi
}

#define CAN_REFUSE_IN(t) \
  (SETTLE && me == 0 && t > 1 && HEARS_TERM(t) && !refused && LENGTH(sentInTerm[1]) > 1 && \
   !IS_PREFIX(sentInTerm[1], sentInTerm[t]) && MAY_SETTLE_IN(t))

inline refuseWrite(t) {
  observeTerm(me, t);
  refused = sentInTerm[1];
  printf("n%d refuses %o\n", me, refused)
}

/* ---- Syncs ---- */

inline beginSync(t) {
  observeTerm(me, t);
  syncTerm[me] = t;
  printf("n%d begins a sync in term %d\n", me, t)
}

inline overwrite() {
  isSyncing[me] = true;
  printf("n%d overwrites its copy\n", me)
}

/* A sync ends at a position in the primary's own term. */
inline tryEndSync(index) {
  prefix = FIRST_ENTRIES(sentInTerm[syncTerm[me]], index);
  if
  :: LAST_TERM(prefix) == syncTerm[me] && MAY_END_AT(prefix) ->
    logOf[me] = prefix;
    isSyncing[me] = false;
    acknowledge(syncTerm[me]);
    syncTerm[me] = 0;
    printf("n%d ends its sync: %o\n", me, prefix)
  :: else
  fi
}

/* ---- Damage ---- */

inline damage() {
  isSyncing[me] = true;
  logOf[me] = LOG_AFTER_DAMAGE;
  printf("n%d is damaged\n", me)
}

#define CAN_CATCH_UP_FROM(n) \
  (DAMAGE && isSyncing[n] && !isSyncing[me] && !isPrimary[me] && logOf[me] != logOf[n] && IS_PREFIX(logOf[me], logOf[n]))

/* Nobody acknowledges the entry. It ends a buffered sync, as any append does. */
inline catchUpFrom(source) {
  newTerm = term[source];
  observeTerm(me, newTerm);
  syncTerm[me] = 0;
  logOf[me] = FIRST_ENTRIES(logOf[source], LENGTH(logOf[me]) + 1);
  printf("n%d catches up from n%d: %o\n", me, source, logOf[me])
}

/* ---- Invariants ---- */

inline checkInvariants() {
  /* I6 */
  assert(!refused || !IS_PREFIX(refused, committed));
  /* I4 */
  for (nodeSet : 1 .. (1 << NODES) - 1) {
    if
    :: COUNT(nodeSet) == MAJORITY_SIZE ->
      bestLog = 0;
      for (node : 0 .. NODES - 1) {
        bestLog = (HAS(nodeSet, node) && POSITION(logOf[node]) > POSITION(bestLog) -> logOf[node] : bestLog)
      };
      canWin = false;
      for (node : 0 .. NODES - 1) {
        canWin = canWin || (HAS(nodeSet, node) && IS_ELECTABLE(node))
      };
      assert(canWin || DAMAGE);
      assert(IS_PREFIX(committed, bestLog))
    :: else
    fi
  };
  skip
}

/* ---- Processes ---- */

inline receiveFromTerm(t) {
  if
  :: d_step { CAN_REFUSE_IN(t) -> refuseWrite(t) }
  :: d_step { HEARS_TERM(t) -> observeTerm(me, t) }
  :: d_step { HEARS_TERM(t) && MAY_APPEND && IS_PREFIX(logOf[me], sentInTerm[t]) -> appendNextEntry(t) }
  :: d_step { HEARS_TERM(t) && !syncTerm[me] && WANTS_SYNC_FROM(t) -> beginSync(t) }
  fi
}

inline advanceToIndex(index) {
  if
  :: d_step { syncTerm[me] && index <= LENGTH(sentInTerm[syncTerm[me]]) -> tryEndSync(index) }
  :: d_step { isPrimary[me] && index <= LENGTH(logOf[me]) && MAY_COUNT_ACKS_FOR(index) -> tryCommit(index) }
  fi
}

#define PAIR(a, b) (SINGLETON(a) | SINGLETON(b))
#define TRIPLE(a, b, c) (PAIR(a, b) | SINGLETON(c))

active [NODES] proctype voter() {
  byte me = _pid;
  do
#if NODES == 3
  :: d_step { tryElection(PAIR(0, 1)) }
  :: d_step { tryElection(PAIR(0, 2)) }
  :: d_step { tryElection(PAIR(1, 2)) }
#else
  :: d_step { tryElection(TRIPLE(0, 1, 2)) }
  :: d_step { tryElection(TRIPLE(0, 1, 3)) }
  :: d_step { tryElection(TRIPLE(0, 2, 3)) }
  :: d_step { tryElection(TRIPLE(1, 2, 3)) }
  :: d_step { tryElection(TRIPLE(0, 1, 4)) }
  :: d_step { tryElection(TRIPLE(0, 2, 4)) }
  :: d_step { tryElection(TRIPLE(1, 2, 4)) }
  :: d_step { tryElection(TRIPLE(0, 3, 4)) }
  :: d_step { tryElection(TRIPLE(1, 3, 4)) }
  :: d_step { tryElection(TRIPLE(2, 3, 4)) }
#endif
  :: receiveFromTerm(1)
  :: receiveFromTerm(2)
  :: receiveFromTerm(3)
  :: receiveFromTerm(4)
  :: advanceToIndex(1)
  :: advanceToIndex(2)
  :: advanceToIndex(3)
  :: advanceToIndex(4)
  :: d_step { CAN_WRITE -> executeWrite() }
  :: d_step { syncTerm[me] && !isSyncing[me] && IS_GATE_OPEN && MAY_BECOME_SYNCING -> overwrite() }
  :: d_step { DAMAGE && !isSyncing[me] -> damage() }
  :: d_step { CAN_CATCH_UP_FROM((me + 1) % NODES) -> catchUpFrom((me + 1) % NODES) }
  :: d_step { CAN_CATCH_UP_FROM((me + 2) % NODES) -> catchUpFrom((me + 2) % NODES) }
  /* A sync can be abandoned at any time. */
  :: d_step { syncTerm[me] -> syncTerm[me] = 0 }
  :: d_step { me == 0 -> checkInvariants() }
  od
}
