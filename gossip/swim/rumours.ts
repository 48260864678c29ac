/**
 * Rumours [Machine]: processes every message about any member, and updates the belief about that member.
 *
 * Alive, suspect and dead messages come from gossip, push/pull and our own probes, and all pass here. If a message wins by
 * precedence it is broadcast, otherwise it is dropped, so that gossip ends. Messages about this node go to `LocalMember`.
 */
import { compareLife, type MemberRecord } from '../member.ts'
import { answer, type Message, type Sender, type Way } from '../messages.ts'
import type { Address } from '../ports.ts'
import type { SwimContext } from './context.ts'
import type { LocalMember } from './local-member.ts'
import type { Member } from './members.ts'
import { aliveOf, DEAD, deadOf, suspectOf } from './messages.ts'
import { isJump, supersedes } from './precedence.ts'
import { Suspicions } from './suspicions.ts'

export class Rumours {
  readonly suspicions: Suspicions
  readonly departed = new Departed()
  /** While set, accepted messages are not broadcast: they are news to this node only. */
  isQuiet = false
  /** Set by the prober: probes a suspect once more through relays and by stream, since our datagrams may not reach it. */
  lookAgain: (id: string) => void = () => {}
  readonly #context: SwimContext
  readonly #localMember: LocalMember

  constructor(context: SwimContext, localMember: LocalMember) {
    this.#context = context
    this.#localMember = localMember
    this.suspicions = new Suspicions(context, {
      onLastCall: (id, accuserId, isFirst) => this.#onLastCall(id, accuserId, isFirst),
      onExpired: (id) => this.endSuspicion(id),
    })
  }

  /** `sender` is known for a single message, and undefined for an entry of a push/pull. */
  hearAlive(
    id: string,
    birth: number,
    incarnation: number,
    address: string,
    roles: readonly string[],
    meta: Uint8Array,
    sender: Sender | undefined,
  ): void {
    const { members, counters } = this.#context
    const known = members.get(id)
    if (known === undefined) {
      this.#meet(recordOf(id, birth, incarnation, address, roles, meta, members.self.record), sender)
    } else if (known === members.self) {
      this.#localMember.onAlive(recordOf(id, birth, incarnation, address, roles, meta, known.record), sender)
    } else if (isJump(birth, incarnation, known)) {
      counters.jumpsRefused++
    } else if (supersedes('alive', birth, incarnation, known)) {
      this.#believeAlive(known, recordOf(id, birth, incarnation, address, roles, meta, known.record))
    } else if (known.liveness === 'dead') {
      this.accuse(known, sender?.id === id ? sender : this.#wayTo(id, address))
    } else if (birth === known.record.birth && incarnation === known.record.incarnation) {
      if (address !== known.record.address) counters.idConflicts++
    }
  }

  /** `isIndependent`: the accuser's own probe failed, so it may confirm another member's suspicion. */
  hearSuspect(
    id: string,
    birth: number,
    incarnation: number,
    accuserId: string,
    isIndependent: boolean,
    sender: Sender | undefined,
  ): void {
    const { members, counters } = this.#context
    const known = members.get(id)
    if (known === undefined || accuserId === id) return
    if (known === members.self) {
      this.#localMember.onAccused(true, birth, incarnation, sender)
    } else if (isJump(birth, incarnation, known)) {
      counters.jumpsRefused++
    } else if (supersedes('suspect', birth, incarnation, known)) {
      this.#believeSuspect(known, birth, incarnation, accuserId)
    } else if (isIndependent && birth === known.record.birth && incarnation === known.record.incarnation) {
      this.#confirm(known, accuserId)
    }
  }

  /** A member that is its own accuser has left. */
  hearDead(
    id: string,
    birth: number,
    incarnation: number,
    accuserId: string,
    sender: Sender | undefined,
  ): void {
    const { members, counters } = this.#context
    const known = members.get(id)
    if (known === undefined) return
    const liveness = accuserId === id ? 'left' : 'dead'
    if (known === members.self) {
      this.#localMember.onAccused(false, birth, incarnation, sender)
    } else if (isJump(birth, incarnation, known)) {
      counters.jumpsRefused++
    } else if (supersedes(liveness, birth, incarnation, known)) {
      this.#believeGone(known, liveness, birth, incarnation, accuserId)
    }
  }

  /**
   * Sends a member believed dead this accusation, so that it can refute it; at most once per probe interval. `way` is the
   * transport of a message just received from the member; by default the one known to reach it.
   */
  accuse(member: Member, way = this.#wayTo(member.record.id, member.record.address)): void {
    const { timers, config, counters, messenger, members } = this.#context
    const nowMs = timers.nowMs()
    if (member.accusedMs >= 0 && nowMs - member.accusedMs < config.probeIntervalMs) return
    member.accusedMs = nowMs
    counters.accusationsSent++
    answer(messenger, way, deadOf(member.record, members.self.record.id))
  }

  /** The time to refute is over, or the members agreed that this one is down. */
  endSuspicion(id: string): void {
    const { members } = this.#context
    const member = members.get(id)
    if (member?.liveness !== 'suspect') return
    const { birth, incarnation } = member.record
    this.#believeGone(member, 'dead', birth, incarnation, members.self.record.id)
  }

  /** Evicts for good: no message of this life brings it back. */
  evict(id: string): void {
    const member = this.#context.members.get(id)
    if (member === undefined || member === this.#context.members.self) return
    this.#forget(member, true)
  }

  /** For an embedder without the agreement: forgets members that were gone for `evictAfterMs`. */
  evictLongGone(): void {
    const { config, members, timers, events } = this.#context
    if (config.evictAfterMs === 0) return
    const nowMs = timers.nowMs()
    for (const member of members.gone()) {
      if (member === members.self || nowMs - member.changedMs < config.evictAfterMs) continue
      this.#forget(member, false)
      events.onEvicted(member.record)
    }
  }

  /** Lists a member remembered from an earlier run, without a broadcast. */
  assume(record: MemberRecord): void {
    const { members } = this.#context
    if (members.get(record.id) !== undefined || !this.#hasRoom(record)) return
    this.#add(record)
  }

  #meet(record: MemberRecord, sender: Sender | undefined): void {
    const { counters } = this.#context
    if (this.departed.refuses(record.id, record.birth, record.incarnation)) {
      counters.departedRefused++
      this.#accuseDeparted(record, sender)
    } else if (this.#hasRoom(record)) {
      this.departed.forget(record.id)
      this.#spread(record.id, aliveOf(record))
      this.#add(record)
    }
  }

  #hasRoom(record: MemberRecord): boolean {
    const { config, counters, members } = this.#context
    if (members.size < config.membersMax && record.id !== members.self.record.id) return true
    counters.membersRefused++
    return false
  }

  #add(record: MemberRecord): void {
    const { members, timers, events } = this.#context
    members.add(record, timers.nowMs())
    events.onJoined(record)
  }

