/**
 * Implements ReadIndex for commands that produce no effects. The primary runs such a command immediately, but holds the
 * reply until three conditions are met:
 *
 * 1. A quorum of the slot's owners has every effect that the primary sent earlier.
 * 2. After the command ran, a quorum of owners voted that this node is still the slot's primary in this term.
 * 3. The state that the command saw was written in this term. If not, the primary first gives it a new version (Raft
 *    5.4.2).
 *
 *   commands -> end of loop iteration -> { u16 slot | u32 term }* to each owner -> refused slots -> replies are sent
 *
 * Two kinds of replies get their votes implicitly and need no request (`joinWithoutRound`). A coordinator that is an
 * owner votes by forwarding the request. In single-primary mode, owners that acknowledge a write also vote for that
 * request's reads.
 *
 * No per-key data is sent. Each owner group has one request in flight at a time, and commands that run meanwhile share
 * the next one. Votes are counted against the owners and term at the time the command ran, never later ones.
 */

import { assertionFailed } from '../../assertion.ts'
import { empty } from '../../scheduling/reused-lists.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { KeyState } from '../../store/key-state.ts'
import type { Outcome, PeerReply } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import type { OwnerDeps } from '../owner-queries/key-pull.ts'
import { applyFlushMarks, writeFlushMarks } from '../owner-queries/slot-summary.ts'
import { type Group, RERANK_INTERVAL_MS } from '../ownership/owners-table.ts'
import { SERVING } from '../ownership/slot-roles.ts'
import type { KeyName } from '../peer-port.ts'
import type { Batches } from '../writes/batches.ts'
import { EffectReader } from '../writes/effect-reader.ts'
import { Barrier } from '../writes/reply-barrier.ts'
import { predatesPurgeHorizon } from '../writes/zombie-rule.ts'
import type { OrphanedWrites } from './orphaned-writes.ts'
import type { ReadRepair } from './read-repair.ts'

export interface ReadIndexDeps extends OwnerDeps {
  readonly batches: Batches
  readonly orphans: OrphanedWrites
  readonly readRepair: ReadRepair
  /** Checks a possibly deleted key (zombie-check.ts). Calls `done` asynchronously. */
  resolvePossiblyDeleted(key: KeyName, done: (isAlive: boolean) => void): void
}

export interface ReadIndexLimits {
  /**
   * A reply that no quorum has confirmed after this long is refused. Measured with `pausableMs`, which excludes time in
   * which a peer is busy with a long command.
   */
  confirmMs: number
  /** Timeout before a vote request is retried. */
  requestMs: number
  /** Limit on waiting replies, counted once per slot. Further ones are refused immediately. */
  waitingMax: number
}

/** Replies that depend on one slot and require the same owners. */
interface PendingRead {
  readonly slot: number
  readonly term: number
  readonly group: Group
  readonly wantsAll: boolean
  readonly sinceMs: number
  readonly barriers: Barrier[]
  /** The slot's `#lostVersionOf` when the first of the commands ran. */
  lostVersion: number
  /** Number of owners that replied without voting for this node. */
  refusals: number
}

/** One request for votes to the owners of some slots. */
interface Round {
  readonly group: Group
  readonly wantsAll: boolean
  readonly reads: readonly PendingRead[]
  readonly sinceMs: number
  /** Owners that are queried only if the others do not provide enough votes. */
  backups: readonly string[]
  replyCount: number
  failures: number
  isReplicated: boolean
}

/** The order in which the owners of a group are queried: those that formed the latest quorum come first. */
interface Ranking {
  readonly peerIds: string[]
  rerankedMs: number
}

type PendingReads = Map<Group, Map<number, PendingRead>>

/** Backup owners are queried if the others have not replied within this time. */
const HEDGE_DELAY_MS = 50
/** Bytes of each refused slot in a reply. */
const REFUSED_BYTES = 6

