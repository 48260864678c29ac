/**
 * The SWIM member list, with each member's liveness, the probe order and the list's digest.
 *
 * As in SWIM 4.3, peers are kept in a shuffled array that is traversed in order, so each is probed once per round. New
 * members are inserted at a random position. Random selection samples the same array, which avoids scanning the whole
 * list.
 */
import { assertionFailed } from '../assertion.ts'
import type { Liveness, MemberRecord } from '../member.ts'
import { BUCKET_COUNT, bucketOf, hashOfId, hashOfVersion } from './digest.ts'
import { isDeadOrLeft } from './precedence.ts'

/** The public view of a member. */
export interface MemberView {
  readonly record: MemberRecord
  readonly liveness: Liveness
  /** Monotonic times of the last message from the member and of its last liveness change. */
  readonly lastSeenMs: number
  readonly changedMs: number
}

export class Member implements MemberView {
  record: MemberRecord
  liveness: Liveness = 'alive'
  lastSeenMs: number
  changedMs: number
  /** When it was last notified that it is considered dead, so that it can refute that. */
  accusedMs = -1
  /** When its last heartbeat arrived. */
  beatMs = Number.NEGATIVE_INFINITY
  /** When it was last probed. */
  probedMs = Number.NEGATIVE_INFINITY
  /** Index in the probe order, or -1 for the local node. */
  probeIndex: number

  constructor(record: MemberRecord, index: number, nowMs: number) {
    this.record = record
    this.lastSeenMs = nowMs
    this.changedMs = nowMs
    this.probeIndex = index
  }
}

/** Random draws per requested member before falling back to a linear scan, and the maximum length of that scan. */
const DRAWS_PER_PICK = 4
const WALK_STEPS_MAX = 64
/** Maximum number of `left` members to skip when looking for a dead one. */
const SKIPS_MAX = 8

export class Members {
  readonly self: Member
  readonly sums: number[] = new Array<number>(BUCKET_COUNT).fill(0)
  readonly #random: () => number
  readonly #byId = new Map<string, Member>()
  readonly #probeOrder: Member[] = []
  /** Dead and left members, in the order in which they are contacted next. */
  readonly #deadOrLeft = new Set<Member>()
  #cursor = 0

  constructor(self: MemberRecord, random: () => number, nowMs: number) {
    this.#random = random
    this.self = new Member(self, -1, nowMs)
    this.#byId.set(self.id, this.self)
    this.#updateDigest(self, 1)
  }

  get size(): number {
    return this.#byId.size
  }

  /** Alive or suspect members, this node included. */
  get aliveCount(): number {
    return this.#byId.size - this.#deadOrLeft.size
  }

  get(id: string): Member | undefined {
    return this.#byId.get(id)
  }

  all(): IterableIterator<Member> {
    return this.#byId.values()
  }

  deadOrLeft(): IterableIterator<Member> {
    return this.#deadOrLeft.values()
  }

  add(record: MemberRecord, nowMs: number): Member {
    if (this.#byId.has(record.id)) assertionFailed('A member must be added only once.', { id: record.id })
    const index = this.#probeOrder.length
    const member = new Member(record, index, nowMs)
    this.#byId.set(record.id, member)
    this.#probeOrder.push(member)
    this.#swap(index, this.#randomIndex(this.#probeOrder.length))
    this.#updateDigest(record, 1)
    return member
  }

  change(member: Member, record: MemberRecord, liveness: Liveness, nowMs: number): void {
    if (this.#byId.get(record.id) !== member)
      assertionFailed('Only a listed member may change, and it must keep its id.', { id: record.id })
    if (!isDeadOrLeft(member.liveness)) this.#updateDigest(member.record, -1)
    if (!isDeadOrLeft(liveness)) this.#updateDigest(record, 1)
    if (liveness !== member.liveness) {
      member.changedMs = nowMs
      if (isDeadOrLeft(liveness)) this.#deadOrLeft.add(member)
      else this.#deadOrLeft.delete(member)
    }
    member.record = record
    member.liveness = liveness
  }

  remove(member: Member): void {
    if (this.#probeOrder[member.probeIndex] !== member)
      assertionFailed('Only a peer in the probe order may be removed.', { id: member.record.id })
    if (!isDeadOrLeft(member.liveness)) this.#updateDigest(member.record, -1)
    this.#deadOrLeft.delete(member)
    this.#byId.delete(member.record.id)
    const last = this.#probeOrder.length - 1
    this.#swap(member.probeIndex, last)
    this.#probeOrder.pop()
  }

  /** The next member in the probe order that is due, and neither dead nor left. At the end of the array the order is shuffled. */
  nextToProbe(isDue: (member: Member) => boolean = () => true): Member | undefined {
    // Twice the length: the rest of this round, then a complete one.
    for (let steps = 2 * this.#probeOrder.length; steps > 0; steps--) {
      if (this.#cursor >= this.#probeOrder.length) this.#shuffle()
      const member = this.#probeOrder[this.#cursor++]!
      if (!isDeadOrLeft(member.liveness) && isDue(member)) return member
    }
    return undefined
  }

  /** Returns dead members in round-robin order. Members that left are not contacted again. */
  nextDead(): Member | undefined {
    let skips = 0
    for (const member of this.#deadOrLeft) {
      this.#deadOrLeft.delete(member)
      this.#deadOrLeft.add(member)
      if (member.liveness === 'dead') return member
      if (++skips > SKIPS_MAX) return undefined
    }
    return undefined
  }

  /** Returns up to `count` distinct random members that match `accepts`. May return fewer if matches are rare. */
  pick(count: number, accepts: (member: Member) => boolean): Member[] {
    const picked: Member[] = []
    const length = this.#probeOrder.length
    if (length === 0) return picked
    for (let draws = count * DRAWS_PER_PICK; draws > 0 && picked.length < count; draws--) {
      const member = this.#probeOrder[this.#randomIndex(length)]!
      if (accepts(member) && !picked.includes(member)) picked.push(member)
    }
    const start = this.#randomIndex(length)
    const steps = Math.min(length, WALK_STEPS_MAX)
    for (let step = 0; step < steps && picked.length < count; step++) {
      const member = this.#probeOrder[(start + step) % length]!
      if (accepts(member) && !picked.includes(member)) picked.push(member)
    }
    return picked
  }

  #updateDigest(record: MemberRecord, sign: 1 | -1): void {
    const idHash = hashOfId(record.id)
    const bucket = bucketOf(idHash)
    const hash = hashOfVersion(idHash, record.generation, record.incarnation)
    this.sums[bucket] = (this.sums[bucket]! + sign * hash) >>> 0
  }

  #randomIndex(limit: number): number {
    return Math.floor(this.#random() * limit)
  }

  #swap(index: number, other: number): void {
    const a = this.#probeOrder[index]!
    const b = this.#probeOrder[other]!
    this.#probeOrder[index] = b
    this.#probeOrder[other] = a
    b.probeIndex = index
    a.probeIndex = other
  }

  #shuffle(): void {
    this.#cursor = 0
    for (let index = this.#probeOrder.length - 1; index > 0; index--)
      this.#swap(index, this.#randomIndex(index + 1))
  }
}
