/**
 * Membership rows [Table]: how soon a silent node is suspected, declared dead and removed, and
 * which nodes continue when the mesh is split.
 *
 * All must be the same on every node (`isMeshWide`): nodes with different rules or times could decide differently
 * in a split. CONFIG SET changes the four times; the rules are fixed at start. Names follow Akka and Pekko where these have one.
 */
import type { Directive } from './directive.ts'

const DAY_MS = 86_400_000
const milliseconds = { type: 'int', unit: 'milliseconds', isMutable: false, isMeshWide: true } as const
const text = { type: 'text', default: '', isMutable: false, isMeshWide: true } as const
const count = { type: 'int', max: 100_000, isMutable: false, isMeshWide: true } as const

export const membershipRows = [
  {
    ...milliseconds,
    name: 'heartbeat-interval',
    isMutable: true,
    default: '1000',
    min: 100,
    max: 60_000,
    doc: 'Time between two heartbeats of this node, and between two probes of other nodes. To other data centres both are sent at most every 3 seconds.',
  },
  {
    ...count,
    name: 'heartbeat-sample',
    default: '0',
    min: 0,
    doc: 'How many nodes get each heartbeat, in turn. 0: all nodes. With hundreds of nodes, 10 saves traffic.',
  },
  {
    ...milliseconds,
    name: 'suspect-timeout',
    isMutable: true,
    default: '1000',
    min: 100,
    max: DAY_MS,
    doc: 'How long a probe may stay unanswered, directly, through other nodes and over TCP, before the node is suspected. Requests do not wait for that: another owner takes over as soon as the links to the node are silent.',
  },
  {
    ...milliseconds,
    name: 'dead-timeout',
    isMutable: true,
    default: '5000',
    min: 200,
    max: DAY_MS,
    doc: 'How long after that probe a node that is still silent is declared dead. Longer while no other node confirms the suspicion, and in a mesh of more than 10 nodes.',
  },
  {
    ...milliseconds,
    name: 'evict-timeout',
    isMutable: true,
    default: '0',
    min: 0,
    max: DAY_MS,
    doc: 'How long after that probe a dead node is removed from the mesh and others take over its copies. Until then its hints are kept, so set it longer than the outages that you expect (600000 for ten minutes); nodes that join or restart meanwhile get their slots only when it is back or removed (CLUSTER FORGET does that at once). The time begins anew when another node fails or comes back. 0: 7 seconds after it is dead in a mesh of 5 nodes, up to 30 in one of 1,000. Akka calls that part stable-after.',
  },
  {
    name: 'split-brain-strategy',
    type: 'enum',
    values: [
      ...(['keep-majority', 'keep-oldest', 'keep-referee', 'static-quorum', 'lease-majority'] as const),
      ...(['role-weighted-quorum', 'down-all', 'none'] as const),
    ],
    default: 'keep-majority',
    isMutable: false,
    isMeshWide: true,
    doc: 'Which nodes survive when the network splits the mesh: see docs/inside/gossip.md, which also says what each strategy means for confirmed writes.',
  },
  {
    ...text,
    name: 'split-brain-role',
    pattern: /^[A-Za-z0-9._-]{0,64}$/,
    patternText: 'argument must be the name of a role',
    doc: 'Only nodes with this role are counted when a split is decided. Empty: all are.',
  },
  {
    ...count,
    name: 'split-brain-quorum-size',
    default: '0',
    min: 0,
    doc: 'static-quorum: the fewest nodes that a side needs to survive. It must be more than half of the largest size the mesh will have.',
  },
  {
    name: 'split-brain-down-if-alone',
    type: 'bool',
    default: 'yes',
    isMutable: false,
    isMeshWide: true,
    doc: 'keep-oldest: an oldest node that is cut off from all others goes down, and the others survive.',
  },
  {
    ...text,
    name: 'split-brain-referee',
    pattern: /^(|(\[[0-9a-fA-F:.]+\]|[A-Za-z0-9._-]+):[0-9]{1,5})$/,
    patternText: 'argument must be host:busport',
    doc: 'keep-referee: the node whose side survives, as host:busport, exactly as it advertises itself.',
  },
  {
    ...count,
    name: 'split-brain-down-all-if-less-than',
    default: '1',
    min: 1,
    doc: 'keep-referee: if fewer nodes than this are on the side of the referee, all nodes go down.',
  },
  {
    ...text,
    name: 'split-brain-role-weights',
    pattern: /^(|[A-Za-z0-9._-]{1,64}=[0-9]{1,7}(,[A-Za-z0-9._-]{1,64}=[0-9]{1,7}){0,63})$/,
    patternText: 'argument must be role=weight, several separated by commas',
    doc: 'role-weighted-quorum: the weight of each role, as role=weight separated by commas. A node has the weight of its heaviest role.',
  },
  {
    name: 'split-brain-min-weight',
    type: 'int',
    default: '0',
    min: 0,
    max: 1_000_000_000,
    isMutable: false,
    isMeshWide: true,
    doc: 'role-weighted-quorum: the least weight that a side needs to survive. It must be more than half of the total.',
  },
  {
    name: 'split-brain-down-all-when-unstable',
    type: 'enum',
    values: ['auto', 'on', 'off'],
    default: 'auto',
    isMutable: false,
    isMeshWide: true,
    doc: 'Whether all nodes go down when a split does not become stable, because the reachable nodes keep changing. auto: on while evict-timeout is 0, else off.',
  },
  {
    name: 'split-brain-lease',
    type: 'list',
    default: '',
    separator: ',',
    wordsMax: 9,
    pattern: /^https?:\/\/(\[[0-9a-fA-F:.]+\]|[A-Za-z0-9._-]+)(:[0-9]{1,5})?\/?$/,
    patternText: 'argument must be a list of http://host:port separated by commas',
    isMutable: false,
    isMeshWide: true,
    doc: 'lease-majority: the addresses of etcd (3.4 or later), as http://host:2379, all its members separated by commas.',
  },
  {
    ...milliseconds,
    name: 'split-brain-lease-minority-delay',
    default: '2000',
    min: 0,
    max: DAY_MS,
    doc: 'lease-majority: how long the smaller side waits before it asks for the lease.',
  },
  {
    ...milliseconds,
    name: 'split-brain-lease-release-after',
    default: '40000',
    min: 0,
    max: DAY_MS,
    doc: 'lease-majority: how long the lease is kept after the downed nodes were removed.',
  },
  {
    ...milliseconds,
    name: 'split-brain-lease-ttl',
    default: '120000',
    min: 1000,
    max: DAY_MS,
    doc: 'lease-majority: how long the lease stays valid after its holder has failed. Longer than the slowest decision.',
  },
  {
    ...milliseconds,
    name: 'split-brain-lease-timeout',
    default: '5000',
    min: 100,
    max: DAY_MS,
    doc: 'lease-majority: a lease that is not granted within this time counts as denied.',
  },
] as const satisfies readonly Directive[]
