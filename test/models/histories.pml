/*
 * Two histories of one slot, and how a node tells them apart.
 *
 * NOT IMPLEMENTED YET. src/replication/raft/ keeps no such records. The model also lets a `cancel` raise the epoch, which the code
 * does not; that only adds behaviours.
 *
 * The problem. A forced election trusts that the members that are gone have stopped. If the operator forgets nodes that
 * are only cut off, both sides go on, and each may split, merge, cancel and force again. Their epochs then grow
 * independently. When the sides meet, "the higher epoch wins" would silently discard the writes of one of them.
 *
 * The rule. With its descriptors, a node keeps a record of every forced election that they descend from: the new
 * shard's ID, its slots and its epoch. Two nodes conflict if one has a record that the other lacks, although the other
 * has reached that epoch for one of those slots. A node adopts nothing from a node with which it conflicts.
 *
 * An example. A forces epoch 2. B, which was forgotten, splits and merges, and so reaches epoch 3. B lacks A's record,
 * but is past epoch 2, so they conflict. Had B stayed in epoch 1, it would be merely behind, and adopt A's descriptor.
 *
 * What is modelled. Three nodes have descriptors for two slots, and exchange them at any time. Any node can force any
 * shard that it knows, without asking anyone. That covers all reasons for which a forced election can be wrong.
 *
 * What is abstracted. There are no logs, voters or data. The model assumes what epochs.pml checks: that a shard's log
 * ends each epoch at most once. It says nothing about which side stops serving, or about the writes that a node that
 * is merely behind has accepted in the old epoch.
 *
 * Invariants.
 *   A node adopts only descendants of its descriptors, and ignores only their ancestors: I5 never depends on a choice
 *   between two histories.
 *   There is no false alarm: if two nodes conflict, some slot really has two histories.
 *
 * Bounds. EPOCHS epochs, at most 7, including the first.
 *
 * Mutants. Each is defined next to the rule that it removes, and cases.ts describes them: NO_RECORDS,
 * ONLY_NEWEST_RECORD and CONFLICT_PER_SLOT.
 */
#include "outcomes.pml"
#include "sets.pml"

/* ---- State ---- */

#define NODES 3

/* As in epochs.pml, LEFT is the parent of a split and the target of a merge. */
#define LEFT 0
#define RIGHT 1
#define BOTH_SLOTS 3

/* Epochs are identified by the order of their creation. Nodes compare only their numbers. */
typedef Epoch {
  byte number;
  bool hasBothSlots;
  byte forcedSlots;      /* the slots of the forced election that opened it, if any */
  byte awaitedEpoch;     /* if RIGHT is frozen in this epoch, the target's epoch plus 1 */
  byte ancestors[2]      /* a history variable: for each slot, the set of the epochs up to this one */
}

typedef Table {
  byte epochOf[2];
  byte records           /* the set of the forced epochs that the node knows of */
}

Epoch epoch[EPOCHS];
byte epochCount = 1;
byte endedByLog[2];      /* for each slot's shard, the set of the epochs in which it has committed a last entry */
Table table[NODES];

/* Temporary values within one step. */
hidden int slot, record, newNumber, disputedSlots, forkedSlots;

#define me _pid
#define EPOCH_AT(n, s) table[n].epochOf[s]
#define NUMBER_AT(n, s) epoch[EPOCH_AT(n, s)].number
#define MY_EPOCH(s) epoch[EPOCH_AT(me, s)]
#define IS_SPLIT (!MY_EPOCH(LEFT).hasBothSlots)

/* ---- New epochs ---- */

#define HAS_ROOM (epochCount < EPOCHS)
#define NEWEST_EPOCH epoch[epochCount - 1]

inline openEpoch(slots, isJoined) {
  newNumber = 0;
  for (slot : LEFT .. RIGHT) {
    if
    :: HAS(slots, slot) ->
      newNumber = MAX(newNumber, NUMBER_AT(me, slot) + 1);
      epoch[epochCount].ancestors[slot] = MY_EPOCH(slot).ancestors[slot] | SINGLETON(epochCount);
      EPOCH_AT(me, slot) = epochCount
    :: else
    fi
  };
  epochCount++;
  NEWEST_EPOCH.number = newNumber;
  NEWEST_EPOCH.hasBothSlots = isJoined;
  printf("n%d opens epoch e%d with number %d for slot set %d\n", me, epochCount - 1, newNumber, slots)
}

#define CAN_END_EPOCH(s) (HAS_ROOM && !HAS(endedByLog[s], EPOCH_AT(me, s)))

inline commitLastEntry(s, slots, isJoined) {
  endedByLog[s] = endedByLog[s] | SINGLETON(EPOCH_AT(me, s));
  openEpoch(slots, isJoined)
}

#define AWAITED_EPOCH (MY_EPOCH(RIGHT).awaitedEpoch - 1)
#define IS_FROZEN (MY_EPOCH(RIGHT).awaitedEpoch != 0)
#define CAN_MERGE (CAN_END_EPOCH(LEFT) && IS_FROZEN && AWAITED_EPOCH == EPOCH_AT(me, LEFT))
#define CAN_RESUME (CAN_END_EPOCH(RIGHT) && IS_FROZEN && NUMBER_AT(me, LEFT) > epoch[AWAITED_EPOCH].number)

