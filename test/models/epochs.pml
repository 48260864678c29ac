/*
 * Split, merge and cancel, combined with changes of the voters, restarts and forced elections.
 *
 * The problem. A split, a merge and a forced election each replace shards by others. Every node learns of that at a
 * different time, and may miss several such steps. A merge also spans two logs, and a forced election can bypass
 * either. Yet a slot must never have two shards that can commit, or stay frozen for good.
 *
 * The rules are those of src/raft/resharding.ts, epochs.ts and election.ts.
 *   - Every epoch change retires shards and creates new ones, which have no primary at first. A node adopts all of a
 *     peer's newer descriptors in one step, and before any other message of that peer.
 *   - `split`, `freeze` and `merge` seal a log: the shard takes no write and keeps its configuration. A primary that
 *     knows a split or merge to be committed creates the new shards, unless most of its voters are gone.
 *   - A copy is whole in such a shard if the parent's was whole and held the seal. After a merge, this applies only to
 *     voters. Their source data is used even if it is being synced, because that sync changes no key.
 *   - One node leads source and target, which have the same voters. `freeze` names the target's term. The target keeps
 *     its voters, and appends `merge` only in that term, once every voter has the freeze. It gives up by stepping down.
 *   - The source appends `cancel` once the target is retired, or has committed a configuration in a later term.
 *   - A forced election needs every node's vote in the same shard. The new shard carries whole logs over, but not their
 *     seals. A node that has voted ignores the members that are gone, and their acknowledgements, in all shards.
 *   - A node drops its copy under a committed configuration that does not name it.
 *
 * An example. A and B vote in both shards, and A leads. Both have the freeze. The target appends `merge`, and B
 * acknowledges it and restarts, so both shards have lost their majority. A wins a forced election in the source, which
 * thaws it. If A now acted on the merge, two shards would have the slot. But the election has told every node that B is
 * gone, so the target can only be replaced by a forced election too, which voids the merge.
 *
 * What is modelled. Three nodes and two slots. Shard LEFT has both slots until a split, and is the target of every
 * merge. RIGHT is the source. The two elect and change their members independently. Descriptors travel apart from the
 * logs, between any two nodes. Forced votes are collected one by one. A node restarts at most once, empty.
 *
 * What is abstracted. An ordinary election is one step, and a member takes the primary's whole log in one step;
 * members.pml and rollback.pml have the steps between. A node learns that a member is gone as late as the rules allow,
 * but gone members have really stopped; histories.pml covers the rest. Any primary whose log has a committed seal may
 * learn of that commit. A value is the set of its writes, without versions. There is no wait for a second copy.
 *
 * Invariants.
 *   I1  A shard has one primary per term, and one set of voters per stamp.
 *   I2  The winner of an election has every committed write. A forced election may lose only writes that no whole copy
 *       holds, or that were committed in a later term than their own. A removed node drops only committed writes that
 *       a majority of the voters has had.
 *   I3  A whole copy equals the result of its history, across splits and merges.
 *   I4  Every running majority of the voters contains a whole copy that can be elected.
 *   I5  Only the newest shard of a slot commits new writes, a source never both resumes and merges, and no two running
 *       nodes know different epochs of a slot with the same number.
 *   I7  With PROGRESS: whenever the faults stop, the remaining steps cannot end with a slot that is not served.
 *
 * Bounds. All are 0 by default. Merges, cancels and the elections that a shard needs are not limited.
 *   SPLITS, FREEZES, WRITES, RESTARTS
 *   ELECTIONS                  needless elections, such as those that depose a working primary
 *   CHANGES, LEARNERS          changes of the voters, and of the learners
 *   OVERWRITES                 syncs that make a copy syncing
 *   FIRST_VOTERS, RESTARTERS   sets of nodes, as bit masks; by default, all three
 *
 * Options.
 *   START_SPLIT        There are two shards from the start.
 *   START_MERGING      Also, the source has a write and is frozen everywhere, and node 0 has appended `merge`.
 *   FAULTS_IN_TARGET   Needless elections and changes of the learners happen only in the first shard LEFT, and a node
 *                      restarts only while it has that shard.
 *   LATE_COMMITS       Anything can happen between a majority's acknowledgement, the commit and its effect.
 *   LATE_DESCRIPTORS   The descriptors of the last process to die can still arrive.
 *   PROGRESS           Checks I7, instead of the invariants of each state.
 *
 * Mutants. epochs/rules.pml defines nearly all of them, and cases.ts describes them.
 */
