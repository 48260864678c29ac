/**
 * Converts between gossip messages and network packets. A sealed packet is encrypted and authenticated, and carries a
 * stamp (session, time and counter) for replay protection.
 *
 * All validation of untrusted input happens here, cheapest check first: size, magic, rate limit, time budget, header,
 * authentication, replay, fields. Each stage counts its drops. An outgoing message is sent as a datagram if it fits,
 * with broadcasts piggybacked in the free space, and otherwise by stream. Without a key only the mesh name protects the
 * mesh, so to prevent amplification an unknown sender never gets more bytes than it sent.
 */
import { Buffer } from 'node:buffer'
import { type MeshIdentity, NO_IDENTITY } from '../mesh-identity.ts'
import { isId, type Message, type Messenger, type Sender } from '../messages.ts'
import type { Address, GossipPorts } from '../ports.ts'
import { type Codec, ENVELOPE_BYTES_MAX } from './codec.ts'
import { GenerationalCache } from './generational-cache.ts'
import type { Keyring } from './keyring.ts'
import {
  bodyAt,
  FLAG_RECEIVER_BOUND,
  FLAG_SEALED,
  FLAG_STREAM,
  hasMagic,
  headerBytes,
  headerFault,
  identityOf,
  isReceiverBound,
  isSealedPacket,
  type PacketLabel,
  packetLabel,
  senderIdOf,
  writeHeader,
  writeIdentity,
} from './packet-header.ts'
import { RateLimit } from './rate-limit.ts'
import { SEAL_BYTES, SEAL_FRONT_BYTES } from './sealed-packet.ts'
import { encodeHandshake, isChallenge, isHandshake, Sealing, type Unsealed } from './sealing.ts'
import {
  DATAGRAM_BYTES_ACCEPTED_MAX,
  DATAGRAM_BYTES_MAX,
  type DropReason,
  MESSENGER_LIMITS,
  type MessengerCounters,
  type MessengerHooks,
  type MessengerLimits,
  newMessengerCounters,
  STREAM_BYTES_MAX,
} from './wire-ports.ts'

export interface MessengerIdentity {
  readonly selfId: string
  /** The name of the mesh: packets of other meshes are dropped. */
  readonly label: string
  /** See MembershipOptions. */
  readonly isTransportSecure?: boolean | undefined
}

/** Enables encryption per direction, so that a running mesh can turn it on in two rolling changes. */
export interface Verification {
  /** Drop plaintext packets if a key is installed. */
  readonly verifyIncoming: boolean
  /** Encrypt outgoing packets if a key is installed. */
  readonly verifyOutgoing: boolean
}

const NO_MESSAGES: readonly Message[] = []

/** A decrypted packet buffered until the handshake with its sender completes (sealing.ts). */
interface HeldPacket extends Unsealed {
  readonly sender: Sender
  readonly identity: MeshIdentity
}

/** Beyond these limits the oldest held packets are dropped. */
export const HELD_COUNT_MAX = 256
const HELD_BYTES_MAX = STREAM_BYTES_MAX

export class WireMessenger implements Messenger {
  readonly counters: MessengerCounters
  readonly rateLimit: RateLimit
  readonly #selfId: string
  readonly #label: PacketLabel
  readonly #ports: GossipPorts
  readonly #keyring: Keyring
  readonly #hooks: MessengerHooks
  readonly #limits: MessengerLimits
  readonly #codec: Codec
  readonly #sealing: Sealing
  readonly #amplificationLimiter: AmplificationLimiter
  #held: HeldPacket[] = []
  #verification: Verification
  /** Infinity until `onTurn` is first called, which disables the time budget. */
  #turnStartedMs: number
  #turnDatagrams = 0
  /** The unknown sender whose datagram is being processed, else empty. */
  #unknownSender: Address | ''

  constructor(
    identity: MessengerIdentity,
    codec: Codec,
    ports: GossipPorts,
    keyring: Keyring,
    hooks: MessengerHooks,
    limits: MessengerLimits = MESSENGER_LIMITS,
  ) {
    if (!isId(identity.selfId)) throw new Error(`${identity.selfId} is not a valid member id`)
    this.counters = newMessengerCounters()
    this.rateLimit = new RateLimit(limits.rates, ports.monotonicMs())
    this.#selfId = identity.selfId
    this.#label = packetLabel(identity.label)
    this.#ports = ports
    this.#keyring = keyring
    this.#hooks = hooks
    this.#limits = limits
    this.#codec = codec
    this.#sealing = new Sealing(keyring, this.#label, ports, identity.isTransportSecure === true)
    this.#amplificationLimiter = new AmplificationLimiter(limits.unknownPeersMax)
    this.#verification = { verifyIncoming: true, verifyOutgoing: true }
    this.#turnStartedMs = Number.POSITIVE_INFINITY
    this.#unknownSender = ''
  }

