/*
 * Test harness for WireMessenger, with in-memory I/O, a manual clock and seeded randomness. Sent packets are recorded
 * so that a test can inspect them, tamper with them and deliver them to another harness.
 */
import {
  isBytes,
  isCount,
  isId,
  isListOf,
  isName,
  isU32,
  type Message,
  type MessageSpec,
  type Sender,
} from '../../../gossip/messages.ts'
import type { GossipPorts } from '../../../gossip/ports.ts'
import { Codec } from '../../../gossip/wire/codec.ts'
import { Keyring } from '../../../gossip/wire/keyring.ts'
import { WireMessenger } from '../../../gossip/wire/messenger.ts'
import {
  MESSENGER_LIMITS,
  type MessengerCounters,
  type MessengerLimits,
} from '../../../gossip/wire/wire-ports.ts'

export const QUERY = 1
export const SAY = 2
export const NOTE = 3
export const LIST = 4

export const MESSAGE_SPECS: readonly MessageSpec[] = [
  { kind: QUERY, name: 'query', fields: [isU32, isId] },
  { kind: SAY, name: 'say', fields: [isBytes(20_000_000)] },
  { kind: NOTE, name: 'note', fields: [isName(64), isCount] },
  { kind: LIST, name: 'list', fields: [isListOf(isU32, 100_000)] },
]

export const codec = new Codec(MESSAGE_SPECS)

export function keyOf(byte: number, length = 32): Uint8Array {
  return new Uint8Array(length).fill(byte)
}

/** A small fast generator: xorshift32. */
export function rngOf(seed: number): () => number {
  let state = seed | 0 || 1
  return () => {
    state ^= state << 13
    state ^= state >>> 17
    state ^= state << 5
    return state >>> 0
  }
}

export interface Packet {
  readonly to: string
  readonly bytes: Uint8Array
  readonly isStream: boolean
}

/** Maps a packet's bytes to the harness that sent it. */
const origins = new WeakMap<Uint8Array, WireHarness>()

export class WireHarness implements GossipPorts {
  readonly id: string
  readonly address: string
  readonly keyring: Keyring
  readonly messenger: WireMessenger
  readonly packets: Packet[] = []
  readonly received: { sender: Sender; message: Message }[] = []
  readonly exhaustedKeys: string[] = []
  readonly #rng: () => number
  broadcasts: Message[] = []
  knownAddresses: Set<string> | undefined
  /** Maps an address to its member ID. Only that member can decrypt packets sealed for it. */
  readonly receivers = new Map<string, string>()
  onMessage: ((sender: Sender, message: Message) => void) | undefined
  nowMs = 0
  wallNowMs: number

  constructor(id: string, options: WireHarnessOptions = {}) {
    this.id = id
    this.address = `${id}.example:7946`
    this.wallNowMs = options.wallMs ?? 1_700_000_000_000
    this.keyring = new Keyring(
      { onKeyExhausted: (keyId) => this.exhaustedKeys.push(keyId) },
      options.packetsPerKeyMax,
    )
    for (const key of options.keys ?? []) this.keyring.install(key)
    this.#rng = rngOf(id.length * 7919 + id.charCodeAt(0) + (options.restarts ?? 0) * 104_729)
    this.messenger = new WireMessenger(
      { selfId: id, label: options.label ?? 'mesh', isTransportSecure: options.isTransportSecure },
      codec,
      this,
      this.keyring,
      {
        receive: (sender, message) => {
          this.received.push({ sender, message })
          this.onMessage?.(sender, message)
        },
        takeBroadcasts: (bytesLeft, sizeOf) => this.#takeBroadcasts(bytesLeft, sizeOf),
        isKnownAddress: (address) => this.knownAddresses?.has(address) ?? true,
        receiverAt: (address) => this.receivers.get(address),
      },
      { ...MESSENGER_LIMITS, ...options.limits },
    )
  }

  #takeBroadcasts(bytesLeft: number, sizeOf: (message: Message) => number): Message[] {
    let left = bytesLeft
    const taken = this.broadcasts.filter((message) => {
      const fits = sizeOf(message) <= left
      if (fits) left -= sizeOf(message)
      return fits
    })
    this.broadcasts = this.broadcasts.filter((message) => !taken.includes(message))
    return taken
  }

  monotonicMs(): number {
    return this.nowMs
  }

  wallMs(): number {
    return this.wallNowMs
  }

  after(): void {
    throw new Error('the messenger needs no timers')
  }

  random(): number {
    return this.#rng() / 2 ** 32
  }

  randomBytes(count: number): Uint8Array {
    return Uint8Array.from({ length: count }, () => this.#rng() & 0xff)
  }

  sendDatagram(to: string, bytes: Uint8Array): void {
    this.packets.push({ to, bytes: bytes.slice(), isStream: false })
  }

  sendStream(to: string, bytes: Uint8Array): void {
    this.packets.push({ to, bytes: bytes.slice(), isStream: true })
  }

  /** Removes and returns the sent packets. */
  sent(): Packet[] {
    for (const { bytes } of this.packets) origins.set(bytes, this)
    return this.packets.splice(0)
  }

  /** Sends a message and returns the resulting packet. Throws unless there is exactly one. */
  packetOf(message: Message): Packet {
    this.messenger.send('elsewhere.example:1', message)
    const packets = this.sent()
    if (packets.length !== 1) throw new Error(`${packets.length} packets instead of one`)
    return packets[0]!
  }

  /** Delivers the packet. If that triggers a challenge, completes the handshake with the sender. */
  deliver(from: string, packet: Packet): void {
    const { handshakesSent } = this.messenger.counters
    this.deliverWithoutHandshake(from, packet)
    const origin = origins.get(packet.bytes)
    if (origin === undefined || this.messenger.counters.handshakesSent === handshakesSent) return
    origin.deliverWithoutHandshake(this.address, this.packets.pop()!)
    this.deliverWithoutHandshake(from, origin.packets.pop()!)
  }

  deliverWithoutHandshake(from: string, { bytes, isStream }: Packet): void {
    if (isStream) this.messenger.onStream(from, bytes)
    else this.messenger.onDatagram(from, bytes)
  }

  /** The messages received since the last call. */
  messages(): Message[] {
    return this.received.splice(0).map(({ message }) => message)
  }
}

export interface WireHarnessOptions {
  readonly label?: string
  readonly keys?: readonly Uint8Array[]
  readonly isTransportSecure?: boolean
  readonly limits?: Partial<MessengerLimits>
  readonly wallMs?: number
  /** Restart count. Each process of the same node gets different random numbers. */
  readonly restarts?: number
  readonly packetsPerKeyMax?: number
}

export function droppedCount(counters: MessengerCounters): number {
  return Object.values(counters.dropped).reduce((sum, count) => sum + count, 0)
}

/** Drop counts by reason, omitting zeros. */
export function dropsOf(harness: WireHarness): Record<string, number> {
  return Object.fromEntries(
    Object.entries(harness.messenger.counters.dropped).filter(([, count]) => count > 0),
  )
}
