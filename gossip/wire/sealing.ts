/**
 * Seals (encrypts and authenticates) and opens a node's packets, with replay protection that does not depend on wall
 * clocks.
 *
 * Each process picks a random session number. Its packets carry a stamp: the session, its monotonic clock in seconds,
 * and a counter. A receiver accepts each counter once, and only within 30 s of the send time. For that check it learns
 * the sender's clock through a handshake in which each side echoes a stamp from the other:
 *
 *   A -> B   a packet                      B does not know the session and buffers the packet
 *   B -> A   challenge: echoes A's stamp   the stamp is recent, so this is not a replay: A now knows B's clock
 *   A -> B   response: echoes B's stamp    B now knows A's clock and checks the buffered packet
 *
 * A session that has ended cannot complete a handshake, so its recorded packets are never accepted. A packet that seems
 * too old is also challenged, because monotonic clocks drift and stop while a machine is suspended.
 *
 *   handshake body: u8 1 = challenge, 0 = response | echoed stamp
 */

import { Buffer } from 'node:buffer'
import { assertionFailed } from '../assertion.ts'
import type { RandomSource, Timing } from '../ports.ts'
import type { GossipKey, Keyring } from './keyring.ts'
import { headerBytes, keyHintOf, type PacketLabel } from './packet-header.ts'
import { type Freshness, ReplayGuard } from './replay-guard.ts'
import {
  NONCE_BYTES,
  readBound,
  readStamp,
  SESSION_BYTES,
  STAMP_BYTES,
  type Stamp,
  seal,
  TAG_BYTES,
  unseal,
  writeBinding,
  writeStamp,
} from './sealed-packet.ts'

/** Enough to retain all members of a 16,384-node mesh that each send one datagram per second. */
const SESSIONS_COUNT_MAX = 32_768
/** Marks a handshake packet. Other packets count from 1. */
const HANDSHAKE_COUNTER = 0
/** Older echoes are refused, because the estimate of the peer's clock could lag by the echo's age. */
const ECHO_AGE_SECONDS_MAX = 10

const HANDSHAKE_BYTES = 1 + STAMP_BYTES

/** An authentic packet, which may still be a replay. */
export interface Unsealed {
  readonly stamp: Stamp
  readonly body: Buffer
  /** The key that decrypted it, or undefined if the transport did. */
  readonly key: GossipKey | undefined
}

export class Sealing {
  readonly #keyring: Keyring
  readonly #label: PacketLabel
  readonly #ports: Timing & RandomSource
  readonly #isTransportSecure: boolean
  readonly #guard = new ReplayGuard(SESSIONS_COUNT_MAX)
  readonly #startedMs: number
  /** Generated when the first packet is sealed. */
  #session: number | undefined
  #counter = HANDSHAKE_COUNTER

  constructor(
    keyring: Keyring,
    label: PacketLabel,
    ports: Timing & RandomSource,
    isTransportSecure: boolean,
  ) {
    this.#keyring = keyring
    this.#label = label
    this.#ports = ports
    this.#isTransportSecure = isTransportSecure
    this.#startedMs = ports.monotonicMs()
  }

  get isEnabled(): boolean {
    return this.#isTransportSecure || this.#keyring.primary !== undefined
  }

  get sendersForgottenEarlyCount(): number {
    return this.#guard.sessionsForgottenEarlyCount
  }

