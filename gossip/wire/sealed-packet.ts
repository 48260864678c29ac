/**
 * Encrypts and authenticates a packet's stamp (session, time and counter, against replays) and messages with
 * AES-256-GCM. The header stays in cleartext.
 *
 *   header | nonce 12 | ( session 6 | monotonic seconds 4 | counter 6 | messages ) encrypted | tag 16
 *
 * The additional authenticated data is the header (version, flags, hash of the mesh name, sender id), the full mesh
 * name (`label`) and the receiver, if known. An attacker without the key therefore cannot change a packet's sender,
 * receiver, mesh or transport. Each sender uses its own key derived from the shared one, so the limit of 2^32 random
 * nonces applies per sender rather than per mesh.
 *
 * If the transport already encrypts and authenticates whole packets, they are only stamped:
 *
 *   header | hash of the additional data 12 | stamp | messages
 *
 * The hash needs no key, since the transport protects it. It keeps a recorded packet from being redirected to another
 * member.
 */
import { Buffer } from 'node:buffer'
import { createCipheriv, createDecipheriv, createHash, createHmac } from 'node:crypto'

const CIPHER = 'aes-256-gcm'

export const NONCE_BYTES = 12
export const TAG_BYTES = 16
export const SESSION_BYTES = 6
const SECONDS_BYTES = 4
const COUNTER_BYTES = 6
export const STAMP_BYTES = SESSION_BYTES + SECONDS_BYTES + COUNTER_BYTES
/** Space that must stay free between the header and the messages of a packet to be sealed. */
export const SEAL_FRONT_BYTES = NONCE_BYTES + STAMP_BYTES
export const SEAL_BYTES = NONCE_BYTES + STAMP_BYTES + TAG_BYTES
const OPTIONS = { authTagLength: TAG_BYTES }

/** Derives a 32-byte per-sender key from a shared key of any length. */
export function deriveSenderKey(sharedKey: Uint8Array, label: Uint8Array, senderId: string): Buffer {
  const hmac = createHmac('sha256', sharedKey)
  return hmac.update('gossip seal 1\0').update(label).update('\0').update(senderId, 'latin1').digest()
}

/** Identifies a packet and its send time, for replay protection (sealing.ts). */
export interface Stamp {
  readonly session: number
  readonly seconds: number
  readonly counter: number
}

export function writeStamp(packet: Buffer, at: number, { counter, seconds, session }: Stamp): void {
  packet.writeUIntBE(session, at, SESSION_BYTES)
  packet.writeUInt32BE(seconds, at + SESSION_BYTES)
  packet.writeUIntBE(counter, at + SESSION_BYTES + SECONDS_BYTES, COUNTER_BYTES)
}

export function readStamp(bytes: Buffer, at: number): Stamp {
  return {
    session: bytes.readUIntBE(at, SESSION_BYTES),
    seconds: bytes.readUInt32BE(at + SESSION_BYTES),
    counter: bytes.readUIntBE(at + SESSION_BYTES + SECONDS_BYTES, COUNTER_BYTES),
  }
}

/**
 * Writes nonce, encrypted data and tag into `packet`, which contains the header and is `SEAL_BYTES` larger than header and
 * messages.
 */
export function seal(
  packet: Buffer,
  headerBytes: number,
  senderKey: Uint8Array,
  additionalData: Uint8Array,
  nonce: Uint8Array,
  stampAndMessages: Uint8Array,
): void {
  const cipher = createCipheriv(CIPHER, senderKey, nonce, OPTIONS)
  cipher.setAAD(additionalData)
  packet.set(nonce, headerBytes)
  packet.set(cipher.update(stampAndMessages), headerBytes + NONCE_BYTES)
  cipher.final()
  packet.set(cipher.getAuthTag(), headerBytes + NONCE_BYTES + stampAndMessages.length)
}

/** Returns the decrypted stamp and messages, or undefined if authentication fails. */
export function unseal(
  packet: Buffer,
  headerBytes: number,
  senderKey: Uint8Array,
  additionalData: Uint8Array,
): Buffer | undefined {
  const encryptedAt = headerBytes + NONCE_BYTES
  const tagAt = packet.length - TAG_BYTES
  if (tagAt <= encryptedAt + STAMP_BYTES) return undefined
  const decipher = createDecipheriv(CIPHER, senderKey, packet.subarray(headerBytes, encryptedAt), OPTIONS)
  decipher.setAAD(additionalData)
  decipher.setAuthTag(packet.subarray(tagAt))
  const opened = decipher.update(packet.subarray(encryptedAt, tagAt))
  try {
    decipher.final()
  } catch {
    return undefined
  }
  return opened
}

/** The counterpart of `seal` for a secure transport. `packet` already contains the header, stamp and messages. */
export function writeBinding(packet: Buffer, headerBytes: number, additionalData: Uint8Array): void {
  packet.set(bindingOf(additionalData), headerBytes)
}

/** The counterpart of `unseal`. Returns a copy, because the packet may have to wait for a handshake. */
export function readBound(
  packet: Buffer,
  headerBytes: number,
  additionalData: Uint8Array,
): Buffer | undefined {
  const stampAt = headerBytes + NONCE_BYTES
  if (packet.length <= stampAt + STAMP_BYTES) return undefined
  if (!bindingOf(additionalData).equals(packet.subarray(headerBytes, stampAt))) return undefined
  return Buffer.from(packet.subarray(stampAt))
}

function bindingOf(additionalData: Uint8Array): Buffer {
  return createHash('sha256').update(additionalData).digest().subarray(0, NONCE_BYTES)
}