#include "outcomes.pml"
#include "sets.pml"

#include "epochs/state.pml"
#include "epochs/rules.pml"
#include "epochs/descriptors.pml"
#include "epochs/primary.pml"
#include "epochs/elections.pml"
#include "epochs/invariants.pml"

#define ME_AND(n) (SINGLETON(me) | SINGLETON(n))

inline stepWith(peer) {
  if
  :: d_step { CAN_LEARN_FROM(peer) -> learnDescriptors(peer) }
  :: d_step { CAN_REPLICATE_TO(peer) -> replicateTo(peer) }
  :: d_step { CAN_OVERWRITE(peer) -> overwrite(peer) }
  :: d_step { MINE.isPrimary && IN_MY_EPOCH(peer) && AT(peer).term > MINE.term -> observeTerm(MINE, AT(peer).term) }
  :: d_step { CAN_CHANGE(peer) -> changeVoter(peer) }
  :: d_step { CAN_CHANGE_LEARNER(peer) -> changeLearner(peer) }
  :: d_step { CAN_WIN_WITH(ME_AND(peer)) -> winElection(ME_AND(peer)) }
  :: d_step { IS_ASKED_BY(peer) -> answerForcedVote(peer) }
  fi
}

inline step() {
  if
  :: stepWith(NEXT_NODE)
  :: stepWith(PREVIOUS_NODE)
#ifdef LATE_DESCRIPTORS
  :: d_step { !HAS(knownRestarts[me], lastRestarted) && CAN_LEARN_FROM(DEAD_PROCESS) -> learnDescriptors(DEAD_PROCESS) }
#endif
#ifdef LATE_COMMITS
  :: d_step { CAN_COMMIT -> commitLog() }
#endif
  :: d_step { CAN_WRITE_TO(LEFT) -> writeTo(LEFT) }
  :: d_step { CAN_WRITE_TO(RIGHT) -> writeTo(RIGHT) }
  :: d_step { CAN_SPLIT -> appendSplit() }
  :: d_step { CAN_FREEZE -> appendFreeze() }
  :: d_step { CAN_MERGE -> appendMerge() }
  :: d_step { MINE.isMergePending -> giveUpMerge() }
  :: d_step { CAN_CANCEL -> appendCancel() }
  :: d_step { CAN_ACT_ON_SEAL -> actOnSeal() }
  :: d_step { CAN_DROP_COPY -> dropCopy() }
  :: d_step { CAN_WIN_WITH(SINGLETON(me)) -> winElection(SINGLETON(me)) }
  :: d_step { COUNT(MINE.voters) > 3 && CAN_WIN_WITH(ALL_NODES) -> winElection(ALL_NODES) }
  :: d_step { CAN_STAND_FORCED -> standForced() }
  :: d_step { MINE.forcedVotes == ALL_NODES -> winForced() }
  :: d_step { CAN_RESTART -> restart() }
  fi
}

active [2 * NODES] proctype shard() {
  do
#ifdef LATE_COMMITS
  :: step()
#else
  /* A primary commits as soon as it can, which saves most of the states. */
  :: atomic {
      step();
      if
      :: d_step { CAN_COMMIT -> commitLog() }
      :: else
      fi
    }
#endif
  od
}

