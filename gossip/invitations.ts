/**
 * Delivers an operator's request that two nodes meet.
 *
 * Members send beacons to every node that they miss (beacons.ts), so a node that an operator has taken out of its mesh
 * must ignore beacons. Only an invitation brings it back, and either side may send one. An invitation is repeated until
 * it is accepted. The acceptance quotes the invited address, which may be an alias of the address that it comes from.
 */
import {
  isAddress,
  isFlag,
  type Message,
  type MessageSpec,
  type Messenger,
  type Sender,
  sendVia,
} from './messages.ts'
import type { Address, Timing } from './ports.ts'

export const INVITATION = 47

export const INVITATION_MESSAGE_SPECS: readonly MessageSpec[] = [
  { kind: INVITATION, name: 'invitation', fields: [isAddress, isFlag] },
]

export const INVITATIONS_MAX = 256
const RETRY_MS = 500

export function isAcceptance(message: Message): boolean {
  return message[2] === true
}

export class Invitations {
  readonly #ports: Pick<Timing, 'after' | 'monotonicMs'>
  readonly #messenger: Messenger
  readonly #pending = new Map<Address, { readonly untilMs: number }>()

  constructor(ports: Pick<Timing, 'after' | 'monotonicMs'>, messenger: Messenger) {
    this.#ports = ports
    this.#messenger = messenger
  }

  has(address: Address): boolean {
    return this.#pending.has(address)
  }

  /** Returns false if too many invitations are pending. */
  add(address: Address, forMs: number): boolean {
    if (this.#pending.size >= INVITATIONS_MAX && !this.has(address)) return false
    const invitation = { untilMs: this.#ports.monotonicMs() + forMs }
    this.#pending.set(address, invitation)
    const send = (): void => {
      if (this.#pending.get(address) !== invitation) return
      if (this.#ports.monotonicMs() >= invitation.untilMs) {
        this.#pending.delete(address)
        return
      }
      // UDP may be blocked, and the application may refuse streams from another mesh.
      this.#messenger.send(address, [INVITATION, address, false])
      this.#messenger.sendReliably(address, [INVITATION, address, false])
      this.#ports.after(RETRY_MS, send)
    }
    send()
    return true
  }

  /** Accepts an invitation, or records an acceptance. Returns false for an acceptance that is not awaited. */
  onMessage(sender: Sender, message: Message): boolean {
    const address = message[1] as Address
    if (isAcceptance(message)) return this.#pending.delete(address)
    sendVia(this.#messenger, sender, [INVITATION, address, true])
    return true
  }

  clear(): void {
    this.#pending.clear()
  }
}
