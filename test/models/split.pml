/*
 * One slot is split from a shard into a child and merged back, entry by entry and with fixed voters.
 *
 * The problem. Each node has only one copy of the slot, but for a while two shards have logs that write to it, and
 * the nodes learn of the split and of the merge at different times. No committed write may be lost.
 *
 * The rules. A split and a merge raise the slot's epoch, and take effect only when committed. A node changes the slot
 * only for the shard with the highest epoch that it knows, and accepts no message from another epoch. A child's copy
 * is whole only if the parent's held the split. A member accepts a merge only if it holds the frozen source.
 *
 * What is modelled. Three nodes run both shards. PARENT has the slot in epoch 0, CHILD in epoch 1, and PARENT again in
 * epoch 2. A node can learn of a committed split or merge at any time, whatever its log holds.
 *
 * What is abstracted. Elections and syncs are one step. epochs.pml adds `cancel`, changes of the voters, restarts and
 * forced elections, but moves whole logs instead of single entries. It also has a simpler rule for a member that
 * missed the split: here its copy of the parent stays whole, and skips the entries for the slot that it has given away.
 *
 * Invariants.
 *   I5  Whichever shard commits a write to the slot extends the committed value.
 *   I3  A majority of the nodes has the committed value, or an extension of it.
 *
 * Bounds. WRITES writes, and ELECTIONS elections beside the child's first.
 *
 * Mutants. Each is defined next to the rule that it removes, and cases.ts describes them: BEFORE_COMMIT,
 * APPLY_ANY_SLOT, IGNORE_EPOCH, CHILD_ALWAYS_WHOLE and MERGE_UNCHECKED.
 */
#include "outcomes.pml"
#include "sets.pml"

/* ---- Sequences ---- */

/* A log, and the slot's value, are sequences of up to seven hexadecimal digits. The first is the lowest. */
#define LENGTH(digits) \
  (((digits) > 0) + ((digits) > 15) + ((digits) > 255) + ((digits) > 4095) + ((digits) > 65535) + \
   ((digits) > 1048575) + ((digits) > 16777215))
#define FIRST_DIGITS(digits, count) ((digits) & ((1 << (4 * (count))) - 1))
#define LAST_DIGIT(digits) ((digits) -> (digits) >> (4 * LENGTH(digits) - 4) : 0)
#define WITH_DIGIT(digits, digit) ((digits) | ((digit) << (4 * LENGTH(digits))))
#define IS_PREFIX(digits, longer) (FIRST_DIGITS(longer, LENGTH(digits)) == (digits))

/* A log has one digit per entry. */
#define ENTRY(entryTerm, kind) (4 * (entryTerm) + (kind))
#define START 0
#define WRITE 1
#define RELEASE 2 /* `split` in the parent, and `freeze` in the child */
#define MERGE 3
#define LAST_KIND(log) (LAST_DIGIT(log) % 4)
#define POSITION(log) (LAST_DIGIT(log) / 4 * 8 + LENGTH(log))

/* These test the two bits of the kind in all digits at once. The constant is 0x1111111. */
#define LOWEST_BITS 17895697
#define HAS_RELEASE(log) (((log) >> 1) & ~(log) & LOWEST_BITS)
#define HAS_MERGE(log) (((log) >> 1) & (log) & LOWEST_BITS)

/* ---- State ---- */

#define PARENT 0
#define CHILD 1

/* These arrays have an element for each shard and node. */
#define REPLICA(someShard, n) (3 * (someShard) + (n))
int logOf[6];
byte term[6];
bool isPrimary[6];
bool isServing[6];  /* the primary's `start` has committed */
bool isSyncing[6];

byte epoch[3];
short value[3];     /* each node's copy of the slot, with a digit per write that names its term and shard */

byte electionCount;
byte writeCount;

/* The logs that end in the committed split, freeze and merge, or 0. */
int splitLog, freezeLog, mergeLog;

/* A history variable. */
short committedValue;

/* Temporary values within one step. */
hidden int newTerm, prefix, prefixLength;

#define AT(n) REPLICA(shard, n)
#define MINE AT(me)
#define MY_PARENT REPLICA(PARENT, me)
#define MY_CHILD REPLICA(CHILD, me)
#define EXISTS_AT(n) (shard == PARENT || epoch[n] == 1)
#define HAS_SLOT_AT(n) (epoch[n] % 2 == shard)
#define HOLDS_FROZEN_CHILD (epoch[me] == 1 && freezeLog && IS_PREFIX(freezeLog, logOf[MY_CHILD]))

