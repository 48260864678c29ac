/**
 * Holds the mesh's shared encryption keys. The primary key seals (encrypts and authenticates) packets, and any key can
 * open (decrypt) them.
 *
 * Keys are rotated without downtime in three steps, each done on all nodes: install, use, remove. Members can decrypt
 * each other's packets at every step. A key is identified by a prefix of its hash and never exposed. Each key counts
 * the packets it has sealed on this node, and an event is emitted once when random nonces are no longer safe.
 */
import { Buffer } from 'node:buffer'
import { createHash, timingSafeEqual } from 'node:crypto'
import { GenerationalCache } from './generational-cache.ts'
import { deriveSenderKey } from './sealed-packet.ts'

export const KEYS_COUNT_MAX = 8
/** NIST SP 800-38D 8.3: random 96-bit nonces are safe for this many packets under one key. */
const PACKETS_PER_KEY_MAX = 2 ** 32
/** Cached derived keys for each shared key; others are derived again when needed. */
const SENDER_KEYS_COUNT_MAX = 16_384
const SENDER_KEY_TTL_MS = 120_000

/** Public information about a key. */
export interface KeyInfo {
  readonly id: string
  readonly isPrimary: boolean
  readonly sealedCount: number
  readonly openedCount: number
  /** The key has sealed as many packets as is safe: rotate it. */
  readonly needsRotation: boolean
}

export type KeyringResult =
  { readonly isDone: true; readonly id: string } | { readonly isDone: false; readonly why: string }

export interface KeyringEvents {
  onKeyExhausted(keyId: string): void
}

export class GossipKey {
  readonly id: string
  /** The first byte of the id. Packets carry it, so that a receiver tries one key instead of eight. */
  readonly hint: number
  readonly bytes: Buffer
  readonly senderKeys: GenerationalCache<Buffer>
  sealedCount: number
  openedCount: number

  constructor(bytes: Uint8Array) {
    const hash = createHash('sha256').update('gossip key 1\0').update(bytes).digest()
    this.id = hash.toString('hex', 0, 8)
    this.hint = hash[0]!
    this.bytes = Buffer.from(bytes)
    this.senderKeys = new GenerationalCache(SENDER_KEY_TTL_MS, SENDER_KEYS_COUNT_MAX)
    this.sealedCount = 0
    this.openedCount = 0
  }

  /** The caller caches the derived key after it has opened a packet: forged senders must not displace real ones. */
  senderKey(label: Uint8Array, senderId: string, nowMs: number): Buffer {
    return this.senderKeys.get(senderId, nowMs) ?? deriveSenderKey(this.bytes, label, senderId)
  }
}

export class Keyring {
  /** The primary key is first. */
  #keys: readonly GossipKey[]
  readonly #events: KeyringEvents
  readonly #packetsPerKeyMax: number

  constructor(events: KeyringEvents, packetsPerKeyMax = PACKETS_PER_KEY_MAX) {
    this.#keys = []
    this.#events = events
    this.#packetsPerKeyMax = packetsPerKeyMax
  }

  get keys(): readonly GossipKey[] {
    return this.#keys
  }

  get primary(): GossipKey | undefined {
    return this.#keys[0]
  }

  list(): KeyInfo[] {
    return this.#keys.map((key, at) => ({
      id: key.id,
      isPrimary: at === 0,
      sealedCount: key.sealedCount,
      openedCount: key.openedCount,
      needsRotation: key.sealedCount >= this.#packetsPerKeyMax,
    }))
  }

  /** The first key installed becomes the primary key. Reinstalling a known key is a no-op. */
  install(bytes: Uint8Array): KeyringResult {
    if (bytes.length !== 16 && bytes.length !== 24 && bytes.length !== 32)
      return refused(`a gossip key must have 16, 24 or 32 bytes, not ${bytes.length}`)
    const key = new GossipKey(bytes)
    const former = this.#find(key.id)
    if (former !== undefined) {
      const isSame = former.bytes.length === bytes.length && timingSafeEqual(former.bytes, bytes)
      return isSame ? done(key.id) : refused(`another key has the id ${key.id}`)
    }
    if (this.#keys.length >= KEYS_COUNT_MAX)
      return refused(`the keyring holds ${KEYS_COUNT_MAX} keys already: remove one first`)
    this.#keys = [...this.#keys, key]
    return done(key.id)
  }

  use(keyId: string): KeyringResult {
    const key = this.#find(keyId)
    if (key === undefined) return refused(`no key with the id ${keyId} is installed`)
    this.#keys = [key, ...this.#keys.filter((other) => other !== key)]
    return done(keyId)
  }

  remove(keyId: string): KeyringResult {
    const key = this.#find(keyId)
    if (key === undefined) return refused(`no key with the id ${keyId} is installed`)
    if (key === this.#keys[0]) return refused('the primary key cannot be removed: use another one first')
    this.#keys = this.#keys.filter((other) => other !== key)
    key.bytes.fill(0)
    return done(keyId)
  }

  /** Call this for every sealed packet. */
  onSealed(key: GossipKey): void {
    key.sealedCount++
    if (key.sealedCount === this.#packetsPerKeyMax) this.#events.onKeyExhausted(key.id)
  }

  #find(keyId: string): GossipKey | undefined {
    return this.#keys.find(({ id }) => id === keyId)
  }
}

function done(id: string): KeyringResult {
  return { isDone: true, id }
}

function refused(why: string): KeyringResult {
  return { isDone: false, why }
}