/* Node 0 leads every shard in term 1, and all first voters hold the committed entry e1. */
inline bootstrap() {
  entryCount[LEFT] = 1;
  newEntry = 1;
  NEW_ENTRY.kind = (START_SPLIT -> SPLIT : START);
  NEW_ENTRY.term = 1;
  NEW_ENTRY.log = SINGLETON(1);
  NEW_ENTRY.epochNumber = 1;
  NEW_ENTRY.hasBothSlots = !START_SPLIT;
  for (slot : LEFT .. RIGHT) {
    for (node : 0 .. NODES - 1) {
      FIRST.epoch = 1;
      if
      :: EXISTS(node, slot) ->
        FIRST.voters = FIRST_VOTERS;
        FIRST.stamp = 8;
        FIRST.isCommitted = true;
        FIRST.committedTerm = 1;
        FIRST.term = 1;
        FIRST.isWhole = true;
        FIRST.position = HAS(FIRST_VOTERS, node);
        FIRST.isPrimary = node == 0;
        FIRST.commit = node == 0
      :: else
      fi
    }
  };
  skip
}

#define FIRST_WRITE 15
#define FIRST_FREEZE 14
#define FIRST_MERGE 2

inline addFirstEntry(number, newKind, predecessor) {
  entry[number].kind = newKind;
  entry[number].term = 1;
  entry[number].appendedIn = 1;
  entry[number].lastSeal = (newKind == WRITE -> 0 : number);
  entry[number].log = entry[predecessor].log | SINGLETON(number);
  entry[number].content = SINGLETON(FIRST_WRITE)
}

/* The source has committed a write, every voter has its freeze, and node 0 has just appended the merge. */
inline bootstrapMerge() {
  entryCount[LEFT] = 2;
  entryCount[RIGHT] = 2;
  addFirstEntry(FIRST_WRITE, WRITE, 1);
  writesTo[RIGHT] = SINGLETON(FIRST_WRITE);
  committedWrites = writesTo[RIGHT];
  committedInOwnTerm = writesTo[RIGHT];

  addFirstEntry(FIRST_FREEZE, FREEZE, FIRST_WRITE);
  entry[FIRST_FREEZE].refersTo = 1;
  entry[FIRST_FREEZE].targetTerm = 1;
  SOURCE(0).commit = FIRST_FREEZE;
  for (node : 0 .. NODES - 1) {
    if
    :: HAS(FIRST_VOTERS, node) ->
      SOURCE(node).position = FIRST_FREEZE;
      data[node] = writesTo[RIGHT]
    :: else
    fi
  };

  addFirstEntry(FIRST_MERGE, MERGE, 1);
  entry[FIRST_MERGE].refersTo = FIRST_FREEZE;
  entry[FIRST_MERGE].epochNumber = 2;
  entry[FIRST_MERGE].hasBothSlots = true;
  TARGET(0).position = FIRST_MERGE;
  TARGET(0).acks = SINGLETON(0)
}

#define BUDGET_LEFT \
  (splitsLeft + freezesLeft + writesLeft + electionsLeft + changesLeft + learnersLeft + overwritesLeft + restartsLeft)

inline stopFaults() {
  splitsLeft = 0;
  freezesLeft = 0;
  writesLeft = 0;
  electionsLeft = 0;
  changesLeft = 0;
  learnersLeft = 0;
  overwritesLeft = 0;
  restartsLeft = 0
}

init {
#ifdef START_MERGING
  d_step { bootstrap(); bootstrapMerge() };
#else
  d_step { bootstrap() };
#endif
  do
#ifdef PROGRESS
  :: d_step { BUDGET_LEFT > 0 -> stopFaults() }
  /* I7: when nothing is left to do, both slots are served. */
  :: timeout -> assert(ON_ANY_NODE(SERVES_LEFT) && ON_ANY_NODE(SERVES_RIGHT))
#else
  :: d_step { checkInvariants() }
#endif
  od
}