/* ---- Rules, and the mutants that remove them ---- */

/* A member accepts a merge that it does not know to be committed only if it holds the frozen source. */
#ifdef MERGE_UNCHECKED
#define MAY_HOLD(log) true
#else
#define MAY_HOLD(log) (!HAS_MERGE(log) || epoch[me] == 2 || HOLDS_FROZEN_CHILD)
#endif

/* A node changes a slot only for the shard with the highest epoch that it knows. */
#ifdef APPLY_ANY_SLOT
#define APPLIES_WRITES true
#else
#define APPLIES_WRITES HAS_SLOT_AT(me)
#endif

/* A node handles a message only in the sender's epoch. */
#ifdef IGNORE_EPOCH
#define IS_IN_MY_EPOCH(n) true
#else
#define IS_IN_MY_EPOCH(n) (epoch[n] == epoch[me])
#endif

/* A child's copy is whole only if the parent's held the split. */
#ifdef CHILD_ALWAYS_WHOLE
#define CHILD_STARTS_WHOLE true
#else
#define CHILD_STARTS_WHOLE IS_PREFIX(splitLog, logOf[MY_PARENT])
#endif

/* ---- Epochs ---- */

inline stepDown(replica) {
  isPrimary[replica] = false;
  isServing[replica] = false
}

inline learnSplit() {
  if
  :: epoch[me] == 0 ->
    printf("n%d learns of the split\n", me);
    epoch[me] = 1;
    if
    :: CHILD_STARTS_WHOLE ->
      logOf[MY_CHILD] = ENTRY(1, START)
    :: else ->
      isSyncing[MY_CHILD] = true;
      value[me] = 0
    fi
  :: else
  fi
}

/* The child never votes again. A member that lacks the merge becomes syncing. */
inline learnMerge() {
  learnSplit();
  if
  :: epoch[me] == 1 ->
    printf("n%d learns of the merge\n", me);
    epoch[me] = 2;
    logOf[MY_CHILD] = 0;
    term[MY_CHILD] = 0;
    isSyncing[MY_CHILD] = false;
    stepDown(MY_CHILD);
    if
    :: !IS_PREFIX(mergeLog, logOf[MY_PARENT]) ->
      isSyncing[MY_PARENT] = true;
      stepDown(MY_PARENT);
      value[me] = 0
    :: else
    fi
  :: else
  fi
}

/* Lets the first split, freeze or merge in this log take effect. */
inline takeEffect(log) {
  if
  :: shard == PARENT && !splitLog && HAS_RELEASE(log) -> splitLog = log
  :: shard == CHILD && !freezeLog && HAS_RELEASE(log) -> freezeLog = log
  :: shard == PARENT && splitLog && !mergeLog && HAS_MERGE(log) -> mergeLog = log
  :: else
  fi
}

/* ---- The primary ---- */

inline append(kind) {
  logOf[MINE] = WITH_DIGIT(logOf[MINE], ENTRY(term[MINE], kind));
  printf("n%d, shard %d: appends as primary: %x\n", me, shard, logOf[MINE])
}

/* Applies the write at the end of the log. */
inline applyWrite() {
  value[me] = WITH_DIGIT(value[me], LAST_DIGIT(logOf[MINE]) + shard)
}

#define IS_FIRST_ELECTION(n) (term[MINE] + term[AT(n)] == 0)
#define CAN_WIN_WITH(n) \
  (n != me && EXISTS_AT(me) && EXISTS_AT(n) && !isSyncing[MINE] && \
   POSITION(logOf[MINE]) >= POSITION(logOf[AT(n)]) && (electionCount < ELECTIONS || IS_FIRST_ELECTION(n)))

inline winWith(voter) {
  electionCount = electionCount + !IS_FIRST_ELECTION(voter);
  newTerm = MAX(term[MINE], term[AT(voter)]) + 1;
  term[MINE] = newTerm;
  term[AT(voter)] = newTerm;
  stepDown(AT(voter));
  stepDown(MINE);
  isPrimary[MINE] = true;
  printf("n%d, shard %d: wins term %d\n", me, shard, newTerm);
  append(START)
}

#define SERVES_SLOT (isServing[MINE] && HAS_SLOT_AT(me))
#define CAN_WRITE (SERVES_SLOT && writeCount < WRITES && (epoch[me] == 2 || !HAS_RELEASE(logOf[MINE])))

inline executeWrite() {
  writeCount++;
  append(WRITE);
  applyWrite()
}

/* A split or freeze takes effect only when it is committed. */
inline releaseSlot() {
  append(RELEASE);
#ifdef BEFORE_COMMIT
  takeEffect(logOf[MINE])
#endif
}

