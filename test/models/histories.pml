/*
 * Two histories of one slot, how a node tells them apart, and which of them goes on (src/raft/lineage.ts).
 *
 * The problem. A forced election trusts that the members that are gone have stopped. If the operator forgets nodes that
 * are only cut off, both sides go on, and each may split, merge, cancel and force again. Their epochs then grow
 * independently. When the sides meet, "the higher epoch wins" would silently discard the writes of one of them.
 *
 * The rules. With its descriptors, a node keeps a record of every forced election that they descend from: the new
 * shard's ID, its slots, its epoch and the winner's position. A node disputes an election that it has no record of, if
 * it has reached that epoch for one of those slots, or has a copy of the parent beyond that position. Two nodes
 * conflict if either disputes an election of the other, and then adopt nothing from each other. A node that disputes
 * is overruled: it stops, and keeps its data until the operator discards one of the histories. Without an operator,
 * the side that lacks the first of the elections that only one side has discards its own.
 *
 * An example. A forces epoch 2. B, which was forgotten, splits and merges, and so reaches epoch 3. B lacks A's record,
 * but is past epoch 2, so they conflict. Had B stayed in epoch 1, it would be merely behind, and adopt A's descriptor.
 *
 * What is modelled. Three nodes have descriptors for two slots, and exchange them at any time. Any node can force any
 * shard that it knows, without asking anyone. That covers all reasons for which a forced election can be wrong.
 *
 * What is abstracted. There are no voters, and a log is only a length. The model assumes what epochs.pml checks: that a
 * shard's log ends each epoch at most once, and that the new epoch has all its writes. It lets a `cancel` raise the
 * epoch, which the code does not; that only adds behaviours. Every election has forgotten somebody. The operator
 * discards one node's history at a time. Elections are ordered by their creation, where the code uses random IDs.
 *
 * Invariants.
 *   A node adopts only descendants of its descriptors, and ignores only their ancestors: I5 never depends on a choice
 *   between two histories.
 *   There is no false alarm: if two nodes conflict, some slot really has two histories.
 *   I9. No write is erased, except by a discard.
 *   Of two nodes that have met and conflict, at least one has stopped.
 *   Without an operator, exactly one of them discards its history.
 *
 * Bounds. EPOCHS epochs, at most 7, including the first. With WRITES=1, a node can write once in each epoch, and stops
 * and discards are modelled too. UNATTENDED=1 stands for `forget-after`.
 *
 * Mutants. Each is defined next to the rule that it removes, and cases.ts describes them: NO_RECORDS,
 * ONLY_NEWEST_RECORD, CONFLICT_PER_SLOT, ERASES_LATER_COPY, OVERRULED_KEEPS_SERVING and BOTH_SIDES_YIELD.
 */
#include "outcomes.pml"
#include "sets.pml"

/* ---- State ---- */

#ifndef WRITES
#define WRITES 0
#endif
#ifndef UNATTENDED
#define UNATTENDED 0
#endif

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
  byte winnerPosition;   /* in the parent, if a forced election opened it */
  byte awaitedEpoch;     /* if RIGHT is frozen in this epoch, the target's epoch plus 1 */
  byte ancestors[2]      /* a history variable: for each slot, the set of the epochs up to this one */
}

typedef Table {
  byte epochOf[2];
  byte position[2];      /* the length of its copy of each slot's log in that epoch */
  bool isOverruled;
  byte records           /* the set of the forced epochs that the node knows of */
}

Epoch epoch[EPOCHS];
byte epochCount = 1;
byte endedByLog[2];      /* for each slot's shard, the set of the epochs in which it has committed a last entry */
Table table[NODES];

/* Temporary values within one step. */
hidden int slot, record, newNumber, disputedSlots, forkedSlots, disputedByMe, disputedByPeer, firstDifference, mayDiscard;

#define me _pid
#define EPOCH_AT(n, s) table[n].epochOf[s]
#define NUMBER_AT(n, s) epoch[EPOCH_AT(n, s)].number
#define MY_EPOCH(s) epoch[EPOCH_AT(me, s)]
#define IS_SPLIT (!MY_EPOCH(LEFT).hasBothSlots)

/* ---- New epochs ---- */

