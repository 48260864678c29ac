/**
 * Applies rumors (alive, suspect and dead updates) to the local member list.
 *
 * All updates pass through here, whether from gossip, push/pull or local probes. An update that takes precedence is
 * rebroadcast and any other is dropped, so gossip terminates. Updates about the local node go to `LocalMember`.
 */
import { assertionFailed } from '../assertion.ts'
import { compareRecordVersions, type MemberRecord } from '../member.ts'
import { type Message, type Route, type Sender, sendVia } from '../messages.ts'
import type { Address } from '../ports.ts'
import type { SwimContext } from './context.ts'
import type { LocalMember } from './local-member.ts'
import type { Member } from './members.ts'
import { aliveOf, DEAD, deadOf, suspectOf } from './messages.ts'
import { isIncarnationJump, supersedes } from './precedence.ts'
import { Suspicions } from './suspicions.ts'

export class Rumors {
  readonly suspicions: Suspicions
  readonly departed = new Departed()
  /** While set, accepted updates are not rebroadcast, because they are new only to this node. */
  suppressesBroadcasts = false
  /** Set by the prober: probes a suspect once more through relays and by stream, since our datagrams may not reach it. */
  reprobe: (id: string) => void = () => {}
  readonly #context: SwimContext
  readonly #localMember: LocalMember

  constructor(context: SwimContext, localMember: LocalMember) {
    this.#context = context
    this.#localMember = localMember
    this.suspicions = new Suspicions(context, {
      onReminder: (id, accuserId, isFirst) => this.#onReminder(id, accuserId, isFirst),
      onExpired: (id) => this.endSuspicion(id),
    })
  }