  /**
   * Seals a packet whose header is followed by `SEAL_FRONT_BYTES` of free space. Only `receiverId` can open it or, if
   * that is empty, any node with the key. Without a key, encryption is left to the transport.
   */
  seal(
    packet: Buffer,
    senderId: string,
    key: GossipKey | undefined,
    receiverId = '',
    isHandshake = false,
  ): Buffer {
    const bodyAt = headerBytes(senderId)
    this.#session ??= Buffer.from(this.#ports.randomBytes(SESSION_BYTES)).readUIntBE(0, SESSION_BYTES)
    const counter = isHandshake ? HANDSHAKE_COUNTER : ++this.#counter
    writeStamp(packet, bodyAt + NONCE_BYTES, { session: this.#session, seconds: this.#seconds(), counter })
    const additionalData = this.#additionalData(packet, bodyAt, receiverId)
    if (key === undefined) {
      if (!this.#isTransportSecure)
        assertionFailed('Only a secure transport may carry a sealed packet without a key.')
      writeBinding(packet, bodyAt, additionalData)
      return packet
    }
    const nowMs = this.#ports.monotonicMs()
    let senderKey = key.senderKeys.get(senderId, nowMs)
    if (senderKey === undefined) {
      senderKey = key.senderKey(this.#label.bytes, senderId, nowMs)
      key.senderKeys.set(senderId, senderKey, nowMs)
    }
    const sealed = Buffer.allocUnsafe(packet.length + TAG_BYTES)
    packet.copy(sealed, 0, 0, bodyAt)
    const nonce = this.#ports.randomBytes(NONCE_BYTES)
    const stampAndMessages = packet.subarray(bodyAt + NONCE_BYTES)
    seal(sealed, bodyAt, senderKey, additionalData, nonce, stampAndMessages)
    this.#keyring.onSealed(key)
    return sealed
  }

  /** Undefined if no key opens the packet. `receiverId` must be the one used for sealing. */
  open(packet: Buffer, bodyAt: number, senderId: string, receiverId = ''): Unsealed | undefined {
    const nowMs = this.#ports.monotonicMs()
    const additionalData = this.#additionalData(packet, bodyAt, receiverId)
    if (this.#isTransportSecure && this.#keyring.primary === undefined) {
      const bound = readBound(packet, bodyAt, additionalData)
      return bound && { stamp: readStamp(bound, 0), body: bound.subarray(STAMP_BYTES), key: undefined }
    }
    const hint = keyHintOf(packet)
    for (const key of this.#keyring.keys) {
      if (key.hint !== hint) continue
      const senderKey = key.senderKey(this.#label.bytes, senderId, nowMs)
      const opened = unseal(packet, bodyAt, senderKey, additionalData)
      if (opened === undefined) continue
      key.senderKeys.set(senderId, senderKey, nowMs)
      key.openedCount++
      return { stamp: readStamp(opened, 0), body: opened.subarray(STAMP_BYTES), key }
    }
    return undefined
  }

  /** Returns `fresh` at most once per packet. */
  checkFreshness(senderId: string, stamp: Stamp, isStream: boolean): Freshness {
    return this.#guard.checkFreshness(senderId, stamp, isStream, this.#ports.monotonicMs())
  }

  /** Learns the sender's clock from a handshake packet. Returns false unless it echoes a recent stamp of this process. */
  acceptHandshake(senderId: string, { body, stamp }: Unsealed): boolean {
    if (body.length !== HANDSHAKE_BYTES) return false
    const echo = readStamp(body, 1)
    if (echo.session !== this.#session || this.#seconds() - echo.seconds > ECHO_AGE_SECONDS_MAX) return false
    this.#guard.onProven(senderId, stamp, this.#ports.monotonicMs())
    return true
  }

  #seconds(): number {
    return Math.floor((this.#ports.monotonicMs() - this.#startedMs) / 1000)
  }

  /** Cluster label, header and receiver id. The header contains its own length, so the parts cannot be confused. */
  #additionalData(packet: Buffer, bodyAt: number, receiverId: string): Uint8Array {
    const { bytes } = this.#label
    const receiverAt = bytes.length + bodyAt
    const data = new Uint8Array(receiverAt + receiverId.length)
    data.set(bytes)
    data.set(packet.subarray(0, bodyAt), bytes.length)
    for (let at = 0; at < receiverId.length; at++) data[receiverAt + at] = receiverId.charCodeAt(at)
    return data
  }
}

export function isHandshake({ stamp }: Unsealed): boolean {
  return stamp.counter === HANDSHAKE_COUNTER
}

export function isChallenge({ body }: Unsealed): boolean {
  return body[0] === 1
}

/** The body of a handshake packet, with `frontBytes` of free space before it. */
export function encodeHandshake(kind: 'challenge' | 'response', echo: Stamp, frontBytes: number): Buffer {
  const packet = Buffer.alloc(frontBytes + HANDSHAKE_BYTES)
  packet[frontBytes] = kind === 'challenge' ? 1 : 0
  writeStamp(packet, frontBytes + 1, echo)
  return packet
}
