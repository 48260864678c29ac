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
    doc: 'Hinted handoff: remember which keys an unreachable owner has missed, and send them when it is back. no: its slots are compared instead, which takes longer.',
  },
  {
    name: 'hints-max-age',
    type: 'int',
    default: '10800',
    min: 1,
    max: 2_592_000,
    unit: 'seconds',
    isMutable: true,
    doc: 'How long hints are kept for an unreachable owner; after that its slots are compared when it is back. A node that is removed from the mesh loses its hints immediately: see evict-timeout. Cassandra calls this max_hint_window.',
  },
  {
    ...count,
    name: 'hints-max-count-per-node',
    default: '1000000',
    doc: 'The maximum number of hinted keys for one unreachable owner. More are dropped, and its slots are compared when it is back.',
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
    doc: 'Memory limit for all hints. Not counted toward maxmemory.',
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
    doc: 'Minimum time to keep the tombstone of a deleted key, so that an owner that was unreachable cannot bring the key back. Longer than hints-max-age and repair-interval. Cassandra calls this gc_grace_seconds.',
  },
  {
    ...toggle,
    name: 'read-repair',
    doc: 'Read repair: after a read at ALL, send the newest value to owners that have an older one.',
  },
  {
    ...toggle,
    name: 'repair',
    doc: 'Anti-entropy: compare keys with their other owners, every repair-interval and after outages that hints do not cover, and repair differences. no: only when MESH REPAIR requests it.',
  },
  {
    name: 'scrub-interval',
    type: 'int',
    default: '1800',
    min: 0,
    max: 2_592_000,
    unit: 'seconds',
    isMutable: true,
    doc: 'Time between the starts of two passes of the scrub, which compares the values of all copies and replaces corrupt replicas. 0: only hypercache repair --deep compares values.',
  },
  {
    ...bytes,
    name: 'scrub-rate',
    default: '655360',
    doc: 'Bytes per second that the background scrub of a primary reads. A key counts as at least 1 KiB, so the default covers a million small keys in 26 minutes.',
  },
  {
    ...toggle,
    name: 'rebalance',
    isPerNode: true,
    doc: 'Fetch the slots that this node has gained when nodes have joined, left or been removed. no: only slots that requests wait for are fetched, and former owners keep serving the others. Use it for busy hours only: until the slots are fetched, a key may have fewer copies.',
  },
] as const satisfies readonly Directive[]
