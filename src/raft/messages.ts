/**
 * The messages of Raft. They may be lost, delayed, duplicated or reordered without harm to safety. Progress
 * assumes what a TCP link provides: a loss is followed, at both ends, by the end of the link.
 *
 * Every write takes an append and an ack, so both the sender and the decoder reuse their objects. A `ShardMessage` is therefore valid
 * only during the call that it is passed to. A sender that needs it for longer calls `copyOf`.
 */
import type { Configuration, Descriptor, ForcedElection, ShardId } from './descriptor.ts'
import type { Entry } from './log/entry.ts'
import type { History } from './log/history.ts'
import type { Position } from './log/position.ts'
import type { LogBase } from './log/raft-log.ts'
import type { Member } from './member.ts'
import type { Range } from './slot-set.ts'
import type { Chunk, Image, Key, KeyVersion, Payload } from './store.ts'

/** Raft's AppendEntries. Without entries, it probes the member's position or confirms the term for a read. */
export interface Append {
  readonly type: 'append'
  /** Increases with every append of this primary. */
  readonly sequence: number
  readonly previous: Position
  readonly entries: readonly Entry[]
  /** All members have the entries up to this index, so they need no hints. */
  readonly replicatedIndex: number
  /** The primary reaches a majority, and asks the member not to vote for anybody else. */
  readonly isClaim: boolean
}

export interface Ack {
  readonly type: 'ack'
  readonly sequence: number
  readonly isAccepted: boolean
  readonly position: Position
  readonly isWhole: boolean
}

/** Ends the sender's claim. */
export interface Withdraw {
  readonly type: 'withdraw'
}

/** Raft's TimeoutNow. */
export interface TakeOver {
  readonly type: 'take-over'
}

/** Tells the sender of a message that its term is outdated. The header has the newer one. */
export interface Outdated {
  readonly type: 'outdated'
}

export type ElectionKind = 'ordinary' | 'transfer' | 'forced'

/** What a copy is worth in an election. */
export interface Credentials {
  readonly position: Position
  /** Ranks syncing copies in a forced election, and is otherwise 0. */
  readonly keyCount: number
}

export interface VoteRequest {
  readonly type: 'vote-request'
  readonly kind: ElectionKind
  /** Asks whether the vote would be granted in the next term, and changes nothing. */
  readonly isPreVote: boolean
  /** Increases with every request of this candidate, so that a late reply is not taken for the current one. */
  readonly round: number
  readonly credentials: Credentials
  /** Everybody whom the candidate asks. */
  readonly electorate: readonly Member[]
  /** In a forced election, the members that the voter must ignore from now on. */
  readonly gone: readonly Member[]
}

export interface Ballot {
  readonly isGranted: boolean
  /** The voter has just restarted, so its vote counts only if all voters agree (election.ts). */
  readonly isProvisional: boolean
  readonly copy: 'whole' | 'syncing' | 'empty'
  readonly position: Position
}

export interface VoteReply extends Ballot {
  readonly type: 'vote-reply'
  readonly round: number
}

/** Entries for a candidate, from a voter that has a better log but cannot lead (orphaned-log.ts). */
export interface CatchUp {
  readonly type: 'catch-up'
  readonly previous: Position
  readonly entries: readonly Entry[]
}

export interface RangeDigest {
  readonly range: Range
  readonly digest: number
}

/** The stream of a sync (sync/sync-sender.ts). Each frame describes the primary's copy after the preceding entries. */
export type SyncFrame =
  | { readonly kind: 'begin'; readonly base: LogBase; readonly history: History }
  | { readonly kind: 'entries'; readonly entries: readonly Entry[] }
  | { readonly kind: 'digests'; readonly digests: readonly RangeDigest[] }
  /** With a range, these are all keys in it. */
  | { readonly kind: 'versions'; readonly versions: readonly KeyVersion[]; readonly range: Range | null }
  | { readonly kind: 'images'; readonly images: readonly Image[] }
  /** Keys in ranges that the member has reported as empty. */
  | { readonly kind: 'chunk'; readonly chunk: Chunk }
  /** Effects that build one large value (sync/large-transfer.ts). Only after the last of these frames is the key current. */
  | {
      readonly kind: 'slices'
      readonly key: Key
      readonly batches: readonly Payload[]
      readonly isLast: boolean
    }
  | { readonly kind: 'end'; readonly digests: readonly RangeDigest[] }

