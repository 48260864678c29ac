/**
 * Directives for the repair mechanisms (hinted handoff, read repair, anti-entropy, scrub, rebalancing) and for hint and
 * tombstone retention.
 */
import type { Directive } from './directive.ts'

const toggle = { type: 'bool', default: 'yes', isMutable: true } as const
const count = { type: 'int', min: 1, max: 100_000_000, isMutable: true } as const
const bytes = { type: 'bytes', min: 1024, max: 2 ** 40, isMutable: true } as const

export const repairDirectives = [
  {
    ...toggle,
    name: 'hinted-handoff',
    doc: 'Record which keys an unreachable owner has missed, and send them when it returns. With `no`, it catches up through anti-entropy repair, which takes longer.',
  },
  {
    name: 'hints-max-age',
    type: 'int',
    default: '10800',
    min: 1,
    max: 2_592_000,
    unit: 'seconds',
    isMutable: true,
    doc: 'How long hints are kept for an unreachable owner, like `max_hint_window` in Cassandra. After a longer outage, it catches up through anti-entropy repair. Hints for a node are dropped as soon as it is removed from the mesh (see `evict-timeout`).',
  },
  {
    ...count,
    name: 'hints-max-count-per-node',
    default: '1000000',
    doc: 'The maximum number of hints for one unreachable owner. Further hints are dropped, and the owner catches up through anti-entropy repair.',
  },
  {
    ...bytes,
    name: 'hints-max-bytes-per-node',
    default: '134217728',
    doc: 'Memory limit for the hints for one unreachable owner.',
  },
  {
    ...count,
    name: 'hints-max-count',
    default: '3000000',
    doc: 'The maximum number of hinted keys across all unreachable owners.',
  },
  {
    ...bytes,
    name: 'hints-max-bytes',
    default: '268435456',
    doc: 'Memory limit for all hints. Not counted toward `maxmemory`. Hints also get at most 1/16 of the memory budget.',
  },
  {
    name: 'tombstones-min-age',
    type: 'int',
    default: '14400',
    min: 60,
    max: 2_592_000,
    unit: 'seconds',
    isMutable: false,
    isMeshWide: true,
    doc: "The minimum time to keep a deleted key's tombstone, so that an owner that missed the deletion cannot resurrect the key. Keep it longer than `hints-max-age` and `repair-interval`. Cassandra calls this `gc_grace_seconds`.",
  },
  {
    ...toggle,
    name: 'read-repair',
    doc: 'After a read at consistency level `all`, send the newest value to owners that have an older one.',
  },
  {
    ...toggle,
    name: 'repair',
    doc: 'Run anti-entropy repair automatically: every `repair-interval`, and after outages for which hints are incomplete. With `no`, it runs only on MESH REPAIR.',
  },
  {
    name: 'scrub-interval',
    type: 'int',
    default: '1800',
    min: 0,
    max: 2_592_000,
    unit: 'seconds',
    isMutable: true,
    doc: 'How often to start a scrub, a background scan that compares the values of all copies and replaces corrupt ones on replicas. With `0`, values are compared only by `hypercache repair --deep`.',
  },
  {
    ...bytes,
    name: 'scrub-rate',
    default: '655360',
    doc: 'How many bytes per second a primary reads during a scrub, the background scan for corrupt copies. A key counts as at least 1 KiB, so the default covers a million small keys in 26 minutes.',
  },
  {
    ...toggle,
    name: 'rebalance',
    isPerNode: true,
    doc: 'Fetch the data of slots that are assigned to this node after a membership change. With `no`, the node fetches only slots with waiting client requests, and the rest stay on their former owners. Disable it only temporarily, such as during peak load, because keys may have fewer copies until rebalancing completes.',
  },
] as const satisfies readonly Directive[]
