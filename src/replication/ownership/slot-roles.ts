/**
 * Slot roles [Machine]: this node's role for each slot, in the one form the hot path reads: a byte per slot.
 *
 *   ELSEWHERE    another node is the primary: forward
 *   SERVING      this node is the primary and has recovered the slot: run
 *   RECOVERING   this node is the primary but may have missed writes: recover first
 *   NOBODY       no owner can be primary: refuse
 *
 * The primary is the first owner, in rank order, that is believed alive and ready (Dynamo 4.6 has no primary; here it
 * serialises writes). A new primary starts as recovering. A primary serves only while it hears enough owners for a
 * quorum. That is checked before each turn, so a process that was frozen notices before it replies.
 */
import { assertionFailed } from '../../assertion.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { READING_MS } from '../../transport/pausable-clock.ts'
import { isUniform } from './columns.ts'
import { FLUX_MS, PRESENCE_INTERVAL_MS } from './failover-timing.ts'
import { type Group, NO_MEMBER, NO_TABLE, OwnerLists, type OwnersTable } from './owners-table.ts'

export const ELSEWHERE = 0
export const SERVING = 1
export const RECOVERING = 2
export const NOBODY = 3

const NOBODY_ELSE: readonly string[] = []

export interface MemberBelief {
  /** Alive, ready, and linked or at least not refused: the node may be primary, and its replies count. */
  mayBePrimary(id: string): boolean
  /** Alive, though perhaps not ready: the node stores what it is sent. */
  mayHold(id: string): boolean
  /** The node stays the primary of its slots, but this node cannot send it requests. Only edge nodes tell that from a failure. */
  isOutOfReach?(id: string): boolean
  /** Monotonic milliseconds of the last sign of life. */
  heardMs(id: string): number
}

export interface RoleEvents {
  /** Recover these slots before they are served, and take care of the commands that wait for them. */
  onRecovering(slots: readonly number[]): void
  /** This node is no longer the primary of these slots. */
  onLost(slots: readonly number[]): void
}

export class SlotRoles {
  readonly roles = new Uint8Array(SLOT_COUNT).fill(NOBODY)
  /** By slot: number of the primary, or NO_MEMBER. */
  readonly primaries = new Uint16Array(SLOT_COUNT).fill(NO_MEMBER)
  readonly groupOf = new Uint16Array(SLOT_COUNT)
  readonly #isOwned = new Uint8Array(SLOT_COUNT)
  readonly counters = {
    updates: 0,
    changes: 0,
    primariesGained: 0,
    primariesLost: 0,
    lapses: 0,
    recoveries: 0,
  }
  /** `placement together`: a transaction may use any slots, so the primary serves all of them or none. */
  isTogether: boolean
  groups: readonly Group[] = []
  table: OwnersTable = NO_TABLE
  lists = new OwnerLists(NO_TABLE)
  /** This node is an owner of every slot, as in each mesh with no more nodes than copies. */
  ownsAll = false
  /** Some group has too few owners in reach for a quorum: each command must check its own group. */
  hasLapses = false
  /** Nodes come, go or fall silent: slots may soon have another primary. */
  isInFlux = false
  #newsMs = Number.NEGATIVE_INFINITY
  /** No slot below this one is recovering. */
  #recoveringFrom = 0
  #lapsed = new Uint8Array(0)
  /** By number of the member, as of the last update. */
  #mayBePrimary: readonly boolean[] = []
  #isOutOfReach: readonly boolean[] = []
  #lookedMs = Number.NEGATIVE_INFINITY
  readonly #selfId: string
  readonly #belief: MemberBelief
  readonly #events: RoleEvents
  readonly #presenceMs: () => number

  /** `presenceMs`: how long the last sign of life of an owner counts; the suspicion time. */
  constructor(
    selfId: string,
    belief: MemberBelief,
    events: RoleEvents,
    presenceMs: () => number,
    isTogether = false,
  ) {
    this.isTogether = isTogether
    this.#selfId = selfId
    this.#belief = belief
    this.#events = events
    this.#presenceMs = presenceMs
  }

