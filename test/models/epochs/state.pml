/*
 * The parameters and variables of epochs.pml, and names for what can be derived from them.
 */

/* ---- Parameters ---- */

#ifdef START_MERGING
#define START_SPLIT 1
#endif
#ifndef START_SPLIT
#define START_SPLIT 0
#endif
#ifndef FIRST_VOTERS
#define FIRST_VOTERS 7
#endif
#ifndef SPLITS
#define SPLITS 0
#endif
#ifndef FREEZES
#define FREEZES 0
#endif
#ifndef WRITES
#define WRITES 0
#endif
#ifndef ELECTIONS
#define ELECTIONS 0
#endif
#ifndef CHANGES
#define CHANGES 0
#endif
#ifndef LEARNERS
#define LEARNERS 0
#endif
#ifndef OVERWRITES
#define OVERWRITES 0
#endif
#ifndef RESTARTS
#define RESTARTS 0
#endif
#ifndef RESTARTERS
#define RESTARTERS 7
#endif

/* ---- State ---- */

#define NODES 3
#define ALL_NODES 7
/* A fourth node holds the descriptors that the last process to die had sent, and that are still in flight. */
#define DEAD_PROCESS 3

/* Each slot's number is also that of the shard that has it after a split. Otherwise, LEFT has both slots. */
#define LEFT 0
#define RIGHT 1

/* The kinds of entries. FORCED stands for the result of a forced election. */
#define START 1
#define WRITE 2
#define SPLIT 3
#define FREEZE 4
#define MERGE 5
#define CANCEL 6
#define FORCED 7

/*
 * Entries never change, and a position is the number of its entry. 0 is the empty position. LEFT takes its numbers
 * from below and RIGHT from above, so that the order in which the two shards append does not multiply the states.
 */
#define ENTRIES_MAX 15

typedef Entry {
  unsigned kind : 3;
  unsigned term : 4;
  unsigned appendedIn : 4;  /* the epoch in which it was appended */
  unsigned lastSeal : 4;    /* the last split, freeze or merge in the log up to here, or 0 after a cancel */
  unsigned refersTo : 4;    /* a freeze's target epoch, a merge's freeze, or the winner of a forced election */
  unsigned targetTerm : 4;  /* for a freeze */

  /*
   * An epoch is represented by the split, merge or forced election that opens it, and a shard's ID is its epoch and its
   * side. The same entry serves as the base of the new log.
   */
  unsigned epochNumber : 4;
  unsigned hasBothSlots : 1;

  unsigned log : 16;        /* the set of the entries up to here */
  unsigned content : 16     /* the set of the writes that a whole copy at this position contains */
}

/* What one node knows and holds of one shard. */
typedef Replica {
  unsigned epoch : 4;       /* 0 after a restart, until the node receives descriptors */

  /* The configuration. */
  unsigned voters : 6;
  unsigned learners : 6;
  unsigned stamp : 7;       /* its term * 8 + its version */
  unsigned isCommitted : 1;
  unsigned committedTerm : 4;

  unsigned term : 4;
  unsigned position : 4;
  unsigned isWhole : 1;

  unsigned isPrimary : 1;
  unsigned isMergePending : 1;
  unsigned commit : 4;      /* 0 until the primary's `start` commits */
  unsigned acks : 6;        /* the members that have acknowledged the primary's last entry and voters */
  unsigned forcedVotes : 3; /* the nodes that have voted for this candidate in a forced election */
  unsigned listedAsGone : 3 /* the nodes that had restarted when this candidate stood */
}

Entry entry[ENTRIES_MAX + 1];
byte entryCount[2];
Replica replica[2 * (NODES + 1)];
int data[NODES];            /* the set of the writes in each node's store */
byte restarted;             /* a set of nodes */
byte knownRestarts[NODES];  /* for each node, the set of the nodes whose first member it treats as gone */
byte lastRestarted;         /* the node whose descriptors DEAD_PROCESS holds */

byte splitsLeft = SPLITS;
byte freezesLeft = FREEZES;
byte writesLeft = WRITES;
byte electionsLeft = ELECTIONS;
byte changesLeft = CHANGES;
byte learnersLeft = LEARNERS;
byte overwritesLeft = OVERWRITES;
byte restartsLeft = RESTARTS;

/* History variables, which no node can read. The exception is that a primary can learn that a seal is committed. */
int writesTo[2];
int committedWrites;
int committedInOwnTerm;
int committedSeals;
int endedFreezes;           /* those that a cancel or a forced election has ended */

/* The descriptors that a node is about to adopt, by slot. */
hidden Replica offered[2];

/* Temporary values within one step. */
hidden int node, other, slot, nodeSet, memberSet, newEntry, newTerm, seal, previous;
hidden int opener, slotWrites, surviving, bestRank, bestWholeRank;

/* ---- Definitions ---- */

/* Process 2n + s runs shard s on node n. */
#define me (_pid / 2)
#define side (_pid % 2)
#define NEXT_NODE ((me + 1) % NODES)
#define PREVIOUS_NODE ((me + 2) % NODES)

#define REPLICA(n, s) replica[2 * (n) + (s)]
#define AT(n) REPLICA(n, side)
#define MINE AT(me)
#define NEW_ENTRY entry[newEntry]

#define ON_ANY_NODE(CONDITION) (CONDITION(0) || CONDITION(1) || CONDITION(2))
#define ON_ALL_NODES(CONDITION) (CONDITION(0) && CONDITION(1) && CONDITION(2))

/* Node n is member n at first, and member NODES + n after its restart. */
#define MEMBER(n) ((n) + NODES * HAS(restarted, n))
#define MEMBERS_ON(nodes) (((nodes) & ~restarted) | (((nodes) & restarted) << NODES))
#define RUNNING_MEMBERS MEMBERS_ON(ALL_NODES)
#define NOT_KNOWN_AS_GONE (63 & ~knownRestarts[me])
#define IS_NAMED_BY(r, n) HAS(r.voters | r.learners, MEMBER(n))

#define EPOCH_NUMBER(r) entry[r.epoch].epochNumber
#define EXISTS(n, s) (REPLICA(n, s).epoch != 0 && (s == LEFT || !entry[REPLICA(n, s).epoch].hasBothSlots))
#define HAS_SLOT(r, s, someSlot) (s == someSlot || entry[r.epoch].hasBothSlots)
#define WRITES_OF(r, s) (entry[r.epoch].hasBothSlots -> writesTo[LEFT] | writesTo[RIGHT] : writesTo[s])
#define MY_WRITES WRITES_OF(MINE, side)
#define IN_MY_EPOCH(n) (AT(n).epoch == MINE.epoch)

/* Orders positions by term, and then by index: within a term, a longer log is a superset and so a larger number. */
#define RANK(p) (entry[p].term * 65536 + entry[p].log)
#define HOLDS(r, e) (r.isWhole && HAS(entry[r.position].log, e))

#ifdef FAULTS_IN_TARGET
#define MAY_DISTURB (side == LEFT && MINE.epoch == 1)
#else
#define MAY_DISTURB true
#endif

#define SOURCE(n) REPLICA(n, RIGHT)
#define TARGET(n) REPLICA(n, LEFT)
