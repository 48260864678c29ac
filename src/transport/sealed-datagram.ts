/**
 * Authenticated encryption for bus datagrams, since Node.js has no DTLS. The payload (a gossip packet, busy notice or
 * probe) provides its own replay protection.
 *
 *   "HS" | key hint 2 | salt 16 | AES-256-GCM ciphertext | tag 16
 *
 * Each datagram uses its own key, derived from a random salt as in Tink's AES-GCM-HKDF. Random nonces under a single
 * key would be safe for only 2^32 datagrams across the whole mesh.
 */
import { Buffer } from 'node:buffer'
import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto'

export const SALT_BYTES = 16
const HEAD_BYTES = 4 + SALT_BYTES
const TAG_BYTES = 16
const NONCE = new Uint8Array(12)

export const CIPHERS = { createCipheriv, createHmac }

/**
 * Passed to the watchdog thread (busy-thread.ts) as source text, so it may use only its arguments and JavaScript
 * built-ins.
 */
export function sealDatagram(
  content: Uint8Array,
  key: Uint8Array,
  salt: Uint8Array,
  crypto: typeof CIPHERS,
): Uint8Array {
  const sealed = new Uint8Array(20 + content.length + 16)
  sealed.set([0x48, 0x53, key[0]!, key[1]!])
  sealed.set(salt, 4)
  const datagramKey = crypto.createHmac('sha256', key).update(sealed.subarray(0, 20)).digest()
  const cipher = crypto.createCipheriv('aes-256-gcm', datagramKey, new Uint8Array(12))
  sealed.set(cipher.update(content), 20)
  cipher.final()
  sealed.set(cipher.getAuthTag(), 20 + content.length)
  return sealed
}

export function isSealedDatagram(bytes: Uint8Array): boolean {
  return bytes.length > HEAD_BYTES + TAG_BYTES && bytes[0] === 0x48 && bytes[1] === 0x53
}

/** Returns the plaintext, or undefined if none of the keys authenticates the datagram. */
export function openDatagram(bytes: Uint8Array, keys: readonly Uint8Array[]): Buffer | undefined {
  if (!isSealedDatagram(bytes)) return undefined
  for (const key of keys) {
    if (key[0] !== bytes[2] || key[1] !== bytes[3]) continue
    const datagramKey = createHmac('sha256', key).update(bytes.subarray(0, HEAD_BYTES)).digest()
    const cipher = createDecipheriv('aes-256-gcm', datagramKey, NONCE).setAuthTag(bytes.subarray(-TAG_BYTES))
    const content = cipher.update(bytes.subarray(HEAD_BYTES, -TAG_BYTES))
    try {
      return Buffer.concat([content, cipher.final()])
    } catch {
      // Another key may have the same two-byte hint.
    }
  }
  return undefined
}
