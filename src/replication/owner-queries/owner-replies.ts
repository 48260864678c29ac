/**
 * Handles other owners' queries about this node's slots: summaries, version lists, key versions, full entries, which
 * offered keys this node lacks, and which of their entries have been deleted.
 *
 * A digest query may also claim slots. After granting a claim, this owner refuses effects from earlier claimants, so
 * the reply covers everything they can ever commit with its acknowledgment. Effects still waiting for a full entry
 * could yet be acknowledged, so a claim on their slot is granted only after that entry has arrived.
 */

import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { KeyState } from '../../store/key-state.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { carriedBytesMax } from '../../transport/frame.ts'
import type { Arrival, Correspondent } from '../../transport/link-ports.ts'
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
import { AnswerWriter, QueryReader } from './digest-query-codec.ts'
import type { OwnerParts } from './key-pull.ts'
import {
  COMPLETE,
  GRANTED,
  HELD,
  NEEDS_PAST,
  OWNED,
  SlotSummary,
  takeMarks,
  writeMarks,
} from './slot-summary.ts'

/** Key states in a reply. An absent key is reported with its database's flush version, or 0. */
export const STANDS_NOWHERE = 0
export const STANDS_AS_ENTRY = 1
export const STANDS_AS_TOMBSTONE = 2
/** This node's copy of the slot is incomplete. */
export const STANDS_UNKNOWN = 3

/** How long the mean slot size is cached. An ownership change triggers hundreds of queries. */
const MEAN_MS = 250

export interface AnswerLimits {
  /** Soft limit on entry bytes per reply. The requester fetches the remainder with another request. */
  entriesBytes: number
  /** Larger entries do not fit in a frame and are treated as unknown. */
  entryBytesMax: number
}

export interface AnswerParts extends OwnerParts {
  readonly leases: StableWrites
  /** The slots that this node no longer owns (rebalance/migrating-slots.ts). */
  readonly migrating: { isHeld(slot: number): boolean; neededPastOwners(slot: number): boolean }
  /** Whether effects on this slot are waiting for a full entry to be pulled. */
  hasPulls(slot: number): boolean
}

export class OwnerReplies {
  limits: AnswerLimits = { entriesBytes: 1024 * 1024, entryBytesMax: carriedBytesMax }
  readonly counters = { outclaimed: 0, oversized: 0 }
  readonly #parts: AnswerParts
  readonly #keyState: KeyState
  readonly #summary = new SlotSummary()
  readonly #out = new ByteWriter()
  /** Caches whether the claimant is accepted for one owner list, which adjacent slots usually share. */
  #owners: readonly string[] | null = null
  #isAccepted = false
  #mean = { bytes: 0, untilMs: Number.NEGATIVE_INFINITY }

