/**
 * SWIM's event callbacks and metrics counters.
 *
 * Each event reports a change in the local view of one member. Events are emitted in order, after the change has been
 * applied, and listeners may call back into Swim.
 */
import type { MemberRecord } from '../member.ts'

/**
 * Why the local record changed: a report of this node's failure was refuted, the application updated it, or its
 * generation was raised above one that peers still remember.
 */
export type SelfChange = 'refuted' | 'updated' | 'new-generation'

export interface SwimEvents {
  /** Called once when a new member joins, or a member that left returns as a new generation. */
  onJoined(record: MemberRecord): void
  /** Called when a suspect or dead member is alive again, or when a member restarted before its failure was detected. */
  onAlive(record: MemberRecord): void
  onSuspect(record: MemberRecord, accuserId: string): void
  onDead(record: MemberRecord): void
  onLeft(record: MemberRecord): void
  /** The address, roles or metadata of a live member changed. */
  onUpdated(record: MemberRecord, former: MemberRecord): void
  /** The member was evicted after `evictAfterMs`. Not called for `evict()`. */
  onEvicted(record: MemberRecord): void
  onUdpBlocked(id: string): void
  onUdpRestored(id: string): void
  /** Another process uses our id and has precedence. This process should exit or use another id. */
  onIdConflict(record: MemberRecord): void
  onSelfChanged(record: MemberRecord, former: MemberRecord, reason: SelfChange): void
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
  /** Pings meant for a member that previously had this node's address. */
  pingsMisdirected = 0
  relaysServed = 0
  relaysRefused = 0
  suspicions = 0
  confirmations = 0
  /** Reminders sent to suspects shortly before their suspicion expires. */
  remindersSent = 0
  deaths = 0
  /** Rumors refuted by raising our incarnation, and stale rumors answered with our current record. */
  refutations = 0
  staleRumors = 0
  /** `dead` messages sent to members believed dead, so that they can refute them. */
  accusationsSent = 0
  newGenerations = 0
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