#define CAN_MERGE (shard == PARENT && isServing[MINE] && HOLDS_FROZEN_CHILD && !HAS_MERGE(logOf[MINE]))

#define CAN_COMMIT_WITH(n) \
  (n != me && isPrimary[MINE] && !isSyncing[AT(n)] && term[AT(n)] == term[MINE] && logOf[AT(n)] == logOf[MINE])
#define HAS_RELEASED_SLOT ((shard == PARENT && epoch[me] == 0 && splitLog) || (shard == CHILD && freezeLog))

inline commitLog() {
  printf("n%d, shard %d: commits %x\n", me, shard, logOf[MINE]);
  isServing[MINE] = true;
  if
  :: HAS_SLOT_AT(me) && !HAS_RELEASED_SLOT ->
    /* I5 */
    assert(IS_PREFIX(committedValue, value[me]));
    committedValue = value[me]
  :: else
  fi;
#ifdef REACH_MERGED
  GOAL(epoch[me] == 2 && LAST_KIND(logOf[MINE]) == WRITE);
#endif
  for (prefixLength : 1 .. 7) {
    prefix = FIRST_DIGITS(logOf[MINE], prefixLength);
    takeEffect(prefix)
  };
  skip
}

/* ---- Replicas ---- */

#define FOLLOWS(n) (n != me && EXISTS_AT(me) && IS_IN_MY_EPOCH(n) && isPrimary[AT(n)] && term[AT(n)] >= term[MINE])
#define CAN_APPEND_FROM(n) \
  (FOLLOWS(n) && !isSyncing[MINE] && logOf[MINE] != logOf[AT(n)] && IS_PREFIX(logOf[MINE], logOf[AT(n)]))

inline follow(primary) {
  term[MINE] = term[AT(primary)];
  stepDown(MINE)
}

inline appendFrom(primary) {
  prefix = FIRST_DIGITS(logOf[AT(primary)], LENGTH(logOf[MINE]) + 1);
  if
  :: MAY_HOLD(prefix) ->
    follow(primary);
    logOf[MINE] = prefix;
    printf("n%d, shard %d: appends: %x\n", me, shard, prefix);
    if
    :: LAST_KIND(prefix) == WRITE && APPLIES_WRITES ->
      applyWrite()
    :: else
    fi
  :: else
  fi
}

inline syncFrom(primary) {
  follow(primary);
  logOf[MINE] = logOf[AT(primary)];
  isSyncing[MINE] = false;
  value[me] = (HAS_SLOT_AT(primary) -> value[primary] : value[me]);
  printf("n%d, shard %d: syncs: %x\n", me, shard, logOf[MINE])
}

/* ---- Processes ---- */

inline stepWith(n) {
  if
  :: d_step { CAN_WIN_WITH(n) -> winWith(n) }
  :: d_step { CAN_APPEND_FROM(n) -> appendFrom(n) }
  :: d_step { FOLLOWS(n) && MAY_HOLD(logOf[AT(n)]) -> syncFrom(n) }
  :: d_step { CAN_COMMIT_WITH(n) -> commitLog() }
  fi
}

#define HAS_COMMITTED_VALUE(n) IS_PREFIX(committedValue, value[n])

proctype member(byte shard, me) {
  do
  :: stepWith(0)
  :: stepWith(1)
  :: stepWith(2)
  :: d_step { CAN_WRITE -> executeWrite() }
  :: d_step { SERVES_SLOT && !HAS_RELEASE(logOf[MINE]) -> releaseSlot() }
  :: d_step { CAN_MERGE -> append(MERGE) }
  :: d_step { shard == PARENT && splitLog -> learnSplit() }
  :: d_step { shard == PARENT && mergeLog -> learnMerge() }
  /* I3 */
  :: d_step { MINE == 0 -> assert(HAS_COMMITTED_VALUE(0) + HAS_COMMITTED_VALUE(1) + HAS_COMMITTED_VALUE(2) >= 2) }
  od
}

/* Node 0 leads the parent in term 1, and all nodes hold its committed `start`. */
init {
  byte n;
  atomic {
    for (n : 0 .. 2) {
      logOf[REPLICA(PARENT, n)] = ENTRY(1, START);
      term[REPLICA(PARENT, n)] = 1;
      run member(PARENT, n);
      run member(CHILD, n)
    };
    isPrimary[REPLICA(PARENT, 0)] = true;
    isServing[REPLICA(PARENT, 0)] = true
  }
}