  #accuseDeparted(record: MemberRecord, sender: Sender | undefined): void {
    const { timers, config, counters, messenger, members } = this.#context
    const { id, birth } = record
    const life = this.departed.lifeToExceed(id, birth, timers.nowMs(), config.probeIntervalMs)
    if (life === undefined) return
    counters.accusationsSent++
    const way = sender?.id === id ? sender : this.#wayTo(id, record.address)
    answer(messenger, way, [DEAD, id, life.birth, life.incarnation, members.self.record.id])
  }

  /** By stream if datagrams are known not to arrive. */
  #wayTo(id: string, address: Address): Way {
    return { address, isStream: this.#context.udpPaths.isBlocked(id) }
  }

  #believeAlive(member: Member, record: MemberRecord): void {
    const { members, timers, events } = this.#context
    const { record: former, liveness } = member
    this.suspicions.end(record.id)
    members.change(member, record, 'alive', timers.nowMs())
    this.#spread(record.id, aliveOf(record))
    if (liveness === 'left') events.onJoined(record)
    else if (liveness !== 'alive' || record.birth !== former.birth) events.onAlive(record)
    if (liveness !== 'left' && !hasSameDetails(record, former)) events.onUpdated(record, former)
  }

  #believeSuspect(member: Member, birth: number, incarnation: number, accuserId: string): void {
    const { members, timers, events, counters } = this.#context
    const wasAlive = member.liveness === 'alive'
    const record = withLife(member.record, birth, incarnation)
    counters.suspicions++
    members.change(member, record, 'suspect', timers.nowMs())
    this.suspicions.begin(record.id, accuserId)
    this.#spread(record.id, suspectOf(record, accuserId))
    if (wasAlive) events.onSuspect(record, accuserId)
  }

  /**
   * Each confirmation that counts is broadcast in the name of its accuser; those of unknown members do not count. Of two
   * simultaneous confirmations only one is broadcast (broadcasts.ts), so this node repeats its own while others are
   * missing.
   */
  #confirm(member: Member, accuserId: string): void {
    const { record, liveness } = member
    const { counters, members } = this.#context
    if (liveness !== 'suspect' || members.get(accuserId) === undefined) return
    if (this.suspicions.confirm(record.id, accuserId)) counters.confirmations++
    else if (accuserId !== members.self.record.id || this.suspicions.isConfirmed(record.id)) return
    this.#spread(record.id, suspectOf(record, accuserId))
  }

  #believeGone(
    member: Member,
    liveness: 'dead' | 'left',
    birth: number,
    incarnation: number,
    accuserId: string,
  ): void {
    const { members, timers, events, counters } = this.#context
    const former = member.liveness
    const record = withLife(member.record, birth, incarnation)
    this.suspicions.end(record.id)
    members.change(member, record, liveness, timers.nowMs())
    this.#spread(record.id, deadOf(record, accuserId))
    if (liveness === former) return
    if (liveness === 'left') events.onLeft(record)
    else if (former !== 'left') {
      counters.deaths++
      events.onDead(record)
    }
  }

  #onLastCall(id: string, accuserId: string, isFirst: boolean): void {
    const { members, messenger, counters } = this.#context
    const { record } = members.get(id)!
    counters.lastCalls++
    if (isFirst) this.lookAgain(id)
    answer(messenger, this.#wayTo(id, record.address), suspectOf(record, accuserId))
  }

  #forget(member: Member, isForGood: boolean): void {
    const { members, broadcasts, udpPaths, counters, config } = this.#context
    const { record } = member
    counters.evictions++
    this.suspicions.end(record.id)
    broadcasts.drop(record.id)
    udpPaths.forget(record.id)
    members.remove(member)
    if (!this.departed.remember(record, isForGood, config.departedMax)) counters.departedForgotten++
  }

  #spread(subjectId: string, message: Message): void {
    if (this.isQuiet) return this.#context.broadcasts.drop(subjectId)
    const { broadcasts, config, counters } = this.#context
    if (!broadcasts.add(subjectId, message, config.broadcastsMax)) counters.broadcastsDropped++
  }
}