#define HAS_ROOM (epochCount < EPOCHS && !table[me].isOverruled)
#define NEWEST_EPOCH epoch[epochCount - 1]

inline openEpoch(slots, isJoined) {
  newNumber = 0;
  for (slot : LEFT .. RIGHT) {
    if
    :: HAS(slots, slot) ->
      newNumber = MAX(newNumber, NUMBER_AT(me, slot) + 1);
      epoch[epochCount].ancestors[slot] = MY_EPOCH(slot).ancestors[slot] | SINGLETON(epochCount);
      EPOCH_AT(me, slot) = epochCount;
      table[me].position[slot] = 0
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
  epoch[epochCount].winnerPosition = table[me].position[(HAS(slots, LEFT) -> LEFT : RIGHT)];
  openEpoch(slots, slots == BOTH_SLOTS);
  NEWEST_EPOCH.forcedSlots = slots;
#ifdef ONLY_NEWEST_RECORD
  for (record : 0 .. EPOCHS - 1) {
    table[me].records = table[me].records & ~(IS_SUBSET(epoch[record].forcedSlots, slots) << record)
  };
#endif
  table[me].records = table[me].records | SINGLETON(epochCount - 1)
}

inline write(slots) {
  printf("n%d writes to slot set %d\n", me, slots);
  for (slot : LEFT .. RIGHT) {
    table[me].position[slot] = table[me].position[slot] + HAS(slots, slot)
  };
  skip
}

#define CAN_WRITE(s) (table[me].position[s] < WRITES && !table[me].isOverruled)

/* ---- Contact ---- */

#define LACKS_RECORD(n, holder) \
  (HAS(table[holder].records & ~table[n].records, record) && HAS(epoch[record].forcedSlots, slot))
#define IS_AHEAD_OF_WINNER(n) \
  (NUMBER_AT(n, slot) + 1 == epoch[record].number && table[n].position[slot] > epoch[record].winnerPosition)

#ifdef ERASES_LATER_COPY
#define HAS_LATER_COPY(n) false
#else
#define HAS_LATER_COPY(n) IS_AHEAD_OF_WINNER(n)
#endif

#ifdef NO_RECORDS
/* Without records, a node can notice only that two different descriptors have the same number. */
#define DISPUTES(holder, other) \
  (NUMBER_AT(holder, slot) == NUMBER_AT(other, slot) && EPOCH_AT(holder, slot) != EPOCH_AT(other, slot))
#else
#define DISPUTES(holder, other) \
  (LACKS_RECORD(other, holder) && (NUMBER_AT(other, slot) >= epoch[record].number || HAS_LATER_COPY(other)))
#endif

/* One disputed slot is enough to refuse all descriptors. */
#ifdef CONFLICT_PER_SLOT
#define REFUSES(slots) ((disputedSlots & (slots)) != 0)
#else
#define REFUSES(slots) (disputedSlots != 0)
#endif

#define DESCENDS_FROM(n, ancestor) HAS(epoch[EPOCH_AT(n, slot)].ancestors[slot], EPOCH_AT(ancestor, slot))

#ifdef OVERRULED_KEEPS_SERVING
#define STOPS(disputed) false
#else
#define STOPS(disputed) (disputed != 0)
#endif

/* `firstDifference` is the first election that only one of the two nodes has. */
#ifdef BOTH_SIDES_YIELD
#define YIELDS_TO(n, other) ((table[other].records & ~table[n].records) != 0)
#else
#define YIELDS_TO(n, other) ((table[other].records & firstDifference) != 0)
#endif

inline discardFor(peer) {
  printf("n%d discards its history for that of n%d\n", me, peer);
  for (slot : LEFT .. RIGHT) {
    EPOCH_AT(me, slot) = EPOCH_AT(peer, slot);
    table[me].position[slot] = 0
  };
  table[me].records = table[peer].records;
  table[me].isOverruled = false
}

inline resolveConflict(peer) {
  /* At least one side stops. */
  assert(STOPS(disputedByMe) || STOPS(disputedByPeer));
  table[me].isOverruled = table[me].isOverruled || STOPS(disputedByMe);
#ifdef REACH_BOTH_STOP
  GOAL(table[me].isOverruled && table[peer].isOverruled && disputedByMe != 0 && disputedByPeer != 0);
#endif
  firstDifference = table[me].records ^ table[peer].records;
  firstDifference = firstDifference & -firstDifference;
  /* Without an operator, exactly one side remains. */
  assert(!UNATTENDED || YIELDS_TO(me, peer) != YIELDS_TO(peer, me));
  if
  :: (UNATTENDED -> YIELDS_TO(me, peer) : mayDiscard) -> discardFor(peer)
  :: else
  fi
}

inline receiveDescriptors(peer, isDiscardOrdered) {
  mayDiscard = isDiscardOrdered;
  printf("n%d receives the epochs of n%d: e%d and e%d\n", me, peer, EPOCH_AT(peer, LEFT), EPOCH_AT(peer, RIGHT));
  disputedByMe = 0;
  disputedByPeer = 0;
  forkedSlots = 0;
  for (slot : LEFT .. RIGHT) {
    for (record : 0 .. EPOCHS - 1) {
      disputedByMe = disputedByMe | (DISPUTES(peer, me) << slot);
      disputedByPeer = disputedByPeer | (DISPUTES(me, peer) << slot);
      /* A write that the winner of a forced election lacked is a history of its own. */
      forkedSlots = forkedSlots | ((LACKS_RECORD(me, peer) && IS_AHEAD_OF_WINNER(me)) << slot);
      forkedSlots = forkedSlots | ((LACKS_RECORD(peer, me) && IS_AHEAD_OF_WINNER(peer)) << slot)
    };
    forkedSlots = forkedSlots | ((!DESCENDS_FROM(me, peer) && !DESCENDS_FROM(peer, me)) << slot)
  };
  disputedSlots = disputedByMe | disputedByPeer;
#ifdef REACH_CONFLICT
  GOAL(disputedSlots != 0 && NUMBER_AT(me, RIGHT) >= NUMBER_AT(peer, RIGHT) + 2);
#endif
#if !defined(ONLY_NEWEST_RECORD) && !defined(CONFLICT_PER_SLOT)
  /* No false alarm. These two mutants raise some, but must fail for the worse reason below. */
  assert(disputedSlots == 0 || forkedSlots != 0);
#endif

  for (slot : LEFT .. RIGHT) {
    if
    :: !REFUSES(SINGLETON(slot)) && !table[me].isOverruled ->
      /* I5 and I9: no choice between two histories. */
      assert(!HAS(forkedSlots, slot));
      table[me].position[slot] = (NUMBER_AT(peer, slot) > NUMBER_AT(me, slot) -> 0 : table[me].position[slot]);
      EPOCH_AT(me, slot) = (NUMBER_AT(peer, slot) > NUMBER_AT(me, slot) -> EPOCH_AT(peer, slot) : EPOCH_AT(me, slot))
    :: else
    fi
  };
  for (record : 0 .. EPOCHS - 1) {
    if
    :: HAS(table[peer].records, record) && !REFUSES(epoch[record].forcedSlots) && !table[me].isOverruled ->
      table[me].records = table[me].records | SINGLETON(record)
    :: else
    fi
  };
  if
  :: WRITES > 0 && disputedSlots != 0 -> resolveConflict(peer)
  :: else
  fi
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
  :: d_step { CAN_WRITE(LEFT) && !IS_SPLIT -> write(BOTH_SLOTS) }
  :: d_step { CAN_WRITE(LEFT) && IS_SPLIT -> write(SINGLETON(LEFT)) }
  :: d_step { CAN_WRITE(RIGHT) && IS_SPLIT -> write(SINGLETON(RIGHT)) }
  :: d_step { receiveDescriptors((me + 1) % NODES, false) }
  :: d_step { receiveDescriptors((me + 2) % NODES, false) }
  /* The operator discards this node's history, or the other. */
  :: d_step { WRITES > 0 && !UNATTENDED -> receiveDescriptors((me + 1) % NODES, true) }
  :: d_step { WRITES > 0 && !UNATTENDED -> receiveDescriptors((me + 2) % NODES, true) }
  :: d_step { table[me].isOverruled && !UNATTENDED -> table[me].isOverruled = false }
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
