/**
 * Past owners [Machine]: who owned each slot since this node recovered it last, and whether enough of them have replied.
 *
 * A confirmed write lies with a quorum of the slot's owners of that time. When one of them is not an owner any more, today's
 * owners may all have missed the write: after a split that took two of three away, or when a mesh founds itself anew around
 * an empty node. So the time until such a change is remembered as an interval, until this node has recovered the slot. For
 * that, enough owners of the interval must reply:
 *
 *   so many complete copies that each quorum has one of them | all, complete or not: no node is left that knows more
 *
 * Owners may change again before any of them has recovered the slot, and no other node can tell whether one had. Then the
 * owners of each interval must reply, the latest first, back to those of which one reports that it had recovered the slot.
 *
 * A decommissioned node has handed on its data and counts as heard. So does a node whose data the operator declared
 * lost. The intervals are what this node has seen itself: after a restart there are none.
 */
import { assertionFailed } from '../../assertion.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { isUniform } from './columns.ts'
import { NO_TABLE, OwnerLists, type OwnersTable } from './owners-table.ts'

/** What a node has replied about a slot. */
export const UNHEARD = 0
export const HEARD = 1
export const HEARD_COMPLETE = 2
/** Complete, and recovered when it owned the slot: its copy includes all that earlier owners had. */
export const HEARD_RECOVERED = 3

/** A bit for each. Beyond, the oldest is forgotten. */
const INTERVALS_MAX = 32

const DATA_LOST_MAX = 1024

const NOBODY: readonly string[] = []

/** The time until a change of owners. It counts for the slots that lost an owner then. */
interface Interval {
  readonly lists: OwnerLists
  readonly dataLost: Set<string>
  readonly bit: number
}

/** The last result of `of`; the slot itself may have recovered since. */
interface KnownOwners {
  readonly slot: number
  readonly open: number
  readonly all: boolean
  readonly ids: readonly string[]
}

/** Counts the replies of the owners of one interval. */
class Replies {
  count = 0
  heard = 0
  complete = 0
  recovered = 0

  get areEnough(): boolean {
    const quorum = Math.floor(this.count / 2) + 1
    return this.complete > this.count - quorum || this.heard === this.count
  }

  clear(): void {
    this.count = 0
    this.heard = 0
    this.complete = 0
    this.recovered = 0
  }

  add(reply: number): void {
    this.count++
    if (reply !== UNHEARD) this.heard++
    if (reply >= HEARD_COMPLETE) this.complete++
    if (reply === HEARD_RECOVERED) this.recovered++
  }
}

export class PastOwners {
  #table: OwnersTable = NO_TABLE
  #change = 0
  /** The latest first. */
  #intervals: Interval[] = []
  /** By slot: bits of the intervals whose owners must still reply. */
  readonly #open = new Uint32Array(SLOT_COUNT)
  /** The same, before the latest change of owners. */
  readonly #wasOpen = new Uint32Array(SLOT_COUNT)
  /**
   * By slot: all owners before the latest change. Empty: this node has recovered the slot since, or today's owners may have
   * forgotten what they confirmed since, because some node has restarted.
   */
  readonly #before = new Array<readonly string[]>(SLOT_COUNT).fill(NOBODY)
  /** Members whose reply will not be needed after the next change of owners. */
  readonly #dataLost = new Set<string>()
  /** By member: birth of its process. */
  readonly #births = new Map<string, number>()
  /** By member: the start time of the process that this node was last linked with. */
  readonly #linkedStarts = new Map<string, number>()
  readonly #replies = new Replies()
  #known: KnownOwners | null = null

  /** Must past owners reply before this node serves the slot? */
  areNeeded(slot: number): boolean {
    return this.#open[slot] !== 0
  }

  /** True: no slot has past owners. */
  get isEmpty(): boolean {
    return this.#intervals.length === 0
  }

  /** Was that so before the latest change of owners? */
  wereNeeded(slot: number): boolean {
    return this.#wasOpen[slot] !== 0
  }

  /** All owners before the latest change, if today's owners still know all that they have confirmed since; else empty. */
  beforeChange(slot: number): readonly string[] {
    return this.#before[slot]!
  }

  /** This node has recovered the slot. */
  forgetSlot(slot: number): void {
    this.#open[slot] = 0
    this.#before[slot] = NOBODY
  }

