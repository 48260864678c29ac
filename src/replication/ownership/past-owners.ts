/**
 * Tracks who has owned each slot since this node last recovered it, and whether enough of those owners have replied
 * (compare past intervals in Ceph).
 *
 * A committed write is stored on a quorum of the slot's owners at that time. Once one of them stops being an owner, all
 * current owners may have missed the write, for example after a partition removed two of three, or when a mesh is
 * bootstrapped again around an empty node. The period before such a change is therefore recorded as an interval until
 * this node has recovered the slot. Recovery needs replies from either:
 *
 * - enough of the interval's owners with complete copies (recovered, and nothing lost since) to intersect every quorum,
 *   or
 * - all of the interval's owners, complete or not, since then no other node can have more data.
 *
 * Ownership may change again before any owner has recovered the slot, and other nodes cannot know whether one did.
 * Intervals are therefore checked newest first, back to one in which an owner reports that it had recovered the slot.
 *
 * A decommissioned node has handed off its data and counts as having replied, as does a node whose data the operator
 * declared lost. Intervals cover only changes this process has observed, so there are none after a restart.
 *
 * With persistence, the disks may prove that certain nodes together hold every committed write
 * (disk/majority-rule.ts). Replies from all of these witnesses are then sufficient too.
 */
import { assertionFailed } from '../../assertion.ts'
import { majorityOf } from '../../placement/majority.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { isUniform } from './columns.ts'
import { NO_TABLE, OwnerLists, type OwnersTable } from './owners-table.ts'

/** A node's reply status for a slot. */
export const NO_REPLY = 0
export const REPLIED = 1
export const REPLIED_COMPLETE = 2
/** The node has a complete copy, which also includes everything that earlier owners had. */
export const REPLIED_RECOVERED = 3

/** Each interval uses one bit. Beyond this limit, the oldest is dropped. */
const INTERVALS_MAX = 32

const DATA_LOST_MAX = 1024

const NO_OWNERS: readonly string[] = []

/** The period before an ownership change. Applies to the slots that lost an owner in that change. */
interface Interval {
  readonly lists: OwnerLists
  readonly dataLost: Set<string>
  readonly bit: number
}

/** Cached result of `of`. The slot may have been recovered since. */
interface CachedOwners {
  readonly slot: number
  readonly open: number
  readonly all: boolean
  readonly ids: readonly string[]
}

/** Counts the replies of the owners of one interval. */
class ReplyCounts {
  count = 0
  replied = 0
  complete = 0
  recovered = 0

  get areEnough(): boolean {
    const quorum = majorityOf(this.count)
    return this.complete > this.count - quorum || this.replied === this.count
  }

  clear(): void {
    this.count = 0
    this.replied = 0
    this.complete = 0
    this.recovered = 0
  }

  add(reply: number): void {
    this.count++
    if (reply !== NO_REPLY) this.replied++
    if (reply >= REPLIED_COMPLETE) this.complete++
    if (reply === REPLIED_RECOVERED) this.recovered++
  }
}

/** Receives the events that a persistent node must remember across restarts (disk/owner-history.ts). */
export interface OwnershipJournal {
  /** This node is about to query other nodes in order to recover slots under the current owners. */
  onQuerying(): void
  /** This node is about to answer a peer's digest query. */
  onQueried(peerId: string): void
  /** This node has enough replies to recover or hand off a slot under the current owners. */
  onUsed(): void
  /** This node has dropped writes that it may have acknowledged. */
  onDataDropped(): void
}

