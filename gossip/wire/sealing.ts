/**
 * Sealing [Machine]: seals and opens the packets of one node: chooses the key and checks for replays.
 *
 * The packet counter starts at the wall-clock time (64 counts per millisecond), so a restarted process continues above its
 * former life without stored state. Datagrams and streams have separate replay windows, since thousands of datagrams may
 * overtake a frame that waits for its connection.
 */
import { Buffer } from 'node:buffer'
import type { RandomSource, Timing } from '../ports.ts'
import { Generations } from './generations.ts'
import type { GossipKey, Keyring } from './keyring.ts'
import { headerBytes, keyHintOf, type PacketLabel } from './packet-header.ts'
import {
  NONCE_BYTES,
  STAMP_BYTES,
  seal,
  stampCounter,
  stampWallMs,
  TAG_BYTES,
  unseal,
  writeStamp,
} from './sealed-packet.ts'

/** With one datagram per second from each, all members of a mesh of 16,384 are remembered. */
const SENDERS_COUNT_MAX = 32_768
const COUNTS_PER_MS = 64

export type SealFault = 'sealed' | Exclude<Freshness, 'fresh'>

export class Sealing {
  readonly #keyring: Keyring
  readonly #label: PacketLabel
  readonly #ports: Timing & RandomSource
  readonly #datagrams: ReplayGuard
  readonly #streams: ReplayGuard
  #counter: number

  constructor(
    keyring: Keyring,
    label: PacketLabel,
    ports: Timing & RandomSource,
    sendersCountMax = SENDERS_COUNT_MAX,
  ) {
    this.#keyring = keyring
    this.#label = label
    this.#ports = ports
    this.#datagrams = new ReplayGuard(sendersCountMax)
    this.#streams = new ReplayGuard(sendersCountMax)
    this.#counter = Math.floor(ports.wallMs()) * COUNTS_PER_MS
  }

  get sendersForgottenEarlyCount(): number {
    return this.#datagrams.sendersForgottenEarlyCount + this.#streams.sendersForgottenEarlyCount
  }

  /**
   * Seals a packet that has its header and `SEAL_FRONT_BYTES` of free space behind it. Only the node `receiverId` can open
   * it; if empty, every node with the key.
   */
  seal(packet: Buffer, senderId: string, key: GossipKey, receiverId = ''): Buffer {
    const bodyAt = headerBytes(senderId)
    const nowMs = this.#ports.monotonicMs()
    let senderKey = key.senderKeys.get(senderId, nowMs)
    if (senderKey === undefined) {
      senderKey = key.senderKey(this.#label.bytes, senderId, nowMs)
      key.senderKeys.set(senderId, senderKey, nowMs)
    }
    writeStamp(packet, bodyAt + NONCE_BYTES, this.#ports.wallMs(), this.#counter++)
    const sealed = Buffer.allocUnsafe(packet.length + TAG_BYTES)
    packet.copy(sealed, 0, 0, bodyAt)
    const nonce = this.#ports.randomBytes(NONCE_BYTES)
    const stampAndMessages = packet.subarray(bodyAt + NONCE_BYTES)
    const additionalData = this.#additionalData(packet, bodyAt, receiverId)
    seal(sealed, bodyAt, senderKey, additionalData, nonce, stampAndMessages)
    this.#keyring.onSealed(key)
    return sealed
  }

  /** The bytes of the messages, or the reason why not. `receiverId` must be the one used for sealing. */
  open(
    packet: Buffer,
    bodyAt: number,
    senderId: string,
    isStream: boolean,
    receiverId = '',
  ): Uint8Array | SealFault {
    const nowMs = this.#ports.monotonicMs()
    const additionalData = this.#additionalData(packet, bodyAt, receiverId)
    const hint = keyHintOf(packet)
    for (const key of this.#keyring.keys) {
      if (key.hint !== hint) continue
      const senderKey = key.senderKey(this.#label.bytes, senderId, nowMs)
      const opened = unseal(packet, bodyAt, senderKey, additionalData)
      if (opened === undefined) continue
      key.senderKeys.set(senderId, senderKey, nowMs)
      const guard = isStream ? this.#streams : this.#datagrams
      const wallMs = this.#ports.wallMs()
      const freshness = guard.judge(senderId, stampWallMs(opened), stampCounter(opened), wallMs, nowMs)
      if (freshness !== 'fresh') return freshness
      key.openedCount++
      return opened.subarray(STAMP_BYTES)
    }
    return 'sealed'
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

export const WINDOW_COUNT = 1024
/** How far a packet's time may differ from ours, in both directions: the clocks of a mesh must agree that well. */
export const STALE_MS = 30_000
/** The same for a sender with a window: its count alone shows what is new, and its clock may jump. */
const JUMP_MS = 120_000
/** A packet received now was stamped at most two minutes ahead (in whole seconds), so it is stale 151 s from now. */
const WINDOW_LIFE_MS = JUMP_MS + STALE_MS + 1000

type Freshness = 'fresh' | 'stale' | 'replayed'

/**
 * Detects authentic packets that were recorded and sent again.
 *
 * This is the anti-replay window of IPsec (RFC 4303 3.4.3). Each sender counts its packets; the receiver stores the highest
 * count and one bit for each of the last 1,024. Older counts are refused. So are packets whose time is wrong: by more than
 * 30 s from a sender without a window, so that a window may be forgotten once all packets it has seen are stale; by more
 * than two minutes from a sender with a window, whose clock may have been set meanwhile. Only authentic packets get here,
 * so no outsider can fill the memory.
 */
export class ReplayWindow {
  #highest: number
  readonly #bits: Uint32Array

  constructor() {
    this.#highest = -1
    this.#bits = new Uint32Array(WINDOW_COUNT / 32)
  }

  /** False if the counter was accepted before or is below the window. */
  accept(counter: number): boolean {
    if (counter > this.#highest) {
      this.#advance(counter)
    } else if (this.#highest - counter >= WINDOW_COUNT) {
      return false
    }
    const bit = counter % WINDOW_COUNT
    const word = bit >>> 5
    const mask = 1 << (bit & 31)
    if ((this.#bits[word]! & mask) !== 0) return false
    this.#bits[word]! |= mask
    return true
  }

  #advance(counter: number): void {
    if (counter - this.#highest >= WINDOW_COUNT) {
      this.#bits.fill(0)
    } else {
      for (let passed = this.#highest + 1; passed <= counter; passed++) {
        const bit = passed % WINDOW_COUNT
        this.#bits[bit >>> 5]! &= ~(1 << (bit & 31))
      }
    }
    this.#highest = counter
  }
}

export class ReplayGuard {
  readonly #windows: Generations<ReplayWindow>

  constructor(sendersCountMax: number) {
    this.#windows = new Generations(WINDOW_LIFE_MS, sendersCountMax)
  }

  get sendersCount(): number {
    return this.#windows.count
  }

  get sendersForgottenEarlyCount(): number {
    return this.#windows.forgottenEarlyCount
  }

  judge(senderId: string, sentWallMs: number, counter: number, wallMs: number, nowMs: number): Freshness {
    let window = this.#windows.get(senderId, nowMs)
    if (Math.abs(wallMs - sentWallMs) > (window === undefined ? STALE_MS : JUMP_MS)) return 'stale'
    if (window === undefined) {
      window = new ReplayWindow()
      this.#windows.set(senderId, window, nowMs)
    }
    return window.accept(counter) ? 'fresh' : 'replayed'
  }
}