export class ReadIndex {
  limits: ReadIndexLimits = { confirmMs: 2000, requestMs: 500, waitingMax: 262_144 }
  readonly counters = { replies: 0, rounds: 0, renewed: 0, refused: 0, overflowed: 0 }
  /** Waiting replies, counted once for each of their slots. */
  waiting = 0
  readonly #deps: ReadIndexDeps
  readonly #keyState: KeyState
  /** Slots read since the last `join`. */
  readonly #slots: number[] = []
  #possiblyDeleted: { name: KeyName; slot: number }[] = []
  #wantsAll = false
  /** Reads for the next round: those that require a quorum, and those that require all owners. */
  readonly #next: PendingReads = new Map()
  readonly #nextRequiringAll: PendingReads = new Map()
  /** The in-flight round of each owner group. The group's next round waits for it. */
  readonly #inFlight = new Map<Group, Round>()
  readonly #rankings = new WeakMap<Group, Ranking>()
  /** Rounds that still have an outstanding request or a waiting reply. */
  readonly #rounds = new Set<Round>()
  /** Reads that got too few votes, to be retried on the next tick. */
  #toRetry: PendingRead[] = []
  /** By slot: the newest version in a batch that will never commit. */
  readonly #uncommitted = new Map<number, number>()
  /** By owner: the newest flush mark (version of the last FLUSHDB) it was sent. */
  readonly #flushMarksSent = new Map<string, number>()
  readonly #body = new ByteWriter()

  constructor(deps: ReadIndexDeps) {
    this.#deps = deps
    this.#keyState = new KeyState(deps.space)
    bindVotes(deps)
  }

  /** Has a command without effects run since the last reply? */
  get hasNoted(): boolean {
    return this.#slots.length > 0
  }

  get confirmsAllReplies(): boolean {
    return false
  }

  /** May another node hold a write that was never acknowledged, and that this node has not seen (orphaned-writes.ts)? */
  get mayHaveOrphans(): boolean {
    return this.#deps.orphans.mayExist
  }

  /** Records that a command read this key without changing it. `isWrite` is set for a write command that was a no-op. */
  note(
    database: number,
    key: Buffer,
    start: number,
    end: number,
    slot: number,
    wantsAll: boolean,
    isWrite = false,
  ): void {
    const { batches, roles } = this.#deps
    const peerIds = roles.peersOf(slot)
    if (peerIds.length === 0) return
    if (wantsAll)
      this.#deps.readRepair.compare({ database, key: Buffer.from(key.subarray(start, end)) }, peerIds)
    this.noteSlot(slot)
    this.#wantsAll ||= wantsAll
    const hadTouched = batches.hasTouched
    // Only the primary has a term to write under.
    if (roles.roles[slot] === SERVING) this.#ensureCurrentTerm(database, key, start, end, slot, isWrite)
    // The client wrote nothing. Its reply waits for the vote round, which already covers this batch.
    if (!hadTouched) batches.forgetTouched()
  }