  /** `sender` is known for a single message, and undefined for an entry of a push/pull. */
  handleAlive(
    id: string,
    generation: number,
    incarnation: number,
    address: string,
    roles: readonly string[],
    meta: Uint8Array,
    sender: Sender | undefined,
  ): void {
    const { members, counters } = this.#context
    const known = members.get(id)
    if (known === undefined) {
      this.#onUnknownMember(
        recordOf(id, generation, incarnation, address, roles, meta, members.self.record),
        sender,
      )
    } else if (known === members.self) {
      this.#localMember.onAlive(
        recordOf(id, generation, incarnation, address, roles, meta, known.record),
        sender,
      )
    } else if (isIncarnationJump(generation, incarnation, known)) {
      counters.jumpsRefused++
    } else if (supersedes('alive', generation, incarnation, known)) {
      this.#markAlive(known, recordOf(id, generation, incarnation, address, roles, meta, known.record))
    } else if (known.liveness === 'dead') {
      this.accuse(known, sender?.id === id ? sender : this.#routeTo(id, address))
    } else if (generation === known.record.generation && incarnation === known.record.incarnation) {
      if (address !== known.record.address) counters.idConflicts++
    }
  }

  /** `isIndependent`: the accuser's own probe failed, so it may confirm another member's suspicion. */
  handleSuspect(
    id: string,
    generation: number,
    incarnation: number,
    accuserId: string,
    isIndependent: boolean,
    sender: Sender | undefined,
  ): void {
    const { members, counters } = this.#context
    const known = members.get(id)
    if (known === undefined || accuserId === id) return
    if (known === members.self) {
      this.#localMember.onAccused(true, generation, incarnation, sender)
    } else if (isIncarnationJump(generation, incarnation, known)) {
      counters.jumpsRefused++
    } else if (supersedes('suspect', generation, incarnation, known)) {
      this.#markSuspect(known, generation, incarnation, accuserId)
    } else if (
      isIndependent &&
      generation === known.record.generation &&
      incarnation === known.record.incarnation
    ) {
      this.#confirm(known, accuserId)
    }
  }

  /** A member that is its own accuser has left. */
  handleDead(
    id: string,
    generation: number,
    incarnation: number,
    accuserId: string,
    sender: Sender | undefined,
  ): void {
    const { members, counters } = this.#context
    const known = members.get(id)
    if (known === undefined) return
    const liveness = accuserId === id ? 'left' : 'dead'
    if (known === members.self) {
      this.#localMember.onAccused(false, generation, incarnation, sender)
    } else if (isIncarnationJump(generation, incarnation, known)) {
      counters.jumpsRefused++
    } else if (supersedes(liveness, generation, incarnation, known)) {
      this.#markDeadOrLeft(known, liveness, generation, incarnation, accuserId)
    }
  }

  /**
   * Notifies a member that it is considered dead so that it can refute, at most once per probe interval. Pass the
   * `route` of a message just received from the member. The default is the route known to reach it.
   */
  accuse(member: Member, route = this.#routeTo(member.record.id, member.record.address)): void {
    const { timers, config, counters, messenger, members } = this.#context
    const nowMs = timers.nowMs()
    if (member.accusedMs >= 0 && nowMs - member.accusedMs < config.probeIntervalMs) return
    member.accusedMs = nowMs
    counters.accusationsSent++
    sendVia(messenger, route, deadOf(member.record, members.self.record.id))
  }

  /** Declares a suspect dead, because the suspicion timed out or the mesh agreed that it is down. */
  endSuspicion(id: string): void {
    const { members } = this.#context
    const member = members.get(id)
    if (member?.liveness !== 'suspect') return
    const { generation, incarnation } = member.record
    this.#markDeadOrLeft(member, 'dead', generation, incarnation, members.self.record.id)
  }

  /** Evicts a member permanently. No message about the same generation can bring it back. */
  evict(id: string): void {
    const member = this.#context.members.get(id)
    if (member === undefined || member === this.#context.members.self) return
    this.#forget(member, true)
  }

  /** Evicts members that have been dead or left for `evictAfterMs`. Covers nodes that the agreement does not remove. */
  evictExpired(): void {
    const { config, members, timers, events } = this.#context
    if (config.evictAfterMs === 0) return
    const nowMs = timers.nowMs()
    for (const member of members.deadOrLeft()) {
      if (member === members.self || nowMs - member.changedMs < config.evictAfterMs) continue
      this.#forget(member, false)
      events.onEvicted(member.record)
    }
  }

  /** Adds a member remembered from an earlier run, without broadcasting it. */
  assume(record: MemberRecord): void {
    const { members } = this.#context
    if (members.get(record.id) !== undefined || !this.#canAdd(record)) return
    this.#add(record)
  }

  #onUnknownMember(record: MemberRecord, sender: Sender | undefined): void {
    const { counters } = this.#context
    if (this.departed.refuses(record.id, record.generation, record.incarnation)) {
      counters.departedRefused++
      this.#accuseDeparted(record, sender)
    } else if (this.#canAdd(record)) {
      this.departed.forget(record.id)
      this.#broadcast(record.id, aliveOf(record))
      this.#add(record)
    }
  }

  #canAdd(record: MemberRecord): boolean {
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
    const { id, generation } = record
    const version = this.departed.versionToExceed(id, generation, timers.nowMs(), config.probeIntervalMs)
    if (version === undefined) return
    counters.accusationsSent++
    const route = sender?.id === id ? sender : this.#routeTo(id, record.address)
    sendVia(messenger, route, [DEAD, id, version.generation, version.incarnation, members.self.record.id])
  }

  /** By stream if datagrams are known not to arrive. */
  #routeTo(id: string, address: Address): Route {
    return { address, isStream: this.#context.udpPaths.isBlocked(id) }
  }

  #markAlive(member: Member, record: MemberRecord): void {
    const { members, timers, events } = this.#context
    const { record: former, liveness } = member
    this.suspicions.end(record.id)
    members.change(member, record, 'alive', timers.nowMs())
    this.#broadcast(record.id, aliveOf(record))
    if (liveness === 'left') events.onJoined(record)
    else if (liveness !== 'alive' || record.generation !== former.generation) events.onAlive(record)
    if (liveness !== 'left' && !hasSameDetails(record, former)) events.onUpdated(record, former)
  }

  #markSuspect(member: Member, generation: number, incarnation: number, accuserId: string): void {
    const { members, timers, events, counters } = this.#context
    const wasAlive = member.liveness === 'alive'
    const record = withVersion(member.record, generation, incarnation)
    counters.suspicions++
    members.change(member, record, 'suspect', timers.nowMs())
    this.suspicions.begin(record.id, accuserId)
    this.#broadcast(record.id, suspectOf(record, accuserId))
    if (wasAlive) events.onSuspect(record, accuserId)
  }

  /**
   * Broadcasts each new confirmation with its accuser's id, ignoring unknown accusers. Only one of two simultaneous
   * confirmations is broadcast (broadcasts.ts), so this node repeats its own until there are enough.
   */
  #confirm(member: Member, accuserId: string): void {
    const { record, liveness } = member
    const { counters, members } = this.#context
    if (liveness !== 'suspect' || members.get(accuserId) === undefined) return
    if (this.suspicions.confirm(record.id, accuserId)) counters.confirmations++
    else if (accuserId !== members.self.record.id || this.suspicions.isConfirmed(record.id)) return
    this.#broadcast(record.id, suspectOf(record, accuserId))
  }

  #markDeadOrLeft(
    member: Member,
    liveness: 'dead' | 'left',
    generation: number,
    incarnation: number,
    accuserId: string,
  ): void {
    const { members, timers, events, counters } = this.#context
    const former = member.liveness
    const record = withVersion(member.record, generation, incarnation)
    this.suspicions.end(record.id)
    members.change(member, record, liveness, timers.nowMs())
    this.#broadcast(record.id, deadOf(record, accuserId))
    if (liveness === former) return
    if (liveness === 'left') events.onLeft(record)
    else if (former !== 'left') {
      counters.deaths++
      events.onDead(record)
    }
  }

  #onReminder(id: string, accuserId: string, isFirst: boolean): void {
    const { members, messenger, counters } = this.#context
    const member = members.get(id)
    if (member?.liveness !== 'suspect')
      assertionFailed('A suspicion must end when its member is no longer suspect.', {
        id,
        liveness: member?.liveness,
      })
    const { record } = member
    counters.remindersSent++
    if (isFirst) this.reprobe(id)
    sendVia(messenger, this.#routeTo(id, record.address), suspectOf(record, accuserId))
  }

  #forget(member: Member, isPermanent: boolean): void {
    const { members, broadcasts, udpPaths, counters, config } = this.#context
    const { record } = member
    counters.evictions++
    this.suspicions.end(record.id)
    broadcasts.drop(record.id)
    udpPaths.forget(record.id)
    members.remove(member)
    if (!this.departed.remember(record, isPermanent, config.departedMax)) counters.departedForgotten++
  }

  #broadcast(subjectId: string, message: Message): void {
    if (this.suppressesBroadcasts) return this.#context.broadcasts.drop(subjectId)
    const { broadcasts, config, counters } = this.#context
    if (!broadcasts.add(subjectId, message, config.broadcastsMax)) counters.broadcastsDropped++
  }
}