export class PastOwners {
  /** Null without persistence. */
  journal: OwnershipJournal | null = null
  #witnesses: readonly string[] | undefined
  #table: OwnersTable = NO_TABLE
  #change = 0
  /** Newest first. */
  #intervals: Interval[] = []
  /** By slot: bits of the intervals whose owners must still reply. */
  readonly #open = new Uint32Array(SLOT_COUNT)
  /** Copy of `#open` from before the latest ownership change. */
  readonly #wasOpen = new Uint32Array(SLOT_COUNT)
  /**
   * Each slot's owners before the latest change. Empty if this node has since recovered the slot, or if a node has
   * restarted, so that the current owners may have lost writes they acknowledged.
   */
  readonly #before = new Array<readonly string[]>(SLOT_COUNT).fill(NO_OWNERS)
  /** By slot: the latest term for which this process has voted under the current owners, or 0. */
  readonly #votedTerms = new Uint32Array(SLOT_COUNT)
  /** Members whose reply will not be needed after the next change of owners. */
  readonly #dataLost = new Set<string>()
  /** Process generation of each member. */
  readonly #generations = new Map<string, number>()
  /** Each member's process start time, as of the last link to it. */
  readonly #linkedStarts = new Map<string, number>()
  readonly #replies = new ReplyCounts()
  #cached: CachedOwners | null = null

  /** Whether past owners must reply before this node serves the slot. */
  areNeeded(slot: number): boolean {
    return this.#open[slot] !== 0
  }

  /** Nodes that together hold every write committed under past owners, if known. May include this node. */
  get witnesses(): readonly string[] | undefined {
    return this.#witnesses
  }

  setWitnesses(ids: readonly string[]): void {
    if (ids.length === 0) assertionFailed('A majority has at least one witness.')
    this.#witnesses = ids
    this.#cached = null
  }

  /** Must be called when the owners change. */
  clearWitnesses(): void {
    this.#witnesses = undefined
    this.#cached = null
  }

  /** True if no slot has past owners. */
  get isEmpty(): boolean {
    return this.#intervals.length === 0
  }

  /** The value of `areNeeded` before the latest ownership change. */
  wereNeeded(slot: number): boolean {
    return this.#wasOpen[slot] !== 0
  }

  /**
   * Returns the owners before the latest change, or an empty list if the current owners may have lost writes
   * acknowledged since.
   */
  beforeChange(slot: number): readonly string[] {
    return this.#before[slot]!
  }

  /** Called when this node grants a claim, which it does only if the claimant has the same owners. */
  noteVote(slot: number, term: number): void {
    this.#votedTerms[slot] = term
  }

  /** The term of this node's latest vote since the owners changed, or 0. Also 0 if `beforeChange` is empty. */
  votedTermOf(slot: number): number {
    return this.#before[slot]!.length === 0 ? 0 : this.#votedTerms[slot]!
  }

  /** Called when this node has recovered the slot. */
  forgetSlot(slot: number): void {
    this.#open[slot] = 0
    this.#before[slot] = NO_OWNERS
  }

