/**
 * The SWIM failure detector. Probes members in turn and suspects any that does not reply over any path.
 *
 * Follows SWIM 3.1 with Lifeguard. A probe starts with a direct ping. After the ping timeout, indirect pings through
 * relays and a stream ping are sent in parallel. The probe fails at the end of the interval, scaled by the local health
 * score at its start. A suspect receives the suspicion along with the ping so that it can refute immediately (buddy
 * system). Members unreachable by datagram are pinged by stream first.
 */
import { isSameDc } from '../datacenter.ts'
import type { MemberRecord } from '../member.ts'
import type { Sender } from '../messages.ts'
import type { SwimContext } from './context.ts'
import { failedProbeDelta } from './lifeguard.ts'
import type { Member } from './members.ts'
import { PING, type Ping, RELAY, suspectOf } from './messages.ts'
import { isDeadOrLeft } from './precedence.ts'
import type { Rumors } from './rumors.ts'

/** Heartbeats come once per probe interval; after this many intervals one counts as missing. */
const BEAT_INTERVALS_MAX = 1.25
/** A member whose heartbeats arrive is probed only once in this many probe intervals. */
const PROBED_AFTER_BEATS = 10

export class Prober {
  readonly #context: SwimContext
  readonly #rumors: Rumors
  readonly #nextSequence: () => number
  readonly #probes = new Map<number, Probe>()
  /** Members probed in this interval because a link to them broke. */
  readonly #probedOutOfTurn = new Set<string>()

  constructor(context: SwimContext, rumors: Rumors, nextSequence: () => number) {
    this.#context = context
    this.#rumors = rumors
    this.#nextSequence = nextSequence
    rumors.reprobe = (id) => this.#begin(context.members.get(id)!)
  }

  get inFlight(): number {
    return this.#probes.size
  }

  onTick(): void {
    this.#probedOutOfTurn.clear()
    const { members } = this.#context
    const target = members.nextToProbe((member) => this.#isDue(member))
    if (target !== undefined) this.#begin(target)
    const dead = members.nextDead()
    if (dead !== undefined) this.#rumors.accuse(dead)
  }

  /**
   * Members of other data centers are probed less often, because their own data center monitors them. So are members
   * whose heartbeats are arriving, where a probe would only confirm the outbound path.
   */
  #isDue(member: Member): boolean {
    const { config, members, timers } = this.#context
    const { probedMs, record } = member
    if (isSameDc(record, members.self.record)) {
      const isRecent = timers.nowMs() - probedMs < PROBED_AFTER_BEATS * config.probeIntervalMs
      return !isRecent || !this.#canRelyOnHeartbeats(member)
    }
    const roundMs = config.crossDcProbeIntervalMs * (members.aliveCount - 1)
    return timers.nowMs() - probedMs > roundMs - config.probeIntervalMs / 2
  }

