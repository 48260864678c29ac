/**
 * The SWIM member list, with each member's liveness, the probe order and the list's digest.
 *
 * As in SWIM 4.3, peers are kept in a shuffled array that is traversed in order, so each is probed once per round. New
 * members are inserted at a random position. Random selection samples the same array, which avoids scanning the whole
 * list.
 */
import type { Liveness, MemberRecord } from '../member.ts'
import { BUCKET_COUNT, bucketOf, hashOfId, hashOfLife } from './digest.ts'
import { isGone } from './precedence.ts'

/** The public view of a member. */
export interface MemberView {
  readonly record: MemberRecord
  readonly liveness: Liveness
  /** Monotonic times of the last message from the member and of its last liveness change. */
  readonly heardMs: number
  readonly changedMs: number
}

export class Member implements MemberView {
  record: MemberRecord
  liveness: Liveness = 'alive'
  heardMs: number
  changedMs: number
  /** When it was last sent an accusation that it has to refute. */
  accusedMs = -1
  /** When its last heartbeat arrived. */
  beatMs = Number.NEGATIVE_INFINITY
  /** When it was last probed. */
  probedMs = Number.NEGATIVE_INFINITY
  /** Index in the probe order, or -1 for the local node. */
  place: number

  constructor(record: MemberRecord, place: number, nowMs: number) {
    this.record = record
    this.heardMs = nowMs
    this.changedMs = nowMs
    this.place = place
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
  readonly #line: Member[] = []
  /** Dead and left members, in the order in which they are contacted next. */
  readonly #gone = new Set<Member>()
  #cursor = 0

  constructor(self: MemberRecord, random: () => number, nowMs: number) {
    this.#random = random
    this.self = new Member(self, -1, nowMs)
    this.#byId.set(self.id, this.self)
    this.#count(self, 1)
  }

  get size(): number {
    return this.#byId.size
  }

  /** Alive or suspect members, this node included. */
  get aliveCount(): number {
    return this.#byId.size - this.#gone.size
  }

  get(id: string): Member | undefined {
    return this.#byId.get(id)
  }

  all(): IterableIterator<Member> {
    return this.#byId.values()
  }

  gone(): IterableIterator<Member> {
    return this.#gone.values()
  }

  add(record: MemberRecord, nowMs: number): Member {
    const place = this.#line.length
    const member = new Member(record, place, nowMs)
    this.#byId.set(record.id, member)
    this.#line.push(member)
    this.#swap(place, this.#below(this.#line.length))
    this.#count(record, 1)
    return member
  }

  change(member: Member, record: MemberRecord, liveness: Liveness, nowMs: number): void {
    if (!isGone(member.liveness)) this.#count(member.record, -1)
    if (!isGone(liveness)) this.#count(record, 1)
    if (liveness !== member.liveness) {
      member.changedMs = nowMs
      if (isGone(liveness)) this.#gone.add(member)
      else this.#gone.delete(member)
    }
    member.record = record
    member.liveness = liveness
  }

  remove(member: Member): void {
    if (!isGone(member.liveness)) this.#count(member.record, -1)
    this.#gone.delete(member)
    this.#byId.delete(member.record.id)
    const last = this.#line.length - 1
    this.#swap(member.place, last)
    this.#line.pop()
  }

  /** The next member in the probe order that is due and not gone. At the end of the array the order is shuffled. */
  nextToProbe(isDue: (member: Member) => boolean = () => true): Member | undefined {
    // Twice the length: the rest of this round, then a complete one.
    for (let steps = 2 * this.#line.length; steps > 0; steps--) {
      if (this.#cursor >= this.#line.length) this.#shuffle()
      const member = this.#line[this.#cursor++]!
      if (!isGone(member.liveness) && isDue(member)) return member
    }
    return undefined
  }

  /** Returns dead members in round-robin order. Members that left are not contacted again. */
  nextDead(): Member | undefined {
    let skips = 0
    for (const member of this.#gone) {
      this.#gone.delete(member)
      this.#gone.add(member)
      if (member.liveness === 'dead') return member
      if (++skips > SKIPS_MAX) return undefined
    }
    return undefined
  }

  /** Returns up to `count` distinct random members that match `accepts`. May return fewer if matches are rare. */
  pick(count: number, accepts: (member: Member) => boolean): Member[] {
    const picked: Member[] = []
    const length = this.#line.length
    if (length === 0) return picked
    for (let draws = count * DRAWS_PER_PICK; draws > 0 && picked.length < count; draws--) {
      const member = this.#line[this.#below(length)]!
      if (accepts(member) && !picked.includes(member)) picked.push(member)
    }
    const start = this.#below(length)
    const steps = Math.min(length, WALK_STEPS_MAX)
    for (let step = 0; step < steps && picked.length < count; step++) {
      const member = this.#line[(start + step) % length]!
      if (accepts(member) && !picked.includes(member)) picked.push(member)
    }
    return picked
  }

  #count(record: MemberRecord, sign: 1 | -1): void {
    const idHash = hashOfId(record.id)
    const bucket = bucketOf(idHash)
    const hash = hashOfLife(idHash, record.birth, record.incarnation)
    this.sums[bucket] = (this.sums[bucket]! + sign * hash) >>> 0
  }

  #below(limit: number): number {
    return Math.floor(this.#random() * limit)
  }

  #swap(place: number, other: number): void {
    const a = this.#line[place]!
    const b = this.#line[other]!
    this.#line[place] = b
    this.#line[other] = a
    b.place = place
    a.place = other
  }

  #shuffle(): void {
    this.#cursor = 0
    for (let place = this.#line.length - 1; place > 0; place--) this.#swap(place, this.#below(place + 1))
  }
}