export interface Sync {
  readonly type: 'sync'
  /** Increases with every sync of this primary. */
  readonly session: number
  /** Counts the frames of the session from 1. */
  readonly number: number
  /** The primary has the replies to the frames up to this number. */
  readonly answered: number
  readonly frame: SyncFrame
}

/** What a member found when it processed a frame. */
export interface Needs {
  readonly missingKeys: readonly Key[]
  readonly differingRanges: readonly Range[]
  /** Ranges in which the member has no key, so that comparing them is pointless. */
  readonly emptyRanges: readonly Range[]
  /** In reply to `begin`: the member's copy differs from the history up to this index only in `missingKeys`. */
  readonly commonIndex: number | null
}

export interface SyncReply {
  readonly type: 'sync-reply'
  readonly session: number
  readonly number: number
  /** The needs, or the end of the session: the copy is whole, or the member does not continue. */
  readonly result: Needs | 'whole' | 'aborted'
}

/** Asks a whole copy for a checksum at this position (primary/anti-entropy.ts). */
export interface Check {
  readonly type: 'check'
  readonly round: number
  readonly position: Position
  /** Null for all keys. */
  readonly keys: readonly Key[] | null
}

export interface CheckReply {
  readonly type: 'check-reply'
  readonly round: number
  /** Null if the member was not whole at that position. */
  readonly checksum: number | null
}

export type Body =
  | Append
  | Ack
  | Withdraw
  | TakeOver
  | Outdated
  | VoteRequest
  | VoteReply
  | CatchUp
  | Sync
  | SyncReply
  | Check
  | CheckReply

/** Whether the message may advance the receiver's log, and so change its keys. */
export function carriesEntries({ type }: Body): boolean {
  return type === 'append' || type === 'sync' || type === 'catch-up'
}

/** The sender's state when it sent the message. An encoding needs to repeat only what has changed on its link. */
export interface Header {
  readonly shardId: ShardId
  readonly term: number
  readonly configuration: Configuration
  /** The latest position that the sender knows to be committed. It need not have that entry. */
  readonly commit: Position
}

export interface ShardMessage {
  readonly type: 'shard'
  readonly header: Header
  readonly body: Body
}

/** The descriptors of all slots. A link carries them before any message about a shard that they introduce. */
export interface DescriptorsMessage {
  readonly type: 'descriptors'
  readonly descriptors: readonly Descriptor[]
  readonly isReplyWanted: boolean
  /** The forced elections that they descend from (lineage.ts). */
  readonly elections: readonly ForcedElection[]
  /** The sender has refused the receiver's descriptors. That can be because of its log, which the receiver does not see. */
  readonly isConflicting: boolean
  /** The members that the sender knows to be forgotten, of those in these descriptors and in any that it has refused. */
  readonly forgotten: readonly Member[]
}

/** Only the shards that have changed, or the reply to that. */
export interface ChangedDescriptorsMessage {
  readonly type: 'changed-descriptors'
  readonly descriptors: readonly Descriptor[]
  readonly isReplyWanted: boolean
  /** Stands for the sender's forced elections. */
  readonly historyId: string
}

export type Message = ShardMessage | DescriptorsMessage | ChangedDescriptorsMessage

/** A message that its owner changes for each use. */
export type Reused<Content> = { -readonly [Name in keyof Content]: Content[Name] }

/**
 * Returns an outgoing message that stays valid. It shares the entries, which are valid until their log trims them. That is not enough
 * for a decoded message, whose entries and commit position are reused too.
 */
export function copyOf({ body, header }: ShardMessage): ShardMessage {
  return { type: 'shard', header: { ...header }, body: copyOfBody(body) }
}

function copyOfBody(body: Body): Body {
  if (body.type === 'append') return { ...body, previous: { ...body.previous }, entries: [...body.entries] }
  return body.type === 'ack' ? { ...body, position: { ...body.position } } : body
}