  /** Does another node own some slot together with this one? */
  get hasPeers(): boolean {
    return this.groups.some(({ peerIds }) => peerIds.length > 0)
  }

  /** A new placement, or other nodes may be primary now. */
  update(table: OwnersTable, nowMs: number): void {
    this.counters.updates++
    // With new owners, each slot must be recovered again: the old owners' replies say nothing about the new ones.
    const hasNewOwners = table !== this.table
    if (hasNewOwners) this.#adopt(table)
    const { members, copies, owners } = table
    const mayBePrimary = members.map((id) => this.#belief.mayBePrimary(id))
    this.#lookedMs = Number.NEGATIVE_INFINITY
    const isOutOfReach = members.map((id) => this.#belief.isOutOfReach?.(id) === true)
    const isSame = (_id: string, member: number): boolean =>
      mayBePrimary[member] === this.#mayBePrimary[member] &&
      isOutOfReach[member] === this.#isOutOfReach[member]
    if (!hasNewOwners && members.every(isSame)) return this.look(nowMs)
    this.#isOutOfReach = isOutOfReach
    this.#mayBePrimary = mayBePrimary
    this.onNews(nowMs)
    const self = members.indexOf(this.#selfId)
    let recovering: number[] = []
    const lost: number[] = []
    const { primaries, roles } = this
    const wasPrimary = roles.includes(SERVING) || roles.includes(RECOVERING)
    this.lists.forEachRange((start, end) => {
      const first = firstPrimary(owners, start * copies, copies, mayBePrimary)
      const primary = first === NO_MEMBER || isOutOfReach[first] ? NO_MEMBER : first
      if (!hasNewOwners && primary === primaries[start]) return
      this.counters.changes++
      primaries.fill(primary, start, end)
      if (primary === self && end - start === SLOT_COUNT) recovering = Array.from(roles.keys())
      else if (primary === self) for (let slot = start; slot < end; slot++) recovering.push(slot)
      else if (wasPrimary) {
        for (let slot = start; slot < end; slot++)
          if (roles[slot] === SERVING || roles[slot] === RECOVERING) lost.push(slot)
      }
      roles.fill(primary === self ? RECOVERING : primary === NO_MEMBER ? NOBODY : ELSEWHERE, start, end)
    })
    this.#recoveringFrom = 0
    this.counters.primariesGained += recovering.length
    this.counters.primariesLost += lost.length
    this.look(nowMs)
    if (lost.length > 0) this.#events.onLost(lost)
    if (recovering.length > 0) this.#events.onRecovering(recovering)
  }

  /** Called before each turn: are enough owners still heard? */
  look(nowMs: number): void {
    if (nowMs - this.#lookedMs >= PRESENCE_INTERVAL_MS) this.#findLapses(nowMs)
  }

  #findLapses(nowMs: number): void {
    this.#lookedMs = nowMs
    const oldestMs = nowMs - this.#presenceMs()
    const recovered = new Set<number>()
    let hasLapses = false
    for (let group = 0; group < this.groups.length; group++) {
      const isLapsed = !this.#hasHeardQuorum(this.groups[group]!, oldestMs)
      if (isLapsed && this.#lapsed[group] === 0) {
        this.counters.lapses++
        this.onNews(nowMs)
      }
      if (!isLapsed && this.#lapsed[group] === 1) recovered.add(group)
      this.#lapsed[group] = isLapsed ? 1 : 0
      hasLapses ||= isLapsed
    }
    this.hasLapses = hasLapses
    this.isInFlux = nowMs - this.#newsMs < FLUX_MS
    // The owners that were out of reach may have followed another primary meanwhile.
    if (recovered.size > 0) this.#recoverWhere((slot) => recovered.has(this.groupOf[slot]!))
  }

  /** Has this node heard a quorum of the owners of each of its slots since then? */
  hasHeardQuorums(oldestMs: number): boolean {
    return !this.hasLapses && this.groups.every((group) => this.#hasHeardQuorum(group, oldestMs))
  }

  #hasHeardQuorum({ acksForQuorum, peerIds }: Group, oldestMs: number): boolean {
    let heard = 0
    for (const id of peerIds) if (this.#belief.mayHold(id) && this.#belief.heardMs(id) >= oldestMs) heard++
    return heard >= acksForQuorum
  }

  /** A node came, went or fell silent. */
  onNews(nowMs: number): void {
    this.#newsMs = nowMs
    this.isInFlux = true
  }

  /** A request has waited in vain: no further request waits until the next news. */
  onGivenUp(): void {
    this.#newsMs = Number.NEGATIVE_INFINITY
    this.isInFlux = false
  }

  /** This process was paused. Read what peers sent meanwhile before any of them counts as silent. */
  onPause(nowMs: number): void {
    this.#lookedMs = nowMs + READING_MS
  }

  /** Does any node serve the slot, as far as this node knows? */
  isServed(slot: number): boolean {
    const role = this.roles[slot]
    return role === ELSEWHERE || (role === SERVING && !this.isLapsed(slot))
  }

  isLapsed(slot: number): boolean {
    return this.#lapsed[this.groupOf[slot]!] === 1
  }

  /** Can each of the slot's other owners be written to now? */
  hasAll(slot: number): boolean {
    return this.peersOf(slot).every((id) => this.#belief.mayHold(id))
  }

  /** Is the node with this id believed alive and ready to serve slots? */
  mayBePrimary(id: string): boolean {
    return this.#belief.mayBePrimary(id)
  }

  /** Is one of the slot's other owners alive but not yet caught up? */
  hasNewcomer(slot: number): boolean {
    const peerIds = this.ownersOf(slot)
    return peerIds.some(
      (id) => id !== this.#selfId && this.#belief.mayHold(id) && !this.#belief.mayBePrimary(id),
    )
  }

  /** A slot that this node is still recovering, or -1. Cheap enough for each request. */
  get recoveringSlot(): number {
    if (this.#recoveringFrom === SLOT_COUNT) return -1
    if (this.roles[this.#recoveringFrom] === RECOVERING) return this.#recoveringFrom
    const slot = this.roles.indexOf(RECOVERING, this.#recoveringFrom)
    this.#recoveringFrom = slot === -1 ? SLOT_COUNT : slot
    return slot
  }

  noteRecovered(slot: number): void {
    if (this.roles[slot] !== RECOVERING) return
    if (this.primaryId(slot) !== this.#selfId) assertionFailed('Only the primary serves a slot.', { slot })
    if (!this.owns(slot)) assertionFailed('A primary owns its slot.', { slot })
    if (slot < this.#recoveringFrom) assertionFailed('The search finds every recovering slot.', { slot })
    this.roles[slot] = SERVING
    this.counters.recoveries++
  }

  /** The slots must all be different. */
  noteEachRecovered(slots: readonly number[]): void {
    const areAlike = slots.length === SLOT_COUNT && isUniform(this.roles) && isUniform(this.primaries)
    for (const slot of areAlike ? [0] : slots) this.noteRecovered(slot)
    if (areAlike) this.roles.fill(this.roles[0]!)
  }

  /** This node was away: its slots may have had another primary meanwhile. */
  recoverAll(): void {
    this.#recoverWhere((slot) => this.peersOf(slot).length > 0)
  }

  /** Recovers the slot again: an owner refused this node's writes, or promised the slot under a higher term. */
  demote(slot: number): void {
    if (this.roles[slot] === SERVING) this.demoteEach([slot])
  }

  /** The same for many slots at once. */
  demoteEach(slots: readonly number[]): void {
    const isServing = (slot: number): boolean => this.roles[slot] === SERVING
    const served = (this.isTogether && slots.some(isServing) ? [...this.roles.keys()] : slots).filter(
      isServing,
    )
    for (const slot of served) this.roles[slot] = RECOVERING
    this.#recoveringFrom = 0
    if (served.length > 0) this.#events.onRecovering(served)
  }

  #recoverWhere(isConcerned: (slot: number) => boolean): void {
    const slots: number[] = []
    for (let slot = 0; slot < SLOT_COUNT; slot++) if (isConcerned(slot)) slots.push(slot)
    this.demoteEach(slots)
  }

  primaryId(slot: number): string | undefined {
    const primary = this.primaries[slot]!
    return primary === NO_MEMBER ? undefined : this.table.members[primary]
  }

  owns(slot: number): boolean {
    return this.#isOwned[slot] === 1
  }

  /** Slots with the same owners share one list. */
  ownersOf(slot: number): readonly string[] {
    return this.lists.of(slot)
  }

  /** The slot's other owners; empty if there are none or this node is no owner. Adjacent slots share one array. */
  peersOf(slot: number): readonly string[] {
    return this.groups[this.groupOf[slot]!]?.peerIds ?? NOBODY_ELSE
  }

  /** Place of a member among the slot's owners, or -1. */
  rankOf(slot: number, id: string): number {
    const { members, copies, owners } = this.table
    for (let rank = 0; rank < copies; rank++) {
      const owner = owners[slot * copies + rank]!
      if (owner !== NO_MEMBER && members[owner] === id) return rank
    }
    return -1
  }

  /**
   * May this sender's effects on the slot be applied? Not while an owner ranked before it is believed able to be
   * primary: so two primaries can never both gather a quorum.
   */
  acceptsFrom(slot: number, senderId: string): boolean {
    const { members, copies, owners } = this.table
    for (let rank = 0; rank < copies; rank++) {
      const owner = owners[slot * copies + rank]!
      if (owner === NO_MEMBER) return false
      const id = members[owner]!
      if (id === senderId) return true
      if (this.#belief.mayBePrimary(id)) return false
    }
    return false
  }

  /** Groups slots by their other owners; slots that this node does not own are in a group without peers. */
  #adopt(table: OwnersTable): void {
    if (table.owners.length !== table.copies * SLOT_COUNT) assertionFailed('A placement covers all slots.')
    this.table = table
    this.lists = new OwnerLists(table)
    const { all } = this.lists
    const known = new Map<string, number>()
    const groups: Group[] = []
    const isOwned = all.map((owners) => owners.includes(this.#selfId))
    const groupOfList = all.map((owners, list) => {
      const others = isOwned[list] ? owners.filter((id) => id !== this.#selfId) : []
      const peers = others.map((id) => table.members.indexOf(id)).sort((a, b) => a - b)
      const peerIds = peers.map((peer) => table.members[peer]!)
      const name = peers.join()
      const group = known.get(name)
      if (group !== undefined) return group
      known.set(name, groups.length)
      // All ring owners count, the dead ones too: a minority can never be a quorum.
      return groups.push({ peerIds, acksForQuorum: Math.floor((peerIds.length + 1) / 2) }) - 1
    })
    this.lists.forEachRange((start, end, list) => {
      this.groupOf.fill(groupOfList[list]!, start, end)
      this.#isOwned.fill(isOwned[list] ? 1 : 0, start, end)
    })
    this.ownsAll = !isOwned.includes(false)
    this.groups = groups
    this.#lapsed = new Uint8Array(groups.length)
  }
}

function firstPrimary(
  owners: Uint16Array,
  at: number,
  copies: number,
  mayBePrimary: readonly boolean[],
): number {
  for (let rank = 0; rank < copies; rank++) {
    const owner = owners[at + rank]!
    if (owner !== NO_MEMBER && mayBePrimary[owner]) return owner
  }
  return NO_MEMBER
}
