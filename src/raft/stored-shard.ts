/**
 * What a member keeps of a shard across a restart, besides its keys. The node decides how to write it (disk/shard-section.ts).
 */
import type { Descriptor } from './descriptor.ts'
import type { Host } from './host.ts'
import type { Entry } from './log/entry.ts'
import { type LogBase, RaftLog } from './log/raft-log.ts'
import type { Member } from './member.ts'
import type { ShardState } from './shard-state.ts'

/** Raft's persistent state, apart from the log. */
export interface HardState {
  readonly descriptor: Descriptor
  readonly term: number
  readonly votedFor: Member | null
  readonly isWhole: boolean
}

export interface StoredShard extends HardState {
  readonly log: RaftLog
}

/** The least that a log needs to continue. The keys already reflect these entries. */
export interface LogTail {
  readonly base: LogBase
  readonly uncommitted: readonly Entry[]
}

/** The result shares the log with the shard. */
export function storedShardOf({ descriptor, isWhole, log, term, votedFor }: ShardState): StoredShard {
  return { descriptor, term, votedFor, isWhole, log }
}

/** Whether nothing has changed since `storedShardOf`, except that the log has grown or been trimmed. */
export function isStored(state: ShardState, stored: StoredShard | undefined): boolean {
  return (
    state.log === stored?.log &&
    state.descriptor === stored.descriptor &&
    state.term === stored.term &&
    state.votedFor === stored.votedFor &&
    state.isWhole === stored.isWhole
  )
}

export function tailOf(log: RaftLog): LogTail {
  return { base: log.committedBase, uncommitted: log.slice(log.commitIndex + 1, Number.POSITIVE_INFINITY) }
}

export function logOf(host: Pick<Host, 'counters' | 'store'>, { base, uncommitted }: LogTail): RaftLog {
  const log = new RaftLog(host, base)
  for (const entry of uncommitted) log.append(entry)
  return log
}
