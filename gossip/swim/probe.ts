/**
 * Probe [Machine]: one probe in flight: its target, the relays asked, and the nacks received.
 *
 * An ack counts from the target itself or from a relay that was asked; a nack counts once per relay. The probe judges the
 * life for which it began: its failure has no effect on a target that has refuted a rumour since.
 */
import type { MemberRecord } from '../member.ts'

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

  /** False if this relay was not asked, or has sent its nack already. */
  onNack(senderId: string): boolean {
    if (!this.#relayIds.includes(senderId) || this.#nackIds.includes(senderId)) return false
    this.#nackIds.push(senderId)
    return true
  }
}
