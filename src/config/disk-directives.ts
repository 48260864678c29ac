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
    doc: 'Keep a log and a snapshot on the disk, so that acknowledged writes survive the loss of all nodes. no: no file is written.',
  },
  {
    name: 'dir',
    type: 'text',
    default: '.',
    isMutable: false,
    doc: 'With appendonly yes: the directory for the files of this node. It is created if it is missing. Each node needs its own.',
  },
  {
    name: 'appenddirname',
    type: 'text',
    default: 'appendonlydir',
    pattern: /^(?!\.\.?$)[^/\\]+$/,
    patternText: 'argument must be a name, not a path',
    isMutable: false,
    doc: 'The name of the directory within dir that holds these files.',
  },
  {
    name: 'appendfsync',
    type: 'enum',
    values: ['everysec', 'always', 'no'],
    default: 'always',
    isMutable: true,
    doc: 'always: a write is acknowledged when a quorum has synced it. everysec: when a quorum has written it, so the last second may be lost if all machines lose power. no acts as everysec.',
  },
  {
    name: 'auto-aof-rewrite-percentage',
    type: 'int',
    default: '100',
    min: 0,
    max: INT_MAX,
    unit: 'percent',
    isMutable: true,
    doc: 'A snapshot is taken when the log has grown to this percentage of the last snapshot. 0: only on request, and when the disk is nearly full.',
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