function withLife(record: MemberRecord, birth: number, incarnation: number): MemberRecord {
  if (birth === record.birth && incarnation === record.incarnation) return record
  return { ...record, birth, incarnation }
}

interface EvictedLife {
  readonly birth: number
  /** Infinity: this life can never come back. */
  readonly incarnation: number
  accusedMs: number
}

/**
 * Lives that were evicted, remembered so that late gossip does not bring them back.
 *
 * A life evicted by the embedder is refused for good. A life evicted here after a long silence may come back with a higher
 * incarnation, and this node tells it so. The number of entries is limited; the oldest is dropped.
 */
export class Departed {
  readonly #departures = new Map<string, EvictedLife>()

  get size(): number {
    return this.#departures.size
  }

  /** False if the oldest entry had to be dropped. */
  remember(record: MemberRecord, isForGood: boolean, countMax: number): boolean {
    this.#departures.delete(record.id)
    const isFull = this.#departures.size >= countMax
    if (isFull)
      for (const oldest of this.#departures.keys()) {
        this.#departures.delete(oldest)
        break
      }
    const incarnation = isForGood ? Number.POSITIVE_INFINITY : record.incarnation
    this.#departures.set(record.id, { birth: record.birth, incarnation, accusedMs: Number.NEGATIVE_INFINITY })
    return !isFull
  }

  forget(id: string): void {
    this.#departures.delete(id)
  }

  refuses(id: string, birth: number, incarnation: number): boolean {
    const departure = this.#departures.get(id)
    return departure !== undefined && compareLife({ birth, incarnation }, departure) <= 0
  }

  /**
   * The birth and incarnation that a refused life must exceed to come back, at most once per `pauseMs`; undefined if it cannot
   * come back or was told recently. A birth below the evicted one may be a new process whose wall clock was set back.
   */
  lifeToExceed(
    id: string,
    birth: number,
    nowMs: number,
    pauseMs: number,
  ): { birth: number; incarnation: number } | undefined {
    const departure = this.#departures.get(id)
    if (departure === undefined || nowMs - departure.accusedMs < pauseMs) return undefined
    const incarnation = birth < departure.birth ? 0 : departure.incarnation
    if (!Number.isFinite(incarnation)) return undefined
    departure.accusedMs = nowMs
    return { birth: departure.birth, incarnation }
  }
}

// Makes compact records from messages, and compares them. Everything that outlives the message is copied. Equal parts are shared
// with an existing record, so that thousands of members with the same roles and no meta data need little memory.

const NO_BYTES = new Uint8Array(0)

/** `like` is a record whose roles and meta data are shared if they are equal. */
export function recordOf(
  id: string,
  birth: number,
  incarnation: number,
  address: string,
  roles: readonly string[],
  meta: Uint8Array,
  like: MemberRecord,
): MemberRecord {
  return {
    id,
    birth,
    incarnation,
    address: address === like.address ? like.address : address,
    roles: isSameList(roles, like.roles) ? like.roles : [...roles],
    meta: meta.length === 0 ? NO_BYTES : isSameList(meta, like.meta) ? like.meta : Uint8Array.from(meta),
  }
}

/** True if address, roles and meta data are equal: the parts that matter to the embedder. */
export function hasSameDetails(a: MemberRecord, b: MemberRecord): boolean {
  return a.address === b.address && isSameList(a.roles, b.roles) && isSameList(a.meta, b.meta)
}

function isSameList(a: ArrayLike<unknown>, b: ArrayLike<unknown>): boolean {
  if (a === b) return true
  if (a.length !== b.length) return false
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false
  return true
}
