/**
 * The UDP probes of the failure detector (failure-detector.ts), and their replies. They are authenticated like every
 * datagram (sealed-datagram.ts). A reply echoes the sequence number of its probe, so replayed replies are ignored.
 * A replayed probe only causes a reply to its original sender.
 *
 *   u32 magic | f64 sequence | sender id | receiver id
 */
import { Buffer } from 'node:buffer'
import { isCount } from '../../gossip/index.ts'

export interface Probe {
  readonly isReply: boolean
  readonly sequence: number
  readonly senderId: string
  readonly receiverId: string
}

const PROBE_MAGIC = 0x48434d50
const REPLY_MAGIC = 0x48434d52
const ID_BYTES = 40
const SEQUENCE_AT = 4
const SENDER_AT = 12
const RECEIVER_AT = SENDER_AT + ID_BYTES
const PROBE_BYTES = RECEIVER_AT + ID_BYTES

export function encodeProbe({ isReply, receiverId, senderId, sequence }: Probe): Uint8Array {
  const bytes = Buffer.alloc(PROBE_BYTES)
  bytes.writeUInt32BE(isReply ? REPLY_MAGIC : PROBE_MAGIC, 0)
  bytes.writeDoubleBE(sequence, SEQUENCE_AT)
  bytes.write(senderId, SENDER_AT, 'latin1')
  bytes.write(receiverId, RECEIVER_AT, 'latin1')
  return bytes
}

/** Returns undefined if the datagram is neither a probe nor a reply. */
export function decodeProbe(datagram: Uint8Array): Probe | undefined {
  if (datagram.length !== PROBE_BYTES) return undefined
  const bytes = Buffer.from(datagram.buffer, datagram.byteOffset, datagram.byteLength)
  const magic = bytes.readUInt32BE(0)
  const sequence = bytes.readDoubleBE(SEQUENCE_AT)
  if ((magic !== PROBE_MAGIC && magic !== REPLY_MAGIC) || !isCount(sequence)) return undefined
  return {
    isReply: magic === REPLY_MAGIC,
    sequence,
    senderId: bytes.toString('latin1', SENDER_AT, RECEIVER_AT),
    receiverId: bytes.toString('latin1', RECEIVER_AT),
  }
}
