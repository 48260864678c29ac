/*
 * The tests of the legacy core that fail on the Raft core, by reason. An entry is the start of a test's name.
 *
 * Each of them must be ported, or deleted together with the mechanism that it tests, when the legacy core is removed.
 */
export const KNOWN_FAILURES: Readonly<Record<string, readonly string[]>> = {
  'inspects or patches the objects of the legacy core': [
    'a deposed primary rolls back a transfer that its successor never received: single-primary',
    'a tail that arrives after a claim loses no committed value, even if the claimant dies: single-primary',
    'a responsive primary is replaced if its writes never commit',
    'the primary stays if its election is slow on a machine that starves all nodes',
    'scripts that have waited for a failover move to the thread',
    'a claimant does not pull the long tail of another owner once for each slot',
    'edge nodes that vanish leave no connections',
    'timeouts grow with the round-trip time',
    'the first read after an idle period waits for votes',
    'a primary that learns of a higher term does not wait for a busy newcomer to yield',
    'a successor that lags gets the latest writes without a comparison of all keys',
    'the successor of a leaving primary claims all slots once',
    'a second mesh without writes joins the older one automatically',
    'the only owner of a slot keeps tombstones',
    'with hinted-handoff disabled, an unreachable owner gets no hints',
    'DEL of an absent key supersedes a write that only a deposed primary has (single-primary)',
    'a former owner keeps a slot with a tail until the owners have recovered it',
    '11: a replica that has missed writes serves reads only after repair',
    'a write still in flight to the replicas is not reported as missing there',
    'MerkleSync shows the keys that a comparison has repaired',
    'a primary that has to claim again does not send its long tail once for each slot',
    'beside a hung disk, a new owner catches up without the drained node (single-primary)',
    'health names a new owner that the quorum needs, but that cannot acknowledge writes',
    'directories without an owner history need every node',
    'the scenario for rule terms-are-stored',
    'the scenario for rule purge-marks-are-stored',
    ...[
      'acknowledgements-wait',
      'own-vote',
      'no-early-replies',
      'frames-wait',
      'tails-are-stored',
      'forgetting-is-logged',
      'taken-values-are-logged',
      'all-holders-are-present',
    ].map((rule) => `the scenario for rule ${rule} fails without the rule`),
  ],
  'switches to sharded mode': [
    'a primary that is too distant to finish its switch to sharded mode is replaced',
    'an export survives a switch to sharded mode',
    'copies stay on different hosts at every step of sharding',
    'a cache scales from three nodes to five and back',
    'a five-node mesh stays single-primary until its first write is old enough',
    'a tail from before the switch is invalid, although the switch wrote nothing: single-primary to sharded',
    'a switch completes if the primary dies after any frame: single-primary to sharded',
    'an auto mesh stays sharded during a restart',
    'pipelines stay in order across switches to sharded mode and back',
    'startMesh, the CLI and the HTTP API accept the placement aliases',
    'docs/clients/libraries.md shows these outcomes',
  ],
  'expects the role to follow the ranking of the nodes, whereas a Raft leader keeps it': [
    'a relayed link stays up while',
    'a primary that runs for 5 % of every 1000 ms',
    'a primary that runs for 5 % of every 3000 ms',
    'the role returns after one failure, but not after the second',
    'a successor that has no link to an unstable primary keeps the role too',
    'an automatic move leaves no stale read at a primary that is cut off from its successor',
    'pipelines keep their order, and wait less than 300 ms, when the primary is killed',
    'a replica that was isolated returns without an election',
    'for a killed node, a frozen node and a lost majority the log names nodes and consequences',
  ],
  'expects a particular error, or an unknown outcome that the log resolves': [
    'the last node does not resume serving merely because a removed node appears to be back',
    'a coordinator that has just been isolated flushes nothing',
    'a resumed node discards writes from disconnected clients and flushes requested before the freeze',
    'hits continue after the last replica has refused',
    'a write is not retried if only another replica knows that the killed primary ran it',
    'scripts, messages and large writes are not retried',
    'a write is not retried while a member cannot report what it received from the killed primary',
    'a write in the socket of a frozen primary undoes no later SET or DEL (single-primary)',
    'the outcome of a write at a killed primary is reported after the failover, not after the deadline (single-primary)',
    'a new term fences a delayed write, even if the monotonic clock of the primary has stood still',
    'after a link was reset, the same primary confirms the fence on the next link',
    'a SWAPDB that was lost on open circuits still reaches all nodes',
    'the scenario for rule in-doubt-stays-open passes',
    "a flush splits no transaction if its coordinator's disk hangs",
    'a slow node that a quorum needs reports a failure',
  ],
  'expects a majority of intact disks to wait for the others': [
    'the grace period for a missing node starts again after the majority was lost',
    'the missing node cannot resume with one of the two that continued without it',
    'forget --dry-run says whether the mesh resumes by itself',
    'during cold-start recovery, a client with a password immediately sees which machine is missing',
    'during cold-start recovery, a node with an empty disk also reports the missing machine immediately',
  ],
  'expects a defect of the legacy core': [
    'expiries beyond their limit are not logged',
    'it finds that a guarded script which timed out takes effect',
    'it finds that a SWAPDB which timed out moves writes',
    'it finds that repair does not end at the tombstone limit',
    'without fencing, random freezes make a seed fail',
  ],
  'relies on tombstones, hints, or the frames of the legacy core': [
    "no owner exposes a partial transfer, at whichever frame the primary's links are cut: single-primary",
    'a replica that missed a committed write does not treat it as deleted',
    'a restarted node fetches the tombstones of expired keys',
    'a node that restarts learns of an expiry that no owner has acted on yet',
    'DEL of an absent key leaves a tombstone only until all owners have been compared after a failover',
    'different encodings, idle times and early expiry raise no alarm',
    'HintReplay shows the keys that an absent replica has missed',
    'every mesh metric has a sample that matches MESH INFO',
  ],
  'reads the table of roles, which does not show the lease (raft/failovers.test.ts checks what clients read)':
    [
      'a replaced primary that reconnects gets no lease under its old term',
      'an idle node that is cut off stops serving before another node serves its slots',
    ],
  'expects one request to be still in progress when it sends the next': [
    'back-to-back flushes do not starve other requests',
    'concurrent changes on two nodes converge, and conflicting timeouts crash no node',
  ],
  'expects a log line that does not name the core': [
    'a node that restarts with different key-groups cannot join',
  ],
  'writes an item with a version of its own': ['keys can be read and written as JSON at any node of a mesh'],
  'finds that a write still allocates': ['GET and SET allocate no objects on any node'],
}

const PREFIXES = Object.values(KNOWN_FAILURES)
  .flat()
  .map((name) => name.replace(/[()*+.?[\]]/g, '\\$&'))

/**
 * A regular expression for the names of the tests that are neither listed nor about sharded mode. If it matched the root, Node.js
 * would run all tests.
 */
export const PASSES_ON_RAFT = `^(?!<root>|.*sharded|${PREFIXES.join('|')})`
