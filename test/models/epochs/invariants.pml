/*
 * The invariants that hold in every state. Those of a commit or an election are asserted in that step.
 */

#define FIRST REPLICA(node, slot)
#define SECOND REPLICA(other, slot)
#define SECOND_ACCEPTS_FIRST (SECOND.epoch == FIRST.epoch && SECOND.stamp <= FIRST.stamp)
#define IS_WHOLE_AT(n) REPLICA(n, slot).isWhole

inline checkAgreement() {
  for (other : 0 .. node - 1) {
    /* I5: epoch numbers never have to choose between two histories. */
    assert(EPOCH_NUMBER(FIRST) != EPOCH_NUMBER(SECOND) || FIRST.epoch == SECOND.epoch);
    if
    :: EXISTS(node, slot) && EXISTS(other, slot) && FIRST.epoch == SECOND.epoch ->
      /* I1: a shard has one primary per term, and one set of voters per stamp. */
      assert(!FIRST.isPrimary || !SECOND.isPrimary || FIRST.term != SECOND.term);
      assert(FIRST.stamp != SECOND.stamp || FIRST.voters == SECOND.voters)
    :: else
    fi
  }
}

/* I4: if the nodes in `node`'s epoch that know no newer configuration include a majority, it can elect a whole copy. */
inline checkElectable() {
  for (nodeSet : 1 .. ALL_NODES) {
    memberSet = 0;
    bestRank = 0;
    bestWholeRank = -1;
    for (other : 0 .. NODES - 1) {
      if
      :: HAS(nodeSet, other) && HAS(FIRST.voters, MEMBER(other)) && SECOND_ACCEPTS_FIRST ->
        memberSet = memberSet | SINGLETON(MEMBER(other));
        bestRank = MAX(bestRank, RANK(SECOND.position));
        bestWholeRank = (SECOND.isWhole -> MAX(bestWholeRank, RANK(SECOND.position)) : bestWholeRank)
      :: else
      fi
    };
    assert(bestWholeRank == bestRank || !IS_MAJORITY(memberSet, FIRST.voters))
  }
}

inline checkInvariants() {
  for (slot : LEFT .. RIGHT) {
    for (node : 0 .. NODES - 1) {
      checkAgreement();
      /* I3: a whole copy equals the result of its history. */
      assert(!FIRST.isWhole || ((data[node] ^ entry[FIRST.position].content) & WRITES_OF(FIRST, slot)) == 0);
      if
      :: EXISTS(node, slot) && !ON_ALL_NODES(IS_WHOLE_AT) ->
        checkElectable()
      :: else
      fi
    }
  };
  skip
}

/* I7, which only PROGRESS checks. */
#define SERVES(r) (r.commit != 0 && !SEAL(r) && IS_MAJORITY(RUNNING_MEMBERS, r.voters))
#define SERVES_LEFT(n) SERVES(TARGET(n))
#define SERVES_RIGHT(n) (SERVES(SOURCE(n)) || (SERVES(TARGET(n)) && !EXISTS(n, RIGHT)))