  /**
   * Heartbeats do not replace probes for a suspect, which must learn of the suspicion, or while the local health score
   * is degraded, because acks are what restores it.
   */
  #canRelyOnHeartbeats({ beatMs, liveness, record }: Member): boolean {
    const { awareness, config, timers, udpPaths } = this.#context
    if (liveness !== 'alive' || awareness.score > 0 || !udpPaths.isOpen(record.id)) return false
    return timers.nowMs() - beatMs < BEAT_INTERVALS_MAX * config.probeIntervalMs
  }

  /** Probes a member out of turn, at most once per interval. */
  probeNow(id: string): void {
    const member = this.#context.members.get(id)
    if (
      member === undefined ||
      member.probeIndex < 0 ||
      isDeadOrLeft(member.liveness) ||
      this.#probedOutOfTurn.has(id)
    )
      return
    this.#probedOutOfTurn.add(id)
    this.#begin(member)
  }

  /** False if no probe in flight has this sequence. */
  onAck(sender: Sender, sequence: number): boolean {
    const { counters, awareness, config } = this.#context
    if (!sender.isStream) this.#onDatagramAck(sender.id)
    const probe = this.#probes.get(sequence)
    if (probe === undefined || !probe.acceptsAckFrom(sender.id)) return false
    this.#probes.delete(sequence)
    counters.acks++
    this.#rumors.suspicions.onReply(probe.target.id)
    awareness.add(-1, config.awarenessMax)
    if (sender.id !== probe.target.id) counters.probesSavedByRelay++
    else if (sender.isStream) this.#onStreamAck(probe)
    return true
  }

  onNack(sender: Sender, sequence: number): void {
    if (this.#probes.get(sequence)?.onNack(sender.id) === true) this.#context.counters.nacks++
  }

  /** Cancels all probes without a result, as after a stall during which this process could not receive acks. */
  cancelAll(): void {
    this.#context.counters.probesCancelled += this.#probes.size
    this.#probes.clear()
  }

  /** Cancels the probe of one member that is known to be alive. */
  cancel(id: string): void {
    for (const probe of this.#probes.values()) {
      if (probe.target.id !== id) continue
      this.#context.counters.probesCancelled++
      this.#probes.delete(probe.sequence)
    }
  }

  #begin(member: Member): void {
    const { counters, config, awareness, timers, udpPaths } = this.#context
    const { record } = member
    for (const probe of this.#probes.values()) if (probe.target.id === record.id) return
    if (this.#probes.size >= config.probesMax) {
      counters.probesRefused++
      return
    }
    counters.probes++
    member.probedMs = timers.nowMs()
    const timeoutMs = config.probeTimeoutMs || config.probeIntervalMs
    const deadlineMs = timers.nowMs() + awareness.scale(timeoutMs)
    const probe = new Probe(this.#nextSequence(), record, udpPaths.isBlocked(record.id), deadlineMs)
    this.#probes.set(probe.sequence, probe)
    this.#pingFirst(probe, member)
    timers.after(config.pingTimeoutMs, () => this.#onPingTimeout(probe))
  }

  #pingFirst(probe: Probe, member: Member): void {
    const { messenger, udpPaths, config, members } = this.#context
    const { record } = member
    const ping = pingOf(probe)
    const accuserId = this.#rumors.suspicions.accuserOf(record.id) ?? members.self.record.id
    if (probe.isStreamFirst) {
      if (member.liveness === 'suspect') messenger.sendReliably(record.address, suspectOf(record, accuserId))
      messenger.sendReliably(record.address, ping)
      if (udpPaths.countProbeAndCheckRetry(record.id, config.udpRetryEvery))
        messenger.send(record.address, ping)
    } else if (member.liveness === 'suspect') {
      messenger.sendPacked(record.address, [suspectOf(record, accuserId), ping])
    } else {
      messenger.send(record.address, ping)
    }
  }

  #onPingTimeout(probe: Probe): void {
    if (this.#probes.get(probe.sequence) !== probe) return
    const { config, members, messenger, timers } = this.#context
    const { id, address } = probe.target
    const relays = members.pick(
      config.relayCount,
      (member) => member.liveness === 'alive' && member.record.id !== id,
    )
    probe.useRelays(relays.map((relay) => relay.record.id))
    for (const relay of relays) messenger.send(relay.record.address, [RELAY, probe.sequence, id])
    if (!probe.isStreamFirst) messenger.sendReliably(address, pingOf(probe))
    timers.after(Math.max(0, probe.deadlineMs - timers.nowMs()), () => this.#onDeadline(probe))
  }

  #onDeadline(probe: Probe): void {
    if (this.#probes.get(probe.sequence) !== probe) return
    const { counters, awareness, config, members } = this.#context
    this.#probes.delete(probe.sequence)
    counters.probesFailed++
    awareness.add(failedProbeDelta(probe.relayCount, probe.nacksReceived), config.awarenessMax)
    const { id, generation, incarnation } = probe.target
    this.#rumors.handleSuspect(id, generation, incarnation, members.self.record.id, true, undefined)
  }

  #onStreamAck(probe: Probe): void {
    const { counters, udpPaths, config, events } = this.#context
    const { id } = probe.target
    if (!probe.isStreamFirst) counters.probesSavedByStream++
    if (!udpPaths.onStreamAck(id, config.udpMissesMax)) return
    counters.udpBlocked++
    events.onUdpBlocked(id)
  }

  #onDatagramAck(id: string): void {
    const { udpPaths, events } = this.#context
    if (udpPaths.onDatagramAck(id)) events.onUdpRestored(id)
  }
}

function pingOf(probe: Probe): Ping {
  return [PING, probe.sequence, probe.target.id, probe.target.generation]
}

/**
 * An in-flight probe: its target, relays and received nacks.
 *
 * Acks are accepted from the target or a chosen relay, and each relay's nack counts once. A probe applies to the
 * incarnation it started with, so its failure has no effect on a target that has since refuted a rumor.
 */
export class Probe {
  readonly sequence: number
  /** The record as known when the probe began. */
  readonly target: MemberRecord
  /** Datagrams do not reach the target: ping by stream first. */
  readonly isStreamFirst: boolean
  readonly deadlineMs: number
  #relayIds: readonly string[] = []
  readonly #nackIds: string[] = []

  constructor(sequence: number, target: MemberRecord, isStreamFirst: boolean, deadlineMs: number) {
    this.sequence = sequence
    this.target = target
    this.isStreamFirst = isStreamFirst
    this.deadlineMs = deadlineMs
  }

  get relayCount(): number {
    return this.#relayIds.length
  }

  get nacksReceived(): number {
    return this.#nackIds.length
  }

  useRelays(ids: readonly string[]): void {
    this.#relayIds = ids
  }

  acceptsAckFrom(id: string): boolean {
    return id === this.target.id || this.#relayIds.includes(id)
  }

  /** Returns false if the sender is not one of this probe's relays or has already sent a nack. */
  onNack(senderId: string): boolean {
    if (!this.#relayIds.includes(senderId) || this.#nackIds.includes(senderId)) return false
    this.#nackIds.push(senderId)
    return true
  }
}
