/**
 * Reads and writes the cleartext header of every gossip packet, whether plain or sealed (encrypted), datagram or stream
 * frame:
 *
 *   magic 1 | version 1 | flags 1 | key hint 1 | label fingerprint 8 | mesh id 8 | stage 1 |
 *   id length 1 | sender id 1-64 | body
 *
 * The label is the mesh name, and its fingerprint a truncated SHA-256. The key hint is the first byte of the key's id.
 * The stage says whether the sender has joined its mesh and whether that mesh has held data. Foreign packets are
 * detected at fixed offsets before anything is allocated, so two meshes that reach each other by accident do not mix.
 * The fingerprint is not secret. A sealed packet also authenticates the full label.
 */
import type { Buffer } from 'node:buffer'
import { createHash } from 'node:crypto'
import { ID_BYTES_MAX } from '../member.ts'
import { type MeshIdentity, STAGES } from '../mesh-identity.ts'
import { isCount } from '../messages.ts'

/** The only byte that never starts a MessagePack value. */
export const MAGIC = 0xc1
const VERSION = 1

export const FLAG_SEALED = 1
/** A packet sent as a datagram cannot be replayed as a stream, nor the other way round. */
export const FLAG_STREAM = 2
/** Sealed for one receiver: other nodes cannot open it. */
export const FLAG_RECEIVER_BOUND = 4
const FLAGS_KNOWN = FLAG_SEALED | FLAG_STREAM | FLAG_RECEIVER_BOUND

const FLAGS_AT = 2
const HINT_AT = 3
const FINGERPRINT_AT = 4
const MESH_ID_AT = 12
const STAGE_AT = 20
const ID_LENGTH_AT = 21
const ID_AT = 22

const HEADER_BYTES_MIN = ID_AT + 1
export const LABEL_BYTES_MAX = 255

/** The name of the mesh, as packets carry it. */
export interface PacketLabel {
  readonly bytes: Uint8Array
  readonly fingerprint: Uint8Array
}

export function packetLabel(name: string): PacketLabel {
  const bytes = new TextEncoder().encode(name)
  if (bytes.length === 0 || bytes.length > LABEL_BYTES_MAX)
    throw new Error(`a cluster label must have 1 to ${LABEL_BYTES_MAX} bytes, not ${bytes.length}`)
  const fingerprint = new Uint8Array(createHash('sha256').update(bytes).digest().subarray(0, 8))
  return { bytes, fingerprint }
}

export function headerBytes(senderId: string): number {
  return ID_AT + senderId.length
}

export function writeIdentity(packet: Buffer, { meshId, stage }: MeshIdentity): void {
  packet.writeDoubleBE(meshId, MESH_ID_AT)
  packet[STAGE_AT] = STAGES.indexOf(stage)
}

export function writeHeader(
  packet: Uint8Array,
  flags: number,
  keyHint: number,
  label: PacketLabel,
  senderId: string,
): void {
  packet[0] = MAGIC
  packet[1] = VERSION
  packet[FLAGS_AT] = flags
  packet[HINT_AT] = keyHint
  packet.set(label.fingerprint, FINGERPRINT_AT)
  packet[ID_LENGTH_AT] = senderId.length
  for (let at = 0; at < senderId.length; at++) packet[ID_AT + at] = senderId.charCodeAt(at)
}

/** True if the packet has the gossip magic byte and this protocol version. */
export function hasMagic(packet: Uint8Array): boolean {
  return packet.length > HEADER_BYTES_MIN && packet[0] === MAGIC && packet[1] === VERSION
}

export function isSealedPacket(packet: Uint8Array): boolean {
  return (packet[FLAGS_AT]! & FLAG_SEALED) !== 0
}

export function isReceiverBound(packet: Uint8Array): boolean {
  return (packet[FLAGS_AT]! & FLAG_RECEIVER_BOUND) !== 0
}

export function keyHintOf(packet: Uint8Array): number {
  return packet[HINT_AT]!
}

export type HeaderFault = 'label' | 'header'

/** Validates the header of a packet that passed `hasMagic`. Returns the reason to drop it, if any. */
export function headerFault(packet: Buffer, label: PacketLabel, isStream: boolean): HeaderFault | undefined {
  for (let at = 0; at < 8; at++) {
    if (packet[FINGERPRINT_AT + at] !== label.fingerprint[at]) return 'label'
  }
  const flags = packet[FLAGS_AT]!
  if ((flags & ~FLAGS_KNOWN) !== 0 || ((flags & FLAG_STREAM) !== 0) !== isStream) return 'header'
  if ((flags & FLAG_SEALED) === 0 && (packet[HINT_AT] !== 0 || isReceiverBound(packet))) return 'header'
  if (!isCount(packet.readDoubleBE(MESH_ID_AT)) || packet[STAGE_AT]! >= STAGES.length) return 'header'
  const idBytes = packet[ID_LENGTH_AT]!
  if (idBytes === 0 || idBytes > ID_BYTES_MAX || ID_AT + idBytes >= packet.length) return 'header'
  for (let at = ID_AT; at < ID_AT + idBytes; at++) {
    const byte = packet[at]!
    if (byte < 0x21 || byte > 0x7e) return 'header'
  }
  return undefined
}

/** The functions below require a validated header. */
export function senderIdOf(packet: Buffer): string {
  return packet.toString('latin1', ID_AT, bodyAt(packet))
}

export function identityOf(packet: Buffer): MeshIdentity {
  return { meshId: packet.readDoubleBE(MESH_ID_AT), stage: STAGES[packet[STAGE_AT]!]! }
}

export function bodyAt(packet: Uint8Array): number {
  return ID_AT + packet[ID_LENGTH_AT]!
}
