/**
 * Handles other owners' queries about this node's slots: summaries, version lists, key versions, full entries, which
 * offered keys this node lacks, and which of their entries have been deleted.
 *
 * A digest query may also claim slots, that is, request a vote to become their primary. After granting a claim, this
 * owner refuses effects from earlier claimants, so the reply covers everything they can ever commit with its
 * acknowledgment. Effects still waiting for a full entry could yet be acknowledged, so a claim on their slot is granted
 * only after that entry has arrived.
 *
 * Digest replies also carry flush marks (each database's last FLUSHDB version), purge marks and the state of tails.
 * Both nodes must have the same placement hash (`fingerprint`).
 */

import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { KeyState } from '../../store/key-state.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { payloadBytesMax } from '../../transport/frame.ts'
import type { FrameOf, PeerChannel } from '../../transport/link-ports.ts'
import type { StableWrites } from '../ownership/context.ts'
import { KeyNames, READ_AS_CLAIMANT, READ_AUTHORITATIVE, READ_VERSIONS } from '../peer-port.ts'
import {
  dropIfOversized,
  listEntries,
  listRemovals,
  VersionList,
  writeKeyState,
} from '../writes/entry-transfer.ts'
import { isDeleted, isPossiblyDeleted } from '../writes/zombie-rule.ts'
import { DigestReplyWriter, PRE_VOTE, QueryReader } from './digest-query-codec.ts'
import type { OwnerDeps } from './key-pull.ts'
import {
  AWAITS_PAST_OWNERS,
  applyFlushMarks,
  COMPLETE,
  GRANTED,
  HELD,
  OWNED,
  SlotSummary,
  writeFlushMarks,
} from './slot-summary.ts'

/** Key states in a reply. An absent key is reported with its database's flush version, or 0. */
export const KEY_STATE_ABSENT = 0
export const KEY_STATE_ENTRY = 1
export const KEY_STATE_TOMBSTONE = 2
/** This node's copy of the slot is incomplete: it has not been recovered, so it may lack committed writes. */
export const KEY_STATE_UNKNOWN = 3

/** How long the mean slot size is cached. An ownership change triggers hundreds of queries. */
const MEAN_SIZE_CACHE_MS = 250
const NO_SUMMARY = new SlotSummary()

export interface OwnerReplyLimits {
  /** Soft limit on entry bytes per reply. The requester fetches the remainder with another request. */
  entriesBytes: number
  /** Larger entries do not fit in a frame and are treated as unknown. */
  entryBytesMax: number
}

export interface OwnerRepliesDeps extends OwnerDeps {
  readonly leases: StableWrites
  /** The slots that this node no longer owns (rebalance/migrating-slots.ts). */
  readonly migrating: { isHeld(slot: number): boolean; neededPastOwners(slot: number): boolean }
}

export class OwnerReplies {
  limits: OwnerReplyLimits = { entriesBytes: 1024 * 1024, entryBytesMax: payloadBytesMax }
  readonly counters = { outclaimed: 0, oversized: 0 }
  readonly #deps: OwnerRepliesDeps
  readonly #keyState: KeyState
  readonly #summary = new SlotSummary()
  readonly #out = new ByteWriter()
  /** Caches whether the claimant is accepted for one owner list, which adjacent slots usually share. */
  #owners: readonly string[] | null = null
  #isAccepted = false
  #mean = { bytes: 0, untilMs: Number.NEGATIVE_INFINITY }
  /** For each call of `holdVotes` that is in effect, the votes that wait for it. */
  readonly #voteHolds = new Set<(() => void)[]>()

