/**
 * Manages the local node's member record, whose generation and incarnation only this node may increase.
 *
 * A rumor (gossip update) that we are suspect or dead is refuted with a higher incarnation. If a peer remembers a later
 * generation of this node, we move to a higher one. The refutation is broadcast and also sent directly to the rumor's
 * sender. Two processes with the same id must not outbid each other forever, so the higher generation wins, then the
 * lower address. The loser stops announcing itself and notifies the application.
 */
import { assertionFailed } from '../assertion.ts'
import { compareAddresses, type MemberRecord } from '../member.ts'
import { type Sender, sendVia } from '../messages.ts'
import type { SwimContext } from './context.ts'
import type { SelfChange } from './events.ts'
import { aliveOf, deadOf } from './messages.ts'
import { GENERATION_MAX, INCARNATION_MAX, isIncarnationJump } from './precedence.ts'

/** The record fields that a member may change at runtime. */
export type SelfUpdate = Partial<Pick<MemberRecord, 'roles' | 'meta' | 'address'>>

export class LocalMember {
  isLeaving = false
  /** Another process has precedence for our id. */
  isSuperseded = false
  readonly #context: SwimContext
  #rival = ''

  constructor(context: SwimContext) {
    this.#context = context
  }

  get record(): MemberRecord {
    return this.#context.members.self.record
  }

  announce(): void {
    if (this.isSuperseded || this.isLeaving) return
    this.#broadcast(aliveOf(this.record))
  }

  update(update: SelfUpdate): void {
    this.#change({ ...this.record, ...update, ...this.#nextVersion(this.record.incarnation) }, 'updated')
  }

  leave(): void {
    this.isLeaving = true
    const { members, timers } = this.#context
    members.change(members.self, this.record, 'left', timers.nowMs())
    this.#broadcast(deadOf(this.record, this.record.id))
  }

  /** Refutes preemptively, because peers probably suspected this process while it was stalled. */
  refuteAfterPause(): void {
    if (this.isLeaving || this.isSuperseded) return
    this.#refute(this.record.incarnation)
  }

  /**
   * Called when a peer remembers a later generation of this node, because the wall clock moved backward across a
   * restart.
   */
  raiseGenerationAbove(generation: number): void {
    if (this.isLeaving) return
    if (generation >= GENERATION_MAX) {
      this.#context.counters.jumpsRefused++
      return
    }
    this.isSuperseded = false
    this.#context.counters.newGenerations++
    this.#change({ ...this.record, generation: generation + 1, incarnation: 0 }, 'new-generation')
  }

  /** Handles a rumor that we are suspect or dead, and replies directly to its sender. */
  onAccused(isSuspicion: boolean, generation: number, incarnation: number, sender: Sender | undefined): void {
    if (this.isLeaving) return
    const { counters, messenger } = this.#context
    const { record } = this
    // A suspect with a later generation may be a live process using our id. Only its death frees the id.
    if (generation > record.generation && isSuspicion) return
    if (isIncarnationJump(generation, incarnation, this.#context.members.self)) {
      counters.jumpsRefused++
      return
    }
    if (generation > record.generation) this.raiseGenerationAbove(generation)
    else if (this.isSuperseded) return
    else if (generation === record.generation && incarnation >= record.incarnation)
      this.#refuteRumor(incarnation)
    else counters.staleRumors++
    if (sender !== undefined) sendVia(messenger, sender, aliveOf(this.record))
  }

  /** An `alive` message about our id, which may come from another process. */
  onAlive(received: MemberRecord, sender: Sender | undefined): void {
    if (this.isLeaving) return
    const { record } = this
    const isSameAddress = received.address === record.address
    if (received.generation > record.generation) {
      if (isSameAddress) this.raiseGenerationAbove(received.generation)
      else this.#yieldIdTo(received)
    } else if (received.generation === record.generation) {
      this.#onAliveInSameGeneration(received, isSameAddress)
    } else if (sender !== undefined && !this.isSuperseded && sender.id !== record.id) {
      sendVia(this.#context.messenger, sender, aliveOf(record))
    }
  }

  /** Handles a packet with our id from another address. Replies with our record so the sender can determine precedence. */
  onDuplicateId(sender: Sender): void {
    this.#context.counters.idConflicts++
    if (this.isSuperseded || this.isLeaving) return
    sendVia(this.#context.messenger, sender, aliveOf(this.record))
  }

  #onAliveInSameGeneration(received: MemberRecord, isSameAddress: boolean): void {
    const { record } = this
    if (isIncarnationJump(received.generation, received.incarnation, this.#context.members.self)) {
      this.#context.counters.jumpsRefused++
    } else if (!isSameAddress && received.incarnation >= record.incarnation) {
      if (compareAddresses(record.address, received.address) > 0) this.#yieldIdTo(received)
      else this.#refuteRumor(received.incarnation)
    } else if (received.incarnation > record.incarnation) {
      this.#refuteRumor(received.incarnation)
    }
  }

  #refuteRumor(incarnation: number): void {
    if (this.isSuperseded) return
    const { awareness, config } = this.#context
    awareness.add(1, config.awarenessMax)
    this.#refute(incarnation)
  }

  #refute(incarnation: number): void {
    if (incarnation < this.record.incarnation)
      assertionFailed('A refutation must supersede the current record.', {
        incarnation,
        current: this.record.incarnation,
      })
    this.#context.counters.refutations++
    this.#change({ ...this.record, ...this.#nextVersion(incarnation) }, 'refuted')
  }

  /**
   * Returns the next (generation, incarnation). Incarnations are 32 bits on the wire, and overflow starts a new
   * generation.
   */
  #nextVersion(incarnation: number): { generation: number; incarnation: number } {
    const { generation } = this.record
    return incarnation < INCARNATION_MAX
      ? { generation, incarnation: incarnation + 1 }
      : { generation: generation + 1, incarnation: 0 }
  }

  #yieldIdTo(rival: MemberRecord): void {
    const { counters, broadcasts, events } = this.#context
    const name = `${rival.generation} ${rival.address}`
    if (this.isSuperseded && name === this.#rival) return
    this.#rival = name
    this.isSuperseded = true
    counters.idConflicts++
    broadcasts.drop(rival.id)
    events.onIdConflict(rival)
  }

  #change(record: MemberRecord, reason: SelfChange): void {
    const { members, timers, events } = this.#context
    const former = this.record
    if (record.generation < former.generation)
      assertionFailed('The local generation must not decrease.', {
        from: former.generation,
        to: record.generation,
      })
    members.change(members.self, record, members.self.liveness, timers.nowMs())
    this.announce()
    events.onSelfChanged(record, former, reason)
  }

  #broadcast(message: ReturnType<typeof aliveOf> | ReturnType<typeof deadOf>): void {
    const { broadcasts, config, counters } = this.#context
    if (!broadcasts.add(this.record.id, message, config.broadcastsMax)) counters.broadcastsDropped++
  }
}