  /** Like `note`, but without condition 3, so that a read at level ONE never rewrites a key. */
  noteSlot(slot: number): void {
    if (this.#slots.at(-1) !== slot) this.#slots.push(slot)
  }

  /** Makes the barrier wait for votes on all reads recorded since the last reply. */
  join(barrier: Barrier): void {
    const { space } = this.#deps
    for (const slot of this.#slots) this.#add(slot, space.terms[slot]!, barrier, this.#wantsAll)
    for (const { name, slot } of this.#possiblyDeleted) this.#resolve(name, slot, barrier, this.#wantsAll)
    this.forget()
    this.#deps.wake()
  }

  /**
   * Returns true if the recorded reads get their votes implicitly, and then makes the reply depend on the uncommitted
   * batches. `voterId` is the coordinator, if it had promised the slot to this node when it received the request. Any
   * later primary needs a promise from that node or this one, so it cannot have committed anything by then.
   */
  joinWithoutRound(isWrite: boolean, voterId: string | undefined): boolean {
    const { batches, claims, roles, space } = this.#deps
    const slots = this.#slots
    const slot = slots[0]!
    const isServed = roles.roles[slot] === SERVING && claims.termOf(slot) === space.terms[slot]
    if (
      !isServed ||
      this.#wantsAll ||
      this.#possiblyDeleted.length > 0 ||
      (!roles.isSinglePrimary && slots.length > 1)
    )
      return false
    const { acksForQuorum, peerIds } = roles.groups[roles.groupOf[slot]!]!
    const hasVote = voterId !== undefined && acksForQuorum === 1 && peerIds.includes(voterId)
    if (!hasVote && !(isWrite && roles.isSinglePrimary)) return false
    for (const peerId of peerIds)
      if (this.#lacksFlushMarks(peerId) && (!hasVote || peerId === voterId)) return false
    batches.touchUncommitted(slot)
    this.counters.replies++
    this.forget()
    return true
  }

  /** A flush produces no effects, so an owner that missed it learns of it from the flush marks in a vote request. */
  #lacksFlushMarks(peerId: string): boolean {
    const mark = this.#latestFlushMark
    return mark !== 0 && mark > (this.#flushMarksSent.get(peerId) ?? 0)
  }

  get #latestFlushMark(): number {
    const versions = this.#deps.space.tombstones?.flushVersion
    let mark = 0
    if (versions !== undefined)
      for (let at = 0; at < versions.length; at++) if (versions[at]! > mark) mark = versions[at]!
    return mark
  }

  forget(): void {
    empty(this.#slots)
    this.#wantsAll = false
    if (this.#possiblyDeleted.length > 0) this.#possiblyDeleted = []
  }

  /** Called at the end of an event loop iteration, after its effects have been sent. */
  flush(): void {
    if (this.#next.size + this.#nextRequiringAll.size === 0) return
    for (const [group, reads] of this.#next) {
      if (this.#inFlight.has(group)) continue
      this.#next.delete(group)
      this.#query(group, false, reads)
    }
    for (const [group, reads] of this.#nextRequiringAll) this.#query(group, true, reads)
    if (this.#nextRequiringAll.size > 0) this.#nextRequiringAll.clear()
  }

  /** Checks with a quorum that this node is still the primary of these slots. */
  confirm(slots: readonly number[], done: (isConfirmed: boolean) => void): void {
    const barrier = new Barrier(false, { onConfirmed: () => done(true), onUnconfirmed: () => done(false) })
    for (const slot of slots) this.#add(slot, this.#deps.space.terms[slot]!, barrier, false)
    barrier.seal()
    this.#deps.wake()
  }

  /** Makes the barrier wait for all currently waiting replies. */
  joinWaiting(barrier: Barrier): void {
    const queued = [...this.#next.values(), ...this.#nextRequiringAll.values()].flatMap((bySlot) => [
      ...bySlot.values(),
    ])
    const inFlight = [...this.#rounds].flatMap(({ reads }) => reads)
    for (const { barriers } of [...this.#toRetry, ...queued, ...inFlight]) {
      if (barriers.length === 0) continue
      barrier.expectOneMore()
      barriers.push(barrier)
      this.waiting++
    }
  }

  onTick(nowMs: number): void {
    for (const round of this.#rounds) if (nowMs - round.sinceMs >= HEDGE_DELAY_MS) this.#queryBackups(round)
    if (this.#toRetry.length === 0) return
    const toRetry = this.#toRetry
    const pausableMs = this.#deps.clock.pausableMs()
    this.#toRetry = []
    for (const read of toRetry) {
      if (pausableMs - read.sinceMs >= this.limits.confirmMs) this.#refuse(read)
      else this.#enqueue(read)
    }
    this.#deps.wake()
  }

  /** Called for local effects that will never commit. Their keys are rewritten before any client reads them. */
  onLost(bytes: Buffer, length: number): void {
    const effects = new EffectReader(bytes, length)
    const { lookAhead } = this.#deps.space
    while (effects.next()) {
      lookAhead.hashKey(bytes, effects.keyStart, effects.keyEnd)
      const { slot } = lookAhead
      this.#uncommitted.set(slot, Math.max(this.#lostVersionOf(slot), effects.version))
    }
  }

  #lostVersionOf(slot: number): number {
    return this.#uncommitted.get(slot) ?? 0
  }

  #ensureCurrentTerm(
    database: number,
    key: Buffer,
    start: number,
    end: number,
    slot: number,
    isWrite: boolean,
  ): void {
    const { effects, space } = this.#deps
    const { tombstones } = space
    const keyState = this.#keyState
    if (space.terms[slot] === 0) assertionFailed('A slot is served only under a claimed term.', { slot })
    keyState.load(database, key, start, end)
    const { presence, ref, term, version } = keyState
    if (presence === 'nothing' && !(isWrite && this.mayHaveOrphans)) return
    const isCurrent = term === space.terms[slot] && version > this.#lostVersionOf(slot)
    if (presence !== 'entry') {
      if (isCurrent && !tombstones!.isUnreplicatedExpiry(database, key, start, end)) return
      effects.renewRemoval(database, key, start, end)
    } else if (isCurrent) return
    else if (predatesPurgeHorizon(space, version) && !this.#deps.completeSlots.isShared(slot)) {
      this.#possiblyDeleted.push({ name: { database, key: Buffer.from(key.subarray(start, end)) }, slot })
      return
    } else effects.renew(ref)
    this.counters.renewed++
  }

  #resolve(name: KeyName, slot: number, barrier: Barrier, wantsAll: boolean): void {
    barrier.expectOneMore()
    const term = this.#deps.space.terms[slot]!
    this.#deps.resolvePossiblyDeleted(name, (isAlive) => {
      const { effects, roles, space } = this.#deps
      this.#keyState.load(name.database, name.key, 0, name.key.length)
      const { presence, ref } = this.#keyState
      const isServed = roles.roles[slot] === SERVING && space.terms[slot] === term
      if (!isAlive || presence !== 'entry' || !isServed) return barrier.onReadRefused()
      effects.renew(ref)
      this.#add(slot, term, barrier, wantsAll)
      barrier.onBatchConfirmed()
      this.#deps.wake()
    })
  }

  #add(slot: number, term: number, barrier: Barrier, wantsAll: boolean): void {
    const { roles } = this.#deps
    barrier.expectOneMore()
    if (this.waiting >= this.limits.waitingMax) {
      this.counters.overflowed++
      return barrier.onReadRefused()
    }
    this.waiting++
    this.counters.replies++
    const group = roles.groups[roles.groupOf[slot]!]!
    const next = wantsAll ? this.#nextRequiringAll : this.#next
    const read = next.get(group)?.get(slot)
    if (read?.term === term) return void read.barriers.push(barrier)
    const sinceMs = this.#deps.clock.pausableMs()
    const lostVersion = this.#lostVersionOf(slot)
    this.#enqueue({ slot, term, group, wantsAll, sinceMs, barriers: [barrier], lostVersion, refusals: 0 })
  }

  #enqueue(read: PendingRead): void {
    const next = read.wantsAll ? this.#nextRequiringAll : this.#next
    let bySlot = next.get(read.group)
    if (bySlot === undefined) next.set(read.group, (bySlot = new Map()))
    const other = bySlot.get(read.slot)
    // The lower of two terms has ended, so replies that depend on it are refused.
    if (other !== undefined && other.term > read.term) return this.#refuse(read)
    bySlot.set(read.slot, read)
    if (other === undefined) return
    if (other.term < read.term) return this.#refuse(other)
    for (const barrier of other.barriers) read.barriers.push(barrier)
    read.lostVersion = Math.min(read.lostVersion, other.lostVersion)
  }

  #query(group: Group, wantsAll: boolean, bySlot: ReadonlyMap<number, PendingRead>): void {
    const { batches, claims } = this.#deps
    const reads: PendingRead[] = []
    for (const read of bySlot.values()) {
      read.refusals = 0
      // A round waits only for batches that can still commit, but the command may have seen one that was lost since.
      const mayBeDirty = this.#lostVersionOf(read.slot) > read.lostVersion
      // This node votes too, and may have promised the slot to another owner since.
      if (claims.termOf(read.slot) === read.term && !mayBeDirty) reads.push(read)
      else this.#refuse(read)
    }
    if (reads.length === 0) return
    this.counters.rounds++
    const { peerIds } = group
    const sinceMs = this.#deps.clock.monotonicMs()
    const ranking = this.#rankingOf(group)
    const isReranking = sinceMs - ranking.rerankedMs >= RERANK_INTERVAL_MS
    if (isReranking) ranking.rerankedMs = sinceMs
    const owners = [...ranking.peerIds]
    const needsAll = wantsAll || peerIds.some((id) => this.#lacksFlushMarks(id) && this.#deps.isPeerAlive(id))
    const backups = owners.splice(needsAll || isReranking ? owners.length : group.acksForQuorum)
    const round: Round = {
      group,
      wantsAll,
      reads,
      sinceMs,
      backups,
      replyCount: 0,
      failures: 0,
      isReplicated: false,
    }
    this.#rounds.add(round)
    if (!wantsAll) this.#inFlight.set(group, round)
    for (const peerId of owners) this.#send(peerId, round)
    const replicated = new Barrier(wantsAll, {
      onConfirmed: () => {
        round.isReplicated = true
        this.#tallyVotes(round)
      },
      onUnconfirmed: () => {
        for (const read of reads) this.#refuse(read)
        this.#tallyVotes(round)
      },
    })
    batches.joinWaiting(replicated, group)
    replicated.seal()
  }

  #rankingOf(group: Group): Ranking {
    let ranking = this.#rankings.get(group)
    if (ranking === undefined) {
      ranking = { peerIds: [...group.peerIds], rerankedMs: this.#deps.clock.monotonicMs() }
      this.#rankings.set(group, ranking)
    }
    return ranking
  }

  #rankFirst(peerId: string, group: Group): void {
    const { peerIds } = this.#rankingOf(group)
    for (let at = peerIds.indexOf(peerId); at > 0; at--) peerIds[at] = peerIds[at - 1]!
    peerIds[0] = peerId
  }

  #queryBackups(round: Round): void {
    const { backups } = round
    round.backups = []
    for (const peerId of backups) this.#send(peerId, round)
  }

  #send(peerId: string, round: Round): void {
    const body = this.#body
    body.clear()
    const mark = this.#latestFlushMark
    const hasMarks = this.#lacksFlushMarks(peerId)
    if (hasMarks) writeFlushMarks(this.#deps.space, body)
    for (const { slot, term } of round.reads) {
      body.u16(slot)
      body.u32(term)
    }
    const done = (outcome: Outcome): void => {
      const isValidReply = outcome.kind === 'reply' && this.#readRefusals(round, outcome)
      if (isValidReply && hasMarks) this.#flushMarksSent.set(peerId, mark)
      if (isValidReply) {
        round.replyCount++
        if (round.replyCount <= round.group.acksForQuorum) this.#rankFirst(peerId, round.group)
      } else round.failures++
      this.#tallyVotes(round)
    }
    const { bytes, length } = body
    this.#deps.peers.request(
      peerId,
      verbs.readIndex,
      [hasMarks],
      bytes,
      this.limits.requestMs,
      done,
      0,
      length,
    )
  }

  /** Records the slots for which an owner refused to vote. Returns false if the reply is malformed. */
  #readRefusals({ reads }: Round, { bytes, end, start }: PeerReply): boolean {
    if ((end - start) % REFUSED_BYTES !== 0) return false
    const input = new ByteReader(bytes, start, end)
    while (!input.isAtEnd) {
      const read = reads[input.u16()]
      const promisedTerm = input.u32()
      if (read === undefined) return false
      read.refusals++
      if (promisedTerm > read.term) this.#deps.noteTerm(read.slot, promisedTerm)
    }
    return true
  }

  #tallyVotes(round: Round): void {
    const { replyCount, failures, group, isReplicated, reads, backups, wantsAll } = round
    const needed = wantsAll ? group.peerIds.length : group.acksForQuorum
    const outstanding = group.peerIds.length - replyCount - failures
    if (2 * needed < group.peerIds.length)
      assertionFailed('A read needs the votes of a majority.', { needed })
    if (outstanding < backups.length)
      assertionFailed('An owner votes once in a round.', { answers: replyCount, failures })
    for (const read of reads) {
      if (read.barriers.length === 0) continue
      const votes = replyCount - read.refusals
      if (votes >= needed && isReplicated) this.#settle(read, true)
      else if (votes + outstanding < needed) this.#retry(read)
      else if (votes + outstanding - backups.length < needed) this.#queryBackups(round)
    }
    const isFinished = reads.every(({ barriers }) => barriers.length === 0)
    if (isFinished) this.#rounds.delete(round)
    // The next round does not wait for unneeded replies or for owners that were never queried.
    const isNextDue = isFinished || replyCount >= needed || outstanding === 0
    if (this.#inFlight.get(group) !== round || !isNextDue) return
    this.#inFlight.delete(group)
    if (this.#next.has(group)) this.#deps.wake()
  }

  #retry(read: PendingRead): void {
    if (this.#deps.claims.termOf(read.slot) !== read.term) return this.#refuse(read)
    this.#toRetry.push({ ...read, barriers: read.barriers.splice(0) })
  }

  #refuse(read: PendingRead): void {
    this.counters.refused += read.barriers.length
    this.#settle(read, false)
  }

  #settle({ barriers }: PendingRead, isConfirmed: boolean): void {
    this.waiting -= barriers.length
    if (this.waiting < 0) assertionFailed('A waiting reply must complete only once.')
    for (const barrier of barriers.splice(0)) {
      if (isConfirmed) barrier.onBatchConfirmed()
      else barrier.onReadRefused()
    }
  }
}

