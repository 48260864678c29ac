/**
 * Rumours [Machine]: processes every message about any member, and updates the belief about that member.
 *
 * Alive, suspect and dead messages come from gossip, push/pull and our own probes, and all pass here. If a message wins by
 * precedence it is broadcast, otherwise it is dropped, so that gossip ends. Messages about this node go to `LocalMember`.
 */
import type { MemberRecord } from '../member.ts'
import { answer, type Message, type Sender, type Way } from '../messages.ts'
import type { Address } from '../ports.ts'
import type { SwimContext } from './context.ts'
import { Departed } from './departed.ts'
import type { LocalMember } from './local-member.ts'
import type { Member } from './members.ts'
import { aliveOf, DEAD, deadOf, suspectOf } from './messages.ts'
import { isJump, supersedes } from './precedence.ts'
import { hasSameDetails, recordOf } from './records.ts'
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
    const incarnation = this.departed.incarnationToRefute(id, birth, timers.nowMs(), config.probeIntervalMs)
    if (incarnation === undefined) return
    counters.accusationsSent++
    const way = sender?.id === id ? sender : this.#wayTo(id, record.address)
    answer(messenger, way, [DEAD, id, birth, incarnation, members.self.record.id])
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