  constructor(parts: AnswerParts) {
    this.#parts = parts
    this.#keyState = new KeyState(parts.space)
    parts.handlers.bind('digests', (from, arrival) => this.#onDigests(from, arrival))
    parts.handlers.bind('versions', (from, arrival) => this.#onVersions(from, arrival))
    parts.handlers.bind('offer', (from, arrival) => this.#onOffer(from, arrival))
    parts.handlers.bind('removed', (from, arrival) => this.#onRemoved(from, arrival))
    parts.handlers.bind('read', (from, arrival) => this.#onRead(from, arrival))
  }

  #onDigests(from: Correspondent, { correlation, fields, bytes, start, end }: Arrival): void {
    if (fields[0] !== this.#parts.fingerprint()) return from.fail(correlation, 'placement differs')
    const { claims, replica, space } = this.#parts
    const nowMs = this.#begin()
    const input = new ByteReader(bytes, start, end)
    const flush = (database: number, version: number) => replica.onFlush(database, version, nowMs)
    if (!takeMarks(input, space, flush)) return from.fail(correlation, 'invalid flush marks')
    writeMarks(space, this.#out)
    this.#out.f64(this.#meanSlotBytes())
    this.#owners = null
    const outclaimed: number[] = []
    let isClaim = false
    const question = new QueryReader(input)
    const answer = new AnswerWriter(this.#out)
    const marks = space.tombstones?.purgeMarks
    while (question.next()) {
      const { claimTerm, slot } = question
      isClaim ||= claimTerm !== 0
      let flags = this.#ownershipOf(slot)
      if (flags === 0) flags = this.#formerOwnershipOf(slot)
      else if (claimTerm !== 0) flags |= this.#grant(slot, from.peer.id, claimTerm, outclaimed)
      // Must run after the claim is handled, because raising the term first would refuse it.
      if ((flags & GRANTED) === 0) this.#endFormerPromise(slot)
      if (claimTerm === 0 && replica.tails?.hasLate(slot)) flags &= ~COMPLETE
      this.#summary.measure(space, slot)
      const tailState = replica.tails?.stateOf(slot) ?? 0
      answer.add(
        flags,
        claims.termOf(slot),
        this.#summary,
        tailState,
        marks?.versions[slot],
        marks?.terms[slot],
      )
    }
    answer.end()
    if (question.isBroken) from.fail(correlation, 'not a list of slots')
    else if (isClaim && this.#parts.leases.isHolding) {
      // The claimant must not write while a lease granted by this node is valid (rule 5 in granted-leases.ts).
      const reply = this.#out.copy()
      this.#parts.leases.whenStable(() => from.answer(correlation, [], reply))
    } else from.answer(correlation, [], this.#out.bytes, 0, this.#out.length)
    if (outclaimed.length === 0) return
    this.counters.outclaimed += outclaimed.length
    this.#parts.onOutclaimed(outclaimed)
  }

  /** Mean size of the slots that are complete on this node. Excludes memory used by migrating slots. */
  #meanSlotBytes(): number {
    const { clock, completeSlots, space } = this.#parts
    if (completeSlots.missing > 0 || space.keyCount.every((count) => count === 0)) return 0
    if (completeSlots.ownedCount === SLOT_COUNT) return space.usedBytes() / SLOT_COUNT
    const nowMs = clock.monotonicMs()
    if (nowMs >= this.#mean.untilMs) this.#mean = { bytes: this.#measureSlots(), untilMs: nowMs + MEAN_MS }
    return this.#mean.bytes
  }

  #measureSlots(): number {
    const { completeSlots, space } = this.#parts
    let [keys, completeKeys] = [0, 0]
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      keys += space.index.countOf(slot)
      if (completeSlots.isComplete(slot)) completeKeys += space.index.countOf(slot)
    }
    if (completeKeys === 0) return 0
    return (space.usedBytes() * completeKeys) / keys / Math.max(1, completeSlots.ownedCount)
  }

  #ownershipOf(slot: number): number {
    if (!this.#parts.roles.owns(slot)) return 0
    const memory = this.#parts.completeSlots.isComplete(slot) ? OWNED | COMPLETE : OWNED
    return this.#parts.past.areNeeded(slot) ? memory | NEEDS_PAST : memory
  }

  #formerOwnershipOf(slot: number): number {
    if (!this.#parts.migrating.isHeld(slot)) return HELD
    return this.#parts.migrating.neededPastOwners(slot) ? HELD | COMPLETE | NEEDS_PAST : HELD | COMPLETE
  }

  /**
   * A former owner that missed the ownership change could remain primary with acks from the remaining owners. To
   * prevent that, an owner fences it off by raising the term when reporting the slot's state to a new owner.
   */
  #endFormerPromise(slot: number): void {
    const { claims, roles } = this.#parts
    const holder = claims.holderOf(slot)
    if (holder !== '' && !roles.ownersOf(slot).includes(holder)) claims.learn(slot, claims.termOf(slot) + 1)
  }

  /** Refuses while a higher-ranked owner can be primary, so that competing claimants cannot livelock. */
  #grant(slot: number, claimant: string, term: number, outclaimed: number[]): number {
    const { claims, roles, selfId } = this.#parts
    if (!claims.mayGrant(slot, term) || !this.#accepts(slot, claimant)) return 0
    const isOurs = claims.holderOf(slot) === selfId
    claims.promise(slot, claimant, term)
    if (isOurs && roles.primaryId(slot) === selfId) outclaimed.push(slot)
    if (this.#parts.hasPulls(slot)) return 0
    return GRANTED
  }

  #accepts(slot: number, claimant: string): boolean {
    const { roles } = this.#parts
    const owners = roles.ownersOf(slot)
    if (owners !== this.#owners) this.#isAccepted = roles.acceptsFrom(slot, claimant)
    this.#owners = owners
    return this.#isAccepted
  }

  #onVersions(from: Correspondent, { correlation, fields }: Arrival): void {
    const slot = fields[0] as number
    if (slot >= SLOT_COUNT) return from.fail(correlation, 'no such slot')
    if ((fields[1] as number) > CURSOR_MAX) return from.fail(correlation, 'no such cursor')
    const nowMs = this.#begin()
    const next = writePage(this.#parts.space, slot, fields[1] as number, nowMs, this.#out)
    from.answer(correlation, [next], this.#out.bytes, 0, this.#out.length)
  }

  #onOffer(from: Correspondent, { correlation, bytes, start, end }: Arrival): void {
    this.#begin()
    const list = new VersionList(new ByteReader(bytes, start, end))
    for (let index = 0; list.next(); index++) {
      const isNews = list.isNewerThanHere(this.#keyState)
      if (isNews && this.#isWanted(list)) this.#out.u32(index)
    }
    if (list.isBroken) return from.fail(correlation, 'not a list of versions')
    from.answer(correlation, [], this.#out.bytes, 0, this.#out.length)
  }

  #onRemoved(from: Correspondent, { correlation, bytes, start, end }: Arrival): void {
    this.#begin()
    const { space } = this.#parts
    const list = new VersionList(new ByteReader(bytes, start, end))
    while (list.next()) {
      const slot = space.groups.slotOf(bytes, list.start, list.end)
      this.#keyState.look(list.database, bytes, list.start, list.end)
      if (list.isEntry && isDeleted(space, this.#keyState, slot, list.version, list.term))
        list.copyTo(this.#out)
    }
    if (list.isBroken) return from.fail(correlation, 'not a list of versions')
    from.answer(correlation, [], this.#out.bytes, 0, this.#out.length)
  }

  #isWanted({ bytes, end, start, isEntry, version }: VersionList): boolean {
    const { roles, space } = this.#parts
    const slot = this.#parts.space.groups.slotOf(bytes, start, end)
    if (!roles.owns(slot)) return false
    return (
      !isEntry ||
      !isPossiblyDeleted(space, this.#keyState, version) ||
      !this.#parts.completeSlots.isComplete(slot)
    )
  }

  #onRead(from: Correspondent, { correlation, fields, bytes, start, end }: Arrival): void {
    this.#begin()
    const flags = fields[0] as number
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
    if (flags !== READ_VERSIONS)
      this.#parts.replica.tails?.attach(this.#out, (flags & READ_AS_CLAIMANT) !== 0)
    from.answer(correlation, [count], this.#out.bytes, 0, this.#out.length)
  }

  #isKnown(names: KeyNames): boolean {
    const slot = this.#parts.space.groups.slotOf(names.bytes, names.start, names.end)
    return (this.#ownershipOf(slot) & COMPLETE) !== 0 && !this.#parts.replica.tails?.hasLate(slot)
  }

  #writeVersionOf(names: KeyNames, isKnown: boolean): void {
    const keyState = this.#keyState
    keyState.look(names.database, names.bytes, names.start, names.end)
    let here = STANDS_UNKNOWN
    if (isKnown && keyState.here === 'nothing') here = STANDS_NOWHERE
    else if (isKnown) here = keyState.here === 'entry' ? STANDS_AS_ENTRY : STANDS_AS_TOMBSTONE
    this.#out.u8(here)
    this.#out.f64(here === STANDS_NOWHERE ? keyState.flushed : keyState.version)
    this.#out.u32(keyState.term)
  }

  #writeEntryOf(names: KeyNames): void {
    const { database, bytes, start, end } = names
    const before = this.#out.length
    this.#keyState.look(database, bytes, start, end)
    writeKeyState(this.#parts.space, this.#keyState, database, bytes, start, end, this.#out)
    dropIfOversized(this.#out, before, this.limits, this.counters)
  }

  #begin(): number {
    const nowMs = this.#parts.clock.wallMs()
    this.#parts.space.nowMs = nowMs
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