  /** Takes over the current owners; returns the number of the change that brought them. */
  follow(table: OwnersTable): number {
    if (table === this.#table) return this.#change
    this.onOwners(this.#table, table)
    this.#table = table
    return ++this.#change
  }

  onOwners(before: OwnersTable, now: OwnersTable): void {
    this.#wasOpen.set(this.#open)
    // This node was no member: the mesh may have had owners that it has never heard of.
    if (before.copies === 0) this.#before.fill(NOBODY)
    for (const id of this.#dataLost)
      if (now.members.includes(id) && !before.members.includes(id)) this.#dataLost.delete(id)
    if (before.copies === 0) return
    // The cache compares bits, and bits are reused.
    this.#known = null
    const bit = this.#freeBit()
    if (this.#intervals.some((other) => other.bit === bit)) assertionFailed('Each interval has its own bit.')
    const lists = new OwnerLists(before)
    const today = new OwnerLists(now)
    let hasAnyLost = false
    lists.forEachRange((start, end, list) => {
      const former = lists.all[list]!
      let [current, hasLost, hasChanged] = [-1, false, false]
      for (let slot = start; slot < end; slot++) {
        if (today.numbers[slot] !== current) {
          current = today.numbers[slot]!
          hasLost = !former.every((id) => today.all[current]!.includes(id))
          hasChanged = hasLost || today.all[current]!.length !== former.length
          hasAnyLost ||= hasLost
        }
        if (hasChanged) this.#before[slot] = former
        if (hasLost) this.#open[slot]! |= bit
      }
    })
    if (hasAnyLost) this.#intervals.unshift({ lists, dataLost: new Set(this.#dataLost), bit })
  }

  /** Before all that this node has seen, any slot may have been with any of these nodes: they have disks (mesh/roll-call.ts). */
  addEarliest(ids: readonly string[]): void {
    const owners = new Uint16Array(SLOT_COUNT * ids.length)
    for (let at = 0; at < owners.length; at++) owners[at] = at % ids.length
    const lists = new OwnerLists({ members: ids, copies: ids.length, owners })
    const bit = this.#freeBit()
    this.#known = null
    this.#intervals.push({ lists, dataLost: new Set(this.#dataLost), bit })
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#open[slot]! |= bit
  }

  forgetMesh(): void {
    this.#intervals = []
    this.#known = null
    this.#open.fill(0)
    this.#wasOpen.fill(0)
    this.#before.fill(NOBODY)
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

  /** The member runs as this process. If it ran as another before, it has forgotten what it confirmed. */
  onBirth(id: string, birth: number): void {
    const known = this.#births.get(id)
    if (known !== undefined && birth <= known) return
    this.#births.set(id, birth)
    if (known !== undefined) this.#before.fill(NOBODY)
  }

  /** Gossip raises a birth above earlier ones, but the start time of a link is a wall time: after a restart it may be lower. */
  onLinkUp(id: string, startedMs: number): void {
    if (startedMs < (this.#linkedStarts.get(id) ?? startedMs)) this.#before.fill(NOBODY)
    this.#linkedStarts.set(id, startedMs)
    this.onBirth(id, startedMs)
  }

  /** The member was removed for good. */
  forgetMember(id: string): void {
    this.#births.delete(id)
    this.#linkedStarts.delete(id)
  }

  /**
   * Past owners that must still reply, perhaps with this node among them: those of the latest interval, or `all`.
   * Adjacent slots that wait for the same owners share one array.
   */
  of(slot: number, all = true): readonly string[] {
    const open = this.#open[slot]!
    if (open === 0) return NOBODY
    const known = this.#known
    const isAlike = known !== null && known.open === open && this.#haveSamePast(slot, known.slot)
    if (isAlike && known.all === all) return known.ids
    const ids = new Set<string>()
    for (const { bit, lists } of this.#intervals) {
      if ((open & bit) === 0) continue
      for (const id of lists.of(slot)) ids.add(id)
      if (!all) break
    }
    if (ids.size === 0) assertionFailed('A slot waits only for intervals that exist.', { slot, open })
    this.#known = { slot, open, all, ids: [...ids] }
    return this.#known.ids
  }

  /** Do both slots have the same past owners, and wait for the same of them? */
  areAlike(slot: number, other: number): boolean {
    if (this.#open[slot] !== this.#open[other] || this.#before[slot] !== this.#before[other]) return false
    return this.#haveSamePast(slot, other)
  }

  /** The same for all slots. */
  get areAllAlike(): boolean {
    const [before] = this.#before
    const isShared = ({ bit, lists }: Interval): boolean =>
      (this.#open[0]! & bit) === 0 || lists.all.length === 1
    return (
      isUniform(this.#open) && this.#intervals.every(isShared) && this.#before.every((ids) => ids === before)
    )
  }

  /** Did both slots have the same owners in each interval that `slot` waits for? */
  #haveSamePast(slot: number, other: number): boolean {
    const open = this.#open[slot]!
    if (open === 0) return true
    for (let at = 0; at < this.#intervals.length; at++) {
      const { bit, lists } = this.#intervals[at]!
      if ((open & bit) !== 0 && lists.numbers[slot] !== lists.numbers[other]) return false
    }
    return true
  }

  /**
   * Have enough past owners replied? If none reports that it had recovered the slot, there may have been even earlier
   * owners, unknown here. Then this node must have a complete copy from the oldest interval, or all owners in it must reply.
   */
  haveReplied(slot: number, replyOf: (id: string) => number, selfId: string): boolean {
    const replies = this.#replies
    let isBeginningKnown = true
    for (const interval of this.#intervals) {
      if ((this.#open[slot]! & interval.bit) === 0) continue
      this.#count(interval, slot, replyOf)
      if (!replies.areEnough) return false
      if (replies.recovered > 0) return true
      const wasOurs = interval.lists.of(slot).includes(selfId) && replyOf(selfId) >= HEARD_COMPLETE
      isBeginningKnown = wasOurs || replies.heard === replies.count
    }
    return isBeginningKnown
  }

  /** Is some owner before the latest change no member any more, though it has not handed on its data and was not given up? */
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
    for (const id of lists.of(slot)) replies.add(dataLost.has(id) ? HEARD : replyOf(id))
    if (replies.count === 0) assertionFailed('A slot that lost an owner had owners.', { slot })
  }

  /** Stops waiting for this member's reply; false: it owned nothing in any interval. */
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
