/**
 * Keeps the pub/sub messages of scripts and transactions in the log of a shard, and releases them once their entry is committed.
 *
 * PROBLEM. A message cannot be taken back. If a script published at once, and its primary died before the commit, then sending
 * the script again would publish twice. If the script was committed, but the messages died with the primary, its subscribers would
 * never hear of a change that has happened.
 *
 * RULES.
 *   1. Such messages are part of the request's entry. A request that publishes is a write, and waits for its commit even at level ONE.
 *   2. The primary sends them to the subscribers' nodes after the commit and before the reply, with the position of the entry.
 *   3. A new primary cannot know what its predecessor has sent, so it sends the messages of the latest entries again.
 *   4. A node delivers only messages whose position is beyond the last one that it has seen (routing/pubsub/message-inbox.ts).
 *      When its subscriptions change, the primary sends it the latest position alone, so that new subscribers get no messages
 *      from before their time. Those that the primary has never heard of rely on the time of the entry (message-times.ts).
 *   5. Other messages need no commit. But they wait behind pending ones, so that each publisher's order is kept, unless the
 *      primary lacks a quorum or too many are waiting. One that follows a logged message in the open batch is logged too.
 *
 * EXAMPLE. A commits entries 7 and 8, which have messages, and is killed after it has sent those of 7 to C. B is elected, and sends
 * those of both. C drops the first and delivers the second.
 */

import type { Position } from '../../../raft/log/position.ts'
import type { Shard } from '../../../raft/shard.ts'
import { ByteWriter } from '../../../store/byte-writer.ts'
import type { SlotRoles } from '../roles/slot-roles.ts'
import { mayWrite, type ShardRole } from '../roles/slot-roles.ts'
import { messagesOf } from '../store/batch-layout.ts'
import { spanOf } from '../store/payload-span.ts'
import type { MessageTimes } from './message-times.ts'
import type { MessagePosition } from './pubsub-codec.ts'

export interface PendingMessagesDeps {
  readonly roles: SlotRoles
  readonly times: MessageTimes
  readonly onReady: (messages: Buffer, position: MessagePosition | undefined, publishedMs: number) => void
  isUnlogged(): boolean
}

/** Messages outside the log that were published within one millisecond. */
interface Followers {
  readonly out: ByteWriter
  /** What they count against the limit. */
  bytes: number
  publishedMs: number
}

interface PendingEntry {
  readonly index: number
  readonly messages: Buffer
  readonly publishedMs: number
  /** The messages outside the log that were published after these. */
  followers: Followers[] | null
}

/**
 * How far a new primary looks back beyond its commit index. Publishers are paused when a node lags by one megabyte
 * (routing/pubsub/outbound-streams.ts), so its predecessor cannot have owed more to any node that was responding.
 */
const [RESENT_BYTES_MAX, RESENT_ENTRIES_MAX] = [4 * 2 ** 20, 16_384]
/** The open batch cannot be sent while a script runs, however much that publishes. A single message may be larger. */
const OPEN_BYTES_MAX = 64 * 2 ** 20
const FOLLOWER_BYTES_MAX = 8 * 2 ** 20

export class PendingMessages {
  /** The messages of the open batch. */
  readonly out = new ByteWriter()
  readonly #deps: PendingMessagesDeps
  readonly #shard: Shard
  #queue: PendingEntry[] = []
  /** The term in which this node was last elected. */
  #term = 0
  #followerBytes = 0
  /** What this node knew to be committed when it was elected. Undefined once it has begun to serve. */
  #inheritedCommitIndex: number | undefined
  /** Where the messages of the running request begin in `out`, or -1 if it has none. */
  #requestStart = -1

  constructor(deps: PendingMessagesDeps, shard: Shard) {
    this.#deps = deps
    this.#shard = shard
  }

  get hasPending(): boolean {
    return this.#queue.length > 0 || this.out.length > 0
  }

  /** Whether the running request has logged a message. */
  get isPublishing(): boolean {
    return this.#requestStart !== -1
  }

  get mayAppend(): boolean {
    return mayWrite(this.#role()) && !this.#deps.isUnlogged()
  }

  hasRoomFor(bytes: number): boolean {
    return this.out.length === 0 || this.out.length + bytes <= OPEN_BYTES_MAX
  }

  writerFor(isLogged: boolean, bytes: number): ByteWriter | null {
    const { out } = this
    if (isLogged && this.mayAppend) return this.#joinOpenBatch()
    const last = this.#queue.at(-1)
    if (last === undefined && out.length === 0) return null
    if (this.#isStalled() || this.#followerBytes + out.length + bytes > FOLLOWER_BYTES_MAX) {
      this.#releaseFollowers()
      return null
    }
    // Later messages of the open batch must not overtake this one.
    if (out.length > 0) return this.#joinOpenBatch()
    return this.#follow((last!.followers ??= []), bytes)
  }

  #follow(groups: Followers[], bytes: number): ByteWriter {
    const nowMs = this.#shard.state.host.monotonicMs()
    let group = groups.at(-1)
    if (group === undefined || Math.floor(group.publishedMs) !== Math.floor(nowMs)) {
      group = { out: new ByteWriter(), bytes: 0, publishedMs: nowMs }
      groups.push(group)
    }
    group.publishedMs = nowMs
    group.bytes += bytes
    this.#followerBytes += bytes
    return group.out
  }

