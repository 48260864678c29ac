/**
 * A primary's view of one other member, and the messages that keep that member current.
 *
 *     probe       The member's position is unknown. The primary asks for it, and sends no batches.
 *     replicate   The member is a prefix of the log. Entries are pipelined, up to a window.
 *     sync        The member has diverged, is not whole, is damaged, or is far behind (../sync/sync-sender.ts).
 *
 * Unlike in Raft, a probe takes a single round trip, because the member reports its position and never truncates its log.
 */

import { empty } from '../../runtime/scheduling/reused-lists.ts'
import { NEVER, TIMINGS } from '../../runtime/scheduling/timings.ts'
import type { Backoff } from '../backoff.ts'
import type { ConfigurationStamp } from '../descriptor.ts'
import { windowBytesOf } from '../limits.ts'
import type { Entry } from '../log/entry.ts'
import type { Position } from '../log/position.ts'
import { type Member, type NodeId, nodeOf } from '../member.ts'
import type { Ack, Append, Reused, SyncReply } from '../messages.ts'
import type { ShardState } from '../shard-state.ts'
import { SyncSender } from '../sync/sync-sender.ts'
import { InFlightAppends } from './in-flight-appends.ts'
import { Throttle } from './throttle.ts'

/** The state of the primary that its appends carry. */
export interface Appender {
  readonly isClaiming: boolean
  readonly mayPropose: boolean
  readonly replicatedIndex: number
  /** Every voter must be sent an append with at least this sequence number. */
  readonly wantedSequence: number
  nextSequence(): number
}

const NO_ENTRIES: readonly Entry[] = []
/**
 * A voter whose acks lag by this many sequence numbers is left out of read rounds. The others may keep confirming them, so
 * nothing else would bound its queue.
 */
const SEQUENCE_LAG_MAX = 2048
const LONG_AGO = Number.NEGATIVE_INFINITY

