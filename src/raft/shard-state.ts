/**
 * One member's state in one shard, shared by the roles that it takes in turn: follower, candidate and primary.
 */

import { assertionFailed } from '../runtime/assertion.ts'
import { TIMINGS } from '../runtime/scheduling/timings.ts'
import { Backoff } from './backoff.ts'
import { type Configuration, compareStamps, type Descriptor, type ShardId } from './descriptor.ts'
import type { Host } from './host.ts'
import type { Entry, Seal } from './log/entry.ts'
import { comparePositions, type Position } from './log/position.ts'
import type { RaftLog } from './log/raft-log.ts'
import type { Member, NodeId } from './member.ts'
import type { Body, Header, Reused, ShardMessage } from './messages.ts'
import { hasQuorum } from './quorum.ts'
import type { MovePacing } from './sync/move-pacing.ts'

/** What a shard needs from the node's table of shards. */
export interface TablePorts {
  readonly moves: MovePacing
  readonly pauses: { admit(nowMs: number): boolean }
  send(to: Member, message: ShardMessage): void
  /** Whether a majority of the data nodes has a descriptor of this shard that names the node. */
  isWidelyKnown(shardId: ShardId, nodeId: NodeId): boolean
}

export interface Copy {
  readonly log: RaftLog
  /**
   * A whole copy is exactly the result of the history up to its position. Otherwise the copy is *syncing*: its data is being
   * overwritten, or must be. It serves nothing and acknowledges no entry, but keeps its log for elections (orphaned-log.ts).
   */
  readonly isWhole: boolean
}

const NO_BODY: Body = { type: 'outdated' }

export class ShardState implements Copy {
  readonly host: Host
  readonly table: TablePorts
  descriptor: Descriptor
  /** That of the descriptor. */
  configuration: Configuration
  term: number
  votedFor: Member | null = null
  log: RaftLog
  isWhole: boolean
  /** The latest position known to be committed. Unlike `log.commitIndex`, it may lie beyond this copy. */
  commit: Position
  /** After a restart as the same member: until when its votes are provisional, unless it follows a primary sooner. */
  provisionalUntilMs = Number.NEGATIVE_INFINITY
  /** A failed transfer ends the term, so this must outlive the primary. */
  readonly transferBackoff = new Backoff(TIMINGS.voluntaryBackoffMs, TIMINGS.voluntaryBackoffMsMax)
  /**
   * Increases when anything changes that the routing of requests depends on, unless a tick or a link has changed it. The appends, acks
   * and commits of ordinary writes do not. The node decides its role in the shard again only then (roles/shard-route.ts).
   */
  revision = 0
  readonly #message: { readonly type: 'shard'; readonly header: Reused<Header>; body: Body }

  constructor(host: Host, table: TablePorts, descriptor: Descriptor, { isWhole, log }: Copy) {
    this.host = host
    this.table = table
    this.descriptor = descriptor
    this.configuration = descriptor.configuration
    this.term = descriptor.configuration.term
    this.log = log
    this.isWhole = isWhole
    this.commit = log.positionAt(log.commitIndex)
    const { commit, configuration, term } = this
    const header = { shardId: descriptor.id, term, configuration, commit }
    this.#message = { type: 'shard', header, body: NO_BODY }
  }

  /** A log outlives a forced election, but its seal applies only to the shard that appended it. */
  get seal(): Seal | null {
    const { seal } = this.log
    return seal?.shardId === this.descriptor.id ? seal : null
  }

  get isVoter(): boolean {
    return this.configuration.voters.includes(this.host.self)
  }

  /** False if so many voters are gone that only a forced election can help. */
  get hasSurvivingMajority(): boolean {
    return hasQuorum(this.configuration, (voter) => !this.host.membership.isGone(voter))
  }

  /** Whether a new copy would restore redundancy. Otherwise it is only a move. */
  get lacksCopies(): boolean {
    const reachable = this.configuration.voters.filter((voter) => this.isReachable(voter))
    return reachable.length < this.host.membership.desiredOwners(this.descriptor).length
  }

  /**
   * The gate. Below a committed position, this copy cannot be the best one in any majority, so no election needs it to be
   * whole.
   */
  get mayOverwriteCopy(): boolean {
    return this.log.lastIndex === 0 || comparePositions(this.log.last, this.commit) < 0
  }

  /**
   * Whether a sync must stop for lack of memory. A primary can evict nothing until it has committed an entry, which may take this
   * voter's acknowledgment. Until then, exceeding the limit is the only way to end the outage.
   */
  get isOutOfMemory(): boolean {
    return this.host.store.isFull && (!this.isVoter || this.commit.term === this.term)
  }

  /** Such a learner must not be promoted. A voter takes every entry, because the deletions that would help it are among them. */
  get isOverfullLearner(): boolean {
    return !this.isVoter && this.host.store.isFull
  }

  isReachable(member: Member): boolean {
    const { host } = this
    return member === host.self || (host.isLinked(member) && !host.membership.isGone(member))
  }

  /** The store must have applied the entry. */
  append(entry: Entry): void {
    this.host.disk?.writeEntry(this.descriptor.id, entry)
    this.log.append(entry)
    if (entry.kind !== 'batch') this.revision++
  }

  /** The store is no longer the result of the log, so this copy needs a sync. */
  markDamaged(): void {
    this.isWhole = false
    this.revision++
  }

  enterTerm(term: number): void {
    if (term <= this.term) assertionFailed('The term must increase.', { term, previous: this.term })
    this.term = term
    this.votedFor = null
    this.revision++
  }

  setConfiguration(configuration: Configuration): void {
    const { term, version } = configuration
    if (compareStamps(configuration, this.configuration) <= 0 || term > this.term)
      assertionFailed('A configuration must be newer, and not from a future term.', { term, version })
    this.descriptor = { ...this.descriptor, configuration }
    this.configuration = configuration
    this.revision++
  }

  learnCommit(position: Position): void {
    const { log } = this
    const { index, term } = position
    if (comparePositions(position, this.commit) > 0) this.commit = { term, index }
    if (index > log.commitIndex && this.isWhole && log.contains(position)) log.commitThrough(index)
  }

  send(to: Member, body: Body): void {
    const message = this.#message
    const { header } = message
    header.term = this.term
    header.configuration = this.configuration
    header.commit = this.commit
    message.body = body
    this.table.send(to, message)
    // The body of a sync can be large.
    message.body = NO_BODY
  }
}
