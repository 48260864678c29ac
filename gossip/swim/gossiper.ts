/**
 * Gossiper [Machine]: sends waiting broadcasts to a few random members per turn.
 *
 * Turns run only while there is something to send. Recently dead members get gossip too, so that a member declared dead by
 * mistake can refute it. Members not reachable by datagram get it by stream. The gossiper also finds out when our own leave
 * message was sent often enough.
 */
import type { Message } from '../messages.ts'
import type { SwimContext } from './context.ts'
import { transmitsMax } from './lifeguard.ts'
import type { LocalMember } from './local-member.ts'
import type { Member } from './members.ts'

/** Interval between turns of a leaving node: its process ends after the last one. */
const FAREWELL_INTERVAL_MS = 20

export class Gossiper {
  hasLeft = false
  readonly #context: SwimContext
  readonly #localMember: LocalMember
  #isRunning = false
  #isArmed = false
  #turnMs = 0

  constructor(context: SwimContext, localMember: LocalMember) {
    this.#context = context
    this.#localMember = localMember
  }

  start(): void {
    this.#isRunning = true
    this.onNews()
  }

  stop(): void {
    this.#isRunning = false
  }

  /**
   * The first turn comes at a random time within one interval, so that members do not send at the same moment; a leave
   * message is sent at once.
   */
  onNews(): void {
    if (!this.#isRunning || this.#isArmed || this.#context.broadcasts.size === 0) return
    const { config, rng } = this.#context
    this.#arm(this.#localMember.isLeaving ? 0 : rng.random() * config.gossipIntervalMs)
  }

  take(bytesLeft: number): readonly Message[] {
    const { broadcasts, config, members } = this.#context
    if (broadcasts.size === 0) return broadcasts.take(0, 0)
    return broadcasts.take(bytesLeft, transmitsMax(config.retransmitMult, members.aliveCount))
  }

  #arm(delayMs: number): void {
    this.#isArmed = true
    this.#context.timers.after(delayMs, () => this.#onTurn())
  }

  #onTurn(): void {
    const { config, members, broadcasts, timers } = this.#context
    this.#isArmed = false
    this.#turnMs = timers.nowMs()
    const targets = members.pick(config.gossipFanOut, this.#isGossipTarget)
    for (const target of targets) {
      const messages = this.take(config.gossipBytes)
      if (messages.length === 0) break
      this.#deliver(target.record.address, target.record.id, messages)
    }
    if (this.#localMember.isLeaving) this.#onFarewellTurn(targets.length)
    const isWaiting = broadcasts.size > 0 || (this.#localMember.isLeaving && !this.hasLeft)
    if (!isWaiting || !this.#isRunning || this.#isArmed) return
    this.#arm(this.#localMember.isLeaving ? FAREWELL_INTERVAL_MS : config.gossipIntervalMs)
  }

  #isGossipTarget = (member: Member): boolean => {
    if (member.liveness === 'alive' || member.liveness === 'suspect') return true
    return member.liveness === 'dead' && this.#turnMs - member.changedMs < this.#context.config.gossipToDeadMs
  }

  #deliver(address: string, id: string, messages: readonly Message[]): void {
    const { messenger, udpPaths } = this.#context
    if (!udpPaths.isBlocked(id)) messenger.sendPacked(address, messages)
    else for (const message of messages) messenger.sendReliably(address, message)
  }

  #onFarewellTurn(hearers: number): void {
    const { broadcasts, events } = this.#context
    if (this.hasLeft || (hearers > 0 && broadcasts.has(this.#localMember.record.id))) return
    this.hasLeft = true
    events.onSelfLeft()
  }
}