/**
 * Binds the handler for vote requests. The reply lists the slots for which this owner refuses to confirm the requester
 * as primary, each with its promised term.
 */
function bindVotes({ admitEffects, claims, clock, handlers, replica, roles, space }: OwnerDeps): void {
  const onFlush = (database: number, version: number) => replica.onFlush(database, version, clock.wallMs())
  const refused = new ByteWriter()
  handlers.bind('read-index', (from, { bytes, correlation, end, fields, start }) => {
    const hasFlushMarks = fields[0]
    const input = new ByteReader(bytes, start, end)
    const isValid = !hasFlushMarks || applyFlushMarks(input, space, onFlush)
    refused.clear()
    for (let index = 0; !input.isAtEnd && !input.isBroken; index++) {
      const slot = input.u16()
      const term = input.u32()
      if (slot >= SLOT_COUNT || index >= SLOT_COUNT) input.isBroken = true
      if (input.isBroken) break
      // A vote is a promise, so an owner votes only after recovering its earlier promises.
      if (roles.owns(slot) && claims.isInformed(slot) && admitEffects(slot, from.peer.id, term)) continue
      refused.u16(index)
      refused.u32(claims.termOf(slot))
    }
    if (!isValid || input.isBroken) from.fail(correlation, 'not a list of slots')
    else from.reply(correlation, [], refused.bytes, 0, refused.length)
  })
}