  verify(verification: Verification): void {
    this.#verification = verification
  }

  get verification(): Verification {
    return this.#verification
  }

  /** The largest message that fits into a datagram; smaller if packets are sealed. */
  get messageBytesMax(): number {
    const sealBytes = this.#isSealing() ? SEAL_BYTES : 0
    return DATAGRAM_BYTES_MAX - headerBytes(this.#selfId) - sealBytes - ENVELOPE_BYTES_MAX
  }

  #isSealing(): boolean {
    return this.#verification.verifyOutgoing && this.#sealing.isEnabled
  }

  /** True if only authenticated packets are accepted. */
  #requiresAuth(): boolean {
    return this.#verification.verifyIncoming && this.#sealing.isEnabled
  }

  /** Senders whose replay windows were evicted early because the cache was full. */
  get sendersForgottenEarlyCount(): number {
    return this.#sealing.sendersForgottenEarlyCount
  }

  /** True if the amplification limit applies to `to`. It cannot apply until some unknown address has sent a packet. */
  #isUnknownPeer(to: Address): boolean {
    if (this.#requiresAuth() || this.#amplificationLimiter.addressCount === 0) return false
    return !this.#hooks.isKnownAddress(to)
  }

  send(to: Address, message: Message): void {
    const freeBytes = this.messageBytesMax - this.#codec.sizeOf(message)
    if (freeBytes < 0) {
      this.sendReliably(to, message)
      return
    }
    const isUnknownPeer = this.#isUnknownPeer(to)
    const broadcasts =
      isUnknownPeer || freeBytes === 0
        ? NO_MESSAGES
        : this.#hooks.takeBroadcasts(freeBytes, this.#codec.sizeOf)
    if (broadcasts.length === 0) {
      this.#sendDatagram(to, [message], isUnknownPeer)
      return
    }
    this.counters.broadcastsSent += broadcasts.length
    this.#sendDatagram(to, [message, ...broadcasts], isUnknownPeer)
  }

  /** Sends several messages in their order, in as few datagrams as possible, without broadcasts. */
  sendPacked(to: Address, messages: readonly Message[]): void {
    const isUnknownPeer = this.#isUnknownPeer(to)
    let batch: Message[] = []
    let leftBytes = this.messageBytesMax
    for (const message of messages) {
      const bytes = this.#codec.sizeOf(message)
      if (bytes > this.messageBytesMax) {
        this.sendReliably(to, message)
        continue
      }
      if (bytes > leftBytes) {
        this.#sendDatagram(to, batch, isUnknownPeer)
        batch = []
        leftBytes = this.messageBytesMax
      }
      batch.push(message)
      leftBytes -= bytes
    }
    if (batch.length > 0) this.#sendDatagram(to, batch, isUnknownPeer)
  }

  sendReliably(to: Address, message: Message): void {
    if (to === this.#unknownSender) {
      this.counters.repliesWithheld++
      return
    }
    const overheadBytes = headerBytes(this.#selfId) + SEAL_BYTES + ENVELOPE_BYTES_MAX
    if (this.#codec.sizeOf(message) + overheadBytes > STREAM_BYTES_MAX) {
      this.counters.messagesTooLong++
      return
    }
    const packet = this.#pack(to, [message], FLAG_STREAM)
    this.counters.streamsSent++
    this.counters.streamBytesSent += packet.length
    this.counters.messagesSent++
    this.#ports.sendStream(to, packet)
  }

  #sendDatagram(to: Address, messages: readonly Message[], isUnknownPeer: boolean): void {
    const packet = this.#pack(to, messages, 0)
    if (packet.length > DATAGRAM_BYTES_MAX)
      throw new Error(`packed an oversized datagram of ${packet.length} bytes`)
    if (isUnknownPeer) {
      const nowMs = this.#ports.monotonicMs()
      const leftBytes = this.#amplificationLimiter.creditFor(to, nowMs)
      if (leftBytes !== undefined && packet.length > leftBytes) {
        this.counters.repliesWithheld += messages.length
        return
      }
      this.#amplificationLimiter.spend(to, packet.length, nowMs)
    }
    this.counters.datagramsSent++
    this.counters.datagramBytesSent += packet.length
    this.counters.messagesSent += messages.length
    this.#ports.sendDatagram(to, packet)
  }

  /** The packet may be in the codec's buffer: it is valid until the next packet. */
  #pack(to: Address, messages: readonly Message[], flags: number): Uint8Array {
    const isSealed = this.#isSealing()
    const key = isSealed ? this.#keyring.primary : undefined
    const receiverId = isSealed ? this.#hooks.receiverAt?.(to) : undefined
    const frontBytes = headerBytes(this.#selfId) + (isSealed ? SEAL_FRONT_BYTES : 0)
    const packet = asBuffer(this.#codec.encode(messages, frontBytes))
    const sealFlags = (isSealed ? FLAG_SEALED : 0) | (receiverId === undefined ? 0 : FLAG_RECEIVER_BOUND)
    writeHeader(packet, flags | sealFlags, key?.hint ?? 0, this.#label, this.#selfId)
    writeIdentity(packet, this.#hooks.identity?.() ?? NO_IDENTITY)
    return asUint8Array(isSealed ? this.#sealing.seal(packet, this.#selfId, key, receiverId) : packet)
  }

  /** Replies with the key that opened the received packet, because its sender may have no other. */
  #sendHandshake(
    kind: 'challenge' | 'response',
    { address, id, isStream }: Sender,
    { key, stamp }: Unsealed,
  ): void {
    const packet = encodeHandshake(kind, stamp, headerBytes(this.#selfId) + SEAL_FRONT_BYTES)
    const flags = FLAG_SEALED | FLAG_RECEIVER_BOUND | (isStream ? FLAG_STREAM : 0)
    writeHeader(packet, flags, key?.hint ?? 0, this.#label, this.#selfId)
    writeIdentity(packet, NO_IDENTITY)
    const sealed = asUint8Array(this.#sealing.seal(packet, this.#selfId, key, id, true))
    this.counters.handshakesSent++
    if (isStream) this.#ports.sendStream(address, sealed)
    else this.#ports.sendDatagram(address, sealed)
  }

  /** Resets the time budget at the start of an event loop iteration. */
  onTurn(): void {
    this.#turnStartedMs = this.#ports.monotonicMs()
    this.#turnDatagrams = 0
  }

  onDatagram(from: Address, bytes: Uint8Array): void {
    this.counters.datagramsReceived++
    this.counters.datagramBytesReceived += bytes.length
    if (bytes.length > DATAGRAM_BYTES_ACCEPTED_MAX) return this.#drop('oversize')
    if (!hasMagic(bytes)) return this.#drop('magic')
    const nowMs = this.#ports.monotonicMs()
    const isKnown = this.#hooks.isKnownAddress(from)
    if (!this.rateLimit.admit(from, isKnown, nowMs)) return this.#drop('rate')
    const { turnBudgetMs, turnDatagramsMin } = this.#limits
    const isOverBudget = nowMs - this.#turnStartedMs > turnBudgetMs
    if (isOverBudget && this.#turnDatagrams >= turnDatagramsMin) return this.#drop('budget')
    this.#turnDatagrams++
    this.#open(from, bytes, false, isKnown, nowMs)
  }

  onStream(from: Address, bytes: Uint8Array): void {
    this.counters.streamsReceived++
    this.counters.streamBytesReceived += bytes.length
    if (bytes.length > STREAM_BYTES_MAX) return this.#drop('oversize')
    if (!hasMagic(bytes)) return this.#drop('magic')
    const nowMs = this.#ports.monotonicMs()
    const isKnown = this.#hooks.isKnownAddress(from)
    // A member's streams are flow-controlled by their connection, and their frames must not be dropped.
    if (!isKnown && !this.rateLimit.admit(from, false, nowMs)) return this.#drop('rate')
    this.#open(from, bytes, true, isKnown, nowMs)
  }

  #open(from: Address, bytes: Uint8Array, isStream: boolean, isKnown: boolean, nowMs: number): void {
    const packet = asBuffer(bytes)
    const fault = headerFault(packet, this.#label, isStream)
    if (fault !== undefined) return this.#drop(fault)
    const senderId = senderIdOf(packet)
    if (senderId === this.#selfId) return this.#drop('self')
    const isSealed = isSealedPacket(packet)
    if (!isSealed && this.#requiresAuth()) return this.#drop('unencrypted')
    const sender = { id: senderId, address: from, isStream }
    if (isSealed) return this.#openSealed(sender, packet)
    const isUnverifiedRequest = !isKnown && !isStream
    const messages = this.#decode(packet.subarray(bodyAt(packet)))
    if (messages === undefined) return
    if (isUnverifiedRequest) this.#amplificationLimiter.addCredit(from, bytes.length, nowMs)
    this.#deliver(sender, identityOf(packet), messages, isUnverifiedRequest)
  }

  #openSealed(sender: Sender, packet: Buffer): void {
    const opened = this.#sealing.open(
      packet,
      bodyAt(packet),
      sender.id,
      isReceiverBound(packet) ? this.#selfId : '',
    )
    if (opened === undefined) return this.#drop('undecryptable')
    if (isHandshake(opened)) return this.#onHandshake(sender, opened)
    const sealed = { ...opened, sender, identity: identityOf(packet) }
    if (this.#acceptIfProven(sealed)) return
    this.#hold(sealed)
    this.#sendHandshake('challenge', sender, opened)
  }

  /** Delivers the packet or drops it as a replay. Returns false, doing neither, if its age cannot be verified yet. */
  #acceptIfProven({ body, identity, sender, stamp }: HeldPacket): boolean {
    const freshness = this.#sealing.checkFreshness(sender.id, stamp, sender.isStream)
    if (freshness === 'replayed') this.#drop('replayed')
    const messages = freshness === 'fresh' ? this.#decode(body) : undefined
    if (messages !== undefined) this.#deliver(sender, identity, messages, false)
    return freshness !== 'unproven'
  }

  #hold(packet: HeldPacket): void {
    const held = this.#held
    held.push(packet)
    let bytes = held.reduce((sum, { body }) => sum + body.length, 0)
    while (held.length > HELD_COUNT_MAX || bytes > HELD_BYTES_MAX) {
      bytes -= held.shift()!.body.length
      this.#drop('stale')
    }
  }

  #onHandshake(sender: Sender, handshake: Unsealed): void {
    this.counters.handshakesReceived++
    // Respond even if the challenge echoes an old stamp, so the challenger learns that the packet it holds was a
    // replay.
    if (isChallenge(handshake)) this.#sendHandshake('response', sender, handshake)
    if (!this.#sealing.acceptHandshake(sender.id, handshake)) return
    const senderPackets = this.#held.filter((packet) => packet.sender.id === sender.id)
    this.#held = this.#held.filter((packet) => packet.sender.id !== sender.id)
    for (const packet of senderPackets) if (!this.#acceptIfProven(packet)) this.#drop('stale')
  }

  #decode(body: Uint8Array): readonly Message[] | undefined {
    const messages = this.#codec.decode(body)
    if (messages === undefined) return void this.#drop('decode')
    this.counters.packetsOpened++
    this.counters.messagesReceived += messages.length
    return messages
  }

  #deliver(
    sender: Sender,
    identity: MeshIdentity,
    messages: readonly Message[],
    isUnverifiedRequest: boolean,
  ): void {
    this.#unknownSender = isUnverifiedRequest ? sender.address : ''
    try {
      for (const message of messages) this.#hooks.receive(sender, message, identity)
    } finally {
      this.#unknownSender = ''
    }
  }

  #drop(reason: DropReason): void {
    this.counters.dropped[reason]++
  }
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** Returns a plain array, whose `slice` copies, and not a Buffer, whose `slice` does not. */
function asUint8Array(packet: Buffer): Uint8Array {
  return new Uint8Array(packet.buffer, packet.byteOffset, packet.length)
}

/** Longer than any reply takes. */
const CREDIT_TTL_MS = 10_000

/**
 * Prevents amplification attacks when no key is set, by limiting replies to an unknown address to the bytes it has
 * sent.
 *
 * Source addresses can be spoofed, so replies larger than their requests could be used to flood a third party. Bytes
 * received from an unknown address add to its credit, and every reply deducts from it, including delayed relay replies.
 * An evicted address is treated as never having sent anything.
 */
export class AmplificationLimiter {
  readonly #credits: GenerationalCache<{ leftBytes: number }>

  constructor(addressesMax: number) {
    this.#credits = new GenerationalCache(CREDIT_TTL_MS, addressesMax)
  }

  get addressCount(): number {
    return this.#credits.count
  }

  addCredit(from: Address, bytes: number, nowMs: number): void {
    const credit = this.#credits.get(from, nowMs)
    if (credit === undefined) this.#credits.set(from, { leftBytes: bytes }, nowMs)
    else credit.leftBytes += bytes
  }

  /** Returns undefined if the address has sent nothing, in which case a packet to it is not a reply. */
  creditFor(to: Address, nowMs: number): number | undefined {
    return this.#credits.get(to, nowMs)?.leftBytes
  }

  spend(to: Address, bytes: number, nowMs: number): void {
    const credit = this.#credits.get(to, nowMs)
    if (credit !== undefined) credit.leftBytes -= bytes
  }
}
