/*
 * Every configuration of the models that the tests check, with its expected outcome. The header of each model explains
 * its parameters.
 *
 * A mutant removes one rule, and must break an invariant: that shows both that the rule is needed and that the model
 * can notice its absence. A REACH_ case shows that the bounds leave room for a scenario that the model is meant to cover.
 */

interface Configuration {
  /** The model's path below test/models, without the extension. */
  readonly model: string
  /** Preprocessor definitions, each NAME or NAME=VALUE, separated by spaces. */
  readonly parameters: string
}

export type Case = Configuration &
  (
    | { readonly expected: 'holds' }
    | { readonly expected: 'fails'; readonly variant: string; readonly rule: string }
    | { readonly expected: 'reached'; readonly variant: string; readonly goal: string }
  )

export function holds(model: string, parameters: string): Case {
  return { model, parameters, expected: 'holds' }
}

export function mutant(model: string, parameters: string, variant: string, rule: string): Case {
  return { model, parameters, expected: 'fails', variant, rule }
}

export function reaches(model: string, parameters: string, variant: string, goal: string): Case {
  return { model, parameters, expected: 'reached', variant, goal }
}

export function definitionsOf(modelCase: Case): string[] {
  const parameters = modelCase.parameters.split(' ')
  return modelCase.expected === 'holds' ? parameters : [...parameters, modelCase.variant]
}

