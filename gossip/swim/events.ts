/**
 * SWIM events [Data]: what SWIM reports to its embedder, and what it counts.
 *
 * An event is a changed belief about one member. It is emitted after the change, in the order of the changes, and a
 * listener may call Swim again at once. Counters are plain numbers for metrics.
 */
import type { MemberRecord } from '../member.ts'

/**
 * Why our own record changed: we refuted a rumour, updated it ourselves, or raised our birth above a life that peers still
 * remember.
 */
export type SelfChange = 'refuted' | 'updated' | 'reborn'

export interface SwimEvents {
  /** A new member, or one that is back in a new life after it had left: called once for each. */
  onJoined(record: MemberRecord): void
  /**
   * Alive again after suspicion or death, or in a new life (a higher birth) although the end of the former one was not
   * seen.
   */
  onAlive(record: MemberRecord): void
  onSuspect(record: MemberRecord, accuserId: string): void
  onDead(record: MemberRecord): void
  onLeft(record: MemberRecord): void
  /** The address, the roles or the meta data of a living member changed. */
  onUpdated(record: MemberRecord, former: MemberRecord): void
  /** Forgotten after `evictAfterMs`; not called for `evict()`. */
  onEvicted(record: MemberRecord): void
  onUdpBlocked(id: string): void
  onUdpRestored(id: string): void
  /** Another process uses our id and has precedence: this process should end or take another id. */
  onIdConflict(record: MemberRecord): void
  onSelfChanged(record: MemberRecord, former: MemberRecord, why: SelfChange): void
  /** The leave message was sent as often as needed, or there is no member that could receive it. */
  onSelfLeft(): void
}

export class SwimCounters {
  probes = 0
  probesFailed = 0
  probesCancelled = 0
  probesRefused = 0
  acks = 0
  /** Acks without a probe in flight: late, duplicated or forged. */
  acksUnexpected = 0
  nacks = 0
  /** Probes answered through a relay, and probes answered by stream only. */
  probesSavedByRelay = 0
  probesSavedByStream = 0
  /** Pings for another member: the address now belongs to this node. */
  pingsMisdirected = 0
  relaysServed = 0
  relaysRefused = 0
  suspicions = 0
  confirmations = 0
  /** Suspicions sent to the suspect once more before they expire. */
  lastCalls = 0
  deaths = 0
  /** Times we raised our incarnation against a rumour; and stale rumours, answered with our current record. */
  refutations = 0
  rumoursStale = 0
  /** Accusations sent to members believed dead, so that they can refute them. */
  accusationsSent = 0
  rebirths = 0
  jumpsRefused = 0
  idConflicts = 0
  membersRefused = 0
  departedRefused = 0
  departedForgotten = 0
  broadcastsDropped = 0
  evictions = 0
  joinsTried = 0
  syncsEqual = 0
  syncsServed = 0
  syncsRefused = 0
  entriesReceived = 0
  streamFailures = 0
  udpBlocked = 0
  pauses = 0
  messagesUnknown = 0
}
