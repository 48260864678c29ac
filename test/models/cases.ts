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
  split: [
    holds('split', 'ELECTIONS=1 WRITES=2'),
    holds('split', 'ELECTIONS=2 WRITES=1'),
    mutant(
      'split',
      'ELECTIONS=1 WRITES=2',
      'CHILD_ALWAYS_WHOLE',
      "a child's copy is whole only if the parent's held the split",
    ),
    mutant(
      'split',
      'ELECTIONS=1 WRITES=2',
      'MERGE_UNCHECKED',
      'a member accepts a merge only if it holds the frozen source',
    ),
    mutant(
      'split',
      'ELECTIONS=1 WRITES=2',
      'APPLY_ANY_SLOT',
      'a node changes a slot only for the shard with the highest epoch',
    ),
    mutant(
      'split',
      'ELECTIONS=1 WRITES=2',
      'IGNORE_EPOCH',
      "a node handles a message only in its sender's epoch",
    ),
    mutant(
      'split',
      'ELECTIONS=1 WRITES=2',
      'BEFORE_COMMIT',
      'a split or freeze takes effect only when committed',
    ),
    reaches('split', 'ELECTIONS=1 WRITES=2', 'REACH_MERGED', 'the merged shard commits a write'),
  ],
  epochs: [
    // A merge against a cancel, with a change of primary in either shard.
    holds('epochs', 'START_SPLIT FREEZES=1 WRITES=1 ELECTIONS=1 OVERWRITES=1'),
    holds('epochs', 'START_SPLIT FREEZES=1 ELECTIONS=1 LATE_COMMITS'),
    // A second attempt after a cancel.
    holds('epochs', 'START_SPLIT FREEZES=2 WRITES=2'),
    // A parent that splits twice, and members that skip epochs.
    holds('epochs', 'SPLITS=2 FREEZES=1 WRITES=1'),
    holds('epochs', 'SPLITS=2 FREEZES=1 ELECTIONS=1'),
    // Changes of the voters around a merge and around a split.
    holds('epochs', 'START_SPLIT FREEZES=1 CHANGES=1 ELECTIONS=1'),
    holds('epochs', 'SPLITS=1 CHANGES=2 ELECTIONS=1'),
    // No slot stays frozen or without a primary.
    holds('epochs', 'START_SPLIT FREEZES=1 RESTARTS=2 RESTARTERS=3 PROGRESS'),
    holds('epochs', 'START_SPLIT FREEZES=1 RESTARTS=1 CHANGES=1 OVERWRITES=1 PROGRESS'),
    holds('epochs', 'SPLITS=1 FREEZES=1 RESTARTS=1 CHANGES=1 FIRST_VOTERS=3 PROGRESS'),
  ],
  'epochs-forced': [
    // Two of three voters restart during a merge or a split: the primary and a replica, or both replicas.
    holds('epochs', 'START_SPLIT FREEZES=1 WRITES=1 RESTARTS=2 RESTARTERS=3'),
    holds('epochs', 'START_SPLIT FREEZES=1 WRITES=1 RESTARTS=2 RESTARTERS=6 LATE_COMMITS'),
    holds('epochs', 'SPLITS=1 RESTARTS=2 RESTARTERS=3 LATE_DESCRIPTORS'),
    // With two voters, one restart is enough for a forced election, which leaves room for more other events.
    holds('epochs', 'SPLITS=1 FREEZES=1 WRITES=1 RESTARTS=1 FIRST_VOTERS=3 LATE_COMMITS LATE_DESCRIPTORS'),
    holds('epochs', 'START_SPLIT FREEZES=1 RESTARTS=1 CHANGES=1 FIRST_VOTERS=3 LATE_COMMITS'),
    holds('epochs', 'START_SPLIT FREEZES=1 WRITES=1 RESTARTS=1 ELECTIONS=1 FIRST_VOTERS=3 LATE_COMMITS'),
  ],
  'epochs-mutants': [
    mutant(
      'epochs',
      'SPLITS=1 WRITES=1',
      'WHOLE_WITHOUT_BASE',
      'a copy stays whole only if it held the split or merge',
    ),
    mutant(
      'epochs',
      'SPLITS=1 FREEZES=1 WRITES=1',
      'SAME_SLOTS_STAY_WHOLE',
      'a member that skips a split and a merge becomes syncing',
    ),
    mutant(
      'epochs',
      'SPLITS=1 CHANGES=1',
      'CHILD_TAKES_LOCAL_VOTERS',
      "a child's voters come from its descriptor",
    ),
    mutant(
      'epochs',
      'SPLITS=2 FREEZES=1',
      'PARTIAL_DESCRIPTORS',
      "a node adopts all of a peer's descriptors in one step",
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 WRITES=1',
      'MERGE_UNCHECKED',
      'a member accepts a merge only if it holds the frozen source',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 WRITES=1 ELECTIONS=1 OVERWRITES=1',
      'SOURCE_NOT_PINNED',
      'a member with a pending merge does not overwrite the source',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1',
      'MERGE_IN_ANY_EPOCH',
      'the target merges only in the epoch that the freeze names',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 ELECTIONS=1',
      'CANCEL_AFTER_MERGE',
      'a primary that inherits a merge does not cancel it',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 ELECTIONS=1',
      'RESUME_BEFORE_CANCEL_COMMITS',
      "the source resumes only after the target's epoch has ended",
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 RESTARTS=1 FIRST_VOTERS=3 LATE_COMMITS',
      'FORCE_WHILE_FROZEN',
      "a forced election in a frozen source waits until the target's epoch has ended",
    ),
    mutant(
      'epochs',
      'SPLITS=1 RESTARTS=2 RESTARTERS=3',
      'FORCE_IGNORES_EPOCH',
      'a node that knows a newer epoch refuses a forced vote',
    ),
    mutant(
      'epochs',
      'SPLITS=1 RESTARTS=1 FIRST_VOTERS=3 LATE_DESCRIPTORS',
      'HEARS_GONE_MEMBERS',
      'a node refuses the descriptors of gone members after a forced vote',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 CHANGES=1 PROGRESS',
      'NO_CANCEL',
      'the target cancels a merge that does not happen',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 RESTARTS=1 CHANGES=1 PROGRESS',
      'MERGE_ANY_VOTERS',
      'a merge needs the same voters in both shards',
    ),
    mutant(
      'epochs',
      'START_SPLIT FREEZES=1 RESTARTS=1 CHANGES=1 PROGRESS',
      'CHANGE_WHILE_PENDING',
      'the voters do not change while a control entry is pending',
    ),
    reaches('epochs', 'SPLITS=2 FREEZES=1', 'REACH_SKIPPED_EPOCH', 'a node skips two epochs'),
    reaches(
      'epochs',
      'START_SPLIT FREEZES=1 ELECTIONS=1',
      'REACH_MERGE_BY_SUCCESSOR',
      "a new primary commits its predecessor's merge",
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
      'SPLITS=1 RESTARTS=2 RESTARTERS=3',
      'REACH_FORCE_VOIDS_SPLIT',
      'a forced election voids a split',
    ),
    reaches(
      'epochs',
      'START_SPLIT FREEZES=1 RESTARTS=2 RESTARTERS=3',
      'REACH_FORCE_VOIDS_MERGE',
      'a forced election voids a merge',
    ),
    reaches(
      'epochs',
      'START_SPLIT FREEZES=1 RESTARTS=2 RESTARTERS=3',
      'REACH_FORCE_THAWS_SOURCE',
      'a forced election thaws a source',
    ),
    reaches(
      'epochs',
      'SPLITS=1 RESTARTS=2 RESTARTERS=3',
      'REACH_FORCE_AFTER_MISSED_SPLIT',
      'a member that missed a split wins a forced election in the child',
    ),
  ],
  histories: [
    holds('histories', 'EPOCHS=5'),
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