  /** Updates to the current owners table. Returns the sequence number of that ownership change. */
  follow(table: OwnersTable): number {
    if (table === this.#table) return this.#change
    this.onOwners(this.#table, table)
    this.#table = table
    return ++this.#change
  }

  onOwners(before: OwnersTable, now: OwnersTable): void {
    this.#wasOpen.set(this.#open)
    this.#votedTerms.fill(0)
    // This node was not a member, so the mesh may have had owners it never saw.
    if (before.copies === 0) this.#before.fill(NO_OWNERS)
    for (const id of this.#dataLost)
      if (now.members.includes(id) && !before.members.includes(id)) this.#dataLost.delete(id)
    if (before.copies === 0) return
    // The cache compares bits, and bits are reused.
    this.#cached = null
    const bit = this.#freeBit()
    if (this.#intervals.some((other) => other.bit === bit)) assertionFailed('Each interval has its own bit.')
    const lists = new OwnerLists(before)
    const currentLists = new OwnerLists(now)
    let hasAnyLost = false
    lists.forEachRange((start, end, list) => {
      const former = lists.all[list]!
      let [current, hasLost, hasChanged] = [-1, false, false]
      for (let slot = start; slot < end; slot++) {
        if (currentLists.listIndexes[slot] !== current) {
          current = currentLists.listIndexes[slot]!
          hasLost = !former.every((id) => currentLists.all[current]!.includes(id))
          hasChanged = hasLost || currentLists.all[current]!.length !== former.length
          hasAnyLost ||= hasLost
        }
        if (hasChanged) this.#before[slot] = former
        if (hasLost) this.#open[slot]! |= bit
      }
    })
    if (hasAnyLost) this.#intervals.unshift({ lists, dataLost: new Set(this.#dataLost), bit })
  }

  /**
   * Adds an oldest interval in which these nodes own every slot, because any slot may be on their disks
   * (disk/cold-start-recovery.ts).
   */
  addEarliest(ids: readonly string[]): void {
    const owners = new Uint16Array(SLOT_COUNT * ids.length)
    for (let at = 0; at < owners.length; at++) owners[at] = at % ids.length
    const lists = new OwnerLists({ members: ids, copies: ids.length, owners })
    const bit = this.#freeBit()
    this.#cached = null
    this.#intervals.push({ lists, dataLost: new Set(this.#dataLost), bit })
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#open[slot]! |= bit
  }

  forgetMesh(): void {
    this.#intervals = []
    this.#cached = null
    this.#open.fill(0)
    this.#wasOpen.fill(0)
    this.#before.fill(NO_OWNERS)
  }

  /** Past owners whose reply some slot may still need. */
  get awaitedIds(): string[] {
    const ids = new Set<string>()
    for (const { bit, dataLost, lists } of this.#intervals) {
      lists.forEachRange((start, end, list) => {
        if (!this.#open.subarray(start, end).some((open) => (open & bit) !== 0)) return
        for (const id of lists.all[list]!) if (!dataLost.has(id)) ids.add(id)
      })
    }
    return [...ids]
  }

  /** Records a member's process generation. If it has restarted, it has lost the writes it acknowledged. */
  onGeneration(id: string, generation: number): void {
    const known = this.#generations.get(id)
    if (known !== undefined && generation <= known) return
    this.#generations.set(id, generation)
    if (known !== undefined) this.#before.fill(NO_OWNERS)
  }

  /** Gossip generations always increase, but a link's start time is wall-clock time and may go backward after a restart. */
  onLinkUp(id: string, startedMs: number): void {
    // The witness may have restarted with another disk.
    if (this.#witnesses?.includes(id)) this.clearWitnesses()
    if (startedMs < (this.#linkedStarts.get(id) ?? startedMs)) this.#before.fill(NO_OWNERS)
    this.#linkedStarts.set(id, startedMs)
    this.onGeneration(id, startedMs)
  }

  /** Called when the member is permanently removed. */
  forgetMember(id: string): void {
    this.#generations.delete(id)
    this.#linkedStarts.delete(id)
  }

  /**
   * Returns the past owners that must still reply, possibly including this node. Unless `all` is set, only the latest
   * interval is considered. Adjacent slots waiting for the same owners share one array.
   */
  of(slot: number, all = true): readonly string[] {
    const open = this.#open[slot]!
    if (open === 0) return NO_OWNERS
    const known = this.#cached
    const isUniform = known !== null && known.open === open && this.#haveSamePast(slot, known.slot)
    if (isUniform && known.all === all) return known.ids
    const ids = new Set<string>()
    for (const { bit, lists } of this.#intervals) {
      if ((open & bit) === 0) continue
      for (const id of lists.of(slot)) ids.add(id)
      if (!all) break
    }
    if (ids.size === 0) assertionFailed('A slot waits only for intervals that exist.', { slot, open })
    for (const id of this.#witnesses ?? NO_OWNERS) ids.add(id)
    this.#cached = { slot, open, all, ids: [...ids] }
    return this.#cached.ids
  }

  /** Whether both slots have the same past owners and are waiting for the same ones. */
  areUniform(slot: number, other: number): boolean {
    if (this.#open[slot] !== this.#open[other] || this.#before[slot] !== this.#before[other]) return false
    return this.#haveSamePast(slot, other)
  }

  /** Whether all slots are waiting for the same past owners. */
  get areAllUniform(): boolean {
    const isShared = ({ bit, lists }: Interval): boolean =>
      (this.#open[0]! & bit) === 0 || lists.all.length === 1
    return isUniform(this.#open) && this.#intervals.every(isShared)
  }

  /** Whether `beforeChange` is the same for all slots. It stays different if the owners changed during an import. */
  get isLatestChangeUniform(): boolean {
    const [before] = this.#before
    return this.#before.every((ids) => ids === before)
  }

  /** Did both slots have the same owners in each interval that `slot` waits for? */
  #haveSamePast(slot: number, other: number): boolean {
    const open = this.#open[slot]!
    if (open === 0) return true
    for (let at = 0; at < this.#intervals.length; at++) {
      const { bit, lists } = this.#intervals[at]!
      if ((open & bit) !== 0 && lists.listIndexes[slot] !== lists.listIndexes[other]) return false
    }
    return true
  }

  /**
   * Whether enough past owners have replied. If none reports having recovered the slot, there may be earlier owners
   * unknown to this node. In that case this node must have a complete copy from the oldest interval, or all owners of
   * that interval must reply.
   */
  haveReplied(slot: number, replyOf: (id: string) => number, selfId: string): boolean {
    if (this.#witnesses?.every((id) => replyOf(id) !== NO_REPLY)) return true
    const replies = this.#replies
    let isBeginningKnown = true
    for (const interval of this.#intervals) {
      if ((this.#open[slot]! & interval.bit) === 0) continue
      this.#count(interval, slot, replyOf)
      if (!replies.areEnough) return false
      if (replies.recovered > 0) return true
      const wasOurs = interval.lists.of(slot).includes(selfId) && replyOf(selfId) >= REPLIED_COMPLETE
      isBeginningKnown = wasOurs || replies.replied === replies.count
    }
    return isBeginningKnown
  }

  /** Whether an owner from the latest interval has left the mesh without handing off its data or being declared lost. */
  hasLostOwner(slot: number, isMember: (id: string) => boolean): boolean {
    for (const { bit, dataLost, lists } of this.#intervals)
      if ((this.#open[slot]! & bit) !== 0)
        return lists.of(slot).some((id) => !isMember(id) && !dataLost.has(id))
    return false
  }

  /** Runs for every slot at every reply, so it allocates no lists. */
  #count({ dataLost, lists }: Interval, slot: number, replyOf: (id: string) => number): void {
    const replies = this.#replies
    replies.clear()
    for (const id of lists.of(slot)) {
      // A node that is exiting need not reply, but its complete copy still counts if it does.
      const reply = replyOf(id)
      replies.add(reply === NO_REPLY && dataLost.has(id) ? REPLIED : reply)
    }
    if (replies.count === 0) assertionFailed('A slot that lost an owner had owners.', { slot })
  }

  /** Stops waiting for this member's reply. Returns false if it appears in no interval. */
  markDataLost(id: string): boolean {
    let isAwaited = false
    if (this.#dataLost.size < DATA_LOST_MAX) this.#dataLost.add(id)
    for (const { dataLost, lists } of this.#intervals) {
      if (!lists.table.members.includes(id)) continue
      dataLost.add(id)
      isAwaited = true
    }
    return isAwaited
  }

  /** A bit that no slot uses; if there is none, the bit of the oldest interval. */
  #freeBit(): number {
    let used = 0
    for (let slot = 0; slot < SLOT_COUNT; slot++) used |= this.#open[slot]!
    this.#intervals = this.#intervals.filter(({ bit }) => (used & bit) !== 0)
    for (let at = 0; at < INTERVALS_MAX; at++) if ((used & (1 << at)) === 0) return 1 << at
    const { bit } = this.#intervals.pop()!
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#open[slot]! &= ~bit
    return bit
  }
}
