/**
 * Relays [Machine]: pings on behalf of other members: the relay's side of SWIM's indirect probe.
 *
 * A relay pings under its own sequence and forwards the ack under the requester's. If the target is silent, the relay sends
 * a nack before the requester's deadline, so that the requester knows that its own network works; a later ack is still
 * forwarded. Only known members are pinged, so a stranger cannot direct pings at other hosts.
 */
import type { Sender } from '../messages.ts'
import type { SwimContext } from './context.ts'
import { nackAfterMs } from './lifeguard.ts'
import { ACK, NACK, PING } from './messages.ts'
import { isGone } from './precedence.ts'

interface RelayedPing {
  readonly originAddress: string
  readonly originSequence: number
  readonly targetId: string
}

export class Relays {
  readonly #context: SwimContext
  readonly #nextSequence: () => number
  readonly #pings = new Map<number, RelayedPing>()

  constructor(context: SwimContext, nextSequence: () => number) {
    this.#context = context
    this.#nextSequence = nextSequence
  }

  get inFlight(): number {
    return this.#pings.size
  }

  onRelay(origin: Sender, originSequence: number, targetId: string): void {
    const { members, messenger, config, counters, timers } = this.#context
    const target = members.get(targetId)
    if (target === undefined || target === members.self || isGone(target.liveness)) {
      messenger.send(origin.address, [NACK, originSequence])
      return
    }
    if (this.#pings.size >= config.relaysMax) {
      counters.relaysRefused++
      return
    }
    counters.relaysServed++
    const sequence = this.#nextSequence()
    const request: RelayedPing = { originAddress: origin.address, originSequence, targetId }
    this.#pings.set(sequence, request)
    messenger.send(target.record.address, [PING, sequence, targetId, target.record.birth])
    timers.after(nackAfterMs(config.pingTimeoutMs), () => this.#onSilence(sequence))
  }

  /** False if no relayed ping has this sequence, or if the sender is not its target. */
  onAck(sender: Sender, sequence: number): boolean {
    const request = this.#pings.get(sequence)
    if (request === undefined || request.targetId !== sender.id) return false
    this.#pings.delete(sequence)
    this.#context.messenger.send(request.originAddress, [ACK, request.originSequence])
    return true
  }

  clear(): void {
    this.#pings.clear()
  }

  #onSilence(sequence: number): void {
    const request = this.#pings.get(sequence)
    if (request === undefined) return
    const { messenger, timers, config } = this.#context
    messenger.send(request.originAddress, [NACK, request.originSequence])
    timers.after(config.pingTimeoutMs, () => this.#pings.delete(sequence))
  }
}
