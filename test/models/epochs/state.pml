/*
 * The parameters and variables of epochs.pml, and names for what can be derived from them.
 */

/* ---- Parameters ---- */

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

/* The kinds of entries. FORCED is the `start` of a forced election. */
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
  unsigned lastControl : 4; /* the last split, freeze, merge or cancel in the log up to here */
  unsigned refersTo : 4;    /* for a freeze, the target's epoch; for a merge, the freeze */

  /* An epoch is represented by the entry that opens it. These fields are the fixed part of its descriptors. */
  unsigned epochNumber : 4;
  unsigned shardId : 4;
  unsigned base : 4;        /* the last split, merge or forced election */
  unsigned hasBothSlots : 1;

  unsigned log : 16;        /* the set of the entries up to here */
  unsigned content : 16     /* the set of the writes that a whole copy at this position contains */
}

/* What one node knows and holds of one shard. */
typedef Replica {
  unsigned epoch : 4;       /* 0 after a restart, until the node receives descriptors */
  unsigned voters : 6;
  unsigned stamp : 7;       /* the configuration's term * 8 + its version */
  unsigned term : 4;
  unsigned position : 4;
  unsigned isWhole : 1;

  unsigned isPrimary : 1;
  unsigned metBarrier : 1;  /* a majority has had the configuration, and all entries from before it */
  unsigned commit : 4;      /* 0 until the primary's `start` commits */
  unsigned acks : 6;        /* the members that have acknowledged the primary's last entry and configuration */
  unsigned forcedVotes : 3; /* the nodes that have voted for this candidate in a forced election */
  unsigned polledAfterLastRestart : 1
}

Entry entry[ENTRIES_MAX + 1];
byte entryCount[2];
Replica replica[2 * (NODES + 1)];
int data[NODES];            /* the set of the writes in each node's store */
byte restarted;             /* a set of nodes */
byte refusesDeadProcess;    /* a set of nodes */

byte splitsLeft = SPLITS;
byte freezesLeft = FREEZES;
byte writesLeft = WRITES;
byte electionsLeft = ELECTIONS;
byte changesLeft = CHANGES;
byte overwritesLeft = OVERWRITES;
byte restartsLeft = RESTARTS;

/* History variables, which no node can read. The exception is that a node can learn that a freeze is committed. */
int writesTo[2];
int committedWrites;
int committedInOwnTerm;
int committedFreezes;

/* The descriptors that a node is about to adopt, by slot. */
hidden byte offeredEpoch[2];
hidden byte offeredVoters[2];
hidden byte offeredStamp[2];

/* Temporary values within one step. */
hidden int node, other, slot, nodeSet, memberSet, newEntry, newTerm, control, previous;
hidden int opener, newBase, isSameShard, surviving, bestRank, bestWholeRank;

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

#define EPOCH_NUMBER(r) entry[r.epoch].epochNumber
#define SHARD_ID(e, s) (s == RIGHT && entry[e].kind == SPLIT -> e : entry[e].shardId)
#define EXISTS(n, s) (REPLICA(n, s).epoch != 0 && (s == LEFT || !entry[REPLICA(n, s).epoch].hasBothSlots))
#define HAS_SLOT(r, s, someSlot) (s == someSlot || entry[r.epoch].hasBothSlots)
#define WRITES_OF(r, s) (entry[r.epoch].hasBothSlots -> writesTo[LEFT] | writesTo[RIGHT] : writesTo[s])
#define MY_WRITES WRITES_OF(MINE, side)
#define IN_MY_EPOCH(n) (AT(n).epoch == MINE.epoch)

/* Orders positions by term, and then by index: within a term, a longer log is a superset and so a larger number. */
#define RANK(p) (entry[p].term * 65536 + entry[p].log)
#define HOLDS(r, e) (r.isWhole && HAS(entry[r.position].log, e))

/* A control entry is pending until the epoch in which it was appended ends. From then on, it means nothing. */
#define LAST_CONTROL(r) entry[r.position].lastControl
#define PENDING(r) (r.isWhole && entry[LAST_CONTROL(r)].appendedIn == r.epoch -> LAST_CONTROL(r) : 0)
#define PENDING_KIND(r) entry[PENDING(r)].kind

#define SOURCE(n) REPLICA(n, RIGHT)
#define TARGET(n) REPLICA(n, LEFT)
#define IS_FROZEN(n) (PENDING_KIND(SOURCE(n)) == FREEZE)
#define AWAITED_EPOCH(n) entry[PENDING(SOURCE(n))].refersTo
#define AWAITED_EPOCH_HAS_ENDED(n) (EPOCH_NUMBER(TARGET(n)) > entry[AWAITED_EPOCH(n)].epochNumber)