function withVersion(record: MemberRecord, generation: number, incarnation: number): MemberRecord {
  if (generation === record.generation && incarnation === record.incarnation) return record
  return { ...record, generation, incarnation }
}

interface EvictedGeneration {
  readonly generation: number
  /** Infinity if this generation can never return. */
  readonly incarnation: number
  accusedMs: number
}

/**
 * Remembers evicted generations so that late gossip does not resurrect them.
 *
 * An explicitly evicted generation is refused permanently. One evicted by timeout may return with a higher incarnation,
 * and is notified of that. When the table is full, the oldest entry is dropped.
 */
export class Departed {
  readonly #departures = new Map<string, EvictedGeneration>()

  get size(): number {
    return this.#departures.size
  }

  /** False if the oldest entry had to be dropped. */
  remember(record: MemberRecord, isPermanent: boolean, countMax: number): boolean {
    this.#departures.delete(record.id)
    const isFull = this.#departures.size >= countMax
    if (isFull)
      for (const oldest of this.#departures.keys()) {
        this.#departures.delete(oldest)
        break
      }
    const incarnation = isPermanent ? Number.POSITIVE_INFINITY : record.incarnation
    this.#departures.set(record.id, {
      generation: record.generation,
      incarnation,
      accusedMs: Number.NEGATIVE_INFINITY,
    })
    return !isFull
  }

  forget(id: string): void {
    this.#departures.delete(id)
  }

  refuses(id: string, generation: number, incarnation: number): boolean {
    const departure = this.#departures.get(id)
    return departure !== undefined && compareRecordVersions({ generation, incarnation }, departure) <= 0
  }

  /**
   * Returns the (generation, incarnation) that a refused member must exceed to return, or undefined if it cannot return
   * or was notified within `intervalMs`. A generation below the evicted one may be a new process whose wall clock was
   * set back.
   */
  versionToExceed(
    id: string,
    generation: number,
    nowMs: number,
    intervalMs: number,
  ): { generation: number; incarnation: number } | undefined {
    const departure = this.#departures.get(id)
    if (departure === undefined || nowMs - departure.accusedMs < intervalMs) return undefined
    const incarnation = generation < departure.generation ? 0 : departure.incarnation
    if (!Number.isFinite(incarnation)) return undefined
    departure.accusedMs = nowMs
    return { generation: departure.generation, incarnation }
  }
}

// Record construction and comparison. Data that outlives a message is copied. Equal fields are shared with an existing
// record, so thousands of members with the same roles and no metadata use little memory.

const NO_BYTES = new Uint8Array(0)

/** Reuses the address, roles and metadata of `template` where they are equal. */
export function recordOf(
  id: string,
  generation: number,
  incarnation: number,
  address: string,
  roles: readonly string[],
  meta: Uint8Array,
  template: MemberRecord,
): MemberRecord {
  return {
    id,
    generation,
    incarnation,
    address: address === template.address ? template.address : address,
    roles: isSameList(roles, template.roles) ? template.roles : [...roles],
    meta:
      meta.length === 0 ? NO_BYTES : isSameList(meta, template.meta) ? template.meta : Uint8Array.from(meta),
  }
}

/** True if the fields that matter to the application (address, roles and metadata) are equal. */
export function hasSameDetails(a: MemberRecord, b: MemberRecord): boolean {
  return a.address === b.address && isSameList(a.roles, b.roles) && isSameList(a.meta, b.meta)
}

function isSameList(a: ArrayLike<unknown>, b: ArrayLike<unknown>): boolean {
  if (a === b) return true
  if (a.length !== b.length) return false
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false
  return true
}
