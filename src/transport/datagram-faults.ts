/**
 * Fault injection for gossip datagrams (UDP): loss, delay and partitions. Shares its settings with link fault
 * injection, because peers consider a node down only when both its links and its datagrams stop. Datagrams are
 * unreliable anyway, so a partition drops them rather than buffering them. With no faults active, the overhead is one
 * comparison per datagram.
 */
import type { Faults } from './fault-injection.ts'
import type { Address } from './wires.ts'

export type SendDatagram = (to: Address, bytes: Uint8Array) => void

export class DatagramFaults {
  readonly counters = { dropped: 0, delayed: 0 }
  readonly #faults: Faults
  readonly #inner: SendDatagram

  constructor(faults: Faults, inner: SendDatagram) {
    this.#faults = faults
    this.#inner = inner
  }

  send(to: Address, bytes: Uint8Array): void {
    if (!this.#faults.isOn) return this.#inner(to, bytes)
    const { isCutOut, dropShare, delayMsMin, delayMsMax } = this.#faults.of(to)
    const { ports } = this.#faults
    if (isCutOut || (dropShare > 0 && ports.random() < dropShare)) {
      this.counters.dropped++
      return
    }
    if (delayMsMax <= 0) return this.#inner(to, bytes)
    this.counters.delayed++
    const copy = Uint8Array.from(bytes)
    ports.after(delayMsMin + ports.random() * (delayMsMax - delayMsMin), () => this.#inner(to, copy))
  }

  /** Returns false if a datagram from this address must be dropped. */
  acceptsFrom(from: Address): boolean {
    if (!this.#faults.isOn || !this.#faults.of(from).isCutIn) return true
    this.counters.dropped++
    return false
  }
}