  #joinOpenBatch(): ByteWriter {
    if (this.#requestStart === -1) this.#requestStart = this.out.length
    return this.out
  }

  discardRequest(): void {
    if (this.#requestStart !== -1) this.out.length = this.#requestStart
    this.endRequest()
  }

  endRequest(): void {
    this.#requestStart = -1
  }

  /** The open batch has become this entry. */
  onProposed(position: Position): void {
    if (this.out.length === 0) return
    const [{ times }, shardId] = [this.#deps, this.#shard.descriptor.id]
    times.add(shardId, position)
    this.#queue.push(this.#pendingEntryAt(position.index, times.of(shardId, position)))
  }

  #pendingEntryAt(index: number, publishedMs: number): PendingEntry {
    const batch = this.#shard.state.log.lastingBatchAt(index)!
    return { index, messages: messagesOf(spanOf(batch))!, publishedMs, followers: null }
  }

  onElected(): void {
    this.#drop()
    this.#term = this.#shard.state.term
    this.#inheritedCommitIndex = this.#shard.state.log.commitIndex
  }

  /** Rule 3. A primary that resumes after a failed transfer continues where it has stopped. */
  beforeServing(): void {
    if (this.#inheritedCommitIndex === undefined) return
    const { descriptor, log } = this.#shard.state
    const { origin } = descriptor
    // Nobody compares the positions of two shards, so the entries from before a forced election would be delivered twice.
    const firstTerm = origin.kind === 'bootstrap' ? 0 : origin.term + 1
    const firstIndex = Math.max(log.baseIndex + 1, this.#inheritedCommitIndex - RESENT_ENTRIES_MAX)
    const found: PendingEntry[] = []
    let bytes = 0
    for (let index = log.lastIndex; index >= firstIndex && bytes < RESENT_BYTES_MAX; index--) {
      const entry = log.entryAt(index)
      const messages = entry.kind === 'batch' && entry.term >= firstTerm && messagesOf(spanOf(entry.bytes))
      if (!messages) continue
      found.push(this.#pendingEntryAt(index, this.#deps.times.ofInherited(descriptor.id, entry)))
      if (index <= this.#inheritedCommitIndex) bytes += messages.length
    }
    this.#queue = found.reverse()
    this.#inheritedCommitIndex = undefined
  }

  /** Call after every step of Raft, before replies are released. */
  release(): void {
    if (this.#queue.length === 0) return
    const { primary, state } = this.#shard
    // The step that commits a split also retires the shard, whose children know nothing of its messages.
    if (primary === null && state.term !== this.#term) return this.#drop()
    const { commitIndex } = state.log
    while (this.#queue.length > 0 && this.#queue[0]!.index <= commitIndex) {
      const entry = this.#queue.shift()!
      this.#deps.onReady(entry.messages, this.#positionAt(entry.index), entry.publishedMs)
      this.#releaseFollowersOf(entry)
    }
    if (primary === null) this.#drop()
    else if (this.#isStalled()) this.#releaseFollowers()
  }

  #role(): ShardRole {
    return this.#deps.roles.shardAt(this.#shard.descriptor.slots.first)!
  }

  #isStalled(): boolean {
    return this.#role().isQuorumLost || this.#role().lacksWriteQuorum
  }

  /** The next primary sends the logged messages, if it has them. */
  #drop(): void {
    this.#releaseFollowers()
    this.#queue = []
  }

  #positionAt(index: number): MessagePosition {
    return { shardId: this.#shard.descriptor.id, index }
  }

  #releaseFollowers(): void {
    if (this.#followerBytes > 0) for (const entry of this.#queue) this.#releaseFollowersOf(entry)
  }

  #releaseFollowersOf(entry: PendingEntry): void {
    const { followers } = entry
    if (followers === null) return
    entry.followers = null
    for (const { bytes, out, publishedMs } of followers) {
      this.#followerBytes -= bytes
      this.#deps.onReady(out.bytes.subarray(0, out.length), undefined, publishedMs)
    }
  }
}