export class Progress {
  readonly member: Member
  readonly nodeId: NodeId
  mode: 'probe' | 'replicate' | 'sync' = 'probe'
  /** The member has had the entries up to this index as a whole copy. */
  matchIndex = 0
  /** The member was still in this term when it received the append with this sequence number. */
  confirmedSequence = 0
  /** The newest configuration that the member has reported in this term. */
  stamp: ConfigurationStamp = { term: 0, version: 0 }
  /** When the member last acknowledged something new, or this term began. */
  behindSinceMs: number
  /** The member's log reaches back no further than this, where its last sync began. */
  syncBaseIndex = 0
  readonly throttle = new Throttle()
  readonly #state: ShardState
  readonly #primary: Appender
  /** Acks up to this number were meant for an earlier Progress of the same member. */
  readonly #firstSequence: number
  #nextIndex = 0
  #sentSequence = 0
  /** Acks up to this number predate the last change of mode, or a later ack. */
  #staleSequence: number
  readonly #inFlight = new InFlightAppends()
  /** The first append that made the current claim on the current link. */
  #claimSequence = NEVER
  /** What the last append told the member. */
  readonly #sent = { isClaim: false, commitIndex: 0, replicatedIndex: 0, version: 0, atMs: 0 }
  #isAppendDue = true
  #lastProgressMs = LONG_AGO
  /** When the member fell behind the log the last two times. */
  #overrunsMs: [earlier: number, later: number] = [LONG_AGO, LONG_AGO]
  #sync: SyncSender | null = null
  /** A comparison has found a difference that the member's log does not explain. */
  #isDamaged = false
  readonly #syncBackoff: Backoff
  readonly #previous: Reused<Position> = { term: 0, index: 0 }
  readonly #entries: Entry[] = []
  readonly #append: Reused<Append> = {
    type: 'append',
    sequence: 0,
    previous: this.#previous,
    entries: NO_ENTRIES,
    replicatedIndex: 0,
    isClaim: false,
  }

  /** `syncBackoff` belongs to the node, because a node that is killed during a sync comes back as a new member. */
  constructor(state: ShardState, primary: Appender, member: Member, syncBackoff: Backoff) {
    this.#syncBackoff = syncBackoff
    this.#state = state
    this.#primary = primary
    this.member = member
    this.nodeId = nodeOf(member)
    this.behindSinceMs = state.host.monotonicMs()
    this.#firstSequence = this.#staleSequence = primary.nextSequence()
  }

  /** Whether the member can acknowledge new entries. */
  get isReplicating(): boolean {
    return this.mode === 'replicate' && this.#state.isReachable(this.member) && !this.isWithdrawn
  }

  /** The member's disk is bad, so it gets claims and configurations, but no data. */
  get isWithdrawn(): boolean {
    return this.#state.host.membership.isWithdrawn(this.nodeId)
  }

  /** The member is to replace a voter that is still there, so nothing depends on how soon it has the data. */
  get isMove(): boolean {
    return !this.#state.configuration.voters.includes(this.member) && !this.#state.lacksCopies
  }

  /** At most one window behind. */
  get isCaughtUp(): boolean {
    return this.isReplicating && this.#nextIndex > this.#state.log.commitIndex
  }

  /** The member will be at the end of the log once it has processed what has been sent. */
  get isFullySent(): boolean {
    return this.isReplicating && this.#nextIndex > this.#state.log.lastIndex
  }

  /** The member refuses to vote for anybody else until this link fails. The primary's read lease rests on that. */
  get hasAcceptedClaim(): boolean {
    return this.confirmedSequence >= this.#claimSequence
  }

  get hasUnsent(): boolean {
    const hasEntries = this.mode === 'replicate' && this.#nextIndex <= this.#state.log.lastIndex
    const isSyncDue = this.mode === 'sync' && this.#sync === null
    const hasData = (hasEntries || isSyncDue) && !this.isWithdrawn
    return (hasData || this.#isAppendDue) && this.#state.isReachable(this.member)
  }

  get sync(): SyncSender | null {
    return this.#sync
  }

  get advancingSync(): SyncSender | null {
    return this.#sync !== null && this.#isAdvancing() ? this.#sync : null
  }

  /**
   * The entries after this index should stay in the log even if that slows writers. Otherwise a sync under load would fall
   * behind the log and restart forever, and so would a member that is persistently slow.
   */
  get neededAfterIndex(): number | null {
    if (!this.#isAdvancing()) return null
    if (this.#sync !== null) return this.#sync.answeredIndex
    const isHabituallySlow = this.#state.host.monotonicMs() - this.#overrunsMs[0] < TIMINGS.overrunWindowMs
    return this.mode === 'replicate' && isHabituallySlow ? this.matchIndex : null
  }

  #isAdvancing(): boolean {
    return this.#state.host.monotonicMs() - this.#lastProgressMs < TIMINGS.stallMs
  }

  /** Starts a sync of a member whose position is right, but whose data is not. */
  repair(): void {
    if (this.mode !== 'replicate') return
    this.#setMode('sync')
    this.#isDamaged = true
  }

  /** Called when the member leaves the configuration. */
  stop(): void {
    if (this.#sync !== null) this.#onSyncFailed()
  }

  onLinkChanged(): void {
    this.#claimSequence = NEVER
    this.#isAppendDue = true
    if (this.#sync === null) this.#probe()
    else this.#sync.resend()
  }

  onAck({ isAccepted, isWhole, position, sequence }: Ack, stamp: ConfigurationStamp): void {
    const { host, log } = this.#state
    if (sequence <= Math.max(this.#firstSequence, this.confirmedSequence) || sequence > this.#sentSequence)
      return
    this.confirmedSequence = sequence
    this.stamp = stamp
    const isPrefix = isWhole && log.contains(position)
    if (isPrefix && position.index > this.matchIndex) {
      this.matchIndex = position.index
      this.#lastProgressMs = this.behindSinceMs = host.monotonicMs()
    }
    if (sequence <= this.#staleSequence || this.mode === 'sync') return
    if (this.mode === 'replicate' && isAccepted) this.#inFlight.onAck(sequence)
    else if (isPrefix && this.#mayReplayAfter(position.index)) {
      this.#setMode('replicate')
      this.#nextIndex = position.index + 1
      // The member has ignored the commit index of a refused append.
      if (!isAccepted) this.#isAppendDue = true
    } else this.#setMode('sync')
  }

  /** A new member gets a long history as a sync, because only a sync stops if the data does not fit into its memory. */
  #mayReplayAfter(index: number): boolean {
    const { host, log } = this.#state
    if (index > 0 || log.baseIndex > 0) return index >= log.baseIndex
    const committedBytes = log.bytes - log.bytesAfter(log.commitIndex)
    return committedBytes <= windowBytesOf(host.limits)
  }

  onSyncReply(reply: SyncReply): void {
    const sync = this.#sync
    if (sync === null || !sync.expects(reply)) return
    if (reply.result === 'aborted') return this.#onSyncFailed()
    this.#lastProgressMs = this.#state.host.monotonicMs()
    if (reply.result !== 'whole') return sync.onNeeds(reply.result)
    this.#syncBackoff.reset()
    this.#isDamaged = false
    this.#state.host.counters.syncsCompleted++
    this.matchIndex = Math.max(this.matchIndex, sync.lastIndex)
    this.#setMode('replicate')
    this.#nextIndex = sync.lastIndex + 1
    this.#isAppendDue = true
  }

  /** Schedules what is not urgent: retries, and news that no entry has carried to the member. */
  tick(nowMs: number): void {
    const { configuration, log } = this.#state
    const sent = this.#sent
    const isAnswered = this.confirmedSequence >= this.#sentSequence
    const hasNews =
      sent.version !== configuration.version ||
      (this.mode === 'replicate' &&
        (sent.commitIndex !== log.commitIndex || sent.replicatedIndex !== this.#primary.replicatedIndex))
    if (isAnswered ? hasNews : nowMs - sent.atMs >= TIMINGS.retryMs) this.#isAppendDue = true
    this.#sync?.tick(nowMs)
  }

  flush(isVoter: boolean): void {
    const { host, log } = this.#state
    if (this.#sync?.isOverrun) this.#onSyncFailed()
    if (!this.#state.isReachable(this.member)) return
    if (this.mode === 'replicate' && this.#nextIndex <= log.baseIndex) {
      this.#overrunsMs = [this.#overrunsMs[1], host.monotonicMs()]
      // A sync may slow writers, so it must not begin before the member has shown that it responds.
      this.#probe()
    }
    const { isWithdrawn } = this
    if (this.mode === 'replicate' && !isWithdrawn) {
      while (this.#nextIndex <= log.lastIndex && this.#inFlight.hasRoom(host.limits)) {
        this.#sendAppend(log.slice(this.#nextIndex, host.limits.messageBytes, this.#entries))
        empty(this.#entries)
      }
    }
    const isLagging = this.#sentSequence - this.confirmedSequence >= SEQUENCE_LAG_MAX
    const isConfirmationWanted = isVoter && !isLagging && this.#sentSequence < this.#primary.wantedSequence
    if (this.#isAppendDue || isConfirmationWanted || this.#sent.isClaim !== this.#primary.isClaiming)
      this.#sendAppend(this.mode === 'probe' ? this.#probeEntries() : NO_ENTRIES)
    if (this.mode === 'sync' && this.#state.isWhole && !isWithdrawn) this.#flushSync()
  }

  /** After an election, most members lack only `start`. Sending it at once saves a round trip of the failover. */
  #probeEntries(): readonly Entry[] {
    const { log } = this.#state
    const last = log.lastIndex > log.commitIndex ? log.entryAt(log.lastIndex) : null
    return last?.kind === 'start' ? [last] : NO_ENTRIES
  }

  #flushSync(): void {
    const { host, log, table } = this.#state
    const nowMs = host.monotonicMs()
    const pacing = this.isMove ? table.moves : null
    if (this.#sync === null) {
      if (!this.#syncBackoff.isDue(nowMs)) return
      if (this.#primary.mayPropose && host.memory.isMakingRoom(this.nodeId)) return
      if (pacing?.admitMove() === false) return
      this.#sync = new SyncSender(this.#state, this.member, this.#primary.nextSequence(), this.#isDamaged)
      this.#state.revision++
      this.syncBaseIndex = log.commitIndex
      this.#lastProgressMs = nowMs
    }
    // A member that has answered everything has not stalled, however long the pacing keeps it waiting.
    if (this.#sync.isAnswered) this.#lastProgressMs = nowMs
    this.#sync.flush(pacing)
  }

  #sendAppend(entries: readonly Entry[]): void {
    const { configuration, host, log } = this.#state
    const { isClaiming: isClaim, replicatedIndex } = this.#primary
    const sequence = this.#primary.nextSequence()
    const previous = this.#previous
    previous.index = this.mode === 'replicate' ? this.#nextIndex - 1 : log.lastIndex - entries.length
    previous.term = log.knownTermAt(previous.index)
    const append = this.#append
    append.sequence = sequence
    append.entries = entries
    append.replicatedIndex = replicatedIndex
    append.isClaim = isClaim
    this.#state.send(this.member, append)
    if (this.mode === 'replicate' && entries.length > 0) {
      this.#inFlight.add(sequence, entries)
      this.#nextIndex += entries.length
    }
    this.#claimSequence = isClaim ? Math.min(this.#claimSequence, sequence) : NEVER
    this.#sentSequence = sequence
    this.#isAppendDue = false
    const sent = this.#sent
    sent.isClaim = isClaim
    sent.commitIndex = log.commitIndex
    sent.replicatedIndex = replicatedIndex
    sent.version = configuration.version
    sent.atMs = host.monotonicMs()
  }

  /** The member may have become whole after all, with only its reply lost, so the next step is a probe. */
  #onSyncFailed(): void {
    this.#state.host.counters.syncsFailed++
    this.#syncBackoff.pause(this.#state.host.monotonicMs())
    this.#probe()
  }

  #probe(): void {
    this.#setMode('probe')
    this.#isAppendDue = true
  }

  #setMode(mode: Progress['mode']): void {
    this.mode = mode
    this.#state.revision++
    this.#staleSequence = this.#sentSequence
    this.#inFlight.clear()
    this.#sync?.close()
    this.#sync = null
  }
}
