/*
 * The contents of a sync: a primary that keeps writing, and a replica that starts with an arbitrary copy.
 *
 * The problem. A sync compares and copies keys one by one, while clients go on changing them. The writes reach the
 * replica as effects, some of which make sense only on the right old value: appending to a list, or renaming a key.
 * The replica must nevertheless equal the primary when the sync ends.
 *
 * The rules. Entries, key names and images share one ordered stream. The primary always wins, even with an older
 * version. An incremental effect applies only to exactly its base version; otherwise the replica drops the key and
 * reports it as missing. The replica is whole if it processes `end` with no key missing.
 *
 * What is modelled. There are two keys with two parts each. At first, each key of the replica is equal to the
 * primary's, lacks a write, or has a write that the primary never adopted. That covers a rollback, and a sync that
 * another primary left unfinished. A large value travels in parts, and a part that changes meanwhile is sent again.
 * The design defers this: the implementation holds back the writes to a key while it encodes it, which is a special
 * case of what is checked here.
 *
 * What is abstracted. The primary sees the replica's missing keys at once. It writes nothing while `end` is in flight,
 * so that the two copies can be compared. The final comparison of digests is left out on purpose: the rules must
 * suffice without it. rollback.pml has terms and positions.
 *
 * Invariant.
 *   I3  A copy that becomes whole equals the primary's, in versions and contents.
 *
 * Bounds. WRITES writes, and STREAM_FRAMES frames in flight.
 *
 * Mutants. cases.ts describes them: NO_BASE_CHECK, SKIP_TAKE, NEWER_WINS, NO_OWN_SUFFIX and REPLICA_EXPIRES, and for
 * the deferred resending of parts, NO_DIRTY_PARTS and KEEP_REPLACED.
 */
#include "outcomes.pml"
#include "sets.pml"

/* ---- State ---- */

#define ABSENT 0     /* the version of a key that does not exist */
#define NO_KEY 2
#define BOTH_PARTS 3
#define FIRST_CLOCK 2
#define OTHER(key) (1 - key)

/*
 * A frame has a type, a key and three arguments:
 *   UPDATE   base version, new version, part    an effect that increments one part
 *   PUT      version, first part, second part   an effect that replaces or deletes the key
 *   TAKE     source's version, new version      an effect that renames the other key to this one
 *   NAME     version                            a key to compare
 *   PART     part, its value                    a fragment of an image
 *   IMAGE    version                            completes an image
 *   END
 */
mtype = { UPDATE, PUT, TAKE, NAME, PART, IMAGE, END };
chan stream = [STREAM_FRAMES] of { mtype, byte, byte, byte, byte };

typedef Value {
  byte version;
  byte part[2]
}

Value primary[2];
byte clock = FIRST_CLOCK;
byte keysToCompare;
byte keyInTransfer = NO_KEY;
byte partsToSend;
bool isEnding;

Value replica[2];
byte missingKeys;
byte draft[2];       /* the parts of the image that the replica builds aside */

/* The frame that the replica is processing. */
hidden mtype frameType;
hidden byte frameKey, argument1, argument2, argument3;

inline store(value, newVersion, firstPart, secondPart) {
  value.version = newVersion;
  value.part[0] = firstPart;
  value.part[1] = secondPart
}

inline erase(value) {
  store(value, ABSENT, 0, 0)
}

inline add(set, element) {
  set = set | SINGLETON(element)
}

inline remove(set, element) {
  set = set & ~SINGLETON(element)
}

/* ---- The start ---- */

inline chooseInitialValues(key) {
  if
  :: store(primary[key], key + 1, 1, 1)
  :: skip
  fi;
  if
  :: /* The copies are equal. The key may be compared all the same. */
    store(replica[key], primary[key].version, primary[key].part[0], primary[key].part[1]);
    if
    :: add(keysToCompare, key)
    :: skip
    fi
  :: /* The replica has missed a write. */
    add(keysToCompare, key)
  :: /* The replica has a write that was not adopted, with a higher version. It reports the keys of such entries. */
    store(replica[key], 90 + key, 7, 7);
#ifndef NO_OWN_SUFFIX
    add(keysToCompare, key)
#endif
  fi
}

/* ---- The primary's writes ---- */

#define HAS_ROOM (len(stream) < STREAM_FRAMES)
#define CAN_WRITE (HAS_ROOM && clock < FIRST_CLOCK + WRITES && !isEnding)

/* A part that changes during a transfer is sent again. */
inline updatePart(key, index) {
  clock++;
  stream ! UPDATE, key, primary[key].version, clock, index;
  primary[key].version = clock;
  primary[key].part[index]++;
#ifndef NO_DIRTY_PARTS
  partsToSend = partsToSend | (keyInTransfer == key -> SINGLETON(index) : 0)
#endif
}

/* A transfer starts again if the whole value is replaced. */
inline restartTransferOf(key) {
#ifdef KEEP_REPLACED
  skip
#else
  partsToSend = (keyInTransfer == key -> BOTH_PARTS : partsToSend)
#endif
}

inline replaceKey(key) {
  clock++;
  store(primary[key], clock, 0, 3);
  stream ! PUT, key, clock, 0, 3;
  restartTransferOf(key)
}

inline deleteKey(key) {
  clock++;
  erase(primary[key]);
  stream ! PUT, key, ABSENT, 0, 0;
  restartTransferOf(key)
}

inline renameOtherKeyTo(key) {
  clock++;
  stream ! TAKE, key, primary[OTHER(key)].version, clock, 0;
  store(primary[key], clock, primary[OTHER(key)].part[0], primary[OTHER(key)].part[1]);
  erase(primary[OTHER(key)]);
  restartTransferOf(0);
  restartTransferOf(1)
}