/* A record is kept even after a later forced election of the same slots. */
inline force(slots) {
  printf("n%d forces an election\n", me);
  openEpoch(slots, slots == BOTH_SLOTS);
  NEWEST_EPOCH.forcedSlots = slots;
#ifdef ONLY_NEWEST_RECORD
  for (record : 0 .. EPOCHS - 1) {
    table[me].records = table[me].records & ~(IS_SUBSET(epoch[record].forcedSlots, slots) << record)
  };
#endif
  table[me].records = table[me].records | SINGLETON(epochCount - 1)
}

/* ---- Contact ---- */

#ifdef NO_RECORDS
/* Without records, a node can notice only that two different descriptors have the same number. */
#define DISPUTES(holder, other) \
  (NUMBER_AT(holder, slot) == NUMBER_AT(other, slot) && EPOCH_AT(holder, slot) != EPOCH_AT(other, slot))
#else
#define DISPUTES(holder, other) \
  (HAS(table[holder].records & ~table[other].records, record) && HAS(epoch[record].forcedSlots, slot) && \
   NUMBER_AT(other, slot) >= epoch[record].number)
#endif

/* One disputed slot is enough to refuse all descriptors. */
#ifdef CONFLICT_PER_SLOT
#define REFUSES(slots) ((disputedSlots & (slots)) != 0)
#else
#define REFUSES(slots) (disputedSlots != 0)
#endif

#define DESCENDS_FROM(n, ancestor) HAS(epoch[EPOCH_AT(n, slot)].ancestors[slot], EPOCH_AT(ancestor, slot))

inline receiveDescriptors(peer) {
  printf("n%d receives the epochs of n%d: e%d and e%d\n", me, peer, EPOCH_AT(peer, LEFT), EPOCH_AT(peer, RIGHT));
  disputedSlots = 0;
  forkedSlots = 0;
  for (slot : LEFT .. RIGHT) {
    for (record : 0 .. EPOCHS - 1) {
      disputedSlots = disputedSlots | ((DISPUTES(me, peer) || DISPUTES(peer, me)) << slot)
    };
    forkedSlots = forkedSlots | ((!DESCENDS_FROM(me, peer) && !DESCENDS_FROM(peer, me)) << slot)
  };
#ifdef REACH_CONFLICT
  GOAL(disputedSlots != 0 && NUMBER_AT(me, RIGHT) >= NUMBER_AT(peer, RIGHT) + 2);
#endif
#if !defined(ONLY_NEWEST_RECORD) && !defined(CONFLICT_PER_SLOT)
  /* No false alarm. These two mutants raise some, but must fail for the worse reason below. */
  assert(disputedSlots == 0 || forkedSlots != 0);
#endif

  for (slot : LEFT .. RIGHT) {
    if
    :: !REFUSES(SINGLETON(slot)) ->
      /* No choice between two histories. */
      assert(!HAS(forkedSlots, slot));
      EPOCH_AT(me, slot) = (NUMBER_AT(peer, slot) > NUMBER_AT(me, slot) -> EPOCH_AT(peer, slot) : EPOCH_AT(me, slot))
    :: else
    fi
  };
  for (record : 0 .. EPOCHS - 1) {
    if
    :: HAS(table[peer].records, record) && !REFUSES(epoch[record].forcedSlots) ->
      table[me].records = table[me].records | SINGLETON(record)
    :: else
    fi
  };
  skip
}

/* ---- Processes ---- */

#define HAS_STARTED (epoch[0].number != 0)

active [NODES] proctype dataNode() {
  HAS_STARTED;
  do
  /* Split, freeze and merge. */
  :: d_step { CAN_END_EPOCH(LEFT) && !IS_SPLIT -> commitLastEntry(LEFT, BOTH_SLOTS, false) }
  :: d_step { HAS_ROOM && IS_SPLIT && !IS_FROZEN -> MY_EPOCH(RIGHT).awaitedEpoch = EPOCH_AT(me, LEFT) + 1 }
  :: d_step { CAN_MERGE -> commitLastEntry(LEFT, BOTH_SLOTS, true) }
  /* Cancel, in the target and then in the source. */
  :: d_step { CAN_END_EPOCH(LEFT) && IS_SPLIT -> commitLastEntry(LEFT, SINGLETON(LEFT), false) }
  :: d_step { CAN_RESUME -> commitLastEntry(RIGHT, SINGLETON(RIGHT), false) }
  :: d_step { HAS_ROOM && !IS_SPLIT -> force(BOTH_SLOTS) }
  :: d_step { HAS_ROOM && IS_SPLIT -> force(SINGLETON(LEFT)) }
  :: d_step { HAS_ROOM && IS_SPLIT -> force(SINGLETON(RIGHT)) }
  :: d_step { receiveDescriptors((me + 1) % NODES) }
  :: d_step { receiveDescriptors((me + 2) % NODES) }
  od
}

/* All nodes start in epoch 0, in which one shard has both slots. */
init {
  d_step {
    epoch[0].number = 1;
    epoch[0].hasBothSlots = true;
    epoch[0].ancestors[LEFT] = SINGLETON(0);
    epoch[0].ancestors[RIGHT] = SINGLETON(0)
  }
}