  constructor(deps: OwnerRepliesDeps) {
    this.#deps = deps
    this.#keyState = new KeyState(deps.space)
    deps.handlers.bind('digests', (from, frame) => this.#onDigests(from, frame))
    deps.handlers.bind('versions', (from, frame) => this.#onVersions(from, frame))
    deps.handlers.bind('offer', (from, frame) => this.#onOffer(from, frame))
    deps.handlers.bind('read', (from, frame) => this.#onRead(from, frame))
  }

  /** Delays the replies to claims until the returned function is first called. */
  holdVotes(): () => void {
    const held: (() => void)[] = []
    this.#voteHolds.add(held)
    return () => {
      if (!this.#voteHolds.delete(held)) return
      for (const send of held) this.#voteAfterLeases(send)
      this.#deps.wake()
    }
  }

  /** The claimant must not write while a lease that depends on this node is valid (rule 5 in granted-leases.ts). */
  #voteAfterLeases(send: () => void): void {
    const [held] = this.#voteHolds
    if (held !== undefined) held.push(send)
    else if (this.#deps.leases.isHolding) this.#deps.leases.whenStable(send)
    else send()
  }

  #onDigests(from: PeerChannel, { correlation, fields, bytes, start, end }: FrameOf<'digests'>): void {
    const [fingerprint] = fields
    if (fingerprint !== this.#deps.fingerprint()) return from.fail(correlation, 'placement differs')
    const { claims, replica, space } = this.#deps
    const nowMs = this.#begin()
    const input = new ByteReader(bytes, start, end)
    const flush = (database: number, version: number) => replica.onFlush(database, version, nowMs)
    if (!applyFlushMarks(input, space, flush)) return from.fail(correlation, 'invalid flush marks')
    this.#deps.past.journal?.onQueried(from.peer.id)
    writeFlushMarks(space, this.#out)
    this.#out.f64(this.#meanSlotBytes())
    this.#owners = null
    const preempted: number[] = []
    let isClaim = false
    const query = new QueryReader(input)
    const writer = new DigestReplyWriter(this.#out)
    const marks = space.tombstones?.purgeMarks
    while (query.next()) {
      const { claimTerm, slot } = query
      if (claimTerm === PRE_VOTE) {
        writer.add(this.#preVote(slot, from.peer.id), claims.termOf(slot), NO_SUMMARY, 0)
        continue
      }
      isClaim ||= claimTerm !== 0
      let flags = this.#ownershipOf(slot)
      if (flags === 0) flags = this.#formerOwnershipOf(slot)
      else if (claimTerm !== 0) flags |= this.#grant(slot, from.peer.id, claimTerm, preempted)
      // Must run after the claim is handled, because raising the term first would refuse it.
      if ((flags & GRANTED) === 0) this.#fenceFormerOwner(slot)
      if (claimTerm === 0 && replica.tails.hasLate(slot)) flags &= ~COMPLETE
      this.#summary.measure(space, slot)
      const tailState = replica.tails.stateOf(slot)
      writer.add(
        flags,
        claims.termOf(slot),
        this.#summary,
        tailState,
        marks?.versions[slot],
        marks?.terms[slot],
      )
    }
    writer.end()
    if (query.isBroken) from.fail(correlation, 'not a list of slots')
    else if (isClaim && (this.#deps.leases.isHolding || this.#voteHolds.size > 0)) {
      const reply = this.#out.copy()
      this.#voteAfterLeases(() => from.reply(correlation, [], reply))
    } else from.reply(correlation, [], this.#out.bytes, 0, this.#out.length)
    if (preempted.length === 0) return
    this.counters.outclaimed += preempted.length
    this.#deps.onPreempted(preempted)
  }

  /** Mean size of the slots that are complete on this node. Excludes memory used by migrating slots. */
  #meanSlotBytes(): number {
    const { clock, completeSlots, space } = this.#deps
    if (completeSlots.missing > 0 || space.keyCount.every((count) => count === 0)) return 0
    if (completeSlots.ownedCount === SLOT_COUNT) return space.usedBytes() / SLOT_COUNT
    const nowMs = clock.monotonicMs()
    if (nowMs >= this.#mean.untilMs)
      this.#mean = { bytes: this.#measureSlots(), untilMs: nowMs + MEAN_SIZE_CACHE_MS }
    return this.#mean.bytes
  }

  #measureSlots(): number {
    const { completeSlots, space } = this.#deps
    let [keys, completeKeys] = [0, 0]
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      keys += space.index.countOf(slot)
      if (completeSlots.isComplete(slot)) completeKeys += space.index.countOf(slot)
    }
    if (completeKeys === 0) return 0
    return (space.usedBytes() * completeKeys) / keys / Math.max(1, completeSlots.ownedCount)
  }

  #ownershipOf(slot: number): number {
    if (!this.#deps.roles.owns(slot)) return 0
    const flags = this.#deps.completeSlots.isComplete(slot) ? OWNED | COMPLETE : OWNED
    return this.#deps.past.areNeeded(slot) ? flags | AWAITS_PAST_OWNERS : flags
  }

  #formerOwnershipOf(slot: number): number {
    if (!this.#deps.migrating.isHeld(slot)) return HELD
    return this.#deps.migrating.neededPastOwners(slot)
      ? HELD | COMPLETE | AWAITS_PAST_OWNERS
      : HELD | COMPLETE
  }

  /**
   * A former owner that missed the ownership change could remain primary with acks from the remaining owners. To
   * prevent that, an owner fences it off by raising the term when reporting the slot's state to a new owner.
   */
  #fenceFormerOwner(slot: number): void {
    const { claims, roles } = this.#deps
    const holder = claims.holderOf(slot)
    if (holder !== '' && !roles.ownersOf(slot).includes(holder)) claims.learn(slot, claims.termOf(slot) + 1)
  }

  /** Refuses while a higher-ranked owner can be primary, so that competing claimants cannot livelock. */
  #grant(slot: number, claimant: string, term: number, preempted: number[]): number {
    const { claims, roles, selfId } = this.#deps
    if (!claims.mayGrant(slot, term) || !this.#accepts(slot, claimant)) return 0
    const isOurs = claims.holderOf(slot) === selfId
    claims.promise(slot, claimant, term)
    if (isOurs && roles.primaryId(slot) === selfId) preempted.push(slot)
    // Coarse but safe: while any effect waits for a pulled entry, all slots count as waiting.
    if (this.#deps.replica.pulls.size > 0) return 0
    this.#deps.past.noteVote(slot, term)
    return GRANTED
  }

  /** Returns the flags that a claim with a high enough term would get. Promises nothing. */
  #preVote(slot: number, claimant: string): number {
    const flags = this.#ownershipOf(slot)
    if (flags === 0) return this.#formerOwnershipOf(slot)
    return this.#accepts(slot, claimant) ? flags | GRANTED : flags
  }

  #accepts(slot: number, claimant: string): boolean {
    const { roles } = this.#deps
    const owners = roles.ownersOf(slot)
    if (owners !== this.#owners) this.#isAccepted = roles.acceptsFrom(slot, claimant)
    this.#owners = owners
    return this.#isAccepted
  }

  #onVersions(from: PeerChannel, { correlation, fields }: FrameOf<'versions'>): void {
    const [slot, cursor] = fields
    if (slot >= SLOT_COUNT) return from.fail(correlation, 'no such slot')
    if (cursor > CURSOR_MAX) return from.fail(correlation, 'no such cursor')
    const nowMs = this.#begin()
    const next = writePage(this.#deps.space, slot, cursor, nowMs, this.#out)
    from.reply(correlation, [next], this.#out.bytes, 0, this.#out.length)
  }

  #onOffer(from: PeerChannel, { correlation, fields, bytes, start, end }: FrameOf<'offer'>): void {
    const [select] = fields
    this.#begin()
    const list = new VersionList(new ByteReader(bytes, start, end))
    for (let index = 0; list.next(); index++) {
      const isSelected = select === 'deleted' ? this.#isDeleted(list) : this.#isWanted(list)
      if (isSelected) this.#out.u32(index)
    }
    if (list.isBroken) return from.fail(correlation, 'not a list of versions')
    from.reply(correlation, [], this.#out.bytes, 0, this.#out.length)
  }

  #isDeleted({ bytes, database, end, isEntry, start, term, version }: VersionList): boolean {
    const { space } = this.#deps
    const slot = space.groups.slotOf(bytes, start, end)
    this.#keyState.load(database, bytes, start, end)
    return isEntry && isDeleted(space, this.#keyState, slot, version, term)
  }

  #isWanted(list: VersionList): boolean {
    if (!list.isNewerThanLocal(this.#keyState)) return false
    const { bytes, end, start, isEntry, version } = list
    const { roles, space } = this.#deps
    const slot = this.#deps.space.groups.slotOf(bytes, start, end)
    if (!roles.owns(slot)) return false
    return (
      !isEntry ||
      !isPossiblyDeleted(space, this.#keyState, version) ||
      !this.#deps.completeSlots.isComplete(slot)
    )
  }

  #onRead(from: PeerChannel, { correlation, fields, bytes, start, end }: FrameOf<'read'>): void {
    const [flags] = fields
    this.#begin()
    const names = new KeyNames(bytes, start, end)
    let count = 0
    for (; this.#out.length < this.limits.entriesBytes && names.next(); count++) {
      const isKnown = this.#isKnown(names)
      if (flags === READ_VERSIONS) this.#writeVersionOf(names, isKnown)
      else if ((flags & READ_AUTHORITATIVE) !== 0 && !isKnown)
        return from.fail(correlation, 'slot is recovering')
      else this.#writeEntryOf(names)
    }
    if (names.isBroken) return from.fail(correlation, 'not a list of keys')
    if (flags !== READ_VERSIONS) this.#deps.replica.tails.attach(this.#out, (flags & READ_AS_CLAIMANT) !== 0)
    from.reply(correlation, [count], this.#out.bytes, 0, this.#out.length)
  }

  #isKnown(names: KeyNames): boolean {
    const slot = this.#deps.space.groups.slotOf(names.bytes, names.start, names.end)
    return (this.#ownershipOf(slot) & COMPLETE) !== 0 && !this.#deps.replica.tails.hasLate(slot)
  }

  #writeVersionOf(names: KeyNames, isKnown: boolean): void {
    const keyState = this.#keyState
    keyState.load(names.database, names.bytes, names.start, names.end)
    let state = KEY_STATE_UNKNOWN
    if (isKnown && keyState.presence === 'nothing') state = KEY_STATE_ABSENT
    else if (isKnown) state = keyState.presence === 'entry' ? KEY_STATE_ENTRY : KEY_STATE_TOMBSTONE
    this.#out.u8(state)
    this.#out.f64(state === KEY_STATE_ABSENT ? keyState.flushed : keyState.version)
    this.#out.u32(keyState.term)
  }

  #writeEntryOf(names: KeyNames): void {
    const { database, bytes, start, end } = names
    const before = this.#out.length
    this.#keyState.load(database, bytes, start, end)
    writeKeyState(this.#deps.space, this.#keyState, database, bytes, start, end, this.#out)
    dropIfOversized(this.#out, before, this.limits, this.counters)
  }

  #begin(): number {
    const nowMs = this.#deps.clock.wallMs()
    this.#deps.space.nowMs = nowMs
    this.#out.clear()
    return nowMs
  }
}

/** A page takes about a millisecond to write. */
const PAGE_KEYS = 1024
const PAGE_BYTES = 1024 * 1024
/** Larger keys are omitted from version lists because they do not fit in a frame. */
const LISTED_BYTES_MAX = 48 * 1024 * 1024
export const REMOVALS = 0x100000000
const CURSOR_MAX = 2 * REMOVALS - 1

/**
 * Writes one page of a slot's version list (entry-transfer.ts), entries before removals, and returns the next cursor.
 * The cursor is a position in this node's hash order, offset by 2^32 for removals. 0 marks both the start and the end
 * of the list. A page always fits in a frame, shrinking to a single key if necessary.
 */
export function writePage(
  space: Keyspace,
  slot: number,
  cursor: number,
  nowMs: number,
  out: ByteWriter,
): number {
  let next = cursor
  let count = PAGE_KEYS
  do {
    const start = out.length
    const following = writePart(space, slot, next, count, nowMs, out)
    const bytes = out.length - start
    if (bytes > PAGE_BYTES && count > 1) {
      out.length = start
      count >>= 2
      continue
    }
    if (bytes > LISTED_BYTES_MAX) out.length = start
    next = following
    if (out.length > 0) return next
  } while (next !== 0)
  return next
}

function writePart(
  space: Keyspace,
  slot: number,
  cursor: number,
  count: number,
  nowMs: number,
  out: ByteWriter,
): number {
  if (cursor < REMOVALS) return listEntries(space, slot, cursor, count, nowMs, out) || REMOVALS
  const next = listRemovals(space, slot, cursor - REMOVALS, count, out)
  return next === 0 ? 0 : next + REMOVALS
}
