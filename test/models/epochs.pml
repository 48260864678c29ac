/*
 * Split, merge and cancel, combined with changes of the voters, restarts and forced elections.
 *
 * The problem. A split, a merge and a forced election each replace shards by others. Every node learns of that at a
 * different time, and may miss several such steps. A merge also spans two logs, and a forced election can bypass
 * either. Yet a slot must never have two shards that can commit, or stay frozen for good.
 *
 * The rules.
 *   - `split`, `freeze`, `merge` and `cancel` are control entries. One is pending from its append until the shard's
 *     epoch ends, and means nothing afterwards. While one is pending, the primary neither appends another nor changes
 *     the voters. The only exception is the `cancel` that follows a source's `freeze`.
 *   - A committed `split`, `merge` or `cancel` ends the epoch, and so does a forced election.
 *   - `freeze` names the target's epoch, and the target may merge only in that epoch. It may instead cancel at any
 *     time. The source resumes, by a `cancel` of its own or by a forced election, only once that epoch has ended
 *     without the merge. So nobody has to remember a cancelled merge. TiKV does the same.
 *   - A member accepts a pending `merge` only if it holds the frozen source whole, and then does not overwrite that.
 *   - A node adopts all of a peer's newer descriptors in one step. Each names its base: the last split, merge or forced
 *     election. If the base has changed, a copy stays whole only if it held that entry, or voted in that election.
 *     Otherwise it is syncing, at position 0.
 *   - A forced election needs every node's vote in the same epoch. A node that has voted no longer listens to members
 *     that are gone.
 *
 * An example. A and B vote in both shards, and A leads. The source commits `freeze`. The target appends `merge`, and B
 * acknowledges it and restarts, so both shards have lost their majority. If A now forced an election in the source, the
 * source would thaw, and A could still commit the `merge` with B's acknowledgement: two shards would have the slot.
 * So A waits for the target. Either that commits the merge, and the source is gone, or a forced election ends its
 * epoch, which voids the merge and lets the source go on.
 *
 * What is modelled. Three nodes and two slots. Shard LEFT is the parent of every split and the target of every merge,
 * and RIGHT is the child and the source. The two elect and change their voters independently. Descriptors travel apart
 * from the logs, between any two nodes. Forced votes are collected one by one. A node restarts at most once, empty.
 *
 * What is abstracted. An ordinary election is one step, and a member takes the primary's whole log in one step;
 * members.pml, rollback.pml and split.pml have the steps between. Learners get no data before they vote. Every node
 * knows at once who is gone, and gone members have really stopped; histories.pml covers the rest. A value is the set of
 * its writes, without versions.
 *
 * Invariants.
 *   I1  A shard has one primary per term, and one set of voters per stamp.
 *   I2  The winner of an election has every committed write. A forced election may lose only writes that no whole copy
 *       holds, or that were committed in a later term than their own.
 *   I3  A whole copy equals the result of its history, across splits and merges.
 *   I4  Every running majority of the voters contains a whole copy that can be elected.
 *   I5  Only the newest shard of a slot commits new writes, and no two running nodes know different epochs of a slot
 *       with the same number.
 *   I7  With PROGRESS: whenever the faults stop, the remaining steps cannot end with a slot that is not served.
 *
 * Bounds. All are 0 by default. Merges, cancels and the elections that a shard needs are not limited.
 *   SPLITS, FREEZES, WRITES, RESTARTS
 *   ELECTIONS                  needless elections, such as those that depose a working primary
 *   CHANGES                    changes of the voters
 *   OVERWRITES                 syncs that make a copy syncing
 *   FIRST_VOTERS, RESTARTERS   sets of nodes, as bit masks; by default, all three
 *
 * Options.
 *   START_SPLIT        There are two shards from the start.
 *   LATE_COMMITS       Anything can happen between a majority's acknowledgement and the commit.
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
  :: d_step { CAN_WIN_WITH(ME_AND(peer)) -> winElection(ME_AND(peer)) }
  :: d_step { IS_ASKED_BY(peer) -> answerForcedVote(peer) }
  fi
}

inline step() {
  if
  :: stepWith(NEXT_NODE)
  :: stepWith(PREVIOUS_NODE)
#ifdef LATE_DESCRIPTORS
  :: d_step { HEARS_DEAD_PROCESS && CAN_LEARN_FROM(DEAD_PROCESS) -> learnDescriptors(DEAD_PROCESS) }
#endif
#ifdef LATE_COMMITS
  :: d_step { CAN_COMMIT -> commitLog() }
#endif
  :: d_step { CAN_WRITE_TO(LEFT) -> writeTo(LEFT) }
  :: d_step { CAN_WRITE_TO(RIGHT) -> writeTo(RIGHT) }
  :: d_step { splitsLeft > 0 && MAY_APPEND_CONTROL && entry[MINE.epoch].hasBothSlots -> appendSplit() }
  :: d_step { freezesLeft > 0 && side == RIGHT && MAY_APPEND_CONTROL -> appendFreeze() }
  :: d_step { CAN_MERGE -> appendMerge() }
  :: d_step { CAN_CANCEL_AS_TARGET || CAN_CANCEL_AS_SOURCE -> appendCancel() }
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
  NEW_ENTRY.shardId = 1;
  NEW_ENTRY.base = 1;
  NEW_ENTRY.hasBothSlots = !START_SPLIT;
  for (slot : LEFT .. RIGHT) {
    for (node : 0 .. NODES - 1) {
      FIRST.epoch = 1;
      if
      :: EXISTS(node, slot) ->
        FIRST.voters = FIRST_VOTERS;
        FIRST.stamp = 8;
        FIRST.term = 1;
        FIRST.isWhole = HAS(FIRST_VOTERS, node);
        FIRST.position = HAS(FIRST_VOTERS, node);
        FIRST.isPrimary = node == 0;
        FIRST.metBarrier = node == 0;
        FIRST.commit = node == 0
      :: else
      fi
    }
  };
  skip
}

#define BUDGET_LEFT \
  (splitsLeft + freezesLeft + writesLeft + electionsLeft + changesLeft + overwritesLeft + restartsLeft)

inline stopFaults() {
  splitsLeft = 0;
  freezesLeft = 0;
  writesLeft = 0;
  electionsLeft = 0;
  changesLeft = 0;
  overwritesLeft = 0;
  restartsLeft = 0
}

init {
  d_step { bootstrap() };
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