/* ---- The primary's side of the sync ---- */

inline sendName(key) {
  stream ! NAME, key, primary[key].version, 0, 0;
  remove(keysToCompare, key)
}

inline beginTransfer(key) {
  keyInTransfer = key;
  partsToSend = BOTH_PARTS
}

inline sendPart(key, index) {
  stream ! PART, key, index, primary[key].part[index], 0;
  remove(partsToSend, index)
}

inline completeTransfer() {
  stream ! IMAGE, keyInTransfer, primary[keyInTransfer].version, 0, 0;
  keyInTransfer = NO_KEY
}

inline sendEnd() {
  stream ! END, 0, 0, 0, 0;
  isEnding = true
}

/* ---- The replica ---- */

#define TARGET replica[frameKey]
#define SOURCE replica[OTHER(frameKey)]

inline dropAndReport() {
  erase(TARGET);
  add(missingKeys, frameKey)
}

/* An incremental effect applies only to exactly its base version. */
#ifdef NO_BASE_CHECK
#define HAS_BASE(baseVersion) true
#else
#define HAS_BASE(baseVersion) (TARGET.version == baseVersion)
#endif

inline receiveUpdate(baseVersion, newVersion, index) {
  if
  :: HAS_BASE(baseVersion) ->
    TARGET.version = newVersion;
    TARGET.part[index]++
  :: else ->
    dropAndReport()
  fi
}

inline receivePut(putVersion, putFirstPart, putSecondPart) {
  store(TARGET, putVersion, putFirstPart, putSecondPart);
  remove(missingKeys, frameKey)
}

/* If the source is wrong, the target is missing. Otherwise a rename could move an uncopied key behind the scan. */
inline receiveTake(sourceVersion, takenVersion) {
  if
  :: SOURCE.version == sourceVersion ->
    store(TARGET, takenVersion, SOURCE.part[0], SOURCE.part[1]);
    remove(missingKeys, frameKey)
  :: else ->
#ifndef SKIP_TAKE
    dropAndReport()
#endif
  fi;
  erase(SOURCE);
  remove(missingKeys, OTHER(frameKey))
}

/* Versions are compared for equality: the primary wins even with an older one. */
#ifdef NEWER_WINS
#define DIFFERS_FROM(primaryVersion) (TARGET.version < primaryVersion)
#else
#define DIFFERS_FROM(primaryVersion) (TARGET.version != primaryVersion)
#endif

inline receiveName(primaryVersion) {
  if
  :: DIFFERS_FROM(primaryVersion) ->
    dropAndReport()
  :: else
  fi
}

inline receiveImage(imageVersion) {
  store(TARGET, imageVersion, draft[0], draft[1]);
  draft[0] = 0;
  draft[1] = 0;
  remove(missingKeys, frameKey)
}

#define IS_EQUAL(key) \
  (replica[key].version == primary[key].version && \
   replica[key].part[0] == primary[key].part[0] && replica[key].part[1] == primary[key].part[1])

inline receiveEnd() {
  isEnding = false;
#ifdef REACH_END
  GOAL(!missingKeys && clock == FIRST_CLOCK + WRITES);
#endif
  /* I3 */
  assert(missingKeys || (IS_EQUAL(0) && IS_EQUAL(1)))
}

inline receiveFrame() {
  stream ? frameType, frameKey, argument1, argument2, argument3;
  printf("replica receives %e for key %d: %d %d %d\n", frameType, frameKey, argument1, argument2, argument3);
  if
  :: frameType == UPDATE -> receiveUpdate(argument1, argument2, argument3)
  :: frameType == PUT -> receivePut(argument1, argument2, argument3)
  :: frameType == TAKE -> receiveTake(argument1, argument2)
  :: frameType == NAME -> receiveName(argument1)
  :: frameType == PART -> draft[argument1] = argument2
  :: frameType == IMAGE -> receiveImage(argument1)
  :: frameType == END -> receiveEnd()
  fi
}

/* ---- The process ---- */

inline stepForPart(key, index) {
  if
  :: d_step { CAN_WRITE -> updatePart(key, index) }
  :: d_step { HAS_ROOM && keyInTransfer == key && HAS(partsToSend, index) -> sendPart(key, index) }
  fi
}

inline stepForKey(key) {
  if
  :: stepForPart(key, 0)
  :: stepForPart(key, 1)
  :: d_step { CAN_WRITE -> replaceKey(key) }
  :: d_step { CAN_WRITE && primary[key].version != ABSENT -> deleteKey(key) }
  :: d_step { CAN_WRITE && primary[OTHER(key)].version != ABSENT -> renameOtherKeyTo(key) }
  :: d_step { HAS_ROOM && HAS(keysToCompare, key) -> sendName(key) }
  :: d_step { !isEnding && keyInTransfer == NO_KEY && HAS(missingKeys, key) -> beginTransfer(key) }
  fi
}

init {
  atomic {
    chooseInitialValues(0);
    chooseInitialValues(1)
  };
  do
  :: stepForKey(0)
  :: stepForKey(1)
  :: d_step { HAS_ROOM && keyInTransfer != NO_KEY && !partsToSend -> completeTransfer() }
  :: d_step { HAS_ROOM && !keysToCompare && keyInTransfer == NO_KEY && !isEnding -> sendEnd() }
#ifdef REPLICA_EXPIRES
  /* Only the primary may expire a key. Here the replica does so by its own clock. */
  :: d_step { replica[0].version != ABSENT -> erase(replica[0]) }
#endif
  :: d_step { len(stream) > 0 -> receiveFrame() }
  od
}
