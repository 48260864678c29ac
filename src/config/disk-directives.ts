/**
 * Persistence directives: whether and where a node stores its data, and when a write counts as durable. Names match
 * Redis.
 */
import { type Directive, INT_MAX, INT64_MAX } from './directive.ts'

export const diskDirectives = [
  {
    name: 'appendonly',
    type: 'bool',
    default: 'no',
    isMutable: false,
    restartHint: 'it can only be set at startup: do a rolling restart with the new value',
    isMeshWide: true,
    doc: 'Keep a write-ahead log and a snapshot on disk, so that acknowledged writes survive a restart of all nodes. With `no`, the node writes no files.',
  },
  {
    name: 'dir',
    type: 'text',
    default: '.',
    isMutable: false,
    doc: 'The data directory, used with `appendonly yes`. It is created if it is missing. Each node needs its own.',
  },
  {
    name: 'appenddirname',
    type: 'text',
    default: 'appendonlydir',
    pattern: /^(?!\.\.?$)[^/\\]+$/,
    patternText: 'argument must be a name, not a path',
    isMutable: false,
    doc: 'The subdirectory of `dir` that holds the write-ahead log and snapshots.',
  },
  {
    name: 'appendfsync',
    type: 'enum',
    values: ['everysec', 'always', 'no'],
    default: 'always',
    isMutable: true,
    doc: 'When a write is acknowledged. With `always`, a quorum must have synced it to disk. With `everysec`, a quorum must have written it to the log, so the last second of writes may be lost if all machines lose power. The value `no` is treated as `everysec`.',
  },
  {
    name: 'auto-aof-rewrite-percentage',
    type: 'int',
    default: '100',
    min: 0,
    max: INT_MAX,
    unit: 'percent',
    isMutable: true,
    doc: "Take a snapshot when the write-ahead log reaches this percentage of the last snapshot's size. With `0`, snapshots are taken only on request or when the disk is nearly full.",
  },
  {
    name: 'auto-aof-rewrite-min-size',
    type: 'bytes',
    default: '67108864',
    min: 0,
    max: INT64_MAX,
    isMutable: true,
    doc: 'Minimum log size for an automatic snapshot.',
  },
] as const satisfies readonly Directive[]