/** Each key has a test file of that name, which is one job of the test runner. Keep a job below 90 s of CPU time. */
export const CASES = {
  copy: [
    holds('copy', 'WRITES=4 STREAM_FRAMES=2'),
    mutant(
      'copy',
      'WRITES=3 STREAM_FRAMES=2',
      'NO_BASE_CHECK',
      'an incremental effect applies only to exactly its base version',
    ),
    mutant(
      'copy',
      'WRITES=3 STREAM_FRAMES=2',
      'SKIP_TAKE',
      'the target of a rename with a wrong source is reported as missing',
    ),
    mutant(
      'copy',
      'WRITES=3 STREAM_FRAMES=2',
      'NEWER_WINS',
      'the primary wins a comparison even with an older version',
    ),
    mutant(
      'copy',
      'WRITES=3 STREAM_FRAMES=2',
      'NO_OWN_SUFFIX',
      'a member that diverged reports the keys of its own entries',
    ),
    mutant(
      'copy',
      'WRITES=3 STREAM_FRAMES=2',
      'NO_DIRTY_PARTS',
      'a part that changes during a transfer is sent again (deferred)',
    ),
    mutant(
      'copy',
      'WRITES=3 STREAM_FRAMES=2',
      'KEEP_REPLACED',
      'a transfer starts again if its value is replaced (deferred)',
    ),
    mutant('copy', 'WRITES=3 STREAM_FRAMES=2', 'REPLICA_EXPIRES', 'only the primary expires keys'),
    reaches('copy', 'WRITES=3 STREAM_FRAMES=2', 'REACH_END', 'a sync ends after all writes'),
  ],
  rollback: [
    holds('rollback', 'NODES=3 TERMS=4 ENTRIES=4'),
    holds('rollback', 'NODES=5 TERMS=2 ENTRIES=2'),
    holds('rollback', 'NODES=3 TERMS=4 ENTRIES=4 SETTLE'),
    holds('rollback', 'NODES=3 TERMS=3 ENTRIES=4 SETTLE DAMAGE'),
    mutant(
      'rollback',
      'NODES=3 TERMS=3 ENTRIES=3 DAMAGE',
      'DAMAGE_DROPS_LOG',
      'a damaged copy votes with its position',
    ),
    mutant(
      'rollback',
      'NODES=3 TERMS=3 ENTRIES=3',
      'NO_GATE',
      'a copy is overwritten only below a commit position',
    ),
    mutant(
      'rollback',
      'NODES=3 TERMS=3 ENTRIES=4',
      'GATE_BY_INDEX',
      'the gate compares with a commit position, and not with the length of a log',
    ),
    mutant('rollback', 'NODES=3 TERMS=3 ENTRIES=3', 'WITNESS', 'a syncing member acknowledges no entry'),
    mutant('rollback', 'NODES=3 TERMS=3 ENTRIES=3', 'SYNC_OUTLIVES_TERM', 'a new term cancels a sync'),
    mutant(
      'rollback',
      'NODES=3 TERMS=3 ENTRIES=3',
      'END_BEHIND',
      "a sync does not end below the member's old position",
    ),
    mutant(
      'rollback',
      'NODES=3 TERMS=3 ENTRIES=3',
      'COMMIT_OLD_TERM',
      'acknowledgements commit only an entry of the current term',
    ),
    mutant(
      'rollback',
      'NODES=3 TERMS=3 ENTRIES=3 SETTLE',
      'SETTLE_BEFORE_START',
      'a deposed primary refuses a write only after the new start has committed',
    ),
  ],
  members: [
    holds('members', 'NODES=3 FIRST_VOTERS=7 RESTARTS=2 CHANGES=1 TERMS=3 ENTRIES=3'),
    holds('members', 'NODES=3 FIRST_VOTERS=3 RESTARTS=1 CHANGES=2 TERMS=2 ENTRIES=3'),
    holds('members', 'NODES=3 FIRST_VOTERS=7 RESTARTS=3 CHANGES=1 TERMS=2 ENTRIES=3 DISK'),
    holds(
      'members',
      'NODES=5 FIRST_VOTERS=31 RESTARTS=1 CHANGES=0 TERMS=2 ENTRIES=2 CANDIDATES=6 RESTARTERS=8',
    ),
    holds('members', 'NODES=3 FIRST_VOTERS=7 RESTARTS=2 CHANGES=2 TERMS=3 ENTRIES=3 CANDIDATES=3'),
    holds('members', 'NODES=3 FIRST_VOTERS=7 RESTARTS=0 CHANGES=2 TERMS=3 ENTRIES=3 LATCH'),
    mutant(
      'members',
      'NODES=3 FIRST_VOTERS=7 RESTARTS=1 CHANGES=0 TERMS=2 ENTRIES=3',
      'SAME_MEMBER',
      'a restart that may have lost state makes a new member',
    ),
    mutant(
      'members',
      'NODES=3 FIRST_VOTERS=1 RESTARTS=0 CHANGES=2 TERMS=2 ENTRIES=3',
      'NO_BARRIER',
      "a majority has the primary's entries before the next change of voters",
    ),
    mutant(
      'members',
      'NODES=4 FIRST_VOTERS=7 RESTARTS=0 CHANGES=2 TERMS=2 ENTRIES=3',
      'BARRIER_KNOWN_COMMITS',
      'the barrier also covers entries that are not known to be committed',
    ),
    mutant(
      'members',
      'NODES=3 FIRST_VOTERS=7 RESTARTS=2 CHANGES=0 TERMS=3 ENTRIES=3',
      'FORCE_KEEPS_SIZE',
      'the winner of a forced election becomes the only voter',
    ),
    mutant(
      'members',
      'NODES=3 FIRST_VOTERS=7 RESTARTS=2 CHANGES=2 TERMS=2 ENTRIES=3',
      'FORCE_ANY_PROCESS',
      'only the processes that answered the pre-vote cast forced votes',
    ),
    mutant(
      'members',
      'NODES=3 FIRST_VOTERS=7 RESTARTS=2 CHANGES=0 TERMS=2 ENTRIES=3',
      'FORCE_BY_MAJORITY',
      'a forced election needs every vote, and not only a majority',
    ),
    mutant(
      'members',
      'NODES=3 FIRST_VOTERS=3 RESTARTS=1 CHANGES=2 TERMS=2 ENTRIES=3',
      'FORCE_ASKS_VOTERS_ONLY',
      'a forced election also asks the nodes that are not voters',
    ),
    reaches(
      'members',
      'NODES=3 FIRST_VOTERS=7 RESTARTS=2 CHANGES=0 TERMS=2 ENTRIES=3',
      'REACH_FORCE',
      'a forced election is won',
    ),
  ],
  'members-sync': [
    holds('members', 'NODES=3 FIRST_VOTERS=7 RESTARTS=2 CHANGES=2 TERMS=2 ENTRIES=3 SYNC'),
    holds('members', 'NODES=4 FIRST_VOTERS=7 RESTARTS=0 CHANGES=2 TERMS=2 ENTRIES=3 SYNC'),
    holds('members', 'NODES=3 FIRST_VOTERS=1 RESTARTS=1 CHANGES=3 TERMS=2 ENTRIES=3 SYNC'),
    holds('members', 'NODES=3 FIRST_VOTERS=3 RESTARTS=1 CHANGES=2 TERMS=2 ENTRIES=3 SYNC LATCH'),
    holds('members', 'NODES=3 FIRST_VOTERS=7 RESTARTS=2 CHANGES=2 TERMS=2 ENTRIES=3 SYNC LATCH'),
    holds('members', 'NODES=4 FIRST_VOTERS=7 RESTARTS=0 CHANGES=2 TERMS=2 ENTRIES=3 SYNC LATCH'),
  ],
  'members-joint': [
    holds('members', 'NODES=4 FIRST_VOTERS=7 RESTARTS=0 CHANGES=2 TERMS=2 ENTRIES=3 JOINT SYNC LATCH'),
    holds('members', 'NODES=4 FIRST_VOTERS=7 RESTARTS=0 CHANGES=2 TERMS=3 ENTRIES=3 JOINT CANDIDATES=12'),
    holds('members', 'NODES=4 FIRST_VOTERS=7 RESTARTS=2 CHANGES=2 TERMS=2 ENTRIES=2 JOINT RESTARTERS=10'),
    mutant(
      'members',
      'NODES=4 FIRST_VOTERS=7 RESTARTS=0 CHANGES=2 TERMS=2 ENTRIES=3 JOINT',
      'JOINT_OLD_ONLY',
      'a joint quorum needs a majority of the new voters',
    ),
    mutant(
      'members',
      'NODES=4 FIRST_VOTERS=7 RESTARTS=0 CHANGES=2 TERMS=2 ENTRIES=3 JOINT',
      'JOINT_NEW_ONLY',
      'a joint quorum needs a majority of the old voters',
    ),
    mutant(
      'members',
      'NODES=4 FIRST_VOTERS=7 RESTARTS=0 CHANGES=2 TERMS=2 ENTRIES=3 JOINT',
      'JOINT_ANY_CHANGE',
      'a joint configuration ends with the removal of one of its two voters',
    ),
  ],
  epochs: [
    // A merge against a cancel, and a second attempt.
    holds('epochs', 'START_SPLIT FREEZES=2 WRITES=1'),
    // New primaries, syncs and learners while a merge is not committed.
    holds('epochs', 'START_MERGING ELECTIONS=2 OVERWRITES=1'),
    holds('epochs', 'START_MERGING FAULTS_IN_TARGET ELECTIONS=2 LEARNERS=1 RESTARTS=1 RESTARTERS=4'),
    // Changes of the voters around a merge and around a split.
    holds('epochs', 'START_SPLIT FREEZES=1 WRITES=1 CHANGES=1 ELECTIONS=1 FIRST_VOTERS=3'),
    holds('epochs', 'SPLITS=1 CHANGES=1 WRITES=1'),
    // Members that skip epochs.
    holds('epochs', 'SPLITS=2 FREEZES=1 FIRST_VOTERS=3 WRITES=1'),
  ],
  'epochs-forced': [
    // Two of three voters restart during a sync or a merge.
    holds('epochs', 'WRITES=2 OVERWRITES=1 RESTARTS=2 RESTARTERS=3'),
    holds('epochs', 'START_MERGING WRITES=1 RESTARTS=2 RESTARTERS=3'),
    // With two voters, one restart is enough for a forced election, which leaves room for more other events.
    holds('epochs', 'START_SPLIT FREEZES=1 RESTARTS=1 FIRST_VOTERS=3 LATE_COMMITS LATE_DESCRIPTORS'),
    holds('epochs', 'SPLITS=1 WRITES=1 RESTARTS=1 FIRST_VOTERS=3 LATE_DESCRIPTORS'),
    holds('epochs', 'START_MERGING RESTARTS=1 CHANGES=2 FIRST_VOTERS=3'),
    // No slot stays frozen or without a primary.
    holds('epochs', 'START_SPLIT FREEZES=1 RESTARTS=1 CHANGES=1 PROGRESS'),
  ],
  'epochs-mutants': [
    mutant(
      'epochs',
      'SPLITS=1 WRITES=1',
      'BEFORE_COMMIT',
      'a split or merge takes effect only when it is committed',
    ),
    mutant('epochs', 'SPLITS=1 WRITES=1', 'WRITE_WHILE_SEALED', 'a sealed shard accepts no write'),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 WRITES=1 CHANGES=1 FIRST_VOTERS=3',
      'CHANGE_WHILE_SEALED',
      'a sealed shard keeps its voters',
    ),
    mutant(
      'epochs',
      'SPLITS=1 WRITES=1',
      'WHOLE_WITHOUT_SEAL',
      'a copy stays whole only if it held the split or merge',
    ),
    mutant(
      'epochs',
      'SPLITS=1 FREEZES=1 WRITES=1 FIRST_VOTERS=3',
      'SAME_SLOTS_STAY_WHOLE',
      'a member that skips a split and a merge is not whole',
    ),
    mutant(
      'epochs',
      'START_MERGING FAULTS_IN_TARGET ELECTIONS=2 LEARNERS=1 RESTARTS=1 RESTARTERS=4',
      'LEARNER_WHOLE_AFTER_MERGE',
      'only voters are whole after a merge',
    ),
    mutant(
      'epochs',
      'START_MERGING ELECTIONS=1 OVERWRITES=1',
      'SYNC_CLEARS_COPY',
      'a sync changes only the keys that differ',
    ),
    mutant(
      'epochs',
      'START_MERGING SPLITS=1 WRITES=1',
      'PARTIAL_DESCRIPTORS',
      "a node adopts all of a peer's descriptors in one step",
    ),
    mutant(
      'epochs',
      'WRITES=1 CHANGES=1',
      'DROP_BEFORE_COMMIT',
      'a removed member keeps its copy until the change is committed',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 WRITES=1 CHANGES=1 FIRST_VOTERS=3',
      'MERGE_ANY_VOTERS',
      'a merge needs the same voters in both shards',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 WRITES=1 CHANGES=1 FIRST_VOTERS=3',
      'CHANGE_WHILE_MERGE_PENDING',
      'the target of a freeze keeps its voters',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 WRITES=1',
      'MERGE_BEFORE_ALL_FROZEN',
      'a merge waits until every voter has the freeze',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1',
      'MERGE_IN_ANY_TERM',
      'the target merges only in the term that the freeze names',
    ),
    mutant(
      'epochs',
      'START_MERGING ELECTIONS=1',
      'CANCEL_BEFORE_TARGET_COMMITS',
      'a later term of the target ends a freeze only once it has committed a configuration',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 PROGRESS',
      'NO_STEP_DOWN',
      'the target gives up a merge by stepping down',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 PROGRESS',
      'NO_CANCEL_IN_LATER_TERM',
      'the source resumes once the target has committed in a later term',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 RESTARTS=1 CHANGES=1 PROGRESS',
      'NO_CANCEL_IF_RETIRED',
      'the source resumes once the target is retired',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 RESTARTS=1 FIRST_VOTERS=3 LATE_COMMITS',
      'ACTS_WITHOUT_MAJORITY',
      'a primary without a surviving majority does not act on a committed seal',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 RESTARTS=1 FIRST_VOTERS=3',
      'SEAL_OUTLIVES_FORCE',
      'a forced election voids a seal',
    ),
    mutant(
      'epochs',
      'START_MERGING RESTARTS=1 FIRST_VOTERS=3 LATE_DESCRIPTORS',
      'HEARS_GONE_MEMBERS',
      'a node ignores gone members after a forced vote',
    ),
    mutant(
      'epochs',
      'SPLITS=1 RESTARTS=1 FIRST_VOTERS=3',
      'FORCE_IGNORES_EPOCH',
      'a node casts no forced vote in a shard that it has retired',
    ),
  ],
  'epochs-reach': [
    reaches('epochs', 'SPLITS=1 FREEZES=1 FIRST_VOTERS=3', 'REACH_SKIPPED_EPOCH', 'a node skips an epoch'),
    reaches('epochs', 'WRITES=1 CHANGES=1', 'REACH_DROP', 'a removed member drops a committed write'),
    reaches(
      'epochs',
      'START_MERGING ELECTIONS=1',
      'REACH_MERGE_BY_SUCCESSOR',
      "a new primary commits its predecessor's merge",
    ),
    reaches(
      'epochs',
      'START_MERGING ELECTIONS=1 OVERWRITES=1',
      'REACH_MERGE_WITH_SYNCING_SOURCE',
      'a merge uses a source copy that is syncing',
    ),
    reaches('epochs', 'START_SPLIT FREEZES=2', 'REACH_MERGE_AFTER_CANCEL', 'a merge follows a cancelled one'),
    reaches(
      'epochs',
      'START_SPLIT FREEZES=1 RESTARTS=1 FIRST_VOTERS=3',
      'REACH_MERGE_AFTER_FORCE',
      'a merge follows a forced election',
    ),
    reaches(
      'epochs',
      'SPLITS=1 RESTARTS=1 FIRST_VOTERS=3',
      'REACH_FORCE_VOIDS_SPLIT',
      'a forced election voids a split',
    ),
    reaches(
      'epochs',
      'START_MERGING RESTARTS=2 RESTARTERS=3',
      'REACH_FORCE_VOIDS_MERGE',
      'a forced election voids a merge',
    ),
    reaches(
      'epochs',
      'START_MERGING RESTARTS=2 RESTARTERS=3',
      'REACH_FORCE_THAWS_SOURCE',
      'a forced election thaws a source whose target has appended the merge',
    ),
    reaches(
      'epochs',
      'WRITES=2 OVERWRITES=1 RESTARTS=2 RESTARTERS=3',
      'REACH_FORCE_BY_SYNCING_COPY',
      'a syncing copy wins a forced election',
    ),
  ],
  histories: [
    holds('histories', 'EPOCHS=5'),
    holds('histories', 'EPOCHS=4 WRITES=1'),
    holds('histories', 'EPOCHS=4 WRITES=1 UNATTENDED=1'),
    mutant(
      'histories',
      'EPOCHS=3 WRITES=1',
      'ERASES_LATER_COPY',
      'a copy beyond the winner of a forced election disputes it',
    ),
    mutant(
      'histories',
      'EPOCHS=3 WRITES=1',
      'OVERRULED_KEEPS_SERVING',
      'a node that disputes an election stops',
    ),
    mutant(
      'histories',
      'EPOCHS=3 WRITES=1 UNATTENDED=1',
      'BOTH_SIDES_YIELD',
      'a fixed order picks the history to discard',
    ),
    reaches(
      'histories',
      'EPOCHS=3 WRITES=1',
      'REACH_BOTH_STOP',
      'two sides that have forgotten each other both stop',
    ),
    mutant(
      'histories',
      'EPOCHS=5',
      'NO_RECORDS',
      'descriptors record the forced elections that they descend from',
    ),
    mutant('histories', 'EPOCHS=5', 'ONLY_NEWEST_RECORD', 'a record is kept after a later forced election'),
    mutant(
      'histories',
      'EPOCHS=5',
      'CONFLICT_PER_SLOT',
      'a node adopts nothing from a node with which it conflicts',
    ),
    reaches(
      'histories',
      'EPOCHS=5',
      'REACH_CONFLICT',
      'a node refuses a history that is two epochs behind its own',
    ),
  ],
} satisfies Record<string, readonly Case[]>

export type JobName = keyof typeof CASES
