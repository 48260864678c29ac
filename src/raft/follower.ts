/**
 * The replica's side of replication: appends entries, receives syncs, and remembers whether its primary is working.
 */
import { checksumOf } from './checksum.ts'
import { membersOf } from './descriptor.ts'
import type { Entry } from './log/entry.ts'
import { comparePositions, type Position } from './log/position.ts'
import { RaftLog } from './log/raft-log.ts'
import { type Member, nodeOf } from './member.ts'
import type { Ack, Append, CatchUp, Check, Reused, Sync } from './messages.ts'
import type { ShardState } from './shard-state.ts'
import { SyncReceiver } from './sync/sync-receiver.ts'

/** Lives for one term. */
export class Follower {
  /** The primary that has claimed this term on the current link. While there is one, this member starts no election. */
  workingPrimary: Member | null = null
  /** All members have the entries up to this index. */
  replicatedIndex = 0
  /** Whether the primary's entries are being applied. Not while this member has or awaits a sync. */
  isApplying = false
  readonly #state: ShardState
  #sync: SyncReceiver | null = null
  #lastSession = 0
  readonly #position: Reused<Position> = { term: 0, index: 0 }
  readonly #ack: Reused<Ack> = {
    type: 'ack',
    sequence: 0,
    isAccepted: false,
    position: this.#position,
    isWhole: false,
  }

  constructor(state: ShardState) {
    this.#state = state
  }

  onAppend(from: Member, append: Append, commit: Position): void {
    const state = this.#state
    const { host, log } = state
    const { entries, previous, sequence } = append
    this.#setWorkingPrimary(append.isClaim ? from : null)
    const isAccepted = !state.isOverfullLearner && this.#isContinuedBy(previous, entries)
    const acksFirst = isAccepted && this.#mayAckBeforeApplying(entries)
    if (acksFirst) this.#sendAck(from, sequence, true, entries[entries.length - 1]!, true)
    this.isApplying = isAccepted
    if (isAccepted) {
      this.#append(entries)
      log.commitThrough(Math.min(commit.index, log.lastIndex))
      state.provisionalUntilMs = Number.NEGATIVE_INFINITY
      this.replicatedIndex = append.replicatedIndex
      log.trimToFit(host.limits, this.replicatedIndex)
    }
    if (acksFirst) return
    // A learner without memory is left to a sync, which waits for evictions and is retried with a backoff.
    const isWhole = state.isWhole && !state.isOverfullLearner
    this.#sendAck(from, sequence, isAccepted && isWhole, log.last, isWhole)
  }

  /**
   * Nothing can run between such an ack and the entries' application, so the primary's replies need not wait for that. A crash in
   * between loses no more than one just after it, unless the member has a disk. A learner may run out of memory, which a voter ignores.
   * If the copy turns out to be damaged, the log still has the entries, and the next ack reports the damage.
   */
  #mayAckBeforeApplying(entries: readonly Entry[]): boolean {
    const { host, isVoter } = this.#state
    if (entries.length === 0 || host.disk !== null || !isVoter) return false
    for (const entry of entries)
      if (entry.kind !== 'batch' || !host.store.fitsAnyCopy(entry.bytes)) return false
    return true
  }

  #sendAck(to: Member, sequence: number, isAccepted: boolean, position: Position, isWhole: boolean): void {
    const ack = this.#ack
    ack.sequence = sequence
    ack.isAccepted = isAccepted
    this.#position.term = position.term
    this.#position.index = position.index
    ack.isWhole = isWhole
    this.#state.send(to, ack)
  }

  #setWorkingPrimary(member: Member | null): void {
    if (member !== this.workingPrimary) this.#state.revision++
    this.workingPrimary = member
  }

  onCheck(from: Member, { keys, position, round }: Check): void {
    const checksum = this.#isWholeAt(position) ? checksumOf(this.#state, keys) : null
    this.#state.send(from, { type: 'check-reply', round, checksum })
  }

  /** Returns whether the entries were appended. */
  onCatchUp({ entries, previous }: CatchUp): boolean {
    const isAccepted = this.#isContinuedBy(previous, entries)
    if (isAccepted) this.#append(entries)
    return isAccepted
  }

  #isContinuedBy(previous: Position, entries: readonly Entry[]): boolean {
    return this.#isWholeAt(previous) && this.#state.log.isContinuedBy(entries)
  }

  #append(entries: readonly Entry[]): void {
    const state = this.#state
    const { descriptor, host } = state
    for (const entry of entries) {
      if (entry.kind === 'batch' && !host.store.applyBatch(entry.bytes, descriptor.slots)) {
        host.counters.entriesNotApplied++
        state.markDamaged()
      }
      state.append(entry)
      // A buffered sync was computed against the copy as it was.
      this.#sync = null
    }
  }

  #isWholeAt(position: Position): boolean {
    return this.#state.isWhole && comparePositions(position, this.#state.log.last) === 0
  }

  onSync(from: Member, sync: Sync, commit: Position): void {
    const { frame, number, session } = sync
    this.isApplying = false
    if (session > this.#lastSession && frame.kind === 'begin') {
      this.#lastSession = session
      this.#sync = new SyncReceiver(this.#state, frame.base)
    }
    const receiver = session === this.#lastSession ? this.#sync : null
    const result = receiver === null ? 'aborted' : receiver.receive(sync, commit)
    if (result === null) return
    if (receiver !== null && (result === 'whole' || result === 'aborted')) this.#sync = null
    this.#state.send(from, { type: 'sync-reply', session, number, result })
  }

  /** Called when the member withdraws its claim, and whenever the link to it changes. */
  endClaimOf(member: Member): void {
    if (this.workingPrimary === member) this.#setWorkingPrimary(null)
  }

  /** Keeps the copy while the removal could be rolled back, while the shard has only one voter, and for a forced election. */
  dropCopyIfRemoved(): void {
    const state = this.#state
    const { configuration, host } = state
    const isEmpty = state.isWhole && state.log.lastIndex === 0 && this.#sync === null
    const mayBeNeeded = !configuration.isCommitted || configuration.awaitsSecondCopy
    if (isEmpty || mayBeNeeded || membersOf(configuration).includes(host.self)) return
    if (!state.hasSurvivingMajority || this.#mayReplacePredecessor()) return
    state.isWhole = host.store.clearGradually(state.descriptor.slots)
    if (state.log.lastIndex > 0) state.log = new RaftLog(host)
    this.#sync = null
  }

  /**
   * A new member may have the copy of its predecessor, from its disk or because that was forgotten. While the predecessor is in the
   * configuration, the copy has not been replaced, and may be the last. And if the node is about to be added again, it needs only
   * what it has missed.
   */
  #mayReplacePredecessor(): boolean {
    const { configuration, descriptor, host } = this.#state
    const nodeIds = [...membersOf(configuration).map(nodeOf), ...host.membership.desiredOwners(descriptor)]
    return nodeIds.includes(nodeOf(host.self))
  }
}
